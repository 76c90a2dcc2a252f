"""Enqueue a task by hand, with arguments that the operator enters as JSON in the admin or on the command line."""

from __future__ import annotations

import logging
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Final

from django import forms
from django.apps import apps
from django.db import transaction
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.compat import AnyTask, AnyTaskResult, InvalidTask, task_enqueued
from django_pgbus.conf import database
from django_pgbus.exceptions import ConcurrencyLimitExceeded, JobNotUnique, PgbusError
from django_pgbus.operations.actions.base import (
    Action,
    Confirmation,
    Data,
    FutureField,
    JSONField,
    Operator,
    RefusedError,
    Result,
)
from django_pgbus.operations.reporting import formatting
from django_pgbus.storage.jobs import stats
from django_pgbus.storage.postgres.retrying import sqlstate
from django_pgbus.storage.postgres.statement import UNDEFINED_OBJECT_SQLSTATES, migrate_command
from django_pgbus.tasks.backend import PgbusBackend
from django_pgbus.tasks.lookup import find_task
from django_pgbus.tasks.results import parsed_id
from django_pgbus.tasks.rules import merging_rule

logger = logging.getLogger("django_pgbus")


@contextmanager
def errors_as_refusals(attempt: str) -> Iterator[None]:
    """
    Turn any error in the block into a RefusedError without its text, which may quote a sensitive key or argument.

    `attempt` completes the log message "Failed to ...", as in "run job 7 again".
    """
    try:
        yield
    except RefusedError:
        raise
    except JobNotUnique:
        raise RefusedError(gettext("No job was enqueued: another job holds the uniqueness key.")) from None
    except ConcurrencyLimitExceeded:
        raise RefusedError(gettext("No job was enqueued: the concurrency limit is reached.")) from None
    except Exception as error:  # The project's own code, such as a function that computes a key, may raise anything.
        error_name = type(error).__name__
        logger.error("Failed to %s: %s.", attempt, error_name)
        sentences = [gettext("The action failed with %(error)s.") % {"error": error_name}]
        if sqlstate(error) in UNDEFINED_OBJECT_SQLSTATES:
            hint = gettext("Are the migrations of pgbus applied? Run `%(command)s`.")
            sentences.append(hint % {"command": migrate_command(database())})
        raise RefusedError(" ".join(sentences), failed=True) from None


class EnqueueForm(forms.Form):
    """A task and its arguments."""

    task: forms.Field = forms.CharField(label=_("Task"))
    args = JSONField(list, label=_("Positional arguments"), help_text=_("A JSON array."))
    kwargs = JSONField(dict, label=_("Keyword arguments"), help_text=_("A JSON object."))
    run_after = FutureField(
        label=_("Delay"), required=False, help_text=_("A duration such as 10min, or a time. Empty means at once.")
    )

    def clean_task(self) -> AnyTask:
        """Replace the dotted path with its task, so that `carry_out()` gets one that pgbus can enqueue."""
        path = self.cleaned_data["task"]
        try:
            task = find_task(path)
        except ImportError as error:
            raise forms.ValidationError(str(error)) from error
        except Exception as error:  # Importing runs the project's code, which may raise anything.
            raise RefusedError(f"Importing {path} raised {type(error).__name__}: {error}") from error
        if not isinstance(task.get_backend(), PgbusBackend):
            text = gettext("Expected a task of a PgbusBackend, but %(task)s uses the backend %(backend)r.")
            raise forms.ValidationError(text % {"task": path, "backend": task.backend})
        return task


@dataclass(frozen=True, slots=True, kw_only=True)
class EnqueueRequest:
    """What the admin or the command decides, apart from the form's values."""

    allowed_tasks: Sequence[str] | None  # None allows any task.
    task_options: Data  # for `Task.using()`, such as the queue


