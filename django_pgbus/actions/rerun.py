"""
Run again: enqueue a new job with a finished job's arguments.

The stored payload and keys are copied instead of being computed again. They may depend on the first caller's tenant or
other context, which the operator does not have. A feature whose library has its own ids defines `can_repeat(payload)` and
`store(job)` in its `rerunning` module.
"""

from __future__ import annotations

from typing import Any, Final

from django.apps import apps
from django.db import transaction
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus import features
from django_pgbus.actions.base import Action, Confirmation, Data, Operator, RefusedError, Result
from django_pgbus.actions.enqueue import masking_errors
from django_pgbus.conf import database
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
        return job.topic is None and not _objection(job) and not (job.result or "").startswith('{"restarted_as":')

    def ask(self, found: JobDetails) -> Confirmation:
        """Return the confirmation."""
        return Confirmation(
            title=gettext("Run job %(id)s again?") % {"id": found.id},
            stands=f"{escaped(found.task)}({JobView(found).preview})",
            warning=_(
                "This enqueues a new job with the same arguments, so its effects will happen again. A workflow repeats "
                "all its steps. The new job belongs to no batch or parent job."
            ),
            button=self.label,
        )

    def carry_out(self, found: JobDetails, data: Data, log: Operator) -> Result:
        """Enqueue the new job, unless its uniqueness key or concurrency limit refuses it."""
        with masking_errors(f"run job {found.id} again"), transaction.atomic(using=database()):
            job, library = redriving.copy_of(found), _library(found)
            outcome = library.store(job) if library else create.create([job], create.RERUN)[0]
            if not isinstance(outcome, Enqueued):
                raise outcome.error(job.task)
            named = {"id": outcome.id, "original": found.id, "task": job.task, "queue": job.queue}
            text = gettext("Job %(original)s was enqueued again as job %(id)s.") % named
            log(apps.get_model("pgbus", "Archived")(id=found.id, task=found.task), text)
        if not library:
            create.announce([(job, outcome)])
        return Result(text, document=named)


def _library(job: JobDetails) -> Any:
    """Return the `rerunning` module of the library that sent the job, or None for a job of pgbus's own."""
    return next((module for module in features.modules("rerunning") if module.can_repeat(job.payload)), None)


def _objection(job: JobDetails) -> Text:
    """Return why the job's kind, task or arguments keep it from running again, or "" if they do not."""
    is_external = external.describe(job.payload) is not None
    if job.topic is not None or job.event_id is not None:
        return _("A handler's job cannot run again. Publish the event or append the entry again instead.")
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
