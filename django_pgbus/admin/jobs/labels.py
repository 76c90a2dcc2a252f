"""The texts in one row of the combined job list: the job's status, the reason for it, and the relevant time."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime
from typing import Any, Final

from django.utils.translation import gettext, gettext_lazy

from django_pgbus.admin.common import event_copies, formatting, payloads
from django_pgbus.admin.common.formatting import dead_letter_summary
from django_pgbus.conf import get_settings
from django_pgbus.events.handlers import handler_at
from django_pgbus.jobs import stats
from django_pgbus.jobs.outcomes import EXPIRED
from django_pgbus.jobs.stats import ListedJob
from django_pgbus.queues.models import Archived, Delayed
from django_pgbus.reporting import job_status
from django_pgbus.reporting.job_status import DisplayStatus, StatusKind, SystemSnapshot
from django_pgbus.tasks.lookup import task_at
from django_pgbus.tasks.policy import policy_of

MAX_KEY_CHARACTERS: Final = 60
JOB_CANCELLED: Final = gettext_lazy(
    "The job was cancelled by code or discarded by an operator, and will not run again."
)
JOB_EXPIRED: Final = gettext_lazy("The job expired before it could run, or run again.")


def standing(job: ListedJob, now: SystemSnapshot, *, has_code: bool) -> DisplayStatus:
    """Return the status of a job in any table."""
    if job.place in {stats.DEAD, stats.DONE}:
        return ended(job.state, job.reason, job.attempts)
    return job_status.flag_missing_task(job_status.describe_job(job, now), has_code=has_code)


def ended(state: str, reason: str, attempts: int) -> DisplayStatus:
    """Return the status of a job that has ended. `reason` is a dead letter's reason or a finished job's note."""
    match state:
        case "dead":
            return job_status.describe_finished(state, dead_letter_summary(reason, attempts))
        case Archived.Outcome.SKIPPED:
            return job_status.describe_finished(state, event_copies.why_skipped(reason))
        case Archived.Outcome.DISCARDED:
            return discarded(reason)
    return job_status.describe_finished(state)


def discarded(stored_note: str) -> DisplayStatus:
    """Return the status of a discarded job, which says whether the job was cancelled or has expired."""
    status = job_status.describe_finished(Archived.Outcome.DISCARDED, note(stored_note))
    match stats.discard_reason(Archived.Outcome.DISCARDED, stored_note):
        case "cancelled":
            return replace(status, state=gettext("cancelled"), reason=JOB_CANCELLED)
        case "expired":
            return replace(status, state=gettext("expired"))
    return status


def note(stored: str) -> str:
    """Return the display text for the note stored with a finished job, such as why it was discarded."""
    return str(JOB_EXPIRED) if stored == EXPIRED else formatting.printable(stored)


def why(job: ListedJob, status: DisplayStatus, code: Any) -> str:
    """Return a sentence that explains the job's current state."""
    waits = job.place == stats.DELAYED and status.kind is StatusKind.WAITING
    if waits and job.reason == Delayed.Reason.RETRY:
        return next_attempt(job, code)
    if waits and job.reason == Delayed.Reason.SCHEDULED:
        return gettext("Waits until %(time)s.") % {"time": formatting.clock(job.due_at)}
    if job.place == stats.PARKED and status.kind is StatusKind.WAITING and job.due_at is None:
        if job.waits_for == "feature":
            return gettext("Waiting for a newer worker with the queue and features")
        if job.waits_for == "rate":
            return gettext("Waiting for the rate limit of the key")
        return (
            gettext("Waiting for the uniqueness key")
            if job.waits_for == "key"
            else gettext("Waiting for a concurrency slot of the key")
        )
    if status.reason is job_status.TASK_NOT_FOUND:
        # The task cannot be imported. The list gives a short reason, and the detail page has the full text.
        return gettext(
            "The job's code cannot be imported. It may have been renamed or removed, or is not deployed here yet."
        )
    return str(status.reason)


def next_attempt(job: Any, code: Any) -> str:
    """Return the number and time of a retrying job's next attempt, with the maximum number of attempts."""
    text_values = {
        "attempt": formatting.number(job.attempts + 1),
        "most": formatting.number(attempt_limit(job, code)),
        "time": formatting.clock(job.due_at),
    }
    return gettext("Attempt %(attempt)s of %(most)s at %(time)s.") % text_values


def key(job: ListedJob) -> str:
    """Return the shortened name of the concurrency or uniqueness key that the job is waiting for."""
    return (
        formatting.shortened(payloads.key_display_name(job.key, job.constraints), MAX_KEY_CHARACTERS) if job.key else ""
    )


def error(job: ListedJob) -> str:
    """Return a summary of the job's last error, or "" if the job has not failed or is finished."""
    return "" if job.place == stats.DONE or not job.exception else payloads.error_summary(job.exception, job.traceback)


def when(job: ListedJob, now: datetime) -> tuple[str, str]:
    """Return the job's due time or last state change, both as a relative time and as a clock time."""
    if job.place == stats.DELAYED or (job.place == stats.PARKED and job.due_at is not None and job.due_at > now):
        assert job.due_at is not None
        left = (job.due_at - now).total_seconds()
        template = gettext("in %(age)s") if left > 0 else gettext("%(age)s ago")
        return template % {"age": formatting.age(abs(left))}, formatting.clock(job.due_at)
    if job.since is None:
        return "", ""
    template = gettext("%(age)s ago") if job.place in {stats.DEAD, stats.DONE} else gettext("for %(age)s")
    return template % {"age": formatting.between(job.since, now)}, formatting.clock(job.since)


def is_event_copy(job: Any) -> bool:
    """Return whether the job delivers an event to a handler, rather than running a task."""
    return job.event_id is not None or job.topic is not None


def code_at(path: str, *, of_event: bool) -> Any:
    """Import and return the event handler or task at `path`, or return None if that fails."""
    return handler_at(path) if of_event else task_at(path)


def attempt_limit(job: Any, code: Any) -> int:
    """Return the attempt limit of a delayed job: its own, or that of its task or handler `code`, or `MAX_ATTEMPTS`."""
    declared = job.own_max_attempts
    if declared is None and code is not None:
        declared = code.policy.max_attempts if is_event_copy(job) else policy_of(code).max_attempts
    return int(declared or get_settings().MAX_ATTEMPTS)
