"""Metrics for batches."""

from __future__ import annotations

from typing import Final

from django_pgbus.batches import stats
from django_pgbus.runtime.plugins.families import Metric, Readings, Section

METRICS: Final = (
    Metric(
        "pgbus_batches_open", "Batches that are not finished.", bounded=True, value=lambda unfinished: unfinished.number
    ),
    Metric(
        "pgbus_batches_oldest_open_age_seconds",
        "Age of the oldest unfinished batch; 0 if there is none.",
        value=lambda unfinished: unfinished.oldest or 0.0,
    ),
)


def read(readings: Readings) -> None:
    """Set both gauges from one query."""
    readings.set_each(METRICS, stats.unfinished())


SECTIONS: Final = (Section(name="batches", title="Batches", metrics=METRICS, read=read),)
