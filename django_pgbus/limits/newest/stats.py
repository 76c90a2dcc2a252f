"""Find the `debounce` and `keep_last` jobs that wait for an older workflow, which may sleep for days."""

from __future__ import annotations

from typing import NamedTuple

from django_pgbus.limits.newest import reading
from django_pgbus.limits.newest.choosing import ahead_of
from django_pgbus.limits.newest.reading import WAITS_FOR
from django_pgbus.storage.jobs import blocked_executions


class WaitForWorkflow(NamedTuple):
    """A parked job, and the workflow of its key that must end first."""

    job: int
    task: str
    workflow: int


def waits_for_workflows(max_keys: int) -> list[WaitForWorkflow]:
    """Return the first job of each key that waits for a workflow which is neither ready nor running, oldest first."""
    keys = blocked_executions.awaited_keys(WAITS_FOR, after="", limit=max_keys)
    if not keys:
        return []

    waits = []
    for page in reading.pages_with_parked(keys):
        job = next((job for job in page.jobs if job.row.waits_for == WAITS_FOR), None)
        ahead = ahead_of(job, page.jobs) if job else None
        if job and ahead and ahead.row.has_steps and ahead.row.place != "messages":
            waits.append(WaitForWorkflow(job.id, job.row.task, ahead.id))
    return sorted(waits)
