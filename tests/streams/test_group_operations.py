"""An operator pauses, rewinds or repairs a consumer group that a worker serves."""

from __future__ import annotations

import threading
import time

import pytest
from django.db import transaction
from django.db.models.functions import Now

from django_pgbus import signals
from django_pgbus.models import Cursor, RangeLease
from django_pgbus.storage.queues import wake
from django_pgbus.streams import groups
from django_pgbus.streams.consuming import loop
from django_pgbus.streams.consuming.group_runner import GroupRunner
from tests.support.consumer_groups import (
    ALL_STREAMS,
    COMMITTED_WITH_AUTH,
    all_done,
    as_module_level,
    cursor,
    numbers,
    run_consumer_groups,
)
from tests.support.ranges import a_group, a_stream
from tests.support.running import a_worker
from tests.support.sessions import execute
from tests.support.signals import record_signal
from tests.support.terminal import pgbus
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = [pytest.mark.usefixtures("_only_declared_groups", "long_server_uptime"), *COMMITTED_WITH_AUTH]


def test_a_group_that_is_paused_claims_nothing_until_it_is_resumed():
    stream = a_stream(entries=3)
    seen = []

    @as_module_level
    def handler(entry):
        seen.append(entry.payload["n"])

    a_group(handler)
    calls, _kept = record_signal(signals.group_paused)
    assert groups.pause("ledger", "totals", by="anna")
    assert not groups.pause("ledger", "totals")
    with a_worker(**ALL_STREAMS):
        stream.append({"n": 4})
        time.sleep(0.4)
        assert seen == []
        assert groups.resume("ledger", "totals")
        until(lambda: len(seen) == 4)
        groups.pause("ledger", "totals")
        time.sleep(0.2)
        stream.append({"n": 5})
        time.sleep(0.4)
        assert len(seen) == 4
    assert [(call["paused"], call["by"]) for call in calls] == [(True, "anna"), (False, ""), (True, "")]
    assert cursor()[0] == 4


def pause_in_python():
    groups.pause("ledger", "totals")


def pause_by_command():
    pgbus("pause", "--stream", "ledger/totals")


@pytest.mark.parametrize("pause", [pause_in_python, transaction.atomic(pause_in_python), pause_by_command])
def test_a_pause_reaches_a_worker_without_a_poll(pause, monkeypatch):
    has_begun, may_end, was_told = threading.Event(), threading.Event(), threading.Event()
    seen = []

    @as_module_level
    def handler(entry):
        seen.append(entry.position)
        has_begun.set()
        assert may_end.wait(TIMEOUT_SECONDS)

    a_stream(entries=5)
    a_group(handler)
    monkeypatch.setattr(loop.StreamLoop, "_seconds_until_work", lambda self: 3600.0)  # No timer leads to a probe.
    monkeypatch.setattr(loop, "PAUSE_AFTER_CLAIM_SECONDS", 3600.0)
    hand_back_unstarted = GroupRunner.hand_back_unstarted
    monkeypatch.setattr(
        GroupRunner, "hand_back_unstarted", lambda runner: (hand_back_unstarted(runner), was_told.set())
    )
    with a_worker(**ALL_STREAMS):
        until(lambda: has_begun.is_set() and execute("SELECT FROM pgbus_workers WHERE listening"))
        pause()
        until(was_told.is_set)
        may_end.set()
        until(lambda: not RangeLease.objects.filter(until__gt=Now()).exists())
    assert seen == [1]


@pytest.mark.parametrize("commits", [False, True])
def test_a_pause_in_a_transaction_notifies_only_after_the_commit(commits, monkeypatch):
    stream = a_stream()
    a_group()
    notifications = []
    monkeypatch.setattr(wake, "notify", notifications.extend)
    with transaction.atomic():
        groups.pause("ledger", "totals")
        assert notifications == []
        transaction.set_rollback(not commits)
    assert notifications == ([["stream", stream.id()]] if commits else [])


def test_a_group_that_is_rewound_handles_again_what_comes_after():
    a_stream(entries=10)
    seen = []

    @as_module_level
    def handler(entries):
        seen.append(numbers(entries))

    a_group(handler, batch_size=100)
    assert run_consumer_groups() == 0
    calls, _kept = record_signal(signals.group_rewound)
    with pytest.raises(ValueError, match="has claimed up to 10"):
        groups.rewind("ledger", "totals", 11)
    assert groups.rewind("ledger", "totals", 10) == 0
    assert groups.rewind("ledger", "totals", 7, by="anna") == 3
    assert [(call["position"], call["positions"], call["by"]) for call in calls] == [(7, 3, "anna")]
    assert run_consumer_groups() == 0
    assert seen == [list(range(1, 11)), [8, 9, 10]]
    all_done(10)


def test_a_rewind_while_a_worker_handles_takes_its_range_from_it():
    a_stream(entries=5)
    runs = []
    go_on = []

    @as_module_level
    def handler(entries):
        runs.append(numbers(entries))
        while not go_on:
            time.sleep(0.01)

    a_group(handler, batch_size=10)
    lost, _kept = record_signal(signals.range_lost)
    with a_worker(**ALL_STREAMS):
        until(lambda: runs)
        assert groups.rewind("ledger", "totals", 2) == 3
        go_on.append(True)
        until(lambda: len(runs) == 3)
        until(lambda: not RangeLease.objects.exists())
    # Nobody knows how far it was: what lies below is not done with either.
    assert (runs[0], sorted(runs[1:])) == ([1, 2, 3, 4, 5], [[1, 2], [3, 4, 5]])
    assert len(lost) == 1
    assert cursor() == (5, 5)


def test_a_cursor_of_another_log_is_refused_and_accepted_again_when_it_is_repaired():
    stream = a_stream(entries=3)
    seen = []

    @as_module_level
    def handler(entry):
        seen.append(entry.payload["n"])

    a_group(handler)
    Cursor.objects.update(epoch="1/2", anchor=None)
    refused, _kept = record_signal(signals.group_refused)
    accepted, _kept_too = record_signal(signals.group_accepted)
    with a_worker(**ALL_STREAMS):
        until(lambda: refused)
        time.sleep(0.2)
        assert seen == []
        assert groups.repair("ledger", "totals") == (0, 0)
        until(lambda: len(seen) == 3)
        stream.append({"n": 4})
        until(lambda: len(seen) == 4)
    assert len(refused) == 1
    assert "--repair-cursor ledger/totals" in refused[0]["reason"]
    assert len(accepted) == 1
