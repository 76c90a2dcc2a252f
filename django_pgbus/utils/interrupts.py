"""
Deliver an interrupt to a job's thread without harming `logging`, which all threads of the process share.

An interrupt is an exception that can arrive at any bytecode. In a log call, it can leave a lock taken or a file half
rotated, and a handler's `except Exception` would swallow it. So log calls are shielded:

    Where the thread is                       What happens
    outside a shielded call                   the interrupt is raised at once
    in a shielded call                        the interrupt is deferred, and raised when the call ends
    still in it after `MAX_DELAY_SECONDS`     `BrokenOff` ends the call, and then the interrupt is raised

`BrokenOff` can leave a lock of `logging` with the thread, and so can an interrupt in a call such as `getLogger()`. The
thread releases such locks when a shielded call begins or is broken off, and when its run ends.

Loguru and structlog are shielded too, but their locks have no owner, so a thread cannot tell whether to release one. Only
the oldest of their calls is broken off, because a later one may be waiting for a lock and would keep it.
"""

from __future__ import annotations

import contextlib
import logging
import os
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import wraps
from types import FunctionType
from typing import Final, ParamSpec, TypeVar

from django_pgbus.utils.locking import InterruptSafeLock

P = ParamSpec("P")
T = TypeVar("T")
# Raises an exception in the thread with this id, soon. None withdraws one that has not been raised yet.
RaiseIn = Callable[[int, type[BaseException] | None], None]

MAX_DELAY_SECONDS: Final = 0.5
_RLOCK: Final = type(threading.RLock())


class BrokenOff(BaseException):
    """Ends a shielded call that has delayed an interrupt for too long. A log handler does not catch it."""


@dataclass(slots=True)
class _Deferred:
    exception: type[BaseException]
    raise_in: RaiseIn
    break_off_at: float


class _Sending:
    """Holds the lock under which interrupts are sent, so that a forked process can replace it."""

    lock = InterruptSafeLock()


# These hold thread ids. A sender writes `_deferred` before it reads `_shielded`, and a job's thread does the opposite. So
# at least one of them sees the other's write, and a log call needs no lock unless it meets an interrupt.
_shielded: Final[set[int]] = set()
_deferred: Final[dict[int, _Deferred]] = {}
_may_hold_log_locks: Final[set[int]] = set()
_in_log_library: Final[dict[int, None]] = {}  # the threads in a call of Loguru or structlog, oldest call first


def send(thread: int, exception: type[BaseException], raise_in: RaiseIn) -> None:
    """
    Raise `exception` in a thread as soon as it is outside a shielded call. This replaces a deferred interrupt.

    `raise_in` is the function that raises an exception in another thread. If the thread is in a shielded call, the
    interrupt stays in `_deferred`, and the thread raises it itself when that call ends.
    """
    with _Sending.lock:
        _deferred[thread] = _Deferred(exception, raise_in, time.monotonic() + MAX_DELAY_SECONDS)
        if thread not in _shielded:
            try:
                _may_hold_log_locks.add(thread)
                raise_in(thread, exception)
            finally:
                del _deferred[thread]


def break_off_if_overdue(thread: int, now: float) -> bool:
    """End a thread's shielded call if it has delayed an interrupt for `MAX_DELAY_SECONDS`. Return whether it has."""
    with _Sending.lock:
        deferred = _deferred.get(thread)
        if deferred is None or now < deferred.break_off_at or thread not in _shielded:
            return False
        deferred.break_off_at = now + MAX_DELAY_SECONDS
        later_callers = list(_in_log_library.copy())[1:]  # They may be waiting for the lock of the oldest one.
        if thread in later_callers:
            return False
        _may_hold_log_locks.add(thread)
        deferred.raise_in(thread, BrokenOff)
        return True


def next_break_off() -> float:
    """Return the monotonic time at which `break_off_if_overdue()` must next be called."""
    return min((deferred.break_off_at for deferred in _deferred.copy().values()), default=float("inf"))


def end_run(thread: int) -> None:
    """Clean up after the interrupts of the calling thread's run, which can get no more of them."""
    if thread in _deferred:
        with _Sending.lock:
            _deferred.pop(thread, None)
    _release_log_locks(thread)


