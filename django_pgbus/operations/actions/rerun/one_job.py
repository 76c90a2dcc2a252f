"""
Run one finished job again, as a new job with the same arguments. The job of an event handler gets the same event.

The stored payload and keys are copied instead of being computed again. They may depend on the first caller's tenant or
other context, which the operator does not have. For the job of an event handler, see `events/reruns.py`.

A job that another task library has sent, such as Celery, has that library's own id in its payload, and the copy needs a
new one. So the feature that supports the library has a `rerunning` module, with `can_repeat(payload)` and `store(job)`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any, Final, NamedTuple

from django.apps import apps
from django.db import transaction
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus import features
from django_pgbus.conf import database
from django_pgbus.events import reruns
from django_pgbus.events.handlers import Handler
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.operations.actions.base import Action, Confirmation, Data, Operator, RefusedError, Result
from django_pgbus.operations.actions.enqueue import errors_as_refusals
from django_pgbus.operations.reporting import duplicates, external
from django_pgbus.operations.reporting.job import JobView
from django_pgbus.operations.reporting.job_status import Text
from django_pgbus.storage.formats import document
from django_pgbus.storage.formats.payload import decode
from django_pgbus.storage.jobs import operations, stats
from django_pgbus.storage.jobs.outcomes import EXPIRED, Enqueued, NewJob
from django_pgbus.storage.jobs.stats import JobDetails
from django_pgbus.tasks import create, redriving
from django_pgbus.tasks import reruns as task_reruns
from django_pgbus.tasks.calls import check_arguments
from django_pgbus.tasks.lookup import task_at
from django_pgbus.utils.reprs import escaped
from django_pgbus.utils.timezones import aware

_COMPLETED_BEFORE: Final = _("The handler has completed this event before, so its effects will happen again.")
_NOT_COMPLETED: Final = _(
    "This job did not complete the event. An idempotent handler skips the new job if another job handles the event first."
)


class Rerun(Action):
    """Enqueue a copy of the finished job whose id is the query's `job`."""

    name = "rerun"
    label = _("Run again")
    permissions = ("pgbus.view_archived", "pgbus.rerun_job")
    not_found_message = _("There is no finished job with this ID. To run a dead letter again, retry it.")

    def find(self, query: Data) -> JobDetails | None:
        """Return the finished job, or refuse one that cannot run on its own."""
        job = stats.job(query["job"]) if query["job"] else None
        if job is None or job.place != stats.DONE:
            return None
        if objection := why_not_repeatable(job):
            raise RefusedError(objection)
        if successor_id := operations.successors([job.id]).get(job.id):  # The job has called `restart()`.
            text = gettext("This job cannot run again, because job %(id)s has continued its work.")
            raise RefusedError(text % {"id": successor_id})
        return job

    def is_offered(self, job: Any) -> bool:
        """
        Return whether a finished job's page gets the button.

        A job that has called `restart()` gets none. This recognizes it by its result, because looking up the jobs that have
        continued it, as `find()` does, could take too long.
        """
        if why_not_repeatable(job):
            return False
        has_restarted = (job.result or "").startswith('{"restarted_as":')  # as `restart()` stores it
        return not has_restarted

    def ask(self, job: JobDetails) -> Confirmation:
        """Show the call with its masked arguments, or else the handler and its event."""
        title = gettext("Run job %(id)s again?") % {"id": job.id}
        if job.event_id is not None:
            return self._ask_for_handler(job, title)
        return Confirmation(
            title=title,
            situation=f"{escaped(job.task)}({JobView(job).preview})",
            warning=_warning_for_call(job),
            highlights_warning=duplicates.was_replaced(job.reason),
            button=self.label,
        )

    def _ask_for_handler(self, job: JobDetails, title: str) -> Confirmation:
        handler = _handler(job)
        params = {"handler": handler.stored_name, "event": job.event_id, "topic": escaped(job.topic or "")}
        is_repeat = reruns.was_completed(job, handler)
        return Confirmation(
            title=title,
            situation=gettext("Only the handler %(handler)s gets the event %(event)s on %(topic)s again.") % params,
            warning=_COMPLETED_BEFORE if is_repeat else _NOT_COMPLETED,
            button=self.label,
            # The page may say that the event is not completed, and another job may complete it before the operator
            # confirms. This field then tells `carry_out()` that the operator has not agreed to handle the event twice.
            hidden=[] if is_repeat else [("not_completed", "yes")],
        )

    def carry_out(self, job: JobDetails, data: Data, log: Operator) -> Result:
        """Enqueue the new job, unless its uniqueness key or concurrency limit refuses it."""
        with errors_as_refusals(f"run job {job.id} again"), transaction.atomic(using=database()):
            copy = enqueue_again(job, may_repeat=not data.get("not_completed"))
            params = {"id": copy.id, "original": job.id, "task": copy.task, "queue": copy.queue}
            text = gettext("Job %(original)s was enqueued again as job %(id)s.") % params
            log(apps.get_model("pgbus", "Archived")(id=job.id, task=job.task), text)
        create.announce(copy.to_announce)
        return Result(text, notes=[_COMPLETED_BEFORE] if copy.repeats_event else [], document=params)


