"""
Keep the order in which the steps of a job began and ended, so that concurrent code takes the same path in every run.

An outcome is handed back only after every step that ended before it was handed back, and every step that began before
it ended has begun again. A new outcome comes after all stored ones.

A step that nothing can call any more is skipped. Otherwise, time cannot tell a slow step from a removed one, so each step
stores a hash of the workflow's code. While that is unchanged, a late step normally fails the attempt instead:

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
from collections.abc import Callable, Collection
from functools import cache
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Final, NamedTuple

from django_pgbus.formats.payload import decode_result
from django_pgbus.locking import InterruptSafeLock
from django_pgbus.workflows import patience
from django_pgbus.workflows.failures import Turn
from django_pgbus.workflows.store import FAILED, WAITING, Checkpoint

KINDS: Final = frozenset({"step", "sleep", "receive", "gather"})
# How much later than in its first run a step of other code may begin before it is skipped.
GRACE_SECONDS: Final = 5.0
# The most that one pause between two stored events adds to that. A longer one was probably spent outside a run.
MAX_GAP_SECONDS: Final = 300.0
# A thread gets a tenth of the time that it first had to act on an outcome before another gets one, within these limits.
MIN_HEAD_START_SECONDS: Final = 0.0005
MAX_HEAD_START_SECONDS: Final = 0.1
POLL_SECONDS: Final = 0.01


class _Event(NamedTuple):
    turn: Turn
    is_end: bool
    name: str
    offset: float = 0.0  # for how long the job had been running


@cache
def hash_of_code(module_name: str) -> str | None:
    """Return a hash of a task's module and of the modules with steps that it imports, or None if a file is missing."""
    try:
        own = sys.modules[module_name]
        # isinstance() would evaluate lazy objects.
        named = [
            value for value in list(vars(own).values()) if issubclass(type(value), (ModuleType, FunctionType, type))
        ]
        modules = {
            module
            for module in map(inspect.getmodule, named)
            if module and not module.__name__.startswith("django_pgbus")
        }
        others = sorted(Path(file).read_bytes() for module in modules - {own} if (file := vars(module).get("__file__")))
        sources = [Path(inspect.getfile(own)).read_bytes(), *(source for source in others if b"workflows" in source)]
    except (KeyError, OSError, TypeError):
        return None
    return hashlib.sha256(b"".join(sources)).hexdigest()[:16]


def turn_of(step: Checkpoint) -> Turn | None:
    """Return the place of a step's outcome among the others, or None if that is unknown."""
    if step.state == FAILED:  # An error is stored some time after it is raised.
        turn = decode_result(step.value).get("turn")
        return (turn[0], turn[1]) if turn else None
    return None if step.finished_at is None else (step.finished_at.timestamp(), 0)


