"""The chaos test finds runs that overlap against a concurrency limit or a uniqueness key."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from uuid import UUID

import pytest

from tests.support import queueing
from tests.support.sessions import execute
from tools.chaos import overlaps, run_tables

pytestmark = [pytest.mark.usefixtures("long_server_uptime"), pytest.mark.release]

START = datetime(2026, 1, 1, tzinfo=UTC)
ONE, TWO = UUID(int=1), UUID(int=2)


def at(seconds: float) -> datetime:
    return START + timedelta(seconds=seconds)


def read(runs, deliveries=(), kills=(), lives=()) -> overlaps.Overlaps:
    """Read books in which each run is (id, worker, pid, limited, allowed, only, began, ended, share, share_allowed)."""

    def execute(text: str) -> list:
        for name, rows in (
            ("pgbus_archive", lives),
            ("chaos_deliveries", deliveries),
            ("chaos_kills", kills),
            ("chaos_runs", runs),
        ):
            if name in text:
                return list(rows)
        return [(at(1000),)]

    return overlaps.read(execute)


def run(id, began, ended, *, pid=1, worker=ONE, limited="a", allowed=1, only=None, share=None):
    return (
        id,
        worker,
        pid,
        limited,
        allowed,
        only,
        at(began),
        None if ended is None else at(ended),
        share,
        share and 2,
    )


def claim(id, delivery, moment, worker=ONE):
    return (id, delivery, worker, at(moment))


CLAIMS = [claim(1, 1, 0), claim(2, 1, 0, TWO)]


def test_consecutive_runs_do_not_exceed_the_limit():
    seen = read([run(1, 1, 2), run(2, 2, 3, worker=TWO)], CLAIMS)
    assert seen.over_the_limit() == []
    assert seen.full() == 1


def test_two_concurrent_runs_exceed_a_limit_of_one():
    (said,) = read([run(1, 1, 3), run(2, 2, 4, worker=TWO)], CLAIMS).over_the_limit()
    assert said.startswith("a: 2 at 2026-01-01 00:00:02")
    assert "allowed 1, the last is #2" in said
    assert read([run(1, 1, 3, allowed=2), run(2, 2, 4, worker=TWO, allowed=2)], CLAIMS).over_the_limit() == []


@pytest.mark.parametrize(("shares", "excesses", "full"), [("xyz", 0, 0), ("xxy", 0, 1), ("xxx", 1, 1), ("xxyy", 1, 2)])
def test_both_the_total_and_the_cap_of_each_share_count(shares, excesses, full):
    runs = [run(id, 1 + id, 9, allowed=3, share=share) for id, share in enumerate(shares)]
    seen = read(runs, [claim(id, 1, 0) for id in range(len(shares))])
    assert (len(seen.over_the_limit()), seen.full_shares()) == (excesses, full)


def test_a_run_without_an_end_lasts():
    assert read([run(1, 1, None), run(2, 900, 901, worker=TWO)], CLAIMS).over_the_limit()


def test_a_kill_ends_the_runs_that_its_process_had_begun():
    runs = [run(1, 1, None, pid=7), run(2, 6, 8, worker=TWO)]
    assert read(runs, CLAIMS, kills=[(7, at(5))]).over_the_limit() == []
    assert read(runs, CLAIMS, kills=[(8, at(5))]).over_the_limit()
    assert read(runs, CLAIMS, kills=[(7, at(0.5))]).over_the_limit()  # an earlier process of that number


def test_a_raised_delivery_number_supersedes_a_run():
    runs = [run(1, 1, 20), run(2, 6, 8, worker=TWO)]
    assert read(runs, [*CLAIMS, claim(1, 2, 5, None)]).over_the_limit() == []
    assert read(runs, [*CLAIMS, claim(1, 2, 7, None)]).over_the_limit()


def test_a_run_that_began_after_it_was_superseded_does_not_count():
    claims = [claim(1, 1, 0), claim(1, 2, 2, TWO)]
    assert read([run(1, 3, 9), run(1, 4, 8, worker=TWO)], claims).over_the_limit() == []


def test_a_uniqueness_key_has_one_run_and_one_job():
    runs = [run(1, 1, 3, limited=None, only="k"), run(2, 2, 4, worker=TWO, limited=None, only="k")]
    assert len(read(runs, CLAIMS).together()) == 1
    assert len(read([], lives=[("k", at(1), at(3)), ("k", at(2), at(4))]).together()) == 1
    assert read([], lives=[("k", at(1), at(3)), ("k", at(3), at(4)), ("j", at(1), at(2))]).together() == []


@pytest.mark.django_db
@pytest.mark.parametrize(("released", "together"), [(True, 0), (False, 1)])
def test_a_run_is_superseded_only_when_its_expired_lease_is_released(released, together):
    execute(run_tables.CREATE)
    first, second = queueing.put(2)
    queueing.claim(worker=ONE)
    execute(run_tables.BEGAN, [first, ONE, 1, None, None, "a"])
    queueing.expire_leases(first)
    if released:
        assert queueing.requeue_expired(first) == [first]
    execute(run_tables.BEGAN, [second, ONE, 1, None, None, "a"])
    assert len(overlaps.read(execute).together()) == together
