"""Run the Celery messages for a task that has been converted to `@task`."""

from __future__ import annotations

import time
from contextlib import nullcontext
from dataclasses import replace
from typing import Any

from asgiref.sync import async_to_sync
from celery import Task
from celery.exceptions import Ignore, NotRegistered
from django.db import transaction

from django_pgbus.conf import database
from django_pgbus.exceptions import Snooze
from django_pgbus.jobs import constraints, create
from django_pgbus.queues.message import current_job
from django_pgbus.queues.requirements import UNBOUND_RULES
from django_pgbus.tasks.execution import backoff, timeouts
from django_pgbus.tasks.execution.failures import describe
from django_pgbus.tasks.execution.runnable import Call, RunnableTask
from django_pgbus.tasks.lookup import import_task


class ConvertedTask(Task):  # type: ignore[misc]
    """A Celery task that calls a native task, with that task's options."""

    acks_late = True

    def __init__(self, runnable: RunnableTask, name: str) -> None:
        self.runnable, self.name, self.max_retries = runnable, name, runnable.policy.max_attempts - 1
        if timeout := runnable.policy.timeout:
            self.soft_time_limit, self.time_limit = timeout, timeout + timeouts.HARD_MARGIN_SECONDS

    def require_rules(self, call: Call) -> None:
        """Have the executor bind the task's rules, if the job was sent before the task declared them."""
        stored = constraints.read(call.delivery.constraints)
        declared = create.link_constraints(self.runnable.task, call.args, call.kwargs)
        if {rule.option for rule in declared.rules} - {rule.option for rule in stored.rules}:
            call.delivery.constraints = replace(stored, requires=stored.requires | {UNBOUND_RULES}).text()

    def run(self, /, *args: Any, **kwargs: Any) -> Any:
        """Call the function, and turn its exception into a snooze, a Celery retry or a failure."""
        delivery, runnable, policy = current_job.get(), self.runnable, self.runnable.policy
        assert delivery is not None
        call = Call(delivery, runnable, time.monotonic(), args, kwargs, worker=self.request.hostname)
        func = async_to_sync(runnable.func) if runnable.is_async else runnable.func
        try:
            with transaction.atomic(using=database()) if policy.transactional else nullcontext():
                return func(*runnable.positional(call), **kwargs)
        except Exception as error:
            if (delay := backoff.snooze_seconds(error, delivery.delivery)) is not None:
                delivery.halt = Snooze(delay)
                raise Ignore from None
            delay = backoff.delay(
                policy.backoff, error, runnable.subject_of(call), delivery.attempts, path=self.name, scrub=call.scrub
            )
            is_retried = delay is not None and policy.retries(error)
            shown = describe(error, scrub=call.scrub).exc_info
        # Raise outside the `except` block, so that the unmasked error does not become the context.
        raise self.retry(exc=shown, countdown=delay) if is_retried else shown


def register(app: Any, name: str) -> Any:
    """Register and return a Celery task for the native task at the path `name`."""
    try:
        runnable = RunnableTask(import_task(name))
    except ImportError as error:
        raise NotRegistered(name) from error
    # Celery stores a task's app and request stack on its class, so each task needs its own.
    return app.register_task(type(ConvertedTask.__name__, (ConvertedTask,), {"__module__": __name__})(runnable, name))
