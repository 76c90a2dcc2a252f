"""
Collect all metrics in a form that does not depend on a monitoring system.

The metrics and their help texts are defined in `sections/`. A section is a group of related metrics. If one cannot be read,
its metrics are omitted and `pgbus_scrape_section_up` is 0 for it. The other sections are still returned.
"""

from __future__ import annotations

import time
from typing import Final

from django_pgbus import __version__, signals
from django_pgbus.observability.families import Family, Metric, Readings, Section
from django_pgbus.observability.sections import SECTIONS
from django_pgbus.observability.snapshot import ScrapeSnapshot, open_snapshot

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
    "Queues, streams, consumer groups or tasks omitted because a section reports at most 500. This is a lower bound.",
    ("section",),
)
LOWER_BOUNDS: Final = Metric(
    "pgbus_scrape_lower_bounds",
    "Number of samples of the metric that reached the counting limit, so their true value may be higher.",
    ("metric",),
)
SCRAPE_METRICS: Final = (BUILD_INFO, SECTION_UP, SECTION_SECONDS, LEFT_OUT, LOWER_BOUNDS)


def scrape() -> list[Family]:
    """Read and return all metrics. If the database is slow or unreachable, omit the affected metrics instead of raising."""
    about = Readings(SCRAPE_METRICS)
    about.set(BUILD_INFO, 1, __version__)
    read: dict[str, list[Family]] = {}
    sections = [section for section in SECTIONS if section.is_configured()]
    try:
        with open_snapshot() as snapshot:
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
