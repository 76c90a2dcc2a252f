"""Build the page of metrics from their declarations."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from generators.common import table

INTRO = """# Metrics

`/pgbus/api/metrics` and the AppSignal integration report these metrics. [Monitoring](../guides/monitoring.md) explains
how to collect them. The values cover the whole database, so scrape only one process. Zero values are reported too.

A metric marked *lower bound* stops counting at a limit, so that a large backlog does not slow the scrape. The limits are
10,000 jobs per queue and state (1,000 with a hundred queues), a million parked jobs or slots, and 100,000 uniqueness keys.
`pgbus_scrape_lower_bounds` counts the samples that have reached their limit.

Separate series are reported for at most 500 queues, 50 streams with 20 consumer groups each (in name order), and the 500
busiest tasks. `pgbus_series_left_out` counts the rest. Metrics never contain task arguments, keys or topics."""


def page() -> str:
    from django_pgbus.observability.metrics import SCRAPE_METRICS, SECTIONS

    parts = [
        f"## {section.title}\n\nSection `{section.name}`.\n\n{_metric_table(section.metrics)}" for section in SECTIONS
    ]
    return "\n\n".join([INTRO, *parts, f"## The scrape itself\n\n{_metric_table(SCRAPE_METRICS)}"])


def _metric_table(declared: Iterable[Any]) -> str:
    rows = [
        (
            f"`{metric.name}`",
            metric.kind.value,
            ", ".join(f"`{label}`" for label in metric.labels),
            metric.help + (" *Lower bound.*" if metric.bounded else ""),
        )
        for metric in declared
    ]
    return table(("Metric", "Type", "Labels", "Meaning"), rows)
