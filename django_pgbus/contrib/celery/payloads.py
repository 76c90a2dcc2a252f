"""
Convert between a kombu message and a job's payload.

    {"args":[1],"kwargs":{},"celery":{"headers":{},"properties":{},"content-type":"application/json","embed":{}}}

`embed` is the canvas. A body that is not storable JSON is kept in Base64 as "body" instead, with empty arguments. Only
`decode()` deserialises it, and only a worker may call that.
"""

from __future__ import annotations

import base64
import json
from typing import Any, Final, NamedTuple

from kombu import compression, serialization
from kombu.utils import json as typed_json
from kombu.utils.encoding import str_to_bytes

from django_pgbus.exceptions import InvalidPayload
from django_pgbus.tasks.payload import encode_value

JSON: Final = "application/json"


class Message(NamedTuple):
    """A decoded task message in Celery's protocol 2."""

    args: Any
    kwargs: dict[str, Any]
    embed: dict[str, Any]
    headers: dict[str, Any]
    properties: dict[str, Any]


def encode(message: dict[str, Any]) -> str:
    """Return the payload for a message that kombu publishes. Raises InvalidPayload if it cannot be stored."""
    kept = json.loads(typed_json.dumps({key: value for key, value in message.items() if key != "body"}))
    if message["content-type"] == JSON:
        args, kwargs, embed = json.loads(_decompressed(message["body"], message["headers"]))
        try:
            return _stored(args, kwargs, kept | {"embed": embed})
        except InvalidPayload:
            pass  # The body has a value such as NaN, or fits only when it is compressed.
    return _stored([], {}, kept | {"body": base64.b64encode(str_to_bytes(message["body"])).decode()})


def envelope(payload: str) -> dict[str, Any]:
    """Return the "celery" member as plain JSON. This runs none of the project's code."""
    return dict(json.loads(payload)["celery"])


def decode(payload: str, accept: Any) -> Message:
    """Return the stored message. Raises kombu's ContentDisallowed if `accept`, Celery's `accept_content`, forbids it."""
    stored = typed_json.loads(payload)
    kept, accept = stored["celery"], serialization.prepare_accept_content(accept)
    if "body" in kept:
        body = _decompressed(base64.b64decode(kept["body"]), kept["headers"])
        args, kwargs, embed = serialization.loads(body, kept["content-type"], kept["content-encoding"], accept=accept)
    else:
        serialization.loads("0", JSON, "utf-8", accept=accept)  # Let kombu decide whether JSON is accepted.
        args, kwargs, embed = stored["args"], stored["kwargs"], kept["embed"]
    return Message(args, kwargs, embed or {}, kept["headers"], kept["properties"])


def _stored(args: Any, kwargs: Any, kept: dict[str, Any]) -> str:
    return encode_value({"args": args, "kwargs": kwargs, "celery": kept}, "message", "The Celery message takes")


def _decompressed(body: Any, headers: dict[str, Any]) -> Any:
    return compression.decompress(body, headers["compression"]) if headers.get("compression") else body
