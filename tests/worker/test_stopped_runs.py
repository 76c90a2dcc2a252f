"""When the worker stops one run, that run's programs and statement end before its outcome is reported."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace

import pytest
from asgiref.sync import SyncToAsync, sync_to_async
from django.db import connections, transaction

from django_pgbus import task
from django_pgbus.models import EntryException
from django_pgbus.runtime.execution import programs, scope
from django_pgbus.runtime.execution.executor import Executor, Requeued, Superseded
from django_pgbus.runtime.execution.timeouts import TimeoutWatch
from django_pgbus.storage.jobs.outcomes import Cancelled
from django_pgbus.storage.postgres import cancelling
from django_pgbus.streams import logs
from django_pgbus.worker.pools.queue_group import QueueGroup
from tests.support.queueing import COMMITTED
from tests.support.ranges import a_group, a_stream, empty_registries
from tests.support.running import a_plan, a_worker
from tests.support.sessions import execute
from tests.support.waiting import TIMEOUT_SECONDS, until
from tests.worker.coroutines import CoroutineDeliveryFactory

pytestmark = [
    COMMITTED,
    pytest.mark.skipif(not Path("/proc/self/stat").exists(), reason="reads /proc"),
]

PF_EXITING = 0x4

here = SimpleNamespace(folder=None)


@pytest.fixture(autouse=True)
def _folder(tmp_path, monkeypatch):
    here.folder = tmp_path
    monkeypatch.setattr(programs, "SIGTERM_TO_SIGKILL_SECONDS", 0.1)
    yield
    for name in ("stopped", "other"):
        end(name)
    SyncToAsync.single_thread_executor.submit(connections.close_all).result(TIMEOUT_SECONDS)


def script(name):
    """Return a script with a child that ignores SIGTERM."""
    return f"(trap '' TERM; exec sleep 60) & echo $! >> {here.folder / name}; wait"


def statement(name):
    return f"SELECT pg_sleep(60) AS {name}"


def is_alive(pid):
    """Read the kernel's flags, because a process's command line is also empty for a moment during exec."""
    try:
        flags = int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[6])
    except OSError:
        return False
    return not flags & PF_EXITING


def programs_of(name):
    path = here.folder / name
    return [int(pid) for pid in path.read_text().split() if is_alive(pid)] if path.exists() else []


def statements_of(name):
    active = "SELECT pid FROM pg_stat_activity WHERE state = 'active' AND query = %s AND datname = current_database()"
    return [pid for (pid,) in execute(active, [statement(name)])]


def running(name):
    return programs_of(name) + statements_of(name)


def end(name):
    for pid in programs_of(name):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    for pid in statements_of(name):
        execute("SELECT pg_cancel_backend(%s)", [pid])


def program(name):
    subprocess.run(["/bin/sh", "-c", script(name)], check=False)


def orphan(name):
    subprocess.run(["/bin/sh", "-c", script(name).removesuffix("; wait")], capture_output=True, check=False)


def system(name):
    os.system(script(name))


def query(name):
    execute(statement(name))


def query_in_a_transaction(name):
    with transaction.atomic():
        query(name)


def programs_in_an_executor(name):
    with ThreadPoolExecutor(1) as executor:
        for _ in range(3):
            executor.submit(program, name)


def query_in_a_thread(name):
    def work():
        with contextlib.suppress(Exception):
            query(name)

    thread = threading.Thread(target=work)
    thread.start()
    thread.join()


async def async_program(name):
    process = await asyncio.create_subprocess_shell(script(name))
    try:
        await process.wait()
    finally:
        await process.wait()


async def aquery(name):
    await sync_to_async(query)(name)


async def aquery_before_any_timeout(name):
    """Block the event loop until the statement has begun, because connecting can take longer than a short timeout."""
    connected, ended = threading.Event(), threading.Event()

    def work():
        try:
            execute("SELECT 1")
            connected.set()
            query(name)
        finally:
            ended.set()  # Otherwise an error would look like a statement that was not cancelled.

    async def block_the_loop():
        until(lambda: ended.is_set() or (connected.is_set() and scope.current().statements))

    blocking = asyncio.create_task(block_the_loop())
    await sync_to_async(work)()
    await blocking


async def aquery_in_a_thread(name):
    await asyncio.to_thread(query, name)


async def async_programs_in_a_thread(name):
    await asyncio.to_thread(lambda: [program(name) for _ in range(3)])


@task(timeout=600)
def starts(what, name):
    globals()[what](name)


@task
def starts_without_a_timeout(what, name):
    globals()[what](name)


@task
async def astarts(what, name):
    await globals()[what](name)


@task(timeout=0.3)
async def astarts_briefly(what, name):
    await globals()[what](name)


@task(timeout=600)
def cleans_up(what, name):
    try:
        query(name)
    finally:
        subprocess.run(["/bin/sh", "-c", f"sleep 0.2; touch {here.folder / 'cleaned'}"], check=True)


@pytest.fixture
def worker():
    """Yield a queue group that records, with each outcome, what its job still had running."""
    watch, ended, names = TimeoutWatch(), {}, {}

    def report(outcome):
        name = names[outcome.delivery]
        ended[name] = outcome, observer.submit(running, name).result(TIMEOUT_SECONDS)

    def start(function, what, name):
        job = CoroutineDeliveryFactory()
        job.task, job.payload = function.module_path, f'{{"args": ["{what}", "{name}"], "kwargs": {{}}}}'
        names[job] = name
        group.put([job])
        return job

    executor = Executor(worker="w", watch=watch)
    group = QueueGroup(a_plan(threads=2).queue_groups[0], executor, report, lambda job: None, lambda: None, "test")
    with ThreadPoolExecutor(1) as observer:
        observer.submit(connections.close_all).result(TIMEOUT_SECONDS)
        yield SimpleNamespace(start=start, watch=watch, ended=ended, coroutines=group.coroutines)
        until(lambda: [end(name) for name in names.values()] and group.empty)
        observer.submit(connections.close_all).result(TIMEOUT_SECONDS)
    if loop := group.coroutines._loop:
        until(lambda: not asyncio.all_tasks(loop))
        group.coroutines.stop()
        until(lambda: not loop.is_running())
        loop.close()


def outcome_of_stopped(worker):
    until(lambda: "stopped" in worker.ended)
    outcome, left = worker.ended["stopped"]
    assert left == []
    return outcome


@pytest.mark.parametrize(
    "what",
    ["program", "orphan", "system", "programs_in_an_executor", "query", "query_in_a_transaction", "query_in_a_thread"],
)
def test_programs_and_statement_end_for_a_sync_run_that_lost_its_lease(worker, what):
    job = worker.start(starts, what, "stopped")
    worker.start(starts, what, "other")
    until(lambda: running("stopped") and running("other"))
    others = running("other")
    job.superseded = True
    worker.watch.interrupt(time.monotonic())
    assert type(outcome_of_stopped(worker)) is Superseded
    assert running("other") == others


@pytest.mark.parametrize("what", ["program", "system", "query_in_a_transaction", "query_in_a_thread"])
def test_programs_and_statement_end_for_a_sync_run_cancelled_by_force(worker, what):
    job = worker.start(starts_without_a_timeout, what, "stopped")
    worker.start(starts_without_a_timeout, what, "other")
    until(lambda: running("stopped") and running("other"))
    others = running("other")
    job.discard = job.interrupt = True
    worker.watch.force(job)
    assert type(outcome_of_stopped(worker)) is Cancelled
    assert running("other") == others


def test_the_clean_up_of_a_run_that_timed_out_is_left_to_finish(worker):
    worker.start(cleans_up, "", "stopped")
    until(lambda: running("stopped"))
    worker.watch.interrupt(worker.watch.next_deadline())
    assert "TaskTimeout" in outcome_of_stopped(worker).error
    assert (here.folder / "cleaned").exists()


def test_a_statement_is_cancelled_although_libpq_reports_it_late(worker, monkeypatch):
    """libpq marks a session as busy only after it has sent the statement."""
    job = worker.start(astarts, "aquery", "stopped")
    until(lambda: running("stopped"))
    is_running, answers = cancelling.is_running, [False]
    monkeypatch.setattr(cancelling, "is_running", lambda session: answers.pop() if answers else is_running(session))
    job.hand_back = True
    worker.coroutines.cancel(job)
    assert type(outcome_of_stopped(worker)) is Requeued


def test_a_statement_is_cancelled_although_the_process_was_suspended_while_it_was_sent(worker, monkeypatch):
    job = worker.start(astarts, "aquery", "stopped")
    until(lambda: running("stopped"))
    is_running, suspensions = cancelling.is_running, []

    def is_running_after_a_suspension(session):
        if suspensions:
            return is_running(session)
        suspensions.append(60)
        return False

    clock = SimpleNamespace(monotonic=lambda: time.monotonic() + sum(suspensions), sleep=time.sleep)
    monkeypatch.setattr(scope, "time", clock)
    monkeypatch.setattr(cancelling, "is_running", is_running_after_a_suspension)
    job.hand_back = True
    worker.coroutines.cancel(job)
    assert type(outcome_of_stopped(worker)) is Requeued


@pytest.mark.parametrize("what", ["async_program", "async_programs_in_a_thread", "aquery", "aquery_in_a_thread"])
def test_programs_and_statement_end_for_a_cancelled_async_run(worker, what):
    job = worker.start(astarts, what, "stopped")
    worker.start(astarts, "async_program", "other")
    until(lambda: running("stopped") and running("other"))
    job.hand_back = True
    worker.coroutines.cancel(job)
    assert type(outcome_of_stopped(worker)) is Requeued
    assert running("other")


def test_programs_and_statement_end_for_an_async_run_that_times_out(worker):
    worker.start(astarts_briefly, "aquery_before_any_timeout", "stopped")
    assert "TaskTimeout" in outcome_of_stopped(worker).error


def test_an_async_run_that_waits_behind_the_statement_of_another_does_not_cancel_it(worker):
    worker.start(astarts, "aquery", "other")
    until(lambda: running("other"))
    job = worker.start(astarts, "aquery", "stopped")
    until(lambda: SyncToAsync.single_thread_executor._work_queue.qsize())
    job.hand_back = True
    worker.coroutines.cancel(job)
    assert type(outcome_of_stopped(worker)) is Requeued
    assert running("other")


def handles(entry):
    program("stopped")


async def handles_async(entry):
    await aquery_before_any_timeout("stopped")


@pytest.mark.parametrize("handler", [handles, handles_async])
def test_programs_and_statement_end_for_a_stream_handler_that_times_out(handler):
    with empty_registries():
        logs.forget()
        a_stream(entries=1)
        a_group(handler, timeout=0.3, max_attempts=1)
        with a_worker(streams=("*",), poll=0.05):
            until(lambda: EntryException.objects.filter(status="dead").exists())
            assert running("stopped") == []
        logs.forget()


def test_the_statement_of_an_async_stream_handler_ends_although_its_start_was_slow(monkeypatch):
    """The handler's deadline must not come before that of its statements."""
    stoppable = scope.stoppable

    def slow_stoppable(seconds):
        time.sleep(0.25)
        return stoppable(seconds)

    monkeypatch.setattr(scope, "stoppable", slow_stoppable)
    test_programs_and_statement_end_for_a_stream_handler_that_times_out(handles_async)


def test_programs_are_found_without_proc(monkeypatch, tmp_path):
    if not Path("/bin/ps").exists():
        pytest.skip("needs ps")
    monkeypatch.setattr(programs, "PROC", tmp_path / "missing")
    with subprocess.Popen(["/bin/sh", "-c", script("stopped")]) as shell:
        until(lambda: running("stopped"))
        programs.end({shell.pid: time.monotonic()}, [])
    assert running("stopped") == []
