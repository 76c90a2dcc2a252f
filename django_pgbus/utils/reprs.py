"""Show untrusted values: quote one without echoing all of it, and escape control characters."""

from __future__ import annotations

import re
import reprlib
import unicodedata
from collections.abc import Sequence
from typing import Final

MAX_LENGTH: Final = 100
MAX_BY_LENGTH: Final = 10_000
# Control characters (C0, DEL and C1), format characters (which include the bidirectional overrides), surrogates, and
# line and paragraph separators.
ESCAPED_CATEGORIES: Final = frozenset({"Cc", "Cf", "Cs", "Zl", "Zp"})
JOINERS: Final = "\u200c\u200d"  # Persian text and emoji need these two format characters, which move nothing.
_LINE_BREAK_OR_TAB: Final = re.compile(r"(\r?\n|\t)")
# A line break before a time or a level, with which log records start.
_LIKE_A_RECORD: Final = re.compile(r"\n(?=[^\w\n|]{0,8}(?:\d+[-/:]\d|(?:DEBUG|INFO|WARNING|ERROR|CRITICAL)\b))")

# Unlike repr(), reprlib truncates large or deeply nested containers, and tolerates a __repr__() that raises.
_limited_repr: Final = reprlib.Repr()
_limited_repr.maxlevel = 3
_limited_repr.maxstring = _limited_repr.maxother = _limited_repr.maxlong = MAX_LENGTH


def short_repr(value: object, max_length: int = MAX_LENGTH) -> str:
    """Return repr(value), shortened to about `max_length` characters."""
    if isinstance(value, (str, bytes)):
        if len(value) <= max_length:
            return repr(value)
        unit = "characters" if isinstance(value, str) else "bytes"
        return f"{value[:max_length]!r}... ({len(value):,} {unit})"
    try:
        text = _limited_repr.repr(value)
    except Exception:  # for example an integer with more digits than Python converts
        text = f"<{type(value).__name__}>"
    return shorten(text, max_length)


def shorten(text: str, max_length: int = MAX_LENGTH) -> str:
    """Cut text that needs no quotes. The "..." comes on top of `max_length`."""
    return text if len(text) <= max_length else f"{text[:max_length]}..."


def check_by(by: object) -> None:
    """Raise ValueError if `by`, which says who has done an operator's action, is too long for a log line."""
    if len(str(by)) > MAX_BY_LENGTH:
        raise ValueError(f"by must have at most {MAX_BY_LENGTH:,} characters, got {short_repr(by)}. Pass a name.")


def escaped(text: str, *, keep_layout: bool = False) -> str:
    """
    Return `text` with each character that could control a terminal or reorder text escaped.

    The result is one line, unless `keep_layout` keeps its line breaks and tabs.
    """
    if text.isprintable():
        return text
    if keep_layout:
        parts = _LINE_BREAK_OR_TAB.split(text)  # The separators are kept, at the odd indexes.
        return "".join(part if index % 2 else escaped(part) for index, part in enumerate(parts))
    return "".join(map(_escaped_character, text))


def _escaped_character(character: str) -> str:
    if unicodedata.category(character) in ESCAPED_CATEGORIES and character not in JOINERS:
        return character.encode("unicode_escape").decode("ascii")
    return character


def for_log(text: str) -> str:
    """Escape a message or a traceback, and put "  | " before each later line that could pass for a log record."""
    return _LIKE_A_RECORD.sub("\n  | ", escaped(text, keep_layout=True))


def first_few(names: Sequence[str], most: int = 3) -> str:
    """Return a listing such as "a, b, c and 4 more"."""
    listing = ", ".join(names[:most])
    return f"{listing} and {len(names) - most} more" if len(names) > most else listing
