"""
Format a job's arguments, result, errors and constraints for display.

Sensitive arguments are masked, and their values are removed from results and tracebacks. If the task cannot be
imported, its sensitive arguments are unknown, so all arguments and the result are hidden. Stored data is untrusted and
may have any structure. It is returned as plain text or escaped HTML.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from django.utils.dateparse import parse_datetime
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.timezone import is_aware, localtime, make_aware
from django.utils.translation import gettext, ngettext

from django_pgbus.admin.common.formatting import age, number, period, printable
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.jobs.document import without_context
from django_pgbus.limits import constraints, secret_keys
from django_pgbus.limits.constraints import Constraints
from django_pgbus.limits.rate.policy import Rate
from django_pgbus.tasks.compat import AnyTask
from django_pgbus.tasks.masking import MASK, masked, secrets_of, value_without
from django_pgbus.tasks.payload import decode, decode_leniently
from django_pgbus.tasks.policy import policy_of
from django_pgbus.tasks.scrubbing import Scrubber
from django_pgbus.workflows.links import hides_result

MAX_CHARACTERS: Final = 20_000
MAX_SUMMARY_CHARACTERS: Final = 300
Tasks = Mapping[str, AnyTask | None]


@dataclass(frozen=True, slots=True, kw_only=True)
class FailedAttempt:
    """One failed attempt of a job. Fields that are missing or invalid in the stored record are empty."""

    number: int | None
    exception: str
    traceback: str
    worker: str
    started_at: datetime | None
    failed_at: datetime | None


def arguments(payload: str, task: AnyTask | None) -> str:
    """Return the arguments with the sensitive ones masked."""
    if task is None:
        return MASK
    try:
        args, kwargs = decode(payload, typed=False)
        shown = masked(task, args, kwargs)
    except (InvalidPayload, TypeError, ValueError):
        # Mask an unparsable payload entirely if it may contain sensitive values, because they cannot be located.
        return MASK if policy_of(task).sensitive else printable(without_context(payload), MAX_CHARACTERS)
    return pretty({"args": shown[0], "kwargs": shown[1]})


def unique_by(stored: str | None) -> SafeString | str:
    """Describe the job's uniqueness key as HTML, or return "" if it has none."""
    if (unique := _constraints(stored).unique) is None:
        return ""
    description = gettext("at most one job with this key, from enqueueing until it has run")
    if unique.strategy == "while_executing":
        description = gettext("at most one job with this key runs at a time")
    return _key_html(unique.name or unique.key, description)


def limited_to(stored: str | None) -> SafeString | str:
    """Describe the job's concurrency limit as HTML, or return "" if it has none."""
    if (limit := _constraints(stored).limit) is None:
        return ""
    description = ngettext(
        "at most %(number)s job with this key runs at once; a running job is presumed dead after %(age)s "
        "without a heartbeat",
        "at most %(number)s jobs with this key run at once; a running job is presumed dead after %(age)s "
        "without a heartbeat",
        limit.to,
    )
    return _key_html(limit.name or limit.key, description % {"number": number(limit.to), "age": age(limit.duration)})


def rate_limited_to(stored: str | None) -> SafeString | str:
    """Describe the job's rate limit as HTML, or return "" if it has none."""
    if (rate := _constraints(stored).rate) is None:
        return ""
    return _key_html(rate.name or rate.key, rate_in_words(rate.declared))


def rate_in_words(rate: Rate) -> str:
    """Return a rate limit as text, such as "100 per 1 min"."""
    values = {"number": number(rate.to), "period": period(rate.seconds), "burst": number(rate.burst)}
    if rate.burst > 1:
        return gettext("%(number)s per %(period)s, in bursts of up to %(burst)s") % values
    return gettext("%(number)s per %(period)s") % values


def key_display_name(key: str, stored: str | None) -> str:
    """
    Return the text to show for a uniqueness or concurrency key.

    If the stored key is hashed or contains a secret, the job's `constraints` column holds a name to show instead.
    """
    return printable(_constraints(stored).name_of(key))


def key_reference(key: str, stored: str | None) -> str:
    """Return the string that identifies a uniqueness or concurrency key in a URL without exposing a secret."""
    return secret_keys.reference(key, _constraints(stored).name_of(key))


