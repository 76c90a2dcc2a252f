"""The state of one stream consumer group in this process, and the thread that runs the group's handler."""

from __future__ import annotations

import contextlib
import threading
import time
import uuid
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from queue import SimpleQueue
from typing import Final

from django.core.cache import caches
from django.db import connections

from django_pgbus.queues import proxy_renewals
from django_pgbus.streams import retry_entries
from django_pgbus.streams.consumers import Consumer
from django_pgbus.streams.consuming import handling, retries
from django_pgbus.streams.consuming.fence import Fence
from django_pgbus.streams.consuming.handling import Handled
from django_pgbus.streams.consuming.leases import GroupId, Range
from django_pgbus.streams.retry_entries import Alone
from django_pgbus.tasks.execution.executor import announce
from django_pgbus.tasks.execution.timeouts import Watch
from django_pgbus.worker.isolation.cleanup import adopt_thread, tidy, tidy_after_call

PREFETCH_RANGES: Final = 1  # ranges claimed in advance while the handler is busy
KEY_CHECK_SECONDS: Final = 0.01  # between checks for keys that an earlier range still holds


@dataclass(slots=True, eq=False)
class WorkItem:
    """Work for the handler thread: either a range with the keys of its entries, or a retry entry."""

    lease: Range | Alone
    keys: dict[int, str | None] = field(default_factory=dict)


@dataclass(slots=True, eq=False)
class WorkResult:
    """The outcome of a `WorkItem`."""

    item: WorkItem
    handled: Handled | str | None  # None if handling raised an unexpected error or was skipped at shutdown
    seconds: float


