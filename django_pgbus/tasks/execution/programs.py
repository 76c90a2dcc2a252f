"""Find the programs that a job started, with their descendants, and end them."""

from __future__ import annotations

import contextlib
import itertools
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Final, NamedTuple

# An environment variable that descendants inherit. It identifies those whose parent has already exited.
MARK: Final = "PGBUS_RUN"
GRACE: Final = 2.0  # seconds between SIGTERM and SIGKILL
KILL_WAIT: Final = 3.0  # seconds to wait after SIGKILL; a process in uninterruptible I/O can take longer
POLL: Final = 0.02
START_TOLERANCE: Final = 1.0  # seconds; a process with a known id that started later has only reused the id
PROC: Final = Path("/proc")


class Process(NamedTuple):
    """A process that is alive."""

    parent: int
    started: float | None  # on the monotonic clock, rounded down to a clock tick; None without /proc


def marked_environment(env: Mapping[Any, Any] | None, mark: str) -> Mapping[Any, Any] | None:
    """Return Popen's `env` with MARK added. An environment without PATH is minimal on purpose, and stays so."""
    full = _inherited_environment() if env is None else env
    if full is None or (env is not None and not any(name in ("PATH", b"PATH") for name in env)):
        return env
    return {**{os.fsdecode(name): value for name, value in full.items()}, MARK: mark}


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
    try:
        children = [int(pid) for pid in (PROC / f"self/task/{thread_id}/children").read_text().split()]
    except OSError:
        return []
    earliest = since - 1 / os.sysconf("SC_CLK_TCK")
    return [pid for pid in children if (found := _read(pid)) and (found.started or 0.0) >= earliest]


def end(known: Mapping[int, float], marks: Iterable[str]) -> None:
    """
    Terminate processes and their descendants, kill those that outlast the grace, and return when all have exited.

    known: process ids, each with a monotonic time at which the process existed.
    marks: values of MARK. Processes that carry one are ended too.
    """
    entries = {f"{MARK}={mark}".encode() for mark in marks}
    if not known and not entries:
        return
    table = _table()
    targets = {pid for pid, at in known.items() if pid in table and _is_same(table[pid], at)} - _shared()
    kill_at = time.monotonic() + GRACE
    terminated: set[int] = set()
    while True:
        targets = _with_descendants((targets & table.keys()) | _marked(table, entries), table)
        now = time.monotonic()
        if not targets or now > kill_at + KILL_WAIT:
            return
        for pid in sorted(targets if now >= kill_at else targets - terminated):
            with contextlib.suppress(OSError):  # It has exited, or runs as another user.
                os.kill(pid, signal.SIGKILL if now >= kill_at else signal.SIGTERM)
        terminated |= targets
        time.sleep(POLL)
        table = _table()


def _is_same(process: Process, at: float) -> bool:
    return process.parent == os.getpid() if process.started is None else process.started <= at + START_TOLERANCE


def _shared() -> set[int | None]:
    """Return the servers that multiprocessing starts on first use and that all jobs share."""
    server = getattr(sys.modules.get("multiprocessing.forkserver"), "_forkserver", None)
    tracker = getattr(sys.modules.get("multiprocessing.resource_tracker"), "_resource_tracker", None)
    return {getattr(server, "_forkserver_pid", None), getattr(tracker, "_pid", None)}


def _with_descendants(pids: set[int], table: Mapping[int, Process]) -> set[int]:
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


def _table() -> dict[int, Process]:
    if not (PROC / "self/stat").exists():
        return _table_from_ps()
    pids = (int(entry.name) for entry in PROC.iterdir() if entry.name.isdigit())
    return {pid: process for pid in pids if (process := _read(pid))}


def _read(pid: int) -> Process | None:
    try:
        fields = (PROC / f"{pid}/stat").read_bytes().rpartition(b")")[2].split()
    except OSError:
        return None
    if not fields or fields[0] in {b"Z", b"X"}:
        return None
    age = time.clock_gettime(time.CLOCK_BOOTTIME) - int(fields[19]) / os.sysconf("SC_CLK_TCK")
    return Process(int(fields[1]), time.monotonic() - age)


def _table_from_ps() -> dict[int, Process]:
    listing = subprocess.run(["/bin/ps", "-A", "-o", "pid=,ppid=,stat="], capture_output=True, text=True, check=False)
    rows = (line.split() for line in listing.stdout.splitlines())
    return {int(pid): Process(int(parent), None) for pid, parent, state in rows if not state.startswith("Z")}
