"""The ModelAdmin of schedules: its URLs, its permissions and the list."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, ClassVar

from django.contrib import admin
from django.contrib.admin.utils import unquote
from django.core.exceptions import PermissionDenied
from django.db.models import Q, QuerySet
from django.http import HttpRequest, HttpResponse, HttpResponseNotAllowed
from django.urls import URLPattern, path
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.translation import gettext_lazy as _
from django.views.decorators.debug import sensitive_post_parameters

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin, with_statement_timeout
from django_pgbus.admin.common.markup import path_html
from django_pgbus.admin.schedules.actions import ACTIONS, action_view, has_permission
from django_pgbus.admin.schedules.detail import detail_context
from django_pgbus.admin.schedules.editing import form_view
from django_pgbus.admin.schedules.outcomes import JobLinks, last_outcome
from django_pgbus.admin.schedules.states import STATE, SourceFilter, StateFilter, shown_state
from django_pgbus.admin.schedules.timing_words import shown_timing
from django_pgbus.admin.schedules.upcoming import timing_of, upcoming_context

METHODS = ("GET", "HEAD", "POST")


class ScheduleAdmin(PgbusAdmin):
    """Lists schedules. All changes go through schedules.operations, so Django's own form views get no URLs."""

    actions = None
    heavy: ClassVar[tuple[str, ...]] = ("payload", "declared_by")
    list_display = ("name_and_task", "timing", "state", "next_run", "last_run", "outcome")
    list_display_links = None
    list_filter = (StateFilter, SourceFilter)
    ordering = ("name",)
    search_fields = ("name", "task")
    search_help_text = _("Part of a name or of a task path")
    sortable_by = ("name_and_task", "next_run")

    def get_urls(self) -> list[URLPattern]:
        """Return the URLs of the list, the forms and the actions."""
        hide_arguments = sensitive_post_parameters("args", "kwargs")
        views: list[tuple[str, str, Callable[..., Any]]] = [
            ("", "changelist", self.changelist_view),
            ("upcoming/", "upcoming", self.upcoming_view),
            ("add/", "add", hide_arguments(self.add_view)),
            ("<path:object_id>/change/", "change", self.change_view),
            ("<path:object_id>/history/", "history", self.history_view),
            ("<path:object_id>/edit/", "edit", hide_arguments(self._guard("change", form_view))),
        ]
        for action in ACTIONS:
            view = self._guard(action.permission, partial(action_view, action=action))
            views.append((f"<path:object_id>/{action.name}/", action.name, view))
        wrap = self.admin_site.admin_view
        return [path(route, wrap(view), name=f"pgbus_schedule_{name}") for route, name, view in views]

    def has_view_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        """Require `view_schedule`. Django would also accept `change_schedule`."""
        return has_permission(request, "view")

    def has_add_permission(self, request: HttpRequest) -> bool:
        """Return whether the user may add schedules."""
        return has_permission(request, "add")

    def get_queryset(self, request: HttpRequest) -> QuerySet[Any]:
        """Return the schedules, each with its `state`."""
        schedules: QuerySet[Any] = super().get_queryset(request).annotate(state=STATE)
        return schedules

    # --- views --------------------------------------------------------------------------------------------

    @with_statement_timeout
    def upcoming_view(self, request: HttpRequest) -> HttpResponse:
        """Show what runs in the next 24 hours."""
        if not self.has_view_permission(request):
            raise PermissionDenied
        return self.page(request, "schedule/upcoming.html", upcoming_context(self, request))

    def add_view(
        self, request: HttpRequest, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Show or save the form that adds a schedule."""
        if not self.has_add_permission(request):
            raise PermissionDenied
        return form_view(self, request) if request.method in METHODS else HttpResponseNotAllowed(METHODS)

    @with_statement_timeout
    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Show one schedule. The list and the admin log link here."""
        if not self.has_view_permission(request):
            raise PermissionDenied
        if (schedule := self.get_object(request, unquote(object_id))) is None:
            return self._not_found(request, object_id)
        return self.page(request, "schedule/detail.html", detail_context(self, request, schedule))

    def _guard(self, verb: str, view: Callable[..., HttpResponse]) -> Callable[..., HttpResponse]:
        """Return a view that checks the permission and the method, and calls `view` with the schedule."""

        def guarded(request: HttpRequest, object_id: str) -> HttpResponse:
            if not has_permission(request, verb):
                raise PermissionDenied
            if request.method not in METHODS:
                return HttpResponseNotAllowed(METHODS)
            schedule = self.get_object(request, unquote(object_id))
            return self._not_found(request, object_id) if schedule is None else view(self, request, schedule)

        return guarded

    def _not_found(self, request: HttpRequest, object_id: str) -> HttpResponse:
        response: HttpResponse = self._get_obj_does_not_exist_redirect(request, self.opts, object_id)  # type: ignore[attr-defined]
        return response

    # --- the list -----------------------------------------------------------------------------------------

    def get_search_results(
        self, request: HttpRequest, queryset: QuerySet[Any], search_term: str
    ) -> tuple[QuerySet[Any], bool]:
        """Search for the whole term. Django would add a condition for each word."""
        term = search_term.strip()
        return queryset.filter(Q(name__icontains=term) | Q(task__icontains=term)) if term else queryset, False

    def extend_list_context(self, request: HttpRequest, context: dict[str, Any]) -> None:
        """Attach to each schedule the outcome of its last run, loading all those jobs in one query."""
        schedules = context["cl"].result_list
        jobs = JobLinks(self, request, [schedule.last_job_id for schedule in schedules])
        for schedule in schedules:
            schedule.last_outcome = last_outcome(schedule, jobs)

    @admin.display(description=_("name and task"), ordering="name")
    def name_and_task(self, obj: Any) -> SafeString:
        """Return the schedule's name as a link, and the task's path if it differs. They share a column to save space."""
        url = self.url("change", obj.pk)
        if obj.name == obj.task:
            return format_html('<a href="{}">{}</a>', url, path_html(obj.task))
        return format_html(
            '<a href="{}">{}</a> <span class="pgbus-quiet">{}</span>', url, obj.name, path_html(obj.task)
        )

    @admin.display(description=_("timing"))
    def timing(self, obj: Any) -> SafeString:
        """Return the cron expression or interval in words."""
        return shown_timing(timing_of(obj))

    @admin.display(description=_("state"))
    def state(self, obj: Any) -> SafeString:
        """Return the schedule's state as a coloured label."""
        return shown_state(obj.state)

    @admin.display(description=_("next run"), ordering="next_slot")
    def next_run(self, obj: Any) -> str:
        """Return the time of the next run, unless the schedule is paused or removed."""
        return formatting.EMPTY_VALUE if obj.state in {"paused", "removed"} else formatting.clock(obj.next_slot)

    @admin.display(description=_("last run"))
    def last_run(self, obj: Any) -> str:
        """Return the time for which the schedule's last job was scheduled."""
        return formatting.clock(obj.last_slot) or formatting.EMPTY_VALUE

    @admin.display(description=_("last outcome"))
    def outcome(self, obj: Any) -> Any:
        """Return the outcome of the last run, which extend_list_context() attached to the row."""
        return obj.last_outcome
