"""Place the rows of a timeline on one time axis."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from django_pgbus.admin.common import formatting
from django_pgbus.reporting.formatting import aware
from django_pgbus.reporting.job_status import Text

MIN_WIDTH: Final = 0.6  # percent of the axis, so that an instant stays visible


@dataclass(kw_only=True)
class Row:
    """
    One row of a timeline. It is an instant if it has no `end`, and has no bar if it has no `start`.

    kind: selects the colour, as it does for status labels.
    waits: whether the time was spent waiting, which is drawn as a thin bar.
    queued: the start of a wait that precedes `start`.
    value: the template context for a step's value.
    children: the rows that are indented below this one.
    """

    text: Text
    start: datetime | None = None
    end: datetime | None = None
    queued: datetime | None = None
    kind: str = "quiet"
    waits: bool = False
    state: Text = ""
    reason: Text = ""
    detail: Text = ""
    url: str = ""
    anchor: str = ""
    current: bool = False
    value: dict[str, Any] | None = None
    children: Sequence[Row] = ()

    def __post_init__(self) -> None:
        # Without USE_TZ, the database's times are naive but those of failed attempts are not.
        self.start, self.end, self.queued = (at and aware(at) for at in (self.start, self.end, self.queued))


def chart(rows: Sequence[Row], now: datetime, notes: Sequence[Text] = ()) -> dict[str, Any]:
    """Return the context of `timeline.html`. The axis omits the future, where a far deadline would shrink every bar."""
    now, flat = aware(now), _flattened(rows)
    past = [row for row, _ in flat if row.start and (row.end or row.start <= now)]
    times = [at for row in past for at in (row.queued, row.start, row.end) if at] or [now]
    first = min(times)
    seconds = max((max(times) - first).total_seconds(), 0.002)
    days = [formatting.dated_timestamp(now).rpartition(" ")[0]]  # A row shows its date only where the date changes.

    def bar(start: datetime, end: datetime, *, waits: bool) -> dict[str, Any]:
        width = max(100 * (end - start).total_seconds() / seconds, MIN_WIDTH)
        left = min(100 * (start - first).total_seconds() / seconds, 100 - width)
        return {"x": f"{left:.2f}", "width": f"{width:.2f}", "waits": waits}  # A template would localize floats.

    def drawn(row: Row, depth: int) -> dict[str, Any]:
        day, _, time = formatting.dated_timestamp(row.start).rpartition(" ")
        days.append(day or days[-1])
        ahead = bool(row.start and not row.end and row.start > now)
        bars = [bar(row.queued, row.start, waits=True)] if row.queued and row.start else []
        if row.start and not ahead:
            bars.append(bar(row.start, row.end or row.start, waits=row.waits))
        return vars(row) | {
            "depth": depth,
            "ahead": ahead,
            "bars": bars,
            "time": time if days[-1] == days[-2] else f"{day} {time}".replace("\xa0", " "),
            "took": formatting.between(row.start, row.end),
            "waited": formatting.between(row.queued, row.start),
        }

    return {
        "rows": [drawn(*row_and_depth) for row_and_depth in flat],
        "ticks": ["0", f"+{formatting.age(seconds / 2)}", f"+{formatting.age(seconds)}"],
        "notes": [note for note in notes if note],
    }


def _flattened(rows: Sequence[Row], depth: int = 0) -> list[tuple[Row, int]]:
    return [row_and_depth for row in rows for row_and_depth in [(row, depth), *_flattened(row.children, depth + 1)]]
