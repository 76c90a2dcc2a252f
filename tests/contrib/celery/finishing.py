"""Result backends, and faults that happen while a Celery task finishes."""

from __future__ import annotations

import pytest
from celery.backends.redis import RedisBackend

from django_pgbus.storage.jobs import recover
from django_pgbus.storage.queues.message import current_job
from tests.contrib.celery import finish_tasks as own
from tests.contrib.celery import run_tasks as tasks
from tests.contrib.celery.app import app
from tests.processes.support.harness import execute
from tests.support.redis_server import redis_server

committing = pytest.mark.django_db(transaction=True)


@pytest.fixture(autouse=True)
def seen():
    tasks.seen.clear()
    return tasks.seen


@pytest.fixture(autouse=True)
def during():
    own.during.clear()
    return own.during


@pytest.fixture(scope="module")
def redis_url():
    with redis_server() as url:
        yield url


@pytest.fixture(params=["django-db", "redis"])
def backend(request, monkeypatch):
    if request.param == "redis":
        redis = RedisBackend(app=app, url=request.getfixturevalue("redis_url"))
        monkeypatch.setattr(type(app), "backend", redis)
    yield app.backend
    if request.param == "redis":
        # An open socket would fail whichever test collects it. A collected result would reconnect to unsubscribe.
        redis.result_consumer.cancel_for = lambda task_id: None
        redis.result_consumer.stop()
        redis.client.connection_pool.disconnect()


def fail(task):
    raise ValueError("no")


def lose_lease(task=None):
    execute("UPDATE pgbus_messages SET leased_until = now() - interval '1 hour' WHERE leased_until IS NOT NULL")
    assert recover.requeue_expired([current_job.get().id], 0)
    current_job.get().superseded = True
