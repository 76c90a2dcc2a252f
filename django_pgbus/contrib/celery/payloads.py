"""
Convert between a kombu message and a job's payload.

    {"args":[1],"kwargs":{},"celery":{"headers":{},"properties":{},"content-type":"application/json","embed":{}}}

The member "celery" is the envelope. A message's body is (args, kwargs, embed), where `embed` holds the tasks that follow
in its canvas. A body that is not storable JSON is opaque: it is kept in Base64 as "body", in place of "embed", and the
arguments are empty. Only `decode()` deserialises it, and only a worker may call that. "canvas" then has the ids that
`canvases.py` needs.

kombu's JSON (`typed_json`) writes a value such as a UUID as {"__type__": "uuid", "__value__": ...}.
Test: test_sending.py::test_typed_values_are_stored_as_for_any_task
"""

from __future__ import annotations

import base64
import json
from collections.abc import Callable
from contextlib import nullcontext, suppress
from contextvars import ContextVar
from datetime import datetime
from typing import Any, Final, NamedTuple

from celery.utils.time import maybe_make_aware
from kombu import compression, serialization
from kombu.utils import json as typed_json
from kombu.utils.encoding import str_to_bytes

from django_pgbus.storage.formats import payload as arguments

SHARED_TYPES: Final = ("datetime", "date", "time", "decimal", "uuid")  # pgbus stores these of kombu's types itself
# A body may be this many times MAX_PAYLOAD_BYTES and still fit. kombu writes up to six bytes for one that is stored, and
# the arguments and the canvas each have the whole limit.
MAX_BODY_RATIO: Final = 16
HIDDEN_REPRS: Final = {"argsrepr": "(...)", "kwargsrepr": "{...}"}
# A function that is given a message's headers. It exempts the messages that the worker itself passes on, such as a chain's
# next link. No caller could handle the error, and the work that has produced the arguments is already done.
is_exempt_from_size_limit: Final[ContextVar[Callable[[dict[str, Any]], bool] | None]] = ContextVar(
    "pgbus_passes_on", default=None
)


class Message(NamedTuple):
    """A decoded task message."""

    args: Any
    kwargs: dict[str, Any]
    embed: dict[str, Any]
    headers: dict[str, Any]
    properties: dict[str, Any]


def encode(message: dict[str, Any]) -> str:
    """Return the payload for a task message. Raises InvalidPayload if it cannot be stored."""
    is_exempt = is_exempt_from_size_limit.get()
    with arguments.without_size_limit() if is_exempt and is_exempt(message["headers"]) else nullcontext():
        return _encode(message)


def _encode(message: dict[str, Any]) -> str:
    fields = json.loads(typed_json.dumps({key: value for key, value in message.items() if key != "body"}))
    for name in {"argsrepr", "kwargsrepr"} & fields["headers"].keys():
        if isinstance(text := fields["headers"][name], str):  # Celery's reprs keep characters that PostgreSQL refuses.
            fields["headers"][name] = text.encode(errors="backslashreplace").decode().replace("\0", r"\x00")
    if message["content-type"] == "application/json":
        with suppress(ValueError, TypeError):  # The body has a value such as NaN, or fits only when it is compressed.
            args, kwargs, embed = json.loads(
                _checked_body_size(_decompressed_body(message)), object_hook=_decode_shared_type
            )
            return _payload_of(args, kwargs, fields | {"embed": json.loads(typed_json.dumps(embed))})
    opaque_body = base64.b64encode(str_to_bytes(_checked_body_size(message["body"]))).decode()
    return _payload_of([], {}, fields | {"body": opaque_body})


def envelope(payload: str) -> dict[str, Any]:
    """Return the "celery" member as plain JSON. This runs none of the project's code."""
    return dict(json.loads(payload).get("celery", {}))


def task_id(payload: str) -> str:
    """Return the Celery id of a job. Raise LookupError if its payload has no Celery message."""
    return id_text(envelope(payload)["headers"]["id"])


def id_text(stored_id: Any) -> str:
    """Return a stored id as text. The sender may have given a UUID, which is stored with its type."""
    return str(_decode_shared_type(stored_id) if isinstance(stored_id, dict) else stored_id)


def decode(payload: str, accept: Any) -> Message:
    """Return the stored message. Raises kombu's ContentDisallowed if `accept`, Celery's `accept_content`, forbids it."""
    document = json.loads(payload)
    fields = dict(document.get("celery", {}))
    if "body" in fields:
        body = _decompressed_body(fields | {"body": base64.b64decode(fields["body"])})
    else:  # The project may have registered its own decoder for JSON.
        body = typed_json.dumps([*arguments.arguments_in(document), fields["embed"]])
    accept = serialization.prepare_accept_content(accept)
    args, kwargs, embed = serialization.loads(body, fields["content-type"], fields["content-encoding"], accept=accept)
    headers = fields["headers"]
    properties = fields["properties"]
    if "__type__" in payload:
        headers, properties = typed_json.loads(json.dumps([headers, properties]))
    return Message(args, kwargs, embed or {}, headers, properties)


def with_arguments(payload: str, message: Message) -> str:
    """Return the payload with the arguments of its Base64 body filled in. Raises InvalidPayload if they cannot be stored."""
    if "body" not in envelope(payload) or any(arguments.decode(payload)):
        return payload  # The body is not opaque, or the arguments have been filled in before.
    with arguments.without_size_limit():
        # Without its braces, each text is the part `"args":[...],"kwargs":{...}` of a payload.
        empty_arguments = arguments.encode([], {})[1:-1]
        decoded_arguments = arguments.encode(message.args, message.kwargs)[1:-1]
        return payload.replace(empty_arguments, decoded_arguments, 1)


def delivery_info(headers: dict[str, Any], properties: dict[str, Any], delivery: int) -> dict[str, Any]:
    """Return Celery's `delivery_info` for a delivery of a job. Each retry is a further delivery, but a new message."""
    return {**properties["delivery_info"], "redelivered": delivery > (headers.get("retries") or 0) + 1}


def time_in(headers: dict[str, Any], name: str) -> datetime | None:
    """Return the time in a header such as "eta", or None."""
    return maybe_make_aware(datetime.fromisoformat(headers[name])) if headers.get(name) else None


def _checked_body_size(body: Any) -> Any:
    """Return a message's body, or raise InvalidPayload if it is too large to be worth decoding or copying."""
    if len(body) > MAX_BODY_RATIO * arguments.size_limit():
        raise arguments.far_too_large("The Celery message takes", "message")
    return body


def _payload_of(args: Any, kwargs: Any, fields: dict[str, Any]) -> str:
    envelope_text = arguments.encode_value(fields, "message", "The Celery message takes")
    return f'{arguments.encode(args, kwargs)[:-1]},"celery":{envelope_text}}}'


def _decode_shared_type(value: dict[str, Any]) -> Any:
    return typed_json.object_hook(value) if value.get("__type__") in SHARED_TYPES else value


def _decompressed_body(message: dict[str, Any]) -> Any:
    method = message["headers"].get("compression")
    return compression.decompress(message["body"], method) if method else message["body"]
