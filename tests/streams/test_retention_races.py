"""A retention sweep against a rewind, a new group and a longer retention."""

from __future__ import annotations

from datetime import timedelta

import pytest

from django_pgbus.streams import groups, logs, partitions, sweeps
from tests.streams.logs import age, group, made, payloads
from tests.support.ranges import a_group, empty_registries
from tests.support.sessions import sessions

pytestmark = [pytest.mark.django_db(transaction=True), pytest.mark.usefixtures("declared")]

SWEEPS = pytest.mark.parametrize(("sweep", "size"), [(sweeps.trim_tail, 1000), (sweeps.drop_old_partitions, 10)])


@pytest.fixture(autouse=True)
def _no_consumers(declared):
    with empty_registries():
        yield


def expired(size):
    log = made(partition_size=size, retention=60)
    log.append_many(range(15))
    age(log, 120)
    group(log, committed=15)
    return log


def rewind():
    groups.rewind("ledger", "readers", 0)


def add_group():
    a_group(group="new")


def keep_longer():
    logs.set_retention("ledger", timedelta(days=1))


@SWEEPS
@pytest.mark.parametrize("change", [rewind, add_group, keep_longer])
def test_a_change_after_the_sweep_listed_the_streams_keeps_the_entries(sweep, size, change, monkeypatch):
    log = expired(size)
    attached, pending = partitions.attached, [change]

    def attached_after_the_change(stream):
        if pending:
            other.do(pending.pop())
        return attached(stream)

    with sessions() as other:
        monkeypatch.setattr(partitions, "attached", attached_after_the_change)
        assert sweep() == 0
    assert not pending
    assert len(payloads(log)) == 15


@SWEEPS
@pytest.mark.parametrize("change", [rewind, add_group])
def test_a_sweep_skips_a_stream_with_an_uncommitted_change(sweep, size, change):
    log = expired(size)
    with sessions() as other:
        other.open()
        other.do(change)
        assert sweep() == 0
        other.roll_back()
    assert len(payloads(log)) == 15
    assert sweep() > 0


@SWEEPS
@pytest.mark.needs_session("through a pooler a detach gives up after 100 ms")
def test_a_rewind_waits_for_a_sweep_that_is_removing_entries(sweep, size, monkeypatch):
    monkeypatch.setattr(partitions, "LOCK_TIMEOUT", "20s")
    log = expired(size)
    with sessions(3) as (blocker, sweeper, rewinder):
        blocker.open()
        blocker.sql(f"LOCK TABLE pgbus_stream_{log.id()} IN SHARE MODE")
        sweeping = sweeper.begin(sweep)
        sweeper.wait_until_blocked()
        rewinding = rewinder.begin(rewind)
        try:
            rewinder.wait_until_blocked()
        finally:
            blocker.commit()
        rewinding.result(20)
        left = payloads(log)
        sweeping.result(20)
    assert payloads(log) == left
