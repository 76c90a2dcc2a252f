"""The ModelAdmin of schedules: the list, the routes to the other pages, and the views that add and edit."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import astuple
from functools import partial
from typing import Any, ClassVar, Final

from django.contrib import admin, messages
from django.contrib.admin.models import ADDITION, CHANGE, LogEntry
from django.contrib.admin.utils import unquote
from django.core.exceptions import PermissionDenied
from django.db import transaction
from django.db.models import Q, QuerySet
from django.http import HttpRequest, HttpResponse, HttpResponseNotAllowed, HttpResponseRedirect
from django.utils.crypto import salted_hmac
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.translation import gettext, override
from django.utils.translation import gettext_lazy as _
from django.views.decorators.debug import sensitive_variables

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import FORM_METHODS, PgbusAdmin, requires_view_permission
from django_pgbus.admin.common.objects import action_view
from django_pgbus.admin.entries import ScheduleEntry
from django_pgbus.admin.schedules.detail import detail_context
from django_pgbus.admin.schedules.forms import (
    EDIT_PERMISSIONS,
    ScheduleForm,
    why_not_editable,
)
from django_pgbus.admin.schedules.states import (
    STATE,
    STATES_WITHOUT_NEXT_RUN,
    JobLinks,
    SourceFilter,
    StateFilter,
    last_outcome,
    shown_state,
)
from django_pgbus.admin.schedules.timing import shown_timing, timing_of
from django_pgbus.admin.schedules.upcoming import shown_slots, upcoming_context
from django_pgbus.compat import InvalidTask
from django_pgbus.conf import database, get_settings
from django_pgbus.exceptions import InvalidPayload, InvalidSchedule
from django_pgbus.operations.actions.schedules import ACTIONS, RUN, ScheduleAction
from django_pgbus.operations.reporting.formatting import path_html
from django_pgbus.schedules import operations, store, tenants
from django_pgbus.schedules.models import Schedule

SCHEDULE_ARGUMENTS: Final = ("cron", "every", "timezone", "args", "kwargs", "missed", "max_missed", "overlap")


class ScheduleAdmin(PgbusAdmin, ScheduleEntry):
    """The list of schedules, the page of one schedule, and the forms."""

    actions = None
    large_columns: ClassVar[tuple[str, ...]] = ("payload", "declared_by")
    list_display = ("name_and_task", "timing", "state", "next_run", "last_run", "outcome")
    list_display_links = None
    list_filter = (StateFilter, SourceFilter)
    ordering = ("name",)
    search_fields = ("name", "task")
    search_help_text = _("Part of a name or of a task path")
    sortable_by = ("name_and_task", "next_run")

    def get_queryset(self, request: HttpRequest) -> QuerySet[Any]:
        """Compute the state in SQL, so that the list can filter by it."""
        schedules: QuerySet[Any] = super().get_queryset(request).annotate(state=STATE)
        return schedules

    # --- views --------------------------------------------------------------------------------------------

    @requires_view_permission
    def upcoming_view(self, request: HttpRequest) -> HttpResponse:
        """Show what runs in the next 24 hours. `?p=2` selects a page."""
        return self.page(request, "schedule/upcoming.html", upcoming_context(self, request))

    def add_view(
        self, request: HttpRequest, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Show or save the form that adds a schedule."""
        if not self.has_add_permission(request):
            raise PermissionDenied
        if request.method not in FORM_METHODS:
            return HttpResponseNotAllowed(FORM_METHODS)
        return form_view(self, request)

    @requires_view_permission
    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Show one schedule. The list and the admin log link here."""
        schedule = self.get_object(request, unquote(object_id))
        if schedule is None:
            return self.not_found(request, object_id)
        return self.page(request, "schedule/detail.html", detail_context(self, request, schedule))

    def edit_view(self, request: HttpRequest, object_id: str) -> HttpResponse:
        """Show or save the form that changes a schedule."""
        return self._view_of_schedule(request, object_id, EDIT_PERMISSIONS, form_view)

    def named_action_view(self, request: HttpRequest, name: str, object_id: str) -> HttpResponse:
        """Serve ID/pause/, ID/resume/, ID/run/ and ID/delete/."""
        action = next(action for action in ACTIONS if action.name == name)
        return self._view_of_schedule(request, object_id, action.permissions, partial(_action_view, action=action))

    def _view_of_schedule(
        self, request: HttpRequest, object_id: str, permissions: tuple[str, ...], view: Callable[..., HttpResponse]
    ) -> HttpResponse:
        """Check the permissions and the HTTP method, load the schedule, and call `view(self, request, schedule)`."""
        if not self.has_all(request, *permissions):
            raise PermissionDenied
        if request.method not in FORM_METHODS:
            return HttpResponseNotAllowed(FORM_METHODS)
        schedule = self.get_object(request, unquote(object_id))
        if schedule is None:
            return self.not_found(request, object_id)
        return view(self, request, schedule)

    # --- the list -----------------------------------------------------------------------------------------

    def get_list_display(self, request: HttpRequest) -> Any:
        """Add a button to run each schedule, if the user may."""
        return (*self.list_display, "run_now") if self.has_all(request, *RUN.permissions) else self.list_display

    @admin.display(description=_("Actions"))
    def run_now(self, obj: Any) -> SafeString:
        """Link to the confirmation page, so that one click runs nothing yet."""
        return format_html('<a class="button" href="{}">{}</a>', self.url("run", obj.pk), RUN.label)

    def get_search_results(
        self, request: HttpRequest, queryset: QuerySet[Any], search_term: str
    ) -> tuple[QuerySet[Any], bool]:
        """Search for the whole term. Django would add a condition for each word."""
        term = search_term.strip()
        if term:
            queryset = queryset.filter(Q(name__icontains=term) | Q(task__icontains=term))
        return queryset, False  # The results have no duplicates.

    def attach_display_data(self, request: HttpRequest, rows: Sequence[Any]) -> None:
        """Attach to each schedule the outcome of its last run, loading all those jobs in one query."""
        jobs = JobLinks(self, request, [schedule.last_job_id for schedule in rows])
        for schedule in rows:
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
        """Show the annotation from get_queryset() as a coloured label."""
        return shown_state(obj.state)

    @admin.display(description=_("next run"), ordering="next_slot")
    def next_run(self, obj: Any) -> str:
        """Show a dash for a paused or removed schedule, which will not run at its stored `next_slot`."""
        return formatting.EMPTY_VALUE if obj.state in STATES_WITHOUT_NEXT_RUN else formatting.timestamp(obj.next_slot)

    @admin.display(description=_("last run"))
    def last_run(self, obj: Any) -> str:
        """Return the time for which the schedule's last job was scheduled."""
        return formatting.timestamp(obj.last_slot) or formatting.EMPTY_VALUE

    @admin.display(description=_("last outcome"))
    def outcome(self, obj: Any) -> Any:
        """Return the outcome of the last run, which attach_display_data() attached to the row."""
        return obj.last_outcome


