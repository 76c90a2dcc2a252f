"""
Prepare the payloads, results and tracebacks of jobs for MCP responses.

By default they are redacted: the response shows only the payload's size. When they are included, the values that a
task, handler or consumer declares as sensitive are masked at any depth, as in the admin. If this process cannot import
that code, everything is masked, because the sensitive names are unknown. Payloads are returned as JSON strings,
truncated if long.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final

from django.utils.dateparse import parse_datetime

from django_pgbus.conf import get_settings
from django_pgbus.events.handlers import Handler
from django_pgbus.jobs.document import options_in, without_context
from django_pgbus.jobs.stats import JobDetails
from django_pgbus.observability.mcp import formatting
from django_pgbus.reporting.masking import UNREADABLE, Code, code_at, masked_event, masked_payload
from django_pgbus.streams.consumers import Consumer
from django_pgbus.tasks.compat import AnyTask
from django_pgbus.tasks.masking import MASK as MASK
from django_pgbus.tasks.masking import masked_by_key as masked_keys
from django_pgbus.tasks.masking import secrets_in, value_without, without
from django_pgbus.tasks.policy import policy_of
from django_pgbus.tasks.scrubbing import Scrubber
from django_pgbus.workflows.links import hides_result

REDACTED: Final = "[redacted]"
MAX_ATTEMPTS_SHOWN: Final = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class AttemptInfo:
    """One recorded failed attempt. `exception` is the dotted path of the exception class."""

    number: int | None
    exception: str
    traceback: str
    worker: str
    started_at: datetime | None
    failed_at: datetime | None


@dataclass(frozen=True, slots=True, kw_only=True)
class JobContent:
    """
    The payload, result and failed attempts of a job, after redaction or masking.

    `payload` holds a task's arguments, or an event's payload and headers. `result` is None if the job has no result.
    """

    payload: str = field(repr=False)
    result: str | None = field(repr=False)
    attempts: list[AttemptInfo] = field(repr=False)


def may_show(include_payload: bool) -> bool:  # noqa: FBT001  (the tool's argument is passed through)
    """Return whether the caller asked for payloads and the server allows them."""
    return include_payload and get_settings().MCP_PAYLOADS


def why_redacted(include_payload: bool) -> str:  # noqa: FBT001
    """Return a message that explains why payloads are redacted, or an empty string if they are included."""
    if may_show(include_payload):
        return ""
    if include_payload:
        return 'Payloads are redacted: this server does not allow them (PGBUS["MCP_PAYLOADS"] is False).'
    return "Payloads are redacted. Pass include_payload=true to see them, if this server allows it."


@dataclass(frozen=True, slots=True, kw_only=True)
class JobCode:
    """
    The code that a job runs: a task, an event handler or a stream consumer.

    `found` is the imported object and `max_attempts` its attempt limit. Both are None if this process cannot import it.
    """

    kind: str
    found: Any
    max_attempts: int | None

    @property
    def missing(self) -> bool:
        """Return whether this process failed to find the code at the job's stored import path."""
        return self.found is None


def code_of(job: JobDetails) -> JobCode:
    """Look up the task, event handler or stream consumer that a job runs."""
    code = code_at(job.task, job.topic, job.event_id)
    found = code.found
    if code.kind == "entry":
        return JobCode(kind="entry of a stream", found=found, max_attempts=None if found is None else found.attempts)
    if code.kind == "handler":
        max_attempts = None if found is None else found.policy.max_attempts or get_settings().MAX_ATTEMPTS
        return JobCode(kind="event", found=found, max_attempts=max_attempts)
    declared = None if found is None else policy_of(found).max_attempts
    return JobCode(kind="task", found=found, max_attempts=options_in(job.payload).max_attempts or declared)


def of_job(job: JobDetails, code: JobCode, *, show_payload: bool) -> JobContent:
    """Return a job's payload, result and failed attempts: masked if `show_payload` is true, otherwise redacted."""
    if not show_payload:
        return redacted(job.payload, job.result, job.errors)
    match code.kind:
        case "task":
            return of_task(job.payload, job.result, job.errors, task=code.found)
        case "event":
            return of_event(job.payload, job.errors, handler=code.found)
    return of_routed(job.payload, job.errors, consumer=code.found)


def of_task(payload: str, result: str | None, errors: Any, *, task: AnyTask | None) -> JobContent:
    """Return the masked arguments, result and failed attempts of a job that runs a task."""
    if result is not None and hides_result(payload):
        result = _json(MASK)
    return _masked(Code("task", task), payload, result, errors)


def of_event(payload: str, errors: Any, *, handler: Handler | None) -> JobContent:
    """Return the masked payload and failed attempts of a job that handles an event. Handlers store no result."""
    return _masked(Code("handler", handler), payload, None, errors)


