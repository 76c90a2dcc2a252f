"""
Encode and decode a job's arguments and return value as JSON.

An accepted value decodes to what was passed in, on every PostgreSQL version and with or without orjson. Other values are
rejected before any SQL, because an error in PostgreSQL would abort the caller's transaction. As in Django's own backends,
other sequences become lists and other mappings become dicts.

Arguments, results and event payloads may also contain typed values (`typed_values.py`), which are stored as text and
listed beside the data, and UTF-8 bytes, which become strings. `encode_value` accepts only plain JSON.

A value is measured first, because encoding a huge one can use up the memory, and orjson then crashes the process. The
fast path then encodes, decodes and compares, all in C. Only if the result differs does `normalize.py` convert the value
in Python, or find the invalid part.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from importlib import import_module
from importlib.util import find_spec
from typing import Any, Final, NamedTuple

from django_pgbus.conf import get_settings
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.formats.normalize import least_size, to_json_types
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

# A value that may be within this many bytes of the limit is still encoded, so that its error can give the exact size.
_MARGIN_BYTES: Final = 2 * 1024 * 1024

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


def size_limit() -> int:
    """Return the most bytes that a value may take as JSON in this context."""
    return get_settings().MAX_PAYLOAD_BYTES if _is_limited.get() else sys.maxsize


def far_too_large(takes: str, path: str, culprit: str = "") -> InvalidPayload:
    """Return the error for a value that is refused without being encoded, so that its exact size is unknown."""
    return InvalidPayload(
        f"{takes} more than the {size_limit():,} bytes that PGBUS['MAX_PAYLOAD_BYTES'] allows{culprit}. "
        "Store the data and pass its key.",
        path=path,
    )


def encode(args: Sequence[Any], kwargs: Mapping[str, Any]) -> str:
    """Return the arguments as JSON, or raise InvalidPayload naming the argument that cannot be stored."""
    return prepare(args, kwargs).text


def prepare(args: Sequence[Any], kwargs: Mapping[str, Any]) -> Payload:
    """Return the arguments as a `Payload`, or raise InvalidPayload naming the argument that cannot be stored."""
    positional = list(args)
    document = {"args": positional, "kwargs": kwargs}
    limit = size_limit()
    enough = limit + _MARGIN_BYTES
    try:  # Measuring the document instead of its two parts would take three times as long for a typical call.
        size = least_size(positional, enough, 1) if positional else 0
        size += least_size(kwargs, enough, 1) if kwargs else 0
    except _JSON_ERRORS:
        return _prepare_slowly(document)
    if size > enough:
        path = _largest_argument(document, enough)
        raise far_too_large("The arguments take", path, f", most of it {path}")
    if (fast := _fast(document)) is None:
        return _prepare_slowly(document)
    raw, decoded = fast
    if len(raw) > limit:
        raise _too_large("The arguments take", raw, decoded)
    return Payload(raw.decode(), decoded["args"], decoded["kwargs"])


def _prepare_slowly(document: dict[str, Any]) -> Payload:
    types: list[Any] = []
    plain = {name: to_json_types(part, name, types) for name, part in document.items()}
    if types:
        plain[TYPES] = _bounded(types, "The arguments take", "")
    raw, decoded = _round_trip(plain)
    if len(raw) > size_limit():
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
    limit = size_limit()
    if fast := _measured(value, limit, takes, name):
        raw = fast[0]
    else:
        types: list[Any] = []
        raw, _ = _round_trip(to_json_types(value, name, types, root))
        if types:
            raw += separator.encode() + _round_trip(_bounded(types, takes, name))[0]
    if len(raw) > limit:
        raise _too_large(takes, raw, {}, name)
    return raw.decode()


def encode_value(value: Any, name: str, takes: str) -> str:
    """
    Return a value as JSON, or raise InvalidPayload naming the part that cannot be stored.

    `name` is the value's name in that error. `takes` starts the message about its size, as in "The properties take".
    """
    limit = size_limit()
    raw, _ = _measured(value, limit, takes, name) or _round_trip(to_json_types(value, name))
    if len(raw) > limit:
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
    if sum(len(step) for entry in types for step in entry[0] if isinstance(step, str)) > size_limit():
        raise far_too_large(takes, name, f", counting the paths of {len(types):,} typed values")
    return types


def _measured(value: Any, limit: int, takes: str, name: str) -> tuple[bytes, Any] | None:
    """Do as `_fast`, but first raise InvalidPayload if the value is far over `limit`."""
    enough = limit + _MARGIN_BYTES
    try:
        size = least_size(value, enough)
    except _JSON_ERRORS:
        return None
    if size > enough:
        raise far_too_large(takes, name)
    return _fast(value)


def _fast(value: Any) -> tuple[bytes, Any] | None:
    """Return a measured value's JSON and its decoded value, or None if it must go through `to_json_types` first."""
    try:
        raw, decoded = _through_orjson(value) or _through_json(value)
        # PostgreSQL cannot store NUL (\u0000). A literal backslash followed by "u0000" also fails this test, but the slow
        # path, `to_json_types`, then accepts it. `find()` is quicker than `in`.
        if decoded == value and raw.find(b"\\u0000") < 0:
            return raw, decoded
    except _JSON_ERRORS:
        pass
    return None


def _largest_argument(document: dict[str, Any], enough: int) -> str:
    sizes = {}
    for path, argument in _arguments(document):
        with suppress(*_JSON_ERRORS):  # Another argument may be invalid in some other way.
            sizes[path] = least_size(argument, enough)
    return max(sizes, key=lambda path: sizes[path], default="")


def _arguments(document: dict[str, Any]) -> Iterator[tuple[str, Any]]:
    """Yield the path and the value of each argument."""
    for index, argument in enumerate(document.get("args", ())):
        yield f"args[{index}]", argument
    for name, argument in document.get("kwargs", {}).items():
        yield f"kwargs[{short_repr(name)}]", argument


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
    sizes = {path: _size(argument) for path, argument in _arguments(document)}
    path = max(sizes, key=lambda name: sizes[name], default=name)
    return InvalidPayload(
        f"{what} {len(raw):,} bytes as JSON{f', most of it {path} ({sizes[path]:,})' if sizes else ''}; "
        f"PGBUS['MAX_PAYLOAD_BYTES'] allows {get_settings().MAX_PAYLOAD_BYTES:,}. Store the data and pass its key.",
        path=path,
    )


def _size(part: Any) -> int:
    return len(_encode(part).encode())
