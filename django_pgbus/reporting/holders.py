"""Tell whether a concurrency or uniqueness key is stuck, and why a job that holds it is not running."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property

from django.utils.translation import gettext

from django_pgbus.jobs import stats
from django_pgbus.jobs.stats import ListedJob
from django_pgbus.limits.concurrency_stats import KeyStats
from django_pgbus.queues.stats import Count
from django_pgbus.reporting import formatting, health, job_status
from django_pgbus.reporting.job_status import SystemSnapshot
from django_pgbus.reporting.masking import exception_class
from django_pgbus.reporting.sql import STUCK_KEYS
from django_pgbus.uniqueness.stats import LockStats


class Stuck:
    """For how many seconds keys have been stuck, as `pgbus status` judges. Makes one query, once a key has parked jobs."""

    def concurrency(self, key: KeyStats) -> float | None:
        """Return the seconds of a concurrency key, or None if it is not stuck."""
        return self._seconds.get(("semaphore", key.key)) if key.parked else None

    def uniqueness(self, lock: LockStats, parked: Count) -> float | None:
        """Return the seconds of a uniqueness key, or None if it is not stuck."""
        return self._seconds.get(("key", lock.key)) if parked else None

    @cached_property
    def _seconds(self) -> dict[tuple[str, str], float]:
        rows = STUCK_KEYS.rows(age=health.STUCK_AFTER, reach=health.MAX_SCANNED_LOCKS, limit=health.MAX_SCANNED_LOCKS)
        return {(row.waits_for, row.key): row.seconds for row in rows}


def why_not_running(ids: Sequence[int], places: Sequence[str]) -> dict[int, list[str]]:
    """Return sentences, by id, about the waiting jobs among `ids` in the tables `places`. Makes at most three queries."""
    jobs = stats.jobs(ids, places) if ids and places else []
    waiting = [job for job in jobs if job.state in {"ready", "delayed", "parked"}]
    if not waiting:
        return {}
    now = job_status.read_snapshot()
    return {job.id: list(_reasons(job, now)) for job in waiting}


def _reasons(job: ListedJob, now: SystemSnapshot) -> Iterator[str]:
    """Yield every reason, because a retry does not start on time if its queue is paused or has no worker."""
    if job.reason == "retry" and job.due_at:
        yield _retry(job, (job.due_at - now.pauses.now).total_seconds())
    queue = {"queue": formatting.printable(job.queue)}
    if job.queue in now.pauses.queues:
        yield gettext("Queue %(queue)s is paused.") % queue
    elif now.unserved([job.queue]):
        yield job_status.NOT_SERVED % queue


def _retry(job: ListedJob, due_in: float) -> str:
    """Name only the class of the error. Masking its message would need the payload of every holder."""
    error = exception_class(job.exception).rpartition(".")[2]
    failure = gettext("Job %(id)s failed with %(error)s.") if error else gettext("Job %(id)s failed.")
    retry = gettext("Its retry is due in %(age)s.") if due_in > 0 else gettext("Its retry was due %(age)s ago.")
    return f"{failure} {retry}" % {
        "id": job.id,
        "error": formatting.shortened(error, formatting.MAX_SUMMARY_CHARACTERS),
        "age": formatting.age(abs(due_in)),
    }
