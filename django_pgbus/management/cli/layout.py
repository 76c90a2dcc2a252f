"""Format values and tables for a terminal. A width is a number of terminal columns, which is not always the length."""

from __future__ import annotations

import unicodedata
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from django_pgbus.operations.reporting.health import age
from django_pgbus.utils.reprs import escaped as escaped
from django_pgbus.utils.timezones import aware

GAP: Final = "  "
MIN_SHORTENED_WIDTH: Final = 24
# The first character of a heading may be one of these marks, which are not printed.
ALIGN_RIGHT_MARK: Final = ">"
MAY_SHORTEN_MARK: Final = "~"
ZERO_WIDTH_CATEGORIES: Final = frozenset({"Mn", "Me", "Cf"})  # Unicode's combining marks and format characters


def width(text: str) -> int:
    """Return how many terminal columns `text` occupies."""
    return len(text) if text.isascii() else sum(map(_char_width, text))


def _char_width(char: str) -> int:
    if unicodedata.category(char) in ZERO_WIDTH_CATEGORIES:
        return 0
    is_wide = unicodedata.east_asian_width(char) in {"W", "F"}
    return 2 if is_wide else 1


def clipped(text: str, max_width: int) -> str:
    """Return `text`, shortened with an ellipsis if it is wider than `max_width` columns."""
    if width(text) <= max_width:
        return text
    width_so_far = 0
    for index, char in enumerate(text):
        width_so_far += _char_width(char)
        if width_so_far >= max_width:  # This leaves one column for the ellipsis.
            return f"{text[:index]}…"
    return text


def align_right(heading: str) -> str:
    """Return the heading of a column whose cells are aligned to the right."""
    return ALIGN_RIGHT_MARK + heading


def may_shorten(heading: str) -> str:
    """Return the heading of a column whose cells may be shortened to fit the table on the screen."""
    return MAY_SHORTEN_MARK + heading


@dataclass(slots=True, kw_only=True)
class _Column:
    heading_and_cells: list[str]
    width: int
    aligns_right: bool
    may_shorten: bool

    def padded(self, line_number: int) -> str:
        text = clipped(self.heading_and_cells[line_number], self.width)
        padding = " " * (self.width - width(text))
        return padding + text if self.aligns_right else text + padding


def table(headings: Sequence[str], rows: Sequence[Sequence[Any]], *, screen_width: int | None = None) -> list[str]:
    """Return the lines of a table, without the columns that have no value."""
    columns = []
    for index, heading in enumerate(headings):
        cells = ["" if row[index] is None else escaped(str(row[index])) for row in rows]
        if any(cells):
            columns.append(_column(heading, cells))
    if screen_width is not None:
        _shorten_to_fit(columns, screen_width=screen_width)

    lines = []
    for line_number in range(1 + len(rows)):
        lines.append(GAP.join(column.padded(line_number) for column in columns).rstrip())
    return lines


def _column(heading: str, cells: list[str]) -> _Column:
    title = heading.lstrip(ALIGN_RIGHT_MARK + MAY_SHORTEN_MARK).upper()
    heading_and_cells = [title, *cells]
    return _Column(
        heading_and_cells=heading_and_cells,
        width=max(map(width, heading_and_cells)),
        aligns_right=heading.startswith(ALIGN_RIGHT_MARK),
        may_shorten=heading.startswith(MAY_SHORTEN_MARK),
    )


def _shorten_to_fit(columns: list[_Column], *, screen_width: int) -> None:
    """Narrow the widest column that may be shortened, again and again, until the table fits or none can give way."""
    candidates = [column for column in columns if column.may_shorten]
    if not candidates:
        return
    table_width = sum(column.width for column in columns) + len(GAP) * (len(columns) - 1)
    for _ in range(table_width - screen_width):
        widest = max(candidates, key=lambda column: column.width)
        if widest.width <= MIN_SHORTENED_WIDTH:
            break
        widest.width -= 1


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
    class_name = (exception or "").rpartition(".")[2]
    return ": ".join(part for part in (class_name, message) if part)
