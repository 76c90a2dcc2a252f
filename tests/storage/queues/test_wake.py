"""Notifications after a commit: which are sent, which are skipped and what is left to polling."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import timedelta

import pytest
from django.core.management import call_command
from django.db import OperationalError, connection, transaction

from django_pgbus.models import Level as LevelRow
from django_pgbus.storage.postgres.listen import CHANNEL, Calm
from django_pgbus.storage.queues import wake
from django_pgbus.storage.queues.message import Level
from django_pgbus.tasks import lifecycle
from tests.support.queueing import (
    COMMITTED,
    claim_one,
    dead_letter,
    expire_leases,
    insert,
    insert_many,
    new_job,
    put,
    requeue,
    requeue_expired,
)
from tests.support.sessions import sessions
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = COMMITTED


class Clock:
    now = 1000.0

    def monotonic(self):
        return self.now


@pytest.fixture
def clock(monkeypatch):
    clock = Clock()
    monkeypatch.setattr(wake, "time", clock)
    monkeypatch.setattr(wake, "_sent", wake._RecentlySent())  # Its times must come from this clock.
    return clock


@pytest.fixture
def notes(monkeypatch, clock):
    sent: list[list] = []
    monkeypatch.setattr(wake, "notify", sent.extend)
    return sent


def test_a_notification_names_queue_priority_and_lowest_position(notes):
    with transaction.atomic():
        put(3, queue="mail", priority=7)
        put(2, queue="mail", priority=7)
    with sessions() as other:
        ((lowest,),) = other.sql("SELECT min(position) FROM pgbus_messages")
    assert notes == [["ready", "mail", 7, False, lowest]]


@pytest.mark.needs_session("it listens")
def test_a_payload_need_not_fit_into_a_notification():
    asked = replace(new_job(), payload=json.dumps({"args": ["x" * 100_000], "kwargs": {}}))
    with sessions() as listener:
        listener.sql(f"LISTEN {CHANNEL}")
        insert_many(asked, [asked.payload])
        (heard,) = listener.do(lambda: list(connection.connection.notifies(timeout=TIMEOUT_SECONDS, stop_after=1)))
    assert len(heard.payload) < 200 < len(claim_one().payload)


def become_busy(notes):
    """Enqueue until the producer sends a busy notification, and keep only that one."""
    for _ in range(wake.BURST_JOBS + 2):
        put()
        if not isinstance(notes[-1], Calm):
            break
    assert not isinstance(notes[-1], Calm)
    del notes[:-1]


def test_a_low_rate_producer_notifies_for_every_commit(notes, clock):
    for pause in (0, 0.001, 0.015, 0, 0.030):
        clock.now += pause
        put()
    assert [type(note) for note in notes] == [Calm] * 5


def test_a_failed_coalesced_notification_does_not_suppress_the_next(notes, monkeypatch):
    def lost(notifications):
        raise OperationalError("gone")

    monkeypatch.setattr(wake, "notify", lost)
    for _ in range(wake.BURST_JOBS + 3):
        put()
    monkeypatch.setattr(wake, "notify", notes.extend)
    put()
    assert [type(note) for note in notes] == [list]


def test_commits_that_closely_follow_a_coalesced_notification_send_none(notes, clock):
    """The worker polls for 55 ms, and so finds what was committed within 50 ms."""
    become_busy(notes)
    for pause in (0, 0.015, 0.030):
        clock.now += pause
        put()
    assert len(notes) == 1
    clock.now += 0.006
    put()
    assert len(notes) == 2


def test_each_queue_and_priority_gets_a_notification(notes):
    put(queue="a")
    put(queue="b")
    put(queue="b", priority=1)
    assert [note[1:3] for note in notes] == [["a", 0], ["b", 0], ["b", 1]]


def test_a_long_transaction_wakes_even_if_another_has_just_done_so(notes, clock):
    """Its position is older than what the worker may have passed meanwhile."""
    with transaction.atomic():
        put()
        clock.now += 0.5
        with sessions() as other:
            other.do(become_busy, notes)
    assert len(notes) == 2


def test_the_length_of_a_transaction_counts_from_its_first_enqueue(notes, clock):
    with transaction.atomic():
        clock.now += 10
        with sessions() as other:
            other.do(become_busy, notes)
        put()
    put()
    assert len(notes) == 1


def test_levels_are_registered_once_a_minute_per_process(notes, clock):
    put()
    LevelRow.objects.all().delete()
    clock.now += 59
    put()
    assert not LevelRow.objects.exists()
    clock.now += 2
    put()
    assert LevelRow.objects.get().queue == "default"


def test_levels_are_written_after_the_commit_in_a_transaction_of_their_own(notes):
    """Two producers of one new queue would wait for each other's transactions otherwise."""
    with sessions(2) as (one, two):
        for producer in (one, two):
            producer.open()
            producer.do(put, queue="new")
        assert not LevelRow.objects.exists()
        for producer in (two, one):
            producer.commit()
    assert LevelRow.objects.get().queue == "new"