def result(stored: str | None, payload: str, task: AnyTask | None) -> str:
    """Return the task's return value, with the values of sensitive arguments removed."""
    if stored is None:
        return ""
    if task is None or hides_result(payload):
        return MASK
    try:
        args, kwargs = decode_leniently(payload)
    except (InvalidPayload, TypeError, ValueError):
        if policy_of(task).sensitive:
            return MASK
        args, kwargs = [], {}
    scrub = Scrubber(secrets_of(task, args, kwargs))
    try:
        return pretty(value_without(json.loads(stored), scrub))
    except (ValueError, RecursionError):
        return printable(scrub(stored), MAX_CHARACTERS)


def attempts(errors: Any, payload: str, task: AnyTask | None) -> list[FailedAttempt]:
    """Return the recorded failed attempts, most recent first."""
    return scrubbed_attempts(errors, _scrubber(payload, task))


def scrubbed_attempts(errors: Any, scrub: Callable[[str], str]) -> list[FailedAttempt]:
    """Return the recorded failed attempts, most recent first, with `scrub` applied to their tracebacks."""
    entries = [entry for entry in errors if isinstance(entry, dict)] if isinstance(errors, list) else []
    return [_attempt(entry, scrub) for entry in reversed(entries)]


def error_summary(exception: Any, traceback: Any) -> str:
    """Return a one-line summary of an error, such as "ValueError: bad date", from its class name and traceback."""
    name = str(exception or "").rpartition(".")[2]
    lines = [line for line in str(traceback or "").splitlines() if line.strip()]
    # Find the line that starts with the exception's name. It is not the last line if the message has several lines.
    named = next((line for line in reversed(lines) if name and line.lstrip().split(":")[0].endswith(name)), "")
    summary = named.lstrip().partition(":")[2].strip() if named else lines[-1].strip() if lines else ""
    text = f"{name}: {summary}" if name and summary else name or summary
    return printable(text if len(text) <= MAX_SUMMARY_CHARACTERS else f"{text[:MAX_SUMMARY_CHARACTERS]}…")


def pretty(value: Any) -> str:
    """Return a value as indented JSON, or the placeholder for hidden values if it cannot be serialized."""
    try:
        return printable(json.dumps(value, indent=2, ensure_ascii=False), MAX_CHARACTERS)
    except (ValueError, RecursionError):
        return MASK


def _attempt(entry: dict[str, Any], scrub: Callable[[str], str]) -> FailedAttempt:
    nth = entry.get("attempt")
    return FailedAttempt(
        number=nth if isinstance(nth, int) else None,
        exception=printable(str(entry.get("exception") or "")),
        traceback=printable(scrub(str(entry.get("traceback") or "")), MAX_CHARACTERS),
        worker=printable(str(entry.get("worker") or "")),
        started_at=_parse_timestamp(entry.get("started_at")),
        failed_at=_parse_timestamp(entry.get("failed_at")),
    )


def _constraints(stored: str | None) -> Constraints:
    try:
        return constraints.of(stored)
    except Exception:  # The stored value is malformed, for example after a manual edit.
        return constraints.NO_CONSTRAINTS


def _key_html(key: str, description: str) -> SafeString:
    return format_html(
        '<code class="pgbus-key">{}</code> <span class="pgbus-quiet">{}</span>', printable(key), description
    )


def _scrubber(payload: str, task: AnyTask | None) -> Callable[[str], str]:
    if task is None or not policy_of(task).sensitive:
        # No sensitive arguments are known, so leave tracebacks as stored. The worker masked secrets before storing them.
        return str
    try:
        return Scrubber(secrets_of(task, *decode_leniently(payload)))
    except (InvalidPayload, TypeError, ValueError):
        return lambda text: MASK


def _parse_timestamp(text: Any) -> datetime | None:
    """Parse a timestamp from a job's error history into local time. Return None if it is invalid or out of range."""
    try:
        at = parse_datetime(str(text))
        return at and localtime(at if is_aware(at) else make_aware(at))
    except (ValueError, OverflowError):
        return None
