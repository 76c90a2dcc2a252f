"""
Run again: enqueue a new job with a finished job's arguments.

The stored payload and keys are copied instead of being computed again. They may depend on the first caller's tenant or
other context, which the operator does not have. A feature whose library has its own ids defines `can_repeat(payload)` and
`store(job)` in its `rerunning` module. For the job of an event handler, see `events/reruns.py`.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any, Final

from django.apps import apps
from django.db import transaction
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus import features
from django_pgbus.actions.base import Action, Confirmation, Data, Operator, RefusedError, Result
from django_pgbus.actions.enqueue import masking_errors
from django_pgbus.conf import database
from django_pgbus.events import reruns
from django_pgbus.events.handlers import Handler
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.formats import document
from django_pgbus.formats.payload import decode
from django_pgbus.jobs import operations, stats
from django_pgbus.jobs.outcomes import Enqueued
from django_pgbus.jobs.stats import JobDetails
from django_pgbus.reporting import external
from django_pgbus.reporting.job import JobView
from django_pgbus.reporting.job_status import Text
from django_pgbus.reprs import escaped
from django_pgbus.tasks import create, redriving
from django_pgbus.tasks.calls import check_arguments
from django_pgbus.tasks.lookup import task_at

_COMPLETED_BEFORE: Final = _("The handler has completed this event before, so its effects will happen again.")
_NOT_COMPLETED: Final = _(
    "This job did not complete the event. An idempotent handler skips the new job if another job handles the event first."
)


class Rerun(Action):
    """Enqueue a copy of the finished job whose id is the query's `job`."""

    name = "rerun"
    label = _("Run again")
    permissions = ("pgbus.view_archived", "pgbus.rerun_job")
    gone = _("There is no finished job with this ID. To run a dead letter again, retry it.")

    def find(self, query: Data) -> JobDetails | None:
        """Return the finished job, or refuse one that cannot run on its own."""
        job = stats.job(query["job"]) if query["job"] else None
        if job is None or job.place != stats.DONE:
            return None
        if objection := _objection(job):
            raise RefusedError(objection)
        if latest := operations.successors([job.id]).get(job.id):
            text = gettext("This job cannot run again, because job %(id)s has continued its work.")
            raise RefusedError(text % {"id": latest})
        return job

    def is_offered(self, job: Any) -> bool:
        """Return whether a finished job's page gets the button. Following its restarts could take too long."""
        return not _objection(job) and not (job.result or "").startswith('{"restarted_as":')

    def ask(self, found: JobDetails) -> Confirmation:
        """Return the confirmation."""
        title = gettext("Run job %(id)s again?") % {"id": found.id}
        if found.event_id is not None:
            return self._ask_for_handler(found, title)
        return Confirmation(
            title=title,
            stands=f"{escaped(found.task)}({JobView(found).preview})",
            warning=_(
                "This enqueues a new job with the same arguments, so its effects will happen again. A workflow repeats "
                "all its steps. The new job belongs to no batch or parent job."
            ),
            button=self.label,
        )

    def _ask_for_handler(self, found: JobDetails, title: str) -> Confirmation:
        """Return the confirmation for the job of an event handler."""
        handler = _handler(found)
        named = {"handler": handler.stored_name, "event": found.event_id, "topic": escaped(found.topic or "")}
        is_repeat = reruns.was_completed(found, handler)
        return Confirmation(
            title=title,
            stands=gettext("Only the handler %(handler)s gets the event %(event)s on %(topic)s again.") % named,
            warning=_COMPLETED_BEFORE if is_repeat else _NOT_COMPLETED,
            button=self.label,
            # If a duplicate completes the event meanwhile, the operator has not agreed to repeat it.
            hidden=[] if is_repeat else [("not_completed", "yes")],
        )

    def carry_out(self, found: JobDetails, data: Data, log: Operator) -> Result:
        """Enqueue the new job, unless its uniqueness key or concurrency limit refuses it."""
        if found.event_id is not None:
            return _handle_again(found, log, may_repeat=not data.get("not_completed"))
        with masking_errors(f"run job {found.id} again"), transaction.atomic(using=database()):
            job, library = redriving.copy_of(found), _library(found)
            outcome = library.store(job) if library else create.create([job], create.RERUN)[0]
            if not isinstance(outcome, Enqueued):
                raise outcome.error(job.task)
            result = _logged(log, found, outcome, task=job.task, queue=job.queue)
        if not library:
            create.announce([(job, outcome)])
        return result


def _handle_again(found: JobDetails, log: Operator, *, may_repeat: bool) -> Result:
    """Enqueue a finished job's event for its handler."""
    handler = _handler(found)
    is_repeat = may_repeat and reruns.was_completed(found, handler)
    with masking_errors(f"run job {found.id} again"), transaction.atomic(using=database()):
        if outcome := reruns.enqueue(found, handler, is_repeat=is_repeat):
            result = _logged(log, found, outcome, task=handler.stored_name, queue=handler.queue)
            return replace(result, notes=[_COMPLETED_BEFORE] if is_repeat else [])
    raise RefusedError(_("The handler is handling this event in another job. Try again when that job has ended."))


def _logged(log: Operator, original: JobDetails, new: Enqueued, *, task: str, queue: str) -> Result:
    """Write the log entry for a new job, and return the action's result."""
    named = {"id": new.id, "original": original.id, "task": task, "queue": queue}
    text = gettext("Job %(original)s was enqueued again as job %(id)s.") % named
    log(apps.get_model("pgbus", "Archived")(id=original.id, task=original.task), text)
    return Result(text, document=named)


def _handler(job: JobDetails) -> Handler:
    """Return the handler of a job that `find()` has accepted."""
    handler = reruns.handler_of(job)
    assert handler is not None
    return handler


def _library(job: JobDetails) -> Any:
    """Return the `rerunning` module of the library that sent the job, or None for a job of pgbus's own."""
    return next((module for module in features.modules("rerunning") if module.can_repeat(job.payload)), None)


def _objection(job: JobDetails) -> Text:
    """Return why the job's kind, task or arguments keep it from running again, or "" if they do not."""
    is_external = external.describe(job.payload) is not None
    if job.event_id is not None:
        return (
            ""
            if reruns.handler_of(job)
            else _("This job cannot run again, because its handler cannot be imported here.")
        )
    if job.topic is not None:
        return _("The job of a stream entry cannot run again. Append the entry again instead.")
    if document.has_chain(job.payload) or job.task.startswith("django_pgbus.") or (is_external and not _library(job)):
        return _(
            "This job cannot run again on its own, because it is or may be part of a chain, a canvas or another "
            "operation. Enqueue that work again from your code."
        )
    if (task := task_at(job.task)) is None:
        return _("This job cannot run again, because its task cannot be imported here.")
    try:
        if not is_external:
            check_arguments(task, *decode(job.payload))
    except InvalidPayload:
        return _("This job cannot run again, because its task no longer accepts its arguments.")
    return ""


RERUN: Final = Rerun()
