"""The Insights page: throughput, run times, waits and failures by task and queue, over an hour, a day or a week."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from typing import Any, Final
from urllib.parse import urlencode

from django.http import HttpRequest
from django.utils.formats import date_format
from django.utils.timezone import is_aware, localtime
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _
from django.utils.translation import gettext_lazy as singular_lazy

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import SinglePageAdmin
from django_pgbus.admin.common.params import clean_parameter
from django_pgbus.admin.entries import InsightsEntry
from django_pgbus.admin.errors.entry import Error
from django_pgbus.insights import stats
from django_pgbus.insights.stats import Point, Runs, Window
from django_pgbus.reporting.formatting import path_html
from django_pgbus.reporting.job_status import Text

MAX_TASKS: Final = 50
MAX_QUEUES: Final = 50
MAX_FILTER_LENGTH: Final = 500
WINDOW_LABELS: Final[dict[Window, Text]] = {
    Window.HOUR: _("Last hour"),
    Window.DAY: _("Last 24 hours"),
    Window.WEEK: _("Last 7 days"),
}
RUN_CHART_TITLES: Final[dict[Window, Text]] = {
    Window.HOUR: _("Runs per minute"),
    Window.DAY: _("Runs per ten minutes"),
    Window.WEEK: _("Runs per hour"),
}


@dataclass(frozen=True, slots=True, kw_only=True)
class InsightFilters:
    """The time window, sort order and filters from the query string."""

    window: Window
    order: str
    task: str
    queue: str

    @classmethod
    def of(cls, request: HttpRequest) -> InsightFilters:
        """Parse the request's query string. Missing or invalid values fall back to their defaults."""
        window, order = request.GET.get("window", ""), request.GET.get("order", "")
        return cls(
            window=Window(window) if window in set(Window) else Window.HOUR,
            order=order if order in stats.ORDERS else "run_seconds",
            task=clean_parameter(request.GET, "task", MAX_FILTER_LENGTH),
            queue=clean_parameter(request.GET, "queue", MAX_FILTER_LENGTH),
        )

    def url(self, **changes: Any) -> str:
        """Return a query string for these filters, with the values in `changes` replacing the current ones."""
        filters = replace(self, **changes)
        query = {"window": filters.window.value, "order": filters.order, "task": filters.task, "queue": filters.queue}
        return f"?{urlencode({name: value for name, value in query.items() if value})}"


class InsightsAdmin(SinglePageAdmin, InsightsEntry):
    """The admin page with statistics about finished runs."""

    page_template = "insights.html"

    def page_context(self, request: HttpRequest) -> dict[str, Any]:
        """Return the context for the statistics for the selected time window, optionally for one task or queue."""
        filters = InsightFilters.of(request)
        overall = stats.overall(filters.window, filters.task, filters.queue)
        tasks = stats.by_task(filters.window, MAX_TASKS + 1, filters.order, filters.task, filters.queue)
        queues = stats.by_queue(filters.window, MAX_QUEUES + 1, filters.task, filters.queue)
        points = stats.series(filters.window, filters.task, filters.queue)
        errors_url = self.link(request, Error)
        return {
            "title": _("Insights"),
            "windows": [
                {"label": label, "url": filters.url(window=window), "chosen": window is filters.window}
                for window, label in WINDOW_LABELS.items()
            ],
            "window": filters.window.value,
            "order": filters.order,
            "task": formatting.printable(filters.task),
            "queue": formatting.printable(filters.queue),
            "all_url": filters.url(task="", queue=""),
            "cards": list(_cards(overall, filters.window)),
            "charts": _charts(points, filters.window) if overall.number else [],
            "slower": [
                {
                    "path": path_html(slowdown.task),
                    "url": filters.url(task=slowdown.task),
                    "factor": formatting.decimal(round(slowdown.now / slowdown.before, 1)),
                    "now": formatting.age(slowdown.now),
                    "before": formatting.age(slowdown.before),
                    "runs": formatting.number(slowdown.runs),
                }
                for slowdown in stats.slowdowns(filters.window, task=filters.task, queue=filters.queue)
            ],
            "nothing": not overall.number,
            "orders": {name: filters.url(order=name) for name in stats.ORDERS},
            "tasks": formatting.first_rows([_row(runs, filters, "task", errors_url) for runs in tasks], MAX_TASKS),
            "queues": formatting.first_rows([_row(runs, filters, "queue", errors_url) for runs in queues], MAX_QUEUES),
        }


# --- numbers ------------------------------------------------------------------------------------------------


