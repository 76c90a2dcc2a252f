"""A worker takes no more tokens than its threads can spend before they expire."""

from __future__ import annotations

import pytest

from django_pgbus import enqueue_many, limits_rate, task
from django_pgbus.limits.rate import tokens
from django_pgbus.worker.claiming import rate_pacer
from tests.support.consumer import worker as worker
from tests.support.mutations import fails_if, without_code
from tests.support.queueing import COMMITTED

pytestmark = COMMITTED

THREADS = 5
JOBS = 150


@limits_rate(to=300, per=1, burst=300, key=lambda key: key)
@task
def per_second(key): ...


@limits_rate(to=300, per=60, key=lambda key: key)
@task
def per_minute(key): ...


@limits_rate(to=300, per=1, key=lambda key: key)
@task
def evenly(key): ...


@task(queue_name="other")
def bystander(): ...


@pytest.fixture
def prefetching(worker, monkeypatch):
    """Return a consumer whose few threads have room to prefetch the whole backlog. A job starts when the test removes it."""
    w = worker("*", size=JOBS + 1)

    def hold(self, group, jobs):
        group.buffered_overtaking += sum(job.rate_token is not None for job in jobs)
        return jobs

    monkeypatch.setattr(rate_pacer.PacedJobs, "hold", hold)
    monkeypatch.setattr(rate_pacer.switch_interval, "shorten", lambda user, wanted: None)
    monkeypatch.setattr(w.group, "overtakable", lambda: (None, 0))
    monkeypatch.setattr(w.group, "free_threads", lambda: THREADS)
    monkeypatch.setattr(w.group.prefetch, "buffer_size", lambda: JOBS)
    return w


def claim(w):
    w.loop.catch_up()
    for _ in range(3):
        w.settle()
    return len(w.group.buffer)


@fails_if(
    without_code("limit = self.pacer.startable(group, heads, limit)", fault="a claim fills the buffer with tokens")
)
def test_many_keys_give_only_the_tokens_that_can_be_spent_in_time(prefetching):
    enqueue_many(per_second, [([f"k{n}"], {}) for n in range(JOBS)])
    in_time = THREADS + int(rate_pacer.MAX_STARTS_PER_SECOND * tokens.lifetime(per_second.rate, is_long=False))
    assert claim(prefetching) == in_time < JOBS

    other = bystander.enqueue()
    assert claim(prefetching) == in_time + 1
    assert str(prefetching.group.remove_buffered()[-1].id) == other.id

    prefetching.group.buffered_overtaking = 0
    assert claim(prefetching) == in_time


@pytest.mark.parametrize(("function", "keys"), [(per_second, 1), (per_minute, JOBS)], ids=["one-key", "lasting-tokens"])
def test_other_backlogs_are_claimed_in_bulk(prefetching, function, keys):
    enqueue_many(function, [([f"k{n % keys}"], {}) for n in range(JOBS)])
    assert claim(prefetching) == JOBS


def test_a_few_keys_that_the_threads_keep_up_with_give_all_their_tokens(prefetching, monkeypatch):
    monkeypatch.setattr(tokens, "BATCH_SECONDS", 1.0)  # One claim can reach the whole backlog.
    enqueue_many(evenly, [([f"k{n % 3}"], {}) for n in range(JOBS)])
    assert claim(prefetching) == JOBS
