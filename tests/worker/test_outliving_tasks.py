"""An asyncio task that outlives a job, such as the reader of a shared client, may or may not be the job's."""

from __future__ import annotations

import asyncio
import contextlib
import queue
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from asgiref.sync import SyncToAsync, async_to_sync, sync_to_async
from django.db import connection

from django_pgbus import signals, task
from django_pgbus.runtime.execution import scope, thread_calls, timeouts
from django_pgbus.runtime.isolation import interception
from django_pgbus.storage.jobs.constraints import Constraints
from django_pgbus.storage.jobs.outcomes import Success
from tests.support.queueing import COMMITTED
from tests.support.waiting import TIMEOUT_SECONDS, until
from tests.worker.coroutines import CoroutineDeliveryFactory

SHORT_SECONDS = 0.1
LONG_SECONDS = 1000.0


def query(number):
    with contextlib.closing(connection), connection.cursor() as cursor:
        cursor.execute("SELECT %s::int", [number])
        return cursor.fetchone()[0]


class Client:
    """Reads messages in a task that its first user starts, and makes a query for each."""

    def __init__(self):
        self.messages = queue.SimpleQueue()
        self.is_reading = threading.Event()
        self.executor = ThreadPoolExecutor(1)
        self.received = []
        self.reader = None
        self.way = "to_thread"

    def receive(self):
        self.is_reading.set()
        if (message := self.messages.get(timeout=TIMEOUT_SECONDS)) is None:
            return None
        return message if message == "no query" else query(message)

    def call(self):
        if self.way == "to_thread":
            return asyncio.to_thread(self.receive)
        if self.way == "executor":
            return asyncio.get_running_loop().run_in_executor(self.executor, self.receive)
        return sync_to_async(self.receive, thread_sensitive=False, executor=self.executor)()

    async def read(self):
        while (message := await self.call()) is not None:
            self.received.append(message)

    async def connect(self):
        self.reader = asyncio.create_task(self.read())
        await self.reading()

    async def reading(self):
        """Block the loop until the call has begun, so that no timeout comes earlier."""
        asyncio.get_running_loop().call_soon(self.is_reading.wait, TIMEOUT_SECONDS)
        await asyncio.sleep(0)


client = Client()


@pytest.fixture(autouse=True)
def _client(pool, monkeypatch):
    # No exit follows `stop_waiting()` here, so nothing would close the connection of a thread for the rest of the run.
    monkeypatch.setattr(thread_calls, "ThreadSensitiveContext", contextlib.nullcontext)
    client.__init__()
    yield
    client.messages.put(None)
    client.executor.shutdown()


@pytest.fixture
def reported():
    calls = []

    def receiver(call, **kwargs):
        calls.append(call)

    signals.call_outlived_job.connect(receiver)
    yield calls
    signals.call_outlived_job.disconnect(receiver)


def a_job(*, holds_key=True):
    job = CoroutineDeliveryFactory()
    job.constraints = Constraints(idempotent=holds_key).text()
    job.lease = SHORT_SECONDS
    return job


def started(pool, function, *, holds_key=True, lease=SHORT_SECONDS):
    job = CoroutineDeliveryFactory()
    job.task = function.module_path
    prepared = pool.executor.prepare(job)
    job.constraints = Constraints(idempotent=holds_key).text()
    job.lease = lease
    job.confirmed_at = time.monotonic() + LONG_SECONDS  # No heartbeat renews the lease.
    pool.put(job, prepared)
    return job


def let_pass(pool, seconds):
    asyncio.run_coroutine_threadsafe(asyncio.sleep(seconds), pool.event_loop.start()).result(TIMEOUT_SECONDS)


@task
async def returns(number):
    await client.connect()


@task
async def raises(number):
    await client.connect()
    raise ValueError


@task(timeout=SHORT_SECONDS)
async def times_out(number):
    await client.connect()
    await asyncio.Event().wait()


@task
async def is_cancelled(number):
    await client.connect()
    await asyncio.Event().wait()


def fail_beside_reader(pool, function, way, holds_key):
    client.way = way
    job = started(pool, function, holds_key=holds_key)
    assert client.is_reading.wait(TIMEOUT_SECONDS)
    if function is is_cancelled:
        job.hand_back = True
        pool.cancel(job)
    until(lambda: job in thread_calls.overdue_runs())
    return job


WAYS = pytest.mark.parametrize(
    ("way", "holds_key"), [("to_thread", True), ("executor", True), ("sync_to_async", True), ("executor", False)]
)


