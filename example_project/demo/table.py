"""The summary table that the demo prints, and the checks that failed."""

from __future__ import annotations

import textwrap
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Any

from shop.reports import last_error

from django_pgbus.models import DeadLetter

SCREEN_WIDTH = 80
MAX_VALUE_LENGTH = 200


@dataclass(frozen=True, slots=True)
class Entry:
    """One line of the table."""

    label: str
    value: str
    note: str = ""


@dataclass(slots=True)
class Summary:
    """The key figures, the full table (`entries`), the dead letters' errors (`reasons`) and the failed checks."""

    key_figures: list[Entry] = field(default_factory=list)
    entries: list[Entry] = field(default_factory=list)
    reasons: list[str] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)

    def add(self, label: str, value: int | Decimal, note: str = "") -> None:
        """Append a line to the full table."""
        self.entries.append(Entry(label, f"{value:,.2f}" if isinstance(value, Decimal) else f"{value:,}", note))

    def add_key_figure(self, label: str, value: int, proves: str) -> None:
        """Append a line to the short summary. `proves` says what the figure shows if all checks pass."""
        self.key_figures.append(Entry(label, f"{value:,}", proves))

    def require(self, what: str, found: Any, wanted: Any) -> None:
        """Record a problem if `found` differs from `wanted`."""
        if found != wanted:
            if max(len(str(found)), len(str(wanted))) > MAX_VALUE_LENGTH:
                found, wanted = _without(found, wanted), _without(wanted, found)
                what += " (differences only)"
            self.problems.append(f"{what}: {_short(found)}, but should be {_short(wanted)}")

    def require_at_most(self, what: str, found: int, limit: int) -> None:
        """Record a problem if `found` exceeds `limit`."""
        if found > limit:
            self.problems.append(f"{what}: {found}, but should be at most {limit}")

    def lines(self, *, full: bool) -> Iterator[str]:
        """Yield the key figures or the full table, and then every failed check."""
        yield from self._full_table() if full else self._short_table()
        yield ""
        for problem in self.problems:
            line = f"DOES NOT ADD UP: {problem}"
            yield from [line] if full else textwrap.wrap(line, SCREEN_WIDTH, subsequent_indent="  ")
        if not self.problems:
            yield "Everything adds up."

    def _short_table(self) -> Iterator[str]:
        yield "Summary (run with -v 2 for all figures and the errors of the dead letters)"
        for figure in self.key_figures:
            proves = "" if self.problems else figure.note  # After a failed check, the claim may be false.
            yield f"  {figure.label:<28}{figure.value:>8}  {proves}".rstrip()

    def _full_table(self) -> Iterator[str]:
        yield "Summary"
        for entry in self.entries:
            yield f"  {entry.label:<36}{entry.value:>12}  {entry.note}".rstrip()
        if self.reasons:
            yield ""
            yield "Dead letters (the sample contains invalid rows and email addresses on purpose)"
            yield from (f"  {reason}" for reason in self.reasons)


def describe_dead_letter(letter: DeadLetter) -> str:
    """Describe a dead letter in one line: its task, number of attempts and last error."""
    runs = f"{letter.attempts} attempt{'s' if letter.attempts != 1 else ''}"
    return f"{letter.task.rpartition('.')[2]} #{letter.id}, {runs}: {last_error(letter)}"


def _without(value: Any, other: Any) -> Any:
    """Return the items of a collection that `other` lacks, so that shortening it cannot hide the difference."""
    if isinstance(value, dict):
        return {key: item for key, item in value.items() if other.get(key) != item}
    return list((Counter(value) - Counter(other)).elements())


def _short(value: Any) -> str:
    text = str(value)
    return text if len(text) <= MAX_VALUE_LENGTH else f"{text[:MAX_VALUE_LENGTH]}... ({len(value)})"
