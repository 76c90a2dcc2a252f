"""The summary table that the demo prints, and the checks that failed."""

from __future__ import annotations

from dataclasses import dataclass, field
from decimal import Decimal
from typing import Any

from django_pgbus.models import DeadLetter
from shop.jobs import last_error


@dataclass(frozen=True, slots=True)
class Entry:
    """One line of the table."""

    label: str
    value: str
    note: str = ""


@dataclass(slots=True)
class Summary:
    """The summary: its table rows, the errors of the dead letters (`reasons`) and failed checks (`problems`)."""

    entries: list[Entry] = field(default_factory=list)
    reasons: list[str] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)

    def add(self, label: str, value: int | Decimal, note: str = "") -> None:
        """Append a line."""
        self.entries.append(Entry(label, f"{value:,.2f}" if isinstance(value, Decimal) else f"{value:,}", note))

    def require(self, what: str, found: Any, wanted: Any) -> None:
        """Record a problem if `found` differs from `wanted`."""
        if found != wanted:
            self.problems.append(f"{what}: {_short(found)}, but should be {_short(wanted)}")

    def require_at_most(self, what: str, found: int, limit: int) -> None:
        """Record a problem if `found` exceeds `limit`."""
        if found > limit:
            self.problems.append(f"{what}: {found}, but should be at most {limit}")


def describe_dead_letter(letter: DeadLetter) -> str:
    """Describe a dead letter in one line: its task, number of attempts and last error."""
    runs = f"{letter.attempts} attempt{'s' if letter.attempts != 1 else ''}"
    return f"{letter.task.rpartition('.')[2]} #{letter.id}, {runs}: {last_error(letter)}"


def _short(value: Any) -> str:
    text = str(value)
    return text if len(text) <= 200 else f"{text[:200]}... ({len(value)})"
