"""
Report a worker process that has stopped sending heartbeats, with the stack traces of its threads.

The process cannot report this itself, because a C call that holds the GIL blocks all its threads. The supervisor
therefore measures the time since the process last reported its state, and then asks for the stacks. If no thread
responds, it sends a signal whose handler (faulthandler) does not need the GIL. That is the last resort, because reading
the frames of running threads can crash the process.

The watchdog only reports. `lease_renewal.py` renews the leases, and `hard_timeouts.py` enforces timeouts.
"""

from __future__ import annotations

from typing import Final

from django_pgbus import signals
from django_pgbus.worker.supervisor.worker_process import SupervisedProcess

STARTUP_SECONDS: Final = 60.0  # time allowed for imports before the first heartbeat
STACK_DUMP_SECONDS: Final = 0.5


class Watchdog:
    """Watches one worker process for missing heartbeats."""

    def __init__(self, supervised: SupervisedProcess, lease: float) -> None:
        self._supervised = supervised
        self._lease = lease
        self._asked_at: float | None = None
        self._dump_forced = False
        self.stalled = False

    def check(self, now: float) -> float | None:
        """
        Send the Django signal `worker_stalled` or `worker_resumed` if heartbeats have stopped or resumed.

        Return the time of the next check, or None while the process is stalled.
        """
        supervised = self._supervised
        limit = max(self._lease, STARTUP_SECONDS) if supervised.reported.phase == "starting" else self._lease
        elapsed = now - supervised.reported_at
        if elapsed <= limit:
            if self.stalled:
                self.stalled = False
                signals.worker_resumed.send_robust(
                    type(self), name=supervised.name, worker=supervised.id, pid=supervised.pid, seconds=elapsed
                )
            self._asked_at = None
            self._dump_forced = False
            return supervised.reported_at + limit
        if self.stalled:
            return None
        if self._asked_at is None:
            self._asked_at = now
            supervised.ask_for_stacks()
        if now < self._asked_at + STACK_DUMP_SECONDS:
            return self._asked_at + STACK_DUMP_SECONDS
        if not supervised.stacks and not self._dump_forced and supervised.reported.states:
            self._dump_forced = True
            supervised.force_stack_dump()
            self._asked_at = now
            return now + STACK_DUMP_SECONDS
        self.stalled = True
        signals.worker_stalled.send_robust(
            type(self),
            name=supervised.name,
            worker=supervised.id,
            pid=supervised.pid,
            seconds=elapsed,
            running=supervised.running(),
            stacks=supervised.stacks.decode(errors="replace"),
        )
        return None
