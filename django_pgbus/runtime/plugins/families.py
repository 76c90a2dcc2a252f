"""Data types for metrics. A family is one metric together with its samples."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from itertools import islice
from typing import Any, Final, TypeVar

from django_pgbus.storage.queues.stats import Count

T = TypeVar("T")

# The maximum number of queues, consumer groups or tasks that get their own labeled samples in one group of metrics.
MAX_SERIES: Final = 500


class MetricKind(StrEnum):
    """The type of a metric, as in Prometheus."""

    GAUGE = "gauge"  # goes up and down
    COUNTER = "counter"  # only rises
    HISTOGRAM = "histogram"


@dataclass(frozen=True, slots=True)
class Metric:
    """The definition of a metric. If `bounded`, its query stops counting at a limit, so the true value can be higher."""

    name: str
    help: str
    labels: tuple[str, ...] = ()
    kind: MetricKind = MetricKind.GAUGE
    bounded: bool = False
    # Takes the metric's value from the subject that is passed to `Readings.set_each()`. None omits the sample.
    value: Callable[[Any], float | Count | None] = field(default=lambda subject: None, compare=False, kw_only=True)


@dataclass(frozen=True, slots=True)
class Histogram:
    """The count in each bucket (not cumulative) and the sum of all values. The last bucket is above the highest bound."""

    bounds: Sequence[float]
    counts: Sequence[int]
    sum: float


@dataclass(frozen=True, slots=True)
class Sample:
    """One value of a metric. `labels` holds the label values in the order of `Metric.labels`."""

    labels: tuple[str, ...]
    value: float | Histogram


@dataclass(frozen=True, slots=True)
class Family:
    """A metric and its samples."""

    metric: Metric
    samples: Sequence[Sample] = ()

    def numbers(self) -> list[tuple[tuple[str, ...], float]]:
        """Return (labels, value) of the samples that are single numbers."""
        return [
            (sample.labels, float(sample.value)) for sample in self.samples if not isinstance(sample.value, Histogram)
        ]

    def histograms(self) -> list[tuple[tuple[str, ...], Histogram]]:
        """Return (labels, histogram) of the samples that are histograms."""
        return [(sample.labels, sample.value) for sample in self.samples if isinstance(sample.value, Histogram)]


class Readings:
    """Collects the samples of one `Section` (a group of metrics that are read together) during a scrape."""

    def __init__(self, metrics: Iterable[Metric]) -> None:
        self._samples: dict[Metric, list[Sample]] = {metric: [] for metric in metrics}
        self.left_out = 0
        self.lower_bounds = {metric.name: 0 for metric in self._samples if metric.bounded}

    def set(self, metric: Metric, value: float | Count | Histogram, *labels: str) -> None:
        """Record a value for one of the metrics that this object collects."""
        if isinstance(value, Count):
            self.lower_bounds[metric.name] += value.more
            value = value.number
        self._samples[metric].append(Sample(labels, value))

    def set_each(self, metrics: Iterable[Metric], subject: object, *labels: str) -> None:
        """Record the value that each metric takes from `subject`, such as the statistics of one queue."""
        for metric in metrics:
            if (value := metric.value(subject)) is not None:
                self.set(metric, value, *labels)

    def first(self, found: Iterable[T]) -> list[T]:
        """Return the first `MAX_SERIES` items. Count the others in `left_out`, which is exported as a metric."""
        rest = iter(found)
        shown = list(islice(rest, MAX_SERIES))
        self.left_out += sum(1 for _ in rest)
        return shown

    def families(self) -> list[Family]:
        """Return the collected samples grouped by metric, in the order in which the metrics were declared."""
        return [Family(metric, samples) for metric, samples in self._samples.items()]


@dataclass(frozen=True, slots=True, kw_only=True)
class Section:
    """A group of metrics that one function reads. If that function fails, all of them are omitted."""

    name: str
    title: str
    metrics: tuple[Metric, ...]
    read: Callable[[Readings], None]
    is_configured: Callable[[], bool] = lambda: True  # If it returns False, a scrape skips the section.
