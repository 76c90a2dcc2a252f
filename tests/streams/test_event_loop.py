"""Async stream handlers share one event loop with each other and with async jobs."""

from __future__ import annotations

import asyncio
import inspect
import sys
import threading
from dataclasses import replace
from functools import wraps

import pytest
from asgiref.sync import sync_to_async
from django.contrib.auth.models import Group
from django.db import connection, transaction

from django_pgbus import task
from django_pgbus.testing import consume_stream
from tests.support.consumer_groups import ALL_STREAMS, COMMITTED_WITH_AUTH, effects, failed, run_consumer_groups
from tests.support.ranges import a_group, a_stream
from tests.support.running import ThreadedWorker, a_plan, run_burst
from tests.support.waiting import TIMEOUT_SECONDS

pytestmark = [pytest.mark.usefixtures("_only_declared_groups"), *COMMITTED_WITH_AUTH]

seen = []
meeting = threading.Barrier(3)


@pytest.fixture(autouse=True)
def _fresh():
    seen.clear()
    meeting.reset()


def plain(function):
    return wraps(function)(lambda entry: function(entry))


async def notes_loop(entry):
    seen.append(asyncio.get_running_loop())


@plain
async def decorated(entry):
    await notes_loop(entry)


@task
async def job_notes_loop():
    await notes_loop(None)


def follow_only_streams():
    ThreadedWorker(replace(a_plan(burst=True, **ALL_STREAMS), queue_groups=())).join()


@pytest.mark.parametrize("handler", [notes_loop, decorated], ids=["async", "decorated"])
@pytest.mark.parametrize(
    "run", [follow_only_streams, lambda: consume_stream("ledger")], ids=["stream-only worker", "inline"]
)
def test_all_calls_of_all_groups_use_one_loop(run, handler):
    a_stream(entries=2)
    a_group(handler)
    a_group(handler, group="other")
    run()
    assert seen == [seen[0]] * 4


@pytest.mark.parametrize("queues", ["*", "default; other"])
def test_handlers_use_the_loop_of_the_first_queue_group(queues):
    a_stream(entries=2)
    a_group(notes_loop)
    job_notes_loop.enqueue()
    run_burst(queues=queues, **ALL_STREAMS)
    assert seen == [seen[0]] * 3


async def meets(entry):
    seen.append(await sync_to_async(meeting.wait)(TIMEOUT_SECONDS))


@task
async def job_meets():
    await meets(None)


def test_sync_calls_wait_for_no_other_group_or_job():
    a_stream(entries=1)
    a_group(meets)
    a_group(meets, group="other")
    job_meets.enqueue()
    run_burst(**ALL_STREAMS)
    assert sorted(seen) == [0, 1, 2]


def test_no_coroutine_is_left_unawaited_if_a_tracer_wraps_them(monkeypatch):
    coroutines = []
    create_task = asyncio.create_task

    async def traced(coroutine):
        return await coroutine

    def create_traced_task(coroutine):
        coroutines.append(coroutine)
        return create_task(traced(coroutine))

    monkeypatch.setattr(asyncio, "create_task", create_traced_task)
    a_stream(entries=2)
    a_group(notes_loop)
    run_consumer_groups()
    assert {inspect.getcoroutinestate(one) for one in coroutines} == {inspect.CORO_CLOSED}


async def exits():
    sys.exit()


async def exits_in_a_task(entry):
    await notes_loop(entry)
    if entry.position == 1:
        await asyncio.create_task(exits())


def test_the_loop_survives_an_exit_in_a_task_of_the_handler():
    a_stream(entries=2)
    a_group(exits_in_a_task, max_attempts=1)
    run_consumer_groups()
    assert seen == [seen[0]] * 2
    assert [(one.position, one.exception) for one in failed()] == [(1, "builtins.SystemExit")]


@sync_to_async
def sleep_in_database():
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_sleep(%s)", [TIMEOUT_SECONDS / 2])
    seen.append("went on")


async def queries_slowly(entry):
    await sleep_in_database()


def test_a_timeout_cancels_the_statement_of_the_handler():
    a_stream(entries=1)
    a_group(queries_slowly, timeout=0.5, max_attempts=1)
    run_consumer_groups()
    assert (seen, [one.exception for one in failed()]) == ([], ["django_pgbus.exceptions.TaskTimeout"])


async def writes(entry):
    await Group.objects.acreate(name=str(entry.position))


def test_consume_stream_writes_in_the_transaction_of_the_test():
    a_stream(entries=2)
    a_group(writes)
    with transaction.atomic():
        consume_stream("ledger")
        assert Group.objects.count() == 2
        transaction.set_rollback(True)
    assert effects() == []