def shielded(function: Callable[P, T]) -> Callable[P, T]:
    """Decorate a function, so that an interrupt is raised after its call instead of inside it."""

    @wraps(function)
    def wrapper(*args: P.args, **kwargs: P.kwargs) -> T:
        thread = threading.get_ident()
        if thread in _shielded:  # This call is nested in another shielded call, which will raise the interrupt.
            return function(*args, **kwargs)
        try:
            try:
                _shielded.add(thread)
                _wait_for_sender(thread)
                _release_log_locks(thread)
                return function(*args, **kwargs)
            finally:
                _shielded.discard(thread)
                _wait_for_sender(thread)
        finally:  # `BrokenOff` can cut the inner block short, but cannot arrive after it.
            if thread in _deferred:
                _raise_deferred(thread)

    return wrapper


def shield_handle(handle: Callable[P, T]) -> Callable[P, T]:
    """Shield `Logger.handle`, which calls a record's handlers. In a worker, it and the next two are patched in."""
    return _decorate_as("logging", shielded, handle)


def shield_loguru(emit: Callable[P, T]) -> Callable[P, T]:
    """Shield Loguru's `Handler.emit`, which writes a line under the handler's lock."""
    return _decorate_as("loguru", shielded, _decorate_as("loguru", _in_order, emit))


def shield_structlog(log: Callable[P, T]) -> Callable[P, T]:
    """Shield the method that runs structlog's processors and writes their result."""
    return _decorate_as("structlog", shielded, _decorate_as("structlog", _in_order, log))


def _in_order(function: Callable[P, T]) -> Callable[P, T]:
    """Record the order in which threads enter the function, because only the oldest call may be broken off."""

    @wraps(function)
    def wrapper(*args: P.args, **kwargs: P.kwargs) -> T:
        thread = threading.get_ident()
        if thread in _in_log_library:  # A nested call keeps the place of the outer one.
            return function(*args, **kwargs)
        try:
            _in_log_library[thread] = None
            return function(*args, **kwargs)
        finally:
            _in_log_library.pop(thread, None)

    return wrapper


def _decorate_as(library: str, decorator: Callable[..., object], function: Callable[P, T]) -> Callable[P, T]:
    """
    Apply a decorator of this module, so that the search for a log line's caller skips the wrapper's frame.

    `logging` and Loguru's handler for it skip frames by file name. structlog skips them by the module name in their globals.
    """
    namespace = globals() | {"__name__": library}  # A copy is enough, because no global is ever reassigned.
    wrapper: Callable[P, T] = FunctionType(decorator.__code__, namespace)(function)
    wrapper.__code__ = wrapper.__code__.replace(co_filename=logging.__file__, co_name="shielded_by_pgbus")
    return wrapper


def _wait_for_sender(thread: int) -> None:
    """
    Wait until a sender that is interrupting this thread has finished, so that its exception arrives here.

    The sender may have read `_shielded` just before this thread changed it, and so may still act on the old value.
    """
    if thread in _deferred:
        with _Sending.lock:
            pass


def _raise_deferred(thread: int) -> None:
    """Raise the interrupt that was deferred during the calling thread's shielded call, if it is still pending."""
    with _Sending.lock:
        deferred = _deferred.pop(thread, None)
        if deferred is None:  # The sender has raised it.
            return
        deferred.raise_in(thread, None)  # Withdraw a `BrokenOff` that has been sent, but has not arrived yet.
    _release_log_locks(thread)
    raise deferred.exception


def _release_log_locks(thread: int) -> None:
    """Release the locks of `logging` that an interrupt has left with the calling thread."""
    if thread not in _may_hold_log_locks:
        return
    _in_log_library.pop(thread, None)  # `BrokenOff` may have cut the removal short.
    handlers = [reference() for reference in getattr(logging, "_handlerList", []).copy()]
    locks = [getattr(handler, "lock", None) for handler in handlers]
    for lock in (getattr(logging, "_lock", None), *locks):
        if isinstance(lock, _RLOCK):  # Any other lock would let this thread release it for its real owner.
            with contextlib.suppress(RuntimeError):  # This thread does not hold it, or no longer does.
                while True:  # The thread may have acquired it several times.
                    lock.release()
    _may_hold_log_locks.discard(thread)


def _forget_threads() -> None:
    _Sending.lock = InterruptSafeLock()
    _shielded.clear()
    _deferred.clear()
    _in_log_library.clear()
    _may_hold_log_locks.clear()


if hasattr(os, "register_at_fork"):  # Windows has no fork.
    os.register_at_fork(after_in_child=_forget_threads)
