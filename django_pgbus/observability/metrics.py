"""
Collect all metrics in a form that does not depend on a monitoring system.

The metrics and their help texts are defined in `engine_metrics.py` and in each feature's `metrics` module, in groups called
sections. If a section cannot be read, its metrics are omitted and `pgbus_scrape_section_up` is 0 for it.
"""

from __future__ import annotations

import time
from collections.abc import Iterable
from typing import Final

from django_pgbus import __version__, features, signals
from django_pgbus.observability import demand, engine_metrics
from django_pgbus.observability.snapshot import ScrapeSnapshot, open_snapshot
from django_pgbus.runtime.plugins.families import Family, Metric, Readings, Section
from django_pgbus.storage.postgres.shared_reads import shared_reads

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
    scrape_readings = Readings(SCRAPE_METRICS)
    scrape_readings.set(BUILD_INFO, 1, __version__)
    configured_sections = [section for section in SECTIONS if section.is_configured()]
    families_by_section: dict[str, list[Family]] = {}
    try:
        with open_snapshot() as snapshot, shared_reads():
            for section in configured_sections:
                families_by_section[section.name] = _read_section(section, snapshot, scrape_readings)
    # The read-only transaction could not start, or the connection was lost. Keep the metrics that were already read.
    except Exception as error:
        signals.scrape_failed.send_robust(scrape, section="", exception=error)
    unreached_sections = configured_sections[len(families_by_section) :]
    for section in unreached_sections:
        scrape_readings.set(SECTION_UP, 0, section.name)

    families = scrape_readings.families()
    for section_families in families_by_section.values():
        families += section_families
    for section in SECTIONS:
        # A section whose feature the project does not use is not read, but its metrics are still declared.
        if section not in configured_sections:
            families += _without_samples(section.metrics)
    return families


def declared() -> list[Family]:
    """Return all metric families without samples. Makes no queries."""
    families = _without_samples(SCRAPE_METRICS)
    for section in SECTIONS:
        families += _without_samples(section.metrics)
    return families


def _without_samples(metrics: Iterable[Metric]) -> list[Family]:
    return [Family(metric) for metric in metrics]


def _read_section(section: Section, snapshot: ScrapeSnapshot, scrape_readings: Readings) -> list[Family]:
    """Return a section's metrics, or none if reading them fails. Record in `scrape_readings` how that went."""
    started_at = time.perf_counter()
    readings = Readings(section.metrics)
    try:
        with snapshot.section():
            section.read(readings)
    except Exception as error:
        signals.scrape_failed.send_robust(scrape, section=section.name, exception=error)
        scrape_readings.set(SECTION_UP, 0, section.name)
        return []
    scrape_readings.set(SECTION_UP, 1, section.name)
    scrape_readings.set(SECTION_SECONDS, time.perf_counter() - started_at, section.name)
    scrape_readings.set(LEFT_OUT, readings.left_out, section.name)
    # Some queries stop counting at a limit. Report how many samples of each metric have reached it.
    for metric_name, capped_samples in readings.lower_bounds.items():
        scrape_readings.set(LOWER_BOUNDS, capped_samples, metric_name)
    return readings.families()
