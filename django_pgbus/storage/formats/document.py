"""
The JSON document in a job's `payload` column.

Only this module knows its members and their order:

    {"slot":"2026-01-01T09:00:00+01:00",     the run time for which a schedule enqueued the job
     "options":{"max_attempts":2},           `JobOptions`, `StoredFailure` and `StoredRerun`
     "chain":{"ids":[7,8],"next":[...]},     the links that follow (`workflows/links.py`)
     "args":[],"kwargs":{},"types":[...],    the body (`payload.py`); an event has "payload" and "headers" instead
     "external_id":"stripe:evt_1",           the string that an event's publisher gave as its id
     "context":{"language":"de"},            what the middleware captured
     "trace":{"traceparent":"..."}}          the tracing headers

All members but the body are optional. The order is part of the stored format: a reader finds a member by its position,
without parsing the arguments, and so do the statements that look for a slot or a chain's ids.
Workers ignore members and options that they do not know.

A member is a key of the outermost JSON object, with its value. An argument named `document` is the stored JSON text.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any, Final, NamedTuple

from django_pgbus.exceptions import InvalidPayload
from django_pgbus.storage.formats.payload import decode_value

PLAIN_PREFIX: Final = '{"args"'  # A payload that starts like this has no slot, options or chain.
# W3C Baggage requires support for this size, over all names and values together.
MAX_HEADER_CHARACTERS: Final = 8192
# The member of a context that tells its tenant from a later one of the same name. No middleware has this name.
TENANT_ID: Final = "pgbus.tenant_id"

# The texts with which the members begin.
_SLOT: Final = '{"slot":"'
_OPTIONS: Final = '"options":'
_CHAIN: Final = '"chain":'
_EXTERNAL_ID: Final = '"external_id"'
_CONTEXT: Final = '"context"'
_TRACE: Final = ',"trace":'
_MAX_OPTION_VALUE: Final = 1e12  # above any timestamp up to the year 9999
# Later dates overflow in other time zones.
_LATEST_TIMESTAMP: Final = datetime(9999, 12, 30, tzinfo=UTC).timestamp()
_decode: Final = json.JSONDecoder().raw_decode
# Compact, as orjson writes it. payload.py parses a payload a second time if orjson would write it differently.
_encode: Final = json.JSONEncoder(separators=(",", ":")).encode


class Document(NamedTuple):
    """The members that surround the body of a payload. `chain` and `context` are JSON."""

    slot: str = ""
    options: Mapping[str, Any] = {}
    chain: str = ""
    context: str = ""
    trace: Mapping[str, str] = {}

    def __repr__(self) -> str:
        """Omit the members, because error trackers send the repr of local variables."""
        return "<Document>"

    def around(self, body: str) -> str:
        """Return the payload to store. `body` is a JSON object that is not empty."""
        if not any(self):  # The job has no member besides the body.
            return body
        headers = storable_headers(self.trace)
        opening = f'{_SLOT}{self.slot}",' if self.slot else "{"  # `_SLOT` includes the brace.
        options = _encode_options(self.options)
        chain = f"{_CHAIN}{self.chain}," if self.chain else ""
        body_members = body.strip()[1:-1]
        context = f",{_CONTEXT}:{self.context}" if self.context else ""
        trace = f"{_TRACE}{_encode(headers)}" if headers else ""
        return f"{opening}{options}{chain}{body_members}{context}{trace}}}"


PLAIN: Final = Document()


# --- slot and options -----------------------------------------------------------------------------


def slot_in(document: str) -> datetime | None:
    """Return the run time for which a schedule enqueued the job, or None."""
    if not document.startswith(_SLOT):
        return None
    start = len(_SLOT)
    end = document.index('"', start)
    return datetime.fromisoformat(document[start:end])


class JobOptions(NamedTuple):
    """
    The stored options of one job. None means that the task's own value applies, or that the job does not expire.

    The deadline is relative to `enqueued_at`, so that it follows the database's clock without an extra query.

    expires: the seconds from when the job is first due until it expires.
    due_in, due_at: the job's `run_after`, in seconds after the enqueue or in seconds since 1970.
    sensitive: the parameters to mask because the job that enqueued this one passed a secret in them. "*" stands for all.
    successor_of: the id of the running job that enqueued this one for later, if both have the same uniqueness key.
    creator: the id of the running job that enqueued this member of a batch, or that created the batch of this callback.
    waits_behind: the id of an older job of its `debounce` or `keep_last` key, until the claim that follows its wait.
    expires_from: when such a wait ended, in seconds since 1970. `expires` counts from then.
    """

    max_attempts: int | None = None
    timeout: float | None = None
    expires: float | None = None
    due_in: float | None = None
    due_at: float | None = None
    sensitive: tuple[str, ...] = ()
    successor_of: int | None = None
    creator: int | None = None
    waits_behind: int | None = None
    expires_from: float | None = None

    def first_due(self, enqueued_at: datetime) -> float:
        """Return when a job with `expires` was first due, in seconds since 1970 by the database's clock."""
        due_after_delay = enqueued_at.timestamp() + (self.due_in or 0.0)
        return max(due_after_delay, self.due_at or 0.0)  # A `due_at` in the past counts from the enqueue.

    def counts_from(self, enqueued_at: datetime) -> float:
        """Return from when `expires` counts, in seconds since 1970 by the database's clock."""
        return max(self.first_due(enqueued_at), self.expires_from or 0.0)

    def deadline(self, enqueued_at: datetime) -> float | None:
        """Return when the job expires, in seconds since 1970 by the database's clock, or None if it has no deadline."""
        if self.expires is None or self.waits_behind:
            return None
        return self.counts_from(enqueued_at) + self.expires

    def expires_at(self, enqueued_at: datetime) -> datetime | None:
        """Return the deadline in UTC, for display."""
        deadline = self.deadline(enqueued_at)
        return None if deadline is None else datetime.fromtimestamp(min(deadline, _LATEST_TIMESTAMP), UTC)

    def overrides(self) -> dict[str, Any]:
        """Return the options that replace those of the task's `Policy`."""
        return {name: value for name in ("max_attempts", "timeout") if (value := getattr(self, name)) is not None}


