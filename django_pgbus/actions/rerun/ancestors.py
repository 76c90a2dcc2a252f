"""
Find the workflows above finished jobs. A workflow that runs again creates its children again, so they need no rerun.

A job and all its reruns make the same *call*, which is known by the id of the job that made it first.
"""

from __future__ import annotations

from collections.abc import Sequence

from django_pgbus.formats import document
from django_pgbus.jobs import stats
from django_pgbus.jobs.stats import JobDetails
from django_pgbus.tasks import reruns as task_reruns
from django_pgbus.workflows import children


def finished_ancestors(jobs: Sequence[JobDetails]) -> dict[int, list[JobDetails]]:
    """
    Return {job id: [parent, grandparent, ...]} for the jobs that have finished workflows above them.

    This climbs one level at a time, with two queries for each. A rerun has no parent of its own, so it counts as a child
    of the workflow that made its call first.
    """
    ancestors_by_job: dict[int, list[JobDetails]] = {}
    # For each job, the call whose parent is looked up next. Only two kinds of job can have a workflow above them: a member
    # of a batch, because `gather()` puts its children into one, and a rerun, whose original may have been a child.
    call_by_job = {job.id: task_reruns.call_of(job) for job in jobs if job.batch_id or document.rerun_in(job.payload)}
    while call_by_job:
        # The members of an ordinary batch have the parent None.
        parent_id_by_call = children.parents_of_ended(call_by_job.values())
        parent_ids = {parent_id for parent_id in parent_id_by_call.values() if parent_id}
        finished_parents = {parent.id: parent for parent in stats.finished_jobs(sorted(parent_ids))}

        next_call_by_job = {}
        for job_id, call in call_by_job.items():
            parent_id = parent_id_by_call.get(call)
            if not parent_id:
                continue
            if parent := finished_parents.get(parent_id):
                ancestors_by_job.setdefault(job_id, []).append(parent)
                next_call_by_job[job_id] = task_reruns.call_of(parent)
            else:  # The parent is not finished: it may be a dead letter. Do not list it, but go on to its own parent.
                next_call_by_job[job_id] = parent_id
        call_by_job = next_call_by_job
    return ancestors_by_job


def descendant_ids(ancestors_by_job: dict[int, list[JobDetails]], calls: set[int]) -> set[int]:
    """Return the ids of the jobs with an ancestor that makes one of these calls."""
    return {job_id for job_id, ancestors in ancestors_by_job.items() if calls_of(ancestors) & calls}


def calls_of(jobs: Sequence[JobDetails]) -> set[int]:
    """Return the calls that these jobs make."""
    return {task_reruns.call_of(job) for job in jobs}
