"""
Parked jobs: jobs that wait outside their queue, in `pgbus_blocked_executions`, for one of their rules or for a newer worker.

The columns `waits_for` and `key` tell what a job waits for. For example, ("semaphore", "account:7") means a slot of the
concurrency key "account:7". A job with a `due_at` first waits for that time. Once `due_at` is NULL, the job is due.

To promote a job is to move it to its queue. The feature whose rule parked the job decides when, in its `promote` hook.

The oldest job normally goes first. A job that keeps coming back, because it snoozes or fails, sometimes gives way: it gets
a `due_at`, so that younger jobs can pass it. `parked_sql.py` has that rule.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from django_pgbus import signals
from django_pgbus.storage.jobs import hooks, parked_sql
from django_pgbus.storage.jobs.constraints import Bound
from django_pgbus.storage.jobs.outcomes import EndedJob, EndState, ReadyRow, notify_ready
from django_pgbus.storage.postgres import retrying
from django_pgbus.storage.postgres.after_commit import collect
from django_pgbus.storage.postgres.values import in_pages, numbers, texts
from django_pgbus.storage.queues import wake
from django_pgbus.storage.queues.message import Delivery, Level, identity_arrays
from django_pgbus.storage.queues.stats import MAX_COUNT, Count

MAX_ROWS: Final = 1000  # the usual limit on the parked jobs, or keys, that one statement handles
MAX_KEYS_PER_PROMOTION: Final = 500

Awaited = tuple[str, str]  # the `waits_for` and `key` of some parked jobs
# In place of `waits_for`: released jobs wait for the earlier jobs of this concurrency key, which has shares.
EARLIER_SHARES: Final = "earlier shares"


@dataclass(frozen=True, slots=True)
class ParkRequest:
    """A request to take a claimed job out of its queue until `rule` lets it run."""

    delivery: Delivery
    rule: Bound  # the rule that makes the job wait, such as a rate limit, with the job's key for that rule
    limit: Bound | None  # the job's concurrency limit, if any; its key is stored even if the job waits for another rule
    due_in: float | None = None  # seconds until the job may run, or None if it may run now
    increments_delivery: bool = True  # A new delivery number keeps the current run from storing an outcome.
    # To discard the job as a duplicate instead of parking it, give the reason here. `parked_sql.PARK` lists the exceptions.
    discard_reason: str = ""
    deadline: float | None = None  # the Unix time at which a sweep ends the wait, for example because the job expires


class ParkResult(NamedTuple):
    """The result of `park()` for one job."""

    discarded: bool  # True if the job was archived instead, because it has a cancel request or is a duplicate
    batch: int | None  # the id of the job's batch
    has_failure_task: bool = False  # whether the job was stored with an `on_failure` task
    # If the job was discarded as a duplicate, these are the id and the task of the job that holds its uniqueness key.
    holder_id: int | None = None
    holder_task: str | None = None

    def as_ended(self, id: int, *, constrained: bool = True) -> EndedJob:
        """
        Describe the job for `end()`, which releases what its run has held. Parking ends the run, though not the job.

        Pass `constrained=False` if the job's slot and uniqueness key are already free.
        """
        state: EndState = "discarded" if self.discarded else "waiting"
        return EndedJob(id, state, batch=self.batch, constrained=constrained, has_failure_task=self.has_failure_task)


def park(parks: Iterable[ParkRequest]) -> dict[int, ParkResult]:
    """
    Take claimed jobs out of their queue to wait, and return the results by job id.

    No attempt is counted. A job that has been requeued or claimed again since the caller claimed it is left unchanged
    and is missing from the result.

    Locks: messages.
    """
    requests = sorted(parks, key=lambda request: request.delivery.id)
    if not requests:
        return {}

    rows = parked_sql.PARK.rows(
        **identity_arrays([request.delivery for request in requests]),
        waits_for=texts(request.rule.waits_for for request in requests),
        keys=texts(request.rule.key for request in requests),
        semaphores=texts(request.limit.key if request.limit else None for request in requests),
        due_in=numbers(request.due_in for request in requests),
        delivery_increments=numbers(int(request.increments_delivery) for request in requests),
        drop_reasons=texts(request.discard_reason for request in requests),
        deadlines=numbers(request.deadline for request in requests),
    )
    return {
        row.id: ParkResult(row.discarded, row.batch_id, row.has_failure_task, row.holder_id, row.holder_task)
        for row in rows
    }


def give_way_after_commit(parked: Iterable[Delivery]) -> None:
    """After the commit, postpone those of the newly parked jobs that must let younger ones go first."""
    # Only a job that has been claimed many times can have to give way, so most jobs need no query. The stored delivery
    # number is 1 higher than `job.delivery`, because parking has raised it.
    candidate_ids = [job.id for job in parked if job.delivery + 1 >= parked_sql.GIVES_WAY_FROM]
    collect(_give_way, candidate_ids)


def _give_way(candidate_ids: Collection[int]) -> None:
    """Briefly postpone the candidates that younger jobs are waiting behind. `make_due()` extends that if necessary."""
    for waits_for, ids in parked_sql.FIND_GIVING_WAY.tuples(ids=list(candidate_ids)):
        set_due(waits_for, ids, parked_sql.GIVE_WAY_SECONDS)


def make_due(queues: Sequence[str], limit: int = MAX_ROWS) -> set[Awaited]:
    """
    Mark the parked jobs of these queues as due if their scheduled time has passed, and return what they now wait for.

    The caller then promotes the jobs of those keys. A job that must let others go first is postponed instead.

    Locks: blocked_executions (skipping).
    """
    if not queues:
        return set()
    rows = retrying(lambda: parked_sql.MAKE_DUE.tuples(queues=list(queues), limit=limit))
    awaited = {(waits_for, key) for waits_for, key, _ in rows}
    return awaited | {(EARLIER_SHARES, key) for _, key, is_behind_shares in rows if is_behind_shares}


def make_due_now(ids: Sequence[int]) -> dict[int, Awaited]:
    """
    Mark parked jobs as due ahead of their scheduled time, and return what each changed job now waits for.

    Locks: blocked_executions.
    """
    if not ids:
        return {}
    return {id: (waits_for, key) for id, waits_for, key in parked_sql.MAKE_DUE_NOW.tuples(ids=list(ids))}


def promote_after_commit(awaited: Iterable[Awaited]) -> None:
    """After the caller's transaction commits, let the features promote the jobs that wait for these keys. Locks: none."""
    collect(_promote_collected, awaited)


