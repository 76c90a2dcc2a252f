"""
Run a Celery message for a converted task, one that has moved to `@task`, as a native job.

Celery must still hear of the job's end, to store the result and continue the chain, chord or callbacks. So a second job
runs Celery's tracer on a stand-in for the task.
"""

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
from django_pgbus.runtime.execution.runnable import Invocation, RunnableTask
from django_pgbus.storage.formats import document
from django_pgbus.storage.formats.payload import decode_result
from django_pgbus.storage.jobs import constraints, operations
from django_pgbus.storage.jobs.outcomes import FoundJobRow
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.storage.queues.requirements import UNBOUND_RULES
from django_pgbus.tasks import rules
from django_pgbus.tasks.lookup import import_task
from django_pgbus.tasks.results import history


class RunnableConvertedTask(RunnableTask):
    """Runs a native task for a Celery message."""

    def open(self, invocation: Invocation, worker: str) -> None:
        """Decode the message, and add what `enqueue()` would have stored with the job."""
        job = invocation.delivery
        app = celery_app()
        message = payloads.decode(job.payload, app.conf.accept_content)
        # `worker` is "" if the caller only wants the arguments, for example to mask them. `invocation.worker` is set if
        # they are decoded again after a rollback. Neither call starts a run, so neither may have the effects below.
        begins_run = worker and invocation.worker is None
        invocation.args = message.args
        invocation.kwargs = message.kwargs
        invocation.worker = worker
        if not begins_run:
            return

        # If the job fails, the transaction that ends it copies its arguments for the `on_failure` task. That transaction
        # must not unpickle a message, so store the decoded arguments in the payload now.
        if self.has_failure_task and (payload := payloads.with_arguments(job.payload, message)) != job.payload:
            sql.SET_PAYLOAD.execute(id=job.id, delivery=job.delivery, payload=payload)
        if sql.IS_REVOKED.tuples(task_id=str(message.headers["id"])) == [(True,)]:
            operations.cancel([job.id])
            job.discard = True  # The executor then ends the job as cancelled, without calling the task.
            return

        ignores_result = message.headers.get("ignore_result") or app.conf.task_ignore_result
        has_canvas = any(message.embed.values())
        # With this flag, `hooks.on_end()` enqueues the job that replays a success. A failure needs no such flag.
        job.reports_success = has_canvas or not (ignores_result or isinstance(app.backend, DisabledBackend))
        self._apply_time_limits(invocation, message)
        self._apply_task_options(job, message)

    def _apply_time_limits(self, invocation: Invocation, message: payloads.Message) -> None:
        hard_and_soft_limit = message.headers.get("timelimit") or ()
        if limits := [limit for limit in (*hard_and_soft_limit, self.policy.timeout) if limit]:
            invocation.runnable = copy.copy(self)  # The limit is for this job only.
            invocation.runnable.policy = replace(self.policy, timeout=min(limits))

    def _apply_task_options(self, job: Delivery, message: payloads.Message) -> None:
        # `attempts` includes this run, so it exceeds the number of stored errors, unless a redrive has reset it.
        is_redriven = len(history(job.errors).of_attempts().entries) >= job.attempts
        # Add the task's options, such as its deadline. A redrive has removed the deadline, which must not come back.
        if not is_redriven and document.options_in(job.payload).expires is None:
            options = document.options_to_store(self.task, payloads.time_in(message.headers, "eta"))
            job.payload = document.with_job_options(job.payload, **options)

        # The job may have been sent before the conversion, without the task's rules, so have the worker add them. That is
        # needless for a rule that applies to older jobs anyway, such as a rate limit.
        stored_constraints = constraints.read(job.constraints)
        if any(not rule.applies_to_older_jobs for rule in rules.missing(self.rules, stored_constraints)):
            job.constraints = stored_constraints.requiring(UNBOUND_RULES).text()


class ConvertedTaskStandIn(Task):  # type: ignore[misc]
    """Stands in for a converted task in Celery's tracer, and returns or raises what its job has stored."""

    acks_late = True  # A native task runs at least once, and so do its errbacks.
    throws = (Exception,)  # The job has reported its failure, so Celery and Sentry must not.

    def __init__(self, job: FoundJobRow) -> None:
        self.name = job.task
        self.job = job

    def run(self, /, *args: Any, **kwargs: Any) -> Any:
        """Return the job's result, or raise its last error, in which secrets are already masked."""
        if self.job.state == "succeeded":
            value = decode_result(self.job.result)
            request = self.request
            is_passed_on = request.chain or request.chord or request.callbacks
            if is_passed_on and isinstance(value, dict) and value.keys() == {"restarted_as"}:
                raise WorkflowError(
                    "restart() was called in a Celery canvas, whose tasks must return their own results."
                )
            return value
        if errors := history(self.job.errors).errors:
            module, _, name = errors[-1].exception_class_path.rpartition(".")
            # Only the traceback has the error's text, in its last line of the form "package.Name: text".
            texts = re.findall(rf"^(?:\S+\.)?{re.escape(name)}: (.*)", errors[-1].traceback, re.MULTILINE)
            text = texts[-1] if texts else ""
            # This is the form in which Celery's backends store an exception.
            # Test: test_converted.py::test_results_reach_a_chord_and_errors_an_errback
            raise self.backend.exception_to_python({"exc_module": module, "exc_type": name, "exc_message": [text]})
        raise RuntimeError(f"Job {self.job.id} became a dead letter without an error: {self.job.note}")


def runnable_of(name: str) -> RunnableConvertedTask | None:
    """Return the runnable of the native task at this path, unless there is none or Celery has a task of this name."""
    try:
        return None if name in celery_app().tasks else RunnableConvertedTask(import_task(name))
    except ImportError:
        return None


def stand_in_for(job: FoundJobRow) -> ConvertedTaskStandIn | None:
    """Return the stand-in for an ended job, or None if its task is not a converted one."""
    # A Celery task reports its own success, so a successful job that gets here is a converted task's.
    if job.state != "succeeded" and runnable_of(job.task) is None:
        return None
    # `bind()` stores the app in `_app`. Reading `app` instead would bind the class to the current app.
    # Test: test_converted.py::test_results_reach_a_chord_and_errors_an_errback
    if ConvertedTaskStandIn._app is not celery_app():
        ConvertedTaskStandIn.bind(celery_app())
    return ConvertedTaskStandIn(job)
