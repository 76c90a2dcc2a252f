"""
Enqueue jobs of every kind. The method `send_<kind>` of `Producer` sends the kind that `--kinds` names.

Each job is recorded in the transaction that enqueues it, so the record is exact even if a commit's reply is lost.
"""

from __future__ import annotations

import time
import uuid
from collections.abc import Callable, Iterable
from datetime import timedelta
from typing import Any, Final

from django.db import connection, transaction

from django_pgbus import Batch, cancel, enqueue_many, publish_many
from tools.chaos import batches, control_tasks, event_handlers, events, schedules, tasks
from tools.chaos.orders import sending as order_sending
from tools.chaos.sender import Sender
from tools.chaos.tables import CALLED, CALLS_COMMITTED, CANCELLED, DEADLINE, HAS_STARTED, NOT_STARTED, SENT
from tools.chaos.workflows import sending

QUEUES: Final = ("default", "mail", "reports")
LIMITED: Final = 6  # keys of each limit
CUSTOMERS: Final = ("big", "big", "big", "small", "tiny")  # One is busy, so that it reaches its cap.
ONLY: Final = 12  # uniqueness keys of each kind
# How often each kind is sent, of all transactions.
KINDS: Final[dict[str, int]] = {
    "plain": 20,
    "async": 6,
    "unique": 10,
    "alone": 8,
    "limited": 18,
    "limited_unique": 6,
    "limited_once": 4,
    "shares": 3,
    "bulk": 1,
    "delayed": 8,
    "transactional": 10,
    "failing": 4,
    "always": 2,
    "slow": 1,
    "poison": 0,  # as many as the plan says, not by chance
    "snoozing": 4,
    "batch": 2,
    "rolled_back": 6,
    "old_new": 3,
    "cancelled": 8,
    "expiring": 6,
    "rate_limited": 2,
    "debounced": 8,
    "keep_last": 4,
    "releasing": 2,
    "ordered": 3,
    "workflows": 6,
    "chains": 3,
    "orders": 3,
    "events": 8,
    "schedules": 4,
    "streams": 0,  # by producers of their own
}
DEFAULT_KINDS: Final = tuple(KINDS)
# These would crowd out the other kinds, so only the `limits` scenario and `--kinds` select them.
KINDS.update(saturating=10, backlog=2, computing=2, vendor=4)
BACKLOG_JOBS: Final = 400  # of 0.3 s each, which keep all threads busy for five seconds
BACKLOG_EVERY: Final = 15.0  # seconds
DEBOUNCE_KEYS: Final = 2  # few, so that calls are merged and producers contend for a key
KEEP_LAST_KEYS: Final = 3  # of each task
ORDERED_KEYS: Final = 2  # of each producer
START_PATIENCE: Final = 0.6  # seconds that a producer waits for the start of a job that it will cancel
AGAIN: Final = 0.15  # of the events are published once more


class Undone(Exception):
    """Raised to roll back the caller's transaction."""


def _execute(statement: str, values: Any) -> int:
    """Run a statement and return its row count."""
    with connection.cursor() as cursor:
        cursor.execute(statement, values)
        return cursor.rowcount


