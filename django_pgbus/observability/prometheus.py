"""
Export the metrics to Prometheus. Requires the `prometheus` extra.

The pgbus metrics view returns `exposition()`. A project that has its own metrics endpoint can add the pgbus metrics to
it with `registry.register(PgbusCollector())`.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import accumulate

from prometheus_client import CollectorRegistry
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
from prometheus_client.exposition import choose_encoder
from prometheus_client.metrics_core import Metric as PrometheusFamily
from prometheus_client.registry import Collector
from prometheus_client.utils import floatToGoString

from django_pgbus.observability.metrics import declared, scrape
from django_pgbus.runtime.plugins.families import Family, Histogram, MetricKind

UNITS = ("seconds", "bytes")


class PgbusCollector(Collector):
    """A Prometheus collector. It reads all metrics from the database, so scraping a single process is enough."""

    def describe(self) -> Iterator[PrometheusFamily]:
        """Yield the metric definitions without values, so that registering the collector makes no queries."""
        yield from map(_to_prometheus, declared())

    def collect(self) -> Iterator[PrometheusFamily]:
        """Query the database and yield the current metrics."""
        yield from map(_to_prometheus, scrape())


def exposition(accept: str) -> tuple[bytes, str]:
    """Return the encoded metrics and their content type, in the format that the Accept header requests."""
    registry = CollectorRegistry(auto_describe=False)
    registry.register(PgbusCollector())
    encode, content_type = choose_encoder(accept)
    return encode(registry), content_type


def _to_prometheus(family: Family) -> PrometheusFamily:
    metric = family.metric
    unit = _unit_of(metric.name)
    match metric.kind:
        case MetricKind.HISTOGRAM:
            histogram = HistogramMetricFamily(metric.name, metric.help, labels=metric.labels, unit=unit)
            for labels, sample in family.histograms():
                histogram.add_metric(labels, _buckets(sample), sample.sum)
            return histogram
        case MetricKind.COUNTER:
            counter = CounterMetricFamily(metric.name, metric.help, labels=metric.labels)
            for labels, value in family.numbers():
                counter.add_metric(labels, value)
            return counter
        case MetricKind.GAUGE:
            gauge = GaugeMetricFamily(metric.name, metric.help, labels=metric.labels, unit=unit)
            for labels, value in family.numbers():
                gauge.add_metric(labels, value)
            return gauge


def _unit_of(metric_name: str) -> str:
    for unit in UNITS:
        if metric_name.endswith(f"_{unit}"):
            return unit
    return ""


def _buckets(histogram: Histogram) -> list[tuple[str, float]]:
    """Return the histogram's buckets with cumulative counts, as Prometheus expects."""
    bounds = [*map(floatToGoString, histogram.bounds), "+Inf"]
    return list(zip(bounds, accumulate(histogram.counts), strict=True))
