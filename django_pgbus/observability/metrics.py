"""
Collect all metrics in a form that does not depend on a monitoring system.

The metrics and their help texts are defined in `engine_metrics.py` and in each feature's `metrics` module, in groups called
sections. If a section cannot be read, its metrics are omitted and `pgbus_scrape_section_up` is 0 for it.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from django.db import connections, transaction

from django_pgbus import __version__, features, signals
from django_pgbus.conf import database
from django_pgbus.observability import demand, engine_metrics
from django_pgbus.observability.sql import NO_JIT, ONE_SNAPSHOT
from django_pgbus.plugins.families import Family, Metric, Readings, Section
from django_pgbus.postgres.idle_transactions import bounded
from django_pgbus.postgres.shared_reads import shared_reads
from django_pgbus.postgres.timeouts import time_limited

BUILD_INFO: Final = Metric(
    "pgbus_build_info", "Always 1. The label gives the installed version of django-pgbus.", ("version",)
)
SECTION_UP: Final = Metric(
    "pgbus_scrape_section_up",
    "1 if this section of the metrics could be read. If 0, its metrics are omitted.",
    ("section",),
)
SECTION_SECONDS: Final = Metric(
    "pgbus_scrape_section_seconds", "How long it took to read a section of this scrape.", ("section",)
)
LEFT_OUT: Final = Metric(
    "pgbus_series_left_out",
    "Queues, streams, consumer groups or tasks omitted because a section reports at most 500 of them, "
    "or 50 streams and 20 groups of each. This is a lower bound.",
    ("section",),
)
LOWER_BOUNDS: Final = Metric(
    "pgbus_scrape_lower_bounds",
    "Number of samples of the metric that reached the counting limit, so their true value may be higher.",
    ("metric",),
)
SCRAPE_METRICS: Final = (BUILD_INFO, SECTION_UP, SECTION_SECONDS, LEFT_OUT, LOWER_BOUNDS)

SECTIONS: Final[tuple[Section, ...]] = (
    *engine_metrics.SECTIONS,
    demand.SECTION,
    *features.collect("metrics", "SECTIONS"),
)


def scrape() -> list[Family]:
    """Read and return all metrics. If the database is slow or unreachable, omit the affected metrics instead of raising."""
    about = Readings(SCRAPE_METRICS)
    about.set(BUILD_INFO, 1, __version__)
    read: dict[str, list[Family]] = {}
    sections = [section for section in SECTIONS if section.is_configured()]
    try:
        with open_snapshot() as snapshot, shared_reads():
            for section in sections:
                read[section.name] = _read(section, snapshot, about)
    # The read-only transaction could not start, or the connection was lost. Keep the metrics that were already read.
    except Exception as error:
        signals.scrape_failed.send_robust(scrape, section="", exception=error)
    for section in sections[len(read) :]:
        about.set(SECTION_UP, 0, section.name)
    unused = [Family(metric) for section in SECTIONS if section not in sections for metric in section.metrics]
    return [*about.families(), *(family for families in read.values() for family in families), *unused]


def declared() -> list[Family]:
    """Return all metric families without samples. Makes no queries."""
    return [
        Family(metric) for metric in (*SCRAPE_METRICS, *(metric for section in SECTIONS for metric in section.metrics))
    ]


def _read(section: Section, snapshot: ScrapeSnapshot, about: Readings) -> list[Family]:
    began = time.perf_counter()
    readings = Readings(section.metrics)
    try:
        with snapshot.part():
            section.read(readings)
    except Exception as error:
        signals.scrape_failed.send_robust(scrape, section=section.name, exception=error)
        about.set(SECTION_UP, 0, section.name)
        return []
    about.set(SECTION_UP, 1, section.name)
    about.set(SECTION_SECONDS, time.perf_counter() - began, section.name)
    about.set(LEFT_OUT, readings.left_out, section.name)
    for name, number in readings.lower_bounds.items():
        about.set(LOWER_BOUNDS, number, name)
    return readings.families()


# --- Read the metrics from one read-only database snapshot, within a time limit -----------------------------
# Each section (a group of related metrics) is read in a savepoint, so a section that fails does not abort the transaction
# for the others.

STATEMENT_TIMEOUT_MS: Final = 1_500
SECTION_TIMEOUT_SECONDS: Final = 3.0
# The time limit for reading all metrics. It is below the 10 seconds after which Prometheus gives up by default.
SCRAPE_TIMEOUT_SECONDS: Final = 6.0


class ScrapeTimeoutError(Exception):
    """Raised when reading all metrics, or one group of them, exceeds its time limit."""


class ScrapeSnapshot:
    """Tracks the time that is left for one scrape. Created by `open_snapshot()`."""

    def __init__(self) -> None:
        self._end = time.monotonic() + SCRAPE_TIMEOUT_SECONDS

    @contextmanager
    def part(self) -> Iterator[None]:
        """
        Read one group of metrics in a savepoint.

        A statement that would start after the time limit raises `ScrapeTimeoutError`.
        """
        end = min(self._end, time.monotonic() + SECTION_TIMEOUT_SECONDS)

        def check_deadline(execute: Any, sql: str, params: Any, many: bool, context: Any) -> Any:  # noqa: FBT001
            if time.monotonic() > end:
                raise ScrapeTimeoutError
            return execute(sql, params, many, context)

        with transaction.atomic(using=database()), connections[database()].execute_wrapper(check_deadline):
            yield


@contextmanager
def open_snapshot() -> Iterator[ScrapeSnapshot]:
    """
    Run the block in a read-only REPEATABLE READ transaction with time limits.

    If the caller already has a transaction open, only the time limits apply; its isolation level is left unchanged.
    """
    connection = connections[database()]
    begins = not connection.in_atomic_block and connection.get_autocommit()
    with transaction.atomic(using=database()), bounded():
        if begins:
            ONE_SNAPSHOT.count()
            NO_JIT.count()
        with time_limited(STATEMENT_TIMEOUT_MS, restore=not begins):
            yield ScrapeSnapshot()
