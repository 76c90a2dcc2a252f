"""
The format of the messages that relays send and inboxes receive. Any program may produce it.

The header `Nats-Msg-Id` holds the message's id, and `traceparent`, `tracestate` and `baggage` its trace. The body is one
JSON object in UTF-8, with exactly one of the members "task", "topic" and "stream":

    {"task": "shop.tasks.ship", "args": [7], "kwargs": {}}
    {"topic": "orders.placed", "payload": {"order": 7}, "headers": {}}
    {"stream": "ledger", "payload": {"amount": "12.50"}}

All other members are optional, null means that a member is absent, and unknown members are ignored.

- Jobs: "queue", "priority", "max_attempts", "timeout" (seconds), "run_after" and "expires_at" (ISO 8601 with an offset).
- Jobs and events: "types" (see `storage/formats/typed_values.py`) and "context" (middleware context by middleware name).

Parsing imports no task and runs no SQL. Its errors never quote arguments or payloads, which may be sensitive.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Any, Final, NamedTuple, NoReturn

from django_pgbus.compat import InvalidTask
from django_pgbus.conf import get_settings
from django_pgbus.events.topics import check_topic
from django_pgbus.exceptions import InvalidPayload, PgbusError
from django_pgbus.storage.formats import normalize
from django_pgbus.storage.formats.document import storable_headers
from django_pgbus.storage.formats.typed_values import TYPES, restore
from django_pgbus.streams.stream import check_stream_name
from django_pgbus.tasks import policy

TRACE_HEADERS: Final = ("traceparent", "tracestate", "baggage")
MAX_ID_LENGTH: Final = 400
OWN_ID_PREFIX: Final = "(inbox) "  # starts the ids that an inbox makes up, so no sender may use it
MAX_TASK_PATH_LENGTH: Final = 500
# A body may exceed MAX_PAYLOAD_BYTES by this much, for its names, options and middleware context.
MAX_OVERHEAD_BYTES: Final = 65_536
MAX_DEPTH: Final = normalize.MAX_DEPTH + 2  # The body adds levels around a payload and around middleware context.

_KINDS: Final = ("task", "topic", "stream")
_CALL_MEMBERS: Final = frozenset({"task", "args", "kwargs", TYPES})
# Times outside this range overflow when they are converted to another time zone.
_EARLIEST: Final = datetime(1, 1, 3, tzinfo=UTC)
_LATEST: Final = datetime(9999, 12, 30, tzinfo=UTC)
# `Task.using()` accepts an `expires` within this range, in seconds.
_MIN_EXPIRES: Final = 1e-6
_MAX_EXPIRES: Final = 1e9 - 1


class InvalidMessage(PgbusError, ValueError):
    """A message from a broker does not have the documented format."""


class JobMessage(NamedTuple):
    """A request to enqueue a job. An option that is None leaves the receiving task's own value in place."""

    task: str
    args: list[Any]
    kwargs: dict[str, Any]
    context: dict[str, Any]
    queue: str | None = None
    priority: int | None = None
    run_after: datetime | None = None
    max_attempts: int | None = None
    timeout: float | None = None
    expires_at: datetime | None = None

    def using(self, now: datetime) -> dict[str, Any]:
        """Return the arguments of `Task.using()` for an enqueue at `now`. A job that arrives too late expires at once."""
        expires = None
        if self.expires_at is not None:
            due_at = max(now, self.run_after or now)
            remaining = (self.expires_at - due_at).total_seconds()
            expires = min(max(remaining, _MIN_EXPIRES), _MAX_EXPIRES)
        options = {
            "queue_name": self.queue,
            "priority": self.priority,
            "run_after": self.run_after,
            "max_attempts": self.max_attempts,
            "timeout": self.timeout,
            "expires": expires,
        }
        return {name: value for name, value in options.items() if value is not None}


class EventMessage(NamedTuple):
    """A body with the member "topic". `context` is the middleware context, by middleware name."""

    topic: str
    payload: Any
    headers: dict[str, Any]
    context: dict[str, Any]


