"""
Admin actions on a schedule: pause, resume, run now and delete.

Each needs a permission and a confirmation, and writes a log entry.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final

from django.contrib import messages
from django.contrib.admin.models import CHANGE, DELETION, LogEntry
from django.db import transaction
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.conf import database
from django_pgbus.exceptions import ConcurrencyLimitExceeded, InvalidSchedule, JobNotUnique, ScheduleDoesNotExist
from django_pgbus.reporting.job_status import Text
from django_pgbus.schedules import operations
from django_pgbus.schedules.models import Schedule
from django_pgbus.tasks.lookup import task_at

logger = logging.getLogger("django_pgbus")


class RefusedError(Exception):
    """An action was not carried out. The message is translated and safe to show."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Action:
    """Something that a user may do to one schedule. `perform` takes the user's name and returns the log message."""

    name: str
    permission: str
    label: Text
    question: Text
    warning: Text
    done: Text
    perform: Callable[[Schedule, str], str]
    applies_to: Callable[[Schedule], bool]
    destroys: bool = False


def has_permission(request: HttpRequest, verb: str) -> bool:
    """Return whether the user may view schedules and has `pgbus.<verb>_schedule`."""
    user: Any = request.user
    return bool(user.has_perms(["pgbus.view_schedule", f"pgbus.{verb}_schedule"]))


def _pause(schedule: Schedule, by: str) -> str:
    if not operations.pause_schedule(schedule.name, by=by):
        raise RefusedError(gettext("The schedule is already paused."))
    return gettext("Paused.")


def _resume(schedule: Schedule, by: str) -> str:
    if not operations.resume_schedule(schedule.name, by=by):
        raise RefusedError(gettext("The schedule is not paused."))
    return gettext("Resumed.")


def _run(schedule: Schedule, by: str) -> str:
    if task_at(schedule.task) is None:
        raise RefusedError(gettext("No job was enqueued: this server cannot import the task."))
    # Do not show the text of the errors caught below: it may quote a key that contains a sensitive argument.
    try:
        result = operations.run_schedule(schedule.name)
    except JobNotUnique:
        raise RefusedError(gettext("No job was enqueued: another job holds the uniqueness key.")) from None
    except ConcurrencyLimitExceeded:
        raise RefusedError(gettext("No job was enqueued: the concurrency limit is reached.")) from None
    return gettext("Enqueued job %(id)s.") % {"id": result.id}


def _delete(schedule: Schedule, by: str) -> str:
    try:
        existed = operations.unschedule(schedule.name)
    except InvalidSchedule:
        raise RefusedError(gettext("This schedule is declared in code. Change it there, or pause it.")) from None
    if not existed:
        raise ScheduleDoesNotExist(schedule.name)
    return ""


ACTIONS: Final = (
    Action(
        name="pause",
        permission="pause",
        label=_("Pause"),
        question=_("Pause schedule %(name)s?"),
        warning=_("No jobs are enqueued until the schedule is resumed. Jobs that are already enqueued still run."),
        done=_("Paused schedule %(name)s."),
        perform=_pause,
        applies_to=lambda schedule: schedule.paused_at is None,
    ),
    Action(
        name="resume",
        permission="pause",
        label=_("Resume"),
        question=_("Resume schedule %(name)s?"),
        warning=_("The schedule continues at its next scheduled time. Runs missed during the pause are skipped."),
        done=_("Resumed schedule %(name)s."),
        perform=_resume,
        applies_to=lambda schedule: schedule.paused_at is not None,
    ),
    Action(
        name="run",
        permission="run",
        label=_("Run now"),
        question=_("Run schedule %(name)s now?"),
        warning=_("One extra job is enqueued, even if the schedule is paused or its previous job is unfinished."),
        done=_("Enqueued a job of schedule %(name)s."),
        perform=_run,
        applies_to=lambda schedule: True,
    ),
    Action(
        name="delete",
        permission="delete",
        label=_("Delete"),
        question=_("Delete schedule %(name)s?"),
        warning=_("This cannot be undone. Jobs that are already enqueued still run."),
        done=_("Deleted schedule %(name)s."),
        perform=_delete,
        applies_to=lambda schedule: schedule.declared_by is None or schedule.removed_at is not None,
        destroys=True,
    ),
)


def action_view(admin: PgbusAdmin, request: HttpRequest, schedule: Schedule, action: Action) -> HttpResponse:
    """Ask for confirmation, or perform the confirmed action. The caller checks the permission."""
    named, back = {"name": formatting.printable(schedule.name)}, admin.url("change", schedule.pk)
    if request.POST.get("post") != "yes":
        context = {
            "title": action.question % named,
            "crumb": action.label,
            "warning": action.warning,
            "button": action.label,
            "destroys": action.destroys,
            "back": back,
        }
        return admin.page(request, "confirm.html", context)
    user: Any = request.user
    try:
        with transaction.atomic(using=database()):
            log_message = action.perform(schedule, user.get_username())
            LogEntry.objects.log_actions(user.pk, [schedule], DELETION if action.destroys else CHANGE, log_message)
    except ScheduleDoesNotExist:
        admin.message_user(request, gettext("The schedule no longer exists."), messages.WARNING)
        return HttpResponseRedirect(admin.url("changelist"))
    except RefusedError as refusal:
        admin.message_user(request, str(refusal), messages.WARNING)
    except Exception as error:
        # Show only the error's class. It may come from the project's own code (a function that computes a key, or a
        # signal receiver), whose message may quote a sensitive argument.
        kind = type(error).__name__
        logger.error("Admin action %r failed for schedule %r with %s.", action.name, schedule.name, kind)
        admin.message_user(request, gettext("The action failed with %(error)s.") % {"error": kind}, messages.ERROR)
    else:
        admin.message_user(request, action.done % named, messages.SUCCESS)
        if action.destroys:
            return HttpResponseRedirect(admin.url("changelist"))
    return HttpResponseRedirect(back)
