"""
Store the logs of this process's jobs.

The completer stores a log before the job's outcome, and periodically during a long run. It has its own connection, so a
job's rollback keeps the log. A child of the process pool sends its masked log to the worker process.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping
from typing import Final

from django.db import connections, transaction

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.runtime.execution.outcomes import Outcome
from django_pgbus.runtime.joblogs import capturing, sql
from django_pgbus.runtime.joblogs.buffer import Excerpt
from django_pgbus.runtime.joblogs.capturing import RunLog, buffer_of, log_of
from django_pgbus.storage.postgres import is_connection_loss
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.timeouts import BATCH_LOCK_TIMEOUT, set_lock_timeout
from django_pgbus.storage.postgres.values import numbers, texts
from django_pgbus.storage.queues.leases import HeldDeliveries
from django_pgbus.storage.queues.message import Delivery

PART: Final = "storing of logs"  # names this work in the `loop_failed` signal
LIVE_AFTER_SECONDS: Final = 3.0  # A shorter run stores its log only when it ends.
INTERVAL_SECONDS: Final = 1.0
MAX_LIVE_LOGS: Final = 50  # per interval, so that outcomes do not wait long
MAX_RUNS: Final = 10  # per job: the first and the latest ones
REPORT_ERRORS_SECONDS: Final = 60.0  # the shortest time between two logged errors


class LogWriter:
    """Stores logs on the connection that stores outcomes, so that a job's rollback does not undo them."""

    def __init__(self) -> None:
        self._next_write_at = 0.0
        self._quiet_until = 0.0

    def write_if_due(self, held: HeldDeliveries) -> float:
        """Store the new lines of long-running jobs if it is time, and return the seconds until the next write."""
        now = time.monotonic()
        if now >= self._next_write_at:
            self._next_write_at = now + INTERVAL_SECONDS
            latest_start = now - LIVE_AFTER_SECONDS
            jobs = [
                job
                for job in held.all()
                if log_of(job) is not None and buffer_of(job).has_news and job.started_at <= latest_start
            ]
            jobs.sort(key=lambda job: buffer_of(job).next_excerpt_at)  # Those that have waited longest go first.
            # `latest()` returns None for a job whose last excerpt is too recent. Its lines wait for a later write.
            self._write((job, log) for job in jobs[:MAX_LIVE_LOGS] if (log := capturing.latest(job)))
        return self._next_write_at - now

    def write_ended(self, outcomes: Iterable[Outcome]) -> None:
        """Store the logs that these runs keep, and delete those that were stored only while they ran."""
        outcomes_with_log = [outcome for outcome in outcomes if RunLog in outcome.delivery.states]
        self._write((outcome.delivery, capturing.final(outcome)) for outcome in outcomes_with_log)

    def _write(self, logs: Iterable[tuple[Delivery, Excerpt | None]]) -> None:
        """Re-raise a lost connection, and only report any other error."""
        changes = {}
        try:
            # A run without an excerpt needs a statement only if an earlier excerpt must be deleted.
            changes = {job: log for job, log in logs if log or buffer_of(job).is_stored}
            if changes:
                write(changes)
        except Exception as error:
            # Make `write_if_due()` try these logs again. A job that hangs would log nothing more to cause that.
            for job in changes:
                buffer_of(job).has_news = True
            if is_connection_loss(error):
                raise
            if (now := time.monotonic()) >= self._quiet_until:
                self._quiet_until = now + REPORT_ERRORS_SECONDS
                signals.loop_failed.send_robust(sender=type(self), part=PART, exception=error)


def write(logs: Mapping[Delivery, Excerpt | None]) -> None:
    """Replace the stored log of each run, or delete it for None. Locks: job_logs."""
    excerpts = {job: log for job, log in logs.items() if log}
    # Inside a test's transaction, leave `lock_timeout` unchanged.
    lock_timeout = None if connections[database()].in_atomic_block else BATCH_LOCK_TIMEOUT
    with transaction.atomic(using=database()), idle_timeout():
        set_lock_timeout(lock_timeout)
        sql.MAKE_ROOM.execute(
            ids=numbers([job.id for job in logs]),
            deliveries=numbers([job.delivery for job in logs]),
            # How many of the job's other runs keep their log, besides its first. A new excerpt and that first run each
            # take one of the MAX_RUNS places. A run that only deletes its log needs no room.
            latest=numbers([MAX_RUNS - 2 if log else MAX_RUNS for log in logs.values()]),
        )
        if excerpts:
            sql.STORE.execute(
                ids=numbers([job.id for job in excerpts]),
                deliveries=numbers([job.delivery for job in excerpts]),
                attempts=numbers([job.attempts for job in excerpts]),
                heads=texts([excerpt.head for excerpt in excerpts.values()]),
                cuts=numbers([excerpt.cut for excerpt in excerpts.values()]),
                tails=texts([excerpt.tail for excerpt in excerpts.values()]),
            )
        # Set this before the commit, whose reply may be lost. Otherwise a run that then succeeds would leave its row.
        for job in excerpts:
            buffer_of(job).is_stored = True
