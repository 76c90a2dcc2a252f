"""The filters of the Errors page and its actions, as in `?task=shop.tasks.charge&exception=TimeoutError&since=1h`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final
from urllib.parse import urlencode

from django.http import QueryDict
from django.utils.translation import gettext

from django_pgbus.admin.jobs.search import FILTER_LABELS, filter_value
from django_pgbus.operations.reporting.filters import JobFilter
from django_pgbus.operations.reporting.inputs import parse_time

FILTERS: Final = ("task", "queue", "exception", "since", "until")
JOBS_PAGE_ONLY_FILTERS: Final = [name for name in FILTER_LABELS if name not in FILTERS]


def read_filters(query: QueryDict) -> dict[str, str]:
    """Return the filters that have a value, as the user typed them."""
    return _values_of(FILTERS, query)


def unsupported_filters(query: QueryDict) -> dict[str, str]:
    """Return the filters of the Jobs page that this page cannot apply. Ignoring one would widen an action."""
    return _values_of(JOBS_PAGE_ONLY_FILTERS, query)


def _values_of(names: Iterable[str], query: QueryDict) -> dict[str, str]:
    values = {name: filter_value(query, name) for name in names}
    return {name: value for name, value in values.items() if value}


def query_string(filters: Mapping[str, str], **changes: Any) -> str:
    """Return the query string of these filters, with its "?". An empty value in `changes` removes a parameter."""
    values = {**filters, **changes}
    return "?" + urlencode({name: value for name, value in values.items() if value})


def job_filter(filters: Mapping[str, str], *, states: Iterable[str] = ()) -> JobFilter:
    """Return the filter for these values. Raise ValueError with a message for the user if one is invalid."""
    since = parse_time(filters["since"]) if "since" in filters else None
    until = parse_time(filters["until"], since=since) if "until" in filters else None
    if since and until and since > until:
        raise ValueError(gettext("The start of the time range must not be after its end."))
    return JobFilter(
        states=tuple(states),
        task=filters.get("task", ""),
        queue=filters.get("queue", ""),
        exception=filters.get("exception", ""),
        since=since,
        until=until,
    )
