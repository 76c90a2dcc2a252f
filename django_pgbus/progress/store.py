"""Store and read the progress of jobs."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime

from django.conf import settings
from django.utils import timezone

from django_pgbus.conf import get_settings
from django_pgbus.postgres.values import numbers, texts
from django_pgbus.progress import sql
from django_pgbus.queues.message import Delivery, ProgressReport, token_arrays


@dataclass(frozen=True, slots=True, kw_only=True)
class JobProgress:
    """The progress that a job last reported. `updated_at` is when the worker stored it, by the database's clock."""

    done: int
    total: int
    message: str
    updated_at: datetime

    @property
    def percent(self) -> int:
        """Return the progress as a whole number from 0 to 100, rounded down. A total of 0 counts as complete."""
        return 100 if self.done >= self.total else self.done * 100 // self.total


def write(reports: Mapping[Delivery, ProgressReport]) -> None:
    """Store progress reports, ignoring those from runs that no longer hold their job. Locks: progress."""
    # One statement cannot update a row twice, so keep only the report from each job's latest run.
    deliveries = list({one.id: one for one in sorted(reports, key=lambda one: one.token)}.values())
    sql.STORE.count(
        **token_arrays(deliveries),
        done=numbers([reports[one].done for one in deliveries]),
        totals=numbers([reports[one].total for one in deliveries]),
        messages=texts([reports[one].message for one in deliveries]),
        retention=f"{get_settings().ARCHIVE_RETENTION} seconds",
    )


def read(ids: Iterable[int]) -> dict[int, JobProgress]:
    """Return the progress by job id, for those of the jobs that are running or finished and have reported any."""
    wanted = list(ids)
    return {
        row.job_id: JobProgress(
            done=row.done, total=row.total, message=row.message, updated_at=_project_time(row.updated_at)
        )
        for row in (sql.READ.rows(ids=numbers(wanted)) if wanted else ())
    }


def _project_time(at: datetime) -> datetime:
    return at if settings.USE_TZ or timezone.is_naive(at) else timezone.make_naive(at)
