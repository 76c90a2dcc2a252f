"""Reap the orphans that the supervisor inherits as the first process of a container, or as a subreaper."""

from __future__ import annotations

import contextlib
import ctypes
import os
import sys
from collections.abc import Container
from typing import Final

PR_GET_CHILD_SUBREAPER: Final = 37


def inherits_orphans() -> bool:
    """Return whether the kernel makes this process the parent of orphans."""
    if sys.platform != "linux":
        return False
    is_subreaper = ctypes.c_int(0)
    ctypes.CDLL(None).prctl(PR_GET_CHILD_SUBREAPER, ctypes.byref(is_subreaper), 0, 0, 0)
    return os.getpid() == 1 or bool(is_subreaper.value)


def reap_orphans(workers: Container[int]) -> None:
    """Collect the exit codes of zombie processes. Stop at a worker process: multiprocessing must collect its exit code."""
    with contextlib.suppress(ChildProcessError):
        while (found := os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)) and found.si_pid not in workers:
            os.waitpid(found.si_pid, os.WNOHANG)
