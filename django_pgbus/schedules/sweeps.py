"""Clean up after schedules that were removed from the code."""

from __future__ import annotations

from datetime import timedelta
from typing import Final

from django_pgbus.schedules import sql
from django_pgbus.schedules.registry import registry
from django_pgbus.storage.queues.sweeps import Sweep
from django_pgbus.storage.releases.known import MAX_WAIT

MAX_ROWS: Final = 1000
# How long a schedule's row is kept after the last worker that declares it has stopped. It exceeds a month, so that
# schedules declared only by a monthly `runworker --burst` are not deleted between its runs.
REMOVED_RETENTION: Final = timedelta(days=35)
VERSION_RETENTION: Final = timedelta(days=90)


def mark_removed() -> int:
    """
    Mark as removed the @recurring schedules that no running worker declares, and return how many.

    A module that failed to import may still declare the schedules of its app's tasks. Those are left to become late, which
    monitoring reports, and are marked only when they are a day overdue.

    Locks: schedules (skipping).
    """
    broken_app_prefixes = [module.rpartition(".")[0] + "." for module in registry.failed_modules]
    return sql.MARK_REMOVED.execute(broken_prefixes=broken_app_prefixes, max_wait=MAX_WAIT, limit=MAX_ROWS)


def purge_removed() -> int:
    """Return how many were deleted. Paused schedules stay, in case their code comes back. Locks: schedules (skipping)."""
    return sql.PURGE_REMOVED.execute(retention=REMOVED_RETENTION, limit=MAX_ROWS)


def purge_jobs() -> int:
    """Stop tracking the jobs of schedules that were deleted or allow overlaps. Locks: schedule_jobs (skipping)."""
    return sql.PURGE_JOBS.execute(limit=MAX_ROWS)


def purge_versions() -> int:
    """Return how many were deleted. One that is deployed again counts as the newest. Locks: schedule_versions (skipping)."""
    return sql.PURGE_VERSIONS.execute(retention=VERSION_RETENTION, limit=MAX_ROWS)


SWEEPS: Final = (
    Sweep("mark removed schedules", 10, mark_removed, MAX_ROWS, needs="schedules_in_code"),
    Sweep("purge removed schedules", 3600, purge_removed, MAX_ROWS),
    Sweep("purge jobs of deleted schedules", 3600, purge_jobs, MAX_ROWS),
    Sweep("purge schedule versions", 3600, purge_versions, MAX_ROWS, needs="schedules_in_code"),
)
