"""Show and filter event copies: the jobs that deliver an event to one handler."""

from __future__ import annotations

from typing import Any, Final
from uuid import UUID

from django.db.models import QuerySet
from django.http import HttpRequest
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.lists import ChoiceFilter, LinkedValueFilter
from django_pgbus.admin.common.payloads import MAX_CHARACTERS, FailedAttempt, pretty, scrubbed_attempts
from django_pgbus.conf import get_settings
from django_pgbus.events import running
from django_pgbus.events.event import CAUSE, CORRELATION
from django_pgbus.events.handlers import Handler
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.jobs.document import without_context
from django_pgbus.reporting.job_status import Text
from django_pgbus.tasks.masking import MASK, masked_by_key, secrets_in, without

# --- Format the payload, headers and errors of an event copy (the job that delivers an event to one handler)
# Values under keys that the handler declares sensitive are masked at any depth. If the handler cannot be imported, its
# sensitive keys are unknown, so every value is masked. Stored data is untrusted and may have any structure.

# Headers that pgbus sets to link related events. They hold no payload data, so they can be shown.
TRACE_HEADERS: Final = frozenset({CORRELATION, CAUSE})

SKIP_REASONS: Final[dict[str, Text]] = {
    "completed": _("The handler had already handled this event in another job."),
    "cached": _("The handler had already handled this event in another job, according to the worker's cache."),
    "owned": _("The handler was handling this event in another job."),
}


def payload(stored: str, handler: Handler | None) -> str:
    """Return the payload with the values of sensitive keys masked."""
    try:
        body, _headers = running.decode_event(stored, typed=False)
        return pretty(mask_all_values(body) if handler is None else masked_by_key(body, handler.policy.sensitive))
    except (InvalidPayload, RecursionError):
        return _unreadable(stored, handler)


def headers(stored: str, handler: Handler | None) -> str:
    """Return the headers with sensitive values masked, or "" if there are none."""
    try:
        _body, carried = running.decode_event(stored, typed=False)
        if not carried:
            return ""
        if handler is None:
            return pretty(
                {key: value if key in TRACE_HEADERS else mask_all_values(value) for key, value in carried.items()}
            )
        return pretty(masked_by_key(dict(carried), handler.policy.sensitive))
    except (InvalidPayload, RecursionError):
        # The stored event cannot be parsed. Show no headers. payload() shows the unparsed event instead, unless it may
        # contain secrets.
        return ""


def attempts(errors: Any, stored: str, handler: Handler | None) -> list[FailedAttempt]:
    """Return the recorded failed attempts, most recent first."""
    return scrubbed_attempts(errors, lambda text: _scrubbed(text, stored, handler))


def why_skipped(note: str) -> Text:
    """Return a sentence that explains why the handler was not called for this event."""
    return SKIP_REASONS.get(note) or formatting.printable(note)


def next_attempt_label(attempts: int, handler: Handler | None) -> str:
    """Return a label such as "attempt 2 of 5" for the next attempt. Omit the maximum if `handler` is None."""
    number = {"number": formatting.number(attempts + 1)}
    if handler is None:
        return gettext("attempt %(number)s") % number
    most = handler.policy.max_attempts or get_settings().MAX_ATTEMPTS
    text = ngettext("attempt %(number)s of %(most)s", "attempt %(number)s of %(most)s", most)
    return text % {**number, "most": formatting.number(most)}


def mask_all_values(value: Any) -> Any:
    """Return a copy of the value with its keys and structure kept and every other value masked."""
    match value:
        case dict():
            return {key: mask_all_values(inner) for key, inner in value.items()}
        case list():
            return [mask_all_values(inner) for inner in value]
    return MASK


def _unreadable(stored: str, handler: Handler | None) -> str:
    # Mask an unparsable payload entirely if it may contain sensitive values, because they cannot be located in it.
    if handler is None or handler.policy.sensitive:
        return MASK
    return formatting.printable(without_context(stored), MAX_CHARACTERS)


def _scrubbed(text: str, stored: str, handler: Handler | None) -> str:
    if handler is None or not handler.policy.sensitive:
        # No sensitive keys are known, so show the text as stored. The worker masked secrets before storing it.
        return text
    try:
        body, carried = running.decode_event_leniently(stored)
        return without(text, secrets_in([body, carried], handler.policy.sensitive))
    except (InvalidPayload, RecursionError):
        return MASK


# --- Change list filters that select event copies: the jobs that deliver an event to its handlers -----------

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
