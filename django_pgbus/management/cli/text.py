"""Format values and tables for a terminal. Stored text is untrusted: it may contain escape sequences."""

from __future__ import annotations

import unicodedata
from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Any, Final

from django.utils import timezone

from django_pgbus.diagnostics.health import age
from django_pgbus.reprs import escaped as escaped

GAP: Final = "  "
MIN_FLEXIBLE_WIDTH: Final = 24


def width(text: str) -> int:
    """Return how many terminal columns `text` occupies."""
    return len(text) if text.isascii() else sum(map(_char_width, text))


def _char_width(char: str) -> int:
    if unicodedata.category(char) in {"Mn", "Me", "Cf"}:
        return 0
    return 2 if unicodedata.east_asian_width(char) in "WF" else 1


def clipped(text: str, most: int) -> str:
    """Return `text`, shortened with an ellipsis if it is wider than `most` columns."""
    if width(text) <= most:
        return text
    used = 0
    for index, char in enumerate(text):
        used += _char_width(char)
        if used >= most:
            return f"{text[:index]}…"
    return text


def table(head: Sequence[str], rows: Iterable[Sequence[Any]], *, columns: int | None = None) -> list[str]:
    """
    Return the lines of a table. Columns without any value are left out.

    A heading that starts with ">" aligns its column to the right. One that starts with "~" marks a column that may be
    shortened to fit the table into `columns`.
    """
    body = [["" if cell is None else escaped(str(cell)) for cell in row] for row in rows]
    kept = [index for index in range(len(head)) if any(row[index] for row in body)]
    cells = [[name.lstrip(">~").upper() for name in head], *body]
    widths = {index: max(width(row[index]) for row in cells) for index in kept}
    flexible = [index for index in kept if head[index].startswith("~")]
    if columns is not None and flexible:
        for _ in range(sum(widths.values()) + len(GAP) * (len(kept) - 1) - columns):
            widest = max(flexible, key=widths.__getitem__)
            if widths[widest] <= MIN_FLEXIBLE_WIDTH:
                break
            widths[widest] -= 1
    return [
        GAP.join(_padded(row[index], widths[index], right=head[index].startswith(">")) for index in kept).rstrip()
        for row in cells
    ]


def _padded(text: str, size: int, *, right: bool) -> str:
    text = clipped(text, size)
    padding = " " * (size - width(text))
    return padding + text if right else text + padding


def counted(number: int, noun: str, *, more: bool = False) -> str:
    """Return "1 job" or "2,000 jobs". `more` marks the number as a lower bound."""
    return f"{number:,}{'+' if more else ''} {noun}{'' if number == 1 and not more else 's'}"


def aware(at: datetime) -> datetime:
    """Return `at` with a time zone. The database returns naive times if USE_TZ is off."""
    return at if timezone.is_aware(at) else timezone.make_aware(at)


def timestamp(at: datetime | None) -> str:
    """Return a time in the project's time zone, to the second."""
    return "" if at is None else f"{timezone.localtime(aware(at)):%Y-%m-%d %H:%M:%S %Z}"


def relative(at: datetime | None, now: datetime) -> str:
    """Return "5 min 2 s ago" or "in 5 min 2 s"."""
    if at is None:
        return ""
    seconds = (aware(at) - aware(now)).total_seconds()
    return f"in {age(seconds)}" if seconds > 0 else f"{age(-seconds)} ago"


def duration(seconds: float | None) -> str:
    """Return a duration in its two largest units."""
    return "" if seconds is None else age(seconds)


def error_line(exception: str | None, message: str = "") -> str:
    """Return "ValueError: bad date", given the dotted path of the exception's class."""
    return ": ".join(filter(None, [(exception or "").rpartition(".")[2], message]))
