"""Make a process claim fewer jobs as it nears `--max-jobs`, or during a shortage (see `execution/shortages.py`)."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from django_pgbus import signals
from django_pgbus.execution import shortages
from django_pgbus.execution.shortages import Shortage
from django_pgbus.isolation import kept_sessions
from django_pgbus.locking import InterruptSafeLock
from django_pgbus.signals import send_safely

if TYPE_CHECKING:
    from django_pgbus.worker.pools.queue_group import QueueGroup
    from django_pgbus.worker.recycling import JobBudget

STEP_SECONDS: Final = 5.0  # The limit rises by 1, 2, 4 and so on after each such period without a refusal.
STEPS_UNTIL_LIFTED: Final = 6
HALVING_SECONDS: Final = 1.0  # Jobs that lack file descriptors within this time halve the limit only once.


class Throttle:
    """
    A limit on the busy threads of all queue groups. All async jobs of a group count as one, as they share a connection.

    Each refused job lowers the limit by one, so it settles at the number of jobs that have a connection.

    File descriptors differ: each async job holds its own, and jobs that lack them fail together. They halve the limit.
    """

    def __init__(self, on_change: Callable[[], None] = lambda: None, budget: JobBudget | None = None) -> None:
        self.groups: list[QueueGroup] = []
        self.budget = budget
        self._on_change = on_change
        self._lock = InterruptSafeLock()
        self._shortage: Shortage | None = None
        self._lowest = 1
        self._refused_at = 0.0
        self._delayed_writes_until = 0.0

    def listening(self) -> contextlib.AbstractContextManager[None]:
        """React to the refused connections of this process during the block."""
        return shortages.listening(self.on_shortage)

    @property
    def shortage(self) -> Shortage | None:
        """Return the reason for the limit, or None if there is no limit."""
        return self._shortage if self._shortage and self._steps() < STEPS_UNTIL_LIFTED else None

    @property
    def has_delayed_writes(self) -> bool:
        """Return whether a job or stream handler has lately been unable to store its work. That sets no limit."""
        return time.monotonic() < self._delayed_writes_until

    def note_delayed_write(self, retry_in: float = 0.0) -> None:
        """Record that finished work could not be stored, and is tried again in `retry_in` seconds."""
        until = time.monotonic() + retry_in + shortages.SHOW_SECONDS
        self._delayed_writes_until = max(self._delayed_writes_until, until)

    def admits(self, group: QueueGroup) -> bool:
        """Count a job that the group is about to start, and return whether it may. Children count their own jobs."""
        return self.budget is None or group.has_children or self.budget.take()

    def room(self, group: QueueGroup) -> int | None:
        """Return how many more jobs the group may take, or None if there is no limit."""
        room = self._room_in_shortage(group)
        if self.budget is None or group.has_children:
            return room
        # The budget has subtracted every job that has not started, but those for children will not use it.
        in_budget = self.budget.room() + sum(one.threads.buffered for one in self.groups if one.has_children)
        return in_budget if room is None else min(room, in_budget)

    def _room_in_shortage(self, group: QueueGroup) -> int | None:
        if self.shortage is None:
            return None
        # While someone waits, each async job counts, because more of them would only join the wait.
        each_async = shortages.is_awaited() or self.shortage is Shortage.NO_DESCRIPTORS
        room = self._limit() - self._load(each_async=each_async)
        # A busy group must not starve the others.
        return max(room, 1) if group.empty and not shortages.is_awaited() else room

    def on_shortage(self, shortage: Shortage, lower: bool) -> None:  # noqa: FBT001
        """Keep the limit from rising, lower it if `lower` is true, and close the connections that no job is using."""
        if shortage is Shortage.DELAYED_WRITES:
            self.note_delayed_write()
            return
        if shortage is Shortage.NO_DESCRIPTORS:
            self._free_descriptors(lower=lower)
            return
        with self._lock:
            before = self.shortage
            load = self._load(each_async=False)
            limit = self._limit() if before else load
            self._lowest = max(1, min(limit, load) - 1 if lower else limit)
            self._shortage, self._refused_at = shortage, time.monotonic()
        if shortage.is_limit:
            kept_sessions.close_all()
            for group in self.groups if lower else ():
                group.close_idle_connections()
        if shortage is not before:
            self._on_change()
            send_safely(signals.worker_throttled.send_robust, sender=type(self), cause=shortage.value)

    def _free_descriptors(self, *, lower: bool) -> None:
        """Close the idle connections of this process. If `lower` is true, also halve the number of jobs that it runs."""
        groups = [group for group in self.groups if not group.has_children]
        with self._lock:
            running = sum(group.running for group in groups)
            has_just_lowered = time.monotonic() - self._refused_at < HALVING_SECONDS
            # A job that fails alone has not competed with others.
            if lower and running > 1 and not has_just_lowered:
                self._lowest = min(running // 2, self._limit()) if self.shortage else running // 2
                self._shortage, self._refused_at = Shortage.NO_DESCRIPTORS, time.monotonic()

        kept_sessions.close_all()
        for group in groups:
            group.close_idle_connections()

    def _steps(self) -> int:
        return int((time.monotonic() - self._refused_at) / STEP_SECONDS)

    def _limit(self) -> int:
        return self._lowest + (1 << min(self._steps(), STEPS_UNTIL_LIFTED)) - 1

    def _load(self, *, each_async: bool) -> int:
        return sum(
            group.threads.busy
            + group.threads.unassigned
            + (group.coroutines.pending if each_async else bool(group.coroutines.pending))
            for group in self.groups
        )
