"""
End the programs that the jobs of a worker process started, once that process has ended.

A worker process leads a process group, which its programs inherit. A program that leaves the group is recognised
by a marker: a unique value of RLIMIT_LOCKS. Linux does not enforce that limit, and unlike an environment variable it
survives `env={}` and programs that overwrite their process title. Without /proc, only the process group is ended.

This module imports only the standard library, because the guard (see `start_guard`) runs it as a script.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import resource
import signal
import subprocess
import sys
import time
import uuid
from collections.abc import Container, Iterator
from pathlib import Path
from typing import Final

RLIMIT_LOCKS: Final = 10  # Linux's number for this limit, which Python's resource module does not define
# How long to wait for killed subprocesses to exit. One that takes longer is stuck in the kernel and runs no more code.
EXIT_WAIT_SECONDS: Final = 1.0
ORDERLY: Final = "orderly"
GUARD: Final = """exec 3<&0; (trap '' HUP INT QUIT TERM; read -r how <&3; exec "$@" "$how") &"""

_guard_pipe: list[int] = []


def marker_of(worker: uuid.UUID) -> int:
    """Return the RLIMIT_LOCKS value that identifies a worker process's subprocesses. It exceeds any real limit."""
    return (1 << 61) | (worker.int & ((1 << 60) - 1))


def mark(marker: int) -> None:
    """Start a new process group and set RLIMIT_LOCKS to `marker`. Subprocesses inherit both, and are found by them."""
    with contextlib.suppress(OSError):
        os.setpgid(0, 0)
    if sys.platform == "linux":
        with contextlib.suppress(OSError, ValueError):
            resource.setrlimit(RLIMIT_LOCKS, (marker, resource.getrlimit(RLIMIT_LOCKS)[1]))


def mark_child(marker: int) -> None:
    """In a child of the process pool, do as `mark()` does, and keep the worker process's marker as the hard limit."""
    if sys.platform == "linux":
        with contextlib.suppress(OSError, ValueError):
            resource.setrlimit(RLIMIT_LOCKS, (marker, marker))
    mark(marker_of_child(marker, os.getpid()))


def marker_of_child(marker: int, pid: int) -> int:
    """Return the value that identifies a child's subprocesses. A soft limit must not exceed the hard one."""
    return marker - pid


def start_guard(marker: int) -> None:
    """
    Start the guard: a shell that waits for this process to exit and then kills the subprocesses of its jobs.

    The guard covers the case that the supervisor has died too. It is not a child of this process, so `os.wait()` in a
    task does not see it. If there is no /bin/sh, no guard is started.
    """
    reader, writer = os.pipe()
    script = [sys.executable, "-I", "-S", __file__, str(os.getpid()), str(marker)]
    with contextlib.suppress(OSError):
        subprocess.run(
            ["/bin/sh", "-c", GUARD, "pgbus-guard", *script],
            stdin=reader,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            check=False,
        )
    os.close(reader)
    _guard_pipe.append(writer)
    os.register_at_fork(after_in_child=_close_guard_pipe)


def announce_orderly_exit() -> None:
    """
    Tell the watcher shell, which cleans up subprocesses after this process exits, that all jobs have finished.

    No newline is sent, so the shell's `read` keeps waiting until this process exits.
    """
    for writer in _guard_pipe:
        with contextlib.suppress(OSError):
            os.write(writer, ORDERLY.encode())


def end_programs(group: int, marker: int | None) -> None:
    """Kill the processes that are in the process group or whose RLIMIT_LOCKS is `marker`, and wait for their exit."""
    deadline = time.monotonic() + EXIT_WAIT_SECONDS
    while _kill_all(group, marker) and time.monotonic() < deadline:  # Repeat, since a process may have forked.
        time.sleep(0.002)
    with contextlib.suppress(OSError):
        os.killpg(group, signal.SIGKILL)


def _kill_all(group: int, marker: int | None) -> bool:
    """Send SIGKILL to each matching process; return whether any of them was still running."""
    running = False
    for folder in Path("/proc").glob("[0-9]*"):
        pid = int(folder.name)
        with contextlib.suppress(OSError, ValueError):  # The process has just exited, or belongs to another user.
            state, _, its_group, *_ = (folder / "stat").read_bytes().rpartition(b")")[2].split()
            if pid != os.getpid() and (int(its_group) == group or _carries(folder, marker)):
                os.kill(pid, signal.SIGKILL)  # Signal zombies too: their other threads may still be running.
                running |= state not in {b"Z", b"X"}
    return running


def _carries(folder: Path, marker: int | None) -> bool:
    return marker is not None and b" %d " % marker in (folder / "limits").read_bytes()


def _close_guard_pipe() -> None:
    while _guard_pipe:
        os.close(_guard_pipe.pop())


if __name__ == "__main__":
    end_programs(int(sys.argv[1]), None if sys.argv[3] == ORDERLY else int(sys.argv[2]))


# --- Reap the orphans that the supervisor inherits as the first process of a container, or as a subreaper ---

PR_SET_CHILD_SUBREAPER: Final = 36
PR_GET_CHILD_SUBREAPER: Final = 37


def inherits_orphans() -> bool:
    """Return whether the kernel makes this process the parent of orphans."""
    if sys.platform != "linux":
        return False
    is_subreaper = ctypes.c_int(0)
    ctypes.CDLL(None).prctl(PR_GET_CHILD_SUBREAPER, ctypes.byref(is_subreaper), 0, 0, 0)
    return os.getpid() == 1 or bool(is_subreaper.value)


@contextlib.contextmanager
def adopting_orphans() -> Iterator[None]:
    """Make this process the parent of its descendants' orphans in the block. Raise OSError if the system cannot."""
    before = inherits_orphans()
    if sys.platform != "linux" or ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0):
        raise OSError("it lacks Linux's PR_SET_CHILD_SUBREAPER")
    try:
        yield
    finally:
        ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, int(before), 0, 0, 0)


def reap_orphans(workers: Container[int]) -> None:
    """Collect the exit codes of zombie processes. Stop at a worker process: its handle must collect its exit code."""
    with contextlib.suppress(ChildProcessError):
        while (found := os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)) and found.si_pid not in workers:
            os.waitpid(found.si_pid, os.WNOHANG)
