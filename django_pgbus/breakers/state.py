"""Change the state of a key's breaker: count failures, open it, offer probes, close it and release its jobs."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import asdict, dataclass
from datetime import datetime
from functools import partial
from typing import Any, Final

from django_pgbus import signals
from django_pgbus.breakers import sql
from django_pgbus.breakers.policy import FIRST_WAIT_SECONDS, BoundBreaker, CircuitBreaker
from django_pgbus.jobs import constraints, parked
from django_pgbus.jobs.outcomes import ReadyRow
from django_pgbus.limits.rate.policy import BoundRate
from django_pgbus.postgres import atomically
from django_pgbus.postgres.keys import stored
from django_pgbus.queues import wake
from django_pgbus.queues.message import Delivery
from django_pgbus.tasks.rules import as_declared_now

WAITS_FOR: Final = BoundBreaker.waits_for
OFFER_SECONDS: Final = 3.0  # if no worker has claimed a probe by then, more jobs are offered
JOBS_PER_RELEASE: Final = 1000


@dataclass(slots=True)
class State:
    """A key's row, which `models.Breaker` describes. `next_in` is the seconds until its `next_at`."""

    key: str
    name: str
    failures: int
    is_open: bool
    wait: float
    next_in: float
    is_offered: bool
    timer_id: int | None
    probe_id: int | None
    probe_delivery: int | None
    failed_id: int | None
    is_probing: bool
    timer_is_due: bool | None

    def is_probe(self, job: Delivery) -> bool:
        """Return whether this claim is the key's probe."""
        return (self.probe_id, self.probe_delivery) == (job.id, job.delivery)

    def take_probe(self, job: Delivery) -> bool:
        """Make a claimed job the probe if it may be, and return whether it is. Otherwise the caller must park it."""
        if self.failed_id == job.id:  # It has come straight back through its queue, and the others go first.
            self.failed_id = None
        elif not self.is_probing and (self.is_offered or self.next_in <= 0):
            self.probe_id, self.probe_delivery, self.is_probing = job.id, job.delivery, True
            self.next_in, self.is_offered = 0.0, False
        return self.is_probe(job)

    def count_failure(self, job: Delivery, rule: CircuitBreaker, *, opens: bool, delay: float | None) -> None:
        """Count a failure. With `opens`, one is enough. `delay` is the wait that the service has asked for."""
        if not self.is_open:
            self.failures, self.next_in = self.failures + 1, 0.0
            self.is_open = opens or self.failures >= rule.after
            if not self.is_open:
                return
        elif not self.is_probe(job):  # It began before the breaker opened, so it belongs to the current wait.
            if delay is not None and delay > self.next_in:
                self.next_in, self.is_offered, self.timer_id = delay, False, None
            return
        self.wait = min(max(2 * self.wait, FIRST_WAIT_SECONDS), rule.longest_wait)
        self.next_in, self.is_offered, self.failed_id = delay or self.wait, False, job.id
        self.timer_id = self.probe_id = self.probe_delivery = None

    @property
    def needs_nothing(self) -> bool:
        """Return whether the breaker is open and waits for its probe to end, or for a timer that is set."""
        if self.is_probing:
            return self.timer_id is None
        return self.is_open and self.timer_is_due is False and self.next_in > 0

    def stop_timer(self) -> list[int]:
        """Remove the timer's due time, and return its id if it is still parked. Locks: blocked_executions (skipping)."""
        ids, self.timer_id = [self.timer_id] if self.timer_id else [], None
        return parked.set_due(WAITS_FOR, ids, None)

    def save(self) -> None:
        """Write the state to its locked row."""
        sql.SAVE.count(**asdict(self))


def read(keys: Collection[str]) -> dict[str, State]:
    """Return the states of those keys that have a row."""
    return {row[0]: State(*row) for row in sql.READ.tuples(keys=sorted(keys))} if keys else {}


def lock_open(keys: Collection[str]) -> dict[str, State]:
    """Lock the rows of these keys, and return the states of the open breakers. Locks: breakers."""
    # A second statement gets a new snapshot, so it sees the claim of a probe that was chosen while this one waited.
    locked = read([key for (key,) in sql.LOCK.tuples(keys=sorted(keys))])
    return {key: state for key, state in locked.items() if state.is_open}


