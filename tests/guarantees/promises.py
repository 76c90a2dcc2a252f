"""
The promises that every cell must keep. Each gets the ended job and its row, and returns what it found and expected.

They are checked after the worker has stopped, so they also see a report that comes late or twice.
"""

from __future__ import annotations

import re

from django_pgbus.runtime.joblogs.reading import logs_of
from django_pgbus.tasks.results import history
from tests.guarantees.project import celery_app, tasks
from tests.guarantees.table import signals_for

PROMISES = []
STATES = {
    "succeeded": "succeeded",
    "failed": "dead",
    "cancelled": "discarded",
    "expired": "discarded",
    "replaced": "discarded",
}
CELERY_STATES = {"succeeded": "SUCCESS", "failed": "FAILURE", "cancelled": "REVOKED", "expired": "REVOKED"}
LOGGED_ENDINGS = {"task_dead_lettered", "task_discarded", "task_superseded", "task_timed_out", "job_expired"}


def promise(function):
    PROMISES.append(function)
    return function


def written(job, topic):
    return sorted(entry.what for entry in job.entries(topic))


@promise
def the_outcome_is_stored(job, row):
    return job.stored().state, STATES[row.end]


@promise
def the_last_error_names_the_cause(job, row):
    if row.end == "failed":
        errors = history(job.stored().errors).errors
    elif row.error and job.kind in {"task", "workflow"}:
        errors = tasks.sync_task.get_backend().get_result(str(job.id)).errors
    else:
        return None
    return [error.exception_class.__name__ for error in errors[-1:]], [row.error]


@promise
def celery_has_the_same_outcome(job, row):
    return (
        (celery_app.app.AsyncResult(job.name).state, CELERY_STATES[row.reported_end]) if job.kind == "celery" else None
    )


@promise
def the_job_runs_in_its_pool_and_no_more_than_needed(job, row):
    return written(job, "run"), [job.pool] * row.runs


@promise
def attempts_are_counted(job, row):
    return None if row.attempts is None else (job.stored().attempts, row.attempts)


@promise
def a_finished_step_is_not_repeated(job, row):
    return written(job, "step"), ["first"] if job.kind == "workflow" and row.runs else []


@promise
def keys_slots_and_claims_are_released(job, row):
    return job.held(), set()


@promise
def a_call_in_a_thread_ends_before_its_run(job, row):
    return [entry.what for entry in job.entries("call")], list(row.calls)


@promise
def each_signal_is_sent_once(job, row):
    return written(job, "signal"), sorted(signals_for(job.kind, row))


@promise
def middleware_gets_each_outcome(job, row):
    return written(job, "outcome"), sorted(row.outcomes)


@promise
def one_branch_follows(job, row):
    expected = []
    if job.kind == "celery":
        expected = {"succeeded": ["link"], "failed": ["called_errback", "queued_errback"]}.get(row.reported_end, [])
    elif job.kind != "handler" and row.in_batch:
        expected = ["batch_succeeded" if row.end == "succeeded" else "batch_failed"]
    if job.kind == "workflow" and row.runs and STATES[row.end] == "discarded":
        expected.append("undo")
    return written(job, "sequel"), expected


@promise
def on_failure_runs_once_and_learns_the_cause(job, row):
    follows = job.kind in {"task", "workflow"} and row.end not in {"succeeded", "replaced"}
    return written(job, "on_failure"), [f"{job.id} {row.end} {row.error}"] if follows else []


@promise
def everything_has_the_jobs_context(job, row):
    topics = ("run", "step", "signal", "outcome", "sequel", "on_failure")
    entries = [entry for topic in topics for entry in job.entries(topic)]
    return [(entry.what, entry.tenant) for entry in entries if entry.tenant != job.name], []


@promise
def the_worker_logs_the_ending_once(job, row):
    logged = [entry.what for entry in job.entries("log") if entry.what in LOGGED_ENDINGS]
    return sorted(logged), sorted(LOGGED_ENDINGS.intersection(signals_for(job.kind, row)))


@promise
def only_a_failure_is_logged_as_an_error(job, row):
    return any(entry.level == "ERROR" for entry in job.entries("log")), row.reported_end == "failed"


@promise
def failed_and_stopped_runs_keep_their_logs(job, row):
    runs = [int(number) for log in logs_of(job.id) for number in re.findall(r"This is run (\d+)", log.head)]
    return None if row.kept_logs is None else (runs, list(row.kept_logs))


def broken_promises(job, row):
    """Describe each promise that the job has broken. A promise that does not concern the job returns None."""
    for check in PROMISES:
        found, expected = check(job, row) or (None, None)
        if found != expected:
            yield f"{check.__name__}: expected {expected}, found {found}"
