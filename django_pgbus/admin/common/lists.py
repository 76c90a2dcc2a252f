"""The change list and filter classes of the batch and schedule pages."""

from __future__ import annotations

from typing import Any, Final

import django
from django.contrib.admin import SimpleListFilter
from django.contrib.admin.options import IncorrectLookupParameters
from django.contrib.admin.views.main import ChangeList
from django.db.models import QuerySet
from django.http import HttpRequest
from django.utils.text import capfirst
from django.utils.translation import gettext

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.limits import BoundedPaginator
from django_pgbus.admin.common.params import INVALID_CHARACTERS

# Whether templates must render breadcrumbs and pagination as HTML lists, the only form that Django 6.1 styles.
NEW_ADMIN_MARKUP: Final = django.VERSION >= (6, 1)


class BoundedChangeList(ChangeList):
    """
    A change list that avoids slow queries.

    It sorts only by indexed columns, regardless of the query string, and does not load large columns.
    """

    def __init__(self, request: HttpRequest, *args: Any, **kwargs: Any) -> None:
        # Reject query parameters that contain NUL or a lone Unicode surrogate. This cannot be left to the database, because
        # Django puts the parameters into links before it runs any query.
        for name, values in request.GET.lists():
            if any(INVALID_CHARACTERS.search(text) for text in (name, *values)):
                raise IncorrectLookupParameters("unreadable")
        super().__init__(request, *args, **kwargs)
        self.title = str(capfirst(self.opts.verbose_name_plural))
        self.search_label = gettext("Search") if self.search_fields else ""

    def filter_choices(self) -> list[tuple[Any, list[Any]]]:
        """Return each filter with the choices that the toolbar links to. A filter with its own template has none."""
        filter_choices: list[tuple[Any, list[Any]]] = []
        for spec in self.filter_specs:
            has_own_template = spec.template != SimpleListFilter.template
            filter_choices.append((spec, [] if has_own_template else list(spec.choices(self))))
        return filter_choices

    def get_ordering_field(self, field_name: Any) -> Any:
        """Return the field to sort by, or None for one that cannot be sorted by."""
        sortable_fields = self.sortable_by or ()
        return super().get_ordering_field(field_name) if field_name in sortable_fields else None

    def get_queryset(self, request: HttpRequest, exclude_parameters: Any = None) -> QuerySet[Any]:
        """Return the filtered rows without their large columns."""
        return super().get_queryset(request, exclude_parameters).defer(*self.model_admin.large_columns)  # type: ignore[attr-defined]

    def get_results(self, request: HttpRequest) -> None:
        """Load one page of rows and attach their display data."""
        try:
            super().get_results(request)
        except IncorrectLookupParameters:  # No such page. Show the last, as Django would drop the search and filters.
            self.page_num = BoundedPaginator(self.queryset, self.list_per_page).num_pages
            super().get_results(request)
        assert isinstance(self.paginator, BoundedPaginator)
        # pgbus's templates read these three, as in "about 1,230,000 batches".
        self.shown = self.paginator.shown
        self.paging_limit = formatting.number(self.result_count)
        self.has_new_markup = NEW_ADMIN_MARKUP

        self.result_list = list(self.result_list)
        self.show_admin_actions = bool(self.result_list)
        # Django shows "N results" beside the search field only if these two counts differ. Hide it if counting stopped
        # early, so that N is too low, or if there is no search and no filter.
        is_narrowed = self.query or self.has_active_filters
        if self.paginator.more or not is_narrowed:
            self.full_result_count = self.result_count
        self.model_admin.attach_display_data(request, self.result_list)  # type: ignore[attr-defined]


class ChoiceFilter(SimpleListFilter):
    """A filter with a few choices."""

    def queryset(self, request: HttpRequest, queryset: QuerySet[Any]) -> QuerySet[Any]:
        """Filter the list only if the URL has a value for this filter."""
        value = self.value()
        return queryset if value is None else self.filter_by(queryset, value)

    def filter_by(self, queryset: QuerySet[Any], value: str) -> QuerySet[Any]:
        """Return the rows that match `value`."""
        return queryset.filter(**{str(self.parameter_name): value})
