"""
Convert between the values that JSON has no type for and their stored form: a text and the name of its kind.

The kinds are "uuid", "decimal", "date", "time", "datetime" and "timedelta", and for dict keys also "str", "int", "float",
"bool" and "none". ISO 8601 cannot express a fold or the name of a time zone, so the kind of a time or datetime carries
them, as in "datetime+fold@Europe/Berlin". These names are stored data: add new ones, but never change one.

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
from django_pgbus.reprs import short_repr

TYPED: Final = (UUID, Decimal, date, time, timedelta)  # datetime is a subclass of date.

# The errors that `from_text` raises. An unknown time zone is a LookupError, and an invalid Decimal an ArithmeticError.
PARSE_ERRORS: Final = (ValueError, TypeError, LookupError, ArithmeticError, OSError)

# The decimal context for stored Decimals. The thread's own context may have its traps disabled, and would then read
# invalid text as NaN.
_DECIMALS: Final = Context(traps=[InvalidOperation], capitals=1)


def to_text(value: Any) -> tuple[str, str]:
    """
    Return the stored text and type name (kind) of a dict key, or of a value that JSON has no type for.

    A subclass is stored as its base class.
    """
    match value:
        case str():
            return value, "str"
        case UUID():
            return UUID.__str__(value), "uuid"
        case Decimal():
            return _DECIMALS.to_sci_string(value), "decimal"
        case datetime():
            return datetime.isoformat(value), f"datetime{_fold_and_zone(value)}"
        case date():
            return date.isoformat(value), "date"
        case time():
            return time.isoformat(value), f"time{_fold_and_zone(value)}"
        case timedelta():
            return duration_iso_string(timedelta.__add__(timedelta(), value)), "timedelta"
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
    name, _, zone = kind.partition("@")
    if name.removesuffix("+fold") not in {"datetime", "time"}:
        raise LookupError("Unknown kind.")
    value = _PARSERS[name.removesuffix("+fold")](text).replace(fold=int(name.endswith("+fold")))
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
    return ("+fold" if value.fold else "") + (f"@{zone}" if zone else "")


def _duration(text: str) -> timedelta:
    if not text or (value := parse_duration(text)) is None:
        raise ValueError("Invalid duration.")
    return value


_PARSERS: Final[dict[str, Callable[[str], Any]]] = {
    "uuid": UUID,
    "decimal": lambda text: Decimal(text, _DECIMALS),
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

    Raises InvalidPayload if an entry in the list of types cannot be applied.
    """
    if not isinstance(types, list):
        raise InvalidPayload(f'The stored "types" must be a list, got {type(types).__name__}.', path=TYPES)
    for index, entry in enumerate(types):
        with suppress(*PARSE_ERRORS):
            _apply(document, entry)
            continue
        # Raised without the parser's error as its context, because that error may quote a sensitive value.
        raise _unusable(index, entry)


def _unusable(index: int, entry: object) -> InvalidPayload:
    kind = entry[1] if isinstance(entry, list) and len(entry) > 1 and isinstance(entry[1], str) else None
    return InvalidPayload(
        f'Entry {index} of the stored "types" (kind {short_repr(kind)}) cannot be applied. It is damaged, names a time '
        "zone that is not installed here, or was written by a newer release. Upgrade django-pgbus and tzdata here.",
        path=f"{TYPES}[{index}]",
    )


def _apply(document: dict[str, Any], entry: Any) -> None:
    match entry:
        case [[*path, last], kind]:
            parent = _find(document, path, last)
            parent[last] = from_text(parent[last], kind)
        case [[*path, last], "keys", kinds] if [*path, last] != ["kwargs"]:
            parent = _find(document, path, last)
            parent[last] = _with_keys(parent[last], kinds)
        case _:
            raise ValueError("Unknown entry.")


def _find(document: Any, path: list[Any], last: Any) -> Any:
    """Return the list or dict that contains the item `last`."""
    parent = found = document
    for step in (*path, last):
        if not (isinstance(found, dict) or (isinstance(found, list) and type(step) is int and step >= 0)):
            raise LookupError("The path does not match the document.")
        parent, found = found, found[step]
    return parent


def _with_keys(stored: Any, kinds: Any) -> dict[Any, Any]:
    if not isinstance(stored, dict) or (isinstance(kinds, dict) and not kinds.keys() <= stored.keys()):
        raise LookupError("The keys do not match the document.")
    restored = {
        from_text(key, kinds.get(key, "str") if isinstance(kinds, dict) else kinds): value
        for key, value in stored.items()
    }
    if len(restored) != len(stored):
        raise ValueError("Two keys are equal.")
    return restored
