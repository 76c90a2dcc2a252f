"""Writing what runs came to: collected for a few milliseconds, written together."""

from __future__ import annotations

import time
from collections import defaultdict, deque
from collections.abc import Callable, MutableMapping, Sequence
from typing import Any, Final, TypeVar

from django_pgbus import signals
from django_pgbus.insights.recording import Verdict
from django_pgbus.postgres.own_connection import PIN_PLANS
from django_pgbus.queues.heartbeat import Held
from django_pgbus.queues.message import Delivery
from django_pgbus.tasks import lifecycle
from django_pgbus.tasks.execution import final_failure, unstorable
from django_pgbus.tasks.execution.executor import HandBack, Outcome, Superseded
from django_pgbus.tasks.outcomes import GaveUp, PutOff, Success
from django_pgbus.worker.ipc.reporter import Reporter
from django_pgbus.worker.loops.connected import ConnectedLoop
from django_pgbus.worker.loops.counting import Counter

COLLECT: Final = 0.003  # seconds
FULL: Final = 100  # outcomes that are not kept waiting
BATCH: Final = 500
BEHIND: Final = 2 * BATCH  # outcomes that wait; all of their jobs run again if the process dies
TRIES: Final = 20  # of a write that times out or finds no space, before a smaller substitute is tried

O = TypeVar("O", Success, PutOff, GaveUp)  # noqa: E741
Otherwise = MutableMapping[Delivery, Verdict | None]  # what an outcome came to, where it is not what it says


