"""
Restore the values that JSON has no type for, such as UUIDs and dates, using a decoded document's "types" member.

`normalize.py` stores each typed value as plain text and lists its place in "types", outside the user's data. An entry is:

- `[path, kind]` for a value. `path` lists the dict keys and list indexes that lead to it from the document's root.
- `[path, "keys", kind]` for a dict whose keys are all of one kind.
- `[path, "keys", {key: kind}]` for a dict with mixed keys. Keys that are not listed are strings.

Paths contain keys as they are stored, so a dict's "keys" entry comes after the entries for its contents.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Final

from django_pgbus.exceptions import InvalidPayload
from django_pgbus.reprs import short_repr
from django_pgbus.tasks.encoding.kinds import PARSE_ERRORS, from_text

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