def is_declared(task: str, stored_constraints: str | None, enqueued_at: datetime) -> bool:
    """Return whether a job has a breaker that no deploy has removed."""
    bound = constraints.readable(stored_constraints).get(BoundBreaker)
    return bound is not None and as_declared_now(task, bound, enqueued_at) is not None


def advance(keys: Collection[str]) -> int:
    """
    Take the next step for the jobs that are parked for these keys, and return how many were promoted.

    Each key has its own transaction. Locks: breakers, blocked_executions (skipping).
    """
    states = read(keys)
    wanted = [key for key in sorted(keys) if not (key in states and states[key].needs_nothing)]
    return sum(parked.announce(atomically(partial(_advance, key))) for key in wanted)


def _advance(key: str) -> list[ReadyRow]:
    if (state := lock_open([key]).get(key)) is None:
        return _release(key)
    if state.is_probing:
        state.stop_timer()  # It would lose its turn by becoming due during the probe.
        state.save()
    if state.needs_nothing or not (heads := parked.longest_waiting(WAITS_FOR, key)):
        return []
    if not all(is_declared(head.task, head.constraints, head.enqueued_at) for head in heads):
        announce_closed(sql.CLOSE.rows(key=key), "removed")
        return _release(key)
    offered: list[ReadyRow] = []
    # The timer is due early if an operator or a test has asked to run that job now.
    if state.next_in <= 0 or state.timer_is_due:
        ids = [head.id for head in heads]
        # Becoming due has moved the timer to the end of the line, so it is not among the heads.
        timer = state.stop_timer()
        offered = parked.promote(list(dict.fromkeys(timer + ids)) if state.is_offered else timer or ids[:1])
        state.next_in, state.is_offered = OFFER_SECONDS, True
        heads = parked.longest_waiting(WAITS_FOR, key)
    elif not state.is_offered:
        offered = _recall_paced(key, heads[0].constraints)
    state.timer_id = next(iter(parked.set_due(WAITS_FOR, [head.id for head in heads[:1]], state.next_in)), None)
    state.save()
    return offered


def _recall_paced(key: str, stored_constraints: str | None) -> list[ReadyRow]:
    """
    Promote the breaker's jobs that wait for the same rate limit as this job, so that a worker parks them for the breaker.

    A rate limit serves the oldest job first, so they would never get a turn while an older probe keeps failing.
    """
    if (rate := constraints.readable(stored_constraints).get(BoundRate)) is None:
        return []
    rows = sql.LOCK_PACED.rows(key=rate.key, limit=JOBS_PER_RELEASE)
    bound = {row.id: constraints.readable(row.constraints).get(BoundBreaker) for row in rows}
    return parked.promote([id for id, rule in bound.items() if rule and rule.key == key])


def _release(key: str) -> list[ReadyRow]:
    """Promote the next jobs of a closed breaker. If more are left, make some due, so that a worker continues at once."""
    rows = parked.promote(parked.of_key(WAITS_FOR, key, JOBS_PER_RELEASE))
    if len(rows) == JOBS_PER_RELEASE:
        parked.set_due(WAITS_FOR, [head.id for head in parked.longest_waiting(WAITS_FOR, key)], 0.0)
    return rows


def announce_closed(deleted: Sequence[Any], reason: str) -> None:
    """After the commit, send `breaker_closed` for the deleted rows that were open, and release their jobs."""
    closed = [row for row in deleted if row.seconds is not None]
    for row in closed:
        send = signals.breaker_closed.send_robust
        wake.once_committed(partial(send, sender=None, key=row.name or row.key, reason=reason, seconds=row.seconds))
    parked.promote_after_commit((WAITS_FOR, row.key) for row in closed)


def resume(key: str) -> bool:
    """Close a key's breaker without a probe, in the caller's transaction. Return whether it was open. Locks: breakers."""
    closed = atomically(lambda: sql.CLOSE.rows(key=stored(key)))
    announce_closed(closed, "resumed")
    return bool(closed)