NO_OPTIONS: Final = JobOptions()


def options_to_store(task: Any, due: datetime | timedelta | None) -> dict[str, float]:
    """Return the options to store with a job of `task` that is first due at `due`. Most tasks have none."""
    # `overridden` names the options that using() has changed. A plain Django task lacks it, and `expires` too.
    options = {name: getattr(task, name) for name in getattr(task, "overridden", ())}
    if (expires := getattr(task, "expires", None)) is not None:
        options["expires"] = expires  # It counts from the due time, so that is stored too.
        if isinstance(due, timedelta):
            options["due_in"] = max(0.0, due.total_seconds())
        elif due is not None:
            options["due_at"] = max(0.0, due.timestamp())
    return options


def options_in(document: str | None) -> JobOptions:
    """Return the options in a task's stored payload. Unknown options and invalid values are ignored."""
    if document is None:
        return NO_OPTIONS
    stored = _find_options(document).options
    if not stored:
        return NO_OPTIONS

    # Every option except `sensitive` is a positive number, and `max_attempts` is a whole one.
    options = {
        name: value
        for name, value in stored.items()
        if name in JobOptions._fields and type(value) in {int, float} and 0 < value < _MAX_OPTION_VALUE
    }
    if type(options.get("max_attempts")) is not int:
        options.pop("max_attempts", None)
    sensitive = stored.get("sensitive")
    options["sensitive"] = tuple(map(str, sensitive)) if isinstance(sensitive, list) else ()
    return JobOptions(**options)


def max_attempts_entry(document: str) -> dict[str, int]:
    """
    Return the `max_attempts` that `using()` set for this job, as a dict to merge into the record of a failed attempt.

    It is copied there because job lists read a job's errors, but never its payload.
    """
    limit = options_in(document).max_attempts
    return {} if limit is None else {"max_attempts": limit}


