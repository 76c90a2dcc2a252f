"""
Convert a value to plain JSON types, or raise an error with the path of the part that cannot be converted.

Converting is slow, so `payload.py` does it only when its fast path fails. Error messages name types and paths but never
values, because they end up in logs.

A value that JSON has no type for, such as a UUID or a date, is stored as text, and its kind is recorded beside the data
(see `typed_values.py`).
"""

from __future__ import annotations

import datetime
import decimal
import enum
import io
import math
import pathlib
import re
import uuid
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import is_dataclass
from typing import Any, Final

from django_pgbus.exceptions import InvalidPayload, InvalidPayloadType
from django_pgbus.storage.formats.typed_values import KEYS, TYPED_CLASSES, to_text

# The deepest nesting allowed. It is the same as in Ruby's JSON parser, and far below the recursion limits of Python and
# PostgreSQL.
MAX_DEPTH: Final = 100

_SURROGATE = re.compile("[\ud800-\udfff]")
_BYTES = (bytes, bytearray, memoryview)
_COUNTED_AS_EMPTY: Final = frozenset({type(None), bool, float})
_SCALARS: Final = _COUNTED_AS_EMPTY | {str, int}
_LEAST_TYPE_ENTRY: Final = len('[["args"],"date"]')  # what `walk.types` adds for a typed value

_MAX_KEY_LENGTH_IN_ERROR: Final = 60
_MAX_PATH_STEPS_IN_ERROR: Final = 10


class _InvalidValue(Exception):
    """A part that cannot be stored. `to_json_types()` raises `error` instead, with "PATH PROBLEM. REMEDY" as its text."""

    def __init__(self, problem: str, remedy: str, *, error: type[InvalidPayload] = InvalidPayload) -> None:
        super().__init__(problem)
        self.problem = problem
        self.remedy = remedy
        self.error = error


def to_json_types(value: Any, name: str, types: list[Any] | None = None, root: str | None = None) -> Any:
    """
    Return `value` as lists, dicts, strings, numbers, booleans and None. The path in an error starts with `name`.

    If `types` is a list, values that JSON has no type for (such as a UUID) and non-string keys become strings, and
    their paths and types are appended to that list (see `typed_values.py`). Otherwise they are rejected, and so are bytes.

    The paths in `types` also start with `name`, unless `root` is given. A step passes `root="result"`, because
    its errors must name the step, while its value is decoded like a job's result.
    """
    walk = _Walk(root or name, types)
    try:
        return _to_plain(value, walk)
    except _InvalidValue as invalid:
        path = name + _subscripts(walk.path[1:])  # The walk has stopped at the invalid part.
        raise invalid.error(f"{path} {invalid.problem}. {invalid.remedy}", path=path) from None


def deeper_than(limit: int, value: Any) -> bool:
    """Return whether lists and dicts are nested more than `limit` levels deep. Do not pass a cyclic value."""
    level = [value]
    for _ in range(limit + 1):
        next_level = []
        for container in level:
            for part in container.values() if isinstance(container, dict) else container:
                if isinstance(part, (dict, list)):
                    next_level.append(part)
        if not next_level:
            return False
        level = next_level
    return True


def least_size(value: Any, stop_above: int, names: set[Any] | None = None, depth: int = 0) -> int:
    """
    Return a lower bound for the bytes that `value` takes as JSON, without copying any string or container.

    Measuring stops as soon as the size exceeds `stop_above`. The keys of the measured dicts are added to `names`. `depth`
    is the number of containers around the value. Raises RecursionError if the value is cyclic or nested too deeply.
    """
    kind = type(value)
    if kind is not list and kind is not dict:  # Exact types come first, because isinstance() is slow for an ABC.
        if kind in _SCALARS:
            return _least_text_size(value)
        if isinstance(value, TYPED_CLASSES):  # A UUID or date also stores its path, with one step for each container.
            return _least_text_size(value) + _LEAST_TYPE_ENTRY + len(",0") * depth
        if isinstance(value, (str, *_BYTES)) or not isinstance(value, (Mapping, Sequence)):
            return _least_text_size(value)
        kind = dict if isinstance(value, Mapping) else list
    if depth >= MAX_DEPTH:
        raise RecursionError

    # A comma or a bracket follows each part. A key also has two quotes and a colon.
    size = 1 + len(value) * (4 if kind is dict else 1)
    if size > stop_above:
        return size
    parts = value
    if kind is dict:
        for key in value:
            size += len(key) if type(key) is str else _least_text_size(key)
        if names is not None:
            names.update(value)
        parts = value.values()
    for part in parts:
        part_type = type(part)
        if part_type is str:  # Strings and scalars are handled here, which saves a call for each.
            size += len(part)
        elif part_type is int:
            if part > 999_999_999 or part < -999_999_999:  # Comparing is much faster than measuring each integer.
                size += part.bit_length() // 4
        elif part_type not in _COUNTED_AS_EMPTY:
            size += least_size(part, stop_above - size, names, depth + 1)
            if size > stop_above:
                break
    return size


