"""
Manage parked jobs: jobs that wait outside their queue for a concurrency slot or a uniqueness key.

To park a job is to move it to `pgbus_blocked_executions`. To promote it is to move it from there to its queue.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Final, Literal, NamedTuple

from django_pgbus.jobs.outcomes import EndedJob
from django_pgbus.limits import sql

MAX_ROWS: Final = 1000


@dataclass(frozen=True, slots=True, kw_only=True)
class ParkRequest:
    """
    A request to take a claimed job out of its queue ("park" it) until a concurrency slot or a uniqueness key is free.

    due_in: seconds until the job may run, or None if it may run now.
    fenced: whether to increment the job's delivery number, so that the current run can no longer record a result.
    dropped: if not empty, the job is discarded instead of parked, and this string is stored as the reason.
    """

    id: int
    delivery: int
    claimed_at: int
    waits_for: Literal["semaphore", "key", "rate"]
    key: str
    semaphore: str | None
    due_in: float | None = None
    fenced: bool = True
    dropped: str = ""
    deadline: float | None = None  # when a job that waits for a rate limit expires, in seconds since 1970


class ParkResult(NamedTuple):
    """The result of `park()` for one job: its batch id, and whether the job was discarded rather than set aside to wait."""

    discarded: bool
    batch: int | None


def park(parks: Iterable[ParkRequest]) -> dict[int, ParkResult]:
    """
    Take claimed jobs out of their queue to wait for a slot or a uniqueness key, and return the results by job id.

    No attempt is counted. A job that has been requeued or claimed again since the caller claimed it is left unchanged
    and is missing from the result.

    Locks: messages.
    """
    rows = sorted(parks, key=lambda one: one.id)
    if not rows:
        return {}
    gone = sql.PARK.tuples(
        ids=[one.id for one in rows],
        deliveries=[one.delivery for one in rows],
        claimed_at=[one.claimed_at for one in rows],
        waits_for=[one.waits_for for one in rows],
        keys=[one.key for one in rows],
        semaphores=[one.semaphore for one in rows],
        due_in=[one.due_in for one in rows],
        raised=[int(one.fenced) for one in rows],
        dropped=[one.dropped for one in rows],
        deadlines=[one.deadline for one in rows],
    )
    return {id: ParkResult(discarded, batch) for id, discarded, batch in gone}


def make_due(queues: Sequence[str], limit: int = MAX_ROWS) -> tuple[set[str], set[str]]:
    """
    Mark waiting jobs as due once their scheduled time has passed, so that they can get a slot or a uniqueness key.

    Return the (concurrency keys, uniqueness keys) that these jobs wait for.

    Locks: blocked_executions (SKIP LOCKED).
    """
    if not queues:
        return set(), set()
    rows = sql.MAKE_DUE.tuples(queues=list(queues), limit=limit)
    return {key for waits_for, key in rows if waits_for == "semaphore"}, {k for w, k in rows if w == "key"}


def make_due_now(ids: Sequence[int]) -> tuple[set[int], set[str], set[str]]:
    """
    Mark these jobs, which wait for a concurrency slot or a uniqueness key, as due ahead of their scheduled time.

    Return the ids of the changed jobs, and the concurrency keys and uniqueness keys that they wait for.

    Locks: blocked_executions.
    """
    rows = sql.MAKE_DUE_NOW.tuples(ids=list(ids)) if ids else []
    return (
        {id for id, _, _ in rows},
        {key for _, waits_for, key in rows if waits_for == "semaphore"},
        {key for _, waits_for, key in rows if waits_for == "key"},
    )


def promote_for_keys(keys: Sequence[str]) -> tuple[list[Any], dict[str, tuple[int, str]], list[tuple[str, int]]]:
    """
    Move the next job waiting for each of these uniqueness keys to its queue. Call this inside a transaction.

    A job that also has a concurrency limit stays out of its queue and now waits for a slot instead. The caller must then
    assign the free slots of that concurrency key.

    Return three values: the new rows in the messages table, {uniqueness key: (job id, concurrency key)} for the jobs
    that now wait for a slot, and (uniqueness key, job id) for each job that was moved.

    Locks: blocked_executions (SKIP LOCKED).
    """
    rows = sql.NEXT_FOR_KEY.rows(keys=sorted(keys))
    limited = {row.key: (row.id, row.semaphore) for row in rows if row.semaphore is not None}
    if limited:
        sql.POINT_TO_SEMAPHORE.count(ids=[id for id, _ in limited.values()])
    promoted = [(row.key, row.id) for row in rows if row.semaphore is None]
    return promote([id for _, id in promoted]), limited, promoted


def promote(ids: list[int]) -> list[Any]:
    """
    Move these waiting jobs to their queues without assigning slots, and return the new rows.

    The caller must have locked the jobs.
    """
    nothing: list[None] = [None] * len(ids)
    return sql.PROMOTE.rows(ids=ids, ordinals=nothing, durations=nothing, constraints=nothing) if ids else []


def awaited_keys_among(keys: Iterable[str]) -> list[str]:
    """Return the given uniqueness keys that at least one due job is waiting for."""
    wanted = sorted(keys)
    return [key for (key,) in sql.HAS_WAITERS.tuples(keys=wanted)] if wanted else []


def of_key(waits_for: str, key: str, up_to: int, limit: int, seen_at: str | None = None) -> list[int]:
    """
    Lock the jobs that wait for a concurrency or uniqueness key, and return their ids, next to run first.

    Only jobs with an id up to `up_to` that were already waiting at the time `seen_at` are included.

    Locks: blocked_executions (SKIP LOCKED).
    """
    rows = sql.PARKED_OF_KEY.tuples(waits_for=waits_for, key=key, up_to=up_to, seen_at=seen_at, limit=limit)
    return [id for (id,) in rows]


def discard(ids: Sequence[int]) -> list[EndedJob]:
    """
    Archive those of the jobs that are parked as discarded, and return them. The caller must pass them to `end.end`.

    Locks: blocked_executions.
    """
    rows = sql.DISCARD.rows(ids=list(ids)) if ids else []
    return [EndedJob(row.id, "discarded", row.batch_id, constrained=True, is_parent=row.is_parent) for row in rows]


def awaited_keys(waits_for: str, after: str, limit: int) -> list[str]:
    """Return up to `limit` keys that due jobs are waiting for, in byte order, starting after `after`."""
    return [key for (key,) in sql.AWAITED_KEYS.tuples(waits_for=waits_for, after=after, limit=limit)]
