"""Run Celery jobs and observe them."""

from __future__ import annotations

import pytest

from django_pgbus.storage.jobs import operations
from django_pgbus.testing import run_enqueued
from tests.contrib.celery import run_tasks as tasks
from tests.processes.support.harness import until, value


@pytest.fixture(autouse=True)
def seen():
    tasks.seen.clear()
    return tasks.seen


@pytest.fixture
def listen():
    """Return a function that returns a list of the arguments with which a Celery signal is sent."""
    connected = []

    def connect(signal):
        calls = []
        connected.append((signal, signal.connect(lambda **named: calls.append(named), weak=False)))
        return calls

    yield connect
    for signal, receiver in connected:
        signal.disconnect(receiver)


def run_all():
    return run_enqueued(include_delayed=True, raise_failures=False)


def job_of(result):
    return operations.find(value("SELECT max(job_id) FROM pgbus_celery_ids WHERE task_id = %s", result.id))


def ended(result):
    until(result.ready)
    return result.result
