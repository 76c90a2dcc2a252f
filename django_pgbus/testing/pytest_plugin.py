"""
The pytest fixtures, registered through the `pytest11` entry point.

pytest loads this module before Django is set up, even in projects that do not use it, so the fixtures import lazily.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any

import pytest


def pytest_runtest_logfinish() -> None:
    """Empty the in-memory brokers after each test, including one without a database."""
    transports = sys.modules.get("django_pgbus.brokers.transports")
    if transports:  # Otherwise no test has used a broker.
        transports.clear_memory_transports()


@pytest.fixture
def pgbus_run_enqueued(db: None) -> Callable[..., Any]:
    """Return `run_enqueued`, which runs the enqueued jobs in the test's transaction."""
    from django_pgbus.testing import run_enqueued

    return run_enqueued


@pytest.fixture
def pgbus_enqueued(db: None) -> Callable[..., Any]:
    """Return `enqueued`, which lists the jobs that are waiting to run."""
    from django_pgbus.testing import enqueued

    return enqueued


@pytest.fixture
def pgbus_run_workflow(db: None) -> Callable[..., Any]:
    """Return `run_workflow`, which runs a workflow or a chain in the test's transaction and skips its sleeps."""
    from django_pgbus.testing import run_workflow

    return run_workflow


@pytest.fixture
def pgbus_deliver_published(db: None) -> Callable[..., Any]:
    """Return `deliver_published`, which runs the handlers of published events in the test's transaction."""
    from django_pgbus.testing import deliver_published

    return deliver_published


@pytest.fixture
def pgbus_consume_stream(db: None) -> Callable[..., Any]:
    """Return `consume_stream`, which runs a stream's consumer groups in the test's transaction."""
    from django_pgbus.testing import consume_stream

    return consume_stream


@pytest.fixture
def pgbus_fire_schedules(db: None) -> Callable[..., Any]:
    """Return `fire_schedules`, which enqueues the scheduled jobs due at a given time, in the test's transaction."""
    from django_pgbus.testing import fire_schedules

    return fire_schedules


@pytest.fixture
def pgbus_enqueued_remotely(db: None) -> Callable[..., Any]:
    """Return `enqueued_remotely`, which lists the remote jobs that are waiting to be sent."""
    from django_pgbus.testing import enqueued_remotely

    return enqueued_remotely


@pytest.fixture
def pgbus_deliver_relayed(db: None) -> Callable[..., Any]:
    """Return `deliver_relayed`, which passes the relays' messages to an inbox in the test's transaction."""
    from django_pgbus.testing import deliver_relayed

    return deliver_relayed
