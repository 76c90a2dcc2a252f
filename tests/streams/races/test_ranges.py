"""
The ranges of a group are disjoint, have one owner at a time, and are never passed by `committed`.

A worker that has lost a range writes nothing for it. A claim whose reply was lost is found again.
"""

from __future__ import annotations

import contextlib
import uuid
from collections.abc import Iterator
from typing import Any

import pytest
from django.db import transaction

from django_pgbus.models import EntryException, KeyLease, RangeLease
from django_pgbus.storage.postgres import Statement
from django_pgbus.streams import group_sql, groups
from django_pgbus.streams.consuming import handling, leases
from django_pgbus.streams.consuming.leases import EntryFailure
from tests.streams.calm import Calm
from tests.streams.producing import append_in_vain, cursor, lapse_ranges, log_of, polls
from tests.support.guards import run_without_blocking, waits
from tests.support.mutations import fails_if, without
from tests.support.queueing import COMMITTED
from tests.support.ranges import Claimer, a_group, a_stream, empty_registries, positions
from tests.support.sessions import execute, sessions

pytestmark = [COMMITTED, pytest.mark.races]


@pytest.fixture(autouse=True)
def _only_these() -> Iterator[None]:
    with empty_registries():
        yield


def open_ranges() -> list[tuple[int, int]]:
    return list(RangeLease.objects.order_by("low", "high").values_list("low", "high"))


def failed() -> list[int]:
    return list(EntryException.objects.order_by("position").values_list("position", flat=True))


def a_failure(position: int, key: str | None = None) -> EntryFailure:
    return EntryFailure(position=position, attempts=1, delay=0.0, key=key, exception="builtins.ValueError")


def claimed_first(claimer: Claimer) -> Any:
    """Claim as the first statement of a transaction that stays open."""
    found = leases.claim(
        claimer.group,
        claimer.fence,
        claimer.claimed,
        system=claimer.system,
        limit=claimer.limit,
        worker=claimer.worker,
        lease=30.0,
        token=uuid.uuid4(),
        is_first=True,
    )
    return found.range


# --- two workers ------------------------------------------------------------------------------------------


@fails_if(without("streams.CLAIM", ("FOR NO KEY UPDATE OF cursors", "")))
def test_two_concurrent_claims_get_disjoint_ranges():
    stream = a_stream(entries=10)
    a_group()
    one, other = Claimer(limit=5), Claimer(limit=5)
    one.probe()
    other.probe()
    with sessions(2) as (a, b):
        a.open()
        first = a.do(claimed_first, one)
        second = b.begin(other.claim)
        assert waits(b, second)
        a.commit()
        both = positions(first) + positions(second.result().range)
    assert both == log_of(stream)
    assert open_ranges() == [(0, 5), (5, 10)]


def test_a_claim_with_an_outdated_probe_starts_after_the_other_claim():
    a_stream(entries=10)
    a_group()
    one, other = Claimer(limit=3), Claimer(limit=5)
    one.probe()
    other.probe()
    assert positions(other.claim().range) == [1, 2, 3, 4, 5]
    assert positions(one.claim().range) == [6, 7, 8]


# --- an answer that is lost ---------------------------------------------------------------------------------


def test_a_claim_whose_answer_was_lost_is_found_by_its_token():
    a_stream(entries=10)
    a_group()
    claimer, token = Claimer(limit=4), uuid.uuid4()
    claimer.claim(token)
    found = leases.find(claimer.group, token)
    assert found is not None
    assert (positions(found), found.low, found.high, found.reclaims) == ([1, 2, 3, 4], 0, 4, 0)
    assert claimer.poll() == [5, 6, 7, 8]
    assert leases.find(claimer.group, uuid.uuid4()) is None


def test_a_claim_that_was_not_made_is_not_found():
    a_stream(entries=10)
    a_group()
    claimer, token = Claimer(limit=4), uuid.uuid4()
    with sessions() as worker:
        with contextlib.suppress(RuntimeError), transaction.atomic():
            claimed_first(claimer)
            raise RuntimeError
        assert worker.do(leases.find, claimer.group, token) is None
    assert claimer.poll() == [1, 2, 3, 4]


# --- a lease that is lost -----------------------------------------------------------------------------------

WHOEVER = "WHERE token = %(token)s::uuid", "WHERE true"


