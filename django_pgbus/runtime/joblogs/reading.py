"""Read the stored logs of a job."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from django_pgbus.runtime.joblogs import sql
from django_pgbus.tasks import results


@dataclass(frozen=True, slots=True)
class RunLog:
    """
    What one run of a job has logged: `head`, then `cut` records that were left out, then `tail`.

    Runs share an attempt number if the job has snoozed or slept, or was a dead letter. `delivery` tells them apart.
    """

    delivery: int
    attempt: int
    head: str
    cut: int
    tail: str
    updated_at: datetime


def logs_of(job_id: int) -> list[RunLog]:
    """Return the logs of a job's runs, oldest first. Their sensitive values were masked before they were stored."""
    return [
        RunLog(row.delivery, row.attempt, row.head, row.cut, row.tail, results.project_time(row.updated_at))
        for row in sql.READ.rows(id=job_id)
    ]
