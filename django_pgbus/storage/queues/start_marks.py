"""
Remember what a claim has done ahead of a job's start, to save the run a statement.

Some jobs may start only after a check in the database. A job that must not run twice also needs its start recorded (its
start mark). Through the hook `storage.jobs.hooks.start_marks`, the claim's statement can do both in advance.

If a marked job is requeued before it runs, the mark must be undone, or the job would count as started and never run.
"""

from __future__ import annotations

import time
from dataclasses import field
from typing import Final

from django_pgbus.storage.queues.message import Delivery
from django_pgbus.storage.queues.run_state import WITH_JOB, RunState

# How long the claim's check stays valid: twice the usual wait of a prefetched job, so that few jobs repeat the check.
FRESH_SECONDS: Final = 0.2


class StartMark(RunState):
    """Attached to a job whose claim has checked that the job may start."""

    # Whether the claim has also recorded the start.
    is_stored: bool = field(default=False, metadata=WITH_JOB)


def note(job: Delivery, *, is_marked: bool | None) -> None:
    """Remember whether the claim has marked this job (True), only checked it (False), or done neither (None)."""
    if is_marked is not None:
        StartMark(is_stored=is_marked).attach_to(job)


def is_checked(job: Delivery) -> bool:
    """Return whether the claim has checked that the job may start."""
    return StartMark.find(job) is not None


def is_freshly_checked(job: Delivery) -> bool:
    """
    Return whether the claim's check is recent enough for the run to rely on.

    The check expires because the worker may miss later changes: a task can be revoked while its job waits in the buffer.
    """
    if not is_checked(job):
        return False
    seconds_since_claim = time.monotonic() - job.held_since
    return seconds_since_claim < FRESH_SECONDS


def is_marked(job: Delivery) -> bool:
    """Return whether the claim has recorded the start in advance. Requeueing a job that never ran undoes that record."""
    mark = StartMark.find(job)
    return mark is not None and mark.is_stored