@fails_if(without("streams.COMMIT", WHOEVER))
def test_a_worker_that_lost_its_range_commits_nothing():
    a_stream(entries=5)
    a_group()
    old, new = Claimer(), Claimer()
    lost = old.claim().range
    lapse_ranges()
    mine = leases.reclaim(new.group, worker=new.worker, lease=30.0, token=uuid.uuid4())
    assert mine is not None
    assert (positions(mine), mine.reclaims) == ([1, 2, 3, 4, 5], 1)
    wrote = leases.commit(lost.token, [a_failure(2)])
    assert (wrote, failed(), open_ranges()) == (False, [], [(0, 5)])
    assert leases.commit(mine.token, [a_failure(3)])
    assert (failed(), open_ranges()) == ([3], [])
    assert not leases.commit(mine.token, [a_failure(3)])


@fails_if(without("streams.CLAIM", ("WHERE token = %(done)s::uuid", "WHERE true")))
def test_a_worker_that_lost_its_range_frees_none_with_its_next_claim():
    stream = a_stream(entries=5)
    a_group()
    old, new = Claimer(limit=5), Claimer()
    lost = old.claim().range
    lapse_ranges()
    leases.reclaim(new.group, worker=new.worker, lease=30.0, token=uuid.uuid4())
    stream.append({})
    old.probe()
    old.done = lost.token
    assert not old.claim().has_committed_range
    assert open_ranges() == [(0, 5), (5, 6)]


@fails_if(without("streams.REQUEUE_RANGE", WHOEVER))
def test_a_worker_that_lost_its_range_hands_nothing_back():
    a_stream(entries=5)
    a_group()
    old, new = Claimer(), Claimer()
    lost = old.claim().range
    lapse_ranges()
    leases.reclaim(new.group, worker=new.worker, lease=30.0, token=uuid.uuid4())
    wrote = leases.requeue(lost.token, 3, [a_failure(2)])
    assert (wrote, failed(), open_ranges()) == (False, [], [(0, 5)])


@fails_if(without("streams.SPLIT_RANGE", WHOEVER))
def test_a_worker_that_lost_its_range_does_not_split_it():
    a_stream(entries=5)
    a_group()
    old, new = Claimer(), Claimer()
    lost = old.claim().range
    lapse_ranges()
    leases.reclaim(new.group, worker=new.worker, lease=30.0, token=uuid.uuid4())
    assert (leases.split(lost, {}, ""), failed(), open_ranges()) == (0, [], [(0, 5)])


@fails_if(without("streams.RECLAIM", "AND lease.until < statement_timestamp()"))
def test_a_range_under_its_lease_is_not_taken_over():
    a_stream(entries=5)
    a_group()
    holder, other = Claimer(), Claimer()
    held = holder.claim().range
    assert leases.reclaim(other.group, worker=other.worker, lease=30.0, token=uuid.uuid4()) is None
    assert leases.commit(held.token, [])


@fails_if(without("streams.RECLAIM", "FOR UPDATE OF lease SKIP LOCKED"))
def test_only_one_of_two_concurrent_takeovers_gets_the_range():
    a_stream(entries=10)
    a_group()
    dead = Claimer(limit=5)
    dead.claim()
    dead.claim()
    lapse_ranges()
    with sessions(2) as (a, b):
        group, worker = dead.group, uuid.uuid4()
        a.open()
        one = a.do(leases.reclaim, group, worker=worker, lease=30.0, token=uuid.uuid4())
        other = run_without_blocking(b, lambda: leases.reclaim(group, worker=worker, lease=30.0, token=uuid.uuid4()))
        a.commit()
    assert (positions(one), positions(other)) == ([1, 2, 3, 4, 5], [6, 7, 8, 9, 10])


def takes_note(entries):
    """Handle a batch by writing into this database."""
    execute(
        "INSERT INTO pgbus_stream_routed (group_id, position)"
        " SELECT (SELECT id FROM pgbus_stream_groups), position FROM unnest(%s::bigint[]) AS noted (position)",
        [[entry.position for entry in entries]],
    )


def noted() -> list[int]:
    return [position for (position,) in execute("SELECT position FROM pgbus_stream_routed ORDER BY position")]


