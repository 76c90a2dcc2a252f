"""
Merge the calls of a debounced task into the delayed jobs that have their keys.

An enqueue offers its jobs to `merge_calls()` before it inserts them, in the caller's thread and transaction. It passes one
job or, for a bulk enqueue, several jobs of the same task.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from contextlib import nullcontext

from django_pgbus.compat import InvalidTask
from django_pgbus.formats.document import with_delay
from django_pgbus.jobs.outcomes import AdmissionResult, Enqueued, NewJob, TaskCall
from django_pgbus.limits.debounce import sql
from django_pgbus.limits.debounce.policy import Debounce, as_timedelta
from django_pgbus.postgres.values import texts
from django_pgbus.queues import wake
from django_pgbus.queues.message import Level
from django_pgbus.tasks import default_keys, tenant_keys
from django_pgbus.tasks.rules import merging_rule


def merge_calls(jobs: Sequence[NewJob]) -> list[AdmissionResult] | None:
    """
    Insert or update one delayed job per debounce key, and return that job for each call. Return None if not debounced.

    Of several calls with one key, the last is stored. A job with a concurrency limit is stored without a slot, and requests
    one when a worker claims it. If another open transaction has used a key, this call waits for it.

    Locks: delayed.
    """
    first = jobs[0]  # The jobs differ only in their arguments and keys.
    # Every job here has a `call`, with its task and arguments. `if job.call` only tells the type checker so.
    calls = [job.call for job in jobs if job.call]

    rule = merging_rule(calls[0].task)
    # None tells the enqueue to insert the jobs as usual.
    if not isinstance(rule, Debounce):
        return None
    if first.due is not None:
        raise InvalidTask(
            f"{first.task} is debounced, so its due time comes from debounce(wait=...). Remove run_after."
        )

    keys = [_stored_key(rule, job.call, job.payload) for job in jobs if job.call]
    last_job_by_key = dict(zip(keys, jobs, strict=True))  # A later job replaces an earlier one with the same key.

    wait = as_timedelta(rule.wait)
    rows = sql.DEBOUNCE.rows(
        keys=texts(list(last_job_by_key)),
        # If the job can expire, its time to start counts from the end of the wait.
        payloads=texts([with_delay(job.payload, wait) for job in last_job_by_key.values()]),
        constraints=texts([job.constraints.text() for job in last_job_by_key.values()]),
        queue=first.queue,
        priority=first.priority,
        task=first.task,
        backend=first.backend,
        wait=wait,
        at_most=None if rule.at_most is None else as_timedelta(rule.at_most),
    )

    # Tell the workers that no job is ready yet, and in how many seconds the first is due. That time may have passed.
    seconds_until_due = max(0.0, min(row.due_in for row in rows))
    wake.after_commit({Level(first.queue, first.priority): wake.NO_READY_JOBS}, {first.queue: seconds_until_due})

    row_by_key = {row.key: row for row in rows}
    results: list[AdmissionResult] = []
    for key, job in zip(keys, jobs, strict=True):
        row = row_by_key[key]
        stored_job = last_job_by_key[key]
        job.call = stored_job.call  # Each result shows the arguments that were stored.

        # Say three calls with one key have created a job. Only the last, which was stored, counts as having created it.
        has_created_job = row.is_new and job is stored_job
        results.append(Enqueued(row.id, row.enqueued_at, is_new=has_created_job))
    return results


def _stored_key(rule: Debounce, call: TaskCall, payload: str) -> str:
    """
    Return the hash of the task's original path (before any rename) and a call's key.

    With the path, one task cannot replace the job of another. With the hash, a key may have any length and contain
    sensitive arguments.
    """
    # Each tenant has its own keys, and the tenant is normally that of the current context. But a call that an inbox has
    # received from another database is not in its sender's context, so its tenant comes from the payload.
    with tenant_keys.of_job(payload) if call.is_received else nullcontext():
        key = rule.scoped_key_of(call.task, call.arguments.args, call.arguments.kwargs)

    original_path = default_keys.of(call.task)
    return hashlib.sha256(f"{original_path}\x00{key}".encode()).hexdigest()
