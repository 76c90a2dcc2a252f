"""
Convert between the values that JSON has no type for and their stored form: a text and the name of its kind.

The kinds are "uuid", "decimal", "date", "time", "datetime" and "timedelta", and for dict keys also "str", "int", "float",
"bool" and "none". ISO 8601 cannot express the name of a time zone, or the `fold` that tells apart the two occurrences of
a local time when the clocks go back. So the kind of a time or datetime carries them, as in "datetime+fold@Europe/Berlin".
These names are stored data: add new ones, but never change one.

If the reader's time zone database differs from the writer's, a `datetime` still denotes the same instant, but its local time
may differ. Where a type or time zone is unknown, `TaskResult` gives the value as its stored string.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from decimal import Context, Decimal, InvalidOperation
from typing import Any, Final
from uuid import UUID
from zoneinfo import ZoneInfo

from django.utils.dateparse import parse_duration
from django.utils.duration import duration_iso_string

from django_pgbus.exceptions import InvalidPayload
from django_pgbus.utils.reprs import short_repr

TYPED_CLASSES: Final = (UUID, Decimal, date, time, timedelta)  # datetime is a subclass of date.

# An unknown time zone is a LookupError, and an invalid Decimal an ArithmeticError.
PARSE_ERRORS: Final = (ValueError, TypeError, LookupError, ArithmeticError, OSError)

# The thread's own context may have its traps disabled, and would then read invalid text as NaN.
_DECIMAL_CONTEXT: Final = Context(traps=[InvalidOperation], capitals=1)


def to_text(value: Any) -> tuple[str, str]:
    """
    Return the stored text and type name (kind) of a dict key, or of a value that JSON has no type for.

    A subclass is stored as its base class, so this calls the methods of the base classes and not the value's own.
    """
    match value:
        case str():
            return value, "str"
        case UUID():
            return UUID.__str__(value), "uuid"
        case Decimal():
            return _DECIMAL_CONTEXT.to_sci_string(value), "decimal"
        case datetime():
            return datetime.isoformat(value), f"datetime{_fold_and_zone(value)}"
        case date():
            return date.isoformat(value), "date"
        case time():
            return time.isoformat(value), f"time{_fold_and_zone(value)}"
        case timedelta():
            # Adding to zero turns a subclass, such as pandas.Timedelta, into a plain timedelta.
            plain_timedelta = timedelta.__add__(timedelta(), value)
            return duration_iso_string(plain_timedelta), "timedelta"
        case bool():
            return "true" if value else "false", "bool"
        case int():
            return int.__repr__(value), "int"
        case float():
            return float.__repr__(value), "float"
        case None:
            return "null", "none"
    raise TypeError(f"{type(value).__name__} has no stored form.")


def from_text(text: object, kind: object) -> Any:
    """Return the value that `to_text` stored. Raises one of `PARSE_ERRORS` if the text or the kind is invalid."""
    if not isinstance(text, str) or not isinstance(kind, str):
        raise TypeError("Expected a text and the name of a kind.")
    if parse := _PARSERS.get(kind):
        return parse(text)

    # Any other kind has a fold, a time zone or both, as in "datetime+fold@Europe/Berlin".
    kind_with_fold, _, zone = kind.partition("@")
    base_kind = kind_with_fold.removesuffix("+fold")
    if base_kind not in {"datetime", "time"}:
        raise LookupError("Unknown kind.")
    fold = 1 if kind_with_fold.endswith("+fold") else 0
    value = _PARSERS[base_kind](text).replace(fold=fold)
    if not zone:
        return value
    zoned = value.replace(tzinfo=ZoneInfo(zone))
    if isinstance(value, datetime) and value.tzinfo is not None and zoned.utcoffset() != value.utcoffset():
        # The time zone's rules have changed since the value was stored, or differ on this host. Keep the instant rather
        # than the wall-clock time.
        return value.astimezone(zoned.tzinfo)
    return zoned


def _fold_and_zone(value: datetime | time) -> str:
    zone = value.tzinfo.key if isinstance(value.tzinfo, ZoneInfo) else None
    fold_suffix = "+fold" if value.fold else ""
    zone_suffix = f"@{zone}" if zone else ""
    return fold_suffix + zone_suffix


def _duration(text: str) -> timedelta:
    value = parse_duration(text)
    if value is None or not text:  # Django reads an empty text as zero.
        raise ValueError("Invalid duration.")
    return value


_PARSERS: Final[dict[str, Callable[[str], Any]]] = {
    "uuid": UUID,
    "decimal": lambda text: Decimal(text, _DECIMAL_CONTEXT),
    "date": date.fromisoformat,
    "time": time.fromisoformat,
    "datetime": datetime.fromisoformat,
    "timedelta": _duration,
    "str": str,
    "int": int,
    "float": float,
    "bool": {"true": True, "false": False}.__getitem__,
    "none": {"null": None}.__getitem__,
}


# ------------------------------------------------------------------------------------------------------------
# Restore the values that JSON has no type for, such as UUIDs and dates, using a decoded document's "types" member.
#
# `normalize.py` stores each typed value as plain text and lists its place in "types", outside the user's data. An entry is:
#
# - `[path, kind]` for a value. `path` lists the dict keys and list indexes that lead to it from the document's root.
# - `[path, "keys", kind]` for a dict whose keys are all of one kind.
# - `[path, "keys", {key: kind}]` for a dict with mixed keys. Keys that are not listed are strings.
#
# Paths contain keys as they are stored, so a dict's "keys" entry comes after the entries for its contents.

TYPES: Final = "types"
KEYS: Final = "keys"


def restore(document: dict[str, Any], types: object) -> None:
    """
    Convert the strings that `document` stores for UUIDs, dates and similar values back to their original types.

    `types` is a list such as [[["args", 0], "uuid"]]. Raises InvalidPayload if one of its entries cannot be applied.
    """
    if not isinstance(types, list):
        raise InvalidPayload(f'The stored "types" must be a list, got {type(types).__name__}.', path=TYPES)
    for index, entry in enumerate(types):
        with suppress(*PARSE_ERRORS):
            _apply(document, entry)
            continue
        # Raised without the parser's error as its context, because that error may quote a sensitive value.
        raise _unusable_entry_error(index, entry)


def _unusable_entry_error(index: int, entry: object) -> InvalidPayload:
    kind = entry[1] if isinstance(entry, list) and len(entry) > 1 and isinstance(entry[1], str) else None
    return InvalidPayload(
        f'Entry {index} of the stored "types" (kind {short_repr(kind)}) cannot be applied. It is damaged, names a time '
        "zone that is not installed here, or was written by a newer release. Upgrade django-pgbus and tzdata here.",
        path=f"{TYPES}[{index}]",
    )


def _apply(document: dict[str, Any], entry: Any) -> None:
    """Restore the value, or the keys of the dict, that one entry of "types" describes."""
    match entry:
        case [[*parent_path, key], kind]:  # such as [["args", 0], "uuid"]
            parent = _parent_of(document, parent_path, key)
            parent[key] = from_text(parent[key], kind)
        case [[*parent_path, key], "keys", kinds]:  # such as [["args", 0], "keys", "int"]
            if [*parent_path, key] == ["kwargs"]:  # The names of keyword arguments must stay strings.
                raise ValueError("Unknown entry.")
            parent = _parent_of(document, parent_path, key)
            parent[key] = _with_keys(parent[key], kinds)
        case _:
            raise ValueError("Unknown entry.")


def _parent_of(document: Any, parent_path: list[Any], key: Any) -> Any:
    """Return the list or dict at `parent_path`, which must contain `key`. Raise LookupError if the path is wrong."""
    parent = None
    item = document
    for step in (*parent_path, key):
        # Python would also index a string, or accept a negative or boolean index. Only a damaged path has those.
        if not (isinstance(item, dict) or (isinstance(item, list) and type(step) is int and step >= 0)):
            raise LookupError("The path does not match the document.")
        parent = item
        item = parent[step]
    return parent


def _with_keys(stored: Any, kinds: Any) -> dict[Any, Any]:
    """Return a dict with its keys restored. `kinds` is one kind for all, or those of the keys that are not strings."""
    has_mixed_keys = isinstance(kinds, dict)
    if not isinstance(stored, dict) or (has_mixed_keys and not kinds.keys() <= stored.keys()):
        raise LookupError("The keys do not match the document.")
    restored = {}
    for key, value in stored.items():
        kind = kinds.get(key, "str") if has_mixed_keys else kinds
        restored[from_text(key, kind)] = value
    # Different texts can give equal keys, as "1" and "01" do for integers. One value would then be lost.
    if len(restored) != len(stored):
        raise ValueError("Two keys are equal.")
    return restored
