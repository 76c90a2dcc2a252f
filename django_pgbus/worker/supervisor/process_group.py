"""
End the programs that the jobs of a worker process started, once that process has ended.

A worker process leads a process group, which the programs inherit. A program that leaves the group is recognised by a
marker: a unique value of RLIMIT_LOCKS. Linux does not enforce that limit, and unlike an environment variable it survives
`env={}` and programs that overwrite their process title. Only the process group is ended without /proc, or after an
orderly exit, in which all jobs have finished.

The supervisor calls `end_programs()` after each exit. In case the supervisor has died too, each worker process also starts
a guard: a shell that waits for the process to exit, and then runs this module as a script. That is why the module imports
only the standard library.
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
# How long to wait for killed programs to exit. One that takes longer is stuck in the kernel and runs no more code.
EXIT_WAIT_SECONDS: Final = 1.0
EXIT_POLL_SECONDS: Final = 0.002
ORDERLY: Final = "orderly"  # what a worker process writes to its guard before an orderly exit

# The guard's shell script. Its standard input is a pipe from the worker process, and its arguments are a command.
#
#     exec 3<&0         keeps the pipe, because a background job gets /dev/null as its standard input
#     ( ... ) &         runs the rest in the background, so that the shell itself exits at once
#     trap '' ...       ignores the stop signals, which a platform may send to every process
#     read -r how <&3   waits until the pipe closes; `how` is then ORDERLY or empty
#     exec "$@" "$how"  runs the command, with `how` as its last argument
GUARD: Final = """exec 3<&0; (trap '' HUP INT QUIT TERM; read -r how <&3; exec "$@" "$how") &"""

# This process's end of the pipe to its guard. The list is empty if it has no guard, and otherwise has one descriptor.
_guard_pipe: list[int] = []


def marker_of(worker: uuid.UUID) -> int:
    """Return the RLIMIT_LOCKS value that identifies a worker process's programs. It exceeds any real limit."""
    # 60 bits of the id make the value unique. A higher bit makes it huge, while it still fits a signed 64-bit number.
    id_bits = worker.int & ((1 << 60) - 1)
    return (1 << 61) | id_bits


def mark(marker: int) -> None:
    """Start a new process group and set RLIMIT_LOCKS to `marker`. Programs inherit both, and are found by them."""
    # If the system refuses either step, the process works without it, and fewer of its programs are found.
    with contextlib.suppress(OSError):
        os.setpgid(0, 0)
    if sys.platform == "linux":
        with contextlib.suppress(OSError, ValueError):
            _soft_limit, hard_limit = resource.getrlimit(RLIMIT_LOCKS)
            resource.setrlimit(RLIMIT_LOCKS, (marker, hard_limit))


def mark_child(marker: int) -> None:
    """
    In a child of the process pool, start a new process group and set two markers. `marker` is the worker process's.

    That marker becomes the hard limit, and the child's own becomes the soft limit. `end_programs()` looks at both, so it
    finds the child's programs when either the child or the whole worker process has ended.
    """
    if sys.platform == "linux":
        with contextlib.suppress(OSError, ValueError):
            resource.setrlimit(RLIMIT_LOCKS, (marker, marker))
    mark(marker_of_child(marker, os.getpid()))


def marker_of_child(marker: int, pid: int) -> int:
    """Return the value that identifies a child's programs, given the worker process's marker and the child's pid."""
    # Subtract, because this becomes the soft limit, which must not exceed the hard limit (`marker`).
    return marker - pid


def start_guard(marker: int) -> None:
    """
    Start the guard: a shell that waits for this process to exit and then kills the programs of its jobs.

    The guard covers the case that the supervisor has died too. This process is not its parent, so `os.wait()` in a
    task does not see it. If there is no /bin/sh, no guard is started.
    """
    reader, writer = os.pipe()
    # -I and -S keep Python from loading anything but the standard library.
    command = [sys.executable, "-I", "-S", __file__, str(os.getpid()), str(marker)]
    with contextlib.suppress(OSError):
        subprocess.run(
            ["/bin/sh", "-c", GUARD, "pgbus-guard", *command],  # "pgbus-guard" is the shell's name for itself.
            stdin=reader,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            check=False,
        )
    os.close(reader)

    # The guard waits for the pipe to close, so only this process may keep it open, and not its forks.
    _guard_pipe.append(writer)
    os.register_at_fork(after_in_child=_close_guard_pipe)


def announce_orderly_exit() -> None:
    """
    Tell the guard that all jobs have finished, so that it spares the programs that have left the process group.

    No newline is sent, so the shell's `read` keeps waiting until this process exits.
    """
    for writer in _guard_pipe:
        with contextlib.suppress(OSError):
            os.write(writer, ORDERLY.encode())


