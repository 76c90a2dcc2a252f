"""Change list filters that select event copies: the jobs that deliver an event to its handlers."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.db.models import QuerySet
from django.http import HttpRequest
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common.lists import ChoiceFilter, LinkedValueFilter

EVENT_ORDERING = ("-event_id", "-id")


class EventsFilter(ChoiceFilter):
    """Show only the jobs that deliver an event to a handler. The events page links to this filter."""

    title = _("kind")
    parameter_name = "kind"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, Any]]:
        """Return the only choice, "Events". There is no choice for all other jobs, because no index would support it."""
        return [("events", _("Events"))]

    def chosen(self, queryset: QuerySet[Any], value: str) -> QuerySet[Any]:
        """Return the jobs that deliver an event to a handler."""
        return queryset.filter(event_id__isnull=False) if value == "events" else queryset.none()


class EventFilter(LinkedValueFilter):
    """Show only the jobs that deliver one event, one per handler. The events page links to this filter."""

    title = _("event")
    parameter_name = "event"

    def chosen(self, queryset: QuerySet[Any], value: str) -> QuerySet[Any]:
        """Return the jobs that deliver the event."""
        id = parse_event_id(value)
        return queryset.none() if id is None else filter_by_event(queryset, id)


def parse_event_id(text: str) -> UUID | None:
    """Return the string as an event id, or None if it is not a UUID."""
    try:
        return UUID(text.strip())
    except ValueError:
        return None


def filter_by_event(queryset: QuerySet[Any], id: UUID) -> QuerySet[Any]:
    """
    Return the jobs that deliver one event to its handlers.

    The filter compares the event id with a range instead of using equality, so that only the index on event ids can provide
    the sort order, which makes PostgreSQL choose that index (see `events/stats_sql.py`).
    """
    return queryset.filter(event_id__range=(id, id))


def selects_event_copies(request: HttpRequest) -> bool:
    """Return whether the request's filters or search term select only jobs that deliver events."""
    return bool({"kind", "event"} & request.GET.keys()) or parse_event_id(request.GET.get("q", "")) is not None