@pytest.mark.parametrize("how", ["claimed again", "rewound"])
@fails_if(without("streams.COMMIT", WHOEVER, ("SELECT group_id FROM lease", "SELECT 1")))
def test_writes_of_a_transactional_handler_roll_back_if_its_lease_is_lost(how):
    a_stream(entries=5)
    consumer = a_group(takes_note, batch_size=10, transactional=True)
    old = Claimer()
    lost = old.claim().range

    def loses_it():
        if how == "rewound":
            groups.rewind("ledger", "totals", 0)
        else:
            lapse_ranges()
            leases.reclaim(old.group, worker=uuid.uuid4(), lease=30.0, token=uuid.uuid4())

    loses_it()
    handled = handling.handle(consumer, lost, Calm())
    assert (handled.lost, handled.is_stored, noted()) == (True, False, [])
    if how == "rewound":
        again = Claimer()
        again.probe()
        held = again.claim().range
        assert handling.handle(consumer, held, Calm()).is_stored
        assert noted() == [1, 2, 3, 4, 5]


# --- how far a group is done ----------------------------------------------------------------------------------

AT_ONCE = Statement(
    sql="""
    UPDATE pgbus_stream_cursors AS cursors
    SET committed = greatest(cursors.committed, least(
        cursors.claimed,
        (SELECT min(lease.low) FROM pgbus_stream_leases AS lease WHERE lease.group_id = cursors.group_id)
    ))
    """
)


def computed_and_raised_at_once(monkeypatch):
    """if it is computed and written by one statement"""
    monkeypatch.setattr(groups, "roll_forward", lambda: AT_ONCE.execute())


@fails_if(computed_and_raised_at_once)
def test_committed_does_not_pass_a_range_that_is_being_claimed():
    a_stream(entries=10)
    a_group()
    claimer = Claimer()
    claimer.probe()
    with sessions(2) as (worker, roller):
        worker.open()
        worker.do(claimed_first, claimer)
        rolling = roller.begin(lambda: groups.roll_forward())
        waits(roller, rolling)
        worker.commit()
        rolling.result()
    assert cursor()[:2] == (10, 0)
    groups.roll_forward()
    assert cursor()[:2] == (10, 0)


@fails_if(without("COMPUTE_COMMITTED", ("min(lease.low)", "min(NULL::bigint)")))
def test_the_committed_position_stays_below_unfinished_entries():
    a_stream(entries=10)
    a_group()
    claimer = Claimer(limit=4)
    held = [claimer.claim().range for _ in range(3)]
    groups.roll_forward()
    assert cursor()[:2] == (10, 0)
    leases.commit(held[0].token, [a_failure(3)])
    leases.commit(held[2].token)
    groups.roll_forward()
    assert cursor()[:2] == (10, 2)
    execute("DELETE FROM pgbus_stream_exceptions")
    groups.roll_forward()
    assert cursor()[:2] == (10, 4)
    leases.commit(held[1].token)
    groups.roll_forward()
    assert cursor()[:2] == (10, 10)


class _Then:
    """A statement after which something else comes first."""

    def __init__(self, statement: Statement, then: Any) -> None:
        self._statement, self._then = statement, then

    def rows(self, **params: Any) -> list[Any]:
        found = self._statement.rows(**params)
        self._then()
        return found


@fails_if(without("streams.RAISE_COMMITTED", "AND computed.rewinds = cursors.rewinds"))
def test_a_position_computed_before_a_rewind_is_not_written_after_it():
    a_stream(entries=10)
    a_group()
    claimer = Claimer()
    assert claimer.poll() == list(range(1, 11))
    execute("DELETE FROM pgbus_stream_leases")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(
            group_sql,
            "COMPUTE_COMMITTED",
            _Then(group_sql.COMPUTE_COMMITTED, lambda: groups.rewind("ledger", "totals", 2)),
        )
        groups.roll_forward()
    assert cursor()[:2] == (2, 0)


# --- rewinding ------------------------------------------------------------------------------------------------


def forgets_no_lease(monkeypatch):
    """if leases outlive it"""
    monkeypatch.setattr(group_sql, "DROP_LEASES", Statement(sql="SELECT 1"))


@fails_if(forgets_no_lease)
def test_a_range_in_progress_during_a_rewind_is_never_committed():
    a_stream(entries=10)
    a_group()
    held = Claimer().claim().range
    assert groups.rewind("ledger", "totals", 0) == 10
    wrote = leases.commit(held.token, [a_failure(4)])
    assert (wrote, failed()) == (False, [])
    assert Claimer().poll() == list(range(1, 11))


