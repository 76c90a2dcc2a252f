"""
Count the attempts of a step with `max_attempts`, and wait between them.

They are kept in a separate row of `pgbus_steps`, stored as a waiting sleep. Its value is {"failures": count}, and it
is due when the backoff ends. The row is deleted once the step has an outcome.
"""

from __future__ import annotations

import hashlib
import json
import time
from dataclasses import replace

from django.db import transaction

from django_pgbus.conf import database
from django_pgbus.runtime.execution import backoff
from django_pgbus.runtime.execution.outcomes import UncountedStepRetry
from django_pgbus.runtime.execution.runnable import Invocation, load
from django_pgbus.storage.jobs import hooks
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.workflows.outages import with_reconnects
from django_pgbus.workflows.run import MAX_NAME_LENGTH, WorkflowRun, decode
from django_pgbus.workflows.store import WAITING


def suspend_during_backoff(run: WorkflowRun, name: str) -> None:
    """Suspend the run if the step has failed before and its next attempt is not due."""
    if (row := run.steps.get(_row_name(name))) is not None:
        run.attempt_count_rows[name] = row.name
        if (remaining := row.remaining or 0.0) > 0:
            run.raise_suspension(remaining, step=row.name)


def suspend_if_retryable(run: WorkflowRun, name: str, error: Exception, max_attempts: int) -> None:
    """Count a failed attempt and suspend the run until the next one. Return if there is to be no other attempt."""
    delivery = run.delivery
    row_name = _row_name(name)
    earlier = run.steps.get(row_name)
    failures = 1 + (0 if earlier is None else decode(earlier)["failures"])
    is_last = failures >= max_attempts
    # One of the job's rules, such as a circuit breaker, can grant a retry that uses none of the step's attempts.
    if delivery.constraints is not None and load(delivery).policy.retries(error):
        answers = hooks.grant_uncounted_retry(delivery, error, may_retry=True, is_last=is_last)
        if uncounted_retry := next(filter(None, answers), None):
            run.halt_and_raise(UncountedStepRetry(error, uncounted_retry))
    if is_last or (delay := _delay(run, error, failures)) is None:
        run.exhausted_steps.add(
            name
        )  # Unless the workflow catches the error, the job becomes a dead letter without a retry.
        return

    run.unregister(row_name)  # An async step can fail several times in one run.
    run.register(row_name, "sleep", earlier)

    def replace_row() -> None:
        with transaction.atomic(using=database()), idle_timeout():
            run.forget(row_name)  # An existing row would keep its first due time.
            run.write(row_name, state=WAITING, value=json.dumps({"failures": failures}), due=delay)

    with_reconnects(replace_row)
    run.attempt_count_rows[name] = row_name
    run.raise_suspension(delay, step=row_name)


def _delay(run: WorkflowRun, error: Exception, failures: int) -> float | None:
    """Return the seconds until the step's next attempt, or None if the task's retry policy rules one out."""
    runnable = load(run.delivery)
    if not runnable.policy.retries(error):
        return None
    # A backoff function receives the job's TaskResult. Build one whose `attempts` are those of the step.
    invocation = Invocation(replace(run.delivery, attempts=failures), runnable, time.monotonic())
    runnable.open(invocation, worker="")  # This decodes the arguments.
    subject = runnable.result_or_event_of(invocation)
    return backoff.delay(
        runnable.policy.backoff,
        error,
        subject,
        failures,
        path=run.delivery.task,
        scrub=invocation.scrub,
        is_urgent=backoff.is_urgent(run.delivery, is_step=True),
    )


def _row_name(name: str) -> str:
    suffix = " (next attempt)"
    if len(name) + len(suffix) > MAX_NAME_LENGTH:
        name = hashlib.sha256(name.encode()).hexdigest()  # A truncated secret would no longer be found and masked.
    return name + suffix