def _cards(runs: Runs, window: Window) -> Iterator[dict[str, Any]]:
    """Yield the summary cards: number of runs, failure rate, run time and wait percentiles, and any other outcomes."""
    per_minute = {"number": formatting.decimal(runs.number * formatting.MINUTE / window.seconds)}
    yield {
        "label": ngettext("run", "runs", runs.number),
        "number": formatting.number(runs.number),
        "note": gettext("%(number)s per minute") % per_minute,
    }
    yield {
        "label": singular_lazy("failed"),
        "number": formatting.percent(runs.failure_rate) if runs.number else formatting.EMPTY_VALUE,
        "note": gettext("%(failed)s to be retried, %(dead)s permanently")
        % {"failed": formatting.number(runs.failed), "dead": formatting.number(runs.dead)},
    }
    quantiles = gettext("p50 %(half)s, p99 %(most)s")
    for label, of in ((_("run time, p95"), runs.run_percentile), (_("wait, p95"), runs.wait_percentile)):
        params = {"half": formatting.age_or_dash(of(0.5)), "most": formatting.age_or_dash(of(0.99))}
        yield {
            "label": label,
            "number": formatting.age_or_dash(of(0.95)),
            "note": quantiles % params if runs.number else "",
        }
    other_outcomes = (
        (ngettext("snoozed", "snoozed", runs.snoozed), runs.snoozed),
        (ngettext("superseded", "superseded", runs.superseded), runs.superseded),
        (ngettext("handed back", "handed back", runs.handed_back), runs.handed_back),
    )
    for ended, number in other_outcomes:
        if number:
            yield {"label": ended, "number": formatting.number(number)}


def _row(runs: Runs, filters: InsightFilters, by: str, errors_url: str) -> dict[str, Any]:
    name = runs.task if by == "task" else runs.queue
    failed = ngettext("%(number)s attempt", "%(number)s attempts", runs.failed + runs.dead)
    failures = {"task": filters.task, "queue": filters.queue, by: name, "since": filters.window.value}
    errors_query = urlencode({key: value for key, value in failures.items() if value})
    return {
        "name": formatting.printable(name) or gettext("others"),
        "path": path_html(name) if by == "task" and name else "",
        "url": filters.url(**{by: name}) if name else "",
        "chosen": bool(name) and name == getattr(filters, by),
        "event": runs.event,
        "number": formatting.number(runs.number),
        "per_minute": formatting.decimal(runs.number * formatting.MINUTE / filters.window.seconds),
        "failed": formatting.percent(runs.failure_rate) if runs.number else formatting.EMPTY_VALUE,
        "failures": failed % {"number": formatting.number(runs.failed + runs.dead)} if runs.failed or runs.dead else "",
        "errors_url": f"{errors_url}?{errors_query}" if errors_url and name else "",
        "time": formatting.age(runs.run_seconds),
        "run": [formatting.age_or_dash(runs.run_percentile(q)) for q in (0.5, 0.95, 0.99)],
        "longest": formatting.age_or_dash(runs.longest if runs.number else None),
        "wait": [formatting.age_or_dash(runs.wait_percentile(q)) for q in (0.5, 0.95, 0.99)],
    }


# --- charts -------------------------------------------------------------------------------------------------


def _charts(points: Sequence[Point], window: Window) -> list[dict[str, Any]]:
    times = [point.at for point in points]
    ran = [
        Series(kind="good", label=singular_lazy("succeeded"), values=[point.succeeded for point in points]),
        Series(kind="wait", label=_("failed, with a retry"), values=[point.failed for point in points]),
        Series(kind="bad", label=_("dead letters"), values=[point.dead for point in points]),
    ]
    took = [Series(kind="busy", label=_("run time"), values=[point.run_p95 for point in points])]
    waited = [Series(kind="busy", label=_("wait"), values=[point.wait_p95 for point in points])]
    tick = partial(_tick, window=window)

    return [
        {"id": "runs", "title": RUN_CHART_TITLES[window], **stacked(times, ran, tick)},
        {"id": "run-time", "title": _("Run time, p95"), **lines(times, took, tick)},
        {"id": "waits", "title": _("Wait, p95"), **lines(times, waited, tick)},
    ]


def _tick(at: datetime, window: Window) -> str:
    local = localtime(at) if is_aware(at) else at
    return date_format(local, "D j") if window is Window.WEEK else f"{local:%H:%M}"


# --- Compute the SVG geometry of the charts -----------------------------------------------------------------
# A chart is drawn in a box of `WIDTH` by `HEIGHT` units. The style sheet sets its colours and on-screen size. Each chart
# also carries its values as table rows, which the templates show below it.

WIDTH: Final = 1000
HEIGHT: Final = 100
GAP: Final = 0.12  # space between bars, as a fraction of a bar's width
LABEL_COUNT: Final = 5  # The number of labels on the time axis.
AXIS_STEPS: Final = (1, 1.5, 2, 2.5, 3, 4, 5, 6, 8, 10)  # The y-axis ends at one of these, times a power of ten.
# Round durations, in seconds, at which the y-axis of a duration chart can end.
TIME_STEPS_SECONDS: Final = (0.01, 0.05, 0.1, 0.5, 1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 86_400)

Tick = Callable[[datetime], str]  # formats a label on the time axis


@dataclass(frozen=True, slots=True, kw_only=True)
class Series:
    """One data series. `kind` selects its colour and `label` names it in the legend."""

    kind: str
    label: Any
    values: Sequence[float | None]


