"""The view that adds or edits a schedule that is created at run time rather than declared in code."""

from __future__ import annotations

from typing import Any, Final

from django.contrib import messages
from django.contrib.admin.models import ADDITION, CHANGE, LogEntry
from django.db import transaction
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.utils.translation import gettext, override
from django.views.decorators.debug import sensitive_variables

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.schedules.forms import ScheduleForm, why_not_editable
from django_pgbus.admin.schedules.timing_words import shown_timing
from django_pgbus.admin.schedules.upcoming import shown_slots
from django_pgbus.conf import database, get_settings
from django_pgbus.exceptions import InvalidPayload, InvalidSchedule
from django_pgbus.schedules import operations, store
from django_pgbus.schedules.models import Schedule
from django_pgbus.tasks.compat import InvalidTask

OPTIONS: Final = ("cron", "every", "timezone", "args", "kwargs", "missed", "max_missed", "overlap")


@sensitive_variables()
def form_view(admin: PgbusAdmin, request: HttpRequest, schedule: Schedule | None = None) -> HttpResponse:
    """Show, preview or save the form. The caller checks the permission."""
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

    form = ScheduleForm(request.POST if request.method == "POST" else None, schedule=schedule)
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


def _save(request: HttpRequest, form: ScheduleForm) -> Schedule:
    """Write the schedule and its log entry, or raise InvalidSchedule and write nothing. Locks: schedules."""
    user: Any = request.user
    name, edited = form.cleaned_data["name"], form.schedule
    name_is_taken = InvalidSchedule(gettext("A schedule with this name already exists."), field="name")
    with transaction.atomic(using=database()):
        stored = store.lock(name)
        if edited is None and stored is not None:
            raise name_is_taken
        # `edited` is the schedule as it was read earlier, without a lock. The form took the task and the values of masked
        # arguments from it, so refuse to save if the schedule has changed since.
        if edited is not None and (stored is None or stored.definition != store.definition_of(edited)):
            raise InvalidSchedule(gettext("The schedule was changed or deleted in the meantime. Reload the page."))
        options = {option: form.cleaned_data[option] for option in OPTIONS}
        created = operations.schedule(name, form.load_task(), **options).created
        # Another transaction has just added a schedule with this name. Raising rolls back our overwrite of it.
        if edited is None and not created:
            raise name_is_taken
        saved = Schedule.objects.using(database()).only("name").get(name=name)
        # Only the labels of fields are logged, never values. Django translates the labels when it shows the entry.
        with override(None):
            labels = [str(form.fields[field].label) for field in form.changed_data]
        change: list[Any] = [{"added": {}}] if created else [{"changed": {"fields": labels}}] if labels else []
        LogEntry.objects.log_actions(user.pk, [saved], ADDITION if created else CHANGE, change)
    return saved