class History:
    """The beginnings and ends of steps that this run's code has yet to reach. Threads may share it."""

    def __init__(self, fail: Callable[[BaseException], object], attempts: int) -> None:
        self.expected: set[str] = set()  # the stored steps that this run's code must reach, because it is unchanged
        self._fail, self._patience = fail, patience.after(max(attempts - 1, 0), patience.SECONDS)
        self.writing: set[str] = set()  # the steps whose outcome is being stored, and whose turn is not known yet
        self._lock = InterruptSafeLock()
        self._changed = self._lock.condition()
        self._events: list[_Event] = []  # a heap
        self._begun: set[str] = set()
        self._ended: set[str] = set()
        self._latest = 0.0  # when the last known event happened
        self._turn: Turn = (0.0, 0)  # the latest that was handed back
        self._started_at = self._progress_at = self._ended_at = time.monotonic()
        self._ended_in: int | None = None  # the thread that got the last outcome

    def load(self, steps: Collection[Checkpoint], code_hash: str | None) -> None:
        """Add the steps of earlier runs."""
        self.expected = {step.name for step in steps if code_hash and step.code_hash == code_hash}
        found: list[tuple[Turn, bool, str, int]] = []
        for step in steps:
            # A waiting sleep with a value counts the attempts of another step.
            if step.kind not in KINDS or (step.kind == "sleep" and step.state == WAITING and step.value):
                continue
            # A wait's row names the run in which it ended, which need not be the run in which it began.
            found.append(((step.started_at.timestamp(), 0), False, step.name, step.delivery * (step.kind == "step")))
            if (turn := turn_of(step)) is not None:
                found.append((turn, True, step.name, step.delivery * (step.state != FAILED)))
        offset, last_run = 0.0, 0
        with self._lock:
            for turn, is_end, name, run in sorted(found):
                if self._latest and not 0 < last_run < run:
                    offset += min(turn[0] - self._latest, MAX_GAP_SECONDS)
                self._latest, last_run = turn[0], max(last_run, run)
                self._events.append(_Event(turn, is_end, name, offset))

    def add(self, step: Checkpoint) -> None:
        """Add an outcome that this run has stored."""
        if step.kind in KINDS and step.state != FAILED and (turn := turn_of(step)) is not None:
            with self._lock:
                self._latest, self._progress_at = max(self._latest, turn[0]), time.monotonic()
                heapq.heappush(self._events, _Event(turn, True, step.name))

    def begin(self, name: str) -> None:
        """Record that the code has called a step. `end()` must follow."""
        with self._lock:
            self._begun.add(name)
            self._progress_at = time.monotonic()
            self._changed.notify_all()

    def end(self, name: str, turn: Turn | None, *, is_new_error: bool = False) -> Turn:
        """Record that the code now gets a step's outcome, and return the turn to store with a new error."""
        with self._lock:
            self._ended.add(name)
            self._progress_at = self._ended_at = time.monotonic()
            self._ended_in = threading.get_ident()
            seconds, errors = max(self._turn, turn or self._turn)
            self._turn = seconds, errors + is_new_error
            self._changed.notify_all()
            return self._turn

    def last_turn(self) -> tuple[float, float]:
        """Return a place after all known events, for an outcome that is not stored."""
        return self._latest, math.inf

    def allows(
        self,
        name: str,
        turn: tuple[float, float],
        may_arrive: Callable[[], bool] | None,
        is_contended: Callable[[], bool] = bool,
    ) -> bool:
        """
        Return whether an outcome is next.

        may_arrive: tells whether other code of the job could still call a step. With None, no step is given up.
        is_contended: tells whether that code only waits for a lock, which the caller of this step may be holding.
        """
        with self._lock:
            while self._events:
                event = self._events[0]
                if event.name not in (self._ended if event.is_end else self._begun):
                    if event.turn >= turn or event.name == name:
                        break
                    if event.name in self._begun or may_arrive is None:
                        return False
                    late_by = time.monotonic() - max(self._started_at + event.offset, self._progress_at)
                    if may_arrive() and (
                        late_by < GRACE_SECONDS or (not is_contended() and self.insists_on(event.name, late_by))
                    ):
                        return False
                heapq.heappop(self._events)
            return True

    def insists_on(self, name: str, late_by: float) -> bool:
        """Return whether the replay must keep waiting to repeat a step. Fail the attempt once it has waited too long."""
        if name in self.expected and late_by >= self._patience:
            self._fail(
                TimeoutError(
                    f"The replay did not repeat the step {name!r} within {self._patience:g} s, although the task's module "
                    "is unchanged. Going on could take another branch, so the attempt fails. Move slow work, locks and "
                    "whatever decides which steps are called into steps. If you removed this step on purpose, deploy "
                    "any change to the task's module."
                )
            )
        return name in self.expected

    def wait(self, name: str, turn: Turn | None, may_arrive: Callable[[], bool], is_over: Callable[[], bool]) -> None:
        """Block this thread until an outcome is next, or the run is over."""
        place, earlier_writes = turn or self.last_turn(), self.writing.copy()
        with self._lock:
            while not is_over():
                seconds = POLL_SECONDS
                if earlier_writes.isdisjoint(self.writing) and self.allows(name, place, may_arrive):
                    if self._ended_in in {None, threading.get_ident()}:
                        return
                    head_start = min(
                        max((place[0] - self._turn[0]) / 10, MIN_HEAD_START_SECONDS), MAX_HEAD_START_SECONDS
                    )
                    if (seconds := self._ended_at + head_start - time.monotonic()) <= 0:
                        return
                self._changed.wait(seconds)
