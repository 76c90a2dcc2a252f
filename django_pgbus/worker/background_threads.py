"""
Start and stop the threads of a worker process's loops, and notice when any thread that the process needs has failed.

The main thread checks regularly whether a thread has died or cannot start. That check also covers the threads that run jobs
and stream handlers.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, NamedTuple

from django_pgbus.runtime.isolation.thread_health import ThreadHealth
from django_pgbus.runtime.plugins.loops import Loop, Outage

if TYPE_CHECKING:
    from django_pgbus.brokers.inbox.loop import InboxLoop
    from django_pgbus.schedules.loop import Scheduler
    from django_pgbus.streams.consuming.loop import StreamLoop
    from django_pgbus.worker.loops.completer import Completer
    from django_pgbus.worker.loops.consumer import Consumer
    from django_pgbus.worker.loops.deadlines import DeadlineLoop
    from django_pgbus.worker.loops.dispatcher import Dispatcher
    from django_pgbus.worker.loops.heartbeat import HeartbeatLoop
    from django_pgbus.worker.loops.listener import ListenLoop
    from django_pgbus.worker.reports import Reporter


class Loops(NamedTuple):
    """The loops of a worker process. They start in the order of these fields, and stop in the opposite order."""

    reporter: Reporter
    heartbeat: HeartbeatLoop
    completer: Completer
    consumer: Consumer
    streams: StreamLoop
    inboxes: InboxLoop
    scheduler: Scheduler
    listener: ListenLoop
    dispatcher: Dispatcher
    deadlines: DeadlineLoop


class BackgroundThreads:
    """The threads of the loops, and the health of every thread that the process needs."""

    def __init__(self, health_of_pools: Iterable[ThreadHealth], on_trouble: Callable[[], None]) -> None:
        """A thread that fails calls `on_trouble`, which wakes the main thread."""
        self._started_threads: dict[Loop, threading.Thread] = {}  # in the order of their start
        self._outage = Outage()
        self.troubles: list[str] = []  # why the process is not ready, for `/ready`

        self._health_of_loops = ThreadHealth("background thread")
        self._health_records = {self._health_of_loops, *health_of_pools}
        for health in self._health_records:
            health.on_trouble = on_trouble

    def start_loops(self, loops: Loops, *, has_inboxes: bool) -> None:
        """Start a thread for each loop. Raise RuntimeError if the system refuses one before any job can have started."""
        for loop in loops:
            if loop is loops.inboxes and not has_inboxes:
                continue

            loop.outage = self._outage  # The loops share it, so that a database outage is reported once.
            thread = threading.Thread(
                target=self._health_of_loops.run, args=[loop.run], name=f"pgbus-{loop.part}", daemon=True
            )
            try:
                thread.start()
            except RuntimeError as error:
                if loops.consumer not in self._started_threads:
                    raise
                # The consumer has started, so jobs may be running, and a crash would cost them an attempt. Record the
                # error instead. The main thread's next check finds it, and the process shuts down in good order.
                self._health_of_loops.died(error)
            else:
                self._started_threads[loop] = thread

    def stop_loops(self, timeout: float) -> None:
        """Stop all loops, the last one first, and wait up to `timeout` seconds for each of their threads."""
        for loop in reversed(self._started_threads):
            loop.stop()
        for thread in self._started_threads.values():
            thread.join(timeout)

    def stop_loop(self, loop: Loop, timeout: float) -> None:
        """Stop one loop ahead of the others. Its thread may still be running after `timeout` seconds."""
        loop.stop()
        self._started_threads[loop].join(timeout)

    def check(self) -> bool:
        """Retry the threads that could not start, and update `troubles`. Return whether they have changed."""
        for health in self._health_records:
            health.retry_start()

        troubles = sorted({trouble for health in self._health_records if (trouble := health.trouble())})
        has_changed = troubles != self.troubles
        self.troubles = troubles
        return has_changed

    def reason_to_exit(self) -> str | None:
        """Return why the process must be replaced, if a thread has died or has been unable to start for too long."""
        for health in self._health_records:
            if reason := health.reason_to_exit():
                return reason
        return None

    def troubles_of_loops(self) -> list[str]:
        """Describe the loops that are running, but keep failing or are blocked. Any thread may call this."""
        started_loops = list(self._started_threads)  # a copy, because the main thread may still be starting loops
        return [trouble for loop in started_loops if (trouble := loop.trouble())]

    @property
    def has_dead_loop(self) -> bool:
        """Return whether a loop's thread has died or could not start. The threads that run jobs do not count."""
        return self._health_of_loops.is_dead

    @property
    def was_start_refused(self) -> bool:
        """Return whether the worker's row should show a shortage of threads, because one has recently failed to start."""
        return any(health.is_refused for health in self._health_records)
