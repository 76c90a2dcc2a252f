"""A child of the process pool does without Django's connection pool, and its jobs lose nothing by that."""

from __future__ import annotations

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from django.db import OperationalError, connection, connections
from django.db.backends.signals import connection_created

from django_pgbus import task
from django_pgbus.runtime.execution import shortages
from tests.processes.support.harness import archived, finished
from tests.real_site.harness import limited_role

pytestmark = [
    pytest.mark.processes,
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"]),
    pytest.mark.needs_session("the tests compare the sessions of jobs"),
]

executor = ThreadPoolExecutor(1)


def value(expression):
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT {expression}")
        return cursor.fetchone()[0]


@task(pool="process")
def refusal(login):
    limited = connections.create_connection("default")
    limited.settings_dict = limited.settings_dict | login
    with shortages.waiting_at_most(0), pytest.raises(OperationalError) as caught:
        limited.ensure_connection()
    return str(caught.value)


@task(pool="process")
def session(statement=None):
    found = {"pid": value("pg_backend_pid()"), "work_mem": value("current_setting('work_mem')")}
    if statement:
        connection.cursor().execute(statement)
    return found


@task(pool="process")
def as_customer(name):
    def select_customer(connection, **kwargs):
        connection.cursor().execute(f"SET app.customer = '{name}'")

    connection_created.connect(select_customer)
    try:
        customer = "current_setting('app.customer')"
        return [value("pg_backend_pid()"), value(customer), executor.submit(value, customer).result()]
    finally:
        connection_created.disconnect(select_customer)


@task(pool="thread")
def has_pool_in_thread():
    return connection.pool is not None


@pytest.fixture
def start(runworker):
    pytest.importorskip("psycopg_pool")
    pooled = {"CONN_MAX_AGE": 0, "OPTIONS": {"pool": {"min_size": 1, "max_size": 2, "timeout": 5}}}
    return lambda idle_timeout=600: runworker(
        "--pool=process", "--threads=1", database_more=pooled, pgbus={"IDLE_CONNECTION_TIMEOUT": idle_timeout}
    )


def result(job):
    return json.loads(archived(finished(job).id)["result"])


def test_a_child_hears_the_refusal_of_the_server_and_threads_keep_the_pool(start):
    start()
    with limited_role(0) as login:
        assert "too many connections for role" in result(refusal.enqueue(login))
    assert result(has_pool_in_thread.enqueue())


@pytest.mark.parametrize("idle_timeout", [600, 0])
def test_jobs_reuse_a_session_until_one_changes_it(start, idle_timeout):
    start(idle_timeout)
    first = result(session.enqueue())
    assert result(session.enqueue("SET work_mem = '77MB'")) == first
    assert result(session.enqueue())["work_mem"] == first["work_mem"]


def test_a_receiver_prepares_the_session_for_each_job_as_with_the_pool(start):
    names = ["acme", "globex", "initech"]
    jobs = [as_customer.enqueue(name) for name in names]
    start()
    results = [result(job) for job in jobs]
    assert [customers for _, *customers in results] == [[name, name] for name in names]
    assert len({pid for pid, *_ in results}) == 1
