"""Create jobs in every way, and cancel, redrive or discard some of them. Each transaction records what it did."""

from __future__ import annotations

import contextlib
import io
import itertools
from collections.abc import Callable
from datetime import timedelta
from typing import Any, Final

from django.core.management import CommandError, call_command
from django.db import transaction

from django_pgbus import Batch, ConcurrencyLimitExceeded, JobNotUnique, cancel, enqueue_many, workflows
from tests.processes.support.harness import execute
from tools.chaos import batches
from tools.chaos.mix.plans import FAILING, VARIANTS, Plan, Variant
from tools.chaos.mix.tasks import task_of
from tools.chaos.sender import Sender
from tools.chaos.tables import CALLED, CANCELLED, SENT
from tools.chaos.tasks import FEW

REFUSED: Final = (JobNotUnique, ConcurrencyLimitExceeded)
KEYS: Final = 6
BEHAVIOURS: Final = {"succeed": 60, "fail_once": 12, "snooze": 10, "fail": 6, "give_up": 6, "overrun": 3, "crash": 0.3}
# Few jobs have a rate limit, so that they can all start before the run ends.
EXTRAS: Final = {"": 20, "rate_even": 1, "rate_burst": 1, "debounce": 12}
CANCELLABLE: Final = (
    "pgbus_messages WHERE leased_until IS NULL",
    "pgbus_messages WHERE leased_until IS NOT NULL",
    "pgbus_delayed WHERE true",
    "pgbus_blocked_executions WHERE true",
)


