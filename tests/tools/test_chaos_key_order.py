"""The chaos test's checks of the order within a key can fail."""

from __future__ import annotations

import pytest

from tests.tools.chaos_records import at, claims, ends, enters, run
from tools.chaos import key_order
from tools.chaos.records import Call, Records, Sent

pytestmark = pytest.mark.release


def wrong(records):
    checks = (key_order.order, key_order.halted, key_order.older_after_newer, key_order.call_lost)
    return {check.__name__ for check in checks if list(check(records))}


def with_a_halt(later_job_at, *, key="a", retried=True):
    """Return the records of job 1, which is a dead letter from 3 to 6, and of job 2."""
    first = [enters(), claims(1), ends(3, place="dead")]
    first += [enters(6, delivery=2), claims(7, 3), ends(9, 3)] if retried else [ends(6, reason="discarded")]
    runs = [run(2, 2.5, "failed"), run(later_job_at, later_job_at + 0.1)._replace(id=2)]
    return Records(
        sent={1: Sent("ordered", "a"), 2: Sent("ordered", key)},
        moves={1: first, 2: [enters(), claims(later_job_at - 0.1), ends(later_job_at + 0.2)]},
        runs=runs + [run(8, 8.5, delivery=3)] * retried,
    )


@pytest.mark.parametrize(
    ("records", "expected"),
    [
        (with_a_halt(10), set()),
        (with_a_halt(4, key="b"), set()),
        (with_a_halt(7, retried=False), set()),
        (with_a_halt(4, retried=False), {"halted"}),
        (with_a_halt(6.5), {"order"}),
        (with_a_halt(4), {"halted", "order"}),
    ],
)
def test_nothing_later_of_a_key_runs_while_its_dead_letter_stands(records, expected):
    assert wrong(records) == expected


def test_a_run_that_had_lost_its_job_does_not_count():
    records = with_a_halt(10)
    records.runs[0] = run(4, 5, "failed")
    assert wrong(records) == set()


def with_two_calls(*ran, committed=0.5):
    """Return the records of call 1, made at 0, and of call 2, made at 1, whose jobs run in the order `ran`."""
    calls = [Call(1, "a", "1", at(0), at(0.1), at(committed)), Call(2, "a", "2", at(1), at(1.1), at(1.5))]
    starts = {id: 10 * (index + 1) for index, id in enumerate(ran)}
    return Records(
        sent={1: Sent("debounced"), 2: Sent("debounced")},
        calls=calls,
        moves={id: [enters(), claims(start - 1), ends(start + 2)] for id, start in starts.items()},
        runs=[run(start, start + 1)._replace(id=id, argument=str(id)) for id, start in starts.items()],
    )


@pytest.mark.parametrize(
    ("records", "expected"),
    [
        (with_two_calls(1, 2), set()),
        (with_two_calls(2), set()),
        (with_two_calls(1), {"call_lost"}),
        (with_two_calls(2, 1), {"older_after_newer"}),
        (with_two_calls(2, 1, committed=2), set()),  # The transactions overlap.
    ],
)
def test_the_newest_call_runs_last(records, expected):
    assert wrong(records) == expected
