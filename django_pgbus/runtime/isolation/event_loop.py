"""The event loop that async jobs and stream handlers share, in a dedicated thread."""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections.abc import Callable
from concurrent.futures import Executor, Future
from contextvars import Context
from functools import partial
from queue import SimpleQueue
from typing import Any, cast

from asgiref.sync import sync_to_async

from django_pgbus.runtime.execution import awaiting, thread_calls
from django_pgbus.runtime.execution.scope import outside_job
from django_pgbus.runtime.isolation import interception
from django_pgbus.runtime.isolation.cleanup import reset_thread
from django_pgbus.runtime.isolation.thread_health import ThreadHealth
from django_pgbus.signals import report_error


class EventLoopThread:
    """An event loop that starts on first use. All methods are thread-safe."""

    def __init__(self, name: str) -> None:
        self.loop: asyncio.AbstractEventLoop | None = None
        self.health = ThreadHealth("event loop", self.start)
        self._name = name
        self._lock = threading.Lock()
        self._stopped = False

    def start(self) -> asyncio.AbstractEventLoop:
        """Return the one loop, however often this is called. Raise if it cannot start or has died."""
        with self._lock:
            if self.health.is_dead:
                raise RuntimeError("The event loop has failed, so this worker process is exiting.")

            if self.loop is None:
                try:
                    self.loop = self._start_new_loop()
                except Exception as error:
                    self.health.start_failed(error)  # The process exits if starts keep failing.
                    raise
                self.health.started()
            return self.loop

    def _start_new_loop(self) -> asyncio.AbstractEventLoop:
        interception.install()
        loop = asyncio.new_event_loop()
        try:
            thread_calls.track(loop)  # A job must be able to wait for the calls that its coroutine makes in threads.
            # If an exception ends the thread, the worker process must exit.
            run = partial(self.health.run, self._run_event_loop, loop)
            thread = threading.Thread(target=run, name=f"pgbus-{self._name}-async", daemon=True)
            outside_job(thread.start)  # A job may be the first to need the loop, but the thread must outlive that job.
        except Exception:
            loop.close()
            raise
        return loop

    def _run_event_loop(self, loop: asyncio.AbstractEventLoop) -> None:
        """
        Run the event loop until `stop()` is called, even if a job stops the loop or exits.

        asyncio lets a SystemExit or KeyboardInterrupt from a task or callback escape from `run_forever()`. When the loop
        is restarted, it delivers the exception to the code that awaits the task. Any other exception means that the loop
        itself is broken or closed.
        """
        while not self._stopped:
            try:
                loop.run_forever()
            except (SystemExit, KeyboardInterrupt) as error:
                report_error("event loop of the async jobs", error)
                with contextlib.suppress(Exception):
                    # A receiver of the error signal may have opened database connections in this thread.
                    reset_thread(idle=True)

    def stop(self) -> None:
        """Stop the thread without cancelling the loop's tasks."""
        self._stopped = True
        if self.loop is not None:
            self.loop.call_soon_threadsafe(self.loop.stop)

    def call_attached(self, function: Callable[[], None]) -> None:
        """
        Call `function` in the calling thread, so that its `async_to_sync()` calls run on this event loop.

        asgiref reuses a loop only inside a `sync_to_async()` call from that loop, so the loop makes such a call to this
        thread. The coroutines' ORM calls come back here too, and never wait for the thread that async jobs share.
        """
        loop = self.start()
        this_thread = _WaitingThread()
        outcome: Future[None] = Future()
        call_here = sync_to_async(awaiting.store_outcome, thread_sensitive=False, executor=cast(Any, this_thread))

        # Have the loop send the call to this thread, and run it when it arrives. An empty context keeps asgiref from
        # moving the caller's `Local` values to the loop's thread.
        task_on_loop = Context().run(asyncio.run_coroutine_threadsafe, call_here(outcome, function), loop)
        this_thread.run_one(task_on_loop)

        # The call has never arrived if user code has cancelled all tasks of the loop. Raise that cancellation.
        if not outcome.done():
            task_on_loop.result()
        outcome.result()  # This raises whatever `function` has raised.


class _WaitingThread(Executor):
    """An executor for a single call, which runs in the thread that calls `run_one()`."""

    def __init__(self) -> None:
        self._calls: SimpleQueue[Callable[[], None]] = SimpleQueue()

    def submit(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        future: Future[Any] = Future()
        future.set_running_or_notify_cancel()  # From here on, the call cannot be cancelled.
        self._calls.put(partial(awaiting.store_outcome, future, partial(fn, *args, **kwargs)))
        return future

    def run_one(self, submitter: Future[Any]) -> None:
        """Wait for the call and make it. Return early if `submitter` ends without submitting one."""
        submitter.add_done_callback(lambda _: self._calls.put(lambda: None))  # An empty call ends the wait.
        call = self._calls.get()
        call()
