"""is_cancelled() and report_progress() find the right job in every thread that a task starts."""

from __future__ import annotations

import asyncio
import contextlib
import queue
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from multiprocessing.pool import ThreadPool
from types import SimpleNamespace

import pytest
from asgiref.sync import SyncToAsync, async_to_sync, sync_to_async
from django.db import connections

from django_pgbus import cancel, get_progress, is_cancelled, report_progress, task, workflows
from django_pgbus.testing import run_enqueued
from tests.support.queueing import COMMITTED
from tests.support.running import a_worker
from tests.support.waiting import TIMEOUT_SECONDS, until
from tests.workflows.scripted import stored

pytestmark = [COMMITTED]

HOUR = 3600

here = SimpleNamespace()


@pytest.fixture(autouse=True)
def _shared():
    here.started, here.seen, here.pools = set(), {}, {}
    here.look, here.finish = threading.Event(), threading.Event()
    yield
    here.look.set()
    here.finish.set()
    for pool in here.pools.values():
        pool.terminate() if isinstance(pool, ThreadPool) else pool.shutdown()
    SyncToAsync.single_thread_executor.submit(connections.close_all).result(TIMEOUT_SECONDS)


def shared(kind, size):
    """Return a pool that the first job creates and later jobs reuse."""
    if (kind, size) not in here.pools:
        here.pools[kind, size] = kind(size)
    return here.pools[kind, size]


def in_thread(call, **options):
    threading.Thread(target=call, **options).start()


def in_callback(call):
    future = Future()
    future.add_done_callback(lambda _: call())
    shared(ThreadPoolExecutor, 9).submit(future.set_result, None)


def in_iterable(call):
    here.pools[object()] = pool = ThreadPool(1)
    pool.imap(str, (call() for _ in range(1)))


def in_pool_callback(call):
    here.pools[object()] = pool = ThreadPool(1)
    pool.apply_async(str, callback=lambda _: call())


async def awaited(call):
    await sync_to_async(call, thread_sensitive=False)()


WAYS = {
    "thread": in_thread,
    "daemon": partial(in_thread, daemon=True),
    "timer": lambda call: threading.Timer(0, call).start(),
    "thread of a thread": lambda call: in_thread(partial(in_thread, call), daemon=True),
    "executor": lambda call: shared(ThreadPoolExecutor, 9).submit(call),
    "executor of a daemon": lambda call: in_thread(partial(WAYS["executor"], call), daemon=True),
    "done callback": in_callback,
    "apply_async": lambda call: shared(ThreadPool, 9).apply_async(func=call),
    "map": lambda call: in_thread(partial(shared(ThreadPool, 9).map, lambda _: call(), [1])),
    "starmap_async": lambda call: shared(ThreadPool, 9).starmap_async(call, [()]),
    "imap": lambda call: shared(ThreadPool, 9).imap_unordered(lambda _: call(), [1]),
    "iterable": in_iterable,
    "pool callback": in_pool_callback,
    "async_to_sync": lambda call: in_thread(partial(async_to_sync(awaited), call)),
    "asyncio.run": lambda call: in_thread(lambda: asyncio.run(asyncio.to_thread(call))),
}
ASYNC_WAYS = {
    "to_thread": asyncio.to_thread,
    "run_in_executor": lambda call: asyncio.get_running_loop().run_in_executor(None, call),
}


def look_later(way):
    here.started.add(way)
    here.look.wait(TIMEOUT_SECONDS)
    here.seen[way] = is_cancelled()


def start_all():
    for way, start in WAYS.items():
        start(partial(look_later, way))


@task(max_attempts=1)
def starts_threads():
    start_all()
    until(here.finish.is_set)


@task(max_attempts=1)
async def starts_threads_async(cleans_up=False):
    start_all()
    try:
        await asyncio.gather(*(start(partial(look_later, way)) for way, start in ASYNC_WAYS.items()))
    finally:
        here.in_cleanup = is_cancelled(), await asyncio.to_thread(is_cancelled)


@task(max_attempts=1, timeout=HOUR)
async def times_out():
    here.loop = asyncio.get_running_loop()
    await starts_threads_async.func()


