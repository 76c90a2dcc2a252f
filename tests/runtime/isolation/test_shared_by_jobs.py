"""What jobs share does not belong to the job that happened to start it."""

from __future__ import annotations

import asyncio
import contextlib
import multiprocessing
import os
import runpy
import subprocess
import sys
import threading
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from contextvars import Context, ContextVar

import pytest
from django.db import connection, connections

from django_pgbus.runtime.execution.scope import Scope, thread_state
from django_pgbus.runtime.isolation import helper_threads, interception
from django_pgbus.storage.postgres import cleanup
from django_pgbus.storage.queues.message import current_job
from tests.support.factories import DeliveryFactory
from tests.support.queueing import COMMITTED
from tests.support.sessions import close_connections, execute
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = [COMMITTED, pytest.mark.needs_session("a transaction pooler keeps no session state")]


@contextlib.contextmanager
def a_job():
    interception.install()
    scope = thread_state.scope = Scope(threading.current_thread())
    try:
        yield scope
    finally:
        thread_state.scope = None
        scope.finish()
        helper_threads.release(scope)
        helper_threads.sweep(idle=False)


@pytest.fixture
def executor():
    with ThreadPoolExecutor(1) as executor:
        yield executor
        executor.submit(close_connections).result(TIMEOUT_SECONDS)


@pytest.mark.parametrize("daemon", [True, None])
def test_a_background_loop_keeps_its_session_between_calls(executor, daemon):
    async def select_and_look():
        await loop.run_in_executor(executor, execute, "SET search_path TO acme")
        return await loop.run_in_executor(executor, execute, "SELECT current_setting('search_path')")

    loop = asyncio.new_event_loop()
    with a_job():
        thread = threading.Thread(target=loop.run_forever, daemon=daemon)
        thread.start()
    try:
        with a_job():
            assert asyncio.run_coroutine_threadsafe(select_and_look(), loop).result(TIMEOUT_SECONDS) == [("acme",)]
    finally:
        loop.call_soon_threadsafe(loop.stop)
        thread.join(TIMEOUT_SECONDS)
        loop.close()


def test_a_stopped_job_leaves_a_shared_process_pool_alone():
    with ProcessPoolExecutor(1, mp_context=multiprocessing.get_context("spawn")) as pool:
        with a_job() as scope:
            pid = pool.submit(os.getpid).result(TIMEOUT_SECONDS)
            scope.stop()
        assert pool.submit(os.getpid).result(TIMEOUT_SECONDS) == pid


def test_a_process_pool_of_a_module_that_the_job_imported_is_shared(tmp_path):
    module = tmp_path / "pools.py"
    module.write_text("pool = Executor(1, mp_context=context)")
    with a_job() as scope:
        names = {"Executor": ProcessPoolExecutor, "context": multiprocessing.get_context("spawn")}
        pool = runpy.run_path(str(module), names)["pool"]
        pid = pool.submit(os.getpid).result(TIMEOUT_SECONDS)
        scope.stop()
    with pool:
        assert pool.submit(os.getpid).result(TIMEOUT_SECONDS) == pid


@pytest.mark.parametrize("by_attribute", [False, True])
def test_a_stopped_job_leaves_the_statement_of_a_daemon_thread_alone(by_attribute):
    def work():
        with contextlib.closing(connection):
            rows.extend(execute("SELECT 1 FROM pg_advisory_xact_lock(4712)"))

    rows = []
    execute("SELECT pg_advisory_lock(4712)")
    try:
        with a_job() as scope:
            thread = threading.Thread(target=work, daemon=None if by_attribute else True)
            if by_attribute:
                thread.daemon = True
            thread.start()
            until(lambda: execute("SELECT 1 FROM pg_locks WHERE objid = 4712 AND NOT granted"))
            scope.stop()
    finally:
        execute("SELECT pg_advisory_unlock(4712)")
    thread.join(TIMEOUT_SECONDS)
    assert rows == [(1,)]


@pytest.mark.parametrize("as_bytes", [False, True])
def test_a_program_gets_its_environment(monkeypatch, as_bytes):
    monkeypatch.setenv("COLOUR", "red")
    os.putenv("COLOUR", "blue")
    with a_job():
        output = subprocess.check_output(["/bin/sh", "-c", "echo $COLOUR"], env=os.environb if as_bytes else None)
    assert output == (b"red\n" if as_bytes else b"blue\n")


CHANGING_ENVIRONMENT = """
import os, sys
from django_pgbus.runtime.execution import programs

removed, kept = [f"REMOVED_{n}" for n in range(50)], [f"KEPT_{n}" for n in range(50)]
os.environ.update(dict.fromkeys(removed + kept, "1"))

def remove_one(frame, event, arg):
    if removed and frame.f_locals.get("entry") == b"KEPT_0=1":
        os.unsetenv(removed.pop())
    return remove_one

sys.settrace(remove_one)
environment = programs.marked_environment(None, "mark")
sys.settrace(None)
assert set(kept) <= set(environment)
"""


def test_a_program_gets_a_whole_environment_while_another_thread_changes_it():
    """A thread switch is possible wherever Python code runs. The trace function acts as the other thread there."""
    # Use a new process, because tracing can hang Python 3.11 after other tests have interrupted threads.
    subprocess.run([sys.executable, "-c", CHANGING_ENVIRONMENT], check=True, timeout=TIMEOUT_SECONDS)


def test_a_streamed_statement_counts_as_a_change(executor):
    def stream():
        connection.ensure_connection()
        list(connection.connection.cursor().stream("SELECT set_config('app.tenant', 'acme', false)"))
        return cleanup.is_changed(connections["default"])

    with a_job():
        assert executor.submit(stream).result(TIMEOUT_SECONDS)


def test_a_session_that_was_opened_outside_a_job_is_reset(executor):
    look = "SELECT current_setting('search_path')"
    before = executor.submit(execute, look).result(TIMEOUT_SECONDS)
    with a_job():
        executor.submit(execute, "SET search_path TO acme").result(TIMEOUT_SECONDS)
    assert executor.submit(execute, look).result(TIMEOUT_SECONDS) == before


def test_a_shared_executor_does_not_keep_the_context_of_its_first_job(executor):
    """On free-threaded Python, a new thread copies the context of its starter."""
    customer = ContextVar("customer", default=None)

    def first_job():
        current_job.set(DeliveryFactory())
        customer.set("acme")
        executor.submit(int).result(TIMEOUT_SECONDS)

    with a_job():
        Context().run(first_job)
    with a_job():
        assert executor.submit(customer.get).result(TIMEOUT_SECONDS) is None
