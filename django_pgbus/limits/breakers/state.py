"""
Change the state of a key's breaker: count failures, open it, offer probes, close it and release its jobs.

While a breaker is open, the key's jobs are parked for a wait that doubles after each failed probe, up to `at_most`. One
parked job serves as the timer: it is due when the wait ends, which makes a worker call `advance()`. That moves the job
that has failed least to its queue. The first job that is claimed then is the probe. It holds up other probes for
`at_most` seconds, even while it is parked for a token of its task's rate limit.

The jobs that wait for a concurrency slot would each have to get one, only to be parked for the breaker at their claim. So
they change their wait directly, a page at a time, and change it back when the breaker closes.

A breaker's row stores one time, and `State.next_in` is the seconds from now until then. So saving 0 records the present
moment, and a later read gives minus the seconds since.
"""

from __future__ import annotations

import json
import math
from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, dataclass
from datetime import datetime
from functools import partial
from typing import Any, Final, NamedTuple

from django_pgbus import signals
from django_pgbus.concurrency.policy import BoundLimit
from django_pgbus.limits.breakers import sql
from django_pgbus.limits.breakers.policy import FIRST_WAIT_SECONDS, BoundBreaker, CircuitBreaker
from django_pgbus.limits.rate.policy import BoundRate
from django_pgbus.storage.jobs import blocked_executions, constraints
from django_pgbus.storage.jobs.outcomes import ReadyRow
from django_pgbus.storage.postgres.after_commit import collect
from django_pgbus.storage.postgres.idle_transactions import atomically
from django_pgbus.storage.postgres.keys import stored
from django_pgbus.storage.queues import wake
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.tasks.rules import as_declared_now

WAITS_FOR: Final = BoundBreaker.waits_for
OFFER_SECONDS: Final = 3.0  # If no worker has claimed a probe by then, more jobs are offered.
JOBS_PER_PAGE: Final = 1000
MAX_FOLLOWERS: Final = 10_000  # The pages of many lines are shortened to this total.
MAX_SEARCHED_FOR_SHARES: Final = 250_000  # These jobs are read once, when their breaker closes.
MAX_PAGES_OF_PAUSED: Final = 5  # in one search for a probe
CANDIDATES: Final = 100  # The probe is chosen among this many jobs at each end of a queue's parked jobs.


class Line(NamedTuple):
    """Where a job that has met an open breaker had waited for its slot."""

    breaker: str
    task: str  # Only this task's jobs follow, because a deploy may have removed the breaker from another.
    semaphore: str
    share: str
    queue: str
    priority: int