class GroupRunner:
    """Runs one consumer group's handler on one item at a time, and holds the stream loop's state for that group."""

    def __init__(
        self, consumer: Consumer, watch: Watch, on_deadline_set: Callable[[], None], on_result: Callable[[], None]
    ) -> None:
        self.consumer = consumer
        self.group: GroupId | None = None
        self.fence = Fence()
        self.claimed = 0  # the last known position of the group's cursor
        self.refused: str | None = None
        self.paused = False
        self.log_faults: list[str] = []
        self.epoch = ""  # identifies the incarnation of the log that `fence` describes
        self.failures = 0  # consecutive failures of this group's statements
        self.backoff_until = 0.0
        self.has_expired_range = False  # a range's lease has expired, so it can be reclaimed
        self.may_have_work = True  # the next claim may find entries
        self.at_gap = False  # the last claim stopped at an uncommitted position
        self.fast_poll_until = 0.0
        self.blocked_since: float | None = None  # since when entries have been waiting behind a gap
        self.due_at = 0.0  # monotonic time at which the next retry entry is due
        self.claimed_retries_last = False  # the last claim took retry entries, not a range
        self.waits_for_keys = False  # the due retry entries wait for earlier ones with the same key
        self.freed_keys: set[str] = set()  # keys of the retry entries that ended since the last search
        self.next_full_search = 0.0  # when retry entries may next be searched from the start
        self.searched_to = 0  # where the last search reached its limit; 0 if it reached the end
        self.pending_token: uuid.UUID | None = None  # the token of a claim whose reply has not arrived
        self.done: deque[Range] = deque()  # handled ranges, which the next claim commits
        self.ended: deque[WorkResult] = deque()
        self._watch = watch
        self._on_deadline_set = on_deadline_set
        self._on_result = on_result
        self._lock = threading.Lock()
        self._items: SimpleQueue[WorkItem | None] = SimpleQueue()
        self._held: set[Range | Alone] = set()
        self._waiting = 0
        self._busy = False
        self._stopping = threading.Event()
        self._thread: threading.Thread | None = None

    # --- held ranges and retry entries ------------------------------------------------------------------

    @property
    def capacity(self) -> int:
        """Return how many ranges to claim now."""
        return max(0, PREFETCH_RANGES + 1 - self._waiting - self._busy)

    @property
    def busy(self) -> bool:
        """Return whether an item is queued or running, or its result has not been written."""
        return self._busy or bool(self._waiting) or bool(self.ended)

    def held(self) -> list[Range | Alone]:
        """Return the ranges and retry entries that this process holds for the group. Thread-safe."""
        with self._lock:
            return list(self._held)

    def put(self, item: WorkItem) -> None:
        """Queue an item for the handler thread. If the thread cannot be started, raise and let the item's lease expire."""
        if self._thread is None:
            name = f"pgbus-{self.consumer.name}"
            thread = threading.Thread(target=self._work, name=name, daemon=True)
            thread.start()
            self._thread = thread
        with self._lock:
            self._held.add(item.lease)
            self._waiting += 1
        proxy_renewals.report_ranges(self.consumer.name, [one for lease in self.held() for one in lease.holds])
        # The lease expired before it was reported to the supervisor.
        if time.monotonic() - item.lease.confirmed_at > item.lease.lasts:
            item.lease.superseded = True
        self._items.put(item)

    def drop(self, lease: Range | Alone) -> None:
        """Stop tracking a lease that was committed, released or lost."""
        with self._lock:
            self._held.discard(lease)

    def forget_server(self) -> None:
        """Discard cached ids and positions after a failover. The new server may have reused them."""
        self.group = None
        self.claimed = self.searched_to = 0
        self.due_at = self.next_full_search = 0.0
        self.blocked_since = None
        self.has_expired_range = self.at_gap = self.waits_for_keys = False

    def stop(self) -> None:
        """Start no more handler calls. Items that have not started are released."""
        self._stopping.set()

    def end(self) -> None:
        """Make the handler thread exit after the queued items."""
        self._items.put(None)

    # --- the handler thread -----------------------------------------------------------------------------

    def stopping(self) -> bool:
        """Return whether `stop()` was called."""
        return self._stopping.is_set()

    def wait(self) -> bool:
        """Sleep briefly. Return False if the process is stopping."""
        return not self._stopping.wait(KEY_CHECK_SECONDS)

    @contextlib.contextmanager
    def limited(self, held: Range | Alone, timeout: float | None) -> Iterator[None]:
        """Interrupt the enclosed handler call after `timeout` seconds, or when its lease is lost."""
        self._watch.arm(held, timeout)
        if timeout is not None:
            self._on_deadline_set()
        try:
            yield
        finally:
            try:
                self._watch.disarm()
            finally:
                tidy_after_call()

    @contextlib.contextmanager
    def awaited(self, held: Range | Alone, timeout: float | None) -> Iterator[None]:
        """End the process if the enclosed async handler call runs past its hard limit."""
        try:
            with self._watch.awaiting(held, timeout, self._on_deadline_set):
                yield
        finally:
            tidy_after_call()

    def _work(self) -> None:
        adopt_thread()
        with contextlib.suppress(Exception):
            # Create the cache clients now. Each handler call gets a copy of this context and would otherwise reconnect.
            caches.all()
        while (item := self._next()) is not None:
            began = time.monotonic()
            handled: Handled | str | None = None
            try:
                tidy(idle=False)
                handled = self._handle(item)
            except BaseException as error:  # The thread must survive for the next item.
                announce(f"stream {self.consumer.name}", error)
            self.ended.append(WorkResult(item, handled, time.monotonic() - began))
            self._busy = False
            self._on_result()
        self._busy = False
        connections.close_all()

    def _next(self) -> WorkItem | None:
        if self._items.empty():
            with contextlib.suppress(Exception):
                tidy(idle=True)
        item = self._items.get()
        self._busy = True
        with self._lock:
            self._waiting -= item is not None
        return item

    def _handle(self, item: WorkItem) -> Handled | str | None:
        lease = item.lease
        if isinstance(lease, Range):
            if lease.is_lost:
                return Handled(upto=lease.low, lost=True)
            if self.stopping():
                return Handled(upto=lease.low)
            return handling.handle(self.consumer, lease, self, item.keys)
        if self.stopping() and not lease.is_lost:
            retry_entries.hand_back(lease)
            return None
        return retries.handle_alone(self.consumer, lease, self)