@COMMITTED
@WAYS
def test_a_returned_run_ends_beside_a_reader_which_goes_on(pool, outcomes, reported, way, holds_key):
    client.way = way
    started(pool, returns, holds_key=holds_key)
    until(lambda: outcomes, seconds=TIMEOUT_SECONDS / 2)
    assert type(outcomes[0]) is Success
    assert reported == ["Client.receive() from Client.read()"]

    client.messages.put("no query")  # for the call that began before the run ended
    client.messages.put(2)
    until(lambda: len(client.received) == 2 or client.reader.done())
    assert client.received == ["no query", 2]


@COMMITTED
@WAYS
@pytest.mark.parametrize("function", [raises, times_out, is_cancelled], ids=lambda function: function.name)
def test_a_failed_run_waits_for_a_reader_until_the_exit_and_then_aborts_its_call(
    pool,
    outcomes,
    reported,
    function,
    way,
    holds_key,
):
    job = fail_beside_reader(pool, function, way, holds_key)
    assert outcomes == []

    thread_calls.stop_waiting(job)  # as the worker does just before it exits
    until(lambda: outcomes)
    assert type(outcomes[0]) is not Success
    assert reported == ["Client.receive() from Client.read()"]

    client.messages.put("no query")
    until(client.reader.done)
    assert isinstance(client.reader.exception(), timeouts.Aborted)
    assert client.received == []


@COMMITTED
@WAYS
@pytest.mark.parametrize("function", [raises, times_out, is_cancelled], ids=lambda function: function.name)
def test_the_later_calls_of_a_failed_runs_reader_are_not_refused(pool, outcomes, function, way, holds_key):
    fail_beside_reader(pool, function, way, holds_key)
    client.messages.put("no query")  # for the call that began before the run ended
    client.messages.put(2)
    until(lambda: len(client.received) == 2 or client.reader.done())
    assert client.received == ["no query", 2]


@COMMITTED
@WAYS
@pytest.mark.parametrize("function", [raises, times_out, is_cancelled], ids=lambda function: function.name)
def test_a_failed_run_ends_beside_a_reader_whose_calls_end(
    pool,
    outcomes,
    reported,
    monkeypatch,
    function,
    way,
    holds_key,
):
    monkeypatch.setattr(thread_calls, "LEASES_AFTER_FAILURE", SHORT_SECONDS / LONG_SECONDS)
    client.way = way
    job = started(pool, function, holds_key=holds_key, lease=LONG_SECONDS)
    assert client.is_reading.wait(TIMEOUT_SECONDS)
    if function is is_cancelled:
        job.hand_back = True
        pool.cancel(job)
    until(lambda: job in thread_calls._waiting_runs)
    let_pass(pool, SHORT_SECONDS * 3)
    assert outcomes == []

    client.messages.put("no query")
    until(lambda: outcomes, seconds=TIMEOUT_SECONDS / 2)
    assert reported == (["Client.receive() from Client.read()"] if holds_key else [])
    client.messages.put(2)
    until(lambda: len(client.received) == 2 or client.reader.done())
    assert client.received == ["no query", 2]


@task(timeout=SHORT_SECONDS * 3)
async def leaves_a_queued_call(number):
    async def write():
        call = asyncio.to_thread if client.way == "to_thread" else lambda *call: sync_to_async(call[0])(*call[1:])
        client.received.append(await call(query, 1))

    client.reader = asyncio.create_task(write())
    await asyncio.sleep(0)
    client.is_reading.set()
    if client.ending == "failure":
        raise ValueError
    if client.ending != "return":
        await asyncio.Event().wait()


@COMMITTED
@pytest.mark.parametrize("holds_key", [True, False])
@pytest.mark.parametrize("way", ["to_thread", "sync_to_async"])
@pytest.mark.parametrize("ending", ["return", "failure", "timeout", "cancel"])
def test_a_live_tasks_queued_call_runs_in_this_process(pool, outcomes, monkeypatch, ending, way, holds_key):
    monkeypatch.setattr(timeouts, "HARD_MARGIN_SECONDS", SHORT_SECONDS * 5)
    client.way, client.ending = way, ending
    pool.event_loop.start().set_default_executor(client.executor)
    is_thread_free = threading.Event()
    executor = client.executor if way == "to_thread" else SyncToAsync.single_thread_executor
    executor.submit(is_thread_free.wait, TIMEOUT_SECONDS)
    try:
        job = started(pool, leaves_a_queued_call, holds_key=holds_key)
        assert client.is_reading.wait(TIMEOUT_SECONDS)
        if ending == "cancel":
            job.hand_back = True
            pool.cancel(job)
        let_pass(pool, SHORT_SECONDS * 10)
        assert (thread_calls.overdue_runs(), pool.executor._watch.stuck()) == ([], {})
        if holds_key and way == "sync_to_async":
            assert outcomes == []
    finally:
        is_thread_free.set()
    until(lambda: outcomes and client.reader.done())
    assert client.received == [1]


