"""Delayed jobs become due by the database's clock and keep their order."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest
import time_machine

from django_pgbus.models import Delayed, Message
from django_pgbus.storage.queues import queue as delayed
from tests.support.queueing import COMMITTED, claim, insert, insert_many, make_due, new_job, put, state
from tests.support.sessions import execute

pytestmark = COMMITTED


def due_in(id):
    ((seconds,),) = execute(
        "SELECT extract(epoch FROM due_at - enqueued_at)::float8 FROM pgbus_delayed WHERE id = %s", [id]
    )
    return seconds


def test_a_delay_counts_from_the_databases_clock():
    id = insert(new_job(due=timedelta(seconds=90))).id
    assert due_in(id) == pytest.approx(90, abs=0.001)


@pytest.mark.parametrize("off", [timedelta(minutes=-10), timedelta(minutes=10)])
def test_a_host_whose_clock_is_wrong_changes_nothing(off):
    with time_machine.travel(datetime.now(UTC) + off):
        id = insert(new_job(due=timedelta(seconds=90))).id
        ready = insert(new_job()).id
        claimed = claim()
    assert due_in(id) == pytest.approx(90, abs=0.001)
    assert [d.id for d in claimed] == [ready]
    assert execute("SELECT leased_until > now() + interval '25 s' FROM pgbus_messages") == [(True,)]


def test_a_due_time_is_kept_to_the_microsecond():
    moment = datetime(2090, 1, 2, 3, 4, 5, 678901, tzinfo=UTC)
    id = insert(new_job(due=moment)).id
    assert Delayed.objects.get(id=id).due_at == moment


def test_delayed_bulk_jobs_keep_their_order_and_their_ids():
    payloads = [f'{{"args": [{n}], "kwargs": {{}}}}' for n in range(2500)]
    sent = insert_many(new_job(due=timedelta(hours=1)), payloads)
    stored = dict(execute("SELECT id, payload::text FROM pgbus_delayed"))
    assert [stored[one.id] for one in sent] == payloads
    assert [one.id for one in sent] == sorted(one.id for one in sent)


def test_bulk_jobs_that_are_already_due_keep_their_order_in_the_queue():
    payloads = [f'{{"args": [{n}], "kwargs": {{}}}}' for n in range(20)]
    sent = insert_many(new_job(due=timedelta(0)), payloads)
    assert [(d.id, d.payload) for d in claim()] == [(one.id, text) for one, text in zip(sent, payloads, strict=True)]


def test_a_job_keeps_its_id_when_it_becomes_due():
    sent = insert(new_job(due=timedelta(hours=1), queue="q", priority=9))
    make_due(sent.id)
    ((queue, priority, suspect, position),) = delayed.move_due(["q"])
    message = Message.objects.get(id=sent.id)
    assert (queue, priority, suspect, position) == ("q", 9, False, message.position)
    assert message.enqueued_at == sent.enqueued_at


def test_moving_due_jobs_of_no_queues_runs_no_statement(django_assert_num_queries):
    with django_assert_num_queries(0):
        assert delayed.move_due([]) == []


def test_jobs_in_the_far_future_do_not_slow_those_that_are_due():
    """The mover reads by (queue, due time): what is not due yet is not looked at."""
    insert_many(new_job(due=timedelta(days=1)), ["{}"] * 1000)
    id = insert(new_job(due=timedelta(hours=1))).id
    make_due(id)
    assert len(delayed.move_due(["default"])) == 1
    assert (state(id), put() != []) == ("ready", True)