class Producer(Sender):
    """A thread that creates and steers jobs. `undone` lists the ids of the jobs that it rolled back."""

    def __init__(self, number: int, seed: int, settings: dict[str, Any], pace: Callable[[], float]) -> None:
        weights = {
            self.enqueue: 40,
            self.enqueue_many: 6,
            self.chain: 8,
            self.batch: 6,
            self.roll_back: 3,
            self.cancel: 14,
            self.redrive: 6,
            self.discard_dead_letter: 2,
        }
        super().__init__(number, seed, settings, weights, pace)
        self.undone: list[int] = []
        self._turns = itertools.count()

    def _variant(self, allowed: Callable[[Variant], bool] = lambda variant: True) -> Variant:
        variants = [variant for variant in VARIANTS.values() if allowed(variant)]
        weights = [EXTRAS[variant.extra] * (1 if variant.breaker else 4) for variant in variants]
        return self.random.choices(variants, weights)[0]

    def _plan(self, variant: Variant, depth: int = 0) -> Plan:
        (behaviour,) = self.random.choices(list(BEHAVIOURS), list(BEHAVIOURS.values()))
        if behaviour == "crash" and variant.extra.startswith("rate"):
            behaviour = "succeed"  # A run has one kind, and the checks need both "poison" and the rate's name.
        using: dict[str, Any] = self.random.choice(({}, {}, {"priority": 7}, {"queue_name": "mail"}, {"expires": 2}))
        if variant.ordered:
            using.pop("priority", None)
        if behaviour in FAILING:
            using["max_attempts"] = FEW
        if behaviour == "overrun":
            using["timeout"] = 1.5
        gathers = variant.mode != "transactional" and depth < 2 and self.random.random() < 0.15
        children = [self._variant(lambda child: not child.may_refuse) for _ in range(self.random.randint(1, 3))]
        return Plan(
            variant=variant.name,
            token=f"{self.random.getrandbits(64):x}",
            key=f"{depth}-{self.random.randrange(KEYS)}",  # A parent keeps its keys while it waits for its children.
            behaviour=behaviour,
            seconds=self.random.choice((0.0, 0.02, 0.3)),
            using=using,
            previous=None,
            children=[self._plan(child, depth + 1) for child in children] if gathers else [],
        )

    def _in_turn(self, plan: Plan) -> Plan:
        """Number a plan. The caller must enqueue its plans in the order of their numbers."""
        return plan | {"turn": (self.name, next(self._turns))}

    def _task(self, plan: Plan) -> Any:
        variant = VARIANTS[plan["variant"]]
        if variant.extra != "debounce" and not variant.ordered and self.random.random() < 0.15:
            return task_of(plan).using(run_after=timedelta(seconds=1))
        return task_of(plan)

    def _record(self, way: str, result: Any, plan: Plan, *, in_batch: bool = False) -> None:
        if isinstance(result, Exception) or not result.id.isdigit():
            self.tried["refused"] += 1
            return
        self.tried[way] += 1
        execute(SENT, way, None, None, [int(result.id)])
        if VARIANTS[plan["variant"]].extra == "debounce" and not in_batch:
            execute(CALLED, int(result.id), plan["key"], plan["token"])

    def enqueue(self, *, in_batch: bool = False) -> None:
        variant = self._variant()
        # Two calls rarely draw the same task within its wait, so a debounced task is called twice.
        for _ in range(2 if variant.extra == "debounce" else 1):
            plan = self._in_turn(self._plan(variant))
            with contextlib.suppress(*REFUSED), transaction.atomic():
                self._record("enqueue", self._task(plan).enqueue(None, plan), plan, in_batch=in_batch)

    def enqueue_many(self, *, in_batch: bool = False) -> None:
        first = self._plan(self._variant())
        plans = [first, *(first | {"key": f"0-{key}", "token": f"{first['token']}-{key}"} for key in (0, 1, 2))]
        plans = [self._in_turn(plan) for plan in plans]
        with transaction.atomic():
            results = enqueue_many(self._task(first), [([None, plan], {}) for plan in plans])
            for result, plan in zip(results, plans, strict=True):
                self._record("enqueue_many", result, plan, in_batch=in_batch)

    def chain(self, *, in_batch: bool = False) -> None:
        plans = [self._in_turn(self._plan(self._variant(lambda variant: variant.extra != "debounce")))]
        for _ in range(self.random.randint(1, 3)):
            link = self._plan(
                self._variant(lambda variant: not (variant.may_refuse or variant.unique or variant.ordered))
            )
            plans.append(link | {"previous": plans[-1]["token"]})
        with contextlib.suppress(*REFUSED), transaction.atomic():
            result = workflows.chain(*[(self._task(plan), [plan]) for plan in plans]).enqueue(None)
            self._record("chain", result, plans[0], in_batch=in_batch)
            if result.id.isdigit():
                ids = [int(id) for id in result.job_ids]
                execute("INSERT INTO chaos_links SELECT * FROM unnest(%s::bigint[], %s::bigint[])", ids[1:], ids[:-1])

    def batch(self) -> None:
        with transaction.atomic():
            with Batch(f"of {self.name}", **batches.CALLBACKS) as batch:
                for _ in range(self.random.randint(1, 3)):
                    self.random.choice((self.enqueue, self.enqueue_many, self.chain))(in_batch=True)
            execute("INSERT INTO chaos_batches VALUES (%s)", batch.id)
        self.tried["batch"] += 1

    def roll_back(self) -> None:
        plan = self._plan(self._variant(lambda variant: not variant.may_refuse))
        with transaction.atomic():
            self.undone.append(int(self._task(plan).enqueue(None, plan).id))
            transaction.set_rollback(True)

    def _pick(self, rows: str) -> int | None:
        """Return a random one of these jobs, but not a batch's callback."""
        found = execute(f"SELECT id FROM {rows} AND starts_with(task, 'tools.chaos.mix.') ORDER BY id")
        return self.random.choice(found)[0] if found else None

    def cancel(self) -> None:
        if id := self._pick(self.random.choice(CANCELLABLE)):
            with transaction.atomic():
                execute(CANCELLED, id, cancel(id, force=self.random.random() < 0.4))
            self.tried["cancel"] += 1

    def redrive(self) -> None:
        self._on_dead_letter("retry")

    def discard_dead_letter(self) -> None:
        self._on_dead_letter("cancel")

    def _on_dead_letter(self, action: str) -> None:
        if (id := self._pick("pgbus_dead_letters WHERE true")) and act_on_dead_letter(id, action):
            self.tried[f"{action} dead letter"] += 1


def act_on_dead_letter(id: int, action: str) -> bool:
    """Redrive ("retry") or discard ("cancel") a dead letter, and return whether that succeeded."""
    # The command fails if another job has taken the dead letter's key or slot.
    with contextlib.suppress(CommandError), transaction.atomic():
        if execute("SELECT 1 FROM pgbus_dead_letters WHERE id = %s FOR UPDATE SKIP LOCKED", id):
            call_command("pgbus", action, str(id), "--yes", stdout=io.StringIO(), stderr=io.StringIO())
            execute("INSERT INTO chaos_actions VALUES (%s, %s)", id, action)
            return True
    return False
