"""Read the filters of the Errors page from a request."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Final

from django.http import QueryDict
from django.utils.timezone import is_aware, make_aware
from django.utils.translation import gettext

from django_pgbus.admin.common.params import clean_parameter
from django_pgbus.search import JobFilter, parse_time

FILTERS: Final = ("task", "queue", "exception", "since", "until")
JOB_LIST_FILTERS: Final = ("q", "state", "worker", "error_group")  # Only the Jobs page has these.
MAX_FILTER_LENGTH: Final = 1_000


def chosen_filters(query: QueryDict) -> dict[str, str]:
    """Return the filters that have a value, as the user typed them."""
    return {name: value for name in FILTERS if (value := clean_parameter(query, name, MAX_FILTER_LENGTH))}


def unsupported_filters(query: QueryDict) -> dict[str, str]:
    """Return the filters of the Jobs page that this page cannot apply. Ignoring one would widen an action."""
    return {name: value for name in JOB_LIST_FILTERS if (value := clean_parameter(query, name, MAX_FILTER_LENGTH))}


def job_filter(chosen: Mapping[str, str], *, states: tuple[str, ...] = (), group: str = "") -> JobFilter:
    """Return the filter for these values. Raise ValueError with a message for the user if one is invalid."""
    try:
        since, until = (aware(parse_time(chosen[name])) if name in chosen else None for name in ("since", "until"))
    except ValueError:
        raise ValueError(gettext("Enter a time such as 30m, 1h, 7d or 2025-01-31 14:00.")) from None
    if since and until and since > until:
        raise ValueError(gettext("The start of the time range must not be after its end."))
    exact = {name: chosen.get(name, "") for name in ("task", "queue", "exception")}
    return JobFilter(states=states, since=since, until=until, error_group=group, **exact)


def aware(at: datetime) -> datetime:
    """Return `at` with a time zone. Without USE_TZ, the database returns naive times in the current zone."""
    return at if is_aware(at) else make_aware(at)
