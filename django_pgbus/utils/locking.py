"""The lock for code that runs in a job's thread, where a timeout or a lost lease can raise an exception at any moment."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable


class InterruptSafeLock:
    """
    A reentrant lock for `with` statements that an interrupt cannot leave locked.

    Python 3.14 can raise a pending exception after `with` has acquired a built-in lock and before the block begins, and
    then never releases the lock (https://github.com/python/cpython/issues/148874). That happens to a thread that is
    interrupted while it waits for the lock. There is no such gap after an `__enter__` that is written in Python.
    """

    __slots__ = ("_lock",)

    def __init__(self) -> None:
        self._lock = threading.RLock()  # It knows its owner, so `__enter__` cannot release it for another thread.

    def condition(self) -> threading.Condition:
        """Return a condition variable for this lock. Enter the lock to use it, because entering a condition has the gap."""
        return threading.Condition(self._lock)

    def __enter__(self) -> None:
        try:
            self._lock.acquire()
        except BaseException:
            with contextlib.suppress(RuntimeError):  # A signal ended the wait before this thread got the lock.
                self._lock.release()
            raise

    @property
    def __exit__(self) -> Callable[..., None]:
        # `with` looks this up before it enters. A method written in Python could be interrupted before its first line.
        return self._lock.__exit__
