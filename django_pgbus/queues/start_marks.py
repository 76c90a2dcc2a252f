"""
Remember what a claim has done ahead of a job's start, to save the run a statement.

A feature may have to check the database before a job starts, and record the start there. It can add both to the claim's
statement (see `jobs.hooks.start_marks`). The job is then *checked*, and also *marked* if its start was recorded.
"""

from __future__ import annotations

import time
from dataclasses import field
from typing import Final

from django_pgbus.queues.message import Delivery
from django_pgbus.queues.run_state import WITH_JOB, RunState

# How long the claim's check stays valid: twice the usual wait of a prefetched job, so that few jobs repeat the check.
FRESH_SECONDS: Final = 0.2


class StartMark(RunState):
    """Exists for a job whose claim has made a feature's check."""

    is_stored: bool = field(default=False, metadata=WITH_JOB)  # whether the claim has also recorded the start


def note(job: Delivery, *, is_marked: bool | None) -> None:
    """Record what the claim has returned for this job. None means that it has made no check."""
    if is_marked is not None:
        StartMark(is_stored=is_marked).attach_to(job)


def is_checked(job: Delivery) -> bool:
    """Return whether the claim has made a feature's check before the start."""
    return StartMark.find(job) is not None


def is_freshly_checked(job: Delivery) -> bool:
    """Return whether the claim's check is recent enough to rely on. A later change may be announced late, or never."""
    return is_checked(job) and time.monotonic() - job.held_since < FRESH_SECONDS


def is_marked(job: Delivery) -> bool:
    """Return whether the claim has also recorded the start, which a requeue undoes unless the job has started."""
    mark = StartMark.find(job)
    return mark is not None and mark.is_stored