class Completer(ConnectedLoop):
    """Settles outcomes in batches; one that cannot be written never fails its neighbours."""

    part = "completer"

    def __init__(self, held: Held, reporter: Reporter, settled: Callable[[], None], beat: float = 10.0) -> None:
        super().__init__()
        self._outcomes: deque[Outcome] = deque()
        self._held = held
        self._reporter = reporter
        self._settled = settled
        self._first = 0.0
        self._tries = 0
        self._counter = Counter(beat)
        self.done = 0
        self.failed = 0
        self.superseded = 0

    def put(self, outcome: Outcome) -> None:
        """Take an outcome, from any thread."""
        self._outcomes.append(outcome)
        waiting = len(self._outcomes)
        if waiting == 1:
            self._first = time.monotonic()
            self.wake()
        elif waiting == FULL:
            self.wake()

    def __len__(self) -> int:
        return len(self._outcomes)

    def is_behind(self) -> bool:
        """Return whether so many outcomes wait, as behind somebody's lock, that nothing more is to be claimed."""
        return len(self) >= BEHIND

    def connected(self) -> None:
        """Pin the plans."""
        PIN_PLANS.hold()

    def work(self) -> float:
        """Settle what has been collected, and write what has been counted when it is time."""
        waiting = len(self._outcomes)
        if not waiting:
            return self._counter.write_if_due()
        collect = self._first + COLLECT - time.monotonic()
        if waiting < FULL and collect > 0 and not self.stopping:
            return collect
        self._busy = True  # Before the first is taken out: `flush` must not see neither.
        batch = [self._outcomes.popleft() for _ in range(min(waiting, BATCH))]
        try:
            self._settle(batch)
        except Exception as error:
            if self.is_loss(error) or unstorable.is_temporary(error):
                self._outcomes.extendleft(reversed(batch))  # Settling again is harmless: the delivery is named.
            else:
                self._held.drop(outcome.delivery for outcome in batch)  # Let their leases lapse.
            raise
        finally:
            self._busy = False
        self._first, self._tries = time.monotonic(), 0
        if self._outcomes and self._counter.hurries:  # The one write that is waited for is to count these too.
            return 0.0
        wait = self._counter.write_if_due()
        return 0.0 if self._outcomes else wait

    def flush(self, until: float) -> bool:
        """
        Wait until everything is written, at most until the monotonic time `until`; return whether it is.

        What was counted is to be written too, but not waited for where it cannot be.
        """
        self._counter.hurries = True
        while (not self.idle or self._writes_counts) and time.monotonic() < until:
            self.wake()
            time.sleep(0.005)
        return self.idle

    @property
    def idle(self) -> bool:
        """Return whether no outcome waits or is being written."""
        return not self._outcomes and not self._busy

    @property
    def _writes_counts(self) -> bool:
        return self._counter.hurries and self._counter.owes and self._connection is not None

    _busy = False

    def _settle(self, batch: Sequence[Outcome]) -> None:
        otherwise: dict[Delivery, Verdict | None] = {}
        of: defaultdict[type, list[Any]] = defaultdict(list)
        for outcome in batch:
            of[type(outcome)].append(outcome)
        self._write(Success, of[Success], lifecycle.succeed, otherwise)
        self._write(PutOff, of[PutOff], lifecycle.put_off, otherwise)
        self._write(GaveUp, of[GaveUp], lifecycle.give_up, otherwise)
        self._hand_back([outcome.delivery for outcome in of[HandBack]], otherwise)
        for outcome in of[Superseded]:
            self._say_superseded(outcome.delivery)
        self._counter.count(batch, otherwise)  # Only now: up to here a lost connection lets all of it be settled again.
        deliveries = [outcome.delivery for outcome in batch]
        self._reporter.ended(self._held.drop(deliveries))
        self.done += len(batch)
        self.failed += len(of[PutOff]) + len(of[GaveUp])
        self._settled()

    def _write(
        self,
        kind: type[O],
        mine: Sequence[O],
        settle: Callable[[Sequence[O], float], Any],
        otherwise: Otherwise,
    ) -> None:
        if not mine:
            return
        # What is written is told by id: another delivery of the same message is settled apart.
        last = {outcome.delivery.id: outcome for outcome in mine}
        if len(last) < len(mine):
            self._write(kind, [one for one in mine if last[one.delivery.id] is not one], settle, otherwise)
            mine = list(last.values())
        try:
            written = settle(mine, time.monotonic())
        except Exception as error:
            if self.is_loss(error):
                raise
            written = self._one_by_one(mine, settle, otherwise)
        missing = [outcome for outcome in mine if outcome.delivery.id not in written]
        if missing:
            # A COMMIT whose reply was lost has been written already; anything else was superseded.
            before = lifecycle.settled_before([outcome.delivery for outcome in missing])
            for outcome in missing:
                if outcome.delivery.id not in before:
                    otherwise[outcome.delivery] = Verdict.SUPERSEDED
                    self._say_superseded(outcome.delivery)
        if isinstance(written, dict):
            for outcome in mine:
                if written.get(outcome.delivery.id):
                    if kind is GaveUp:
                        otherwise[outcome.delivery] = Verdict.FAILED  # There is no dead letter.
                    signals.task_discarded.send_robust(sender=type(self), delivery=outcome.delivery)

    def _hand_back(self, deliveries: Sequence[Delivery], otherwise: Otherwise) -> None:
        returned: Sequence[int] = ()
        try:
            returned = lifecycle.hand_back([delivery.token for delivery in deliveries])
        except Exception as error:
            if self.is_loss(error):
                raise
            signals.loop_failed.send_robust(sender=type(self), part=self.part, exception=error)
        otherwise.update((delivery, None) for delivery in deliveries if delivery.id not in returned)

    def _one_by_one(
        self, outcomes: Sequence[O], settle: Callable[[Sequence[O], float], Any], otherwise: Otherwise
    ) -> dict[int, bool]:
        written: dict[int, bool] = {}
        for outcome in outcomes:
            try:
                one = settle([outcome], time.monotonic())
            except Exception as error:
                if self.is_loss(error):
                    raise
                if unstorable.is_temporary(error) and self._tries < TRIES:
                    self._tries += 1
                    raise
                written.update(self._write_substitute(outcome, error, otherwise))
            else:
                written.update(one if isinstance(one, dict) else dict.fromkeys(one, False))
        return written

    def _write_substitute(self, outcome: O, refusal: Exception, otherwise: Otherwise) -> dict[int, bool]:
        """Settle a run whose outcome the database refuses. If its lease expired instead, its work would be repeated."""
        instead = unstorable.substitute(outcome, refusal)
        try:
            if isinstance(instead, PutOff):
                written = lifecycle.put_off([instead], time.monotonic())
            else:
                written = lifecycle.give_up([instead], time.monotonic())
        except Exception as error:
            if self.is_loss(error) or unstorable.is_temporary(error):
                raise
            # Nothing about this job can be written. Let its lease expire, so that it does not block the others.
            signals.loop_failed.send_robust(sender=type(self), part=self.part, exception=error)
            otherwise[outcome.delivery] = None
            return {outcome.delivery.id: False}
        if isinstance(outcome, Success) and outcome.delivery.id in written:
            discarded = written[outcome.delivery.id]
            otherwise[outcome.delivery] = Verdict.FAILED if discarded else Verdict.DEAD
            if not discarded:
                final_failure.announce(outcome.delivery, unstorable.refused_result(refusal), "gave_up")
        return written

    def _say_superseded(self, delivery: Delivery) -> None:
        self.superseded += 1
        signals.task_superseded.send_robust(sender=type(self), delivery=delivery)