class EntryMessage(NamedTuple):
    """A body with the member "stream". Its payload is plain JSON, because "types" does not apply to it."""

    stream: str
    payload: Any


ParsedMessage = JobMessage | EventMessage | EntryMessage


# --- building -------------------------------------------------------------------------------------


def message_id(origin: str, stream: str, group: str, position: int, microseconds: int) -> str:
    """
    Return the id under which a relay sends an entry, however often it does so.

    The time of the append is included because a restore or failover can issue a position again. The group is included
    so that the broker does not take the messages of two relays of one stream for duplicates.
    """
    return f"{origin}/{stream}/{group}/{position}/{microseconds}"


def entry_body(stream: str, payload: str) -> bytes:
    """Return the body that appends `payload`, a JSON text, to a stream. A valid stream name needs no escaping."""
    return f'{{"stream":"{stream}","payload":{payload}}}'.encode()


def event_body(topic: str, payload: str) -> bytes:
    """Return the body that publishes `payload`, a JSON text, as an event."""
    return f'{{"topic":{json.dumps(topic)},"payload":{payload}}}'.encode()


# --- parsing --------------------------------------------------------------------------------------


def checked_id(value: str | None) -> str:
    """Return a message's id, or raise InvalidMessage if it is missing or cannot be stored."""
    if not value:
        raise InvalidMessage("The message has no id. Send a unique id in the header Nats-Msg-Id.")
    if len(value) > MAX_ID_LENGTH:
        raise InvalidMessage(f"A message id may have {MAX_ID_LENGTH} characters, got {len(value):,}.")
    if not (value.isascii() and value.isprintable()):
        raise InvalidMessage("A message id must consist of printable ASCII characters.")
    if value.startswith(OWN_ID_PREFIX):
        raise InvalidMessage(f"A message id must not start with {OWN_ID_PREFIX!r}, which is reserved.")
    return value


def trace_headers(headers: Mapping[str, str] | None) -> dict[str, str]:
    """Return those of a message's headers that carry its trace and can be stored with a job."""
    if not headers:
        return {}
    return storable_headers({name.lower(): value for name, value in headers.items() if name.lower() in TRACE_HEADERS})


def parse(body: bytes) -> ParsedMessage:
    """
    Return what a message asks for, with typed values restored. Raises InvalidMessage.

    Enqueueing, publishing or appending the result can still raise InvalidPayload, for example for a NUL character.
    """
    document = _document(body)
    kinds = [kind for kind in _KINDS if document.get(kind) is not None]
    if len(kinds) != 1:
        members = " and ".join(f'"{kind}"' for kind in kinds) or "none of them"
        raise InvalidMessage(f'The body must have exactly one of "task", "topic" and "stream", got {members}.')
    if kinds[0] == "task":
        return _job(document)
    if kinds[0] == "stream":
        return EntryMessage(_checked(document, "stream", check_stream_name), document.get("payload"))
    return EventMessage(
        topic=_checked(document, "topic", check_topic),
        payload=_restore_types({"payload": document.get("payload")}, document)["payload"],
        headers=_container(document, "headers", dict),
        context=_container(document, "context", dict),
    )


def checked_task_path(path: object) -> str:
    """Return `path` if it has the form of a task's dotted path. Otherwise raise InvalidTask."""
    if isinstance(path, str) and len(path) <= MAX_TASK_PATH_LENGTH:
        names = path.split(".")
        if len(names) > 1 and all(map(str.isidentifier, names)):
            return path
    raise InvalidTask(
        f'Expected a dotted path of at most {MAX_TASK_PATH_LENGTH} characters, such as "shop.tasks.ship".'
    )


def _reject_constant(name: str) -> NoReturn:
    raise InvalidMessage(f"The body contains {name}, which is not JSON.")


_decode: Final = json.JSONDecoder(parse_constant=_reject_constant).decode


