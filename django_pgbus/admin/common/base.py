"""
The base class of all pgbus admin pages. Their routes and permissions are in `admin/entries.py`.

Pages are read-only by default, and a GET request never changes anything. Changes are made through admin actions
(`objects.py`), each with a permission, a confirmation page and a log entry. Queries have size and time limits
(`limits.py`). Pages work on any AdminSite and under any URL prefix, and contain no inline scripts or styles.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import wraps
from typing import Any, ClassVar, Concatenate, ParamSpec, TypeVar, cast
from urllib.parse import urlencode

from django.contrib import admin
from django.contrib.admin.exceptions import NotRegistered
from django.core.exceptions import PermissionDenied
from django.db.models import Model, QuerySet
from django.http import HttpRequest, HttpResponse
from django.template.response import TemplateResponse
from django.urls import NoReverseMatch, reverse
from django.utils.translation import gettext as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.limits import BoundedPaginator, PageTimeoutError, statement_timeout
from django_pgbus.admin.common.lists import NEW_ADMIN_MARKUP, BoundedChangeList
from django_pgbus.admin.entries import Entry, SinglePageEntry, install_menu
from django_pgbus.conf import database
from django_pgbus.storage.postgres.keys import key_problem
from django_pgbus.storage.queues.stats import Count

FORM_METHODS = ("GET", "HEAD", "POST")

P = ParamSpec("P")
Self = TypeVar("Self", bound="PgbusAdmin")
View = Callable[Concatenate[Self, HttpRequest, P], HttpResponse]


def with_statement_timeout(view: View[Self, P]) -> View[Self, P]:
    """
    Run a view with a statement timeout, and return a 503 page if it is exceeded.

    POST requests are exempt. The timeout would put the whole view in one transaction, but a POST carries out an action,
    which must commit its own transactions.
    """

    @wraps(view)
    def wrapper(self: Self, request: HttpRequest, *args: P.args, **kwargs: P.kwargs) -> HttpResponse:
        if request.method == "POST":
            return view(self, request, *args, **kwargs)
        try:
            with statement_timeout():
                return view(self, request, *args, **kwargs)
        except PageTimeoutError:
            return self.page(request, "too_long.html", {"title": _("This page took too long to load")}, status=503)

    return cast("View[Self, P]", wrapper)


def requires_view_permission(view: View[Self, P]) -> View[Self, P]:
    """Require the page's view permission, and run the view with a statement timeout."""

    @wraps(view)
    def wrapper(self: Self, request: HttpRequest, *args: P.args, **kwargs: P.kwargs) -> HttpResponse:
        if not self.has_view_permission(request):
            raise PermissionDenied
        return view(self, request, *args, **kwargs)

    return with_statement_timeout(cast("View[Self, P]", wrapper))


def timestamp_field(name: str, label: Any) -> Any:
    """Return a ModelAdmin method that shows the row's timestamp `name`, including its seconds."""

    @admin.display(description=label)
    def show(self: PgbusAdmin, obj: Any) -> str:
        return formatting.timestamp(getattr(obj, name)) or self.get_empty_value_display()

    return show


