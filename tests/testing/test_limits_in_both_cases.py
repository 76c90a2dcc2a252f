"""Each kind of limit runs the same jobs in a `TestCase` as in a `TransactionTestCase`."""

from __future__ import annotations

from contextlib import suppress

import pytest

from django_pgbus import JobNotUnique, debounce, ensures_uniqueness, limits_concurrency, limits_rate, task
from django_pgbus.testing import enqueued, run_enqueued

ran: list[int] = []


@pytest.fixture(
    autouse=True,
    params=[
        pytest.param("TestCase", marks=pytest.mark.django_db),
        pytest.param("TransactionTestCase", marks=pytest.mark.django_db(transaction=True)),
    ],
)
def _either_case():
    ran.clear()


def work(number: int, *, fails: bool) -> None:
    ran.append(number)
    if fails:
        raise ConnectionError


@ensures_uniqueness(key="both:rejecting")
@task(max_attempts=2)
def rejecting(number, *, fails=False):
    work(number, fails=fails)


@ensures_uniqueness(key="both:discarding", on_conflict="discard")
@task(max_attempts=2)
def discarding(number, *, fails=False):
    work(number, fails=fails)


@ensures_uniqueness(key="both:keeping_last", strategy="while_executing", on_conflict="keep_last")
@task(max_attempts=2)
def keeping_last(number, *, fails=False):
    work(number, fails=fails)


@ensures_uniqueness(key="both:keeping_last_in_a_slot", strategy="while_executing", on_conflict="keep_last")
@limits_concurrency(to=1, key="both:keeping_last_in_a_slot")
@task(max_attempts=2)
def keeping_last_in_a_slot(number, *, fails=False):
    work(number, fails=fails)


@limits_concurrency(to=1, key="both:one_at_a_time")
@task(max_attempts=2)
def one_at_a_time(number, *, fails=False):
    work(number, fails=fails)


@limits_concurrency(to=4, key="both:four_at_a_time")
@task(max_attempts=2)
def four_at_a_time(number, *, fails=False):
    work(number, fails=fails)


@limits_concurrency(to=1, key="both:releasing", on_retry="release")
@task(max_attempts=2)
def releasing(number, *, fails=False):
    work(number, fails=fails)


@limits_concurrency(to=1, key="both:halting", ordered=True, on_dead_letter="halt")
@task(max_attempts=2)
def halting(number, *, fails=False):
    work(number, fails=fails)


@limits_rate(to=1, per=60, key="both:paced")
@task(max_attempts=2)
def paced(number, *, fails=False):
    work(number, fails=fails)


@debounce(key="both:debounced", wait=5, at_most=60)
@task(max_attempts=2)
def debounced(number, *, fails=False):
    work(number, fails=fails)


@pytest.mark.parametrize(
    ("declared", "expected"),
    [
        (rejecting, [0]),
        (discarding, [0]),
        (keeping_last, [3]),
        (keeping_last_in_a_slot, [3]),
        (one_at_a_time, [0, 1, 2, 3]),
        (four_at_a_time, [0, 1, 2, 3]),
        (releasing, [0, 1, 2, 3]),
        (halting, [0, 1, 2, 3]),
        (paced, [0, 1, 2, 3]),
        (debounced, [3]),
    ],
)
def test_a_backlog(declared, expected):
    for number in range(4):
        with suppress(JobNotUnique):
            declared.enqueue(number)
    run_enqueued(include_delayed=True)
    assert ran == expected
    assert not enqueued()


@pytest.mark.parametrize(
    ("declared", "expected"), [(one_at_a_time, [0, 0, 1]), (releasing, [0, 1, 0]), (halting, [0, 0])]
)
def test_a_failing_job(declared, expected):
    declared.enqueue(0, fails=True)
    declared.enqueue(1)
    run_enqueued(include_delayed=True, raise_failures=False)
    assert ran == expected


def test_captured_hooks_do_not_merge_a_later_backlog(django_capture_on_commit_callbacks):
    with django_capture_on_commit_callbacks(execute=True):
        keeping_last.enqueue(0)
        run_enqueued()
        keeping_last.enqueue(1)
        keeping_last.enqueue(2)
    assert len(enqueued()) == 2