class Enqueue(Action):
    """Enqueue one job. The query has the `allowed` tasks, or None for any, and the task `options` to override."""

    name = "enqueue"
    label = _("Enqueue")
    permissions = ("pgbus.view_message", "pgbus.enqueue_task")
    not_found_message = _('No task can be enqueued here. List the allowed tasks in PGBUS["ENQUEUEABLE_TASKS"].')

    def find(self, query: Data) -> EnqueueRequest | None:
        """Return the request, or None if the project lists no task that may be enqueued by hand."""
        if query["allowed"] == ():
            return None
        return EnqueueRequest(allowed_tasks=query["allowed"], task_options=query.get("options", {}))

    def form(self, request: EnqueueRequest, data: Data | None) -> EnqueueForm:
        """Return the form. A task that is not allowed is refused before it is imported."""
        form = EnqueueForm(data)
        if request.allowed_tasks is not None:
            choices = [(path, path) for path in request.allowed_tasks]
            form.fields["task"] = forms.ChoiceField(label=_("Task"), choices=choices)
        return form

    def ask(self, request: EnqueueRequest) -> Confirmation:
        """Ask in general terms, because the operator enters the task on the same page."""
        return Confirmation(
            title=_("Enqueue a task"),
            warning=_("This enqueues one job with the arguments that you enter."),
            button=self.label,
        )

    def carry_out(self, request: EnqueueRequest, data: Data, log: Operator) -> Result:
        """Enqueue the job. The log entry names the task and the job, but no argument."""
        task = data["task"]
        with errors_as_refusals(f"enqueue {task.module_path}"), transaction.atomic(using=database()):
            task_result, was_signal_sent = _enqueue(data, request.task_options)
            # Each debounced call counts as a new job, even if `task_enqueued` was not sent for it.
            created = was_signal_sent or merging_rule(task) is not None
            job = _stored_job(task_result)
            document = {"id": job.id, "task": job.task, "queue": job.queue, "state": job.state, "due_at": job.due_at}
            params = {**document, "time": formatting.timestamp(job.due_at)}

            if created:
                message = apps.get_model("pgbus", "Message")(id=job.id, task=job.task)
                log(message, gettext("Enqueued %(task)s by hand.") % params)

        if not created:
            text = _("No new job was created: job %(id)s has the same uniqueness key.")
        elif job.due_at:
            text = _("Enqueued job %(id)s in queue %(queue)s (%(state)s, due %(time)s).")
        else:
            text = _("Enqueued job %(id)s in queue %(queue)s (%(state)s).")
        return Result(text % params, changed=created, document={**document, "created": created}, idempotent=True)


def _enqueue(data: Data, options: Data) -> tuple[AnyTaskResult, bool]:
    """Return the job's result, and whether `task_enqueued` was sent. The backend checks the arguments before any SQL."""
    new_ids: list[str] = []

    def remember(task_result: AnyTaskResult, **kwargs: Any) -> None:
        new_ids.append(task_result.id)

    # A duplicate returns the result of an existing job. Only the signal tells it from a new job.
    task_enqueued.connect(remember)
    try:
        task = data["task"].using(run_after=data["run_after"], **options)
        result = task.enqueue(*data["args"], **data["kwargs"])
    except (JobNotUnique, ConcurrencyLimitExceeded):
        raise  # Their messages quote the key, so `errors_as_refusals()` replaces them.
    except (PgbusError, InvalidTask) as error:
        raise RefusedError(str(error), invalid=True) from None
    finally:
        task_enqueued.disconnect(remember)
    return result, result.id in new_ids


def _stored_job(task_result: AnyTaskResult) -> stats.JobDetails:
    """Return the result's job. A task's `on_conflict` may drop a job without an error, and then there is none."""
    id = parsed_id(task_result.id)
    job = None if id is None else stats.job(id)
    if job is None:
        raise RefusedError(
            _("The job was dropped, because its uniqueness key is held or its concurrency limit is reached.")
        )
    return job


ENQUEUE: Final = Enqueue()