class PgbusAdmin(Entry):
    """A read-only ModelAdmin for a pgbus table, with size and time limits on its queries."""

    large_columns: ClassVar[tuple[str, ...]] = ()  # The change list does not load these.

    # Keep the action bar above the list: without it Django renders an inline style, which a strict Content Security Policy
    # blocks.
    actions_on_top = True
    list_per_page = 50
    list_max_show_all = 50
    paginator = BoundedPaginator
    show_facets = admin.ShowFacets.NEVER
    show_full_result_count = False
    view_on_site = False

    class Media:
        css: ClassVar[dict[str, Sequence[str]]] = {"all": ["pgbus/base.css", "pgbus/admin.css"]}

    def __init__(self, model: Any, admin_site: admin.AdminSite) -> None:
        super().__init__(model, admin_site)
        install_menu(admin_site)

    def lookup_allowed(self, lookup: str, value: Any, request: HttpRequest | None = None) -> bool:
        """Allow only the declared filters. Arbitrary lookups would let a user guess a masked payload piece by piece."""
        return lookup in {declared.parameter_name for declared in self.list_filter}  # type: ignore[union-attr]

    def get_queryset(self, request: HttpRequest) -> QuerySet[Any]:
        """Return the rows from the primary pgbus database, never from a replica."""
        return super().get_queryset(request).using(database())

    def get_object(self, request: HttpRequest, object_id: str, from_field: str | None = None) -> Any:
        """Return the row or None. An id that PostgreSQL would reject returns None without a query."""
        return None if key_problem(object_id) else super().get_object(request, object_id, from_field)

    def get_changelist(self, request: HttpRequest, **kwargs: Any) -> type[BoundedChangeList]:
        """Keep the list fast on a large table, whatever its query string asks for."""
        return BoundedChangeList

    def attach_display_data(self, request: HttpRequest, rows: Sequence[Any]) -> None:
        """Set extra attributes for display on the rows of one list page. Overrides must use a fixed number of queries."""

    @with_statement_timeout
    def changelist_view(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> Any:
        """Give Django's change list a statement timeout."""
        return super().changelist_view(request, extra_context)

    @with_statement_timeout
    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Render the detail page of one row."""
        response = super().change_view(request, object_id, form_url, extra_context)
        if isinstance(response, TemplateResponse):  # A missing row gives a redirect instead.
            context = response.context_data or {}
            if "original" in context:  # Django's name for the row
                context["pgbus_has_new_markup"] = NEW_ADMIN_MARKUP
                self.extend_detail_context(request, context)
        return response

    def extend_detail_context(self, request: HttpRequest, context: dict[str, Any]) -> None:
        """Let a subclass add to the detail page. `context["original"]` is the row."""

    # Django checks the permission only after loading the row, which reveals whether the row exists.
    @requires_view_permission
    def history_view(self, request: HttpRequest, object_id: str, extra_context: dict[str, Any] | None = None) -> Any:
        """Render the admin log entries of one row."""
        return super().history_view(request, object_id, extra_context)

    def not_found(self, request: HttpRequest, object_id: str) -> HttpResponse:
        """Redirect to the admin's index with Django's message that the object does not exist."""
        return self._get_obj_does_not_exist_redirect(request, self.opts, object_id)  # type: ignore[attr-defined,no-any-return]

    def page(
        self, request: HttpRequest, template: str, context: dict[str, Any], *, status: int = 200
    ) -> TemplateResponse:
        """Render a pgbus template with the admin site's context."""
        request.current_app = self.admin_site.name
        site_context = {
            **self.admin_site.each_context(request),
            "opts": self.opts,
            "media": self.media,
            "pgbus_has_new_markup": NEW_ADMIN_MARKUP,
        }
        return TemplateResponse(request, f"admin/pgbus/{template}", {**site_context, **context}, status=status)

    def url(self, name: str, *args: Any) -> str:
        """Return the URL of one of this model's admin views."""
        return reverse(f"admin:pgbus_{self.opts.model_name}_{name}", args=args, current_app=self.admin_site.name)

    def url_if_permitted(
        self, request: HttpRequest, model: type[Model], name: str = "changelist", /, *args: Any, **query: Any
    ) -> str:
        """
        Return the URL of another model's admin view, or "" if it is not registered or the user may not view it.

        `name` is the view, such as "change". `args` fill its path, as an object's id does, and `query` is its query
        string.
        """
        try:
            model_admin = self.admin_site.get_model_admin(model)
            if not model_admin.has_view_permission(request):
                return ""
            view_name = f"admin:{model._meta.app_label}_{model._meta.model_name}_{name}"
            url = reverse(view_name, args=args, current_app=self.admin_site.name)
        except (NoReverseMatch, NotRegistered):
            return ""
        if not query:
            return url
        # Only the admins of the job tables have `search_url()`. They share one list, so link straight to that list, and
        # spare the browser a redirect from the table's own list URL.
        if name == "changelist" and hasattr(model_admin, "search_url"):
            return str(model_admin.search_url(urlencode(query)))
        return f"{url}?{urlencode(query)}"

    def card(self, request: HttpRequest, label: str, number: Count, model: type[Model], **query: Any) -> dict[str, Any]:
        """Return a card with a number of jobs. It links to their list, unless there are none."""
        url = self.url_if_permitted(request, model, **query) if number else ""
        return {"label": label, "number": formatting.count(number), "url": url}


class SinglePageAdmin(PgbusAdmin, SinglePageEntry):
    """An admin whose main page is not a list of rows. It renders `page_template` with `page_context()`."""

    page_template: ClassVar[str]

    @requires_view_permission
    def changelist_view(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> HttpResponse:
        """Serve the page at the list URL, to which the admin's menu links."""
        return self.page(request, self.page_template, {**self.page_context(request), **(extra_context or {})})

    def page_context(self, request: HttpRequest) -> dict[str, Any]:
        """Return the template context of the page."""
        raise NotImplementedError
