"""Run, pause, resume and delete a schedule."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from django.apps import apps
from django.db import transaction
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.conf import database
from django_pgbus.exceptions import InvalidSchedule, ScheduleDoesNotExist
from django_pgbus.operations.actions.base import Action, Confirmation, Data, Operator, RefusedError, Result
from django_pgbus.operations.actions.enqueue import errors_as_refusals
from django_pgbus.operations.reporting import formatting, inputs
from django_pgbus.operations.reporting.job_status import Text
from django_pgbus.schedules import operations
from django_pgbus.tasks.lookup import task_at

if TYPE_CHECKING:
    from django_pgbus.schedules.models import Schedule

MAX_COMPARED_NAMES: Final = 10_000


@dataclass(kw_only=True)
class ScheduleAction(Action):
    """
    An action on the schedule that the query's `name` names.

    perform: takes the schedule and the operator's name, makes the change, and returns fields for the JSON document.
        `done_message` and `log_text` may use them as placeholders.
    applies_to: only decides whether the admin shows a button. `perform` makes its own checks.
    """

    name: str
    permissions: tuple[str, ...]
    label: Text
    question: Text
    warning: Text
    done_message: Text
    log_text: Text = ""
    perform: Callable[[Schedule, str], dict[str, Any]]
    applies_to: Callable[[Schedule], bool] = lambda schedule: True
    destroys: bool = False

    def find(self, query: Data) -> Schedule | None:
        """Return the schedule. Its name may differ in case if no other schedule matches."""
        schedules = apps.get_model("pgbus", "Schedule").objects.using(database()).only("name", "task")
        if exact_match := schedules.filter(name=query["name"]).first():
            return exact_match

        names = schedules.order_by("name").values_list("name", flat=True)[:MAX_COMPARED_NAMES]
        try:
            return schedules.filter(name=inputs.resolve_name(query["name"], names)).first()
        except ValueError as error:
            raise RefusedError(gettext("No such schedule: %(reason)s") % {"reason": error}) from None

    def ask(self, schedule: Schedule) -> Confirmation:
        """Put the schedule's name, with control characters escaped, into the question."""
        title = self.question % {"name": formatting.printable(schedule.name)}
        return Confirmation(title=title, warning=self.warning, button=self.label, destroys=self.destroys)

    def carry_out(self, schedule: Schedule, data: Data, log: Operator) -> Result:
        """Change the schedule and write the log entry in one transaction."""
        with errors_as_refusals(f"{self.name} schedule {schedule.name!r}"), transaction.atomic(using=database()):
            try:
                document = {"schedule": schedule.name, **self.perform(schedule, log.by)}
            except ScheduleDoesNotExist:
                raise RefusedError(gettext("The schedule no longer exists.")) from None
            log(schedule, self.log_text % document, deleted=self.destroys)
        return Result(self.done_message % {**document, "name": formatting.printable(schedule.name)}, document=document)


def _pause(schedule: Schedule, by: str) -> dict[str, Any]:
    if not operations.pause_schedule(schedule.name, by=by):
        raise RefusedError(gettext("The schedule is already paused."))
    return {"paused": True}


def _resume(schedule: Schedule, by: str) -> dict[str, Any]:
    if not operations.resume_schedule(schedule.name, by=by):
        raise RefusedError(gettext("The schedule is not paused."))
    return {"paused": False}


def _run(schedule: Schedule, by: str) -> dict[str, Any]:
    if task_at(schedule.task) is None:
        raise RefusedError(gettext("No job was enqueued: this server cannot import the task."))
    return {"id": int(operations.run_schedule(schedule.name).id)}


def _delete(schedule: Schedule, by: str) -> dict[str, Any]:
    try:
        existed = operations.unschedule(schedule.name)
    except InvalidSchedule:
        raise RefusedError(gettext("This schedule is declared in code. Change it there, or pause it.")) from None
    if not existed:
        raise ScheduleDoesNotExist(schedule.name)
    return {}


PAUSE: Final = ScheduleAction(
    name="pause",
    permissions=("pgbus.view_schedule", "pgbus.pause_schedule"),
    label=_("Pause"),
    question=_("Pause schedule %(name)s?"),
    warning=_("No jobs are enqueued until the schedule is resumed. Jobs that are already enqueued still run."),
    done_message=_("Paused schedule %(name)s."),
    log_text=_("Paused."),
    perform=_pause,
    applies_to=lambda schedule: schedule.paused_at is None,
)
RESUME: Final = ScheduleAction(
    name="resume",
    permissions=PAUSE.permissions,
    label=_("Resume"),
    question=_("Resume schedule %(name)s?"),
    warning=_("The schedule continues at its next scheduled time. Runs missed during the pause are skipped."),
    done_message=_("Resumed schedule %(name)s."),
    log_text=_("Resumed."),
    perform=_resume,
    applies_to=lambda schedule: schedule.paused_at is not None,
)
RUN: Final = ScheduleAction(
    name="run",
    permissions=("pgbus.view_schedule", "pgbus.run_schedule"),
    label=_("Run now"),
    question=_("Run schedule %(name)s now?"),
    warning=_("One extra job is enqueued, even if the schedule is paused or its previous job is unfinished."),
    done_message=_("Enqueued job %(id)s of schedule %(name)s."),
    log_text=_("Enqueued job %(id)s."),
    perform=_run,
)
DELETE: Final = ScheduleAction(
    name="delete",
    permissions=("pgbus.view_schedule", "pgbus.delete_schedule"),
    label=_("Delete"),
    question=_("Delete schedule %(name)s?"),
    warning=_("This cannot be undone. Jobs that are already enqueued still run."),
    done_message=_("Deleted schedule %(name)s."),
    perform=_delete,
    # A schedule that was declared in code can be deleted only after it has been removed from the code.
    applies_to=lambda schedule: schedule.declared_by is None or schedule.removed_at is not None,
    destroys=True,
)
ACTIONS: Final = (PAUSE, RESUME, RUN, DELETE)
