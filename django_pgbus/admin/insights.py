"""The Insights page: throughput, run times, waits and failures by task and queue, over an hour, a day or a week."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from typing import Any, Final, Literal
from urllib.parse import urlencode

from django.http import HttpRequest
from django.utils.formats import date_format
from django.utils.timezone import is_aware, localtime
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _
from django.utils.translation import gettext_lazy as singular_lazy

from django_pgbus.admin import charts
from django_pgbus.admin.charts import Series
from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import SinglePageAdmin
from django_pgbus.admin.common.params import clean_parameter
from django_pgbus.admin.entries import InsightsEntry
from django_pgbus.admin.errors.entry import Error
from django_pgbus.insights import stats
from django_pgbus.insights.stats import Point, Runs, Slowdown, Window
from django_pgbus.operations.reporting.formatting import path_html, precise_age
from django_pgbus.operations.reporting.job_status import Text

MAX_TASKS: Final = 50
MAX_QUEUES: Final = 50
PERCENTILES: Final = (0.5, 0.95, 0.99)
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
        window = request.GET.get("window", "")
        order = request.GET.get("order", "")
        return cls(
            window=Window(window) if window in set(Window) else Window.HOUR,
            order=order if order in stats.ORDERS else "run_seconds",
            task=clean_parameter(request.GET, "task"),
            queue=clean_parameter(request.GET, "queue"),
        )

    def url(self, **changes: Any) -> str:
        """Return a link to this page with some filters changed, such as "?window=24h&order=failures"."""
        filters = replace(self, **changes)
        query = {"window": filters.window.value, "order": filters.order, "task": filters.task, "queue": filters.queue}
        return f"?{urlencode({name: value for name, value in query.items() if value})}"


class InsightsAdmin(SinglePageAdmin, InsightsEntry):
    """The admin page with statistics about finished runs."""

    page_template = "insights.html"

    def page_context(self, request: HttpRequest) -> dict[str, Any]:
        """
        Return the context for the page.

        The query string may have:

            window=24h              the period: "1h" (the default), "24h" or "7d"
            order=failures          what the tasks are sorted by: one of `stats.ORDERS`
            task=PATH, queue=NAME   only the runs of this task, or in this queue
        """
        filters = InsightFilters.of(request)
        overall = stats.overall(filters.window, filters.task, filters.queue)
        # One extra row is read to tell whether a table is cut off.
        tasks = stats.by_task(
            filters.window, most=MAX_TASKS + 1, order=filters.order, task=filters.task, queue=filters.queue
        )
        queues = stats.by_queue(filters.window, most=MAX_QUEUES + 1, task=filters.task, queue=filters.queue)
        points = stats.series(filters.window, filters.task, filters.queue)
        errors_url = self.url_if_permitted(request, Error)
        slowdowns = stats.slowdowns(filters.window, task=filters.task, queue=filters.queue)
        task_rows = [_row(runs, filters, "task", errors_url) for runs in tasks]
        queue_rows = [_row(runs, filters, "queue", errors_url) for runs in queues]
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
            "slower": [_slowdown_row(slowdown, filters) for slowdown in slowdowns],
            "nothing": not overall.number,
            "orders": {name: filters.url(order=name) for name in stats.ORDERS},
            "tasks": formatting.first_rows(task_rows, MAX_TASKS),
            "queues": formatting.first_rows(queue_rows, MAX_QUEUES),
        }


# --- numbers ------------------------------------------------------------------------------------------------


def _cards(runs: Runs, window: Window) -> Iterator[dict[str, Any]]:
    yield {
        "label": ngettext("run", "runs", runs.number),
        "number": formatting.number(runs.number),
        "note": gettext("%(number)s per minute") % {"number": _per_minute(runs, window)},
    }
    failures = {"failed": formatting.number(runs.failed), "dead": formatting.number(runs.dead)}
    yield {
        "label": singular_lazy("failed"),
        "number": _failure_rate(runs),
        "note": gettext("%(failed)s to be retried, %(dead)s permanently") % failures,
    }
    yield _percentile_card(_("run time, p95"), runs.run_percentile, has_runs=bool(runs.number))
    yield _percentile_card(_("wait, p95"), runs.wait_percentile, has_runs=bool(runs.number))
    other_outcomes = (
        (ngettext("snoozed", "snoozed", runs.snoozed), runs.snoozed),
        (ngettext("superseded", "superseded", runs.superseded), runs.superseded),
        (ngettext("handed back", "handed back", runs.handed_back), runs.handed_back),
    )
    for label, number in other_outcomes:
        if number:
            yield {"label": label, "number": formatting.number(number)}


def _percentile_card(label: Text, percentile: Callable[[float], float | None], *, has_runs: bool) -> dict[str, Any]:
    p50, p95, p99 = (precise_age(percentile(fraction)) for fraction in PERCENTILES)
    note = gettext("p50 %(half)s, p99 %(most)s") % {"half": p50, "most": p99}
    return {"label": label, "number": p95, "note": note if has_runs else ""}


def _per_minute(runs: Runs, window: Window) -> str:
    return formatting.decimal(runs.number * formatting.MINUTE / window.seconds)


def _failure_rate(runs: Runs) -> str:
    return formatting.percent(runs.failure_rate) if runs.number else formatting.EMPTY_VALUE


def _slowdown_row(slowdown: Slowdown, filters: InsightFilters) -> dict[str, Any]:
    """Return the row of a task whose runs take longer now than on the day before."""
    return {
        "path": path_html(slowdown.task),
        "url": filters.url(task=slowdown.task),
        "factor": formatting.decimal(round(slowdown.now / slowdown.before, 1)),
        "now": formatting.age(slowdown.now),
        "before": formatting.age(slowdown.before),
        "runs": formatting.number(slowdown.runs),
    }


def _row(runs: Runs, filters: InsightFilters, grouped_by: Literal["task", "queue"], errors_url: str) -> dict[str, Any]:
    """Return the row of one task or one queue. `errors_url` is "" if the user may not view the Errors page."""
    # A worker that runs too many different tasks counts the excess together, under an empty name. That row is called
    # "others", and has no links.
    name = runs.task if grouped_by == "task" else runs.queue
    failures = runs.failed + runs.dead
    failures_text = ngettext("%(number)s attempt", "%(number)s attempts", failures)
    error_filters = {"task": filters.task, "queue": filters.queue, grouped_by: name, "since": filters.window.value}
    errors_query = urlencode({key: value for key, value in error_filters.items() if value})
    return {
        "name": formatting.printable(name) or gettext("others"),
        "path": path_html(name) if grouped_by == "task" and name else "",
        "url": filters.url(**{grouped_by: name}) if name else "",
        "chosen": bool(name) and name == getattr(filters, grouped_by),
        "event": runs.event,  # whether the task is an event handler
        "number": formatting.number(runs.number),
        "per_minute": _per_minute(runs, filters.window),
        "failed": _failure_rate(runs),
        "failures": failures_text % {"number": formatting.number(failures)} if failures else "",
        "errors_url": f"{errors_url}?{errors_query}" if errors_url and name else "",
        "time": formatting.age(runs.run_seconds),
        "run": [precise_age(runs.run_percentile(fraction)) for fraction in PERCENTILES],
        "longest": precise_age(runs.longest if runs.number else None),
        "wait": [precise_age(runs.wait_percentile(fraction)) for fraction in PERCENTILES],
    }


# --- charts -------------------------------------------------------------------------------------------------


def _charts(points: Sequence[Point], window: Window) -> list[dict[str, Any]]:
    times = [point.at for point in points]
    outcomes = [
        Series(kind="good", label=singular_lazy("succeeded"), values=[point.succeeded for point in points]),
        Series(kind="wait", label=_("failed, with a retry"), values=[point.failed for point in points]),
        Series(kind="bad", label=_("dead letters"), values=[point.dead for point in points]),
    ]
    run_times = Series(kind="busy", label=_("run time"), values=[point.run_p95 for point in points])
    waits = Series(kind="busy", label=_("wait"), values=[point.wait_p95 for point in points])
    format_time = partial(_axis_time, window=window)

    return [
        {"id": "runs", "title": RUN_CHART_TITLES[window], **charts.stacked(times, outcomes, format_time)},
        {"id": "run-time", "title": _("Run time, p95"), **charts.lines(times, [run_times], format_time)},
        {"id": "waits", "title": _("Wait, p95"), **charts.lines(times, [waits], format_time)},
    ]


def _axis_time(at: datetime, window: Window) -> str:
    """Return a label such as "Mon 4" or "14:30"."""
    local = localtime(at) if is_aware(at) else at
    return date_format(local, "D j") if window is Window.WEEK else f"{local:%H:%M}"