@fails_if(without("streams.DROP_RETRY_ENTRIES", "AND exception.position > %(position)s::bigint"))
def test_a_rewind_keeps_failures_below_its_position_and_replays_those_above():
    a_stream(entries=10)
    a_group()
    held = Claimer().claim().range
    leases.commit(held.token, [a_failure(2), a_failure(5), a_failure(6)])
    assert groups.rewind("ledger", "totals", 5) == 5
    assert failed() == [2, 5]
    groups.roll_forward()
    assert cursor()[:2] == (5, 1)
    assert Claimer().poll() == [6, 7, 8, 9, 10]


@fails_if(without("streams.DROP_LEASES", "AND lease.high > %(position)s::bigint"), forgets_no_lease)
def test_a_range_below_the_rewind_position_continues():
    """And of one that lies on both sides the part below is anybody's: what is in it is not done."""
    a_stream(entries=12)
    a_group()
    claimer = Claimer(limit=4)
    below, across, above = (claimer.claim().range for _ in range(3))
    assert groups.rewind("ledger", "totals", 6) == 6
    assert open_ranges() == [(0, 4), (4, 6)]
    groups.roll_forward()
    assert cursor()[:2] == (6, 0)
    assert leases.commit(below.token, [a_failure(2)])
    assert not leases.commit(across.token, [a_failure(5)])
    assert not leases.commit(above.token, [a_failure(9)])
    assert failed() == [2]
    rest = leases.reclaim(claimer.group, worker=claimer.worker, lease=30.0, token=uuid.uuid4())
    assert positions(rest) == [5, 6]
    assert polls(Claimer()) == [7, 8, 9, 10, 11, 12]


def test_keys_of_ranges_are_deleted_with_them():
    a_stream(entries=8)
    a_group(key=lambda entry: "k")
    claimer = Claimer(limit=4)
    for held in (claimer.claim().range, claimer.claim().range):
        execute(
            "INSERT INTO pgbus_stream_keys (lease_id, group_id, key) VALUES (%s, %s, %s)",
            [held.lease, claimer.group.id, f"of {held.low}"],
        )
    groups.rewind("ledger", "totals", 4)
    assert list(KeyLease.objects.values_list("key", flat=True)) == ["of 0"]
    groups.rewind("ledger", "totals", 0)
    assert not KeyLease.objects.exists()


@fails_if(without("streams.LOCK_CURSOR", "FOR NO KEY UPDATE"))
def test_a_rewind_waits_for_a_claim_and_takes_its_range():
    a_stream(entries=10)
    a_group()
    claimer = Claimer()
    claimer.probe()
    with sessions(2) as (worker, person):
        worker.open()
        worker.do(claimed_first, claimer)
        rewinding = person.begin(groups.rewind, "ledger", "totals", 0)
        waiting = waits(person, rewinding)
        worker.commit()
        assert rewinding.result() == (10 if waiting else 0)
        assert waiting
    assert open_ranges() == []
    assert Claimer().poll() == list(range(1, 11))


# --- partitions -----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("limit", [1, 7, 10, 100])
def test_ranges_may_span_partitions(limit):
    stream = a_stream(partition_size=10)
    a_group()
    claimer, got = Claimer(limit=limit), []
    for vain, entries in ((0, 9), (1, 3), (35, 2), (3, 25), (100, 1)):
        if vain:
            append_in_vain(stream, vain)
        stream.append_many([{}] * entries)
    while found := [position for _ in range(12) for position in claimer.poll()]:
        got += found
    assert got == log_of(stream)
    assert cursor()[0] == stream.head()


def test_claims_start_after_dropped_partitions():
    stream = a_stream(entries=35, partition_size=10)
    a_group()
    execute(f"DROP TABLE pgbus_stream_{stream.id()}_p0, pgbus_stream_{stream.id()}_p1")
    assert polls(Claimer(limit=7), 6) == list(range(20, 36))
    assert cursor()[0] == 35


def test_claims_work_when_all_partitions_were_dropped():
    stream = a_stream(entries=35, partition_size=10)
    a_group()
    execute(f"TRUNCATE pgbus_stream_{stream.id()}")
    assert polls(Claimer(), 6) == []
    assert cursor()[0] == 35
    stream.append({})
    assert polls(Claimer(), 1) == [36]
