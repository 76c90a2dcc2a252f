"""The change list and filter classes of the admin pages. Each query uses an index or scans a limited number of rows."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, ClassVar, Final

import django
from django.contrib.admin import SimpleListFilter
from django.contrib.admin.options import IncorrectLookupParameters
from django.contrib.admin.views.main import ChangeList
from django.db.models import BooleanField, F, Func, QuerySet, Value
from django.http import HttpRequest
from django.utils.text import capfirst
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.limits import MAX_SCANNED_ROWS, BoundedPaginator
from django_pgbus.admin.common.params import INVALID_CHARACTERS
from django_pgbus.queues import stats

MAX_QUEUE_CHOICES: Final = 100
NEWEST_ONLY_NOTICE: Final = _("Only the newest %(number)s were searched. Search by ID to find older ones.")
# Whether templates must render breadcrumbs and pagination as HTML lists, the only form that Django 6.1 styles.
NEW_ADMIN_MARKUP: Final = django.VERSION >= (6, 1)


def id_in(ids: list[int]) -> Func:
    """Return a filter for these ids, passed as one array. Parsing 10,000 parameters is slower than reading the rows."""
    return Func(
        F("pk"),
        Value(ids),
        template="(%(expressions)s::bigint[]))",
        arg_joiner=" = ANY (",
        output_field=BooleanField(),
    )


class BoundedChangeList(ChangeList):
    """
    A change list that avoids slow queries.

    It sorts only by indexed columns, regardless of the query string, and does not load payloads, errors or results. A
    filter without an index searches only the newest rows. If older rows exist, `notes` holds a notice about that.
    """

    def __init__(self, request: HttpRequest, *args: Any, **kwargs: Any) -> None:
        # Reject query parameters that contain NUL or a lone Unicode surrogate. This cannot be left to the database, because
        # Django puts the parameters into links before it runs any query.
        if any(INVALID_CHARACTERS.search(text) for name, values in request.GET.lists() for text in (name, *values)):
            raise IncorrectLookupParameters("unreadable")
        super().__init__(request, *args, **kwargs)
        self.title = str(capfirst(self.opts.verbose_name_plural))

    def get_ordering_field(self, field_name: Any) -> Any:
        """Return the field to sort by, or None for one that cannot be sorted by."""
        allowed = self.sortable_by or ()
        return super().get_ordering_field(field_name) if field_name in allowed else None

    def get_queryset(self, request: HttpRequest, exclude_parameters: Any = None) -> QuerySet[Any]:
        """Return the filtered rows. Unindexed searches and filters are restricted to the newest rows."""
        queryset: QuerySet[Any] = super().get_queryset(request, exclude_parameters)
        admin: Any = self.model_admin
        active: list[Any] = [spec for spec in self.filter_specs if spec.value() is not None]  # type: ignore[attr-defined]
        self.notes = [spec.note for spec in active if spec.note]
        if admin.searches_text(self.query) or any(spec.unindexed for spec in active):
            queryset, beyond = admin.restrict_to_newest(queryset)
            if beyond:
                self.notes.append(NEWEST_ONLY_NOTICE % {"number": formatting.number(MAX_SCANNED_ROWS)})
        return queryset.defer(*admin.heavy)

    def get_results(self, request: HttpRequest) -> None:
        """Load one page of rows and attach their display data."""
        super().get_results(request)
        paginator = self.paginator
        assert isinstance(paginator, BoundedPaginator)
        self.shown = paginator.shown
        self.paging_limit = formatting.number(self.result_count)
        self.has_new_markup = NEW_ADMIN_MARKUP
        self.result_list = list(self.result_list)
        self.show_admin_actions = bool(self.result_list)
        if paginator.more or not (self.query or self.has_active_filters):
            # Make Django hide the result count beside the search field, because counting stops at a limit and could mislead.
            self.full_result_count = self.result_count
        self.model_admin.attach_display_data(self.result_list)  # type: ignore[attr-defined]


class ChoiceFilter(SimpleListFilter):
    """A filter with a few choices. Set `unindexed` if no index supports it."""

    unindexed: ClassVar[bool] = False
    note: ClassVar[Any] = ""  # A notice shown above the list while the filter is active.

    def queryset(self, request: HttpRequest, queryset: QuerySet[Any]) -> QuerySet[Any]:
        """Apply the selected choice, if there is one."""
        value = self.value()
        return queryset if value is None else self.chosen(queryset, value)

    def chosen(self, queryset: QuerySet[Any], value: str) -> QuerySet[Any]:
        """Return the rows that match `value`."""
        return queryset.filter(**{str(self.parameter_name): value})


class LinkedValueFilter(ChoiceFilter):
    """A filter whose value comes from a link, because there are too many values to list."""

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, str]]:
        """Offer only the value from the URL as a choice, so that the sidebar shows the active filter."""
        given = self.value()
        return [(given, formatting.printable(given))] if given else []


class QueueFilter(ChoiceFilter):
    """Filter by queue. The choices come from the known queues, which avoids scanning the job table."""

    title = _("queue")
    parameter_name = "queue"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, str]]:
        """Return the first queues in name order, plus the selected queue."""
        known = stats.names(MAX_QUEUE_CHOICES)
        chosen = self.value()
        return [(name, name) for name in ([*known, chosen] if chosen and chosen not in known else known)]


class UnindexedQueueFilter(QueueFilter):
    """Filter by queue in a table that has no index on the queue column."""

    unindexed = True


class RunningFilter(ChoiceFilter):
    """Filter by whether a job is ready or running."""

    title = _("state")
    parameter_name = "state"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, Any]]:
        """Return the two states that a row in the messages table can have."""
        return [("ready", _("Ready")), ("running", _("Running"))]

    def chosen(self, queryset: QuerySet[Any], value: str) -> QuerySet[Any]:
        """
        Return the ready or the running jobs.

        Running jobs are selected by id, because the lease column, which marks a job as running, is not indexed.
        """
        match value:
            case "ready":
                return queryset.filter(leased_until__isnull=True)
            case "running":
                return queryset.filter(id_in(stats.running_ids()))
        return queryset.none()


class FieldChoiceFilter(ChoiceFilter):
    """Filter by one of a model field's choices."""

    unindexed = True

    def lookups(self, request: HttpRequest, model_admin: Any) -> Iterator[tuple[str, Any]]:
        """Return the choices of the field."""
        field = model_admin.model._meta.get_field(self.parameter_name)
        return ((value, capfirst(label)) for value, label in field.choices)


def field_filter(
    name: str, title: Any, ids_of: Callable[[str], list[int]] | None = None, note: Any = ""
) -> type[FieldChoiceFilter]:
    """Return a filter class for a field's choices. If given, `ids_of` finds the matching ids through an index."""

    class Filter(FieldChoiceFilter):
        unindexed = ids_of is None

        def chosen(self, queryset: QuerySet[Any], value: str) -> QuerySet[Any]:
            return super().chosen(queryset, value) if ids_of is None else queryset.filter(id_in(ids_of(value)))

    Filter.title, Filter.parameter_name, Filter.note = title, name, note
    return Filter