@dataclass(slots=True)
class State:
    """A key's row, which `models.Breaker` describes. Changes stay in memory until `save()`."""

    key: str
    name: str
    failures: int
    is_open: bool
    wait: float
    next_in: float  # the seconds until the next offer; during a probe, minus the seconds since its start
    is_offered: bool  # A job was moved to its queue to become the probe, and none has been claimed yet.
    timer_id: int | None
    probe_id: int | None
    probe_delivery: int | None
    failed_id: int | None  # The job whose failure began this wait. Its next claim cannot become the probe.
    probe_left: float  # the seconds for which the probe holds up others; not positive if none does
    paced_by: str | None  # the rate limit key for whose token the probe is parked
    at_most: float
    opened_at: int | None  # microseconds since 1970
    cause: str | None
    timer_is_due: bool | None  # None if there is no parked timer

    def is_latest_probe(self, job: Delivery) -> bool:
        """Compare the delivery number too, because a job that was the probe once may be claimed again as an ordinary job."""
        return (self.probe_id, self.probe_delivery) == (job.id, job.delivery)

    def was_probe(self, job: Delivery) -> bool:
        """Return whether a claim that was not parked is a probe, even if it has taken so long that another has followed."""
        # An open breaker parks every claimed job except a probe, unless the job has expired or its task has lost the rule.
        return self.is_latest_probe(job) or (self.opened_at is not None and job.claimed_at > self.opened_at)

    def take_probe(self, job: Delivery) -> bool:
        """Make a claimed job the probe if it may be, and return whether it is. Otherwise the caller must park it."""
        if self.failed_id == job.id:  # The job that has just failed is parked once, so that another one is tried.
            self.failed_id = None
        elif self._may_become_probe(job):
            self.probe_id = job.id
            self.probe_delivery = job.delivery
            self.probe_left = self.at_most
            self.next_in = 0.0  # The probe's time is measured from this moment.
            self.is_offered = False
        return self.is_latest_probe(job)

    def _may_become_probe(self, job: Delivery) -> bool:
        rate = constraints.parse_or_empty(job.constraints).get(BoundRate)
        # The current probe is parked for a token of this job's rate limit. A second probe could take that token from it.
        if rate and rate.key == self.paced_by:
            return False
        wait_has_ended = self.is_offered or self.next_in <= 0
        return self.probe_left <= 0 and wait_has_ended

    def count_failure(
        self,
        job: Delivery,
        rule: CircuitBreaker,
        exception_path: str,
        *,
        opens_at_once: bool,
        requested_delay: float | None,
    ) -> None:
        """
        Open the breaker if this failure reaches the limit, or begin the next wait if the probe has failed.

        `requested_delay` is the wait that the service has asked for, through TryLater. Locks: blocked_executions (skipping).
        """
        if not self.is_open:
            self.next_in = 0.0  # The sweep finds idle rows by the time of their last failure.
            self.is_open = opens_at_once or self.failures + 1 >= rule.after
            self.cause = json.dumps({"job": job.id, "task": job.task, "queue": job.queue, "exception": exception_path})
        elif not self.is_latest_probe(job):
            # The job began before the current wait or probe. Jobs that fail together count once, so this one can only
            # extend the wait.
            if requested_delay is not None and requested_delay > self.next_in:
                self.next_in = requested_delay
                self.is_offered = False
                self.timer_id = None  # The timer is set for the old wait, so `advance()` must choose a new one.
                self._record_wait(is_requested=True)
            return
        self.failures += 1
        if self.is_open:
            self._begin_wait(job, rule, requested_delay)

    def _begin_wait(self, failed_job: Delivery, rule: CircuitBreaker, requested_delay: float | None) -> None:
        self.wait = min(max(2 * self.wait, FIRST_WAIT_SECONDS), rule.longest_wait)
        # Two probes should start at most `at_most` apart, because the service may have returned just after the first began.
        # So a slow probe shortens the wait. `next_in` is minus the seconds since its start, or 0 if no probe has run yet.
        probe_seconds = -self.next_in
        # A wait that the service has asked for applies in full, even beyond `at_most`.
        self.next_in = requested_delay or max(min(self.wait, rule.longest_wait - probe_seconds), 0.0)
        self.is_offered = False
        self.failed_id = failed_job.id
        self.probe_id = self.probe_delivery = None
        self._record_wait(is_requested=requested_delay is not None)
        self.stop_timer()

    def _record_wait(self, *, is_requested: bool) -> None:
        self.cause = json.dumps(json.loads(self.cause or "{}") | {"is_wait_requested": is_requested})

    @property
    def due_in(self) -> float:
        """Return the seconds until another probe may start."""
        return max(self.next_in, self.probe_left)

    @property
    def waits_for_timer(self) -> bool:
        """Return True if `advance()` has nothing to do, because the timer will call it again in time."""
        return self.is_open and self.timer_is_due is False and self.due_in > 0

    def stop_timer(self) -> list[int]:
        """
        Keep the timer from waking a worker. The job stays parked.

        Return [its id], or [] if it is locked or no longer parked. Locks: blocked_executions (skipping).
        """
        timer_ids = [self.timer_id] if self.timer_id else []
        self.timer_id = None
        return blocked_executions.set_due(WAITS_FOR, timer_ids, seconds=None)

    def save(self, declared_at_most: float | None = None) -> None:
        """Write the row, which the caller has locked. Without `declared_at_most`, the stored `at_most` stays."""
        sql.SAVE.execute(**asdict(self), declared=declared_at_most)


def read(keys: Collection[str]) -> dict[str, State]:
    """Return the states by key, without locking. A healthy key has no row and is left out."""
    rows = sql.READ.rows(keys=sorted(keys)) if keys else []
    return {row.key: State(**row._asdict()) for row in rows}


def lock_open(keys: Collection[str]) -> dict[str, State]:
    """Lock the rows of all these keys, but return only the states of the open breakers. Locks: breakers."""
    locked_keys = [key for (key,) in sql.LOCK.tuples(keys=sorted(keys))]
    # A second statement gets a new snapshot, so it sees the claim of a probe that was chosen while the first one waited.
    return {key: state for key, state in read(locked_keys).items() if state.is_open}


def is_still_declared(task: str, stored_constraints: str | None, enqueued_at: datetime) -> bool:
    """
    Return False if the job stores no breaker, or if a deploy has removed the breaker from its task.

    This process's code may lack the breaker although the result is True, as when newer code has enqueued the job.
    """
    bound = constraints.parse_or_empty(stored_constraints).get(BoundBreaker)
    return bound is not None and as_declared_now(task, bound, enqueued_at) is not None


