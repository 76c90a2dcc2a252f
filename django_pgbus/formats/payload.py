"""
Encode and decode a job's arguments and return value as JSON.

An accepted value decodes to what was passed in, on every PostgreSQL version and with or without orjson. Other values are
rejected before any SQL, because an error in PostgreSQL would abort the caller's transaction. As in Django's own backends,
other sequences become lists and other mappings become dicts.

Arguments, results and event payloads may also contain typed values (`typed_values.py`), which are stored as text and
listed beside the data, and UTF-8 bytes, which become strings. `encode_value` accepts only plain JSON.

The fast path encodes, decodes and compares, all in C. Only if the result differs does `normalize.py` walk the value in
Python, to convert it or to find the invalid part.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from importlib import import_module
from importlib.util import find_spec
from typing import Any, Final, NamedTuple

from django_pgbus.conf import get_settings
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.formats.normalize import MAX_DEPTH, deeper_than, to_json_types
from django_pgbus.formats.typed_values import TYPES, restore
from django_pgbus.reprs import short_repr

orjson: Any = import_module("orjson") if find_spec("orjson") else None
_STRICT = orjson and (
    orjson.OPT_PASSTHROUGH_DATACLASS | orjson.OPT_PASSTHROUGH_DATETIME | orjson.OPT_PASSTHROUGH_SUBCLASS
)

_encode = json.JSONEncoder(ensure_ascii=False, allow_nan=False, check_circular=False, separators=(",", ":")).encode
_decode = json.JSONDecoder().raw_decode

# The errors that a JSON library raises for an invalid value. `to_json_types` then finds the exact cause.
_JSON_ERRORS = (TypeError, ValueError, OverflowError, RecursionError)

# A return value and its list of types (which marks values such as UUIDs and dates) are passed around as one string,
# joined by this separator. The archive has a column for each. The JSON that is written here never contains a raw
# newline.
RESULT_SEPARATOR: Final = "\n"

_is_limited: Final = ContextVar("pgbus_payload_is_limited", default=True)


class Payload(NamedTuple):
    """A job's arguments, both as JSON and as the worker will decode them."""

    text: str
    args: list[Any]
    kwargs: dict[str, Any]


@contextmanager
def any_size() -> Iterator[None]:
    """Do not apply MAX_PAYLOAD_BYTES to what the block encodes."""
    token = _is_limited.set(False)
    try:
        yield
    finally:
        _is_limited.reset(token)


def encode(args: Sequence[Any], kwargs: Mapping[str, Any]) -> str:
    """Return the arguments as JSON, or raise InvalidPayload naming the argument that cannot be stored."""
    return prepare(args, kwargs).text


def prepare(args: Sequence[Any], kwargs: Mapping[str, Any]) -> Payload:
    """Return the arguments as a `Payload`, or raise InvalidPayload naming the argument that cannot be stored."""
    document = {"args": list(args), "kwargs": kwargs}
    if (fast := _fast(document)) is None:
        return _prepare_slowly(document)
    raw, decoded = fast
    if len(raw) > get_settings().MAX_PAYLOAD_BYTES and _is_limited.get():
        raise _too_large("The arguments take", raw, decoded)
    return Payload(raw.decode(), decoded["args"], decoded["kwargs"])


def _prepare_slowly(document: dict[str, Any]) -> Payload:
    types: list[Any] = []
    plain = {name: to_json_types(part, name, types) for name, part in document.items()}
    if types:
        plain[TYPES] = _bounded(types, "The arguments take", "")
    raw, decoded = _round_trip(plain)
    if len(raw) > get_settings().MAX_PAYLOAD_BYTES and _is_limited.get():
        raise _too_large("The arguments take", raw, decoded)
    restore(decoded, types)
    return Payload(raw.decode(), decoded["args"], decoded["kwargs"])


def decode(text: str, *, typed: bool = True) -> tuple[list[Any], dict[str, Any]]:
    """
    Return the stored (args, kwargs). Raises InvalidPayload if they cannot be decoded.

    With `typed=False`, values such as UUIDs and dates stay the strings that they are stored as, so the result can be
    shown as JSON.
    """
    return arguments_in(decode_value(text), typed=typed)


def arguments_in(document: Any, *, typed: bool = True) -> tuple[list[Any], dict[str, Any]]:
    """Do as `decode` for a payload that is already parsed. This changes `document`."""
    if isinstance(document, dict):  # A `match` statement would take three times as long.
        if TYPES in document and typed:
            restore(document, document[TYPES])
        args, kwargs = document.get("args"), document.get("kwargs")
        if isinstance(args, list) and isinstance(kwargs, dict):
            return args, kwargs
    raise InvalidPayload('The stored arguments do not have the shape {"args": [...], "kwargs": {...}}.')


def decode_leniently(text: str) -> tuple[list[Any], dict[str, Any]]:
    """
    Like `decode`, but leave values such as UUIDs and dates as strings if they cannot be restored.

    Never use this to call a task.
    """
    try:
        return decode(text)
    except InvalidPayload:
        return decode(text, typed=False)


def decode_value(text: str) -> Any:
    """Decode a stored JSON value. Raises InvalidPayload if it is not valid JSON."""
    try:
        return _read(text)
    except _JSON_ERRORS as error:
        # `from None`: a JSONDecodeError carries the whole document, secrets included.
        raise InvalidPayload(f"The stored arguments cannot be read: {error}.") from None


