"""
Read-only queries that list and count jobs in every state. Filters and text search are in `operations.reporting.search`.

Each function runs a fixed number of queries and reads a bounded number of rows. Pages are keyed by id, so they do not
shift when jobs are added or removed. A place is the table that holds a job: `line` (ready or running), `delayed`,
`parked` (waiting, for example for a concurrency slot), `dead` or `done`. Callers pass the places that the user has
permission to see.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final, Literal
from uuid import UUID

from django_pgbus.storage.jobs import sql
from django_pgbus.storage.jobs.outcomes import EXPIRED
from django_pgbus.storage.postgres.keys import key_problem, stored
from django_pgbus.storage.postgres.values import numbers
from django_pgbus.storage.queues import stats as queue_stats
from django_pgbus.storage.queues.stats import MAX_COUNT, Count

DiscardReason = Literal["cancelled", "expired", "other"]

# The places: one name for each table that can hold a job.
MESSAGES: Final = "line"
DELAYED: Final = "delayed"
PARKED: Final = "parked"
DEAD: Final = "dead"
DONE: Final = "done"
OPEN: Final = (MESSAGES, DELAYED, PARKED, DEAD)  # every job table except the archive
PLACES: Final = (*OPEN, DONE)
# The place of a job in each state.
STATES: Final = {
    "ready": MESSAGES,
    "running": MESSAGES,
    "delayed": DELAYED,
    "parked": PARKED,
    "succeeded": DONE,
    "discarded": DONE,
    "skipped": DONE,
    "dead": DEAD,
}
MAX_JOB_ID: Final = 2**63 - 1  # the largest bigint
MAX_PAGE_SIZE: Final = 50
MAX_RECENT_ROWS: Final = 50_000  # archive rows that `recently_discarded()` scans


@dataclass(frozen=True, slots=True, kw_only=True)
class JobRow:
    """
    The fields that describe the status of a job in any table.

    reason: why the job is delayed or was dead-lettered, or the note that was archived with it. For a parked job, it is
        "released" if an operator has released its slot.
    waits_for, key: what a parked job waits for, such as "semaphore" and its concurrency key; empty for other jobs.
    """

    id: int
    place: str
    state: str
    queue: str
    priority: int
    task: str
    attempts: int
    batch_id: int | None
    event_id: UUID | None
    topic: str | None
    enqueued_at: datetime
    since: datetime | None  # Each subclass defines which time this is.
    due_at: datetime | None
    reason: str
    waits_for: str
    key: str
    constraints: str | None  # as JSON
    suspect: bool
    discard_requested: bool  # whether the job is running and has a cancel request
    leased_until: datetime | None
    worker: UUID | None


@dataclass(frozen=True, slots=True, kw_only=True)
class ListedJob(JobRow):
    """
    One row of a job list.

    since: when the job entered its current state; None for a delayed job.
    exception, traceback: the class path and the end of the traceback of the last failed attempt; None for an archived job.
    own_max_attempts: the attempt limit that `using()` set, if the job is delayed and has failed before.
    """

    exception: str | None
    traceback: str | None = field(repr=False)
    own_max_attempts: str | None = None
    started_at: datetime | None = None  # of the current run, or of the last run of a job that has ended

    def __str__(self) -> str:
        return f"{self.task} #{self.id}"


@dataclass(frozen=True, slots=True, kw_only=True)
class JobDetails(JobRow):
    """
    All stored data of one job. `place` is `line`, `delayed`, `parked`, `done` or `dead`.

    `payload`, `constraints`, `errors` and `result` are raw JSON. The repr omits the arguments. `now` is the database's
    current time.

    `since` is when a ready or running job became ready, or when a parked job began to wait. It is None for other jobs.
    """

    backend: str
    delivery: int  # the job's delivery number
    payload: str = field(repr=False)
    errors: str | None = field(repr=False)
    position: int  # the queue position; 0 unless the job is ready or running
    semaphore: str | None  # a parked job's concurrency key, even if it waits for something else
    result: str | None = field(repr=False)
    started_at: datetime | None
    ended_at: datetime | None
    now: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyUsers:
    """The ids of the jobs and batches that hold or wait for one concurrency or uniqueness key."""

    parked: tuple[int, ...] = ()  # jobs that wait for the key
    slots: tuple[int, ...] = ()  # jobs that hold a concurrency slot
    locks: tuple[int, ...] = ()  # jobs that hold the uniqueness key
    batches: tuple[int, ...] = ()  # batches that hold the uniqueness key

    @property
    def jobs(self) -> set[int]:
        """Return the ids of all the jobs, without the batches."""
        return {*self.parked, *self.slots, *self.locks}


@dataclass(frozen=True, slots=True, kw_only=True)
class JobCounts:
    """The number of jobs in each state. Each count is capped separately."""

    ready: Count
    running: Count
    delayed: Count
    retrying: Count  # those of the delayed jobs that wait for a retry
    parked: Count
    dead: Count
    finished: Count


def newest(places: Sequence[str], limit: int, below: int = MAX_JOB_ID) -> list[int]:
    """Return the ids of the newest `limit` jobs in these tables (`places`) whose ids are less than `below`."""
    return [id for (id,) in sql.NEWEST.tuples(places=list(places), below=below, limit=limit)]


def at_key(key: str, limit: int) -> KeyUsers:
    """
    Return the jobs and batches that hold or wait for a concurrency or uniqueness key, up to `limit` of each kind.

    `key` can be the key as the application gave it, or its stored form.
    """
    if key_problem(key):  # No job can have this key, and PostgreSQL might reject it.
        return KeyUsers()

    # A key may be stored as a hash, so search for both forms.
    key_forms = sorted({key, stored(key)})
    # A "lock" is a uniqueness key that a job holds, and a "batch" one that a batch holds.
    ids_by_role: dict[str, list[int]] = {"parked": [], "slot": [], "lock": [], "batch": []}
    for role, id in sql.AT_KEYS.tuples(keys=key_forms, limit=limit):
        ids_by_role[role].append(id)

    return KeyUsers(
        parked=tuple(ids_by_role["parked"]),
        slots=tuple(ids_by_role["slot"]),
        locks=tuple(ids_by_role["lock"]),
        batches=tuple(ids_by_role["batch"]),
    )


def jobs(ids: Sequence[int], places: Sequence[str] = PLACES) -> list[ListedJob]:
    """Return the jobs with these ids, highest id first. Jobs outside the tables named in `places` are omitted."""
    return [ListedJob(**row._asdict()) for row in sql.JOBS.rows(ids=numbers(ids), places=list(places))]


def job(id: int) -> JobDetails | None:
    """Return the details of one job, or None if it does not exist."""
    row = sql.ONE_JOB.row(id=id)
    return None if row is None else JobDetails(**row._asdict())


def finished_jobs(ids: Sequence[int]) -> list[JobDetails]:
    """Return the details of those of the jobs that are finished, lowest id first."""
    if not ids:
        return []
    return [JobDetails(**row._asdict()) for row in sql.FINISHED_JOBS.rows(ids=list(ids))]


def last_id() -> int:
    """Return the highest id that a job has been given, or 0."""
    return int(sql.LAST_ID.row().id)


def counts() -> JobCounts:
    """Return the number of jobs in each state."""
    queue_totals = queue_stats.totals(queue_stats.queues())
    retrying = sum((delays.retrying for delays in queue_stats.delays().values()), Count(0))
    row = sql.COUNTS.row(limit=MAX_COUNT)  # Parked and finished jobs are not counted by queue.

    # A sum over several queues can exceed `MAX_COUNT`, but all states must have the same maximum.
    return JobCounts(
        ready=queue_totals.ready.cut_off(),
        running=queue_totals.running.cut_off(),
        delayed=queue_totals.delayed.cut_off(),
        retrying=retrying.cut_off(),
        parked=Count.capped(row.parked),
        dead=queue_totals.dead.cut_off(),
        finished=Count.capped(row.finished),
    )


def discard_reason(state: str, note: str) -> DiscardReason | None:
    """
    Return why a job was discarded, or None if it was not. `note` is the note that was archived with it.

    `cancel()` and an operator's discard leave no note. The "other" jobs are duplicates and discarded dead letters.
    """
    if state != "discarded":
        return None
    if note == EXPIRED:
        return "expired"
    return "other" if note else "cancelled"


def recently_discarded(seconds: float) -> dict[DiscardReason, Count]:
    """Return how many jobs were discarded in the last `seconds`, by reason. Scans at most `MAX_RECENT_ROWS` jobs."""
    row = sql.RECENTLY_DISCARDED.row(seconds=seconds, limit=MAX_RECENT_ROWS)
    is_lower_bound = row.scanned == MAX_RECENT_ROWS  # The scan stopped before the start of the period.
    return {
        "cancelled": Count(row.cancelled, is_lower_bound),
        "expired": Count(row.expired, is_lower_bound),
        "other": Count(row.other, is_lower_bound),
    }
