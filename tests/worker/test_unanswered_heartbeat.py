"""A pooler that has lost its server accepts a heartbeat and never answers, so no statement timeout ends the wait."""

from __future__ import annotations

import threading

from django_pgbus import task
from django_pgbus.exceptions import TaskSuperseded
from django_pgbus.storage.queues import leases
from tests.support.queueing import COMMITTED
from tests.support.running import a_worker
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = COMMITTED

runs, told, answered = threading.Event(), threading.Event(), threading.Event()


@task(timeout=600)
def goes_on():
    try:
        runs.set()
        until(answered.is_set)
    except TaskSuperseded:
        told.set()
        raise


def test_runs_are_stopped_and_nothing_is_claimed_while_the_heartbeat_hangs(monkeypatch):
    real = leases.renew
    goes_on.enqueue()
    with a_worker(lease=1.0, beat=0.2) as worker:
        assert runs.wait(TIMEOUT_SECONDS)
        monkeypatch.setattr(leases, "renew", lambda *args: answered.wait() and real(*args))
        monkeypatch.setattr(
            "django_pgbus.storage.jobs.recover.requeue_expired", lambda *args: []
        )  # A new claim tells too.
        try:
            assert told.wait(TIMEOUT_SECONDS)
            until(lambda: not worker.process._consumer.may_claim)
        finally:
            answered.set()
        until(lambda: worker.process._consumer.may_claim)
