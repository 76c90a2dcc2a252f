"""Metrics for circuit breakers."""

from __future__ import annotations

from typing import Final

from django_pgbus.limits.breakers import sql
from django_pgbus.runtime.plugins.families import Metric, Readings, Section
from django_pgbus.storage.queues.stats import MAX_COUNT, Count

METRICS: Final = (
    Metric("pgbus_breakers_open", "Keys whose circuit breaker is open.", bounded=True, value=lambda number: number),
)


def read(readings: Readings) -> None:
    """Set the gauge, which is a lower bound if more than `MAX_COUNT` breakers are open."""
    readings.set_each(METRICS, Count.capped(sql.OPEN.execute(keys=None, limit=MAX_COUNT + 1)))


SECTIONS: Final = (Section(name="breakers", title="Circuit breakers", metrics=METRICS, read=read),)