def advance_clock(loop, seconds):
    """Move the clock of an event loop forward, so that its timers fire."""
    clock = loop.time
    loop.call_soon_threadsafe(setattr, loop, "time", lambda: clock() + seconds)


def seen_after_the_end(result, ways):
    until(lambda: result.refresh() or result.is_finished)
    here.look.set()
    until(lambda: len(here.seen) == len(ways))
    return here.seen


@pytest.mark.parametrize(
    ("function", "ways"), [(starts_threads, WAYS), (starts_threads_async, WAYS | ASYNC_WAYS)], ids=["sync", "async"]
)
def test_threads_see_the_cancellation_after_the_job_has_ended(function, ways):
    result = function.enqueue()
    with a_worker():
        until(lambda: here.started == set(ways))
        cancel(result, force=True)
        assert seen_after_the_end(result, ways) == dict.fromkeys(ways, True)


def test_threads_of_a_successful_job_see_no_cancellation():
    here.finish.set()
    result = starts_threads.enqueue()
    with a_worker():
        assert seen_after_the_end(result, WAYS) == dict.fromkeys(WAYS, False)


def test_a_timeout_is_not_a_cancellation():
    ways = WAYS | ASYNC_WAYS
    result = times_out.enqueue()
    with a_worker():
        until(lambda: here.started == set(ways))
        advance_clock(here.loop, HOUR)
        assert seen_after_the_end(result, ways) == dict.fromkeys(ways, False)
    assert (result.errors[-1].exception_class.__name__, here.in_cleanup) == ("TaskTimeout", (False, False))


def stops_early():
    here.started.add("cut")
    until(is_cancelled)
    return "partial"


@task
def has_a_step(atomic):
    workflows.step("whole", lambda: "whole")
    workflows.step("cut", stops_early, atomic=atomic)


@task
async def catches_in_a_step():
    async def cut():
        with contextlib.suppress(asyncio.CancelledError):
            here.started.add("cut")
            await asyncio.Event().wait()
        return "partial"

    await workflows.astep("whole", lambda: "whole")
    await workflows.astep("cut", cut)


@pytest.mark.parametrize(("function", "args"), [(has_a_step, [False]), (has_a_step, [True]), (catches_in_a_step, [])])
def test_a_step_that_stops_early_is_not_stored(function, args):
    result = function.enqueue(*args)
    with a_worker():
        until(lambda: here.started)
        cancel(result)
        until(lambda: result.refresh() or result.is_finished)
    assert result.errors[-1].exception_class.__name__ == "JobCancelled"
    assert stored(result) == {"whole": "whole"}


@task
def reports(way):
    done = threading.Event()
    WAYS[way](lambda: (report_progress(1, 2, way), done.set()))
    assert done.wait(TIMEOUT_SECONDS)


@pytest.mark.parametrize("in_worker", [True, False])
def test_each_report_reaches_its_own_job(in_worker):
    results = {way: reports.enqueue(way) for way in WAYS}
    if in_worker:
        with a_worker(threads=1):
            until(lambda: all(result.refresh() or result.is_finished for result in results.values()))
    else:
        run_enqueued()
    assert [getattr(get_progress(result), "message", None) for result in results.values()] == list(WAYS)


def ask_background_thread():
    def serve():
        while answer := here.requests.get():
            answer.set_result(is_cancelled())

    if here.requests is None:
        here.requests = queue.SimpleQueue()
        in_thread(serve, daemon=True)
    here.requests.put(answer := Future())
    return answer.result(TIMEOUT_SECONDS)


def ask_pools():
    return [shared(ThreadPoolExecutor, 1).submit(is_cancelled).result(), shared(ThreadPool, 1).apply(is_cancelled)]


@task(takes_context=True)
def asks_shared_threads(context, cancels):
    if cancels:
        cancel(context.task_result.id)
        until(is_cancelled)
    here.seen[cancels] = [*ask_pools(), ask_background_thread()]


def test_shared_threads_do_not_keep_the_cancellation_of_the_job_that_started_them():
    here.requests = None
    asks_shared_threads.enqueue(True)
    asks_shared_threads.enqueue(False)
    with a_worker(threads=1):
        until(lambda: len(here.seen) == 2)
    here.requests.put(None)
    assert here.seen == {True: [True] * 3, False: [False] * 3}
    assert ask_pools() == [False, False]
