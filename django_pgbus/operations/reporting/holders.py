"""
Describe the jobs that hold concurrency slots and uniqueness keys, and tell whether a key is stuck.

Locks, Parked jobs, a job's page, the command line and MCP all show what `describe_holders()` returns.
A key is stuck if due jobs are parked for it, and no job has taken it for a long time. It is also stuck if the same
jobs have kept one share at its cap that long, while jobs of that share wait.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final

from django.utils.translation import gettext
from django.utils.translation import gettext as singular
from django.utils.translation import gettext_lazy as _

from django_pgbus.limits import concurrency_stats
from django_pgbus.limits.concurrency_stats import KeyStats, Lease, SlotHolder, SlotStats
from django_pgbus.operations.reporting import formatting, job_status, notes
from django_pgbus.operations.reporting.health.locks import stuck_rows
from django_pgbus.operations.reporting.job_status import DisplayStatus, StatusKind, SystemSnapshot
from django_pgbus.operations.reporting.masking import exception_class
from django_pgbus.storage.jobs import stats
from django_pgbus.storage.jobs.stats import ListedJob
from django_pgbus.storage.queues.stats import Count
from django_pgbus.uniqueness.stats import LockStats

UNUSUALLY_LONG: Final = _("unusually long")
_WAITING_STATES: Final = {"ready", "delayed", "parked"}


class StuckLookup:
    """Which keys are stuck and which runs are unusually long, as `pgbus status` judges. Each is read once, if needed."""

    def concurrency(self, key: KeyStats) -> float | None:
        """Return for how many seconds a concurrency key has been stuck, or None if it is not."""
        return self.seconds("semaphore", key.key) if key.parked else None

    def uniqueness(self, lock: LockStats, parked: Count) -> float | None:
        """Return for how many seconds a uniqueness key has been stuck, or None if it is not."""
        return self.seconds("key", lock.key) if parked else None

    def seconds(self, waits_for: str, key: str) -> float | None:
        """Return for how long the key that a parked job waits for has been stuck, or None if it is not."""
        return self._seconds_by_key.get((waits_for, key))

    def keys(self, waits_for: str) -> list[str]:
        """Return the stuck keys of one kind, the longest first."""
        return [key for kind, key in self._seconds_by_key if kind == waits_for]

    def is_long(self, id: int, running_for: float | None) -> bool:
        """Return whether a job that has been running for so many seconds runs unusually long."""
        if running_for is None or running_for < notes.LONG_AFTER.total_seconds():
            return False  # This spares the query.
        return id in self._long_ids

    @cached_property
    def _seconds_by_key(self) -> dict[tuple[str, str], float]:
        return {(row.waits_for, row.key): row.seconds for row in stuck_rows()}

    @cached_property
    def _long_ids(self) -> set[int]:
        return {job.id for job in notes.long_jobs()}


@dataclass(frozen=True, slots=True, kw_only=True)
class Holder:
    """
    A job that holds a concurrency slot or a uniqueness key.

    status: the job's status as in a job list, except that it includes a run time and says if the slot's lease is lost.
    obstacles: why the job is not running, such as its last error or a paused queue.
    is_long: whether `pgbus status` notes the job's run as unusually long.
    """

    job: ListedJob
    slot: SlotStats | None
    status: DisplayStatus
    obstacles: Sequence[str]
    is_long: bool

    @property
    def summary(self) -> str:
        """Return the status in a few words of plain text, such as "running for 2 h 5 min, unusually long"."""
        text = f"{self.status.state}, {UNUSUALLY_LONG}" if self.is_long else str(self.status.state)
        return " ".join(text.split())  # An age has non-breaking spaces.

    @property
    def slot_lease(self) -> str:
        """Return until when the job's slot is held, or "" if it has none."""
        if self.slot is None:
            return ""
        if self.slot.lease is Lease.WAITING:
            return gettext("reserved until the job runs")
        text = gettext("held until %(time)s") if self.slot.lease is Lease.SILENT else gettext("leased until %(time)s")
        return text % {"time": formatting.timestamp(self.slot.leased_until)}


