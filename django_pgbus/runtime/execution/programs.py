"""
Find and terminate the subprocesses ("programs") that a job started, including their descendants.

They are found in three ways:

- By pid. The scope records what `subprocess` and `multiprocessing` start, and `started_by_thread()` finds the rest.
- As the descendants of those processes, in the system's process table.
- By a mark in the environment, `MARKER_VARIABLE`, which descendants inherit. Say a job runs `sh -c "convert ... &"`.
  Once the shell has exited, only the mark ties `convert` to the job.

All of this reads Linux's /proc. Other systems have only the recorded pids and their descendants, which `ps` lists.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterable, Mapping
from dataclasses import field
from pathlib import Path
from typing import Any, Final, NamedTuple

from django_pgbus.storage.queues.run_state import LOCAL, RunState
from django_pgbus.utils import internals

MARKER_VARIABLE: Final = "PGBUS_RUN"
SIGTERM_TO_SIGKILL_SECONDS: Final = 2.0
WAIT_AFTER_SIGKILL_SECONDS: Final = 3.0  # Uninterruptible I/O can take longer.
EXIT_POLL_SECONDS: Final = 0.02
# A process that started this much later than recorded is a different one with a reused pid.
START_TOLERANCE_SECONDS: Final = 1.0
PROC: Final = Path("/proc")

# Indexes into the fields of /proc/PID/stat that follow the command's name; see proc(5).
_STATE_FIELD: Final = 0
_PARENT_PID_FIELD: Final = 1
_START_TICKS_SINCE_BOOT_FIELD: Final = 19
_EXITED_STATES: Final = frozenset({b"Z", b"X"})  # zombie and dead
_PS_ZOMBIE_STATE: Final = "Z"


class Programs(RunState):
    """Whether a run has started a program, which the signal that stops a worker may also reach; see `stop_signal.py`."""

    were_started: bool = field(default=False, metadata=LOCAL)


class ProcessInfo(NamedTuple):
    """One entry of the system's process table."""

    parent_pid: int
    started_at: float | None  # monotonic start time, rounded down to a clock tick; None without /proc


def marked_environment(env: Mapping[Any, Any] | None, mark: str) -> Mapping[Any, Any] | None:
    """Return Popen's argument `env` with MARKER_VARIABLE added, or unchanged if the program is to get no mark."""
    environment: Mapping[Any, Any] | None
    if env is None:  # The program inherits this process's environment.
        environment = _inherited_environment()
        if environment is None:  # It cannot be read, so let the program inherit it without a mark.
            return None
    else:
        # A caller that leaves out even PATH has kept the environment minimal on purpose, so add nothing to it.
        if not any(name in ("PATH", b"PATH") for name in env):
            return env
        environment = env

    # Popen also accepts names as bytes. Decode them, so that the mark replaces an earlier one of either type.
    variables = {os.fsdecode(name): value for name, value in environment.items()}
    return {**variables, MARKER_VARIABLE: mark}


def _inherited_environment() -> dict[str, str] | None:
    """
    Return the environment that a subprocess would inherit, or None if it cannot be read.

    That is the C library's. `os.environ` lacks what os.putenv() and C code have set.
    """
    try:
        import ctypes

        # C's `environ` is an array of b"NAME=value" that ends with NULL, which ctypes returns as None.
        environ = ctypes.POINTER(ctypes.c_char_p).in_dll(ctypes.CDLL(None), "environ")
        read_next_entry = map(environ.__getitem__, itertools.count()).__next__
        # Unlike a loop, this line runs no Python code, so it keeps the GIL: no other thread can call os.putenv() and
        # move the array meanwhile.
        entries = list(iter(read_next_entry, None))
    except (ImportError, OSError, ValueError):
        return None

    split_entries = (os.fsdecode(entry).partition("=") for entry in entries)
    return {name: value for name, _, value in split_entries if name}


def started_by_thread(native_thread_id: int | None, since: float) -> list[int]:
    """Return the pids of the running programs that the thread has started since a monotonic time. Linux only."""
    # multiprocessing starts helper processes that all jobs share. If this version of Python hides their pids, any of the
    # thread's processes could be one of them, and none may be terminated.
    if not internals.has(*internals.SHARED_SERVERS):
        return []

    try:
        pids = [int(pid) for pid in (PROC / f"self/task/{native_thread_id}/children").read_text().split()]
    except OSError:  # The thread has ended, or the system has no such file.
        return []

    # Start times are rounded down to a clock tick, so a process can seem up to one tick older than it is.
    tick_seconds = 1 / os.sysconf("SC_CLK_TCK")
    return [pid for pid in pids if _has_started_since(pid, since - tick_seconds)]


def _has_started_since(pid: int, since: float) -> bool:
    process = _read_process(pid)
    if process is None or process.started_at is None:
        return False
    return process.started_at >= since


