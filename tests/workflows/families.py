"""Workflows with child jobs. Parents and children use different queues, so that a test can run them separately."""

from __future__ import annotations

from typing import Any
from unittest import mock

import pytest

from django_pgbus import GiveUp, Limit, current_batch, task, workflows
from django_pgbus.models import StoredStep
from django_pgbus.storage.jobs import operations
from django_pgbus.testing import run_enqueued
from django_pgbus.workflows.run import decode

# What the next parent does, and the values for which `echo` fails. The `script` fixture resets both.
SCRIPT: dict[str, Any] = {}


@task(queue_name="children")
def echo(value: Any = None) -> Any:
    if value in SCRIPT.get("broken", ()):
        raise GiveUp(f"{value} is broken")
    return value


@task
def parent(*args: Any) -> Any:
    return SCRIPT["body"]()


@task
def tree(depth: int, width: int = 2) -> Any:
    return workflows.gather("below", [(tree, [depth - 1, width]) if depth > 1 else (echo, [1])] * width)


@pytest.fixture
def script():
    with mock.patch.dict(SCRIPT, clear=True):
        yield


@task(queue_name="children")
def adds_a_job(value):
    with current_batch():
        echo.using(queue_name="added").enqueue(value)
    return "added"


@task(limit=Limit(to=1, key=lambda key: key))
def limited_parent(key):
    return SCRIPT["body"]()


def start(calls: Any, declared: Any = parent, *args: Any) -> Any:
    """Enqueue a parent that gathers `calls`, and run it until it waits. `calls` may also be the parent's whole body."""
    SCRIPT["body"] = calls if callable(calls) else lambda: workflows.gather("all", calls)
    result = declared.enqueue(*args)
    run("default")
    return result


def run(*queues: str) -> None:
    run_enqueued(queues or None, raise_failures=False)


def finished(result: Any) -> Any:
    """Run all due jobs, and return the job's return value."""
    run()
    result.refresh()
    return result.return_value


def error_of(result: Any) -> type[BaseException]:
    result.refresh()
    return result.errors[-1].exception_class


def state_of(*jobs: Any) -> set[str]:
    return {operations.find(int(getattr(job, "id", job))).state for job in jobs}


def children_of(job: Any) -> list[int]:
    return decode(StoredStep.objects.get(job_id=getattr(job, "id", job), kind="gather"))["children"]
