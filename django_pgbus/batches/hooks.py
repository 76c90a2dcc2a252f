"""What batches do when the engine calls them. See `storage/jobs/hooks.py`."""

from __future__ import annotations

from collections.abc import Sequence

from django_pgbus.batches import counts, finish
from django_pgbus.batches.context import join_batch as join_batch
from django_pgbus.storage.jobs.outcomes import EndedJob, NewJob


def members_added(jobs: Sequence[NewJob]) -> None:
    """Count the jobs in the transaction that enqueues them, so that the counts roll back with them."""
    counts.count(added=[job.batch for job in jobs])


def on_end(jobs: Sequence[EndedJob]) -> None:
    """Count the members that have ended, and finish their batches after the commit."""
    # A "waiting" job will run again, as after a retry or a snooze.
    if members := [job for job in jobs if job.batch is not None and job.state != "waiting"]:
        succeeded = [job.batch for job in members if job.state == "succeeded"]
        failed = [job.batch for job in members if job.state != "succeeded"]
        counts.count(succeeded=succeeded, failed=failed)
        finish.finish_after_commit({job.batch for job in members if job.batch})
