"""
Convert between a kombu message and a job's payload.

    {"args":[1],"kwargs":{},"celery":{"headers":{},"properties":{},"content-type":"application/json","embed":{}}}

`embed` is the canvas. A body that is not storable JSON is kept in Base64 as "body" instead, with empty arguments. Only
`decode()` deserialises it, and only a worker may call that. "canvas" then has the ids that `canvases.py` needs.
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

from django_pgbus.formats import payload as arguments

SHARED_TYPES: Final = ("datetime", "date", "time", "decimal", "uuid")  # pgbus stores these of kombu's types itself
# A body may be this many times MAX_PAYLOAD_BYTES and still fit. kombu writes up to six bytes for one that is stored, and
# the arguments and the canvas each have the whole limit.
MAX_BODY_RATIO: Final = 16
HIDDEN_REPRS: Final = {"argsrepr": "(...)", "kwargsrepr": "{...}"}
# A function that says, given a message's headers, whether the worker itself is passing that message on.
passes_on: Final[ContextVar[Callable[[dict[str, Any]], bool] | None]] = ContextVar("pgbus_passes_on", default=None)


class Message(NamedTuple):
    """A decoded task message."""

    args: Any
    kwargs: dict[str, Any]
    embed: dict[str, Any]
    headers: dict[str, Any]
    properties: dict[str, Any]


def encode(message: dict[str, Any]) -> str:
    """Return the payload for a task message. Raises InvalidPayload if it cannot be stored."""
    is_passed_on = passes_on.get()
    # No caller could handle the error, and the work that has produced the arguments is already done.
    with arguments.any_size() if is_passed_on and is_passed_on(message["headers"]) else nullcontext():
        return _encode(message)


def _encode(message: dict[str, Any]) -> str:
    kept = json.loads(typed_json.dumps({key: value for key, value in message.items() if key != "body"}))
    for name in {"argsrepr", "kwargsrepr"} & kept["headers"].keys():
        if isinstance(text := kept["headers"][name], str):  # Celery's reprs keep characters that PostgreSQL refuses.
            kept["headers"][name] = text.encode(errors="backslashreplace").decode().replace("\0", r"\x00")
    if message["content-type"] == "application/json":
        with suppress(ValueError, TypeError):  # The body has a value such as NaN, or fits only when it is compressed.
            args, kwargs, embed = json.loads(_bounded(_body(message)), object_hook=_shared_type)
            return _stored(args, kwargs, kept | {"embed": json.loads(typed_json.dumps(embed))})
    return _stored([], {}, kept | {"body": base64.b64encode(str_to_bytes(_bounded(message["body"]))).decode()})


def envelope(payload: str) -> dict[str, Any]:
    """Return the "celery" member as plain JSON. This runs none of the project's code."""
    return dict(json.loads(payload).get("celery", {}))


def task_id(payload: str) -> str:
    """Return the message's Celery id as text."""
    return id_text(envelope(payload)["headers"]["id"])


def id_text(found: Any) -> str:
    """Return a stored id as text. The sender may have given a UUID, which is stored with its type."""
    return str(_shared_type(found) if isinstance(found, dict) else found)


def decode(payload: str, accept: Any) -> Message:
    """Return the stored message. Raises kombu's ContentDisallowed if `accept`, Celery's `accept_content`, forbids it."""
    document = json.loads(payload)
    kept = dict(document.get("celery", {}))
    if "body" in kept:
        body = _body(kept | {"body": base64.b64decode(kept["body"])})
    else:  # The project may have registered its own decoder for JSON.
        body = typed_json.dumps([*arguments.arguments_in(document), kept["embed"]])
    accept = serialization.prepare_accept_content(accept)
    args, kwargs, embed = serialization.loads(body, kept["content-type"], kept["content-encoding"], accept=accept)
    options = [kept["headers"], kept["properties"]]
    return Message(
        args, kwargs, embed or {}, *(typed_json.loads(json.dumps(options)) if "__type__" in payload else options)
    )


def with_arguments(payload: str, sent: Message) -> str:
    """Return the payload with the arguments of its Base64 body filled in. Raises InvalidPayload if they cannot be stored."""
    if "body" not in envelope(payload) or any(arguments.decode(payload)):
        return payload
    with arguments.any_size():
        return payload.replace(arguments.encode([], {})[1:-1], arguments.encode(sent.args, sent.kwargs)[1:-1], 1)


def delivery_info(headers: dict[str, Any], properties: dict[str, Any], delivery: int) -> dict[str, Any]:
    """Return Celery's `delivery_info` for a delivery of a job. Each retry is a further delivery, but a new message."""
    return {**properties["delivery_info"], "redelivered": delivery > (headers.get("retries") or 0) + 1}


def time_in(headers: dict[str, Any], name: str) -> datetime | None:
    """Return the time in a header such as "eta", or None."""
    return maybe_make_aware(datetime.fromisoformat(headers[name])) if headers.get(name) else None


def _bounded(body: Any) -> Any:
    """Return a message's body, or raise InvalidPayload if it is too large to be worth decoding or copying."""
    if len(body) > MAX_BODY_RATIO * arguments.size_limit():
        raise arguments.far_too_large("The Celery message takes", "message")
    return body


def _stored(args: Any, kwargs: Any, kept: dict[str, Any]) -> str:
    member = arguments.encode_value(kept, "message", "The Celery message takes")
    return f'{arguments.encode(args, kwargs)[:-1]},"celery":{member}}}'


def _shared_type(found: dict[str, Any]) -> Any:
    return typed_json.object_hook(found) if found.get("__type__") in SHARED_TYPES else found


def _body(message: dict[str, Any]) -> Any:
    method = message["headers"].get("compression")
    return compression.decompress(message["body"], method) if method else message["body"]
