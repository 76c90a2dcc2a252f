"""The claims that follow an uncoalesced ("calm") notification, and its format."""

from __future__ import annotations

import json

import pytest
from django.db import OperationalError, connection

from django_pgbus.storage.postgres.listen import CHANNEL, Calm, Listener, decode, encode
from django_pgbus.storage.queues import wake
from django_pgbus.storage.queues.claimer import Claimer
from django_pgbus.worker.claiming import cancellations
from tests.support.consumer import clock as clock
from tests.support.consumer import run_for_a_while
from tests.support.queueing import COMMITTED, put
from tests.support.running import a_worker
from tests.support.sessions import execute, sessions
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = [pytest.mark.usefixtures("long_server_uptime"), COMMITTED]


@pytest.fixture
def start(worker, clock, monkeypatch):
    """Return a function that makes an idle consumer. It gets every notification, and `claims` has each claim's size."""
    monkeypatch.setattr(cancellations, "POLL_SECONDS", 60.0)
    claims, claim = [], Claimer.claim

    def counted(*args):
        deliveries = claim(*args)
        claims.append(len(deliveries))
        return deliveries

    def make(queues="default", **options):
        execute("INSERT INTO pgbus_levels (queue, priority, suspect) VALUES ('default', 0, false), ('mail', 0, false)")
        w = worker(queues, poll=60.0, **options)
        w.settle()
        monkeypatch.setattr(Claimer, "claim", counted)
        monkeypatch.setattr(wake, "notify", lambda sent: w.loop.on_notifications([decode(encode(n)) for n in sent]))
        w.claims = claims
        return w

    return make


def test_each_job_costs_one_claim(start, clock):
    w = start()
    for _ in range(3):
        put()
        run_for_a_while(w, clock)
    assert w.claims == [1, 1, 1]


def test_only_the_queue_group_that_serves_the_job_claims(start, clock):
    w = start("default;mail")
    put(queue="mail")
    run_for_a_while(w, clock)
    assert w.claims == [1]


def test_the_notification_of_a_job_that_is_already_claimed_costs_no_claim(start, clock):
    w = start()
    put()
    w.step()
    w.loop.on_notifications([Calm(["ready", "default", 0, False, w.group.buffer[0].position])])
    run_for_a_while(w, clock)
    assert w.claims == [1]


def test_a_late_commit_below_the_floor_is_claimed(start, clock):
    w = start()
    with sessions() as slow:
        slow.open()
        (late,) = slow.do(put)
        put()
        w.step()
        for floor in w.loop._claimer.floors.values():
            floor.floor = floor.reached_position()
        slow.commit()
    w.step()
    assert w.group.buffer[-1].id == late


def test_a_job_that_was_locked_for_a_moment_is_claimed_without_a_poll(start, clock):
    w = start()
    put()
    with sessions() as other:
        other.open()
        other.sql("SELECT 1 FROM pgbus_messages FOR UPDATE")
        w.step()
        other.commit()
    run_for_a_while(w, clock)
    assert w.claims == [0, 1]


def test_a_job_that_another_worker_took_costs_one_more_claim(start, clock):
    w = start()
    put()
    execute("DELETE FROM pgbus_messages")
    run_for_a_while(w, clock)
    run_for_a_while(w, clock)
    assert w.claims == [0, 0]


@pytest.mark.parametrize("size", [0, 1])
def test_jobs_that_did_not_fit_are_claimed_when_there_is_capacity(start, size):
    w = start(size=size)
    put(3)
    w.step()
    w.group.size = 10
    w.step()
    assert w.group.buffered == 3


def test_a_claim_that_failed_is_repeated(start, monkeypatch):
    def fails(*args):
        raise OperationalError("canceled")

    w = start()
    put()
    with monkeypatch.context() as patch:
        patch.setattr(Claimer, "claim", fails)
        with pytest.raises(OperationalError):
            w.step()
    w.step()
    assert w.claims == [1]


def test_every_job_of_a_burst_is_claimed_without_a_poll(start):
    w = start(size=100)
    for number in range(1, 2 * wake.BURST_JOBS):
        put()
        w.step()
        assert w.group.buffered == number


@pytest.mark.needs_session("it listens itself", listen="none")
def test_the_notification_of_an_older_producer_keeps_the_worker_polling(start, monkeypatch):
    w = start()
    monkeypatch.setattr(wake, "notify", lambda sent: False)
    listener = Listener()
    listener.open()
    try:
        execute("""SELECT pg_notify('pgbus', '["ready", "default", 0, false, 1]')""")
        heard = []
        until(lambda: heard.extend(listener.wait(0.1)) or heard)
    finally:
        listener.close()
    w.loop.on_notifications(heard)
    for _ in range(3):
        put()  # The older producer sends nothing for these.
        w.step()
    assert w.claims == [1, 1, 1]


@pytest.mark.needs_session("it listens")
def test_calm_and_busy_notifications_differ_only_in_a_space(clock):
    count = wake.BURST_JOBS + 2
    with sessions() as listener:
        listener.sql(f"LISTEN {CHANNEL}")
        for _ in range(count):
            put()
        heard = listener.do(lambda: list(connection.connection.notifies(timeout=TIMEOUT_SECONDS, stop_after=count)))
    expected = [["ready", "default", 0, False, p] for (p,) in execute("SELECT position FROM pgbus_messages ORDER BY 1")]
    assert [json.loads(one.payload) for one in heard] == expected
    assert [one.payload for one in heard] == [json.dumps(one) + " " for one in expected[:-1]] + [
        json.dumps(expected[-1])
    ]


def test_notifications_for_queues_that_a_process_does_not_serve_do_not_reach_its_consumer(monkeypatch):
    mine, other = (["ready", queue, 0, False, 1] for queue in ("mail", "default"))
    received = []
    with a_worker("mail") as running:
        monkeypatch.setattr(running.process._consumer, "on_notifications", received.extend)
        running.process._notifications.on_notifications([other, mine, Calm(other), wake.CANCELLED])
    assert other not in received
    assert mine in received
    assert wake.CANCELLED in received
