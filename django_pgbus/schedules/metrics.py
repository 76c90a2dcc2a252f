"""The metrics of schedules. Names are not labels, because a project may have a schedule for each of its users."""

from __future__ import annotations

from typing import Final

from django_pgbus.runtime.plugins.families import Metric, Readings, Section
from django_pgbus.schedules import stats

LATENESS: Final = Metric(
    "pgbus_schedule_lateness_seconds",
    "How long ago the next slot of the most overdue schedule passed; 0 if none is overdue. Paused and removed schedules "
    "do not count.",
)
COUNT: Final = Metric(
    "pgbus_schedule_count", "Schedules by state: active, failing, paused or removed.", ("state",), bounded=True
)


def read(readings: Readings) -> None:
    """Set both metrics from one query. A state that no schedule has is reported as 0."""
    counts, lateness = stats.counts_and_lateness()
    readings.set(LATENESS, lateness)
    for state, count in counts.items():
        readings.set(COUNT, count, state)


SECTIONS: Final = (Section(name="schedules", title="Schedules", metrics=(LATENESS, COUNT), read=read),)
