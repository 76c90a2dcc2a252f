"""Find and terminate the subprocesses that a job started, including their descendants."""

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

from django_pgbus import internals
from django_pgbus.queues.run_state import LOCAL, RunState

# The environment variable that tags a job's subprocesses. Their descendants inherit it, so they can be found even after
# their parent has exited.
MARKER_VARIABLE: Final = "PGBUS_RUN"
GRACE_SECONDS: Final = 2.0  # how long to wait after SIGTERM before sending SIGKILL
KILL_WAIT_SECONDS: Final = 3.0  # how long to wait for the exit after SIGKILL; uninterruptible I/O can take longer
POLL_SECONDS: Final = 0.02
# A process that started this much later than recorded is a different one with a reused pid.
START_TOLERANCE_SECONDS: Final = 1.0
PROC: Final = Path("/proc")


class Programs(RunState):
    """Whether a run has started a subprocess. See `stop_signal.py`."""

    were_started: bool = field(default=False, metadata=LOCAL)


class ProcessInfo(NamedTuple):
    """A running process."""

    parent: int
    started: float | None  # monotonic start time, rounded down to a clock tick; None without /proc


def marked_environment(env: Mapping[Any, Any] | None, mark: str) -> Mapping[Any, Any] | None:
    """Return Popen's `env` with MARKER_VARIABLE added. An `env` without PATH is minimal on purpose and is left unchanged."""
    full = _inherited_environment() if env is None else env
    if full is None or (env is not None and not any(name in ("PATH", b"PATH") for name in env)):
        return env
    return {**{os.fsdecode(name): value for name, value in full.items()}, MARKER_VARIABLE: mark}


def _inherited_environment() -> dict[str, str] | None:
    """Return the C library's environment, or None. `os.environ` lacks what os.putenv() and C code have set."""
    try:
        import ctypes

        environ = ctypes.POINTER(ctypes.c_char_p).in_dll(ctypes.CDLL(None), "environ")
        # This line runs no Python code, so it keeps the GIL: no other thread can call os.putenv() and move the array.
        entries = list(iter(map(environ.__getitem__, itertools.count()).__next__, None))
    except (ImportError, OSError, ValueError):
        return None
    return {name: value for name, _, value in (os.fsdecode(entry).partition("=") for entry in entries) if name}


def children_of(thread_id: int | None, since: float) -> list[int]:
    """Return the processes that a thread of this process has started since a monotonic time. Linux only."""
    if not internals.has(*internals.SHARED_SERVERS):  # Any of them could be a server that other jobs need.
        return []
    try:
        children = [int(pid) for pid in (PROC / f"self/task/{thread_id}/children").read_text().split()]
    except OSError:
        return []
    earliest = since - 1 / os.sysconf("SC_CLK_TCK")
    return [pid for pid in children if (found := _read(pid)) and (found.started or 0.0) >= earliest]


def end(known: Mapping[int, float], marks: Iterable[str]) -> None:
    """
    Send SIGTERM to processes and their descendants, then SIGKILL after a grace period, and wait until they exit.

    known: process ids, each with a monotonic time at which the process existed.
    marks: values of MARKER_VARIABLE. Processes that have one of them in their environment are terminated too.
    """
    entries = {f"{MARKER_VARIABLE}={mark}".encode() for mark in marks}
    if not known and not entries:
        return
    table = _process_table()
    targets = {pid for pid, at in known.items() if pid in table and _is_same(table[pid], at)} - _shared_servers()
    kill_at = time.monotonic() + GRACE_SECONDS
    terminated: set[int] = set()
    while True:
        targets = _with_descendants((targets & table.keys()) | _marked(table, entries), table)
        now = time.monotonic()
        if not targets or now > kill_at + KILL_WAIT_SECONDS:
            return
        for pid in sorted(targets if now >= kill_at else targets - terminated):
            with contextlib.suppress(OSError):  # The process has exited, or runs as another user.
                os.kill(pid, signal.SIGKILL if now >= kill_at else signal.SIGTERM)
        terminated |= targets
        time.sleep(POLL_SECONDS)
        table = _process_table()


def _is_same(process: ProcessInfo, at: float) -> bool:
    return process.parent == os.getpid() if process.started is None else process.started <= at + START_TOLERANCE_SECONDS


def _shared_servers() -> set[int | None]:
    """Return the helper processes that multiprocessing starts on first use and that all jobs share."""
    server = getattr(sys.modules.get("multiprocessing.forkserver"), "_forkserver", None)
    tracker = getattr(sys.modules.get("multiprocessing.resource_tracker"), "_resource_tracker", None)
    return {getattr(server, "_forkserver_pid", None), getattr(tracker, "_pid", None)}


def _with_descendants(pids: set[int], table: Mapping[int, ProcessInfo]) -> set[int]:
    while more := {pid for pid, process in table.items() if process.parent in pids} - pids:
        pids = pids | more
    return pids


def _marked(pids: Iterable[int], entries: set[bytes]) -> set[int]:
    found = set()
    for pid in pids if entries else ():
        with contextlib.suppress(OSError):
            if not entries.isdisjoint((PROC / f"{pid}/environ").read_bytes().split(b"\0")):
                found.add(pid)
    return found


def _process_table() -> dict[int, ProcessInfo]:
    if not (PROC / "self/stat").exists():
        return _table_from_ps()
    pids = (int(entry.name) for entry in PROC.iterdir() if entry.name.isdigit())
    return {pid: process for pid in pids if (process := _read(pid))}


def _read(pid: int) -> ProcessInfo | None:
    try:
        fields = (PROC / f"{pid}/stat").read_bytes().rpartition(b")")[2].split()
    except OSError:
        return None
    if not fields or fields[0] in {b"Z", b"X"}:
        return None
    age = time.clock_gettime(time.CLOCK_BOOTTIME) - int(fields[19]) / os.sysconf("SC_CLK_TCK")
    return ProcessInfo(int(fields[1]), time.monotonic() - age)


def _table_from_ps() -> dict[int, ProcessInfo]:
    listing = subprocess.run(["/bin/ps", "-A", "-o", "pid=,ppid=,stat="], capture_output=True, text=True, check=False)
    rows = (line.split() for line in listing.stdout.splitlines())
    return {int(pid): ProcessInfo(int(parent), None) for pid, parent, state in rows if not state.startswith("Z")}
