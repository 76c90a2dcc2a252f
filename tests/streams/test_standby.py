"""Under light load a group stays with one process. The others join in a backlog, or when the cursor stands still."""

from __future__ import annotations

import itertools
import math
import threading
import time
from contextlib import contextmanager
from types import SimpleNamespace

import pytest

from django_pgbus import Snooze
from django_pgbus.runtime.plugins import stepping_back
from django_pgbus.streams.consuming import loop, standby
from tests.streams.producing import append, append_in_vain, cursor, followed
from tests.support.consumer_groups import as_module_level, failed
from tests.support.factories import WorkerFactory
from tests.support.queueing import COMMITTED
from tests.support.ranges import Claimer, a_group, a_stream
from tests.support.sessions import execute, sessions
from tests.support.waiting import until

pytestmark = [pytest.mark.usefixtures("_only_declared_groups", "long_server_uptime"), COMMITTED]

EVERY_KIND = pytest.mark.parametrize(
    "options",
    [{}, {"key": lambda entry: "key"}, {"batch_size": 1}, {"route_to": "mail"}],
    ids=["plain", "keyed", "batches of one", "routed"],
)


@pytest.fixture
def stream(monkeypatch):
    monkeypatch.setattr(standby, "PATIENCE_SECONDS", (600.0, 600.0))
    monkeypatch.setattr(stepping_back, "FIRST_HEAD_START_SECONDS", 600.0)
    monkeypatch.setattr(stepping_back, "MAX_HEAD_START_SECONDS", 600.0)
    return a_stream()


@contextmanager
def fleet(stream, consumer, **plan):
    """Yield a loop that has handled the first entry, and one that has seen it do so."""
    with followed(consumer, **plan) as first, followed(consumer, **plan) as second:
        second.steps()
        append(stream)
        first.until_handled(1)
        second.steps()
        yield first, second


def lose_patience(worker):
    assert worker.runner.standby.takes_over_at < math.inf
    worker.runner.standby.takes_over_at = 0.0


@EVERY_KIND
def test_a_group_changes_hands_only_if_its_cursor_stands_still(stream, options):
    with fleet(stream, a_group(**options)) as (first, second):
        append(stream)
        second.steps(2)
        assert cursor()[0] == 1
        lose_patience(second)
        second.until_handled(2)
        append(stream)
        first.steps(2)
        assert cursor()[0] == 2
        second.until_handled(3)


@EVERY_KIND
def test_every_process_claims_in_a_backlog(stream, options):
    with fleet(stream, a_group(**options)) as (_, second):
        stream.append_many([{}] * 100)
        second.until_handled(101)


@EVERY_KIND
def test_passing_a_gap_does_not_cost_a_process_its_group(stream, options):
    with fleet(stream, a_group(**options)) as (first, _):
        append_in_vain(stream)
        first.until_handled(2)
        append(stream)
        first.until_handled(3)


def test_a_burst_does_not_stand_by(stream):
    with fleet(stream, a_group(), burst=True) as (_, second):
        append(stream)
        second.until_handled(2)


def test_the_wait_begins_when_every_process_can_know_of_the_entry(stream):
    with fleet(stream, a_group()) as (_, second):
        append(stream)
        second.follower._shared.next_probe = 0.0  # as for another group
        second.session.do(second.follower.step)
        assert second.runner.standby.takes_over_at == math.inf
        second.follower.on_notifications([stream.id()], keep_polling=False)
        until(lambda: second.session.do(second.follower.step) and second.runner.standby.takes_over_at < math.inf)


def test_an_open_append_does_not_count_against_the_process_that_has_the_group(stream):
    with fleet(stream, a_group()) as (_, second), sessions() as producer:
        producer.open()
        producer.do(append, stream)
        second.steps()
        lose_patience(second)
        second.steps(3)
        producer.commit()
        second.steps(2)
        assert cursor()[0] == 1


