"""Describe a job's status for MCP responses. Unfinished jobs use the descriptions of `reporting/job_status.py`."""

from __future__ import annotations

from typing import Any, Final, NamedTuple

from django_pgbus.jobs.stats import discard_reason
from django_pgbus.observability.mcp import formatting
from django_pgbus.reporting import job_status
from django_pgbus.reporting.job_status import SystemSnapshot

FINISHED_REASONS: Final = {
    "succeeded": "The job succeeded.",
    "discarded": "The job was discarded by an operator or by its task's policy, and will not run again.",
    "skipped": "The job was skipped because its handler had already handled this event.",
}
DEAD_LETTER_REASONS: Final = {
    "exhausted": "The job failed its last attempt. It runs again only if an operator redrives it.",
    "gave_up": "The job failed without using its remaining attempts. It runs again only if an operator redrives it.",
}


class StatusDescription(NamedTuple):
    """A job's short status, a sentence that explains it, and a shell command that fixes the problem, if there is one."""

    state: str
    reason: str
    command: str = ""


def describe_status(job: Any, situation: SystemSnapshot) -> StatusDescription:
    """Return the status of a job in any state."""
    found = job_status.describe_job(job, situation)
    if job.state == "dead":
        reason = DEAD_LETTER_REASONS.get(job.reason, formatting.name(job.reason))
    elif job.state in FINISHED_REASONS:
        reason = _discard_note(job)
    else:
        reason = formatting.safe_text(str(found.reason))
    return StatusDescription(str(found.state), reason, formatting.safe_text(found.command))


def _discard_note(job: Any) -> str:
    reason = discard_reason(job.state, job.reason)
    if reason == "cancelled":
        return "The job was cancelled by cancel() or discarded by an operator, and will not run again."
    if reason == "expired":
        return "The job expired before it could run, or run again."
    note = formatting.name(job.reason) if job.state == "discarded" else ""
    return f"{FINISHED_REASONS.get(job.state, '')} {note}".strip()