class Producer(Sender):
    """A thread that enqueues jobs. `undone` lists the ids of those that it rolled back."""

    def __init__(
        self, number: int, seed: int, settings: dict[str, Any], pace: Callable[[], float], kinds: Iterable[str]
    ) -> None:
        wanted = {getattr(self, f"send_{kind}"): KINDS[kind] for kind in kinds if KINDS.get(kind)}
        super().__init__(number, seed, settings, wanted or {self.nothing: 1}, pace)
        self.undone: list[int] = []
        self._events: list[uuid.UUID] = []
        self._next_backlog = time.monotonic() + BACKLOG_EVERY / 3

    def _seconds(self, low: float = 0.0, high: float = 0.04) -> float:
        return self.random.uniform(low, high)

    def _limit(self, kind: str) -> str:
        return f"limit-{kind}-{self.random.randrange(LIMITED)}"

    def _only(self, kind: str) -> str:
        return f"only-{kind}-{self.random.randrange(ONLY)}"

    def _send(self, kind: str, task: Any, *arguments: Any, key: str | None = None, batch: int | None = None) -> int:
        """Enqueue a job and record it, in one transaction."""
        with transaction.atomic():
            id = int(task.enqueue(*arguments).id)
            with connection.cursor() as cursor:
                cursor.execute(SENT, [kind, key, batch, [id]])
        self.tried[kind] += 1
        return id

    def nothing(self) -> None:
        self.stopping.wait(0.2)

    def send_plain(self) -> None:
        queue, priority = self.random.choice(QUEUES), self.random.choice((0, 0, 0, 7))
        task = tasks.plain.using(queue_name=queue, priority=priority)
        with transaction.atomic():
            for _ in range(self.random.randint(1, 4)):
                self._send("plain", task, self._seconds())

    def send_async(self) -> None:
        self._send("async", tasks.awaits, self._seconds(0.0, 0.3))

    def send_unique(self) -> None:
        """Enqueue a job with an `until_executed` key. A duplicate is discarded."""
        only = self._only("once")
        self._send("unique", tasks.once, only, self._seconds(), key=only)

    def send_alone(self) -> None:
        """Enqueue a job with a `while_executing` key."""
        self._send("alone", tasks.alone, self._only("alone"), self._seconds(0.0, 0.1))

    def send_limited(self) -> None:
        """Enqueue jobs under a concurrency limit of 1, 2 or 3."""
        task = self.random.choice((tasks.one, tasks.two, tasks.three))
        for _ in range(self.random.randint(1, 3)):
            self._send("limited", task, self._limit(task.func.__name__), self._seconds(0.0, 0.1))

    def send_limited_unique(self) -> None:
        """Enqueue a job with a concurrency limit of 2 and a `while_executing` key."""
        self._send("limited_unique", tasks.two_alone, self._limit("2u"), self._only("2u"), self._seconds(0.0, 0.1))

    def send_limited_once(self) -> None:
        """Enqueue a job with a concurrency limit of 1 and an `until_executed` key."""
        only = self._only("1o")
        self._send("limited_once", tasks.one_once, self._limit("1o"), only, self._seconds(0.0, 0.05), key=only)

    def send_shares(self) -> None:
        """Enqueue jobs of several shares of one key, one by one or with `enqueue_many()`."""
        calls = [[self.random.choice(CUSTOMERS), self._seconds(0.0, 0.1)] for _ in range(self.random.randint(2, 8))]
        if self.random.random() < 0.3:
            self._send_many("shares", tasks.shared, calls[0], len(calls))
        else:
            for arguments in calls:
                self._send("shares", tasks.shared, *arguments)

    def send_vendor(self) -> None:
        """Enqueue jobs of two tasks that have the same limit with shares, and the same breaker."""
        with transaction.atomic():
            for _ in range(self.random.randint(4, 12)):
                task = self.random.choice((tasks.push, tasks.pull))
                self._send("vendor", task, self.random.choice(CUSTOMERS), self._seconds(0.0, 0.1))

    def send_bulk(self) -> None:
        """Enqueue limited and unique jobs with `enqueue_many()`, in a batch or without one."""
        if self.random.random() < 0.5:
            with Batch(f"of {self.name}", **batches.CALLBACKS) as batch:
                self._send_bulk(batch.id)
        else:
            with transaction.atomic():
                self._send_bulk(None)

    def _send_bulk(self, batch: int | None) -> None:
        keys = [
            (tasks.one, lambda: [self._limit("one")]),
            (tasks.two, lambda: [self._limit("two")]),
            (tasks.four_alone, lambda: [self._limit("4u"), self._only("4u")]),
            # These keys are new, because a duplicate would return the id of a job outside the batch.
            (tasks.once, lambda: [f"only-bulk-{self.random.getrandbits(64):x}"]),
        ]
        for task, draw in keys:
            calls = [([*draw(), self._seconds()], {}) for _ in range(self.random.randint(1, 5))]
            results = enqueue_many(task, [*calls, *calls[:2]])
            _execute(SENT, ["bulk", None, batch, [int(result.id) for result in results]])
        self.tried["bulk"] += 1

    def send_delayed(self) -> None:
        later = timedelta(seconds=self.random.uniform(0.1, 4))
        self._send("delayed", tasks.delayed.using(run_after=later), self._seconds())

    def send_transactional(self) -> None:
        self._send("transactional", tasks.transactional, self._seconds(0.0, 0.1))

    def send_failing(self) -> None:
        self._send("failing", tasks.failing, self.random.randint(1, 3), self._seconds())

    def send_always(self) -> None:
        self._send("always", tasks.always, self._seconds())

    def send_slow(self) -> None:
        """Enqueue a job that runs for longer than a lease."""
        self._send("slow", tasks.slow.using(queue_name="reports"), self.random.uniform(5, 7))

    def send_poison(self) -> None:
        self._send("poison", tasks.poison, self.random.choice(("exit", "kill")))

    def send_snoozing(self) -> None:
        self._send("snoozing", tasks.snoozing, self._seconds())

    def send_old_new(self) -> None:
        """Enqueue a job of a task that one version of the `deploy` fault lacks."""
        self._send("old_new", self.random.choice((tasks.old, tasks.new)), self._seconds())

    def send_batch(self) -> None:
        """Enqueue a batch with all three callbacks. In three of ten batches, a job fails permanently."""
        with Batch(f"of {self.name}", **batches.CALLBACKS) as batch:
            for _ in range(self.random.randint(2, 12)):
                self._send("batch", tasks.in_batch, self._seconds(), batch=batch.id)
            if self.random.random() < 0.3:
                self._send("batch_dies", tasks.in_batch_dies, self._seconds(), batch=batch.id)

    def send_cancelled(self) -> None:
        """Enqueue one to three jobs, and cancel each at once, a moment later or after its start."""
        shape = self.random.choice(("plain", "async", "forced", "limited", "unique", "delayed", "batch"))
        if shape == "batch":
            with Batch(f"of {self.name}", **batches.CALLBACKS) as batch:
                self._send("batch", tasks.in_batch, self._seconds(), batch=batch.id)
                ids = [self._send_to_cancel(each, batch.id) for each in ("plain", "limited")]
        else:
            ids = [self._send_to_cancel(shape) for _ in range(3 if shape == "limited" else 1)]
        if shape != "delayed" and self.random.random() < 0.6:
            self._wait_for_start(ids[0])
        self.random.shuffle(ids)
        for id in ids:
            self.stopping.wait(self.random.choice((0.0, self._seconds(0.0, 0.1))))
            with transaction.atomic():
                _execute(CANCELLED, [id, cancel(id, force=shape == "forced")])

    def _send_to_cancel(self, shape: str, batch: int | None = None) -> int:
        # A short run races with its cancellation. A long one outlasts the time that its worker has to learn of it.
        seconds = self.random.choice((self._seconds(0.0, 0.1), 3.0))
        only = self._only("cancelled") if shape == "unique" else None
        task, *keys = {
            "plain": (control_tasks.cooperative,),
            "async": (control_tasks.cancelled_async,),
            "forced": (control_tasks.forced, self._limit("forced")),
            "limited": (control_tasks.cooperative_limited, f"limit-cancelled-{self.random.randrange(2)}"),
            "unique": (control_tasks.cooperative_unique, only),
            "delayed": (control_tasks.cooperative.using(run_after=timedelta(seconds=self._seconds(0.0, 0.2))),),
        }[shape]
        return self._send("cancelled", task.using(priority=7), *keys, seconds, key=only, batch=batch)

    def _wait_for_start(self, id: int) -> None:
        deadline = time.monotonic() + START_PATIENCE
        while time.monotonic() < deadline and not _execute(HAS_STARTED, [id]):
            time.sleep(0.05)

    def send_expiring(self) -> None:
        """Enqueue jobs whose deadlines are so close that some run and some expire."""
        if self.random.random() < 0.2:
            with Batch(f"of {self.name}", **batches.CALLBACKS) as batch:
                self._send_expiring(control_tasks.expiring, batch=batch.id)
        elif self.random.random() < 0.5:
            self._send_expiring(control_tasks.expiring)
        else:
            for _ in range(3):
                self._send_expiring(control_tasks.expiring_limited, "limit-expiring")

    def _send_expiring(self, task: Any, *keys: str, batch: int | None = None) -> None:
        expires = timedelta(seconds=self.random.choice((0.02, 0.1, 0.3, 1.0, 5.0)))
        delay = self.random.choice((None, timedelta(seconds=0.5)))
        with transaction.atomic():
            job = task.using(expires=expires, run_after=delay)
            id = self._send("expiring", job, *keys, self._seconds(0.0, 0.3), batch=batch)
            _execute(DEADLINE, {"id": id, "after": expires + (delay or timedelta())})

    def send_rate_limited(self) -> None:
        """Enqueue several jobs at once, so that most of them must wait for a token."""
        kind, *keys = self.random.choice((("rate_even",), ("rate_burst", "limit-rate")))
        with transaction.atomic():
            for _ in range(self.random.randint(2, 8)):
                self._send(kind, getattr(control_tasks, kind), *keys, self._seconds())

    def send_saturating(self) -> None:
        """Keep enough jobs waiting for two rate limits and two concurrency limits to outlast a backlog."""
        for kind, task, arguments, waiting in (
            ("rate_even", control_tasks.rate_even, [0.02], 20),
            ("rate_busy", control_tasks.rate_busy, [0.02], 80),
            ("saturating_one", tasks.one, ["limit-saturated-one", 0.2], 10),
            ("saturating_three", tasks.three, ["limit-saturated-three", 0.2], 30),
        ):
            self._send_many(kind, task, arguments, waiting - _execute(NOT_STARTED, [kind]))

    def send_backlog(self) -> None:
        """Occupy every thread for about five seconds, once in `BACKLOG_EVERY` seconds."""
        if time.monotonic() >= self._next_backlog:
            self._next_backlog = time.monotonic() + BACKLOG_EVERY
            self._send_many("backlog", tasks.backlog, [0.3], BACKLOG_JOBS)

    def send_computing(self) -> None:
        self._send("computing", tasks.computing, self._seconds(0.2, 1.0))

    def _send_many(self, kind: str, task: Any, arguments: list[Any], count: int) -> None:
        if count > 0:
            with transaction.atomic():
                results = enqueue_many(task, [(arguments, {})] * count)
                _execute(SENT, [kind, None, None, [int(result.id) for result in results]])
            self.tried[kind] += count

    def send_debounced(self) -> None:
        """Call the debounced task, commit a moment later, and sometimes roll the call back."""
        key, argument = f"debounce-{self.random.randrange(DEBOUNCE_KEYS)}", f"{self.random.getrandbits(64):x}"
        with transaction.atomic():
            id = self._send("debounced", control_tasks.debounced, key, argument, self._seconds(0.0, 0.5), key=key)
            _execute(CALLED, [id, key, argument])
            self.stopping.wait(self._seconds())
            transaction.set_rollback(self.random.random() < 0.15)
        _execute(CALLS_COMMITTED, [[argument]])

    def send_keep_last(self) -> None:
        """Enqueue several jobs of one key, sometimes with one in a batch. Commit late, or sometimes roll back."""
        task, *limit = self.random.choice(
            ((control_tasks.keep_last,), (control_tasks.keep_last_releasing, "limit-keep-last"))
        )
        only = f"only-{task.func.__name__}-{self.random.randrange(KEEP_LAST_KEYS)}"
        arguments: list[str] = []

        def send(batch: int | None = None) -> None:
            arguments.append(argument := f"{self.random.getrandbits(64):x}")
            id = self._send("keep_last", task, *limit, only, argument, self._seconds(0.0, 0.3), key=only, batch=batch)
            _execute(CALLED, [id, only, argument])

        with transaction.atomic():
            send()
            if self.random.random() < 0.2:
                with Batch(f"of {self.name}", **batches.CALLBACKS) as batch:
                    send(batch.id)
            for _ in range(self.random.randint(1, 4)):
                send()
            self.stopping.wait(self._seconds())
            transaction.set_rollback(self.random.random() < 0.15)
        _execute(CALLS_COMMITTED, [arguments])

    def send_releasing(self) -> None:
        """Enqueue more jobs than slots, so that a retry can find its slot taken."""
        with transaction.atomic():
            for _ in range(self.random.randint(3, 6)):
                self._send("releasing", control_tasks.releasing, "limit-releasing", self._seconds(0.0, 0.3))

    def send_ordered(self) -> None:
        """Enqueue several jobs of a key that no other producer uses, so that their order is certain."""
        key = f"ordered-{self.name}-{self.random.randrange(ORDERED_KEYS)}"
        for _ in range(self.random.randint(2, 4)):
            self._send("ordered", control_tasks.ordered, key, self._seconds(), key=key)

    def send_workflows(self) -> None:
        sending.send_workflow(self.random)
        self.tried["workflows"] += 1

    def send_chains(self) -> None:
        sending.send_chain(self.random, roll_back=self.random.random() < 0.1)
        self.tried["chains"] += 1

    def send_orders(self) -> None:
        order_sending.send(self.random)
        self.tried["orders"] += 1

    def send_events(self) -> None:
        """Publish a few events, and sometimes one that was published before."""
        ids = [uuid.UUID(int=self.random.getrandbits(128), version=4) for _ in range(self.random.randint(1, 4))]
        if self._events and self.random.random() < AGAIN * len(ids):
            ids.append(self.random.choice(self._events))
        with transaction.atomic():
            with connection.cursor() as cursor:
                cursor.execute(events.PUBLISHED, [ids])
                publications = [row[0] for row in cursor.fetchall()]
            bodies = [{"seconds": self._seconds(), "publication": publication} for publication in publications]
            publish_many([(event_handlers.TOPIC, body) for body in bodies], event_ids=ids)
        self._events = [*self._events[-50:], *ids]
        self.tried["events"] += len(ids)

    def send_schedules(self) -> None:
        """Create or edit a schedule, and keep its row locked for a moment."""
        with transaction.atomic():
            schedules.save(self.random.choice(list(schedules.AT_RUN_TIME)), self._seconds())
            self.stopping.wait(self._seconds(0.0, 0.1))
        self.tried["schedules"] += 1

    def send_rolled_back(self) -> None:
        """Enqueue jobs in a transaction that is rolled back."""
        ids = []
        try:
            with transaction.atomic():
                ids.append(self._send("rolled_back", tasks.plain, 0.0))
                only = self._only("once")
                ids.append(self._send("rolled_back", tasks.once, only, 0.0, key=only))
                ids.append(self._send("rolled_back", tasks.one, self._limit("one"), 0.0))
                raise Undone
        except Undone:
            # A discarded one has the id of its holder, which somebody else sent.
            self.undone += [ids[0], ids[2]]
