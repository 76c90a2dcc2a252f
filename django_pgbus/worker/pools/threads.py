"""
The thread pool for sync tasks. Threads are started on demand.

Waking a thread costs more than running a short job, and threads that only run Python code compete for the GIL. Short jobs
therefore wake a single thread, which works through the buffer. `wake_if_stalled()` wakes another one if no job has
started since its last call.

The thread that went idle last is woken first. It still has its connections, and the surplus threads stay idle long enough
to lose theirs.
"""

from __future__ import annotations

import contextlib
import threading
from collections import deque
from collections.abc import Callable, Iterable
from queue import Empty, SimpleQueue

from django_pgbus.isolation import kept_sessions
from django_pgbus.isolation.cleanup import JobContext, adopt_thread, reset_thread
from django_pgbus.isolation.thread_health import ThreadHealth
from django_pgbus.queues.message import Delivery
from django_pgbus.signals import report_error


class ThreadPool:
    """
    Up to `size` threads that run jobs from a shared buffer.

    `run` should not raise. If it does, the error is reported through `loop_failed`. Jobs in the buffer have not started
    and can be taken back.
    """

    def __init__(
        self,
        size: int,
        run: Callable[[Delivery], None],
        name: str,
        set_running: Callable[[int, int], None] = lambda number, id: None,
        on_idle: Callable[[bool], None] = lambda is_last: None,
    ) -> None:
        """
        Create the pool without starting any thread.

        `set_running` is called with (thread number, job id) before each run and with (thread number, 0) after it.
        `on_idle` is called when a thread goes idle, with whether it was the last busy one.
        """
        self.size = size
        self.health = ThreadHealth("job thread", self._start_first_thread)
        self.taken = 0  # total number of jobs that threads have taken from the buffer
        self._run = run
        self._set_running = set_running
        self._on_idle = on_idle
        self._name = name
        self._buffer: deque[Delivery] = deque()
        self._first: deque[Delivery] = deque()  # the part of the buffer that `put_first()` fills
        self._lock = threading.Lock()
        self._threads = 0
        self._idle: list[SimpleQueue[None]] = []  # a stack with the wake-up queue of each idle thread
        self._waking = 0  # threads that were woken and have not looked at the buffer yet
        self._taken_at_last_check = 0
        self._start_failed = False  # the last attempt to start a thread failed

    def put(self, deliveries: Iterable[Delivery], *, short_jobs: bool = False) -> None:
        """Buffer the jobs and wake one thread per job. With `short_jobs`, wake one thread only if none is awake."""
        self._buffer.extend(deliveries)
        try:
            with self._lock:
                awake = self.busy
                to_wake = 1 - awake if short_jobs else self.unassigned
                for _ in range(min(to_wake, self.size - awake)):
                    self._wake_one()
        except RuntimeError as error:
            self._report_start_failure(error)

    def put_first(self, delivery: Delivery) -> None:
        """Buffer a job ahead of those that `put()` has buffered, and wake a thread for it."""
        self._first.append(delivery)
        self.put(())

    def wake_if_stalled(self) -> bool:
        """Wake one more thread if no job has left the buffer since the last call. Return whether the buffer is stalled."""
        if not self.buffered or self._waking or self.taken != self._taken_at_last_check:
            self._taken_at_last_check = self.taken
            return False
        try:
            with self._lock:
                if self.busy < self.size:
                    self._wake_one()
        except RuntimeError as error:
            self._report_start_failure(error)
        return True

    def wake_idle(self) -> None:
        """Wake the idle threads, so that they clean up their connections again."""
        with self._lock:
            self._waking += len(self._idle)
            while self._idle:
                self._idle.pop().put(None)

    def take_back(self) -> list[Delivery]:
        """Empty the buffer and return its jobs, none of which has started."""
        back = []
        while True:
            try:
                back.append(self._take())
            except IndexError:
                return back

    def _take(self) -> Delivery:
        """Remove and return the next job. Raises IndexError if there is none."""
        if self._first:
            with contextlib.suppress(IndexError):  # Another thread was faster.
                return self._first.popleft()
        return self._buffer.popleft()

    def overtakable(self) -> tuple[Delivery | None, int]:
        """Return the next job that `put_first()` would overtake, and how many more jobs may overtake the buffer."""
        try:
            return self._buffer[0], len(self._buffer) - len(self._first)
        except IndexError:
            return None, 0

    @property
    def buffered(self) -> int:
        """Return the number of jobs waiting for a thread."""
        return len(self._buffer) + len(self._first)

    @property
    def buffered_first(self) -> int:
        """Return how many of the buffered jobs came from `put_first()`."""
        return len(self._first)

    @property
    def unassigned(self) -> int:
        """Return the number of buffered jobs for which no thread has been woken."""
        # Read the buffer first. A thread that takes a job between the two reads then makes the result too high, not too low.
        return max(0, self.buffered - self._waking)

    @property
    def busy(self) -> int:
        """Return the number of threads that are not idle."""
        return self._threads - len(self._idle)

    def _wake_one(self) -> None:
        """Wake an idle thread or start a new one, and count it as busy. The caller must hold the lock."""
        if self._idle:
            self._idle.pop().put(None)
        else:
            number = self._threads
            name = f"pgbus-{self._name}-{number}"
            try:
                threading.Thread(target=self.health.run, args=[self._work, number], name=name, daemon=True).start()
            except Exception as error:
                # A pool with fewer threads still runs jobs.
                self.health.start_failed(error, is_needed=not self._threads)
                raise
            self.health.started()
            self._threads += 1  # Counted after start(), which can fail.
            self._start_failed = False
        self._waking += 1

    def _start_first_thread(self) -> None:
        with self._lock:
            if not self._threads:
                self._wake_one()

    def _report_start_failure(self, error: RuntimeError) -> None:
        """Report once that a thread could not be started. `wake_if_stalled()` retries, and stalled jobs are requeued."""
        if not self._start_failed:
            self._start_failed = True
            report_error("start of a thread", error)

    def _work(self, number: int) -> None:
        """Run buffered jobs in this thread. When the buffer is empty, clean up the connections and sleep until woken."""
        take, run, set_running = self._take, self._run, self._set_running
        job_context = adopt_thread()
        wake_up: SimpleQueue[None] = SimpleQueue()
        self._note_awake()
        while True:
            try:
                delivery = take()
            except IndexError:
                _clean_up(idle=True)
                with self._lock:
                    if self.buffered:  # A job arrived during the cleanup.
                        continue
                    self._idle.append(wake_up)
                    all_idle = not self.busy
                self._on_idle(all_idle)
                _sleep(wake_up, job_context)
                self._note_awake()
                continue
            self.taken += 1
            _clean_up(idle=False)
            try:  # Not call_safely(), because two more calls are 2% of a short job's cost.
                set_running(number, delivery.id)
            except BaseException as error:
                report_error("scoreboard", error)
            try:
                run(delivery)
            except BaseException as error:  # The thread must survive, because the pool would not replace it.
                report_error("thread of a pool", error)
            try:
                set_running(number, 0)
            except BaseException as error:
                report_error("scoreboard", error)

    def _note_awake(self) -> None:
        with self._lock:
            self._waking -= 1


def _sleep(wake_up: SimpleQueue[None], job_context: JobContext) -> None:
    """Wait to be woken. Close the thread's cache connections if that takes longer than they may be kept."""
    try:
        wake_up.get(timeout=min(kept_sessions.timeout(), threading.TIMEOUT_MAX))
    except Empty:
        job_context.close_caches()
        wake_up.get()


def _clean_up(*, idle: bool) -> None:
    try:
        reset_thread(idle=idle)
    # Report a failed cleanup instead of raising. Otherwise the thread would exit while counted as busy, and its job would
    # be held forever.
    except BaseException as error:
        report_error("tidying of connections", error)