def encode_result(value: Any) -> str:
    """
    Return a task's return value as JSON, or raise InvalidPayload naming the part that cannot be stored.

    If it contains values that JSON has no type for, such as dates, RESULT_SEPARATOR and a list of their types follow.
    """
    if value is None:  # the common case
        return "null"
    return encode_typed(value, "result", "The return value takes", RESULT_SEPARATOR)


def encode_typed(value: Any, name: str, takes: str, separator: str, root: str | None = None) -> str:
    """
    Like `encode_value`, but also accept values that JSON has no type for, such as UUIDs and dates.

    If there are any, append `separator` and a JSON list of their paths and types, which start with `root` or `name`.
    """
    if fast := _fast(value):
        raw = fast[0]
    else:
        types: list[Any] = []
        raw, _ = _round_trip(to_json_types(value, name, types, root))
        if types:
            raw += separator.encode() + _round_trip(_bounded(types, takes, name))[0]
    if len(raw) > get_settings().MAX_PAYLOAD_BYTES and _is_limited.get():
        raise _too_large(takes, raw, {}, name)
    return raw.decode()


def encode_value(value: Any, name: str, takes: str) -> str:
    """
    Return a value as JSON, or raise InvalidPayload naming the part that cannot be stored.

    `name` is the value's name in that error. `takes` starts the message about its size, as in "The properties take".
    """
    raw, _ = _fast(value) or _round_trip(to_json_types(value, name))
    if len(raw) > get_settings().MAX_PAYLOAD_BYTES and _is_limited.get():
        raise _too_large(takes, raw, {}, name)
    return raw.decode()


def decode_result(text: str | None) -> Any:
    """
    Return the value that `encode_result` stored, or None if it is missing or cannot be decoded.

    Values such as UUIDs and dates stay strings if they cannot be restored.
    """
    if text is None:
        return None
    try:
        return _read(text)
    except _JSON_ERRORS:
        plain, _, types = text.rpartition(RESULT_SEPARATOR)
    try:
        document = {"result": _read(plain)}
    except _JSON_ERRORS:
        return None
    try:
        restore(document, _read(types))
    except _JSON_ERRORS:  # InvalidPayload is a ValueError.
        return _read(plain)
    return document["result"]


def _bounded(types: list[Any], takes: str, name: str) -> list[Any]:
    """
    Raise InvalidPayload if the list that records the path and type of each UUID, date or similar value is too large.

    Check this before encoding the list: each path repeats its dict keys, so the list can be far larger than the data.
    """
    limit = get_settings().MAX_PAYLOAD_BYTES
    if sum(len(step) for entry in types for step in entry[0] if isinstance(step, str)) > limit and _is_limited.get():
        raise InvalidPayload(
            f"{takes} more than the {limit:,} bytes that PGBUS['MAX_PAYLOAD_BYTES'] allows, counting the paths of "
            f"{len(types):,} typed values. Store the data and pass its key.",
            path=name,
        )
    return types


def _fast(value: Any) -> tuple[bytes, Any] | None:
    """Return the JSON and its decoded value, or None if the value must go through `to_json_types` first."""
    try:
        raw, decoded = _through_orjson(value) or _through_json(value)
        # PostgreSQL cannot store NUL (\u0000). A literal backslash followed by "u0000" also fails this test, but the slow
        # path, `to_json_types`, then accepts it.
        if decoded == value and b"\\u0000" not in raw:
            brackets = raw.count(b"[") + raw.count(b"{")
            if brackets <= MAX_DEPTH or not deeper_than(MAX_DEPTH, value):
                return raw, decoded
    except _JSON_ERRORS:
        pass
    return None


def _round_trip(plain: Any) -> tuple[bytes, Any]:
    return _through_orjson(plain) or _through_json(plain)


def _through_orjson(value: Any) -> tuple[bytes, Any] | None:
    if orjson is None:
        return None
    try:
        raw = orjson.dumps(value, option=_STRICT)
    except TypeError:  # Raised for integers over 64 bits, keys of a str subclass, and non-JSON types.
        return None
    return raw, orjson.loads(raw)


def _through_json(value: Any) -> tuple[bytes, Any]:
    text = _encode(value)
    return text.encode(), _decode(text)[0]


def _read(text: str) -> Any:
    if orjson is not None:
        try:
            value = orjson.loads(text)
            # orjson silently decodes large integers as floats. Trust the value only if it encodes to the same JSON.
            if orjson.dumps(value) == text.encode():
                return value
        except (TypeError, ValueError):
            pass
    return json.loads(text)


def _too_large(what: str, raw: bytes, document: dict[str, Any], name: str = "") -> InvalidPayload:
    sizes = {f"args[{index}]": _size(part) for index, part in enumerate(document.get("args", ()))}
    sizes |= {f"kwargs[{short_repr(name)}]": _size(part) for name, part in document.get("kwargs", {}).items()}
    path = max(sizes, key=lambda name: sizes[name], default=name)
    return InvalidPayload(
        f"{what} {len(raw):,} bytes as JSON{f', most of it {path} ({sizes[path]:,})' if sizes else ''}; "
        f"PGBUS['MAX_PAYLOAD_BYTES'] allows {get_settings().MAX_PAYLOAD_BYTES:,}. Store the data and pass its key.",
        path=path,
    )


def _size(part: Any) -> int:
    return len(_encode(part).encode())
