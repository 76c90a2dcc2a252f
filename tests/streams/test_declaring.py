"""What declaring streams and groups costs, and what a worker does when their rows are locked."""

from __future__ import annotations

import uuid
from unittest import mock

import pytest
from django.core.management.sql import emit_post_migrate_signal
from django.db import connection
from django.db.models import F
from django.test.utils import CaptureQueriesContext

from django_pgbus import Stream, consume, signals
from django_pgbus.models import ConsumerGroup
from django_pgbus.storage.releases import known, own
from django_pgbus.streams import apps, groups
from django_pgbus.streams.consumers import consumers
from django_pgbus.streams.consuming.loop import StreamLoop
from tests.support.consumer_groups import ALL_STREAMS
from tests.support.ranges import a_group, a_stream, nothing
from tests.support.running import a_plan, a_worker
from tests.support.sessions import sessions
from tests.support.signals import record_signal
from tests.support.waiting import until

pytestmark = [pytest.mark.usefixtures("_only_declared_groups"), pytest.mark.django_db(transaction=True)]

seen = []


def handle(entry):
    seen.append(entry.payload["n"])


@pytest.fixture(autouse=True)
def _no_loop_fails():
    seen.clear()
    failures, _receiver = record_signal(signals.loop_failed)
    yield
    assert failures == []


def migrate():
    with mock.patch.object(apps, "is_test_run", return_value=False):
        emit_post_migrate_signal(0, False, "default", plan=[])


def start_loop():
    calls = dict.fromkeys(["watch", "on_deadline_set", "on_progress", "on_lease_lost"], mock.Mock())
    loop = StreamLoop(plan=a_plan(), worker=uuid.uuid4(), consumers=list(consumers.values()), **calls)
    loop._find_groups()
    loop._check_stream_tables()


def awaited():
    return ConsumerGroup.objects.filter(awaited_at=F("declared_at")).count()


@pytest.mark.parametrize("deploy", [migrate, start_loop])
def test_unchanged_streams_and_groups_add_no_statements(deploy, monkeypatch):
    monkeypatch.setattr(known, "CACHE_SECONDS", 3600)

    def statements(numbers):
        for number in numbers:
            consume(Stream(f"stream{number}", retention=86400), group="totals")(nothing)
        migrate()
        before = ConsumerGroup.objects.latest("declared_at").declared_at
        with CaptureQueriesContext(connection) as queries:
            deploy()
        assert not ConsumerGroup.objects.filter(declared_at__lte=before).exists()
        assert awaited() == (len(consumers) if deploy is migrate else 0)
        return len(queries)

    assert statements(range(1)) == statements(range(1, 6))


def test_unchanged_group_runs_while_its_row_is_locked_and_is_marked_as_run_afterwards():
    consume(a_stream(entries=2), group="totals")(handle)
    migrate()
    with sessions() as other:
        other.open()
        other.do(groups.pause, "ledger", "totals")
        with a_worker(**ALL_STREAMS):
            until(lambda: seen == [1, 2])
            assert awaited() == 1
            other.roll_back()
            until(lambda: awaited() == 0)


@pytest.mark.parametrize("stream", ["ledger", "new"])
def test_blocked_declaration_is_repeated_and_holds_up_only_the_end_of_a_burst(stream):
    a_stream()
    with sessions() as other, mock.patch.object(groups, "declare_one", wraps=groups.declare_one) as tries:
        other.open()
        other.do(a_group, handle, stream=stream)
        consume(a_stream("sound", entries=1), group="totals")(handle)
        with a_worker(**ALL_STREAMS, burst=True) as worker:
            until(lambda: seen == [1] and tries.call_count > 6)
            other.do(Stream(stream).append, {"n": 2})
            other.commit()
            until(lambda: worker.code == 0)
    assert seen == [1, 2]


def test_a_burst_ends_without_a_group_that_is_held_back():
    consume(a_stream(entries=1), group="totals")(handle)
    consume("ledger", group="renamed")(handle)
    with (
        mock.patch.object(own, "is_held_back", side_effect=lambda kind, name: name == "ledger/renamed"),
        a_worker(**ALL_STREAMS, burst=True) as worker,
    ):
        until(lambda: worker.code == 0)
    assert seen == [1]