def _warning_for_call(job: JobDetails) -> str:
    """Return what a copy of a task's job will do, which depends on how the job has ended."""
    if duplicates.was_replaced(job.reason):
        return gettext(
            "Job %(id)s was superseded by job %(newer)s, a newer call with the same key. Running it again uses the old "
            "arguments, and may undo that call's work."
        ) % {"id": job.id, "newer": duplicates.replacement(job.reason)}
    if job.state != "succeeded" and job.delivery == 0:  # No worker has claimed it. Any errors are inherited.
        return gettext("This job never ran. The new job has the same arguments, and belongs to no batch or parent job.")
    if not has_run(job):  # A claim that used no attempt may have been dropped, or have ended in a snooze or a sleep.
        return gettext(
            "This job did not finish, and may never have started. The new job has the same arguments and starts from "
            "the beginning, so a workflow repeats any completed steps. It belongs to no batch or parent job."
        )
    return gettext(
        "This enqueues a new job with the same arguments, so its effects will happen again. A workflow repeats "
        "all its steps. The new job belongs to no batch or parent job."
    )


def has_run(job: JobDetails) -> bool:
    """Return whether a finished job's task or handler was ever called."""
    if job.state == "succeeded" or job.errors:
        return True
    # A worker claims some jobs only to find that they are duplicates or have expired.
    if job.state == "skipped" or job.reason == EXPIRED or duplicates.was_dropped(job.reason):
        return False
    return job.attempts > 0


class Copy(NamedTuple):
    """
    The job that a rerun has enqueued.

    repeats_event: whether its handler has completed the event before.
    to_announce: the jobs for which the caller sends `task_enqueued` after its transaction, with `create.announce()`.
    """

    id: int
    task: str
    queue: str
    repeats_event: bool = False
    to_announce: Sequence[tuple[NewJob, Enqueued]] = ()


def enqueue_again(original: JobDetails, *, may_repeat: bool = True) -> Copy:
    """
    Enqueue a copy of a finished job in the caller's transaction, or raise the error that refuses it.

    `may_repeat` matters only for an idempotent event handler that has already completed the event. If True, the handler
    handles the event a second time. If False, it skips the copy as it would skip any duplicate.
    """
    # The copy's payload records which job it repeats, and when. `first` differs from `original` if that is a rerun itself.
    # With this record, a later selection can tell that the work has already been enqueued again.
    rerun = document.StoredRerun(
        original=original.id, at=aware(original.now).timestamp(), first=task_reruns.call_of(original)
    )
    job = replace(original, payload=document.as_rerun(original.payload, rerun))
    if job.event_id is None:
        return _call_again(job)
    return _handle_again(job, may_repeat=may_repeat)


def _call_again(original: JobDetails) -> Copy:
    """Enqueue a finished job's task with its arguments."""
    job = redriving.copy_of(original)
    other_library = _rerunning_module(original)  # None for a job of a Django task
    # `create.RERUN` keeps the copy from being merged into a debounced job, and leaves the signal to the caller.
    outcome = other_library.store(job) if other_library else create.create([job], create.RERUN)[0]
    if not isinstance(outcome, Enqueued):  # Its uniqueness key or concurrency limit has refused it.
        raise outcome.error(job.task)
    if other_library:  # `task_enqueued` is only sent for Django tasks. Celery has signals of its own.
        return Copy(outcome.id, job.task, job.queue)
    return Copy(outcome.id, job.task, job.queue, to_announce=[(job, outcome)])


def _handle_again(original: JobDetails, *, may_repeat: bool) -> Copy:
    """
    Enqueue a finished job's event for its handler.

    An idempotent handler normally skips an event that it has completed. With `may_repeat`, the new job is marked as a
    deliberate repeat, which the handler does not skip.
    """
    handler = _handler(original)
    is_repeat = may_repeat and reruns.was_completed(original, handler)
    outcome = reruns.enqueue(original, handler, is_repeat=is_repeat)
    if outcome is None:
        raise RefusedError(_("The handler is handling this event in another job. Try again when that job has ended."))
    return Copy(outcome.id, handler.stored_name, handler.queue, repeats_event=is_repeat)


def _handler(job: JobDetails) -> Handler:
    """Return the handler of a job that `find()` has accepted."""
    handler = reruns.handler_of(job)
    assert handler is not None
    return handler


def _rerunning_module(job: JobDetails) -> Any:
    """Return the `rerunning` module that can copy a job of another library, such as Celery, or None if there is none."""
    for module in features.modules("rerunning"):
        if module.can_repeat(job.payload):
            return module
    return None


def why_not_repeatable(job: JobDetails) -> Text:
    """Return why the job's kind, task or arguments keep it from running again, or "" if they do not."""
    is_from_other_library = external.describe(job.payload) is not None
    if job.event_id is not None:
        if reruns.handler_of(job):
            return ""
        return _("This job cannot run again, because its handler cannot be imported here.")
    if job.topic is not None:  # A job with a topic but no event handles a stream entry.
        return _("The job of a stream entry cannot run again. Append the entry again instead.")

    # A link of a chain, one of pgbus's own tasks, and a Celery job that no `rerunning` module accepts (such as a part of
    # a canvas) are each only one step of a larger operation.
    is_internal_task = job.task.startswith("django_pgbus.")
    if document.has_chain(job.payload) or is_internal_task or (is_from_other_library and not _rerunning_module(job)):
        return _(
            "This job cannot run again on its own, because it is or may be part of a chain, a canvas or another "
            "operation. Enqueue that work again from your code."
        )

    task = task_at(job.task)
    if task is None:
        return _("This job cannot run again, because its task cannot be imported here.")
    if is_from_other_library:  # Its arguments are in that library's format.
        return ""
    try:
        check_arguments(task, *decode(job.payload))
    except InvalidPayload:
        return _("This job cannot run again, because its task no longer accepts its arguments.")
    return ""


RERUN: Final = Rerun()
