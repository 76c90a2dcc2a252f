"""Run a queue group's async jobs on its event loop."""

from __future__ import annotations

import asyncio
import contextlib
import threading
import time
from collections import deque
from collections.abc import Awaitable, Callable, Container, Sequence
from typing import Any, Final

from django_pgbus.execution.scope import Scope, of_async_job
from django_pgbus.isolation import helper_threads, kept_sessions
from django_pgbus.isolation.cleanup import (
    JobContext,
    call_in_sync_thread,
    reset_sync_thread,
    thread_connections,
)
from django_pgbus.isolation.event_loop import EventLoopThread
from django_pgbus.postgres.cleanup import is_left_open
from django_pgbus.queues.message import Delivery
from django_pgbus.signals import call_safely, report_error

CLEANUP_INTERVAL_SECONDS: Final = 1.0  # seconds between cleanups of database connections while jobs keep running


class CoroutinePool:
    """Runs async tasks concurrently. `run` must not raise anything except CancelledError."""

    def __init__(
        self,
        run: Callable[[Any], Awaitable[None]],
        name: str,
        cells: int = 0,
        set_running: Callable[[int, int], None] = lambda cell, id: None,
        on_no_cell: Callable[[], None] = lambda: None,
        on_error: Callable[[Any, BaseException], None] = lambda job, error: report_error("start of a coroutine", error),
    ) -> None:
        """
        Create the pool. Its event loop starts with the first job.

        `set_running` is called with (scoreboard cell, job id) before each run and with (cell, 0) after it. `on_no_cell`
        is called instead if all cells are taken. `on_error` is called instead of `run` for a job that cannot begin.
        """
        self._run = run
        self._free = list(range(cells))
        self._set_running = set_running
        self._on_no_cell = on_no_cell
        self._on_error = on_error
        self.event_loop = EventLoopThread(name)
        self._lock = threading.Lock()
        self._tasks: dict[Delivery, asyncio.Task[None]] = {}
        self._scopes: dict[Delivery, Scope] = {}
        # Reusable `contextvars` contexts, each with its own cache clients. Each running job takes one, because jobs must
        # not share a cache client.
        self._contexts: deque[JobContext] = deque()
        # The contexts whose cache connections are still open, oldest first, each with the time at which to close them.
        self._open_contexts: deque[tuple[float, JobContext]] = deque()
        self._cache_timer: asyncio.TimerHandle | None = None
        self.pending = 0
        self._jobs: set[Delivery] = set()  # includes those that the event loop has not begun
        self._cleaned_at = 0.0
        # The database connections of asgiref's thread, which runs the sync calls of async code.
        self._connections: Sequence[Any] = ()

    def put(self, delivery: Delivery, prepared: Any) -> None:
        """Start a job. Thread-safe. If the event loop or its thread cannot be created, raise without changing anything."""
        loop = self.event_loop.start()
        with self._lock:
            self.pending += 1
            self._jobs.add(delivery)
            cell = self._free.pop() if self._free else None
        if cell is None:
            self._on_no_cell()
        else:
            call_safely("scoreboard", self._set_running, cell, delivery.id)
        loop.call_soon_threadsafe(self._begin, delivery, prepared, cell)

    def stranded(self) -> set[Delivery]:
        """Return the jobs that will never end, because the event loop has died. Thread-safe."""
        with self._lock:
            return set(self._jobs) if self.event_loop.health.is_dead else set()

    def suspects(self) -> set[Delivery]:
        """Return the stranded jobs that the event loop had begun, and that may therefore have broken it. Thread-safe."""
        return {job for job in self.stranded() if job in self._tasks}

    def cancel(self, delivery: Delivery) -> None:
        """Cancel a job unless it has already ended. Thread-safe."""
        self._call_in_loop(self._cancel, delivery)

    def cancel_all(self, except_for: Container[object] = ()) -> None:
        """Cancel the running jobs. Thread-safe."""
        self._call_in_loop(self._cancel_each, except_for)

    def _call_in_loop(self, function: Callable[..., None], *args: Any) -> None:
        if self._loop is not None and not self._loop.is_closed():
            self._loop.call_soon_threadsafe(function, *args)

    def _cancel_each(self, except_for: Container[object]) -> None:
        for delivery in list(self._tasks):
            if delivery not in except_for:
                self._cancel(delivery)

    def _cancel(self, delivery: Delivery) -> None:
        if (task := self._tasks.get(delivery)) and self._loop is not None:
            # Cancel in the event loop's next iteration. A task cancelled before its first step would never run, and so
            # would report no outcome.
            self._loop.call_soon(self._interrupt, task, self._scopes[delivery])

    @staticmethod
    def _interrupt(task: asyncio.Task[None], scope: Scope) -> None:
        task.cancel()
        if scope.stoppable:
            scope.stop()

    @property
    def _loop(self) -> asyncio.AbstractEventLoop | None:
        return self.event_loop.loop

    def stop(self) -> None:
        """Stop the event loop's thread without cancelling the running jobs. Thread-safe."""
        helper_threads.sync_thread_users.difference_update(self._scopes.copy().values())
        self.event_loop.stop()

    def _begin(self, delivery: Delivery, prepared: Any, cell: int | None) -> None:
        assert self._loop is not None
        try:
            job_context = self._take_context()
            self._scopes[delivery] = Scope()
            run = self._wrapped(delivery, prepared, cell, job_context)
            self._tasks[delivery] = self._loop.create_task(run, context=job_context.context.copy())
        except BaseException as error:
            self._on_error(prepared, error)
            self._forget(delivery, cell)

    def _forget(self, delivery: Delivery, cell: int | None) -> None:
        """Free the place of a job that has ended."""
        self._tasks.pop(delivery, None)
        self._scopes.pop(delivery, None)
        if cell is not None:
            call_safely("scoreboard", self._set_running, cell, 0)
        with self._lock:
            self.pending -= 1
            self._jobs.discard(delivery)
            if cell is not None:
                self._free.append(cell)

    def _take_context(self) -> JobContext:
        """Return the most recently used context that is free, or a new one."""
        try:
            return self._open_contexts.pop()[1]
        except IndexError:
            return self._contexts.pop() if self._contexts else JobContext()

    def _give_back_context(self, job_context: JobContext) -> None:
        seconds = kept_sessions.timeout()
        self._open_contexts.append((time.monotonic() + seconds, job_context))
        if seconds and self._cache_timer is None:
            self._cache_timer = asyncio.get_running_loop().call_later(seconds, self._on_cache_timer)

    def _on_cache_timer(self) -> None:
        """Close expired cache connections in asgiref's thread, because closing may block. Repeat while any are open."""
        self._cache_timer = None
        if self._open_contexts:
            self._cache_timer = asyncio.get_running_loop().call_later(CLEANUP_INTERVAL_SECONDS, self._on_cache_timer)
            call_in_sync_thread(self._close_caches)

    async def _wrapped(self, delivery: Delivery, prepared: Any, cell: int | None, job_context: JobContext) -> None:
        scope = self._scopes[delivery]
        scope.held = delivery
        of_async_job.set(scope)
        try:
            await self._run(prepared)
        finally:
            of_async_job.set(None)
            try:
                helper_threads.release(scope)
                self._give_back_context(job_context)
            finally:
                self._forget(delivery, cell)
            now = time.monotonic()
            is_due = not self._tasks or helper_threads.retired or now - self._cleaned_at > CLEANUP_INTERVAL_SECONDS
            if is_due or any(map(is_left_open, self._connections)):
                self._cleaned_at = now
                # Async code makes its sync ORM calls in asgiref's thread, so the cleanup must run there too.
                call_in_sync_thread(self._clean_up)

    def _clean_up(self) -> None:
        reset_sync_thread()
        self._connections = thread_connections()
        if not self._tasks:
            self._close_caches()

    def _close_caches(self) -> None:
        with contextlib.suppress(IndexError):  # No context is left.
            while self._open_contexts[0][0] <= time.monotonic():
                _, job_context = self._open_contexts.popleft()
                job_context.close_caches()
                self._contexts.append(job_context)
