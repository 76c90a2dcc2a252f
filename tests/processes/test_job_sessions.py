"""The worker sets its TCP timeouts on every connection that a job uses."""

from __future__ import annotations

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from asgiref.sync import sync_to_async
from django.db import connection

from django_pgbus import task
from tests.processes.support.harness import archived, finished

pytestmark = [
    pytest.mark.processes,
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"]),
    pytest.mark.needs_session("the worker sets nothing on the sessions of a pooler"),
]


def has_timeout():
    """Read the setting's source, because its value is always 0 on a Unix socket."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT source = 'session' FROM pg_settings WHERE name = 'tcp_user_timeout'")
        return cursor.fetchone()[0]


def has_timeout_in_a_thread():
    with ThreadPoolExecutor(1) as executor:
        return executor.submit(has_timeout).result()


@task
def in_thread():
    return [has_timeout(), has_timeout_in_a_thread()]


@task(transactional=True)
def in_transaction():
    return [has_timeout()]


@task
async def in_event_loop():
    return [await sync_to_async(has_timeout)()]


@task(pool="process")
def in_child():
    return [has_timeout(), has_timeout_in_a_thread()]


@pytest.mark.parametrize("options", [{}, {"pool": {"min_size": 1, "max_size": 8}}], ids=["unpooled", "pooled"])
def test_every_kind_of_job_has_the_timeouts(runworker, options):
    runworker(database_more={"OPTIONS": options})
    jobs = {each.name: each.enqueue() for each in (in_thread, in_transaction, in_event_loop, in_child)}
    results = {name: json.loads(archived(finished(job).id)["result"]) for name, job in jobs.items()}
    assert [name for name, found in results.items() if not all(found)] == []


@task
def streams_rows():
    with connection.cursor() as cursor:
        rows = list(cursor.stream("SELECT 7"))
    return [rows, has_timeout()]


def test_only_a_job_that_streams_rows_loses_the_timeout(runworker):
    runworker("--threads=1")
    results = [json.loads(archived(finished(each.enqueue()).id)["result"]) for each in (streams_rows, in_transaction)]
    assert results == [[[[7]], False], [True]]
