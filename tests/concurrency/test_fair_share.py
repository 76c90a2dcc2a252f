"""A concurrency limit per tenant shares the starts of one queue in proportion to the limits."""

from __future__ import annotations

import threading
import time

import pytest
from django.db import transaction

from django_pgbus import enqueue_many, limits_concurrency, set_concurrency_limit, task
from django_pgbus.worker.pools.queue_group import QueueGroup
from tests.support.queueing import COMMITTED, state
from tests.support.running import a_worker
from tests.support.sessions import execute
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = COMMITTED

STARTS = []
MAY_FINISH = threading.Event()


@pytest.fixture(autouse=True)
def _reset():
    STARTS.clear()
    MAY_FINISH.set()


def _render(tenant, seconds):
    STARTS.append(tenant)
    time.sleep(seconds)
    assert MAY_FINISH.wait(20)


@limits_concurrency(to=8, key=lambda tenant, seconds: f"render-{tenant}")
@task
def render(tenant, seconds):
    _render(tenant, seconds)


@limits_concurrency(to=24, key=lambda tenant, seconds: f"render-{tenant}")
@task
def render_more(tenant, seconds):
    _render(tenant, seconds)


def first_starts(count, seconds, **tasks):
    """Give each tenant a backlog of its task, and return the tenants of the first jobs that four threads start."""
    with transaction.atomic():
        for tenant, function in tasks.items():
            enqueue_many(function, [([tenant, seconds], {})] * count)
    with a_worker(threads=4):
        until(lambda: len(STARTS) >= count, seconds=TIMEOUT_SECONDS, pause=0.005, progress=lambda: len(STARTS))
    return STARTS[:count]


def test_a_new_tenant_waits_for_at_most_the_limit_of_a_busy_one(monkeypatch):
    claimed_at, put = {}, QueueGroup.put

    def record_and_put(self, deliveries, **options):
        claimed_at.update((delivery.id, delivery.claimed_at) for delivery in deliveries)
        return put(self, deliveries, **options)

    monkeypatch.setattr(QueueGroup, "put", record_and_put)
    enqueue_many(render, [(["busy", 0.002], {})] * 1000)
    with a_worker(threads=4):
        until(lambda: len(STARTS) >= 50)  # By now the busy tenant's slots pass from job to job.
        MAY_FINISH.clear()  # The backlog must outlast the enqueue, however slow that is.
        id = int(render.enqueue("new", 0).id)
        ((enqueued_at,),) = execute("SELECT extract(epoch FROM clock_timestamp()) * 1000000")
        MAY_FINISH.set()
        until(lambda: state(id) == "succeeded")
    assert sum(enqueued_at < at < claimed_at[id] for at in claimed_at.values()) <= 8


def test_tenants_get_starts_in_proportion_to_their_limits():
    assert 280 <= first_starts(400, 0.02, a=render_more, b=render).count("a") <= 320


def test_an_override_is_a_weight():
    set_concurrency_limit("render-a", 24)
    assert 280 <= first_starts(400, 0.02, a=render, b=render).count("a") <= 320
