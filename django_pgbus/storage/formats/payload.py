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

For errors, `name` or `path` says where the value is, as in "kwargs['items']", and `size_error_start` has the first words
of the message for a value that is too large, such as "The arguments take".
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
from django_pgbus.storage.formats.normalize import least_size, to_json_types
from django_pgbus.storage.formats.typed_values import TYPES, restore
from django_pgbus.utils.reprs import short_repr

orjson: Any = import_module("orjson") if find_spec("orjson") else None
# By default, orjson silently converts dataclasses, dates and subclasses, which would then decode to something else.
_NO_CONVERSIONS = orjson and (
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

# A value that is only a little over the limit is still encoded, so that its error can give the exact size.
_MAX_ENCODED_EXCESS_BYTES: Final = 2 * 1024 * 1024

_is_limited: Final = ContextVar("pgbus_payload_is_limited", default=True)

# A value's JSON, and what that decodes to. It is a plain tuple, because every enqueue creates one.
_RoundTrip = tuple[bytes, Any]


class Payload(NamedTuple):
    """A job's arguments, both as JSON and as the worker will decode them."""

    text: str
    args: list[Any]
    kwargs: dict[str, Any]
    names: tuple[str, ...] | None = None  # the keys of `kwargs` and of all dicts in the arguments, if known


@contextmanager
def without_size_limit() -> Iterator[None]:
    """Do not apply MAX_PAYLOAD_BYTES to what the block encodes."""
    token = _is_limited.set(False)
    try:
        yield
    finally:
        _is_limited.reset(token)


def size_limit() -> int:
    """Return the most bytes that a value may take as JSON in this context."""
    return get_settings().MAX_PAYLOAD_BYTES if _is_limited.get() else sys.maxsize


def far_too_large(size_error_start: str, path: str, cause_clause: str = "") -> InvalidPayload:
    """Return the error for a value that is refused without being encoded, so that its exact size is unknown."""
    return InvalidPayload(
        f"{size_error_start} more than the {size_limit():,} bytes that PGBUS['MAX_PAYLOAD_BYTES'] allows{cause_clause}. "
        "Store the data and pass its key.",
        path=path,
    )


def encode(args: Sequence[Any], kwargs: Mapping[str, Any]) -> str:
    """Return the arguments as JSON, or raise InvalidPayload naming the argument that cannot be stored."""
    return prepare(args, kwargs).text


def prepare(args: Sequence[Any], kwargs: Mapping[str, Any], *, with_names: bool = False) -> Payload:
    """
    Return the arguments as a `Payload`, or raise InvalidPayload naming the argument that cannot be stored.

    `with_names` asks for `Payload.names`, which the fast path notes while it measures the arguments.
    """
    names: set[str] | None = set() if with_names else None
    positional = list(args)
    document = {"args": positional, "kwargs": kwargs}
    limit = size_limit()
    max_encoded_bytes = limit + _MAX_ENCODED_EXCESS_BYTES
    # Measure the two parts separately. Measuring the whole document would take three times as long for a typical call.
    try:
        size = least_size(positional, max_encoded_bytes, names) if positional else 0
        size += least_size(kwargs, max_encoded_bytes, names) if kwargs else 0
    except _JSON_ERRORS:  # The slow path finds the invalid part, such as a cycle.
        return _prepare_slowly(document)
    if size > max_encoded_bytes:
        path = _largest_argument(document, max_encoded_bytes)
        raise far_too_large("The arguments take", path, cause_clause=f", most of it {path}")

    round_trip = _exact_round_trip(document)
    if round_trip is None:  # JSON would change or refuse an argument, such as a tuple or a UUID.
        return _prepare_slowly(document)
    raw, decoded = round_trip
    if len(raw) > limit:
        raise _arguments_too_large(raw, decoded)
    return Payload(raw.decode(), decoded["args"], decoded["kwargs"], None if names is None else tuple(names))


def _prepare_slowly(document: dict[str, Any]) -> Payload:
    """Do as `prepare` for {"args": ..., "kwargs": ...}, but convert each value in Python."""
    types: list[Any] = []
    plain = {name: to_json_types(part, name, types) for name, part in document.items()}
    if types:
        _check_types_size(types, "The arguments take", path="")
        plain[TYPES] = types
    raw, decoded = _round_trip(plain)
    if len(raw) > size_limit():
        raise _arguments_too_large(raw, decoded)
    restore(decoded, types)  # Turn the stored texts back into UUIDs and so on, as the worker will.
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
        args = document.get("args")
        kwargs = document.get("kwargs")
        if isinstance(args, list) and isinstance(kwargs, dict):
            return args, kwargs
    raise InvalidPayload('The stored arguments do not have the shape {"args": [...], "kwargs": {...}}.')


def decode_leniently(text: str) -> tuple[list[Any], dict[str, Any]]:
    """
    Like `decode`, but leave values such as UUIDs and dates as strings if they cannot be restored.

    Never use this to call a task, which would then get a string where it expects a UUID or a date.
    """
    try:
        return decode(text)
    except InvalidPayload:
        return decode(text, typed=False)


def decode_value(text: str) -> Any:
    """Decode a stored JSON value. Raises InvalidPayload if it is not valid JSON."""
    try:
        return _parse(text)
    except _JSON_ERRORS as error:
        # `from None`: a JSONDecodeError carries the whole document, secrets included.
        raise InvalidPayload(f"The stored arguments cannot be read: {error}.") from None


def encode_result(value: Any) -> str:
    """
    Return a task's return value as JSON, or raise InvalidPayload naming the part that cannot be stored.

    If it contains values that JSON has no type for, such as dates, RESULT_SEPARATOR and a list of their types follow.
    """
    if value is None:  # a shortcut for most tasks
        return "null"
    return encode_typed(value, name="result", size_error_start="The return value takes", separator=RESULT_SEPARATOR)


def encode_typed(value: Any, name: str, size_error_start: str, separator: str, root: str | None = None) -> str:
    """
    Like `encode_value`, but also accept values that JSON has no type for, such as UUIDs and dates.

    If there are any, append `separator` and a JSON list of their paths and types, such as [[["result", "id"], "uuid"]].
    Each of those paths starts with `root` if that is given, and otherwise with `name`.
    """
    limit = size_limit()
    if round_trip := _measured_round_trip(value, limit, size_error_start, name):
        raw, _ = round_trip
    else:
        types: list[Any] = []
        plain = to_json_types(value, name, types, root)
        raw, _ = _round_trip(plain)
        if types:
            _check_types_size(types, size_error_start, name)
            raw_types, _ = _round_trip(types)
            raw += separator.encode() + raw_types
    if len(raw) > limit:
        raise _too_large(size_error_start, raw, name)
    return raw.decode()


def encode_value(value: Any, name: str, size_error_start: str) -> str:
    """
    Return a value as JSON, or raise InvalidPayload naming the part that cannot be stored.

    An error reads "properties['a'] is a set, ..." for the `name` "properties", or "The properties take 2,000,000 bytes ...".
    """
    limit = size_limit()
    round_trip = _measured_round_trip(value, limit, size_error_start, name)
    if round_trip is None:
        round_trip = _round_trip(to_json_types(value, name))
    raw, _ = round_trip
    if len(raw) > limit:
        raise _too_large(size_error_start, raw, name)
    return raw.decode()


def decode_result(text: str | None) -> Any:
    """
    Return the value that `encode_result` stored, or None if it is missing or cannot be decoded.

    Values such as UUIDs and dates stay strings if they cannot be restored.
    """
    if text is None:
        return None
    try:
        return _parse(text)
    except _JSON_ERRORS:
        # A value with types is two JSON texts, such as "2026-01-01" and [[["result"],"date"]].
        value_json, _, types_json = text.rpartition(RESULT_SEPARATOR)
    try:
        document = {"result": _parse(value_json)}
    except _JSON_ERRORS:
        return None
    try:
        restore(document, _parse(types_json))
    except _JSON_ERRORS:  # InvalidPayload is a ValueError.
        return _parse(value_json)  # `document` may be partly restored by now.
    return document["result"]


def _check_types_size(types: list[Any], size_error_start: str, path: str) -> None:
    """
    Raise InvalidPayload if the list that records the path and type of each UUID, date or similar value is too large.

    Check this before encoding the list: each path repeats its dict keys, so the list can be far larger than the data.
    """
    value_paths = (entry[0] for entry in types)  # such as ["kwargs", "items", 0]
    key_characters = sum(len(step) for value_path in value_paths for step in value_path if isinstance(step, str))
    if key_characters > size_limit():
        raise far_too_large(size_error_start, path, f", counting the paths of {len(types):,} typed values")


def _measured_round_trip(value: Any, limit: int, size_error_start: str, name: str) -> _RoundTrip | None:
    """Try the fast path, or return None if the value needs `to_json_types()`. Raise if it is far over `limit`."""
    max_encoded_bytes = limit + _MAX_ENCODED_EXCESS_BYTES
    try:
        size = least_size(value, max_encoded_bytes)
    except _JSON_ERRORS:  # The value is cyclic or too deep, for example. `to_json_types()` will say where.
        return None
    if size > max_encoded_bytes:
        raise far_too_large(size_error_start, name)
    return _exact_round_trip(value)


def _exact_round_trip(value: Any) -> _RoundTrip | None:
    """Return the value's JSON and what that decodes to, or None if the two values differ. Check its size first."""
    try:
        raw, decoded = _through_orjson(value) or _through_json(value)
        # PostgreSQL cannot store NUL (\u0000). A literal backslash followed by "u0000" also fails this test, but the slow
        # path, `to_json_types`, then accepts it. `find()` is quicker than `in`.
        if decoded == value and raw.find(b"\\u0000") < 0:
            return raw, decoded
    except _JSON_ERRORS:
        pass
    return None


def _largest_argument(document: dict[str, Any], stop_above: int) -> str:
    """Return the path of the largest argument, such as "args[0]"."""
    sizes = {}
    for path, argument in _arguments(document):
        with suppress(*_JSON_ERRORS):  # Another argument may be invalid in some other way.
            sizes[path] = least_size(argument, stop_above)
    return max(sizes, key=lambda path: sizes[path], default="")


def _arguments(document: dict[str, Any]) -> Iterator[tuple[str, Any]]:
    """Yield the path and the value of each argument."""
    for index, argument in enumerate(document.get("args", ())):
        yield f"args[{index}]", argument
    for name, argument in document.get("kwargs", {}).items():
        yield f"kwargs[{short_repr(name)}]", argument


def _round_trip(plain: Any) -> _RoundTrip:
    return _through_orjson(plain) or _through_json(plain)


def _through_orjson(value: Any) -> _RoundTrip | None:
    """Return None if orjson is not installed or refuses the value, so that the caller tries the standard library."""
    if orjson is None:
        return None
    try:
        raw = orjson.dumps(value, option=_NO_CONVERSIONS)
    except TypeError:  # Raised for integers over 64 bits, keys of a str subclass, and non-JSON types.
        return None
    return raw, orjson.loads(raw)


def _through_json(value: Any) -> _RoundTrip:
    text = _encode(value)
    decoded, _ = _decode(text)
    return text.encode(), decoded


def _parse(text: str) -> Any:
    if orjson is not None:
        try:
            value = orjson.loads(text)
            # orjson silently decodes large integers as floats. Trust the value only if it encodes to the same JSON.
            if orjson.dumps(value) == text.encode():
                return value
        except (TypeError, ValueError):
            pass  # The standard library decides whether the text is invalid.
    return json.loads(text)


def _arguments_too_large(raw: bytes, document: dict[str, Any]) -> InvalidPayload:
    """Return an error that names the largest argument."""
    sizes = {path: _json_size(argument) for path, argument in _arguments(document)}
    path = max(sizes, key=lambda path: sizes[path], default="")
    cause_clause = f", most of it {path} ({sizes[path]:,})" if sizes else ""
    return _too_large("The arguments take", raw, path, cause_clause)


def _too_large(size_error_start: str, raw: bytes, path: str, cause_clause: str = "") -> InvalidPayload:
    return InvalidPayload(
        f"{size_error_start} {len(raw):,} bytes as JSON{cause_clause}; "
        f"PGBUS['MAX_PAYLOAD_BYTES'] allows {get_settings().MAX_PAYLOAD_BYTES:,}. Store the data and pass its key.",
        path=path,
    )


def _json_size(part: Any) -> int:
    return len(_encode(part).encode())
