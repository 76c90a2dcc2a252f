"""A database that is flushed or restored beside a worker may give the ids that the worker knows to other names."""

from __future__ import annotations

import uuid

import pytest
from django.core.management import call_command
from django.db import connection

from django_pgbus import Stream, signals
from django_pgbus.models import ConsumerGroup, StreamLog
from django_pgbus.streams import groups, logs, retry_entries
from django_pgbus.streams.consumers import consume, consumers
from django_pgbus.streams.consuming import leases, routing
from django_pgbus.streams.sql import IS_SAME_GROUP
from tests.streams.producing import followed
from tests.support.mutations import fails_if, without, without_code
from tests.support.queueing import COMMITTED
from tests.support.ranges import LEASE, Claimer, a_group, a_stream, empty_registries, nothing
from tests.support.sessions import execute, sessions
from tests.support.waiting import until

pytestmark = [COMMITTED, pytest.mark.races]

ANY_GROUP = (IS_SAME_GROUP, "true")
seen: list[str] = []


@pytest.fixture(autouse=True)
def _only_these():
    seen.clear()
    with empty_registries():
        yield
    logs.forget()


def takes(entry):
    seen.append(entry.payload)


def swap_streams():
    """Give each of the two streams the other's id, as another database may."""
    for old, new in [("ledger", "swapped"), ("audit", "ledger"), ("swapped", "audit")]:
        StreamLog.objects.filter(name=old).update(name=new)


def rename_group():
    ConsumerGroup.objects.update(name="other")


def move_group():
    """Keep the group's id and both names, but give its stream another id."""
    ConsumerGroup.objects.update(stream=Stream("audit").id())
    swap_streams()


def fail_first_entry(claimer):
    failure = leases.EntryFailure(position=1, attempts=1, delay=0, key="key")
    leases.commit(claimer.claim().range.token, [failure])


def new_range(claimer):
    return lambda: claimer.claim().range


def expired_range(claimer):
    leases.requeue(claimer.claim().range.token, 0)
    return lambda: leases.reclaim(claimer.group, worker=claimer.worker, lease=LEASE, token=uuid.uuid4())


def retry_entry(claimer):
    fail_first_entry(claimer)
    return lambda: retry_entries.claim(claimer.group, limit=1, token=uuid.uuid4(), lease=LEASE)


def next_of_key(claimer):
    fail_first_entry(claimer)
    return lambda: retry_entries.claim_next(claimer.group, ["key"], token=uuid.uuid4(), lease=LEASE)


def routed_entries(claimer):
    consume("ledger", group="router", route_to="mail")(takes)
    return lambda: routing.route(consumers["ledger", "router"], claimer.group, claimer.fence, system=claimer.system)


@pytest.mark.parametrize("replace", [None, swap_streams, rename_group, move_group])
@pytest.mark.parametrize("prepare", [new_range, expired_range, retry_entry, next_of_key, routed_entries])
def test_a_claim_takes_entries_only_while_its_ids_belong_to_its_names(prepare, replace):
    a_stream(entries=1)
    a_stream("audit", entries=1)
    a_group()
    claim = prepare(Claimer())

    if replace:
        replace()

    assert bool(claim()) is (replace is None)


@fails_if(without("streams.CLAIM", ANY_GROUP))
def test_a_claim_that_comes_before_the_probe_takes_nothing():
    ledger = a_stream()
    a_stream("audit")
    with followed(a_group(takes)) as worker:
        worker.steps()
        ledger.append("for audit")
        swap_streams()

        worker.runner.may_have_work = True  # as after a notification
        worker.session.do(worker.follower.step)

        assert execute("SELECT claimed FROM pgbus_stream_cursors") == [(0,)]


def test_a_worker_finds_its_group_under_the_new_ids():
    ledger, audit = a_stream(), a_stream("audit")
    with followed(a_group(takes)) as worker:
        worker.steps()
        ledger.append("for audit")
        audit.append("for ledger")
        swap_streams()

        until(lambda: worker.steps() or seen)

    assert seen == ["for ledger"]


def test_a_group_is_not_declared_on_the_stream_that_has_taken_a_cached_id():
    a_stream().id()
    a_stream("audit")
    swap_streams()
    a_group()
    assert ConsumerGroup.objects.get().stream.name == "ledger"


@fails_if(without_code("logs.forget(consumer.stream)", fault="the stream id stays cached after a flush"))
def test_a_worker_declares_its_group_again_after_another_process_has_flushed(monkeypatch):
    a_stream(entries=1)
    with followed(a_group(takes)) as worker:
        worker.until_handled(1)
        with monkeypatch.context() as other_process:
            other_process.setattr(logs, "_known", {})
            call_command("flush", interactive=False, verbosity=0)

        worker.steps(2)

        assert ConsumerGroup.objects.filter(stream__name="ledger", name="totals").exists()


@pytest.mark.parametrize(
    "declare",
    [lambda: groups.declare(consumers.values()), lambda: groups.declare_for_migrate(connection.alias)],
    ids=["worker", "migrate"],
)
def test_a_new_group_is_reported_once_it_is_committed(declare):
    a_stream()
    consume("ledger", group="totals")(nothing)
    visible = []
    with sessions() as other:

        def receive(**named):
            visible.append(other.do(ConsumerGroup.objects.count))

        signals.group_created.connect(receive)
        try:
            declare()
            declare()
        finally:
            signals.group_created.disconnect(receive)
    assert visible == [1]