@as_module_level
def fails_once(entry):
    assert entry.attempt > 1


def with_a_peer():
    """Register another process, so that a failure begins a head start."""
    WorkerFactory(streams="other/group, ledger/totals")


def end_head_start(worker):
    assert worker.runner.standby.step_back.turn_at < math.inf
    worker.runner.standby.step_back.turn_at = 0.0


def test_a_retry_goes_to_another_process_than_the_one_in_which_it_failed(stream):
    with_a_peer()
    with fleet(stream, a_group(fails_once, backoff=3600)) as (first, second):
        execute("UPDATE pgbus_stream_exceptions SET due_at = now()")
        first.steps(2)
        assert [one.status for one in failed()] == ["ready"]
        until(lambda: second.steps() or not failed())


def test_a_peer_is_found_if_the_name_of_the_group_has_a_comma(stream):
    WorkerFactory(streams="other/group, ledger/net, gross")
    with fleet(stream, a_group(fails_once, group="net, gross", backoff=3600)) as (first, _):
        execute("UPDATE pgbus_stream_exceptions SET due_at = now()")
        first.steps(2)
        assert [one.status for one in failed()] == ["ready"]
        end_head_start(first)


def test_a_process_in_which_a_call_has_failed_claims_only_what_the_others_leave(stream):
    with_a_peer()
    with fleet(stream, a_group(fails_once, backoff=3600)) as (first, _):
        append(stream, 3)
        first.steps(2)
        assert cursor()[0] == 1
        end_head_start(first)
        first.until_handled(4)


@pytest.mark.parametrize(("seconds", "cursors"), [(600, [102, 103]), (0, [201])], ids=["working", "in a long call"])
def test_a_failing_process_takes_single_entries_of_a_backlog_while_another_works(stream, monkeypatch, seconds, cursors):
    monkeypatch.setattr(stepping_back, "AWAIT_OTHERS_SECONDS", seconds)
    with_a_peer()
    with fleet(stream, a_group(fails_once, backoff=3600)) as (first, _):
        append(stream, 300)
        assert len(Claimer().poll()) == 100
        for claimed in cursors:
            first.runner.standby.takes_over_at = 0.0
            until(lambda: first.steps() or not first.runner.busy)
            first.steps()
            end_head_start(first)
            first.steps()
            assert cursor()[0] == claimed


@pytest.mark.parametrize(
    "peer", [None, {"streams": "ledger/other"}, {"streams": "ledger/totals", "state": "stopping"}], ids=str
)
def test_a_failure_costs_no_time_if_no_other_process_runs_the_group(stream, peer):
    if peer:
        WorkerFactory(**peer)
    with followed(a_group(fails_once, backoff=0)) as worker:
        append(stream)
        worker.until_handled(1)
        until(lambda: worker.steps() or not failed())


def test_only_two_bad_entries_in_a_row_make_a_process_wait_for_a_takeover():
    waits, mine = [], standby.Standby()
    mine.see_cursor(1, is_own_move=True)
    for is_retry in (False, True, False):
        mine.see_calls(succeeded=0, failed=1, seconds=0.0, is_retry=is_retry)
        now = time.monotonic()
        mine.has_turn(now, has_work=True)
        waits.append(mine.step_back.turn_at > now + standby.TAKEOVER_SECONDS)
        mine.step_back.end_turn()
    assert waits == [False, False, True]


def test_the_failures_of_a_past_outage_count_as_one():
    old, new = stepping_back.StepBack(), stepping_back.StepBack()
    old.record(failed=100)
    new.record(failed=1)
    later = time.monotonic() + stepping_back.RECENT_SECONDS
    assert not old.has_turn(later)
    assert not new.has_turn(later)
    assert old.turn_at == new.turn_at


def test_a_snooze_is_no_failure(stream):
    @as_module_level
    def snoozes(entry):
        raise Snooze(3600)

    with_a_peer()
    with fleet(stream, a_group(snoozes)) as (first, _):
        append(stream)
        first.until_handled(2)