def advance(keys: Collection[str]) -> int:
    """
    Take the next step for the jobs that are parked for these keys, and return how many were promoted.

    Each key has its own transaction. Locks: breakers, blocked_executions (skipping).
    """
    states = read(keys)
    keys_to_advance = [key for key in sorted(keys) if key not in states or not states[key].waits_for_timer]
    return sum(blocked_executions.announce(atomically(partial(_advance, key))) for key in keys_to_advance)


def _advance(key: str) -> list[ReadyRow]:
    state = lock_open([key]).get(key)
    if state is None:  # The breaker has closed.
        return _release(key)
    if state.waits_for_timer:
        return []
    candidates = _lock_candidates(key, state)
    if not candidates:  # No job can be the timer. The next job that is parked, or a sweep, calls `advance()` again.
        return []
    # If a deploy has removed the breaker from a candidate's task, workers would not treat that job as a probe. The breaker
    # closes instead. If other tasks share the key, their failures can open it again.
    if not all(is_still_declared(job.task, job.constraints, job.enqueued_at) for job in candidates):
        announce_closed(sql.CLOSE.rows(key=key), reason="removed")
        return _release(key)

    # The timer is due early if an operator or a test has asked to run that job now.
    timer_is_early = bool(state.timer_is_due) and state.next_in > 0
    timer_ids = state.stop_timer()
    promoted_jobs: list[ReadyRow] = []
    if state.probe_left <= 0:  # While a probe holds up others, only the timer is set again.
        if timer_is_early or state.next_in <= 0:
            promoted_jobs = _offer(state, candidates, timer_ids, timer_is_early=timer_is_early)
            candidates = _lock_candidates(key, state)  # The next timer must be a job that is still parked.
        elif not state.is_offered:  # The wait goes on. Use it to gather the jobs among which the next probe is chosen.
            promoted_jobs = _requeue_jobs_awaiting_tokens(key, candidates[0].constraints)

    new_timer_ids = blocked_executions.set_due(WAITS_FOR, [job.id for job in candidates[:1]], seconds=state.due_in)
    state.timer_id = new_timer_ids[0] if new_timer_ids else None
    state.save()
    return promoted_jobs


def _offer(state: State, candidates: Sequence[Any], timer_ids: list[int], *, timer_is_early: bool) -> list[ReadyRow]:
    """Queue jobs that may become the probe. `timer_ids` has the id of the timer that was just stopped, if any."""
    candidate_ids = [job.id for job in candidates]
    if state.is_offered:
        # No probe has followed the last offer, perhaps because no worker serves that job's queue. Try every queue.
        ids = list(dict.fromkeys(timer_ids + candidate_ids))
    elif timer_is_early and timer_ids:  # Somebody has asked to run this very job now.
        ids = timer_ids
    else:
        ids = candidate_ids[:1]
    offered_jobs = blocked_executions.move_to_queues(ids)
    state.next_in = min(OFFER_SECONDS, state.at_most)  # The offer is repeated then, unless a probe has started.
    state.is_offered = True
    # The last probe may still be running. Its time is measured from `next_in`, so keeping its id would renew that time.
    state.probe_id = state.probe_delivery = None
    return offered_jobs


def _lock_candidates(key: str, state: State | None = None) -> list[Any]:
    """Return one row for each unpaused queue, the best first. `state` is None for a closed breaker."""
    if state is None:
        return sql.LEAST_FAILED.rows(key=key, newest=False, timer=None, paced_by=None, reach=CANDIDATES)

    # The job of a paused share gets no slot, so it would waste a probe. It waits for its slot instead, with its neighbours.
    for _ in range(MAX_PAGES_OF_PAUSED):
        candidates = _least_failed(key, state)
        queues = [job.queue for job in candidates if job.is_share_paused]
        if not queues:
            return candidates
        for queue in queues:
            _await_slots([id for (id,) in sql.LOCK_OF_PAUSED_SHARES.tuples(key=key, queue=queue, reach=JOBS_PER_PAGE)])
    return _least_failed(key, state)


def _least_failed(key: str, state: State) -> list[Any]:
    # Jobs that always fail tend to be enqueued together, so ties go to the oldest and to the newest job alternately. The
    # newest is also preferred if the last offer or probe led to neither a success nor a counted failure, for example because
    # its job found no concurrency slot.
    last_job_gave_no_answer = state.is_offered or state.probe_id is not None
    prefers_newest = state.failures % 2 == 0 or last_job_gave_no_answer
    return sql.LEAST_FAILED.rows(
        key=key, newest=prefers_newest, timer=state.timer_id, paced_by=state.paced_by, reach=CANDIDATES
    )