def _least_text_size(value: Any) -> int:
    """Return a lower bound for the characters of a dict key, or of a value that is no container."""
    if isinstance(value, (str, bytes)):
        return len(value)
    if isinstance(value, int):
        return value.bit_length() // 4  # A digit holds less than four bits.
    if isinstance(value, decimal.Decimal):
        return len(decimal.Decimal.__str__(value))
    return 1  # It is short, or the encoder will refuse it.


class _Walk:
    """The state of one conversion to JSON. `types` is None if values such as UUIDs and dates must be rejected."""

    def __init__(self, root: str, types: list[Any] | None) -> None:
        self.path: list[str | int] = [root]  # leads to the current part, as in ["kwargs", "items", 0]
        self.enclosing_ids: list[int] = []  # the id() of each container around the current part, to detect a cycle
        self.types = types  # gets an entry such as [["args", 0], "uuid"] for each value that is stored as text


def _to_plain(value: Any, walk: _Walk) -> Any:
    """Convert one value recursively. Bytes and typed values, such as UUIDs, need a `walk.types` list."""
    if value is None or value is True or value is False:
        return value
    if isinstance(value, str):
        return _storable_string(value, error_verb="contains")
    if isinstance(value, int):
        return _storable_integer(value)
    if isinstance(value, float):
        if not math.isfinite(value):
            raise _InvalidValue(f"is {float(value)!r}, which is not JSON serializable", "Pass None, or leave it out.")
        return float(value)
    if isinstance(value, Mapping) or (isinstance(value, Sequence) and not isinstance(value, _BYTES)):
        enclosing_ids = walk.enclosing_ids
        if id(value) in enclosing_ids:
            raise _InvalidValue("contains itself", "Pass a value without cycles.")
        if len(enclosing_ids) >= MAX_DEPTH:
            raise _InvalidValue(f"is more than {MAX_DEPTH} levels deep", "Flatten it, or store it and pass its key.")
        enclosing_ids.append(id(value))
        plain = _plain_dict(value, walk) if isinstance(value, Mapping) else _plain_list(value, walk)
        enclosing_ids.pop()
        return plain
    if walk.types is not None and isinstance(value, bytes):
        return _storable_string(_decoded(value, error_verb="is"), error_verb="contains")
    if walk.types is not None and isinstance(value, TYPED_CLASSES):
        text, kind = _text_and_kind(value)
        walk.types.append([walk.path.copy(), kind])
        return text
    raise _InvalidValue(
        f"is {_type_with_article(value)}, which is not JSON serializable", _remedy_for(value), error=InvalidPayloadType
    )


def _plain_list(value: Iterable[Any], walk: _Walk) -> list[Any]:
    plain = []
    path = walk.path
    for index, part in enumerate(value):
        path.append(index)
        plain.append(_to_plain(part, walk))
        path.pop()
    return plain


def _plain_dict(value: Mapping[Any, Any], walk: _Walk) -> dict[str, Any]:
    """Convert a mapping. JSON keys are strings, so record the type of every other key for the worker to restore."""
    plain: dict[str, Any] = {}
    key_kinds: dict[str, str] = {}
    for key, part in value.items():
        text, kind = (key, "str") if isinstance(key, str) else _key_text_and_kind(key, walk)
        stored_key = _storable_string(text, error_verb="has a key with")
        if stored_key in plain:
            raise _InvalidValue("has two keys with the same text, such as 1 and '1'", "Use keys of one type.")
        if kind != "str":
            key_kinds[stored_key] = kind
        walk.path.append(stored_key)
        plain[stored_key] = _to_plain(part, walk)
        walk.path.pop()
    if key_kinds and walk.types is not None:
        # The entry looks like [["args", 0], "keys", "int"].
        walk.types.append([walk.path.copy(), KEYS, _compact_kinds(key_kinds, key_count=len(plain))])
    return plain


def _compact_kinds(key_kinds: dict[str, str], key_count: int) -> str | dict[str, str]:
    """Return a single kind, such as "int", if all keys of a dict have it. Otherwise return the kinds by key."""
    distinct = set(key_kinds.values())
    if len(distinct) == 1 and len(key_kinds) == key_count:
        return distinct.pop()
    return key_kinds


def _key_text_and_kind(key: Any, walk: _Walk) -> tuple[str, str]:
    """Return the stored text and the type name of a dict key that is not a string."""
    if walk.types is not None and walk.path != ["kwargs"]:  # The names of keyword arguments must be strings.
        if isinstance(key, bytes):
            return _decoded(key, error_verb="has a key that is"), "str"
        # `_to_plain()` rejects NaN, infinity and huge integers, as it does for values.
        if key is None or isinstance(key, (int, float)):
            return to_text(_to_plain(key, walk))
        if isinstance(key, TYPED_CLASSES):
            return _text_and_kind(key)
    description = f"the key {key!r}" if isinstance(key, (int, float, type(None))) else "a key"
    raise _InvalidValue(
        f"has {description} of type {type(key).__name__}, but JSON keys must be strings",
        "Convert it with str(key), and expect a string when you read it.",
        error=InvalidPayloadType,
    )


