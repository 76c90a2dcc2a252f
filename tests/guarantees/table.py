"""
What the manual promises for each ending, whatever the kind of work and its pool.

To add an ending, write a function in `driving.py` and give it a row in `ENDINGS`. To add a promise, write a function in
`promises.py`, and add a field to `Row` if the promise does not follow from the existing ones.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

KINDS = ("task", "handler", "workflow", "celery")
POOLS = ("thread", "coroutine", "child")


@dataclass(frozen=True)
class Row:
    end: str  # "succeeded", "failed", "cancelled", "expired" or "replaced"
    error: str | None = None  # the class of the last stored error, if the job has not succeeded
    runs: int = 1  # how often the function begins
    attempts: int | None = 1  # None if the manual names no number
    outcomes: tuple[str, ...] = ()  # what the middleware's on_outcome() gets
    reports: tuple[str, ...] = ()  # keys of `SIGNALS`
    kept_logs: tuple[int, ...] | None = ()  # the runs whose logs remain; None if a kill may come before they are stored
    calls: tuple[str, ...] = ()  # what a call in a thread records; see `project/calls.py`
    celery_end: str | None = None  # what Celery reports, if that is not `end`
    except_for: Mapping[str, dict] = field(default_factory=dict)  # {kind or pool: the fields that differ}
    not_for: Mapping[str, str] = field(default_factory=dict)  # {kind or pool: why the ending does not apply}
    in_batch: bool = True  # whether a task or workflow is enqueued in a batch
    in_ci: bool = True  # False leaves a variant of another ending to `--all`.

    @property
    def reported_end(self):
        return self.celery_end or self.end


SUCCESS = Row("succeeded", outcomes=("succeeded",), reports=("success",))
FAILURE = Row("failed", outcomes=("failed",), reports=("failure",), kept_logs=(1,))
TIMEOUT = replace(FAILURE, error="TaskTimeout", reports=("timeout", "failure"))
RETRY = Row("succeeded", runs=2, attempts=2, outcomes=("retrying", "succeeded"))
CANCEL = Row("cancelled", "JobCancelled", attempts=None, outcomes=("cancelled",), reports=("cancel",), kept_logs=(1,))
EXPIRY = Row("expired", "JobExpired", attempts=None, not_for={"handler": "An event has no deadline."})
REQUEUE = Row(
    "succeeded", runs=2, outcomes=("interrupted", "succeeded"), reports=("lost lease", "success"), kept_logs=None
)
# As on Celery's worker, a revoke() without `terminate` does not hide the failure of a running task from Celery.
FAILS_IN_CELERY = {"celery_end": "failed", "reports": ("cancel and failure",)}
STOPS_AT_ONCE = {"coroutine": "A cancellation stops a coroutine at its next await."}
NO_RULES = dict.fromkeys(["handler", "celery"], "Only a task can have a key or a limit.")
# In the pools of sync jobs, these endings use a sync function that returns a coroutine.
NO_COROUTINE = {"celery": "Celery has no async tasks."}
AWAITS_CALL = {"calls": ("began", "awaited"), "not_for": NO_COROUTINE}

ENDINGS = {
    "success": SUCCESS,
    "exception": replace(FAILURE, error="ValueError"),
    "exception_then_success": replace(RETRY, reports=("retry", "success"), kept_logs=(1,)),
    "timeout": TIMEOUT,
    "ignored_timeout": replace(TIMEOUT, kept_logs=None),
    "timeout_during_call": replace(TIMEOUT, **AWAITS_CALL),
    "timeout_between_queries": replace(
        TIMEOUT,
        calls=("began", "cleaned up"),
        not_for={**NO_COROUTINE, "child": "A child does not watch its queries. It is killed instead."},
    ),
    "crash": replace(FAILURE, error="WorkerLost"),
    "crash_then_success": replace(RETRY, reports=("lost process", "success"), kept_logs=None),
    "cancel": CANCEL,
    "cancel_during_call": replace(CANCEL, **AWAITS_CALL),
    "cancel_before_start": replace(CANCEL, runs=0, outcomes=(), reports=("cancel of a waiting job",), kept_logs=()),
    "cancel_then_exception": replace(CANCEL, except_for={"celery": FAILS_IN_CELERY}, not_for=STOPS_AT_ONCE),
    "cancel_then_crash": replace(CANCEL, kept_logs=None, not_for=STOPS_AT_ONCE),
    "expiry": replace(EXPIRY, runs=0, reports=("expiry",)),
    "expiry_after_snooze": replace(
        EXPIRY,
        outcomes=("expired",),
        reports=("expiry of a started job",),
        kept_logs=None,
        not_for={**EXPIRY.not_for, "celery": "A Celery task cannot snooze."},
    ),
    "requeue": REQUEUE,
    "requeue_during_call": replace(REQUEUE, **AWAITS_CALL, in_ci=False),
    "requeue_then_success": replace(REQUEUE, in_ci=False),
    "requeue_then_exception": replace(REQUEUE, in_ci=False),
    "refused_requeue": replace(
        SUCCESS,
        not_for=dict.fromkeys(["task", "handler", "workflow"], "Only a Celery task may be unable to run again."),
    ),
    "replacement": Row("replaced", runs=0, attempts=0, in_batch=False, not_for=NO_RULES),
    "no_replacement_in_batch": replace(SUCCESS, not_for=NO_RULES, in_ci=False),
    "released_slot_then_success": replace(
        RETRY, reports=("retry", "success"), kept_logs=(1,), in_batch=False, not_for=NO_RULES
    ),
}

# The signals of each report. A workflow sends those of a task.
# ruff: noqa: E501
# fmt: off
SIGNALS = {
    #                           every kind            task                        handler                 Celery task
    "success":                 (None,                 "task_finished:SUCCESSFUL", "event_processed",      "celery:task_success"),
    "failure":                 ("task_dead_lettered", "task_finished:FAILED",     "event_failed",         "celery:task_failure"),
    "retry":                   (None,                 "attempt_failed",           "event_failed:retried", "attempt_failed celery:task_retry"),
    "lost process":            (None,                 "attempt_failed",           "event_failed:retried", "attempt_failed"),
    "timeout":                 ("task_timed_out",     None,                       None,                   None),
    "lost lease":              ("task_superseded",    None,                       None,                   None),
    "cancel":                  ("task_discarded",     None,                       None,                   "celery:task_revoked"),
    "cancel of a waiting job": (None,                 None,                       None,                   "celery:task_revoked"),
    "cancel and failure":      ("task_discarded",     None,                       None,                   "celery:task_failure"),
    "expiry":                  ("job_expired",        None,                       None,                   "celery:task_revoked"),
    "expiry of a started job": ("job_expired",        "task_finished:FAILED",     None,                   None),
}
# fmt: on


def why_not(kind, pool, ending):
    """Return the reason why a cell does not apply, or None if it applies."""
    if (kind, pool) == ("celery", "coroutine"):
        return "Celery has no async tasks."
    reasons = ENDINGS[ending].not_for
    return reasons.get(kind) or reasons.get(pool)


def row_for(kind, pool, ending):
    row = ENDINGS[ending]
    return replace(row, **row.except_for.get(kind, {}), **row.except_for.get(pool, {}))


def signals_for(kind, row):
    column = {"task": 1, "workflow": 1, "handler": 2, "celery": 3}[kind]
    cells = [SIGNALS[report][index] for report in row.reports for index in (0, column)]
    return " ".join(filter(None, cells)).split()
