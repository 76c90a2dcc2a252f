"""The outcomes of a run, and a completer that settles them."""

from __future__ import annotations

import time

import pytest
from django.db import connections

from django_pgbus import signals
from django_pgbus.insights.stats import Window, overall
from django_pgbus.runtime.execution.executor import Requeued
from django_pgbus.storage.jobs.outcomes import DeadLettered, Rescheduled, Success
from django_pgbus.storage.queues.leases import HeldDeliveries
from django_pgbus.worker.loops.completer import Completer
from django_pgbus.worker.reports import Reporter
from tests.insights.rows import NUMBERS
from tests.support.queueing import ERROR
from tests.support.sessions import sessions


def success(delivery, result="null"):
    return Success(delivery=delivery, result=result, ran_for=0.1, ended=time.monotonic())


def retry(delivery, delay=0.0, error=ERROR):
    return Rescheduled(
        delivery=delivery, delay=delay, cause="failure", error=error, ran_for=0.1, ended=time.monotonic()
    )


def dead_lettered(delivery):
    return DeadLettered(delivery=delivery, reason="exhausted", error=ERROR, ran_for=0.1, ended=time.monotonic())


def requeued(delivery):
    return Requeued(delivery=delivery, ran_for=0.1)


@pytest.fixture
def superseded():
    deliveries = []

    def note(delivery, **kwargs):
        deliveries.append(delivery)

    signals.task_superseded.connect(note)
    yield deliveries
    signals.task_superseded.disconnect(note)


@pytest.fixture
def completer():
    """Yield a completer without a thread. The test runs each of its steps, in a separate session."""
    with sessions() as session:
        session.do(connections.close_all)
        held = HeldDeliveries()
        completer = Completer(held, Reporter(None, held), lambda: None)
        completer.stop()  # A stopping completer writes its outcomes at once, without waiting for more.

        def settle(*outcomes):
            held.add([outcome.delivery for outcome in outcomes])
            for outcome in outcomes:
                completer.put(outcome)
            return session.do(completer.step)

        completer.settle, completer.step_in_session = settle, lambda: session.do(completer.step)

        def counted():
            completer._counter.flush_requested = True
            session.do(completer.step)
            runs = overall(Window.HOUR)
            return {name: number for name in NUMBERS if (number := getattr(runs, name))}

        completer.counted = counted
        completer.held = held
        yield completer
        session.do(completer.disconnect)