def sparkline(values: Sequence[float]) -> dict[str, str]:
    """Return the SVG paths of a line and the area below it, or an empty dict for fewer than two values."""
    if len(values) < 2:
        return {}
    top = max(values) or 1
    step = WIDTH / (len(values) - 1)
    points = [
        f"{_coordinate(index * step)} {_coordinate(HEIGHT - value / top * HEIGHT)}"
        for index, value in enumerate(values)
    ]
    line = "M" + " L".join(points)
    return {"line": line, "area": f"{line} L{WIDTH} {HEIGHT} L0 {HEIGHT}Z", "box": f"0 0 {WIDTH} {HEIGHT}"}


def stacked(times: Sequence[datetime], series: Sequence[Series], tick: Tick) -> dict[str, Any]:
    """Return a stacked bar chart with one bar per timestamp."""
    sums = [sum(value or 0 for value in at) for at in zip(*(data_series.values for data_series in series), strict=True)]
    top = _rounded_up(max(sums, default=0))
    bar_width = WIDTH / max(1, len(times))
    below = [0.0] * len(times)
    shapes = []
    for data_series in series:
        bars = []
        for index, value in enumerate(data_series.values):
            if value:
                high = value / top * HEIGHT
                below[index] += high
                left, upper = _coordinate(index * bar_width + bar_width * GAP / 2), _coordinate(HEIGHT - below[index])
                width = _coordinate(bar_width * (1 - GAP))
                bars.append(f"M{left} {upper}h{width}v{_coordinate(high)}h-{width}z")
        shapes.append({"kind": data_series.kind, "path": "".join(bars)})
    return _chart(
        times, series, shapes, tick, [formatting.decimal(top), formatting.decimal(top / 2), "0"], formatting.decimal
    )


def lines(times: Sequence[datetime], series: Sequence[Series], tick: Tick) -> dict[str, Any]:
    """Return a line chart of durations in seconds. A value of None leaves a gap in the line."""
    largest = max((value for data_series in series for value in data_series.values if value is not None), default=0.0)
    top = next((limit for limit in TIME_STEPS_SECONDS if limit >= largest), 0) or _rounded_up(largest)
    bar_width = WIDTH / max(1, len(times))
    shapes = []
    for data_series in series:
        path, drawing = "", False
        for index, value in enumerate(data_series.values):
            if value is not None:
                high = _coordinate(HEIGHT - value / top * HEIGHT)
                # Draw a horizontal step, so that an isolated value is visible too.
                path += f"{'L' if drawing else 'M'}{_coordinate(index * bar_width)} {high}h{_coordinate(bar_width)}"
            drawing = value is not None
        shapes.append({"kind": data_series.kind, "path": path})
    return _chart(times, series, shapes, tick, [formatting.age(top), formatting.age(top / 2), "0"], formatting.age)


def _chart(
    times: Sequence[datetime],
    series: Sequence[Series],
    shapes: Sequence[dict[str, str]],
    tick: Tick,
    scale: Sequence[str],
    format_value: Callable[[float], str],
) -> dict[str, Any]:
    """Return a chart's template context: `shapes` plus the legend, axis labels, tooltips and table of values."""
    cells = [
        [formatting.EMPTY_VALUE if value is None else format_value(value) for value in data_series.values]
        for data_series in series
    ]
    rows = [
        {"at": formatting.timestamp(at), "cells": list(row_cells)}
        for at, row_cells in zip(times, zip(*cells, strict=True), strict=True)
    ]
    bar_width = WIDTH / max(1, len(times))
    hints = [
        {
            "x": _coordinate(index * bar_width),
            "text": " · ".join(
                [
                    formatting.timestamp(at),
                    *(f"{data_series.label} {cell}" for data_series, cell in zip(series, row_cells, strict=True)),
                ]
            ),
        }
        for index, (at, row_cells) in enumerate(zip(times, zip(*cells, strict=True), strict=True))
    ]
    return {
        "box": f"0 0 {WIDTH} {HEIGHT}",
        "legend": [{"kind": data_series.kind, "label": data_series.label} for data_series in series],
        "shapes": shapes,
        "scale": scale,
        "times": [tick(times[round(index * (len(times) - 1) / (LABEL_COUNT - 1))]) for index in range(LABEL_COUNT)]
        if times
        else [],
        "hints": hints,
        "wide": _coordinate(bar_width),
        "rows": rows,
        "empty": not any(value for data_series in series for value in data_series.values),
    }


def _rounded_up(value: float) -> float:
    """Round `value` up to one of `AXIS_STEPS` times a power of ten."""
    if value <= 0:
        return 1
    power = 10.0 ** math.floor(math.log10(value))
    return next(step * power for step in AXIS_STEPS if step * power >= value * 0.999999)


def _coordinate(value: float) -> str:
    """Format an SVG coordinate, independently of the active locale."""
    return f"{value:.2f}".rstrip("0").rstrip(".")
