"""
The options that are stored with a single job: the overrides of `using()`, and the job's expiry.

They are the "options" member of the payload document. It precedes "args", so a payload that starts with `PLAIN_PREFIX` has
no options and needs no parsing:

    {"options":{"max_attempts":2,"expires":60.0,"due_in":10.0},"args":[],"kwargs":{}}

The deadline is stored relative to the job's `enqueued_at`, so that it follows the database's clock without an extra query.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any, Final, NamedTuple

KEY: Final = "options"
PLAIN_PREFIX: Final = '{"args"'

_START: Final = f'"{KEY}":'
_SLOT_PREFIX: Final = '{"slot":"'
_MAX_NUMBER: Final = 1e12  # above any timestamp up to the year 9999
_LATEST: Final = datetime(9999, 12, 30, tzinfo=UTC).timestamp()  # later dates overflow in other time zones
_decode = json.JSONDecoder().raw_decode


class JobOptions(NamedTuple):
    """
    The stored options of one job. None means that the task's own value applies, or that the job does not expire.

    expires: the seconds from when the job is first due until it expires.
    due_in, due_at: the job's `run_after`, in seconds after the enqueue or in seconds since 1970.
    """

    max_attempts: int | None = None
    timeout: float | None = None
    expires: float | None = None
    due_in: float | None = None
    due_at: float | None = None

    def deadline(self, enqueued_at: datetime) -> float | None:
        """Return when the job expires, in seconds since 1970 by the database's clock, or None if it never does."""
        if self.expires is None:
            return None
        return max(enqueued_at.timestamp() + (self.due_in or 0.0), self.due_at or 0.0) + self.expires

    def expires_at(self, enqueued_at: datetime) -> datetime | None:
        """Return the deadline in UTC, for display."""
        deadline = self.deadline(enqueued_at)
        return None if deadline is None else datetime.fromtimestamp(min(deadline, _LATEST), UTC)

    def overrides(self) -> dict[str, Any]:
        """Return the options that replace those of the task's `Policy`."""
        return {name: value for name in ("max_attempts", "timeout") if (value := getattr(self, name)) is not None}


NO_OPTIONS: Final = JobOptions()


def to_store(task: Any, due: datetime | timedelta | None) -> dict[str, float]:
    """Return the options to store with a job of `task` that is first due at `due`. Most tasks have none."""
    options = {name: getattr(task, name) for name in getattr(task, "overridden", ())}
    if (expires := getattr(task, "expires", None)) is not None:
        options["expires"] = expires
        if isinstance(due, timedelta):
            options["due_in"] = max(0.0, due.total_seconds())
        elif due is not None:
            options["due_at"] = max(0.0, due.timestamp())
    return options


def carried(document: str, options: Mapping[str, float]) -> str:
    """
    Return the JSON payload `document` with the options inserted as its first key.

    In a scheduled job, the first key is the scheduled run time, so the options come second.
    """
    if not options:
        return document
    at = document.index(",") + 1 if document.startswith(_SLOT_PREFIX) else 1
    return f"{document[:at]}{_START}{json.dumps(options, separators=(',', ':'))},{document[at:]}"


def options_in(document: str | None) -> JobOptions:
    """Return the options in a task's stored payload. Unknown options and invalid values are ignored."""
    if document is None or (found := _find(document)) is None:
        return NO_OPTIONS
    valid = {
        name: value
        for name, value in found.options.items()
        if name in JobOptions._fields and type(value) in {int, float} and 0 < value < _MAX_NUMBER
    }
    if type(valid.get("max_attempts")) is not int:
        valid.pop("max_attempts", None)
    return JobOptions(**valid)


def for_error_entry(document: str) -> dict[str, int]:
    """
    Return the `max_attempts` that `using()` set for this job, as a dict to merge into the record of a failed attempt.

    It is copied there because job lists read a job's errors, but never its payload.
    """
    limit = options_in(document).max_attempts
    return {} if limit is None else {"max_attempts": limit}


def without_expiry(document: str) -> str:
    """Return the JSON payload `document` without the job's expiry time. The other options are kept."""
    if (found := _find(document)) is None or "expires" not in found.options:
        return document
    return carried(document[: found.start] + document[found.end + 1 :], options_in(document).overrides())


def after_options(document: str) -> int:
    """Return the index at which the payload's first member after the options begins."""
    return 1 if (found := _find(document)) is None else found.end + 1


class _Member(NamedTuple):
    options: dict[str, Any]
    start: int
    end: int  # the index of the comma after the member


def _find(document: str) -> _Member | None:
    """Locate the options without parsing the arguments, which may contain a key of the same name."""
    start = document.find(",") + 1 if document.startswith(_SLOT_PREFIX) else 1
    if not document.startswith(_START, start):
        return None
    try:
        options, end = _decode(document, start + len(_START))
    except (ValueError, RecursionError):
        return None
    return _Member(options, start, end) if isinstance(options, dict) and document.startswith(",", end) else None
