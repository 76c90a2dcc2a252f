"""
Keep the order in which the steps of a job began and ended, so that concurrent code takes the same path in every run.

Each beginning and each end of a stored step is an event, and its turn is its place in that order. The code gets a
step's value or error only after it has repeated all earlier events. A new outcome comes after all stored ones.

A stored step that the replay has not called by its turn is late. If nothing can call it any more, it is skipped.
Otherwise, time cannot tell a slow step from a removed one, so each step stores a hash of the workflow's code:

    Situation                                             What the replay does with a late step
    the code is unchanged                                 waits for `patience.SECONDS`, then fails the attempt
    the code has changed since the step was stored        takes it for removed after `GRACE_SECONDS`
    the step began after an error that was not stored,    skips it after `GRACE_SECONDS`, because it may be unable to
    or the other tasks only await locks or queues         come first
    one task awaits a lock while another works on         skips it when the run's patience ends, because the work may be
                                                          an endless background task
"""

from __future__ import annotations

import hashlib
import heapq
import inspect
import math
import sys
import threading
import time
from collections.abc import Callable, Collection, Iterator
from functools import cache
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Final, NamedTuple

from django_pgbus.storage.formats.payload import decode_result
from django_pgbus.utils.locking import InterruptSafeLock
from django_pgbus.workflows import patience
from django_pgbus.workflows.failures import Turn
from django_pgbus.workflows.store import FAILED, WAITING, Checkpoint

ORDERED_KINDS: Final = frozenset({"step", "sleep", "receive", "gather"})
# The least that a replay waits for a late step that may yet be called, beyond the time that the code first took to reach it.
GRACE_SECONDS: Final = 5.0
# The most that a pause between two events adds to `seconds_into_job`. A longer one was probably spent outside a run.
MAX_GAP_SECONDS: Final = 300.0
# The limits of the time that a thread gets to act on an outcome before another thread gets the next one.
MIN_LEAD_SECONDS: Final = 0.0005
MAX_LEAD_SECONDS: Final = 0.1
POLL_SECONDS: Final = 0.01


class _Event(NamedTuple):
    turn: Turn
    is_end: bool
    name: str
    seconds_into_job: float = 0.0  # for how long the job had been running, in all its runs together


class _StoredEvent(NamedTuple):
    turn: Turn
    is_end: bool
    name: str
    delivery: int  # the run in which it happened, or 0 if that is unknown


@cache
def hash_of_code(module_name: str) -> str | None:
    """Return a hash of a task's module and of the modules with steps that it imports, or None if a file is missing."""
    try:
        task_module = sys.modules[module_name]
        files = [vars(module).get("__file__") for module in _modules_used_by(task_module)]
        imported_sources = sorted(Path(file).read_bytes() for file in files if file)
        sources = [Path(inspect.getfile(task_module)).read_bytes()]
        # A module that never mentions workflows is assumed to have no steps, so a change to it does not count.
        sources += [source for source in imported_sources if b"workflows" in source]
    except (KeyError, OSError, TypeError):
        return None
    return hashlib.sha256(b"".join(sources)).hexdigest()[:16]


def _modules_used_by(task_module: ModuleType) -> set[ModuleType]:
    """Return the other modules that define its global modules, functions and classes, except those of pgbus."""
    # isinstance() would evaluate lazy objects.
    definitions = [
        value for value in list(vars(task_module).values()) if issubclass(type(value), (ModuleType, FunctionType, type))
    ]
    modules = map(inspect.getmodule, definitions)
    return {module for module in modules if module and not module.__name__.startswith("django_pgbus")} - {task_module}


def turn_of(step: Checkpoint) -> Turn | None:
    """Return the turn of a step's end, or None if the step is still waiting or its error was stored without one."""
    if step.state == FAILED:
        # An error is stored some time after it is raised, so its value has the turn, as a list of two numbers.
        turn = decode_result(step.value).get("turn")
        return (turn[0], turn[1]) if turn else None
    return None if step.finished_at is None else (step.finished_at.timestamp(), 0)