def _requeue_jobs_awaiting_tokens(key: str, candidate_constraints: str | None) -> list[ReadyRow]:
    """
    Queue the breaker's jobs that are parked for a rate limit's token, so that a worker parks them for the breaker instead.

    Only jobs that are parked for the breaker can be candidates. Left where they are, these jobs would never be tried: a rate
    limit serves the oldest job first, so an older probe that keeps failing would take every token.
    """
    # The breaker's row names no rate limit, so the best candidate's rate limit stands for that of all the key's jobs.
    if (rate := constraints.parse_or_empty(candidate_constraints).get(BoundRate)) is None:
        return []
    ids = []
    for job in sql.LOCK_PACED.rows(key=rate.key, limit=JOBS_PER_PAGE):
        bound = constraints.parse_or_empty(job.constraints).get(BoundBreaker)
        if bound and bound.key == key:  # Jobs with another breaker, or with none, can share the rate limit.
            ids.append(job.id)
    return blocked_executions.move_to_queues(ids)


def park_followers_after_commit(parked: Mapping[Delivery, BoundBreaker]) -> None:
    """Let the jobs that wait for a slot behind these ones follow them to their open breakers."""
    lines = (
        Line(bound.key, job.task, limit.key, limit.share, job.queue, job.priority)
        for job, bound in parked.items()
        if (limit := constraints.parse_or_empty(job.constraints).get(BoundLimit)) and not limit.ordered
    )
    collect(park_followers, lines)


def park_followers(lines: Collection[Line]) -> None:
    """
    Park a page of each line for its breaker. Call `advance()` afterwards, because the breaker may have closed meanwhile.

    Locks: blocked_executions (skipping).
    """
    breakers, tasks, semaphores, shares, queues, priorities = map(list, zip(*lines, strict=True))
    sql.AWAIT_BREAKER.execute(
        breakers=breakers,
        tasks=tasks,
        semaphores=semaphores,
        shares=shares,
        queues=queues,
        priorities=priorities,
        limit=min(JOBS_PER_PAGE, math.ceil(MAX_FOLLOWERS / len(lines))),
    )


def _release(key: str) -> list[ReadyRow]:
    """
    Promote the next jobs of a closed breaker. Those that need a slot wait for one instead, and so keep their order.

    If more may be left, make one job of each queue due. A worker of that queue then calls `advance()`, which continues here.
    """
    ids = blocked_executions.lock_parked(WAITS_FOR, key, JOBS_PER_PAGE)
    awaiting_slots = _await_slots(ids)
    rows = blocked_executions.move_to_queues([id for id in ids if id not in awaiting_slots])
    if len(ids) == JOBS_PER_PAGE:
        blocked_executions.set_due(WAITS_FOR, [job.id for job in _lock_candidates(key)], seconds=0.0)
    return rows


def _release_first_of_shares(keys: Collection[str]) -> None:
    """Pages go by age, so a breaker that soon opens again might otherwise never reach the share behind a long backlog."""

    def transition(key: str) -> None:
        rows = sql.LOCK_FIRST_OF_SHARES.tuples(key=key, limit=JOBS_PER_PAGE, reach=MAX_SEARCHED_FOR_SHARES)
        _await_slots([id for (id,) in rows])

    for key in sorted(keys):
        atomically(partial(transition, key))


def _await_slots(locked_ids: list[int]) -> set[int]:
    """Let those of these jobs that need a slot wait for one, and return their ids."""
    jobs = sql.AWAIT_SLOTS.rows(ids=locked_ids) if locked_ids else []
    blocked_executions.give_way_after_commit(jobs)
    blocked_executions.promote_after_commit((BoundLimit.waits_for, job.key) for job in jobs)
    return {job.id for job in jobs}


def announce_closed(deleted_rows: Sequence[Any], reason: str) -> None:
    """
    After the commit, send `breaker_closed` for the breakers that were open, and release their jobs.

    A row's `seconds` is the time for which its breaker was open, or None if the row only counted failures.
    """
    closed_rows = [row for row in deleted_rows if row.seconds is not None]
    send = signals.breaker_closed.send_robust
    for row in closed_rows:
        wake.once_committed(partial(send, sender=None, key=row.name or row.key, reason=reason, seconds=row.seconds))
    collect(_release_first_of_shares, [row.key for row in closed_rows])
    blocked_executions.promote_after_commit((WAITS_FOR, row.key) for row in closed_rows)


def resume(key: str) -> bool:
    """Close a key's breaker without a probe, in the caller's transaction. Return whether it was open. Locks: breakers."""
    deleted_rows = atomically(lambda: sql.CLOSE.rows(key=stored(key)))
    announce_closed(deleted_rows, reason="resumed")
    return bool(deleted_rows)
