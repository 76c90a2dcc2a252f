"""A job that a caller's open transaction has locked is handed back or settled later, and keeps no other waiting."""

from __future__ import annotations

import contextlib
import time

import pytest
from django.db import OperationalError

from django_pgbus.tasks import lifecycle
from tests.constrained import enqueue, one
from tests.line import COMMITTED, claim, hand_back, put, state
from tests.races.test_lost_replies import back, completer, death, retry, success  # noqa: F401  (a fixture)
from tests.sessions import sessions, until
from tests.worker.test_consumer import worker  # noqa: F401  (a fixture)

pytestmark = [COMMITTED, pytest.mark.races]


def step_until(step, true):
    until(lambda: (step(), true())[1])


def test_the_consumer_goes_on_claiming(worker):  # noqa: F811
    doomed, other = put(2)
    w = worker(poll=60.0)
    w.settle()
    with sessions() as caller:
        caller.open()
        caller.do(lifecycle.discard, [doomed])
        w.shelf.went_stale = list(w.shelf.buffer)
        w.settle()
        assert [(d.id, d.delivery) for d in w.shelf.buffer] == [(other, 3)], "claimed, handed back, claimed"
        assert w.step() < 1, "it asks again before its next poll"
        caller.commit()
    step_until(w.step, lambda: len(w.held) == 1)
    assert state(doomed) == "discarded"


def test_a_consumer_that_drains_asks_again(worker):  # noqa: F811
    spared, other = put(2)
    w = worker()
    w.settle()
    with sessions() as caller:
        caller.open()
        caller.do(lifecycle.discard, [spared])
        w.consumer.drain()
        assert w.step() < 1
        assert (state(spared), state(other)) == ("running", "ready")
        caller.roll_back()
    step_until(w.step, lambda: not w.held)
    assert state(spared) == "ready"


@pytest.mark.parametrize("table", ["pgbus_messages WHERE id", "pgbus_semaphore_slots WHERE message_id"])
@pytest.mark.parametrize(
    ("outcome", "where"), [(success, "succeeded"), (retry, "delayed"), (death, "dead"), (back, "ready")]
)
def test_the_completer_writes_the_others_and_keeps_the_outcome(table, outcome, where, completer):  # noqa: F811
    locked, other = put(2) if "messages" in table else (enqueue(one, "a"), enqueue(one, "b"))
    deliveries = lifecycle.pick_up(claim()).taken
    with sessions() as caller:
        caller.open()
        caller.sql(f"SELECT FROM {table} = %s FOR NO KEY UPDATE", locked)
        assert completer.settle(*map(outcome, deliveries)) < 1
        assert (state(locked), state(other)) == ("running", where)
        assert (len(completer.held), completer.flush(time.monotonic())) == (1, False)
        caller.commit()
    step_until(completer.step_there, lambda: not completer.held)
    assert state(locked) == where
    assert (completer.done, completer.superseded, list(completer.counted().values())) == (2, 0, [2])


@pytest.mark.parametrize("table", ["pgbus_messages", "pgbus_archive", "pgbus_dead_letters"])
def test_a_locked_table_loses_no_outcome(table, completer):  # noqa: F811
    """One of them is superseded, and looked for in all tables."""
    id, _ = put(2)
    deliveries = claim()
    hand_back(deliveries[1])
    with sessions() as migration:
        migration.open()
        migration.sql(f"LOCK TABLE {table}")
        with contextlib.suppress(OperationalError):
            completer.settle(*map(success, deliveries))
        assert len(completer.held) == 2
        migration.commit()
    step_until(completer.step_there, lambda: not completer.held)
    assert (state(id), completer.done, completer.superseded) == ("succeeded", 2, 1)
