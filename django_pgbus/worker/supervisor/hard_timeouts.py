"""
Enforce hard timeouts from the supervisor when a worker process cannot, because a C call holds the GIL.

A worker process writes a `HardLimit` to shared memory for each run that has a timeout. It names the run's thread and
the time at which the process must be ended if the run is still going.

A run may be overdue only because another run holds the GIL. Killing the process would then restart a healthy job, so
the supervisor waits. A thread that is waiting for the GIL can be recognised in /proc: it wakes up every 5 ms and uses
almost no CPU time. Any other overdue run is stuck. Without /proc, every overdue run counts as stuck.

The supervisor's main loop calls `HardTimeoutMonitor.check()`, which never waits. A kill takes three checks:

1. The first finds an overdue run, and reads the CPU time and the wake-ups of its thread.
2. The second compares them with new readings. If the run is stuck, it makes the process dump its stack traces.
3. The third kills the process if the run is still going, and logs the stack traces.
"""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Final, NamedTuple

from django_pgbus import signals
from django_pgbus.worker.shared_memory import HardLimit
from django_pgbus.worker.supervisor.process_group import stat_after_name
from django_pgbus.worker.supervisor.reported_state import STREAM_HANDLER_ID, TimedOut
from django_pgbus.worker.supervisor.worker_process import SupervisedProcess

# A job must be overdue in two consecutive checks, which gives its worker process time to enforce the timeout first.
CHECK_INTERVAL_SECONDS: Final = 1.0
STACK_DUMP_WAIT_SECONDS: Final = 0.2
# The most extra time that an overdue job gets while it waits for the GIL. There is a limit because the job itself may
# have started the thread that holds the GIL.
MAX_GIL_WAIT_SECONDS: Final = 600.0
# A thread counts as waiting for the GIL if, between two checks, it woke up at least this often and used little CPU time
# per wake-up.
MIN_WAKEUPS: Final = 10
MAX_CPU_SECONDS_PER_WAKEUP: Final = 0.001


class ThreadUsage(NamedTuple):
    """What /proc counts for a thread. The defaults stand for a thread whose usage is unknown."""

    cpu_seconds: float = 0.0
    wakeups: int = 0

    def since(self, earlier: ThreadUsage) -> ThreadUsage:
        """Return the usage between two checks. /proc only has totals since the thread's start."""
        return ThreadUsage(self.cpu_seconds - earlier.cpu_seconds, self.wakeups - earlier.wakeups)

    @property
    def waits_for_gil(self) -> bool:
        """Return a guess, since /proc does not say what a thread waits for. Use it on a result of `since()`."""
        return self.wakeups >= MIN_WAKEUPS and self.cpu_seconds <= self.wakeups * MAX_CPU_SECONDS_PER_WAKEUP


class HardTimeoutMonitor:
    """Watches one worker process for jobs and stream handlers that keep running after their timeout."""

    def __init__(self, supervised: SupervisedProcess) -> None:
        self._supervised = supervised
        self._next_check_at = 0.0
        self._readings_of_overdue_runs: dict[HardLimit, ThreadUsage] = {}
        self._run_to_kill: HardLimit | None = None

    def check(self, now: float) -> float:
        """Kill the worker process if a timed-out job or stream handler is stuck in it. Return the time of the next check."""
        if now < self._next_check_at:
            return self._next_check_at
        self._next_check_at = now + CHECK_INTERVAL_SECONDS

        # If the last check has found a stuck run, the process has had time to dump its stacks. Spare the process if the
        # run has ended meanwhile.
        run_to_kill = self._run_to_kill
        self._run_to_kill = None
        if run_to_kill is not None and run_to_kill in self._supervised.vitals.overdue(now):
            self._kill(run_to_kill, now)
            return self._next_check_at

        stuck_run = self._find_stuck(now)
        if stuck_run is not None:
            # Leave the kill to an early next check, so that the log can show where the run was stuck.
            self._run_to_kill = stuck_run
            self._next_check_at = now + STACK_DUMP_WAIT_SECONDS
            self._supervised.stacks.clear()  # Drop any earlier dump. The main loop reads the new one into this buffer.
            self._supervised.force_stack_dump()
        return self._next_check_at

    def _find_stuck(self, now: float) -> HardLimit | None:
        """Return the stuck run that is most likely to block the process, or None if no run is stuck."""
        supervised = self._supervised
        overdue = supervised.vitals.overdue(now)
        earlier_readings = self._readings_of_overdue_runs
        self._readings_of_overdue_runs = {}
        # Do not kill a suspended process: it may be in a debugger, and its leases expire anyway.
        if not overdue or supervised.is_suspended:
            return None

        # Measure what each run's thread has done since the last check. A run that was not yet overdue then is left to
        # the next check, which also gives its process time to enforce the timeout itself.
        self._readings_of_overdue_runs = {run: usage_of(supervised.pid, run.native_thread_id) for run in overdue}
        usages = {
            run: reading.since(earlier_readings[run])
            for run, reading in self._readings_of_overdue_runs.items()
            if run in earlier_readings
        }

        # A run can be held up by a healthy one only if there is one: a running job that is not overdue, or a stream
        # handler. The reports do not say whether a handler is running, so assume it of a process that has had stream leases.
        healthy_job_ids = {job.id for job in supervised.held() if job.running} - {run.id for run in overdue}
        has_other_work = bool(healthy_job_ids or supervised.reported.stream_leases)

        stuck_runs = []
        for run, usage in usages.items():
            is_held_up = has_other_work and usage.waits_for_gil
            may_wait_longer = now < run.due_at + MAX_GIL_WAIT_SECONDS
            if not (is_held_up and may_wait_longer):
                stuck_runs.append(run)

        # Only one run is blamed. Prefer one that is not waiting for the GIL, and then the one that used the most CPU time.
        return max(stuck_runs, key=lambda run: (not usages[run].waits_for_gil, usages[run].cpu_seconds), default=None)

    def _kill(self, stuck_run: HardLimit, now: float) -> None:
        supervised = self._supervised

        # The process cannot report the timeout, so record it here. After the exit, the supervisor then fails this job and
        # requeues the others without counting an attempt.
        supervised.reported.timed_out = TimedOut(
            id=stuck_run.id,
            max_attempts=stuck_run.max_attempts or None,  # Shared memory has 0 for an unknown limit.
            ran_for=now - stuck_run.began,
            claimed_at=stuck_run.claimed_at,
        )
        supervised.kill_for_timeout()

        signals.process_timed_out.send_robust(
            type(self),
            name=supervised.name,
            worker=supervised.id,
            pid=supervised.pid,
            job=None if stuck_run.id == STREAM_HANDLER_ID else stuck_run.id,
            seconds=now - stuck_run.began,
            stacks=supervised.stacks.decode(errors="replace"),
        )


def usage_of(pid: int, thread: int) -> ThreadUsage:
    """Return the CPU time and the wake-ups of a thread since its start, or zeros if /proc does not provide them."""
    folder = Path(f"/proc/{pid}/task/{thread}")
    try:
        fields_after_name = stat_after_name(folder)
        # A voluntary context switch means that the thread went to sleep, so there is one for each wake-up.
        switches = re.search(rb"^voluntary_ctxt_switches:\s*(\d+)", (folder / "status").read_bytes(), re.MULTILINE)
    except OSError:
        return ThreadUsage()

    user_ticks = int(fields_after_name[11])
    system_ticks = int(fields_after_name[12])
    return ThreadUsage(
        cpu_seconds=(user_ticks + system_ticks) / os.sysconf("SC_CLK_TCK"),
        wakeups=int(switches[1]) if switches else 0,
    )