@pytest.fixture
def stands_by_at(monkeypatch):
    """Return a function that shows a process ten seconds in which another one claims `rate` entries a second."""
    clock = SimpleNamespace(now=1000.0, monotonic=lambda: clock.now)
    monkeypatch.setattr(standby, "time", clock)
    positions = itertools.count()

    def stands_by_at(watching, rate):
        for _ in range(10 * rate):
            clock.now += 1 / rate
            watching.see_cursor(next(positions))
            watching.join_if_untimed(clock.now)
        return watching.is_standing_by

    return stands_by_at


def test_a_process_stands_by_only_while_one_thread_is_enough(stands_by_at):
    watching = standby.Standby()
    for seconds in (3.0, 0.1):  # One call was slow because the host was busy.
        watching.see_calls(succeeded=1, failed=0, seconds=seconds)
    assert [stands_by_at(watching, rate) for rate in (2, 12, 2)] == [True, False, True]


def test_a_process_that_has_timed_no_range_joins_a_busy_group_until_it_finds_the_calls_quick(stands_by_at):
    watching = standby.Standby()
    assert [stands_by_at(watching, rate) for rate in (10, 35)] == [True, False]
    watching.see_calls(succeeded=1, failed=0, seconds=0.001)
    assert stands_by_at(watching, 35)


def test_a_process_whose_calls_have_all_failed_does_not_join_to_time_a_range(stands_by_at):
    watching = standby.Standby()
    watching.see_calls(succeeded=0, failed=1, seconds=0.001)
    assert stands_by_at(watching, 35)


@pytest.fixture
def busy_at_once(monkeypatch):
    """Make one entry enough for a process to join a group that it has not timed, and let it join no second one by itself."""
    monkeypatch.setattr(standby, "UNTIMED_SECONDS", 1e9)
    monkeypatch.setattr(loop, "JOIN_SECONDS", 600.0)


@pytest.mark.usefixtures("busy_at_once")
def test_a_process_joins_the_groups_that_it_has_not_timed_one_at_a_time(stream):
    consumers = [a_group(group=name) for name in ("first", "second", "third")]
    with followed(*consumers) as first, followed(*consumers) as second:

        def count_joined():
            for _ in range(2):  # A process decides whether to stand by when it sees the cursor move.
                position = append(stream)
                until(lambda upto=position: first.steps() or all(r.claimed == upto for r in first.follower._runners))
                second.steps()
            return sum(not runner.standby.is_standing_by for runner in second.follower._runners)

        second.steps()
        assert count_joined() == 1
        second.follower._join_at = 0.0
        assert count_joined() == 2


@pytest.mark.usefixtures("busy_at_once")
@pytest.mark.parametrize(("options", "stands_by"), [({}, False), ({"route_to": "mail"}, True)], ids=["plain", "routed"])
def test_no_process_joins_a_routed_group_to_time_a_range(stream, options, stands_by):
    with fleet(stream, a_group(**options)) as (first, second):
        append(stream)
        first.until_handled(2)
        second.steps()
        assert second.runner.standby.is_standing_by is stands_by


def test_a_process_joins_a_group_that_two_others_work_on(stream):
    with fleet(stream, a_group()) as (_, second):
        for position in (2, 3):
            append(stream)
            assert Claimer().poll() == [position]
        append(stream)
        second.steps(2)
        assert cursor()[0] == 4


def test_a_busy_process_claims_ahead_only_in_a_backlog(stream):
    may_end = threading.Event()

    @as_module_level
    def slow(entries):
        may_end.wait()

    with followed(a_group(slow, batch_size=3)) as worker:
        append(stream)
        worker.steps()
        claimed = []
        for _ in range(3):
            append(stream)
            worker.steps(2)
            claimed.append(cursor()[0])
        may_end.set()
        worker.until_handled(4)
    assert claimed == [1, 1, 4]
