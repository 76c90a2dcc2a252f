"""The page of one schedule."""

from __future__ import annotations

from typing import Any

from django.http import HttpRequest
from django.utils.translation import gettext

from django_pgbus.admin.common import formatting, payloads
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.common.markup import path_html
from django_pgbus.admin.schedules.actions import ACTIONS, has_permission
from django_pgbus.admin.schedules.forms import MISSED_CHOICES, OVERLAP_CHOICES, why_not_editable
from django_pgbus.admin.schedules.outcomes import JobLinks, last_outcome, skip_reason
from django_pgbus.admin.schedules.states import SOURCES, shown_state
from django_pgbus.admin.schedules.timing_words import shown_timing
from django_pgbus.admin.schedules.upcoming import shown_slots, timing_of
from django_pgbus.schedules.skips import read_skips
from django_pgbus.tasks.lookup import task_at


def detail_context(admin: PgbusAdmin, request: HttpRequest, schedule: Any) -> dict[str, Any]:
    """Return the template context for a schedule's page. The schedule must be annotated with its `state`."""
    task, skips = task_at(schedule.task), read_skips(schedule.skips)
    jobs = JobLinks(admin, request, [schedule.last_job_id, *(skip.job_id for skip in skips)])
    # Mask secrets in the stored error again: the task may have declared an argument sensitive since the error was recorded.
    schedule.error = payloads.attempts([{"traceback": schedule.error}], schedule.payload, task)[0].traceback
    is_enabled = schedule.state not in {"paused", "removed"}
    facts = [
        (gettext("timing"), shown_timing(timing_of(schedule))),
        (gettext("next run"), formatting.timestamp(schedule.next_slot) if is_enabled else formatting.EMPTY_VALUE),
        (gettext("last run"), formatting.timestamp(schedule.last_slot) or formatting.EMPTY_VALUE),
        (gettext("last outcome"), last_outcome(schedule, jobs)),
        (gettext("missed slots"), MISSED_CHOICES.get(schedule.missed, schedule.missed)),
        (gettext("maximum number of missed slots"), schedule.max_missed if schedule.missed == "all" else None),
        (gettext("overlap"), OVERLAP_CHOICES.get(schedule.overlap, schedule.overlap)),
        (gettext("source"), SOURCES["runtime" if schedule.declared_by is None else "code"]),
        (gettext("queue"), schedule.queue),
        (gettext("priority"), schedule.priority),
        (gettext("backend"), schedule.backend),
        (gettext("created at"), formatting.timestamp(schedule.created_at)),
    ]
    return {
        "title": formatting.printable(schedule.name),
        "crumb": formatting.printable(schedule.name),
        "state": shown_state(schedule.state),
        "explanation": _explanation(schedule),
        "buttons": _buttons(admin, request, schedule),
        "history_url": admin.url("history", schedule.pk),
        "facts": [(label, value) for label, value in facts if value is not None],
        "task": path_html(schedule.task),
        "is_task_missing": task is None,
        "arguments": payloads.arguments(schedule.payload, task),
        "slots": shown_slots(timing_of(schedule)) if is_enabled else [],
        "skips": [
            {
                "first": formatting.timestamp(skip.first),
                "last": formatting.timestamp(skip.last),
                "count": gettext("many") if skip.count is None else formatting.number(skip.count),
                "reason": skip_reason(skip),
                "job": jobs.shown(skip.job_id),
            }
            for skip in skips
        ],
        "traceback": schedule.error,
        "error_at": formatting.timestamp(schedule.error_at),
    }


def _explanation(schedule: Any) -> str:
    match schedule.state:
        case "paused":
            person = formatting.printable(schedule.paused_by) or gettext("an unknown user")
            return gettext("by %(person)s, %(time)s") % {
                "person": person,
                "time": formatting.timestamp(schedule.paused_at),
            }
        case "failing":
            return gettext("Workers cannot enqueue this schedule's job, and keep trying. See the error below.")
        case "late":
            return gettext("Its next run is overdue. Check that a worker with the current code is running.")
        case "removed":
            return gettext("No running worker declares this schedule, so it does not run.")
    return gettext("Workers enqueue a job at each scheduled time.")


def _buttons(admin: PgbusAdmin, request: HttpRequest, schedule: Any) -> list[dict[str, Any]]:
    buttons: list[dict[str, Any]] = [
        {"label": action.label, "url": admin.url(action.name, schedule.pk), "destroys": action.destroys}
        for action in ACTIONS
        if has_permission(request, action.permission) and action.applies_to(schedule)
    ]
    if has_permission(request, "change") and not why_not_editable(schedule):
        buttons.insert(0, {"label": gettext("Edit"), "url": admin.url("edit", schedule.pk)})
    return buttons