def end(recorded: Mapping[int, float], marks: Iterable[str]) -> None:
    """
    Send SIGTERM to processes and their descendants, then SIGKILL after a grace period, and wait until they exit.

    recorded: process ids, each with a monotonic time at which the process existed.
    marks: values of MARKER_VARIABLE. Processes that have one of them in their environment are terminated too.
    """
    mark_assignments = {f"{MARKER_VARIABLE}={mark}".encode() for mark in marks}
    if not recorded and not mark_assignments:
        return

    table = _process_table()
    targets = {pid for pid, seen_at in recorded.items() if pid in table and _is_same_process(table[pid], seen_at)}
    targets -= _shared_servers()  # A job may have started multiprocessing's helper processes, but all jobs use them.

    kill_at = time.monotonic() + SIGTERM_TO_SIGKILL_SECONDS
    give_up_at = kill_at + WAIT_AFTER_SIGKILL_SECONDS
    signalled_pids: set[int] = set()
    while True:
        # Search again in each round, because a process may start others while it shuts down.
        still_running = targets & table.keys()
        targets = _with_descendants(still_running | _marked_processes(table, mark_assignments), table)
        now = time.monotonic()
        if not targets or now > give_up_at:  # Even SIGKILL does not end a process in uninterruptible I/O.
            return

        if now >= kill_at:
            _send_signal(targets, signal.SIGKILL)
        else:
            # A second SIGTERM could cut a program's cleanup short.
            _send_signal(targets - signalled_pids, signal.SIGTERM)
        signalled_pids |= targets

        time.sleep(EXIT_POLL_SECONDS)
        table = _process_table()


def _send_signal(pids: set[int], signal_number: signal.Signals) -> None:
    for pid in sorted(pids):
        with contextlib.suppress(OSError):  # The process has exited, or runs as another user.
            os.kill(pid, signal_number)


def _is_same_process(process: ProcessInfo, seen_at: float) -> bool:
    """Return whether `process` is the one that had its pid at the monotonic time `seen_at`. The system reuses pids."""
    if process.started_at is None:  # Without /proc, the only evidence is that this process has started it.
        return process.parent_pid == os.getpid()
    # A process that started later has only inherited the pid. The tolerance allows for inexact start times.
    return process.started_at <= seen_at + START_TOLERANCE_SECONDS


def _shared_servers() -> set[int | None]:
    """
    Return the pids of the helper processes that multiprocessing starts on first use and that all jobs share.

    The set has None for one that has not been started. Python offers these pids only as private attributes.
    """
    fork_server = getattr(sys.modules.get("multiprocessing.forkserver"), "_forkserver", None)
    resource_tracker = getattr(sys.modules.get("multiprocessing.resource_tracker"), "_resource_tracker", None)
    return {getattr(fork_server, "_forkserver_pid", None), getattr(resource_tracker, "_pid", None)}


def _with_descendants(pids: set[int], table: Mapping[int, ProcessInfo]) -> set[int]:
    while True:
        next_generation = {pid for pid, process in table.items() if process.parent_pid in pids} - pids
        if not next_generation:
            return pids
        pids = pids | next_generation


def _marked_processes(pids: Iterable[int], mark_assignments: set[bytes]) -> set[int]:
    if not mark_assignments:
        return set()

    marked_pids = set()
    for pid in pids:
        with contextlib.suppress(OSError):  # The process has exited or is another user's, or there is no /proc.
            # The file holds the process's environment, as in b"HOME=/root\0PGBUS_RUN=4f2a\0".
            if not mark_assignments.isdisjoint((PROC / f"{pid}/environ").read_bytes().split(b"\0")):
                marked_pids.add(pid)
    return marked_pids


def _process_table() -> dict[int, ProcessInfo]:
    """Return all running processes of the system, by pid."""
    if not (PROC / "self/stat").exists():  # as on macOS
        return _table_from_ps()

    pids = (int(entry.name) for entry in PROC.iterdir() if entry.name.isdigit())
    return {pid: process for pid in pids if (process := _read_process(pid)) is not None}


def _read_process(pid: int) -> ProcessInfo | None:
    """Return None if the process has exited."""
    try:
        # The line reads "PID (COMMAND) STATE PARENT ...". COMMAND can itself contain spaces and parentheses.
        _, _, after_command = (PROC / f"{pid}/stat").read_bytes().rpartition(b")")
    except OSError:
        return None

    fields = after_command.split()
    if not fields or fields[_STATE_FIELD] in _EXITED_STATES:
        return None

    # /proc counts from the system's boot, which is not the monotonic clock. Convert the start time by way of the age.
    started_after_boot = int(fields[_START_TICKS_SINCE_BOOT_FIELD]) / os.sysconf("SC_CLK_TCK")
    age = time.clock_gettime(time.CLOCK_BOOTTIME) - started_after_boot
    return ProcessInfo(parent_pid=int(fields[_PARENT_PID_FIELD]), started_at=time.monotonic() - age)


def _table_from_ps() -> dict[int, ProcessInfo]:
    # List all processes (-A). The "=" after each column's name leaves out the heading.
    listing = subprocess.run(["/bin/ps", "-A", "-o", "pid=,ppid=,stat="], capture_output=True, text=True, check=False)

    table = {}
    for line in listing.stdout.splitlines():
        pid, parent_pid, state = line.split()
        if not state.startswith(_PS_ZOMBIE_STATE):
            table[int(pid)] = ProcessInfo(parent_pid=int(parent_pid), started_at=None)
    return table