def _document(body: bytes) -> dict[str, Any]:
    if len(body) > (limit := get_settings().MAX_PAYLOAD_BYTES + MAX_OVERHEAD_BYTES):
        raise InvalidMessage(
            f"The body has {len(body):,} bytes; the limit is {limit:,}, which is PGBUS['MAX_PAYLOAD_BYTES'] plus "
            f"{MAX_OVERHEAD_BYTES:,}. Store the data and send its key."
        )
    # Raise outside the `except` blocks: the decoders' errors hold the whole body, and would become the error's context.
    too_deep = f"The body is nested more than {MAX_DEPTH} levels deep."
    try:
        document = _decode(body.decode())
    except InvalidMessage:  # The body has NaN or Infinity. The clause for ValueError would replace this error.
        raise
    except UnicodeDecodeError as error:
        problem = f"The body must be UTF-8, but byte {error.start} is not."
    except json.JSONDecodeError as error:
        problem = f"The body must be JSON, but it cannot be read at character {error.pos}."
    except ValueError:
        problem = "The body contains an integer with too many digits."
    except RecursionError:
        problem = too_deep
    else:
        if not isinstance(document, dict):
            problem = f"The body must be a JSON object, got {type(document).__name__}."
        # Counting the brackets spares most bodies the walk through all their values.
        elif body.count(b"[") + body.count(b"{") > MAX_DEPTH and normalize.deeper_than(MAX_DEPTH, document):
            problem = too_deep
        else:
            return document
    raise InvalidMessage(problem)


def _job(document: dict[str, Any]) -> JobMessage:
    call = {"args": _container(document, "args", list), "kwargs": _container(document, "kwargs", dict)}
    _restore_types(call, document)
    task = _checked(document, "task", checked_task_path)
    if document.keys() <= _CALL_MEMBERS:  # Most jobs have no options, and skip the checks below.
        return JobMessage(task, call["args"], call["kwargs"], context={})
    return JobMessage(
        task=task,
        args=call["args"],
        kwargs=call["kwargs"],
        context=_container(document, "context", dict),
        queue=_checked(document, "queue", policy.checked_queue),
        priority=_checked(document, "priority", policy.checked_priority),
        run_after=_checked(document, "run_after", _parse_time),
        max_attempts=_checked(document, "max_attempts", policy.checked_max_attempts),
        timeout=_checked(document, "timeout", policy.checked_timeout),
        expires_at=_checked(document, "expires_at", _parse_time),
    )


def _checked(document: dict[str, Any], name: str, check: Callable[[Any], Any]) -> Any:
    if (value := document.get(name)) is None:
        return None
    try:
        return check(value)
    except (InvalidTask, TypeError, ValueError, OverflowError) as error:
        raise InvalidMessage(f'The member "{name}" is invalid: {error}') from None


def _container(document: dict[str, Any], name: str, kind: type) -> Any:
    if (value := document.get(name)) is None:
        return kind()
    if not isinstance(value, kind):
        expected = "an array" if kind is list else "an object"
        raise InvalidMessage(f'The member "{name}" must be {expected}, got {type(value).__name__}.')
    return value


def _restore_types(data: dict[str, Any], document: dict[str, Any]) -> dict[str, Any]:
    """
    Turn the strings that "types" lists into UUIDs, decimals and so on, in place.

    `data` has only the arguments or the payload, so that no path in "types" can lead to the document's other members.
    """
    if (types := document.get(TYPES)) is not None:
        if not isinstance(types, list):
            raise InvalidMessage(f'The member "{TYPES}" must be an array, got {type(types).__name__}.')
        try:
            restore(data, types)
        except InvalidPayload as error:
            raise InvalidMessage(
                f"The pair {error.path} cannot be applied. Expected a path and a type, such as "
                '[["args", 0], "uuid"], where the path leads to a string that is valid for the type. Correct the '
                "sender. If the sender is pgbus, upgrade django-pgbus and tzdata here and retry the dead letter."
            ) from None
    return data


def _parse_time(value: Any) -> datetime:
    try:
        moment = datetime.fromisoformat(value)
        if moment.tzinfo is not None:
            return min(max(moment, _EARLIEST), _LATEST).astimezone(UTC)
    except (TypeError, ValueError):
        pass
    raise ValueError('Expected an ISO 8601 time with an offset, such as "2030-01-31T09:00:00Z".')
