"""
Report, store and read the progress of jobs. `django_pgbus.runtime.progress` gives an overview.

A running job keeps its latest report in `Delivery.progress`, from where the completer thread stores it.
"""

from __future__ import annotations

import operator
import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from asgiref.sync import sync_to_async
from django.db import connections, transaction
from django.utils.functional import Promise

from django_pgbus import signals
from django_pgbus.compat import AnyTaskResult, TaskResult
from django_pgbus.conf import database, get_settings
from django_pgbus.runtime.execution import threads
from django_pgbus.runtime.execution.runnable import without_secrets
from django_pgbus.runtime.progress import sql
from django_pgbus.storage.jobs import replaced
from django_pgbus.storage.postgres import is_connection_loss
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.retrying import is_lock_timeout
from django_pgbus.storage.postgres.timeouts import BATCH_LOCK_TIMEOUT, set_lock_timeout
from django_pgbus.storage.postgres.values import numbers, storable, texts
from django_pgbus.storage.queues.leases import HeldDeliveries
from django_pgbus.storage.queues.message import Delivery, ProgressReport, identity_arrays, identity_of
from django_pgbus.storage.queues.stats import percent_done
from django_pgbus.tasks import results, tenant_ids
from django_pgbus.tasks.backend import is_of_other_backend
from django_pgbus.utils.reprs import short_repr

MAX_COUNT: Final = 2**63 - 1
MAX_MESSAGE_LENGTH: Final = 500
# Secrets are masked before a message is shortened, because the start of a secret might not be recognized on its own.
MAX_SCRUBBED_LENGTH: Final = 10_000


def report_progress(done: int, total: int, message: str = "") -> None:
    """
    Report that the running job has finished `done` of `total` steps. Outside a job, only check the arguments.

    This writes to memory, so it can be called in a tight loop. The worker stores the latest report about once a second,
    and when the job ends. The message is shortened to 500 characters, and sensitive arguments in it are masked.
    """
    # Plain values skip the calls that check and convert them.
    if type(done) is not int or not 0 <= done <= MAX_COUNT:
        done = _checked_count("done", done)
    if type(total) is not int or not 0 <= total <= MAX_COUNT:
        total = _checked_count("total", total)
    if type(message) is not str:
        message = _checked_message(message)
    if (job := threads.calling_job()) is not None:
        job.progress = ProgressReport(done, total, message)


async def areport_progress(done: int, total: int, message: str = "") -> None:
    """See report_progress(). The sync function never blocks, so async code may call either."""
    report_progress(done, total, message)


def get_progress(result_or_id: AnyTaskResult | str | int) -> JobProgress | None:
    """
    Return the progress that a running or finished job last reported.

    Return None if the job is unknown, is waiting to run or to be retried, or has reported nothing in its latest attempt.
    """
    # The result of another task backend has no progress here, and its id could match that of an unrelated job.
    if isinstance(result_or_id, TaskResult) and is_of_other_backend(result_or_id):
        return None
    id = tenant_ids.if_visible(results.job_id_of(result_or_id))
    rows = [] if id is None else replaced.read(sql.READ_OF_CALL, id)
    return _from_row(*rows[0]) if rows else None


async def aget_progress(result_or_id: AnyTaskResult | str | int) -> JobProgress | None:
    """See get_progress()."""
    return await sync_to_async(get_progress, thread_sensitive=True)(result_or_id)


def store_reports(deliveries: Iterable[Delivery]) -> None:
    """Store the latest progress report of each of these jobs, unless it is already stored. Locks: progress."""
    reports = {
        delivery: report for delivery in deliveries if (report := delivery.progress) is not None and not report.stored
    }
    if not reports:
        return
    storable_reports = {delivery: storable_report(delivery, report) for delivery, report in reports.items()}
    # Limit the wait for locks, because the worker thread that stores progress also stores the outcomes of jobs. Inside
    # a test's transaction, leave `lock_timeout` unchanged.
    lock_timeout = None if connections[database()].in_atomic_block else BATCH_LOCK_TIMEOUT
    with transaction.atomic(using=database()), idle_timeout():
        set_lock_timeout(lock_timeout)
        write(storable_reports)
    for report in reports.values():
        report.stored = True


