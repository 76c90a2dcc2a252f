"""
The faults that excuse a repeated run or an expired lease.

A fault that workers must survive without a trace excuses nothing: a lost LISTEN connection, slow commits, latency, a
paused queue or a wrong clock.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import Final

from tools.chaos.records import Fault, Run

# What a process had sent before it was killed is executed still, once its session gets a processor.
LATE: Final = timedelta(seconds=1)
AROUND: Final = timedelta(seconds=15)  # that are told before and after what is wrong
DYING: Final = timedelta(seconds=3)  # from the beginning of a job that ends its process until the process is gone

# The worker is stopped and continued until it is caught in a transaction, and then never runs again. These faults
# excuse what `kill_worker` and `stop_worker` do, and only for the silent worker's own processes.
FOR_GOOD: Final = frozenset({"freeze_for_good", "vanish"})
KILLS: Final = FOR_GOOD | {"kill_child", "kill_worker", "kill_pool_child", "poison"}
STOPS: Final = frozenset({"deploy", "skew", "kill_supervisor"})  # SIGTERM: what does not end in time is handed back
RESTARTS: Final = frozenset({"restart", "restart_cleanly"})
# The process itself did not run, so any time may have passed between two of its instructions.
FREEZES: Final = FOR_GOOD | {"stop_child", "stop_briefly", "stop_worker", "starved"}
# Silence: leases lapse.
SILENCES: Final = FREEZES | RESTARTS | {"stall", "stall_and_reset", "refuse"}
TERMINATIONS: Final = frozenset({"end_job_sessions", "end_pgbus_sessions", "end_some_sessions"})
# Sessions end: a transaction with them, and the reply of a claim, whose jobs then nobody knows of.
LOSSES: Final = RESTARTS | TERMINATIONS | {"drop", "cut", "refuse", "stall_and_reset"}


class Causes:
    """The recorded faults, by affected process."""

    def __init__(self, faults: Iterable[Fault], runs: Iterable[Run] = ()) -> None:
        self._of: dict[int, list[Fault]] = defaultdict(list)
        for fault in faults:
            for pid in fault.pids:
                self._of[pid].append(fault)
        for run in runs:
            if run.kind == "poison":
                self._of[run.pid].append(Fault("poison", frozenset({run.pid}), run.began, run.began + DYING))

    def any(self, names: Iterable[str], pid: int, start: datetime, end: datetime) -> bool:
        """Return whether one of these faults affected the process between `start` and `end`."""
        wanted = set(names)
        return any(
            fault.name in wanted and fault.after <= end and fault.before + LATE >= start for fault in self._of[pid]
        )

    def told(self, pid: int, start: datetime, end: datetime) -> str:
        """Describe the faults that affected the process around this period, for a violation's message."""
        faults = [fault for fault in self._of[pid] if fault.after <= end + AROUND and fault.before >= start - AROUND]
        times = (f"{fault.name} {fault.after:%H:%M:%S.%f} to {fault.before:%H:%M:%S.%f}" for fault in faults)
        return f"process {pid}: {', '.join(times) or 'nothing'}"

    def kills(self, names: Iterable[str]) -> list[tuple[int, datetime, datetime]]:
        """Return (process, earliest time, latest time) for each occurrence of these faults."""
        wanted = set(names)
        return [
            (pid, fault.after, fault.before)
            for pid, faults in self._of.items()
            for fault in faults
            if fault.name in wanted
        ]
