"""Show untrusted values: quote one without echoing all of it, and escape control characters."""

from __future__ import annotations

import reprlib
import unicodedata
from collections.abc import Sequence
from typing import Final

MAX_LENGTH: Final = 100
# Control characters (C0, DEL and C1), format characters (which include the bidirectional overrides), surrogates, and
# line and paragraph separators.
ESCAPED_CATEGORIES: Final = frozenset({"Cc", "Cf", "Cs", "Zl", "Zp"})
JOINERS: Final = "\u200c\u200d"  # Persian text and emoji need these two format characters, which move nothing.

# Formats lists, dicts and other containers. Unlike repr(), reprlib truncates large or deeply nested ones, and tolerates
# a __repr__() that raises.
_containers: Final = reprlib.Repr()
_containers.maxlevel = 3
_containers.maxstring = _containers.maxother = _containers.maxlong = MAX_LENGTH


def short_repr(value: object, max_length: int = MAX_LENGTH) -> str:
    """Return repr(value), shortened to about `max_length` characters."""
    if isinstance(value, (str, bytes)):
        if len(value) <= max_length:
            return repr(value)
        return f"{value[:max_length]!r}... ({len(value):,} {'characters' if isinstance(value, str) else 'bytes'})"
    try:
        text = _containers.repr(value)
    except Exception:  # for example an integer with more digits than Python converts
        text = f"<{type(value).__name__}>"
    return shorten(text, max_length)


def shorten(text: str, max_length: int = MAX_LENGTH) -> str:
    """Return the text, or its first `max_length` characters followed by "..."."""
    return text if len(text) <= max_length else f"{text[:max_length]}..."


def escaped(text: str) -> str:
    """Return `text` as one line, with each character that could control a terminal or reorder text escaped."""
    if text.isprintable():
        return text
    return "".join(
        char.encode("unicode_escape").decode("ascii")
        if unicodedata.category(char) in ESCAPED_CATEGORIES and char not in JOINERS
        else char
        for char in text
    )


def first_few(names: Sequence[str], most: int = 3) -> str:
    """Return the first names separated by commas, and how many more there are."""
    return ", ".join(names[:most]) + (f" and {len(names) - most} more" if len(names) > most else "")
