"""Tasks that run a function which the test supplies, and helpers to run them."""

from __future__ import annotations

from unittest import mock

from django.db import connection

from django_pgbus import task, workflows
from django_pgbus.runtime.execution.executor import Executor
from django_pgbus.runtime.execution.timeouts import TimeoutWatch
from django_pgbus.testing import run_enqueued
from tests.support.queueing import make_due
from tests.support.sessions import execute


def script(*args):
    raise AssertionError("Use `running()` to supply the function.")


def running(function):
    """Make the tasks of this module call `function`, for the duration of a `with` block."""
    return mock.patch(f"{__name__}.script", function)


@task(max_attempts=3, backoff=lambda exception, result: 0)
def scripted():
    return script()


@task(max_attempts=3, backoff=lambda exception, result: 0)
async def ascripted():
    return await script()


@task(transactional=True)
def scripted_in_transaction():
    return script()


@task(sensitive=["token"], max_attempts=1)
def scripted_with_secret(token):
    return script(token)


def run_to_end(function, task=scripted, *args):
    """Run `function` as a job, through all its retries and sleeps, and return the result."""
    with running(function):
        task.enqueue(*args)
        for _ in range(10):
            (result,) = run_enqueued(raise_failures=False)
            if result.is_finished:
                return result
            execute("UPDATE pgbus_steps SET due_at = now() WHERE state = 'waiting'")
            make_due(int(result.id))
    raise AssertionError("The job did not finish.")


def outcome_of(delivery):
    """Run a claimed sync job in this thread and return its outcome, without storing that."""
    return Executor(worker="test", watch=TimeoutWatch()).prepare(delivery).sync()


def stored(job):
    """Return {name: value} for the steps of a job."""
    return {step.name: step.value for step in workflows.get_steps(job)}


def error_classes(result):
    return [error.exception_class for error in result.errors]


def write_effect(name="effect"):
    """Insert a row that `effects()` finds. It goes into a pgbus table, so that the test's cleanup removes it."""
    execute("INSERT INTO pgbus_event_counts (status, name, last_at) VALUES ('unrouted', %s, now())", [name])
    return name


def effects():
    with connection.cursor() as cursor:
        cursor.execute("SELECT name FROM pgbus_event_counts ORDER BY id")
        return [name for (name,) in cursor.fetchall()]