def describe_holders(
    ids: Sequence[int], *, stuck: StuckLookup | None = None, now: SystemSnapshot | None = None
) -> dict[int, Holder]:
    """
    Describe these jobs as holders, by id. A job that no longer exists is omitted.

    The number of queries is fixed. Pass `stuck` and `now` if you have them already, to save some.
    """
    jobs = stats.jobs(ids) if ids else []
    if not jobs:
        return {}

    slots = concurrency_stats.slots_of(ids)
    snapshot = (now or job_status.read_snapshot()).with_details_of(jobs)
    stuck = stuck or StuckLookup()
    return {job.id: _describe(job, slots.get(job.id), snapshot, stuck) for job in jobs}


def longest_first(holders: Iterable[SlotHolder], stuck: StuckLookup) -> list[int]:
    """Return the job ids of a key's holders, longest first. Unresponsive and unusually long ones precede all others."""

    def rank(holder: SlotHolder) -> tuple[object, ...]:
        is_silent = holder.lease is Lease.SILENT
        is_long = stuck.is_long(holder.message, holder.running_for)
        return not is_silent, not is_long, -(holder.running_for or 0), holder.taken_at

    return [holder.message for holder in sorted(holders, key=rank)]


def stuck_for(seconds: float | None) -> str:
    """Return a label such as "stuck for 2 h 5 min", or "" if `seconds` is None because the key is not stuck."""
    return "" if seconds is None else gettext("stuck for %(age)s") % {"age": formatting.age(seconds)}


def describe_pauses(queues: Iterable[str]) -> str:
    """Return a sentence for each of these paused queues."""
    return " ".join(gettext("Queue %(queue)s is paused.") % {"queue": formatting.printable(queue)} for queue in queues)


def _describe(job: ListedJob, slot: SlotStats | None, snapshot: SystemSnapshot, stuck: StuckLookup) -> Holder:
    status = job_status.describe_job(job, snapshot)
    running_for = None

    # A dead letter that halts its key still has its slot, whose lease nobody renews. That must not show as "unresponsive".
    if slot and slot.lease is Lease.SILENT and job.state != "dead":
        status = replace(status, kind=StatusKind.LOST, state=_unresponsive_label(slot))
    elif status.kind is StatusKind.RUNNING and job.started_at:
        running_for = max(0.0, (snapshot.time - job.started_at).total_seconds())
        state = gettext("running for %(age)s") % {"age": formatting.age(running_for)}
        if job.discard_requested:  # Keep the label that says that the job is being cancelled.
            state = f"{state}, {status.state}"
        status = replace(status, state=state)

    obstacles = list(_obstacles(job, snapshot)) if job.state in _WAITING_STATES else []
    return Holder(job=job, slot=slot, status=status, obstacles=obstacles, is_long=stuck.is_long(job.id, running_for))


def _unresponsive_label(slot: SlotStats) -> str:
    if slot.silent_since is None:
        return singular("unresponsive")
    return singular("unresponsive since %(time)s") % {"time": formatting.timestamp(slot.silent_since)}


def _obstacles(job: ListedJob, snapshot: SystemSnapshot) -> Iterator[str]:
    """Yield every obstacle, because a retry does not start on time if its queue is paused or has no worker."""
    if job.reason == "retry" and job.due_at:
        yield _describe_retry(job, (job.due_at - snapshot.time).total_seconds())
    if job.queue in snapshot.pauses.queues:
        yield describe_pauses([job.queue])
    elif snapshot.unserved([job.queue]):
        yield job_status.NOT_SERVED % {"queue": formatting.printable(job.queue)}


def _describe_retry(job: ListedJob, due_in: float) -> str:
    """Return "ValueError. Retry due in 5 s." Masking the error's message would need the payload of every holder."""
    error = exception_class(job.exception).rpartition(".")[2]
    error = formatting.shortened(error, formatting.MAX_SUMMARY_CHARACTERS)
    text = gettext("Retry due in %(age)s.") if due_in > 0 else gettext("Retry due %(age)s ago.")
    retry = text % {"age": formatting.age(abs(due_in))}
    return f"{error}. {retry}" if error else retry
