"""Metrics for uniqueness keys. Keys contain user data, so they are never used as labels."""

from __future__ import annotations

from typing import Final

from django_pgbus.observability.families import Metric, Readings, Section
from django_pgbus.uniqueness import stats

HELD: Final = Metric("pgbus_uniqueness_keys_held", "Uniqueness keys that are held.", bounded=True)


def read(readings: Readings) -> None:
    """Read how many uniqueness keys are currently held by jobs or batches."""
    readings.set(HELD, stats.total(stats.QUICK_COUNT_LIMIT))


SECTION: Final = Section(name="uniqueness", title="Uniqueness", metrics=(HELD,), read=read)