def end_programs(group: int, marker: int | None) -> None:
    """
    Kill the processes that are in the process group or whose RLIMIT_LOCKS is `marker`, and wait for their exit.

    Without a marker, only the process group is killed.
    """
    deadline = time.monotonic() + EXIT_WAIT_SECONDS
    while _kill_all(group, marker) and time.monotonic() < deadline:  # Repeat, since a process may have forked.
        time.sleep(EXIT_POLL_SECONDS)

    # Without /proc, the loop has found nothing. This call comes last because it also kills the guard, which is in the
    # group and may be the caller.
    with contextlib.suppress(OSError):
        os.killpg(group, signal.SIGKILL)


def _kill_all(group: int, marker: int | None) -> bool:
    """Send SIGKILL to each other process that is in the group or has the marker. Return whether any was still running."""
    any_was_running = False
    for folder in Path("/proc").glob("[0-9]*"):
        pid = int(folder.name)
        with contextlib.suppress(OSError, ValueError):  # The process has just exited, or belongs to another user.
            state, _parent, its_group, *_ = stat_after_name(folder)
            if pid == os.getpid():  # The guard is in the group itself.
                continue
            if int(its_group) == group or _has_marker(folder, marker):
                os.kill(pid, signal.SIGKILL)  # Signal zombies too: their other threads may still be running.
                is_zombie_or_dead = state in {b"Z", b"X"}
                any_was_running |= not is_zombie_or_dead
    return any_was_running


def stat_after_name(proc_folder: Path) -> list[bytes]:
    """Return the fields of a process or thread from its state on (see proc_pid_stat(5)), or raise OSError."""
    # The line is "pid (name) state parent group ...", and the name may contain spaces and parentheses.
    return (proc_folder / "stat").read_bytes().rpartition(b")")[2].split()


def _has_marker(proc_folder: Path, marker: int | None) -> bool:
    if marker is None:
        return False
    # No real limit is as large as a marker, so it is enough to look for the number anywhere in the table of limits.
    return b" %d " % marker in (proc_folder / "limits").read_bytes()


def _close_guard_pipe() -> None:
    """In a fork of a worker process, close the pipe to the guard, which would otherwise wait for the fork's exit too."""
    while _guard_pipe:
        os.close(_guard_pipe.pop())


if __name__ == "__main__":
    # The guard runs this after its worker process has exited. `_how` is ORDERLY or empty.
    _group, _marker, _how = sys.argv[1:4]
    end_programs(int(_group), None if _how == ORDERLY else int(_marker))


# --- Reap the orphans that the supervisor inherits as the first process of a container, or as a subreaper ---

# When a process exits, Linux gives its subprocesses a new parent: the nearest ancestor that has declared itself a
# subreaper, or else process 1. That parent must reap them (collect their exit codes), or they remain as zombies.

# The options of prctl(2) that set and read whether this process is a subreaper.
PR_SET_CHILD_SUBREAPER: Final = 36
PR_GET_CHILD_SUBREAPER: Final = 37


def inherits_orphans() -> bool:
    """Return whether the kernel makes this process the parent of orphans, as process 1 or as a subreaper."""
    if sys.platform != "linux":
        return False
    is_subreaper = ctypes.c_int(0)
    ctypes.CDLL(None).prctl(PR_GET_CHILD_SUBREAPER, ctypes.byref(is_subreaper), 0, 0, 0)
    return os.getpid() == 1 or bool(is_subreaper.value)


@contextlib.contextmanager
def adopting_orphans() -> Iterator[None]:
    """Make this process the parent of its descendants' orphans in the block. Raise OSError if the system cannot."""
    inherited_before = inherits_orphans()
    # prctl() returns 0 on success.
    if sys.platform != "linux" or ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0):
        raise OSError("it lacks Linux's PR_SET_CHILD_SUBREAPER")
    try:
        yield
    finally:
        ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, int(inherited_before), 0, 0, 0)


def reap_orphans(worker_pids: Container[int]) -> None:
    """Collect the exit codes of the orphans that the supervisor has inherited, so that they do not remain as zombies."""
    with contextlib.suppress(ChildProcessError):  # The supervisor has no subprocesses at all.
        while True:
            # Look at the next zombie without collecting its exit code (WNOWAIT).
            zombie = os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
            if zombie is None:
                return
            # The handle of a worker process must collect that exit code. `waitid()` would return the same process again
            # until then, so leave the other zombies to the main loop's next call.
            if zombie.si_pid in worker_pids:
                return
            os.waitpid(zombie.si_pid, os.WNOHANG)