def _promote_collected(awaited: Collection[Awaited]) -> None:
    """Promote the jobs of all keys that `promote_after_commit()` was given during one transaction."""
    hooks.promote(awaited)


def pages_of_keys(keys: Iterable[str]) -> list[Sequence[str]]:
    """Sort keys into the order in which they are locked, and divide them into pages that one transaction can promote."""
    return in_pages(sorted(set(keys)), MAX_KEYS_PER_PROMOTION)


def announce(promoted: Sequence[ReadyRow]) -> int:
    """Notify workers of jobs that were promoted, send `jobs_promoted`, and return the count."""
    if promoted:
        notify_ready(promoted)
        signals.jobs_promoted.send_robust(sender=None, count=len(promoted))
    return len(promoted)


def move_to_queues(ids: list[int]) -> list[ReadyRow]:
    """
    Move these waiting jobs to their queues without assigning slots, and return the new rows.

    The caller must have locked the jobs.
    """
    if not ids:
        return []

    # NULL tells PROMOTE to create no slot for a job, and to keep its stored constraints.
    nulls: list[None] = [None] * len(ids)
    return parked_sql.PROMOTE.rows(ids=ids, ordinals=nulls, durations=nulls, constraints=nulls)


def lock_parked(waits_for: str, key: str, limit: int) -> list[int]:
    """
    Lock the jobs that wait for a key, and return their ids: those with a `due_at` first, then by priority and id.

    Locks: blocked_executions (SKIP LOCKED).
    """
    return [id for (id,) in parked_sql.LOCK_PARKED_OF_KEY.tuples(waits_for=waits_for, key=key, limit=limit)]


