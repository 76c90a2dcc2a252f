"""Detect in a worker process that its supervisor has died."""

from __future__ import annotations

import multiprocessing
import os
import threading
from collections.abc import Callable
from multiprocessing.connection import wait
from typing import Final

CHECK_INTERVAL_SECONDS: Final = 2.0


def watch_supervisor(on_exit: Callable[[], object]) -> threading.Thread | None:
    """
    Start a thread that calls `on_exit` once when the parent process has ended.

    Return None if this process was not started by `multiprocessing`. The parent's exit closes a pipe, which the thread
    notices at once. It also checks the parent's pid, in case another process has inherited the pipe and keeps it open.
    """
    parent = multiprocessing.parent_process()
    if parent is None:
        return None
    sentinel, pid = parent.sentinel, parent.pid

    def watch() -> None:
        while os.getppid() == pid and not wait([sentinel], CHECK_INTERVAL_SECONDS):
            pass
        on_exit()

    thread = threading.Thread(target=watch, name="pgbus-orphan-watch", daemon=True)
    thread.start()
    return thread