def _text_and_kind(value: Any) -> tuple[str, str]:
    """Return the stored text and kind of a UUID, date or similar value."""
    # pandas.NaT is a date that differs from itself, as NaN does. It would be stored as the year 1.
    if isinstance(value, datetime.date) and value != value:
        raise _InvalidValue(f"is {_type_with_article(value)}, which is not a valid date", "Pass None, or leave it out.")
    return to_text(value)


def _decoded(value: bytes, error_verb: str) -> str:
    """Return bytes as a string, as Django's own backends do."""
    try:
        return value.decode()
    except UnicodeDecodeError:
        raise _InvalidValue(
            f"{error_verb} a bytes value that is not valid UTF-8",
            "Pass base64.b64encode(value).decode().",
            error=InvalidPayloadType,
        ) from None


def _storable_string(value: str, error_verb: str) -> str:
    """Return a plain `str` that PostgreSQL can store. An error's `error_verb` is "contains" or "has a key with"."""
    if (nul_index := value.find("\x00")) >= 0:
        raise _InvalidValue(
            f"{error_verb} a NUL character (at {nul_index}), which PostgreSQL cannot store",
            'Remove it: value.replace("\\x00", "").',
        )
    if match := _SURROGATE.search(value):
        raise _InvalidValue(
            f"{error_verb} half of a surrogate pair (U+{ord(match[0]):04X} at {match.start()}), which is not valid Unicode",
            'Replace it: value.encode("utf-8", "replace").decode().',
        )
    return str.__str__(value)  # str() would call a subclass's own __str__(), which gives an enum member's name.


def _storable_integer(value: int) -> int:
    try:
        int.__repr__(value)
    except ValueError:  # The integer exceeds sys.get_int_max_str_digits(), so the worker could not parse it either.
        raise _InvalidValue("is an integer with too many digits for Python to serialize", "Pass hex(value).") from None
    return int(value)


def _subscripts(steps: list[str | int]) -> str:
    """Return a path as an error message shows it, such as "['items'][0]"."""
    subscripts = []
    for step in steps:
        if isinstance(step, str) and len(step) > _MAX_KEY_LENGTH_IN_ERROR:
            step = step[: _MAX_KEY_LENGTH_IN_ERROR - len("...")] + "..."
        subscripts.append(f"[{step!r}]")
    if len(subscripts) > _MAX_PATH_STEPS_IN_ERROR:
        subscripts = [*subscripts[: _MAX_PATH_STEPS_IN_ERROR - 2], "..."]
    return "".join(subscripts)


def _type_with_article(value: Any) -> str:
    name = type(value).__name__
    return f"an {name}" if name[:1] in "aeiouAEIOU" else f"a {name}"


def _remedy_for(value: Any) -> str:
    """Return advice on what to pass instead of this value, which is not JSON serializable."""
    # Imported here, since a module with tasks may be imported before Django is set up.
    from django.core.files import File
    from django.db.models import Model, QuerySet
    from django.utils.functional import Promise

    match value:
        case Model():
            return "Pass its primary key (value.pk) and load it where it is used."
        case QuerySet():
            return 'Pass the keys: list(value.values_list("pk", flat=True)).'
        case File() | io.IOBase():
            return "Save the file first, for example in a model's FileField, and pass that row's id."
        case Promise():
            return "Pass str(value), or translate it where it is shown."
        case datetime.datetime() | datetime.date() | datetime.time():
            return f"Pass value.isoformat() and read it with {type(value).__name__}.fromisoformat()."
        case datetime.timedelta():
            return "Pass value.total_seconds()."
        case decimal.Decimal() | uuid.UUID() | pathlib.PurePath():
            return f"Pass str(value) and read it with {type(value).__name__}()."
        case bytes() | bytearray() | memoryview():
            return "Pass value.decode() if it is text, else base64.b64encode(value).decode()."
        case enum.Enum():
            return "Pass value.value."
        case set() | frozenset():
            return "Pass list(value), or sorted(value)."
        case complex():
            return "Pass [value.real, value.imag]."
    if type(value).__module__.partition(".")[0] == "numpy":
        return "Pass value.tolist()."
    if any(base.__name__ in {"TaskResult", "ChainResult"} for base in type(value).__mro__):
        return "Pass value.id."  # Matched by name, because ChainResult is defined in a higher layer.
    if is_dataclass(value):
        return "Pass dataclasses.asdict(value)."
    if isinstance(value, Iterable):
        return "Pass list(value)."
    return "Pass the strings, numbers, lists and dicts that it can be built from."