def test_a_timeout_does_not_make_a_call_hang_that_is_shorter_than_a_lease(pool, monkeypatch):
    monkeypatch.setattr(timeouts, "HARD_MARGIN_SECONDS", SHORT_SECONDS * 3)
    job = started(pool, times_out, lease=LONG_SECONDS)
    until(lambda: job in thread_calls._waiting_runs)
    let_pass(pool, SHORT_SECONDS * 6)
    assert thread_calls.overdue_runs() == []


@task
async def gathers(number):
    are_submitted = threading.Event()

    def stop_the_job():
        are_submitted.wait(TIMEOUT_SECONDS)
        scope.current().stop()
        client.is_reading.set()

    calls = asyncio.gather(asyncio.to_thread(stop_the_job), asyncio.to_thread(client.received.append, "second"))
    await asyncio.sleep(0)
    are_submitted.set()
    client.is_reading.wait(TIMEOUT_SECONDS)
    time.sleep(SHORT_SECONDS)  # noqa: ASYNC251  (The thread reaches the second call while the loop is busy.)
    calls.cancel()
    await calls


def test_a_queued_call_is_dropped_although_the_cancellation_reaches_its_task_late(pool, outcomes):
    pool.event_loop.start().set_default_executor(client.executor)
    started(pool, gathers)
    until(lambda: outcomes)
    client.executor.submit(int).result(TIMEOUT_SECONDS)
    assert client.received == []


@task(timeout=SHORT_SECONDS)
async def returns_in_time(number):
    await client.connect()


def test_the_reader_of_a_returned_run_holds_the_key_but_does_not_get_the_process_replaced(pool, outcomes, reported):
    started(pool, returns_in_time, lease=LONG_SECONDS)
    assert client.is_reading.wait(TIMEOUT_SECONDS)
    watch = pool.executor._watch
    until(lambda: watch.next_deadline() > time.monotonic() + timeouts.HARD_MARGIN_SECONDS * 2)
    assert outcomes == []
    client.messages.put(None)
    until(lambda: outcomes)
    assert reported == []


@COMMITTED
@pytest.mark.parametrize(("way", "holds_key"), [("to_thread", True), ("sync_to_async", True), ("sync_to_async", False)])
def test_a_timeout_stops_the_earlier_call_of_a_child_at_its_next_query(pool, outcomes, reported, way, holds_key):
    client.way = way
    job = started(pool, times_out, holds_key=holds_key, lease=LONG_SECONDS)
    assert client.is_reading.wait(TIMEOUT_SECONDS)
    until(lambda: job in thread_calls._waiting_runs)
    let_pass(pool, SHORT_SECONDS)
    client.messages.put(1)
    until(lambda: outcomes or client.received)
    client.messages.put(None)
    assert (client.received, reported) == ([], [])
    assert client.reader.cancelled() or client.reader.exception()


@task(timeout=SHORT_SECONDS * 2)
async def leaves_a_child_between_calls(number):
    async def child():
        await asyncio.to_thread(int)
        has_called.set()
        await client.go_on.wait()
        client.received.append(await asyncio.to_thread(query, 1))

    has_called, client.go_on = asyncio.Event(), asyncio.Event()
    client.reader = asyncio.create_task(child())
    await has_called.wait()
    client.is_reading.set()
    if client.ending == "failure":
        raise ValueError
    if client.ending == "timeout":
        await asyncio.Event().wait()


def let_the_child_end(pool):
    pool.event_loop.start().call_soon_threadsafe(client.go_on.set)
    until(client.reader.done)


@COMMITTED
@pytest.mark.parametrize("ending", ["failure", "timeout"])
def test_a_failed_run_keeps_its_key_while_a_child_is_between_calls(pool, outcomes, reported, ending):
    client.ending = ending
    started(pool, leaves_a_child_between_calls, lease=LONG_SECONDS)
    assert client.is_reading.wait(TIMEOUT_SECONDS)
    let_pass(pool, SHORT_SECONDS * 4)
    before = list(outcomes)
    let_the_child_end(pool)
    until(lambda: outcomes)
    assert (before, client.received, reported) == ([], [1], [])


@COMMITTED
@pytest.mark.parametrize(
    ("ending", "lease", "idle_seconds", "warnings"),
    [
        ("failure", SHORT_SECONDS, SHORT_SECONDS * 10, 1),  # An idle task does not make the run overdue.
        ("failure", SHORT_SECONDS * 3, SHORT_SECONDS, 1),
        ("timeout", LONG_SECONDS, SHORT_SECONDS, 1),
        ("return", LONG_SECONDS, LONG_SECONDS, 0),
    ],
)
def test_a_run_ends_beside_an_idle_task(pool, outcomes, reported, monkeypatch, ending, lease, idle_seconds, warnings):
    monkeypatch.setattr(thread_calls, "IDLE_SECONDS", idle_seconds)
    client.ending = ending
    started(pool, leaves_a_child_between_calls, lease=lease)
    until(lambda: outcomes)
    let_the_child_end(pool)
    assert (client.received, len(reported)) == ([1], warnings)


