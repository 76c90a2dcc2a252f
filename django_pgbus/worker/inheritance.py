"""
Keep a worker process's set-up from leaking into the subprocesses of its jobs.

Those subprocesses should behave as if they had been started from `manage.py shell`.
"""

from __future__ import annotations

import contextlib
import faulthandler
import fcntl
import multiprocessing
import os
import signal
import termios
import threading
from collections.abc import Iterable
from functools import cache
from pathlib import Path


def detach_from_terminal() -> None:
    """
    Give up the controlling terminal, and read standard input from /dev/null.

    A worker process is in a background process group. The terminal would suspend the whole group as soon as one program
    read from it or changed its mode.
    """
    with contextlib.suppress(OSError), Path("/dev/tty").open("rb", buffering=0) as terminal:
        fcntl.ioctl(terminal, termios.TIOCNOTTY)
    null = os.open(os.devnull, os.O_RDONLY)
    os.dup2(null, 0)
    os.set_inheritable(0, True)
    if null:
        os.close(null)


@cache
def chosen_start_method() -> str | None:
    """
    Return the multiprocessing start method that the project has set, if any.

    The result is cached, because starting a process makes the default method look as if the project had set it.
    """
    return multiprocessing.get_start_method(allow_none=True)


def forget_start_method() -> None:
    """Reset the multiprocessing start method, which is preset to `spawn` in a spawned process."""
    multiprocessing.set_start_method(None, force=True)


def adopt_start_method(chosen: str | None) -> None:
    """Use the supervisor's multiprocessing start method, unless the project's code has set one in this process."""
    if multiprocessing.get_start_method(allow_none=True) is None:
        multiprocessing.set_start_method(chosen, force=True)


def reset_signals_in_forks(numbers: Iterable[signal.Signals], dumps_stacks: signal.Signals) -> None:
    """
    Make forked processes restore the handlers that these signals have now. Call this before the worker sets handlers.

    Otherwise `Pool.terminate()` would wait forever for processes that treat SIGTERM as a request to drain. The signals
    are blocked during the fork, because Python discards a signal that arrives before the handlers are reset.
    """
    handlers = {number: signal.getsignal(number) for number in numbers}
    forking = threading.local()

    def block() -> None:
        forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, handlers)

    def unblock() -> None:
        signal.pthread_sigmask(signal.SIG_SETMASK, forking.mask)

    def reset() -> None:
        if handlers:
            faulthandler.unregister(dumps_stacks)
            signal.set_wakeup_fd(-1)
        # Remove each saved handler, so that if this process forks again, its child keeps the handlers that the task
        # installed.
        while handlers:
            number, handler = handlers.popitem()
            signal.signal(number, signal.SIG_DFL if handler is None else handler)
        unblock()

    os.register_at_fork(before=block, after_in_parent=unblock, after_in_child=reset)