def published(payload: str, hidden: tuple[str, ...]) -> str:
    """Return an event's payload and headers as JSON, with the values of the `hidden` keys masked."""
    try:
        shown = masked_event(payload, hidden).document
    except UNREADABLE:
        return MASK if hidden else formatting.safe_text(without_context(payload))
    return formatting.safe_text(_json(shown))


def of_routed(payload: str, errors: Any, *, consumer: Consumer | None) -> JobContent:
    """Return the masked payload and failed attempts of a job that was created from a stream entry."""
    return _masked(Code("entry", consumer), payload, None, errors)


def of_entry(payload: str | None, traceback: str, *, consumer: Consumer | None) -> tuple[str, str]:
    """Return the masked payload of a stream entry and the masked traceback of its last failure."""
    if consumer is None:
        return MASK, MASK if traceback else ""
    if payload is None:
        return "", MASK if consumer.sensitive and traceback else formatting.safe_text(traceback)
    try:
        body = json.loads(payload)
        shown = _json(masked_keys(body, consumer.sensitive))
        return formatting.safe_text(shown), formatting.safe_text(
            without(traceback, secrets_in(body, consumer.sensitive))
        )
    except UNREADABLE:
        if consumer.sensitive:
            return MASK, MASK if traceback else ""
        return formatting.safe_text(payload), formatting.safe_text(traceback)


def redacted(payload: str, result: str | None, errors: Any) -> JobContent:
    """Return only the size of the payload, and placeholders for the result and the tracebacks."""
    size = f"{REDACTED} {len(payload.encode('utf-8', 'surrogatepass')):,} bytes"
    return JobContent(
        payload=size, result=None if result is None else REDACTED, attempts=_attempts(errors, lambda text: REDACTED)
    )


def _masked(code: Code, payload: str, result: str | None, errors: Any) -> JobContent:
    if (shown := masked_payload(code, payload)) is None:
        return _as_stored(payload, result, errors) if code.plain else _hidden(result, errors)
    scrub = Scrubber(shown.secrets)
    return JobContent(
        payload=formatting.safe_text(_json(shown.document)),
        result=None if result is None else formatting.safe_text(_scrubbed_json(result, scrub)),
        attempts=_attempts(errors, scrub),
    )


def _hidden(result: str | None, errors: Any) -> JobContent:
    return JobContent(
        payload=MASK, result=None if result is None else MASK, attempts=_attempts(errors, lambda text: MASK)
    )


def _as_stored(payload: str, result: str | None, errors: Any) -> JobContent:
    """
    Return an undecodable payload as stored, minus the context that middleware saved with it.

    Use this only if the job's code declares nothing sensitive.
    """
    return JobContent(
        payload=formatting.safe_text(without_context(payload)),
        result=None if result is None else formatting.safe_text(_pretty(result)),
        attempts=_attempts(errors, lambda text: text),
    )


def _attempts(errors: Any, scrub: Callable[[str], str]) -> list[AttemptInfo]:
    """Return the most recent failed attempts, newest first."""
    try:
        entries = json.loads(errors) if isinstance(errors, str) else errors
    except (ValueError, RecursionError):
        return []
    known = [entry for entry in entries if isinstance(entry, dict)] if isinstance(entries, list) else []
    return [_attempt(entry, scrub) for entry in reversed(known[-MAX_ATTEMPTS_SHOWN:])]


def _attempt(entry: dict[str, Any], scrub: Callable[[str], str]) -> AttemptInfo:
    number, traceback = entry.get("attempt"), str(entry.get("traceback") or "")
    return AttemptInfo(
        number=number if isinstance(number, int) and not isinstance(number, bool) else None,
        exception=exception_class(entry.get("exception")),
        traceback=formatting.safe_text(scrub(traceback)) if traceback else "",
        worker=formatting.name(str(entry.get("worker") or "")),
        started_at=_parse_timestamp(entry.get("started_at")),
        failed_at=_parse_timestamp(entry.get("failed_at")),
    )


def exception_class(recorded: Any) -> str:
    """Return the stored dotted path of an exception class, or an empty string if the value is not such a path."""
    text = str(recorded or "")
    return formatting.name(text) if all(part.isidentifier() or part == "<locals>" for part in text.split(".")) else ""


def _pretty(stored: str) -> str:
    try:
        return _json(json.loads(stored))
    except (ValueError, RecursionError):
        return stored


def _scrubbed_json(stored: str, scrub: Callable[[str], str]) -> str:
    """Remove sensitive strings and numbers from a JSON document. It is parsed first, since JSON escapes can hide them."""
    try:
        return _json(value_without(json.loads(stored), scrub))
    except (ValueError, RecursionError):
        return scrub(stored)


def _json(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False)


def _parse_timestamp(text: Any) -> datetime | None:
    try:
        return formatting.utc(parse_datetime(str(text)))
    except (ValueError, OverflowError):
        return None