def test_levels_are_registered_again_when_their_table_was_emptied(notes):
    """As between two tests of a project whose worker runs: for a minute it would not find what is enqueued."""
    put()
    call_command("flush", interactive=False, verbosity=0)
    assert not LevelRow.objects.exists()
    put()
    assert LevelRow.objects.count() == 1


def test_a_failed_level_registration_is_repeated(notes, monkeypatch):
    real = wake.write_levels

    def lost(levels):
        monkeypatch.setattr(wake, "write_levels", real)
        raise OperationalError("gone")

    monkeypatch.setattr(wake, "write_levels", lost)
    put()
    assert not LevelRow.objects.exists()
    put()
    assert LevelRow.objects.exists()


def test_a_delayed_job_registers_its_level_and_notifies_only_if_it_is_due_soon(notes):
    insert(new_job(queue="later", due=timedelta(hours=1)))
    assert LevelRow.objects.get().queue == "later"
    assert notes == []
    insert(new_job(queue="soon", due=timedelta(seconds=0.5)))
    ((kind, queue, seconds),) = notes
    assert (kind, queue) == ("due", "soon")
    assert 0.4 < seconds <= 0.5


def test_the_earliest_due_time_of_a_transaction_is_notified_as_of_the_commit(notes, clock):
    with transaction.atomic():
        insert(new_job(due=timedelta(seconds=30)))
        insert(new_job(due=timedelta(seconds=20)))
        clock.now += 19
    ((kind, _, seconds),) = notes
    assert kind == "due"
    assert seconds == pytest.approx(1, abs=0.1)


def test_a_job_that_came_due_before_its_commit_is_notified_at_once(notes, clock):
    with transaction.atomic():
        insert(new_job(due=timedelta(seconds=20)))
        clock.now += 100
    assert notes == [["due", "default", 0.0]]


@pytest.mark.parametrize("way", ["redrive", "hand back", "lapse"])
def test_every_requeue_sends_a_notification(way, notes):
    (id,) = put()
    delivery = claim_one()
    notes.clear()
    if way == "redrive":
        dead_letter(delivery)
        lifecycle.redrive([id])
    elif way == "hand back":
        requeue(delivery)
    else:
        expire_leases(id)
        requeue_expired(id)
    with sessions() as other:
        ((position,),) = other.sql("SELECT position FROM pgbus_messages")
    assert notes == [["ready", "default", 0, way == "lapse", position]]
    assert isinstance(notes[0], Calm)
    assert LevelRow.objects.filter(suspect=way == "lapse").exists()


@pytest.mark.needs_session("it listens itself", listen="none")
def test_notifications_reach_a_listener():
    with sessions() as listener:
        session = listener.do(_listening)
        try:
            put(queue="mail")
            until(lambda: ["ready", "mail"] in [note[:2] for note in listener.do(session.wait, 0.1)])
        finally:
            listener.do(session.close)


def _listening():
    from django_pgbus.storage.postgres.listen import Listener

    session = Listener()
    session.open()
    return session


def test_the_record_of_sent_notifications_is_bounded(clock):
    sent = wake._RecentlySent()
    for number in range(10_500):
        sent.coalescer.decide((f"q{number}", 0), number, clock.now)
        sent.record_registered([Level(f"q{number}", 0)], clock.now)
    assert len(sent.coalescer.traffic) <= 10_001
    assert len(sent.registered_at) <= 10_001
