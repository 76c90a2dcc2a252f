"""Enqueue a task by hand."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from django import forms
from django.apps import apps
from django.db import transaction
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.actions.base import (
    Action,
    Confirmation,
    Data,
    FutureField,
    JSONField,
    Operator,
    RefusedError,
    Result,
)
from django_pgbus.compat import AnyTask, AnyTaskResult, InvalidTask, task_enqueued
from django_pgbus.conf import database
from django_pgbus.exceptions import ConcurrencyLimitExceeded, JobNotUnique, PgbusError
from django_pgbus.jobs import stats
from django_pgbus.reporting import formatting
from django_pgbus.tasks.backend import PgbusBackend
from django_pgbus.tasks.lookup import find_task
from django_pgbus.tasks.results import parsed_id

logger = logging.getLogger("django_pgbus")


@contextmanager
def masking_errors(attempt: str) -> Iterator[None]:
    """Turn any error into a refusal without its text, which may quote a key or an argument that is sensitive."""
    try:
        yield
    except RefusedError:
        raise
    except JobNotUnique:
        raise RefusedError(gettext("No job was enqueued: another job holds the uniqueness key.")) from None
    except ConcurrencyLimitExceeded:
        raise RefusedError(gettext("No job was enqueued: the concurrency limit is reached.")) from None
    except Exception as error:  # The project's own code, such as a function that computes a key, may raise anything.
        kind = type(error).__name__
        logger.error("Failed to %s: %s.", attempt, kind)
        raise RefusedError(gettext("The action failed with %(error)s.") % {"error": kind}, failed=True) from None


class EnqueueForm(forms.Form):
    """A task and its arguments."""

    task: forms.Field = forms.CharField(label=_("Task"))
    args = JSONField(list, label=_("Positional arguments"), help_text=_("A JSON array."))
    kwargs = JSONField(dict, label=_("Keyword arguments"), help_text=_("A JSON object."))
    run_after = FutureField(
        label=_("Delay"), required=False, help_text=_("A duration such as 10min, or a time. Empty means at once.")
    )

    def clean_task(self) -> AnyTask:
        """Import the task."""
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


class Enqueue(Action):
    """Enqueue one job. The query has the `allowed` tasks, or None for any, and the task `options` to override."""

    name = "enqueue"
    label = _("Enqueue")
    permissions = ("pgbus.view_message", "pgbus.enqueue_task")
    gone = _('No task can be enqueued here. List the allowed tasks in PGBUS["ENQUEUEABLE_TASKS"].')

    def find(self, query: Data) -> Data | None:
        """Return the query, unless it allows no task."""
        return None if query["allowed"] == () else query

    def form(self, found: Data, data: Data | None) -> EnqueueForm:
        """Return the form. A task that is not allowed is refused before it is imported."""
        form = EnqueueForm(data)
        if (allowed := found["allowed"]) is not None:
            form.fields["task"] = forms.ChoiceField(label=_("Task"), choices=[(path, path) for path in allowed])
        return form

    def ask(self, found: Data) -> Confirmation:
        """Return the confirmation."""
        return Confirmation(
            title=_("Enqueue a task"),
            warning=_("This enqueues one job with the arguments that you enter."),
            button=self.label,
        )

    def carry_out(self, found: Data, data: Data, log: Operator) -> Result:
        """Enqueue the job. The log entry names the task and the job, but no argument."""
        with masking_errors(f"enqueue {data['task'].module_path}"), transaction.atomic(using=database()):
            result, created = _enqueue(data, found.get("options", {}))
            if (id := parsed_id(result.id)) is None or (job := stats.job(id)) is None:
                text = _("The job was dropped, because its uniqueness key is held or its concurrency limit is reached.")
                raise RefusedError(text)
            document = {name: getattr(job, name) for name in ("id", "task", "queue", "state", "due_at")}
            named = {**document, "time": formatting.timestamp(job.due_at)}
            # A debounced call creates no job, but postpones the existing one and replaces its arguments.
            if changed := created or bool(getattr(data["task"], "debounce", None)):
                log(
                    apps.get_model("pgbus", "Message")(id=job.id, task=job.task),
                    gettext("Enqueued %(task)s by hand.") % named,
                )
        if not created:
            text = _("No new job was created: job %(id)s has the same uniqueness or debounce key.")
        elif job.due_at:
            text = _("Enqueued job %(id)s in queue %(queue)s (%(state)s, due %(time)s).")
        else:
            text = _("Enqueued job %(id)s in queue %(queue)s (%(state)s).")
        return Result(text % named, changed, document={**document, "created": created}, idempotent=True)


def _enqueue(data: Data, options: Data) -> tuple[AnyTaskResult, bool]:
    """Return the job's result, and whether the job is new. The backend checks the arguments before it runs any SQL."""
    created: list[str] = []

    def remember(task_result: AnyTaskResult, **kwargs: Any) -> None:
        created.append(task_result.id)

    # A duplicate or a debounced call returns the result of an existing job. Only the signal tells them from a new job.
    task_enqueued.connect(remember)
    try:
        result = data["task"].using(run_after=data["run_after"], **options).enqueue(*data["args"], **data["kwargs"])
    except (JobNotUnique, ConcurrencyLimitExceeded):
        raise
    except (PgbusError, InvalidTask) as error:
        raise RefusedError(str(error), invalid=True) from None
    finally:
        task_enqueued.disconnect(remember)
    return result, result.id in created


ENQUEUE: Final = Enqueue()
