"""Read the CPU time of process trees. Linux only."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterable
from pathlib import Path

from tools.benchmarks import machine


def tree_seconds(pids: Iterable[int]) -> float:
    """Return the CPU time of these processes, including their ended threads and the children they have reaped."""
    total = 0.0
    for pid in pids:
        with contextlib.suppress(OSError):
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            # The clock id is that of clock_getcpuclockid(3). It counts nanoseconds, while `stat` counts 10 ms ticks.
            total += time.clock_gettime(~pid << 3 | 2) + (int(fields[13]) + int(fields[14])) / machine.TICKS
    return total
