"""
Find the ancestors of finished jobs. A job that runs again creates its children again, so they need no rerun.

The children of a job are those that it gathers as a workflow, the members that it adds to a batch, and the callbacks of a
batch that it creates. A job and all its reruns make the same call, which is known by the id of the first of them.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from django_pgbus.storage.formats import document
from django_pgbus.storage.jobs import stats
from django_pgbus.storage.jobs.stats import JobDetails
from django_pgbus.tasks import reruns as task_reruns
from django_pgbus.workflows import children


def finished_ancestors(jobs: Sequence[JobDetails]) -> dict[int, list[JobDetails]]:
    """
    Return {job id: [parent, grandparent, ...]} for the jobs that have finished ancestors.

    This climbs one level at a time, with two queries for each. A rerun has no parent of its own, so it counts as a child
    of the job that made its call first.
    """
    ancestors_by_job: dict[int, list[JobDetails]] = {}
    # A job's parent is the creator that its payload names. If it names none, the parent is the workflow whose `gather()`
    # made the job's batch. For a rerun, that is the batch of the first job. A job with neither has no parent.
    level_by_job = {job.id: _level_of(job) for job in jobs}
    ids_that_may_be_gathered = {job.id for job in jobs if job.batch_id or document.rerun_in(job.payload)}
    level_by_job = {
        job_id: level for job_id, level in level_by_job.items() if level.creator or job_id in ids_that_may_be_gathered
    }
    while level_by_job:
        # The workflow is None for a member of a batch that no `gather()` has made.
        workflow_by_call = children.parents_of_ended(level.call for level in level_by_job.values())
        parent_ids = {
            job_id: level.creator or workflow_by_call.get(level.call) for job_id, level in level_by_job.items()
        }
        finished = {parent.id: parent for parent in stats.finished_jobs(sorted(set(filter(None, parent_ids.values()))))}

        level_by_job = {}
        for job_id, parent_id in parent_ids.items():
            if not parent_id:
                continue
            if parent := finished.get(parent_id):
                ancestors_by_job.setdefault(job_id, []).append(parent)
                level_by_job[job_id] = _level_of(parent)
            else:  # The parent is not finished: it may be a dead letter. Do not list it, but go on to its own parent.
                level_by_job[job_id] = _Level(parent_id, creator=None)
    return ancestors_by_job


class _Level(NamedTuple):
    """How far the climb from one job has got: the call whose parent is looked up next, and its creator if known."""

    call: int
    creator: int | None


def _level_of(job: JobDetails) -> _Level:
    call = task_reruns.call_of(job)
    creator = document.options_in(job.payload).creator
    # A creator is older than its child. Any other id, as after a failover, could make the climb endless.
    return _Level(call, creator if creator and creator < call else None)


def descendant_ids(ancestors_by_job: dict[int, list[JobDetails]], calls: set[int]) -> set[int]:
    """Return the ids of the jobs with an ancestor that makes one of these calls."""
    return {job_id for job_id, ancestors in ancestors_by_job.items() if calls_of(ancestors) & calls}


def calls_of(jobs: Sequence[JobDetails]) -> set[int]:
    """Return the calls that these jobs make."""
    return {task_reruns.call_of(job) for job in jobs}
