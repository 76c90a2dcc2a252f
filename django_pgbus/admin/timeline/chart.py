"""Place the rows of a timeline on one time axis."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Final

from django_pgbus.admin.common import formatting
from django_pgbus.operations.reporting.job_status import Text
from django_pgbus.utils.timezones import aware

MIN_BAR_PERCENT: Final = 0.6  # An instant must stay visible.
MIN_AXIS_SECONDS: Final = 0.002  # A timeline of a single instant still needs a length to divide by.


@dataclass(kw_only=True)
class Row:
    """
    One row of a timeline. It is an instant if it has no `end`, and has no bar if it has no `start`.

    `timeline.html` draws the `text`, a `state` label with the `reason` as its tooltip, a step's `value`, and a bar in the
    colour of `kind`. The bar is thin if the row `waits`, and another thin one leads up to it from `queued`. The job whose
    page this is stands out as `current`.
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
        self.start = aware(self.start) if self.start else None
        self.end = aware(self.end) if self.end else None
        self.queued = aware(self.queued) if self.queued else None

    def is_ahead(self, now: datetime) -> bool:
        """Return whether the row is an instant in the future, such as a deadline."""
        return self.start is not None and self.end is None and self.start > now


@dataclass(frozen=True, slots=True)
class Axis:
    """The period that the width of the chart stands for."""

    start: datetime
    seconds: float

    @classmethod
    def covering(cls, rows: Sequence[Row], now: datetime) -> Axis:
        """Return the axis for these rows. It omits the future, where a far deadline would shrink every bar."""
        times = []
        for row in rows:
            if row.start and not row.is_ahead(now):
                times += [time for time in (row.queued, row.start, row.end) if time]
        start = min(times, default=now)
        end = max(times, default=now)
        return cls(start, max((end - start).total_seconds(), MIN_AXIS_SECONDS))

    def bar(self, start: datetime, end: datetime, *, waits: bool) -> dict[str, Any]:
        """Return the position and width of a bar in percent, as strings, because a template would localize floats."""
        width = max(self._percent(end - start), MIN_BAR_PERCENT)
        left = min(self._percent(start - self.start), 100 - width)
        return {"x": f"{left:.2f}", "width": f"{width:.2f}", "waits": waits}

    def ticks(self) -> list[str]:
        """Return the labels of the start, the middle and the end."""
        return ["0", f"+{formatting.age(self.seconds / 2)}", f"+{formatting.age(self.seconds)}"]

    def _percent(self, duration: timedelta) -> float:
        return 100 * duration.total_seconds() / self.seconds


def chart(rows: Sequence[Row], now: datetime, notes: Sequence[Text] = ()) -> dict[str, Any]:
    """Return the context of `timeline.html`."""
    now = aware(now)
    rows_with_depths = list(_flattened(rows))
    axis = Axis.covering([row for row, _depth in rows_with_depths], now)

    template_rows = []
    previous_day, _time = _day_and_time(now)
    for row, depth in rows_with_depths:
        day, time = _day_and_time(row.start)
        if day and day != previous_day:  # A row shows its date only where the date changes.
            time = f"{day} {time}".replace("\xa0", " ")  # Let the longer text wrap.
            previous_day = day
        template_rows.append(
            {
                **vars(row),
                "depth": depth,
                "ahead": row.is_ahead(now),
                "bars": _bars(row, axis, now),
                "time": time,
                "took": formatting.between(row.start, row.end),
                "waited": formatting.between(row.queued, row.start),
            }
        )
    return {"rows": template_rows, "ticks": axis.ticks(), "notes": [note for note in notes if note]}


def _bars(row: Row, axis: Axis, now: datetime) -> list[dict[str, Any]]:
    """Return the bar of the wait before a row, and that of the row itself, as far as it has them."""
    if row.start is None:
        return []
    bars = []
    if row.queued:
        bars.append(axis.bar(row.queued, row.start, waits=True))
    if not row.is_ahead(now):
        bars.append(axis.bar(row.start, row.end or row.start, waits=row.waits))
    return bars


def _day_and_time(at: datetime | None) -> tuple[str, str]:
    """Return the local date and the time of day as texts, both empty for None."""
    day, _space, time = formatting.dated_timestamp(at).rpartition(" ")
    return day, time


def _flattened(rows: Sequence[Row], depth: int = 0) -> Iterator[tuple[Row, int]]:
    """Yield each row and then its children, with the depth of their indentation."""
    for row in rows:
        yield row, depth
        yield from _flattened(row.children, depth + 1)