@task
async def gives_up(number):
    with contextlib.suppress(TimeoutError):
        # Block the loop until the call has begun, so that the timeout cannot cancel it earlier.
        asyncio.get_running_loop().call_later(SHORT_SECONDS / 2, client.is_reading.wait, TIMEOUT_SECONDS)
        await asyncio.wait_for(client.call(), SHORT_SECONDS)


@task
async def cancels_its_task(number):
    await client.connect()
    client.reader.cancel()


@pytest.mark.parametrize("way", ["to_thread", "sync_to_async"])
@pytest.mark.parametrize("function", [gives_up, cancels_its_task], ids=lambda function: function.name)
def test_a_call_that_was_given_up_on_holds_the_key_until_it_ends(pool, outcomes, reported, function, way):
    client.way = way
    started(pool, function)
    until(thread_calls.lingering_runs)
    let_pass(pool, SHORT_SECONDS * 3)
    assert outcomes == []
    client.messages.put(None)
    until(lambda: outcomes)
    assert (type(outcomes[0]), reported) == (Success, [])


@task
async def gives_up_on_a_shielded_call(number):
    shielded = asyncio.shield(client.call())
    await client.reading()
    shielded.cancel()


def test_a_shielded_call_holds_the_key_for_one_lease(pool, outcomes, reported):
    started(pool, gives_up_on_a_shielded_call)
    until(lambda: outcomes, seconds=TIMEOUT_SECONDS / 2)
    assert reported == ["Client.receive() from to_thread()"]


def test_a_loop_of_the_runs_own_closes_without_the_readers_call(pool, reported):
    pool.event_loop.start()

    async def run():
        async with thread_calls.waiting_for_calls(a_job(), None):
            await client.connect()

    with ThreadPoolExecutor(1) as job_thread:
        job_thread.submit(async_to_sync(run)).result(TIMEOUT_SECONDS / 2)
    assert len(reported) == 1


def test_outside_a_worker_a_failed_run_stops_waiting_for_a_reader(pool, reported):
    pool.event_loop.start()

    async def run():
        async with thread_calls.waiting_for_calls(a_job(), None):
            await client.connect()
            raise LookupError

    with ThreadPoolExecutor(1) as test_thread, pytest.raises(LookupError):
        test_thread.submit(async_to_sync(run)).result(TIMEOUT_SECONDS / 2)
    assert len(reported) == 1


@pytest.mark.parametrize("holds_key", [True, False])
def test_a_task_that_outlives_a_stream_handler_can_still_call_sync_to_async(pool, holds_key):
    has_ended = asyncio.Event()

    async def write():
        await has_ended.wait()
        return await sync_to_async(lambda: "written")()

    async def handler():
        async with thread_calls.waiting_for_calls(a_job(holds_key=holds_key), None):
            client.reader = asyncio.create_task(write())

    async def result():
        has_ended.set()
        return await client.reader

    with ThreadPoolExecutor(1) as group_thread:
        group_thread.submit(pool.event_loop.call_attached, async_to_sync(handler)).result(TIMEOUT_SECONDS)
    assert asyncio.run_coroutine_threadsafe(result(), pool.event_loop.start()).result(TIMEOUT_SECONDS) == "written"


@COMMITTED
def test_a_task_that_outlives_a_stream_handler_can_query_although_the_run_cannot(pool):
    """The task may be a shared client's, and its calls run in the same thread as those of the handler."""
    interception.install()
    job = a_job()
    job.lease = LONG_SECONDS

    def refuse():
        raise PermissionError

    def ask():
        try:
            client.received.append(query(1))
        except PermissionError:
            client.received.append("refused")

    async def read():
        await sync_to_async(ask)()  # The handler is still running when this call is made.
        await sync_to_async(ask)()

    async def handler():
        async with thread_calls.waiting_for_calls(job, None):
            client.reader = asyncio.create_task(read())
            await asyncio.sleep(0)

    def run_guarded():
        scope.thread_state.runs_jobs = True
        scope.thread_state.query_guard = refuse
        pool.event_loop.call_attached(async_to_sync(handler))
        ask()

    with ThreadPoolExecutor(1) as group_thread:
        group_thread.submit(run_guarded).result(TIMEOUT_SECONDS)
    assert client.received == ["refused", 1, "refused"]
