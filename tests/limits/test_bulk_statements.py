"""The statements of `enqueue_many()` do not grow with its jobs, whatever becomes of them."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from django_pgbus import debounce, enqueue_many, ensures_uniqueness, limits_rate, task
from django_pgbus.models import RateLimit
from django_pgbus.storage.jobs import blocked_executions, operations
from tests.support import constrained
from tests.support.constrained import claim_and_pick_up
from tests.support.queueing import COMMITTED
from tests.support.sessions import execute

pytestmark = COMMITTED


@limits_rate(to=1, per=60, key=lambda key: key)
@task
def paced(key): ...


@debounce(wait=60, key=lambda key: key)
@task
def debounced(key): ...


@ensures_uniqueness(key=lambda key: key, strategy="while_executing", on_conflict="keep_last")
@task
def newest(key): ...


@ensures_uniqueness(key=lambda key: key, on_conflict="discard")
@task(expires=60)
def expiring(key): ...


TASKS = [
    constrained.one,
    constrained.one_or_none,
    constrained.one_or_error,
    constrained.unique,
    constrained.unique_or_none,
    constrained.unique_or_logged,
    constrained.alone_or_none,
    constrained.unique_and_one,
    constrained.unique_or_error,
    paced,
    debounced,
    newest,
    expiring,
]


def calls(count):
    return [((f"{count}-{number}",), {}) for number in range(count)]


def no_holders(task, count): ...


def ready(task, count):
    enqueue_many(task, calls(count))


def scheduled(task, count):
    enqueue_many(task if task is debounced else task.using(run_after=timedelta(hours=1)), calls(count))


def cancelled(task, count):
    ready(task, count)
    operations.cancel(job.id for job in claim_and_pick_up(limit=100).taken)


def old(task, count):
    ready(task, count)
    execute("UPDATE pgbus_messages SET enqueued_at = enqueued_at - interval '1 hour'")


@pytest.mark.parametrize("holders", [no_holders, ready, scheduled, cancelled, old])
def test_more_jobs_take_no_more_statements(holders):
    def statements(task, count):
        execute(
            "DELETE FROM pgbus_messages; DELETE FROM pgbus_delayed; DELETE FROM pgbus_blocked_executions;"
            "DELETE FROM pgbus_uniqueness_keys; DELETE FROM pgbus_semaphore_slots"
        )
        holders(task, count)
        with CaptureQueriesContext(connection) as queries:
            enqueue_many(task, calls(count) * 2)
        return sum("pg_notify" not in query["sql"] for query in queries)

    counts = {task.name: (statements(task, 2), statements(task, 12)) for task in TASKS}
    assert {name: (few, many) for name, (few, many) in counts.items() if many > few} == {}


def test_dropped_duplicates_get_their_holders_from_every_table():
    task = constrained.unique_or_none
    holders = [task.enqueue("ready"), task.using(run_after=timedelta(hours=1)).enqueue("delayed")]
    results = enqueue_many(task, [((key,), {}) for key in ("ready", "delayed", "new", "new")])
    assert [result.id for result in results] == [holders[0].id, holders[1].id, results[2].id, results[2].id]


def test_every_page_of_rate_keys_is_announced(monkeypatch):
    monkeypatch.setattr(blocked_executions, "MAX_KEYS_PER_PROMOTION", 400)
    enqueue_many(paced, calls(1001))
    assert RateLimit.objects.exclude(wake_at=None).count() == 1001
