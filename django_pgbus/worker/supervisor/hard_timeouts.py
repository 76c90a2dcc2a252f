"""
Enforce hard timeouts from the supervisor when a worker process cannot, because a C call holds the GIL.

A run may be overdue only because another run holds the GIL. Killing the process would then restart a healthy job, so
the supervisor waits. A thread that is waiting for the GIL can be recognised in /proc: it wakes up every 5 ms and uses
almost no CPU time. Without /proc, every overdue run counts as stuck.
"""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Final, NamedTuple

from django_pgbus import signals
from django_pgbus.worker.shared_memory import HardLimit
from django_pgbus.worker.supervisor.reported_state import TimedOut
from django_pgbus.worker.supervisor.worker_process import SupervisedProcess

# The time between checks for jobs past their hard timeout. A job must be overdue in two consecutive checks, which gives
# its worker process time to enforce the timeout first.
CHECK_INTERVAL_SECONDS: Final = 1.0
STACK_DUMP_SECONDS: Final = 0.2
# The most extra time that an overdue job gets while it waits for the GIL. There is a limit because the job itself may
# have started the thread that holds the GIL.
MAX_GIL_WAIT_SECONDS: Final = 600.0
# A thread counts as waiting for the GIL if, between two checks, it woke up at least this often and used little CPU time
# per wake-up.
MIN_WAKEUPS: Final = 10
MAX_CPU_SECONDS_PER_WAKEUP: Final = 0.001  # a thread that uses more is working, not waiting for the GIL


class ThreadUsage(NamedTuple):
    """A thread's CPU time in seconds and its number of wake-ups."""

    cpu: float = 0.0
    wakeups: int = 0

    def since(self, earlier: ThreadUsage) -> ThreadUsage:
        """Return the usage since the `earlier` sample."""
        return ThreadUsage(self.cpu - earlier.cpu, self.wakeups - earlier.wakeups)

    @property
    def waits_for_gil(self) -> bool:
        """Return whether the thread seems to be waiting for the GIL: it wakes up often and uses almost no CPU time."""
        return self.wakeups >= MIN_WAKEUPS and self.cpu <= self.wakeups * MAX_CPU_SECONDS_PER_WAKEUP


class HardTimeoutMonitor:
    """Watches one worker process for jobs and stream handlers that keep running after their timeout."""

    def __init__(self, supervised: SupervisedProcess) -> None:
        self._supervised = supervised
        self._next = 0.0
        self._seen: dict[HardLimit, ThreadUsage] = {}
        self._stuck: HardLimit | None = None

    def check(self, now: float) -> float:
        """Kill the worker process if a timed-out job or stream handler is stuck in it. Return the time of the next check."""
        if now < self._next:
            return self._next
        self._next = now + CHECK_INTERVAL_SECONDS
        stuck, self._stuck = self._stuck, None
        if stuck is not None and stuck in self._supervised.vitals.overdue(now):
            self._kill(stuck, now)
        elif (stuck := self._find_stuck(now)) is not None:
            self._stuck, self._next = stuck, now + STACK_DUMP_SECONDS
            self._supervised.stacks.clear()
            self._supervised.force_stack_dump()
        return self._next

    def _find_stuck(self, now: float) -> HardLimit | None:
        supervised = self._supervised
        overdue = supervised.vitals.overdue(now)
        before, self._seen = self._seen, {}
        # Do not kill a suspended process: it may be in a debugger, and its leases expire anyway.
        if not overdue or supervised.is_suspended:
            return None
        self._seen = {limit: usage_of(supervised.pid, limit.thread) for limit in overdue}
        used = {limit: usage.since(before[limit]) for limit, usage in self._seen.items() if limit in before}
        others = {job.id for job in supervised.held() if job.running} - {limit.id for limit in overdue}
        has_other_work = bool(others or supervised.reported.ranges)
        stuck = [
            limit
            for limit, usage in used.items()
            if not (has_other_work and usage.waits_for_gil and now < limit.due_at + MAX_GIL_WAIT_SECONDS)
        ]
        return max(stuck, key=lambda limit: (not used[limit].waits_for_gil, used[limit].cpu), default=None)

    def _kill(self, stuck: HardLimit, now: float) -> None:
        supervised = self._supervised
        supervised.reported.timed_out = TimedOut(
            stuck.id, stuck.max_attempts or None, now - stuck.began, stuck.claimed_at
        )
        supervised.kill_for_timeout()
        signals.process_timed_out.send_robust(
            type(self),
            name=supervised.name,
            worker=supervised.id,
            pid=supervised.pid,
            job=stuck.id or None,
            seconds=now - stuck.began,
            stacks=supervised.stacks.decode(errors="replace"),
        )


def usage_of(pid: int, thread: int) -> ThreadUsage:
    """Return the CPU time and voluntary context switches of a thread, or zeros if /proc does not provide them."""
    folder = Path(f"/proc/{pid}/task/{thread}")
    try:
        fields = (folder / "stat").read_bytes().rpartition(b")")[2].split()
        switches = re.search(rb"^voluntary_ctxt_switches:\s*(\d+)", (folder / "status").read_bytes(), re.MULTILINE)
    except OSError:
        return ThreadUsage()
    return ThreadUsage(
        (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK"), int(switches[1]) if switches else 0
    )