def _action_view(admin: PgbusAdmin, request: HttpRequest, schedule: Schedule, action: ScheduleAction) -> HttpResponse:
    """Show or carry out an action. It leads back to the schedule's page, or to the list once the schedule is deleted."""
    schedule_url = admin.url("change", schedule.pk)
    success_url = admin.url("changelist") if action.destroys else schedule_url
    return action_view(
        admin,
        request,
        action,
        query={"name": schedule.name},
        back=schedule_url,
        success_url_for=lambda _result: success_url,
    )


# --- Adding and editing a schedule that is created at run time ----------------------------------------------


@sensitive_variables()
def form_view(admin: PgbusAdmin, request: HttpRequest, schedule: Schedule | None = None) -> HttpResponse:
    """
    Show the form, or save it. A POST without "_save" only previews the next runs. The caller checks the permission.

    If no task may be scheduled ("needs_setting") or this schedule cannot be edited ("refusal"), the page says so instead.
    """
    context: dict[str, Any]
    if schedule is None:
        title = gettext("Add schedule")
        context = {"back": admin.url("changelist"), "needs_setting": not get_settings().SCHEDULABLE_TASKS}
    else:
        title = gettext("Edit schedule %(name)s") % {"name": formatting.printable(schedule.name)}
        context = {"back": admin.url("change", schedule.pk), "refusal": why_not_editable(schedule)}
    context |= {"title": title, "crumb": title}
    if context.get("needs_setting") or context.get("refusal"):
        return admin.page(request, "schedule/form.html", context)

    data = request.POST if request.method == "POST" else None
    if schedule is not None:
        context["version"] = version = _version_of(schedule)
        # The form was opened before another change, which saving would revert. Start again from the stored values.
        if request.POST.get("version", version) != version:
            context["is_outdated"] = True
            data = None

    form = ScheduleForm(data, schedule=schedule)
    if form.is_valid() and "_save" in request.POST:
        try:
            saved = _save(request, form)
        except (InvalidSchedule, InvalidPayload, InvalidTask) as error:
            form.add_refusal(error)
        else:
            text = gettext("Saved schedule %(name)s.") % {"name": formatting.printable(saved.name)}
            admin.message_user(request, text, messages.SUCCESS)
            return HttpResponseRedirect(admin.url("change", saved.pk))
    if form.timing is not None:
        context |= {"timing": shown_timing(form.timing), "slots": shown_slots(form.timing)}
    return admin.page(request, "schedule/form.html", {**context, "form": form})


def _version_of(schedule: Schedule) -> str:
    """Return a hash of the schedule's definition. It is keyed, so that nobody can test guesses of a masked argument."""
    definition = repr(astuple(store.definition_of(schedule)))
    return salted_hmac("django_pgbus.schedule_form", definition, algorithm="sha256").hexdigest()


def _save(request: HttpRequest, form: ScheduleForm) -> Schedule:
    """Write the schedule and its log entry, or raise InvalidSchedule and write nothing. Locks: schedules."""
    user: Any = request.user
    name = form.cleaned_data["name"]
    is_adding = form.schedule is None
    name_is_taken = InvalidSchedule(gettext("A schedule with this name already exists."), field="name")
    with transaction.atomic(using=database()):
        stored = tenants.lock(name)
        if is_adding and stored is not None:
            raise name_is_taken
        # The form has read its schedule without a lock, and took the task and the values of masked arguments from it. So
        # refuse to save if the schedule has changed since.
        if form.schedule is not None and (stored is None or stored.definition != store.definition_of(form.schedule)):
            raise InvalidSchedule(gettext("The schedule was changed or deleted in the meantime. Reload the page."))

        options = {option: form.cleaned_data[option] for option in SCHEDULE_ARGUMENTS}
        created = operations.schedule(name, form.load_task(), **options).created
        # Another transaction has just added a schedule with this name. Raising rolls back our overwrite of it.
        if is_adding and not created:
            raise name_is_taken
        saved = Schedule.objects.using(database()).only("name").get(name=name)
        LogEntry.objects.log_actions(
            user.pk, [saved], ADDITION if created else CHANGE, _log_message(form, created=created)
        )
    return saved


def _log_message(form: ScheduleForm, *, created: bool) -> list[Any]:
    """Return the message of the admin log entry, in Django's format. It names the changed fields, but never their values."""
    if created:
        return [{"added": {}}]
    with override(None):  # Django translates the labels when it shows the entry.
        labels = [str(form.fields[field].label) for field in form.changed_data]
    return [{"changed": {"fields": labels}}] if labels else []