def set_due(waits_for: str, ids: Sequence[int], seconds: float | None) -> list[int]:
    """
    Set or clear the timer (`due_at`) of parked jobs, and return their ids.

    After `seconds`, a worker of the jobs' queue tries to promote the jobs of their key. With 0, it does so at once.

    None clears the timer, so that no worker is woken. The jobs stay parked until their key's jobs are promoted for another
    reason, for example because their key is no longer stopped.

    Locks: blocked_executions (skipping).
    """
    if not ids:
        return []
    rows = parked_sql.SET_DUE.rows(waits_for=waits_for, ids=list(ids), seconds=seconds)

    if rows and seconds is not None:
        # Tell the workers when the jobs are due. No job is ready yet, so there is no queue position to announce.
        positions = {Level(row.queue, row.priority): wake.NO_READY_JOBS for row in rows}
        due_in = {row.queue: seconds for row in rows}
        wake.after_commit(positions, due_in)
    return [row.id for row in rows]


def count_with_steps(waits_for: str, key: str, share: str | None = None) -> Count:
    """Count the jobs that wait for a key and have stored a step. Discarding a key's parked jobs spares these."""
    row = parked_sql.COUNT_WITH_STEPS.row(waits_for=waits_for, key=key, only_share=share, limit=MAX_COUNT + 1)

    # If more jobs wait than were read, the count is a lower bound, which is shown as "3+". If none of the jobs read
    # has a step, return a plain 0. A count of "0+" would suggest that some exist, although none was seen.
    has_unread_jobs = row.scanned > MAX_COUNT
    is_lower_bound = has_unread_jobs and row.with_steps > 0
    return Count.capped(row.with_steps, more=is_lower_bound)


def preview_discard(waits_for: str, keys: Sequence[str], share: str | None = None) -> list[int]:
    """
    Return the ids of the jobs that would be discarded, among the first `MAX_COUNT` that wait for these keys.

    As in `lock_discardable()`, jobs that have stored a step are left out.
    """
    rows = parked_sql.PREVIEW_DISCARD.tuples(waits_for=waits_for, keys=list(keys), only_share=share, limit=MAX_COUNT)
    return [id for (id,) in rows]


def lock_discardable(
    waits_for: str, key: str, up_to: int, limit: int, seen_at: str | None = None, share: str | None = None
) -> list[int]:
    """
    Lock the jobs that wait for a key, and return their ids. Jobs with a stored step are spared, since they are half done.

    An operator confirms a discard in advance. To spare the jobs that have arrived since, this leaves out those with an id
    above `up_to`, and those that were parked after the time `seen_at`, if that is given. With `share`, a hash, it also
    leaves out the jobs of other shares.

    Locks: blocked_executions (SKIP LOCKED).
    """
    rows = parked_sql.LOCK_DISCARDABLE.tuples(
        waits_for=waits_for, key=key, up_to=up_to, seen_at=seen_at, only_share=share, limit=limit
    )
    return [id for (id,) in rows]


def has_discardable(waits_for: str, key: str, up_to: int, seen_at: str | None, share: str | None = None) -> bool:
    """Return whether a job is left for `lock_discardable()`, even one that another transaction has locked."""
    rows = parked_sql.FIND_DISCARDABLE.tuples(
        waits_for=waits_for, key=key, up_to=up_to, seen_at=seen_at, only_share=share, limit=1
    )
    return bool(rows)


def discard(ids: Sequence[int]) -> list[EndedJob]:
    """
    Discard the parked jobs among `ids`, and return them. The caller must pass them to `end.end`.

    Locks: blocked_executions.
    """
    if not ids:
        return []

    rows = parked_sql.DISCARD_PARKED.rows(ids=list(ids))
    return [
        EndedJob(
            row.id,
            "discarded",
            batch=row.batch_id,
            constrained=True,  # A parked job may hold something to release, such as its uniqueness key.
            rules=row.rules,
            is_parent=row.is_parent,
            has_compensations=row.has_compensations,
            has_failure_task=row.has_failure_task,
        )
        for row in rows
    ]


def awaited_keys(waits_for: str, after: str, limit: int) -> list[str]:
    """Return up to `limit` keys that due jobs are waiting for, in byte order, starting after `after`."""
    return [key for (key,) in parked_sql.AWAITED_KEYS.tuples(waits_for=waits_for, after=after, limit=limit)]
