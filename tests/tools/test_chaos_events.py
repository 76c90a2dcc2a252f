"""The chaos test's checks for events report each kind of violation."""

from __future__ import annotations

from collections import Counter
from datetime import UTC, datetime, timedelta
from uuid import UUID

import pytest

from tools.chaos.event_checks import IDEMPOTENT, Ran, differences, over_the_limit, repeats

pytestmark = pytest.mark.release

START = datetime(2026, 1, 1, tzinfo=UTC)


def at(seconds: float) -> datetime:
    return START + timedelta(seconds=seconds)


def run(began, ended, *, pid=1, event="e", handler="plain", publication=0) -> Ran:
    return Ran(event, handler, publication, pid, at(began), None if ended is None else at(ended))


def kill(moment, pid=1):
    return pid, at(moment - 0.1), at(moment + 0.1)


def test_one_run_per_event_needs_no_explanation():
    runs = [run(1, 2), run(3, 4, publication=1), run(1, 2, event="f", publication=2)]
    assert repeats(runs, []) == ({"plain": 0}, 0, [])


@pytest.mark.parametrize("ended", [None, 2])
def test_a_kill_explains_the_run_after_it(ended):
    repeated, with_an_end, unexplained = repeats([run(1, ended), run(5, 6, pid=2)], [kill(3)])
    assert (repeated, with_an_end, unexplained) == ({"plain": 1}, int(ended is not None), [])


@pytest.mark.parametrize("kills", [[], [kill(3, pid=2)], [kill(-0.5)], [kill(9)]])
def test_a_kill_of_another_or_at_another_time_explains_nothing(kills):
    assert len(repeats([run(1, None), run(5, 6, pid=2)], kills)[2]) == 1


@pytest.mark.parametrize(("stopped_at", "unexplained"), [(0, 0), (1.5, 1)])
def test_a_process_that_was_stopped_after_its_claim_may_start_last(stopped_at, unexplained):
    assert len(repeats([run(1, 2), run(5, 6, pid=2)], [(2, at(stopped_at), at(5))])[2]) == unexplained


def test_what_a_killed_process_had_sent_may_be_executed_a_moment_later():
    assert repeats([run(1, None), run(5, 6, pid=2)], [kill(0.8)])[2] == []


def test_a_run_without_an_end_or_a_kill_is_reported():
    assert len(repeats([run(1, None)], [])[2]) == 1
    assert repeats([run(1, None)], [kill(3)])[2] == []


@pytest.mark.parametrize("handler", [*IDEMPOTENT, "plain"])
def test_copies_of_an_event_are_one_run_for_an_idempotent_handler(handler):
    runs = [run(1, 2, handler=handler), run(3, 4, handler=handler, publication=1)]
    assert len(repeats(runs, [])[2]) == (handler in IDEMPOTENT)


def test_missing_and_surplus_runs_are_reported():
    found = differences("x", Counter(a=1, b=2, d=1), Counter(a=1, b=1, c=1, d=1))
    assert sorted(found) == ["x 0 times instead of 1: c", "x 2 times instead of 1: b"]


@pytest.mark.parametrize(
    ("ended", "event", "kills", "is_wrong"),
    [
        (2, 0, [], False),
        (5, 0, [], True),
        (None, 0, [], True),
        (5, 1, [], False),  # another key
        (None, 0, [kill(2)], False),
        (5, 0, [kill(9)], True),
        (5, 0, [kill(3, pid=2)], False),
    ],
)
def test_runs_of_one_key_overlap_only_after_a_fault(ended, event, kills, is_wrong):
    first = run(1, ended, event=UUID(int=0), handler="limited")
    second = run(3, 4, event=UUID(int=event), handler="limited", pid=2)
    assert bool(over_the_limit([second, first], kills)) == is_wrong


@pytest.mark.parametrize(("events", "excesses"), [([0, 1, 3], 0), ([0, 1, 2], 1), ([0, 1, 3, 4], 1)])
def test_both_the_total_and_the_cap_of_each_share_count(events, excesses):
    runs = [run(1 + event, 9, event=UUID(int=event), handler="shared") for event in events]  # 0 to 2 have one share.
    assert len(over_the_limit(runs, [])) == excesses
