"""Metrics for finished jobs."""

from __future__ import annotations

from typing import Final

from django_pgbus.observability.families import Metric, Readings, Section
from django_pgbus.tasks import stats

WINDOW_SECONDS: Final = 300

RECENTLY_DISCARDED: Final = Metric(
    "pgbus_jobs_recently_discarded",
    f"Jobs discarded in the last {WINDOW_SECONDS // 60} minutes, among the {stats.MAX_RECENT_ROWS:,} that finished last. "
    "The reason is cancelled, expired or other (such as a duplicate or a discarded dead letter).",
    ("reason",),
    bounded=True,
)


def read(readings: Readings) -> None:
    """Read the number of recently discarded jobs for each reason."""
    for reason, count in stats.recently_discarded(WINDOW_SECONDS).items():
        readings.set(RECENTLY_DISCARDED, count, reason)


SECTION: Final = Section(name="archive", title="Finished jobs", metrics=(RECENTLY_DISCARDED,), read=read)