def storable_report(delivery: Delivery, report: ProgressReport) -> ProgressReport:
    """Return a copy of a job's report that is safe to show, because the job's sensitive arguments are masked in it."""
    message = storable(without_secrets(delivery, report.message[:MAX_SCRUBBED_LENGTH]))
    if len(message) > MAX_MESSAGE_LENGTH:
        message = f"{message[: MAX_MESSAGE_LENGTH - 3]}..."
    return ProgressReport(report.done, report.total, message)


def _checked_count(name: str, value: Any) -> int:
    if isinstance(value, bool) or not hasattr(value, "__index__"):
        raise TypeError(f"{name} must be an integer, got {type(value).__name__}.")
    count = operator.index(value)
    if not 0 <= count <= MAX_COUNT:
        raise ValueError(f"{name} must be between 0 and {MAX_COUNT}, got {short_repr(count)}.")
    return count


def _checked_message(message: object) -> str:
    if not isinstance(message, (str, Promise)):
        raise TypeError(f"message must be a string, got {type(message).__name__}.")
    return str(message)  # A lazy translation is resolved here, in the job's language.


# --- Store the progress that this process's jobs report -----------------------------------------------------
# Errors here never block storing outcomes.

PART: Final = "storing of progress"  # names this work in the `loop_failed` signal
INTERVAL_SECONDS: Final = 1.0
REPORT_ERRORS_SECONDS: Final = 60.0  # the shortest time between two logged errors


class ProgressWriter:
    """
    Stores the progress that jobs report.

    It uses the connection of the thread that stores job outcomes, not the job's own connection. Progress is therefore
    visible even while the job's transaction is open.
    """

    def __init__(self, held: HeldDeliveries) -> None:
        self._held = held
        self._next_write_at = 0.0
        self._quiet_until = 0.0

    def write_if_due(self) -> float:
        """Store the new progress reports of running jobs if it is time, and return the seconds until the next write."""
        now = time.monotonic()
        if now >= self._next_write_at:
            self._next_write_at = now + INTERVAL_SECONDS
            self.write(self._held.all())
        return self._next_write_at - now

    def write(self, deliveries: Iterable[Delivery]) -> None:
        """Store these jobs' new progress reports. Re-raise a lost connection, and only log any other error."""
        try:
            store_reports(deliveries)
        except Exception as error:
            if is_connection_loss(error):
                raise
            # A lock timeout is no fault. The reports are not marked as stored, so the next write of a running job retries.
            if not is_lock_timeout(error) and (now := time.monotonic()) >= self._quiet_until:
                self._quiet_until = now + REPORT_ERRORS_SECONDS
                signals.loop_failed.send_robust(sender=type(self), part=PART, exception=error)


# --- Read and write the rows of progress --------------------------------------------------------------------


@dataclass(frozen=True, slots=True, kw_only=True)
class JobProgress:
    """
    The progress that a job last reported.

    done, total, message: the arguments of report_progress().
    updated_at: when the worker stored the report, by the database's clock.
    """

    done: int
    total: int
    message: str
    updated_at: datetime

    @property
    def percent(self) -> int:
        """Return the progress as a whole number from 0 to 100, rounded down. A total of 0 counts as complete."""
        return percent_done(self.done, self.total)


def write(reports: Mapping[Delivery, ProgressReport]) -> None:
    """Store progress reports, ignoring those from runs that no longer hold their job. Locks: progress."""
    # One statement cannot update a row twice, so keep only the report from each job's latest run.
    oldest_first = sorted(reports, key=identity_of)
    deliveries = list({delivery.id: delivery for delivery in oldest_first}.values())
    sql.STORE.execute(
        **identity_arrays(deliveries),
        done=numbers([reports[delivery].done for delivery in deliveries]),
        totals=numbers([reports[delivery].total for delivery in deliveries]),
        messages=texts([reports[delivery].message for delivery in deliveries]),
        retention=f"{get_settings().ARCHIVE_RETENTION} seconds",
    )


def read(ids: Iterable[int]) -> dict[int, JobProgress]:
    """Return the progress by job id, for those of the jobs that are running or finished and have reported any."""
    job_ids = list(ids)
    return {row.job_id: _from_row(*row) for row in sql.READ.rows(ids=numbers(job_ids))} if job_ids else {}


def _from_row(job_id: int, done: int, total: int, message: str, updated_at: datetime) -> JobProgress:
    return JobProgress(done=done, total=total, message=message, updated_at=results.project_time(updated_at))