def without_expiry(document: str) -> str:
    """
    Return a stored payload without the job's expiry.

    The options that only say from when `expires` counts are dropped too. The others are kept.
    """
    member = _find_options(document)
    if "expires" not in member.options:
        return document
    dropped = {"expires", "due_in", "due_at", "waits_behind", "expires_from"}
    options = {name: value for name, value in member.options.items() if name not in dropped}
    return member.replaced(document, options)


def with_job_options(document: str, **options: float | None) -> str:
    """Return a stored payload with these `JobOptions` added. None removes an option."""
    member = _find_options(document)
    changed = member.options | options
    return member.replaced(document, {name: value for name, value in changed.items() if value is not None})


def with_delay(document: str, delay: timedelta) -> str:
    """
    Return the payload with its expiry, if it has one, counted from `delay` after the enqueue.

    Debouncing uses this, because it postpones a job. A payload without an expiry does not store its due time.
    """
    member = _find_options(document)
    if "expires" not in member.options:
        return document
    return member.replaced(document, {"due_in": delay.total_seconds(), **member.options})


class _OptionsMember(NamedTuple):
    """The "options" member with its comma, as a slice of a payload. The slice is empty if there are no options."""

    options: dict[str, Any]
    start: int
    end: int

    def replaced(self, document: str, options: Mapping[str, Any]) -> str:
        """Return the payload with `options` in place of this member."""
        return document[: self.start] + _encode_options(options) + document[self.end :]


def _encode_options(options: Mapping[str, Any]) -> str:
    return f"{_OPTIONS}{_encode(options)}," if options else ""


def _find_options(document: str) -> _OptionsMember:
    """Return a payload's options and their place. Missing or unreadable ones give an empty slice where they belong."""
    # The options follow the slot, whose timestamp has no comma, or else the opening brace.
    start = document.find(",") + 1 if document.startswith(_SLOT) else 1
    options, end = _member_at(document, start, _OPTIONS)
    # The body always follows the options, so a payload without a comma here is damaged.
    if isinstance(options, dict) and document.startswith(",", end):
        return _OptionsMember(options, start, end + 1)
    return _OptionsMember({}, start, start)


def _member_at(document: str, start: int, key: str) -> tuple[Any, int]:
    """Return the value and the end index of the member that begins with `key` at `start`, or else (None, start)."""
    if not document.startswith(key, start):
        return None, start
    try:
        return _decode(document, start + len(key))  # This parses one value, and ignores the text after it.
    except (ValueError, RecursionError):
        return None, start


# --- chain, context and trace ---------------------------------------------------------------------


def has_chain(document: str) -> bool:
    """Return whether a task's stored payload belongs to a link of a chain."""
    if document.startswith(PLAIN_PREFIX):  # a shortcut for most jobs
        return False
    return document.startswith(_CHAIN, _find_options(document).end)


def chain_member(document: str) -> Any:
    """Return the decoded "chain" member, or None if it is missing or is not JSON."""
    chain, _ = _member_at(document, _find_options(document).end, _CHAIN)
    return chain


def context_in(document: str) -> dict[str, Any]:
    """Return the context in a stored payload, by middleware name. Raises InvalidPayload if it is malformed."""
    if _CONTEXT not in document:
        return {}
    # Parse the whole document, because an argument may have a key of the same name.
    members = decode_value(document)
    context = members.get("context", {}) if isinstance(members, dict) else None
    if not isinstance(context, dict):
        raise InvalidPayload("The stored middleware context is malformed: expected a JSON object.")
    return context


def headers_in(document: str) -> dict[str, str]:
    """Return the tracing headers in a stored payload, or an empty dict if they are missing or unreadable."""
    # `_TRACE` cannot match inside a string, where the quotes would be escaped.
    headers, end = _member_at(document, document.rfind(_TRACE), _TRACE)
    # Accept only the last key of the outermost object. An argument may have a key of the same name.
    if not isinstance(headers, dict) or document[end:] != "}":
        return {}
    return {name: value for name, value in headers.items() if isinstance(value, str)}