def _events_of(step: Checkpoint) -> Iterator[_StoredEvent]:
    # A waiting sleep with a value is a counter of pgbus, such as that of a step's attempts. The code never calls it.
    if step.kind not in ORDERED_KINDS or (step.kind == "sleep" and step.state == WAITING and step.value):
        return
    # A row names the run that last wrote it. A wait may have begun in an earlier one, so its run is unknown (0).
    began_in = step.delivery if step.kind == "step" else 0
    yield _StoredEvent((step.started_at.timestamp(), 0), is_end=False, name=step.name, delivery=began_in)
    if (turn := turn_of(step)) is not None:
        # An error takes the timestamp of the outcome before it, which may be from an earlier run too.
        ended_in = 0 if step.state == FAILED else step.delivery
        yield _StoredEvent(turn, is_end=True, name=step.name, delivery=ended_in)


class History:
    """The events that this run's code has yet to repeat. Threads may share it."""

    def __init__(self, halt: Callable[[BaseException], object], attempts: int) -> None:
        self._halt = halt
        # Each failed attempt lengthens the wait for a late step, so a replay that is only slow gets more time.
        self._patience_seconds = patience.after(max(attempts - 1, 0), patience.SECONDS)
        self._lock = InterruptSafeLock()
        self._changed = self._lock.condition()

        self.being_stored: set[str] = set()  # These steps have an outcome whose turn is not known yet.
        self._required: set[str] = set()  # the stored steps that this run's code must reach, because it is unchanged
        self._events: list[_Event] = []  # a heap
        self._latest_timestamp = 0.0  # of all known events

        # What the code has done in this run. The times are monotonic.
        self._begun: set[str] = set()
        self._ended: set[str] = set()
        self._current_turn: Turn = (0.0, 0)
        self._started_at = self._last_progress_at = self._last_outcome_at = time.monotonic()
        self._last_outcome_thread: int | None = None

    def load(self, steps: Collection[Checkpoint], code_hash: str | None) -> None:
        """Add the steps of earlier runs. `code_hash` is that of the code which runs now."""
        self._required = {step.name for step in steps if code_hash and step.code_hash == code_hash}
        events = sorted(event for step in steps for event in _events_of(step))
        seconds_into_job = 0.0
        last_delivery = 0
        with self._lock:
            for event in events:
                timestamp, _ = event.turn
                # The job did not run between two deliveries, so a replay needs no time for that gap.
                starts_new_run = 0 < last_delivery < event.delivery
                if self._latest_timestamp and not starts_new_run:
                    seconds_into_job += min(timestamp - self._latest_timestamp, MAX_GAP_SECONDS)
                self._latest_timestamp = timestamp
                last_delivery = max(last_delivery, event.delivery)
                self._events.append(_Event(event.turn, event.is_end, event.name, seconds_into_job))

    def add(self, step: Checkpoint) -> None:
        """Add the end of a step that this run has stored. An error is left out, since it is stored after its turn."""
        if step.kind in ORDERED_KINDS and step.state != FAILED and (turn := turn_of(step)) is not None:
            with self._lock:
                timestamp, _ = turn
                self._latest_timestamp = max(self._latest_timestamp, timestamp)
                self._last_progress_at = time.monotonic()
                heapq.heappush(self._events, _Event(turn, is_end=True, name=step.name))

    def begin(self, name: str) -> None:
        """Record that the code has called a step. `end()` must follow."""
        with self._lock:
            self._begun.add(name)
            self._last_progress_at = time.monotonic()
            self._changed.notify_all()

    def end(self, name: str, turn: Turn | None, *, is_new_error: bool = False) -> Turn:
        """Record that the code now gets a step's outcome, and return the turn to store with a new error."""
        with self._lock:
            self._ended.add(name)
            self._last_progress_at = self._last_outcome_at = time.monotonic()
            self._last_outcome_thread = threading.get_ident()
            # A turn is (timestamp, counter). A new error has no stored time, so it takes the timestamp of the outcome
            # before it, and a higher counter.
            timestamp, errors = max(self._current_turn, turn or self._current_turn)
            self._current_turn = (timestamp, errors + 1 if is_new_error else errors)
            self._changed.notify_all()
            return self._current_turn

    def last_turn(self) -> tuple[float, float]:
        """Return a turn after all known events, for an outcome that is not stored."""
        return self._latest_timestamp, math.inf

    def is_next(
        self,
        name: str,
        turn: tuple[float, float],
        may_call_a_step: Callable[[], bool] | None,
        only_awaits_locks: Callable[[], bool] = lambda: False,
    ) -> bool:
        """
        Return whether the code may get the outcome of the step `name`, because all earlier events are repeated or skipped.

        may_call_a_step: tells whether other code of the job could still call a step. With None, no step is skipped.
        only_awaits_locks: tells whether that code is blocked by a lock, which the caller of this step may be holding.
        """
        with self._lock:
            while self._events:
                event = self._events[0]
                if not self._is_repeated(event):
                    if event.turn >= turn or event.name == name:  # No other step's event is left before this outcome.
                        return True
                    if event.name in self._begun:  # That step is in progress, and its outcome comes first.
                        return False
                    if may_call_a_step is None or self._waits_for_late_step(event, may_call_a_step, only_awaits_locks):
                        return False
                heapq.heappop(self._events)
            return True

    def _is_repeated(self, event: _Event) -> bool:
        return event.name in (self._ended if event.is_end else self._begun)

    def _waits_for_late_step(
        self, event: _Event, may_call_a_step: Callable[[], bool], only_awaits_locks: Callable[[], bool]
    ) -> bool:
        # The step is expected once this run has lasted as long as the code first took to reach it. Whenever another step
        # begins or ends, the replay is making progress, so the lateness is counted from then.
        late_by = time.monotonic() - max(self._started_at + event.seconds_into_job, self._last_progress_at)
        if not may_call_a_step():
            return False
        if late_by < GRACE_SECONDS:
            return True
        # If the other code only awaits a lock, this step's caller may hold it, and the late step could never come first.
        return not only_awaits_locks() and self.keeps_waiting_or_halts(event.name, late_by)

    def keeps_waiting_or_halts(self, name: str, late_by: float) -> bool:
        """Return whether the replay must keep waiting to repeat a step. Fail the attempt once it has waited too long."""
        if name in self._required and late_by >= self._patience_seconds:
            self._halt(
                TimeoutError(
                    f"The replay did not repeat the step {name!r} within {self._patience_seconds:g} s, although the "
                    "task's module is unchanged. Going on could take another branch, so the attempt fails. Move slow work, "
                    "locks and whatever decides which steps are called into steps. If you removed this step on purpose, "
                    "deploy any change to the task's module."
                )
            )
        return name in self._required

    def wait(
        self, name: str, turn: Turn | None, *, may_call_a_step: Callable[[], bool], is_over: Callable[[], bool]
    ) -> None:
        """Block this thread until an outcome is next, or the run is over."""
        own_turn = turn or self.last_turn()
        # A step that another thread is storing right now may get an earlier turn.
        earlier_writes = self.being_stored.copy()
        with self._lock:
            while not is_over():
                if earlier_writes.isdisjoint(self.being_stored) and self.is_next(name, own_turn, may_call_a_step):
                    seconds = self._lead_of_other_thread(own_turn)
                    if seconds <= 0:
                        return
                else:
                    seconds = POLL_SECONDS
                self._changed.wait(seconds)

    def _lead_of_other_thread(self, next_turn: tuple[float, float]) -> float:
        """
        Return for how many more seconds the thread that got the last outcome may act on it alone.

        Within limits, it gets a tenth of the time that first lay between the two outcomes, so a race's winner stays ahead.
        """
        if self._last_outcome_thread in {None, threading.get_ident()}:
            return 0.0
        original_lead = next_turn[0] - self._current_turn[0]
        lead = min(max(original_lead / 10, MIN_LEAD_SECONDS), MAX_LEAD_SECONDS)
        return self._last_outcome_at + lead - time.monotonic()
