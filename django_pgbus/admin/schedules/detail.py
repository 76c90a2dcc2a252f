"""The contents of one schedule's page: its state, options, arguments, recent runs and skipped runs."""

from __future__ import annotations

from typing import Any

from django.http import HttpRequest
from django.utils.translation import gettext

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.schedules.forms import (
    EDIT_PERMISSIONS,
    MISSED_CHOICES,
    OVERLAP_CHOICES,
    why_not_editable,
)
from django_pgbus.admin.schedules.states import (
    SOURCES,
    STATES_WITHOUT_NEXT_RUN,
    JobLinks,
    last_outcome,
    shown_state,
    skip_reason,
)
from django_pgbus.admin.schedules.timing import shown_timing, timing_of
from django_pgbus.admin.schedules.upcoming import shown_slots
from django_pgbus.operations.actions.schedules import ACTIONS
from django_pgbus.operations.reporting.formatting import path_html
from django_pgbus.operations.reporting.masking import Code, Contents
from django_pgbus.schedules import store
from django_pgbus.schedules.history import read_runs
from django_pgbus.schedules.missed import Skip, read_skips
from django_pgbus.tasks.lookup import task_at


def detail_context(admin: PgbusAdmin, request: HttpRequest, schedule: Any) -> dict[str, Any]:
    """Return the template context for a schedule's page. The schedule must be annotated with its `state`."""
    task = task_at(schedule.task)
    skips = read_skips(schedule.skips)
    runs = read_runs(schedule.history)
    jobs = JobLinks(admin, request, [*(run.job_id for run in runs), *(skip.job_id for skip in skips)])
    contents = Contents(Code("task", task), schedule.payload)
    # Mask secrets in the stored error again: the task may have declared an argument sensitive since the error was recorded.
    schedule.error = formatting.printable(contents.mask_text(schedule.error), formatting.MAX_CHARACTERS)
    return {
        "title": formatting.printable(schedule.name),
        "crumb": formatting.printable(schedule.name),
        "state": shown_state(schedule.state),
        "explanation": _explanation(schedule),
        "buttons": _buttons(admin, request, schedule),
        "history_url": admin.url("history", schedule.pk),
        "facts": _facts(schedule, jobs),
        "task": path_html(schedule.task),
        "is_task_missing": task is None,
        "arguments": formatting.pretty(contents.document),
        "slots": [] if schedule.state in STATES_WITHOUT_NEXT_RUN else shown_slots(timing_of(schedule)),
        "runs": [
            {"at": formatting.timestamp(run.slot), "manual": run.manual, "job": jobs.shown(run.job_id)} for run in runs
        ],
        "skips": [_skip_row(skip, jobs) for skip in skips],
        "traceback": schedule.error,
        "error_at": formatting.timestamp(schedule.error_at),
    }


def _facts(schedule: Any, jobs: JobLinks) -> list[tuple[str, Any]]:
    """Return the label and value of each of the schedule's options. Those that are not set or do not apply are left out."""
    next_run = (
        formatting.EMPTY_VALUE
        if schedule.state in STATES_WITHOUT_NEXT_RUN
        else formatting.timestamp(schedule.next_slot)
    )
    facts = [
        (gettext("timing"), shown_timing(timing_of(schedule))),
        (gettext("next run"), next_run),
        (gettext("last run"), formatting.timestamp(schedule.last_slot) or formatting.EMPTY_VALUE),
        (gettext("last outcome"), last_outcome(schedule, jobs)),
        (gettext("missed slots"), MISSED_CHOICES.get(schedule.missed, schedule.missed)),
        (gettext("maximum number of missed slots"), schedule.max_missed if schedule.missed == "all" else None),
        (gettext("overlap"), OVERLAP_CHOICES.get(schedule.overlap, schedule.overlap)),
        (gettext("source"), SOURCES["runtime" if schedule.declared_by is None else "code"]),
        (gettext("queue"), schedule.queue),
        (gettext("priority"), schedule.priority),
        (gettext("backend"), store.definition_of(schedule).target.backend),
        (gettext("created at"), formatting.timestamp(schedule.created_at)),
    ]
    return [(label, value) for label, value in facts if value is not None]


def _skip_row(skip: Skip, jobs: JobLinks) -> dict[str, Any]:
    """Return the row for consecutive runs that were skipped for one reason, with the job that was in their way, if any."""
    return {
        "first": formatting.timestamp(skip.first),
        "last": formatting.timestamp(skip.last),
        "count": gettext("many") if skip.count is None else formatting.number(skip.count),
        "reason": skip_reason(skip),
        "job": jobs.shown(skip.job_id),
    }


def _explanation(schedule: Any) -> str:
    """Return a sentence that explains the schedule's state."""
    if schedule.state == "paused":
        return formatting.paused_by(schedule.paused_by, schedule.paused_at)
    # A schedule is failing if its job cannot be enqueued, which stores an `error`, or if its jobs fail when they run.
    if schedule.state == "failing" and schedule.error:
        return gettext("Workers cannot enqueue this schedule's job, and keep trying. See the error below.")
    explanations = {
        "active": gettext("Workers enqueue a job at each scheduled time."),
        "failing": gettext("Its jobs are failing. See the recent runs below."),
        "late": gettext("Its next run is overdue. Check that a worker with the current code is running."),
        "removed": gettext("No running worker declares this schedule, so it does not run."),
    }
    return explanations[schedule.state]


def _buttons(admin: PgbusAdmin, request: HttpRequest, schedule: Any) -> list[dict[str, Any]]:
    buttons: list[dict[str, Any]] = [
        {"label": action.label, "url": admin.url(action.name, schedule.pk), "destroys": action.destroys}
        for action in ACTIONS
        if admin.has_all(request, *action.permissions) and action.applies_to(schedule)
    ]
    if admin.has_all(request, *EDIT_PERMISSIONS) and not why_not_editable(schedule):
        buttons.insert(0, {"label": gettext("Edit"), "url": admin.url("edit", schedule.pk)})
    return buttons