def storable_headers(headers: Mapping[str, str]) -> dict[str, str]:
    """Return the tracing headers that can be stored: those in printable ASCII that fit within the size limit."""
    storable: dict[str, str] = {}
    remaining_characters = MAX_HEADER_CHARACTERS
    for name, value in headers.items():
        is_text = all(isinstance(text, str) and text.isascii() and text.isprintable() for text in (name, value))
        if is_text and len(name) + len(value) <= remaining_characters:
            storable[name] = value
            remaining_characters -= len(name) + len(value)
    return storable


# --- the id that an event's publisher gave --------------------------------------------------------


def with_external_id(body: str, id: str) -> str:
    """Return an event's body followed by the id, unless that is empty."""
    if not id:
        return body
    unclosed_body = body[:-1]
    return f"{unclosed_body},{_EXTERNAL_ID}:{json.dumps(id, ensure_ascii=False)}}}"


def external_id_in(document: str) -> str:
    """Return the id in an event's stored payload, or "" if it is missing or unreadable."""
    try:
        # Parse the whole document, because the event's own payload may have a key of the same name.
        members = decode_value(document) if _EXTERNAL_ID in document else None
    except InvalidPayload:
        return ""
    id = members.get("external_id") if isinstance(members, dict) else None
    return id if isinstance(id, str) else ""


# --- the job that "Run again" has enqueued --------------------------------------------------------

# The payload of such a job has the option "rerun": {"options":{"rerun":{"original":9,"at":1767258000.0,"first":7}},...
_RERUN: Final = "rerun"
EVENT_RERUN_PREFIX: Final = f'{{{_OPTIONS}{{"{_RERUN}":'  # The job of an event has no slot and no other option.
FIRST_JOB_PATTERN: Final = f'"{_RERUN}":[{{][^}}]*"first":([0-9]+)'  # Lets a statement find `StoredRerun.first`.


class StoredRerun(NamedTuple):
    """
    Which finished job an operator has run again, and when, in seconds since 1970 by the database's clock.

    If job 7 was run again as job 9, and job 9 is run again now, then `original` is 9 and `first` is 7.
    """

    original: int
    at: float
    first: int


def as_rerun(document: str, rerun: StoredRerun) -> str:
    """Return the payload with the option "rerun", which records the job that it runs again."""
    member = _find_options(document)
    return member.replaced(document, member.options | {_RERUN: rerun._asdict()})


def rerun_in(document: str) -> StoredRerun | None:
    """Return which job this one runs again, or None if the payload has no valid option "rerun"."""
    match _find_options(document).options.get(_RERUN):
        case {"original": int(original), "at": float(at), "first": int(first)}:
            return StoredRerun(original, at, first)
    return None


# --- the job of an `on_failure` task --------------------------------------------------------------

FAILURE: Final = "failure"


class StoredFailure(NamedTuple):
    """Which job has ended without success, and why."""

    id: int
    path: str
    reason: str
    exception: str
    traceback: str


def failure_in(document: str) -> StoredFailure | None:
    """Return the failure for which a job was enqueued, or None."""
    failure = _find_options(document).options.get(FAILURE)
    if not failure:
        return None
    return StoredFailure(*(failure[name] for name in StoredFailure._fields))


def on_failure_payload(document: str, options: Mapping[str, Any]) -> str:
    """
    Return the payload of an `on_failure` job: these options, and the arguments, context and trace of the job that failed.

    A damaged payload must not keep its job from ending. The new one then has `"args":null`, so that its job fails as
    unreadable too.
    """
    try:
        members = json.loads(document)
        call_members = {
            name: members[name] for name in ("args", "kwargs", "types", "context", "trace") if name in members
        }
        body = json.dumps({"args": None} | call_members, separators=(",", ":"), ensure_ascii=False)
    except (ValueError, TypeError, RecursionError):
        body = '{"args":null}'
    # json.loads() may have turned an escape into half of a surrogate pair, which UTF-8 cannot store. Escape it again.
    body = body.encode(errors="backslashreplace").decode()
    return Document(options=options).around(body)
