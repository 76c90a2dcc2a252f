"""Run a Celery message for a task that has been converted to `@task` as a native job, and replay its end for Celery."""

from __future__ import annotations

import copy
import re
from dataclasses import replace
from typing import Any

from celery import Task
from celery.backends.base import DisabledBackend

from django_pgbus.contrib.celery import payloads, sql
from django_pgbus.contrib.celery.lookup import celery_app
from django_pgbus.exceptions import WorkflowError
from django_pgbus.execution.runnable import Invocation, RunnableTask
from django_pgbus.formats import document
from django_pgbus.formats.payload import decode_result
from django_pgbus.jobs import constraints, operations
from django_pgbus.jobs.outcomes import FoundJobRow
from django_pgbus.queues.requirements import UNBOUND_RULES
from django_pgbus.tasks import rules
from django_pgbus.tasks.lookup import import_task
from django_pgbus.tasks.results import history


class RunnableConvertedTask(RunnableTask):
    """Runs a native task for a Celery message."""

    def open(self, invocation: Invocation, worker: str) -> None:
        """Decode the message, and add what `enqueue()` would have stored with the job."""
        job, app = invocation.delivery, celery_app()
        sent = payloads.decode(job.payload, app.conf.accept_content)
        is_first = (
            worker and invocation.worker is None
        )  # The arguments are also decoded for masking, and after a rollback.
        invocation.args, invocation.kwargs, invocation.worker = sent.args, sent.kwargs, worker
        if not is_first:
            return
        # The transaction that ends the job copies its arguments for `on_failure`, and must not unpickle them.
        if self.has_failure_task and (payload := payloads.with_arguments(job.payload, sent)) != job.payload:
            sql.SET_PAYLOAD.count(id=job.id, delivery=job.delivery, payload=payload)
        if sql.IS_REVOKED.tuples(task_id=str(sent.headers["id"])) == [(True,)]:
            operations.cancel([job.id])
            job.discard = True
            return
        is_ignored = sent.headers.get("ignore_result") or app.conf.task_ignore_result
        job.reports_success = any(sent.embed.values()) or not (is_ignored or isinstance(app.backend, DisabledBackend))
        if limits := [limit for limit in (*(sent.headers.get("timelimit") or ()), self.policy.timeout) if limit]:
            invocation.runnable = copy.copy(self)
            invocation.runnable.policy = replace(self.policy, timeout=min(limits))
        is_redriven = len(history(job.errors).of_attempts().entries) >= job.attempts  # A redrive removes the deadline.
        if not is_redriven and document.options_in(job.payload).expires is None:
            options = document.to_store(self.task, payloads.time_in(sent.headers, "eta"))
            job.payload = document.with_job_options(job.payload, **options)
        stored = constraints.read(job.constraints)
        if any(not rule.covers_backlog for rule in rules.missing(self.rules, stored)):
            job.constraints = stored.requiring(UNBOUND_RULES).text()


class Replay(Task):  # type: ignore[misc]
    """Stands in for a converted task in Celery's tracer, and returns or raises what its job has stored."""

    acks_late = True  # A native task runs at least once, and so do its errbacks.
    throws = (Exception,)  # The job has reported its failure, so Celery and Sentry must not.

    def __init__(self, job: FoundJobRow) -> None:
        self.name, self.job = job.task, job

    def run(self, /, *args: Any, **kwargs: Any) -> Any:
        """Return the job's result, or raise its last error, in which secrets are already masked."""
        if self.job.state == "succeeded":
            value, request = decode_result(self.job.result), self.request
            is_passed_on = request.chain or request.chord or request.callbacks
            if is_passed_on and isinstance(value, dict) and value.keys() == {"restarted_as"}:
                raise WorkflowError(
                    "restart() was called in a Celery canvas, whose tasks must return their own results."
                )
            return value
        for error in history(self.job.errors).errors[-1:]:
            module, _, name = error.exception_class_path.rpartition(".")
            text = "".join(re.findall(rf"^(?:\S+\.)?{re.escape(name)}: (.*)", error.traceback, re.MULTILINE)[-1:])
            raise self.backend.exception_to_python({"exc_module": module, "exc_type": name, "exc_message": [text]})
        raise RuntimeError(f"Job {self.job.id} became a dead letter without an error: {self.job.note}")


def runnable_of(name: str) -> RunnableConvertedTask | None:
    """Return the runnable of the native task at this path, unless there is none or Celery has a task of this name."""
    try:
        return None if name in celery_app().tasks else RunnableConvertedTask(import_task(name))
    except ImportError:
        return None


def replay_of(job: FoundJobRow) -> Replay | None:
    """Return the stand-in for a converted task's job, or None. Only such a job is reported when it has succeeded."""
    if job.state != "succeeded" and runnable_of(job.task) is None:
        return None
    if Replay._app is not celery_app():
        Replay.bind(celery_app())
    return Replay(job)
