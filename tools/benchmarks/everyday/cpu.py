"""Read the CPU time of process trees and of their threads. Linux only."""

from __future__ import annotations

import contextlib
import re
import time
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from tools.benchmarks import machine


class ThreadUsage(NamedTuple):
    name: str
    seconds: float
    wakeups: int  # voluntary context switches


def tree_seconds(pids: Iterable[int]) -> float:
    """Return the CPU time of these processes, including their ended threads and the children they have reaped."""
    total = 0.0
    for pid in pids:
        with contextlib.suppress(OSError):
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            # The clock id is that of clock_getcpuclockid(3). It counts nanoseconds, while `stat` counts 10 ms ticks.
            total += time.clock_gettime(~pid << 3 | 2) + (int(fields[13]) + int(fields[14])) / machine.TICKS
    return total


def threads(pids: Iterable[int]) -> dict[int, ThreadUsage]:
    """Return the usage of each live thread of these processes, by thread id."""
    found = {}
    for pid in pids:
        with contextlib.suppress(OSError):
            for folder in Path(f"/proc/{pid}/task").iterdir():
                status = dict(re.findall(r"^(\w+):\s*(.*)$", (folder / "status").read_text(), re.MULTILINE))
                name = f"main thread of {pid}" if int(folder.name) == pid else re.sub(r"[-_ ]?\d+", "", status["Name"])
                seconds = int((folder / "schedstat").read_text().split()[0]) / 1e9
                found[int(folder.name)] = ThreadUsage(name, seconds, int(status["voluntary_ctxt_switches"]))
    return found
