"""A backlog under a rate limit, run by several workers: the times of the tokens that the jobs started with."""

from __future__ import annotations

from contextlib import ExitStack
from itertools import pairwise

import pytest

from django_pgbus import enqueue_many, limits_rate, pause_queue, resume_queue, task
from django_pgbus.models import Archived
from django_pgbus.runtime.execution.scope import running_job
from tests.limits.rated import let_pass
from tests.support.running import a_worker
from tests.support.waiting import until

pytestmark = [pytest.mark.django_db(transaction=True), pytest.mark.release]


@limits_rate(to=10, per=1, burst=1)
@task
def token_time():
    """Return the time of this job's token, by the database's clock."""
    return running_job().start.token.at


def wait_until_finished(count):
    for finished in range(1, count + 1):  # Each job gets its own timeout, so a slow machine only takes longer.
        until(lambda finished=finished: Archived.objects.count() >= finished)


@pytest.mark.parametrize("paused", [False, True], ids=["at once", "after a pause of a minute"])
def test_four_workers_start_100_jobs_at_ten_a_second(paused):
    with ExitStack() as workers:
        for _ in range(4):
            workers.enter_context(a_worker())
        if paused:
            token_time.enqueue()  # The key must have a state from before the pause.
            wait_until_finished(1)
            pause_queue("default")
        results = enqueue_many(token_time, [([], {})] * 100)
        if paused:
            let_pass(60)
            resume_queue("default")
        wait_until_finished(101 if paused else 100)
    for result in results:
        result.refresh()
    times = sorted(result.return_value for result in results)
    assert min(later - earlier for earlier, later in pairwise(times)) >= 0.1
    assert times[-1] - times[0] >= 9.9
    assert [result.attempts for result in results] == [1] * 100
