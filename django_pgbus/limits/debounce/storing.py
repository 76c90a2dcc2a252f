"""Store the calls of a debounced task as delayed jobs, in the caller's thread and transaction."""

from __future__ import annotations

import json
from collections.abc import Sequence

from django_pgbus.compat import InvalidTask
from django_pgbus.limits.debounce import sql
from django_pgbus.limits.debounce.policy import BoundDebounce, Debounce, as_timedelta
from django_pgbus.storage.formats.document import with_delay
from django_pgbus.storage.jobs.outcomes import AdmissionResult, Enqueued, NewJob
from django_pgbus.storage.postgres.values import texts
from django_pgbus.storage.queues import wake
from django_pgbus.storage.queues.message import Level
from django_pgbus.tasks.rules import merging_rule


def merge_calls(jobs: Sequence[NewJob]) -> list[AdmissionResult] | None:
    """
    Insert one delayed job per debounce key, and return that job for each call. Return None if not debounced.

    Of several calls with one key, the last is stored. A job with a concurrency limit is stored without a slot, and requests
    one when a worker claims it.

    Locks: none.
    """
    first = jobs[0]  # The jobs differ only in their arguments and keys.
    rule = merging_rule(first.call.task if first.call else None)
    if not isinstance(rule, Debounce):
        return None
    if first.due is not None:
        raise InvalidTask(
            f"{first.task} is debounced, so its due time comes from debounce(wait=...). Remove run_after."
        )

    keys = [bound.key for job in jobs if (bound := job.constraints.get(BoundDebounce))]
    last_job_by_key = dict(zip(keys, jobs, strict=True))  # A later job replaces an earlier one with the same key.

    wait = as_timedelta(rule.wait)
    rows = sql.DEBOUNCE.rows(
        keys=texts([json.dumps(key) for key in last_job_by_key]),
        # If the job can expire, its time to start counts from the end of the wait.
        payloads=texts([with_delay(job.payload, wait) for job in last_job_by_key.values()]),
        constraints=texts([job.constraints.changed(rule.with_times).text() for job in last_job_by_key.values()]),
        queue=first.queue,
        priority=first.priority,
        task=first.task,
        backend=first.backend,
        wait=wait,
    )
    # Tell the workers that no job is ready yet, and in how many seconds these are due.
    wake.after_commit({Level(first.queue, first.priority): wake.NO_READY_JOBS}, {first.queue: wait.total_seconds()})

    row_by_key = dict(zip(last_job_by_key, rows, strict=True))
    results: list[AdmissionResult] = []
    for key, job in zip(keys, jobs, strict=True):
        row = row_by_key[key]
        stored_job = last_job_by_key[key]
        job.call = stored_job.call  # Each result shows the arguments that were stored.

        # Say three calls with one key have created a job. Only the last, which was stored, counts as having created it.
        has_created_job = row.is_new and job is stored_job
        results.append(Enqueued(row.id, row.enqueued_at, is_new=has_created_job))
    return results
