"""
Report a worker process that has stopped sending heartbeats, with the stack traces of its threads.

The process cannot report this itself, because a C call that holds the GIL blocks all its threads. The supervisor
therefore measures the time since the process last reported its state, and then asks for the stacks. If no thread
responds, it sends a signal whose handler (faulthandler) does not need the GIL. That is the last resort, because reading
the frames of running threads can crash the process.

The watchdog only reports, once the process has been silent for the length of a lease. `lease_renewal.py` renews the leases,
and `hard_timeouts.py` enforces timeouts.
"""

from __future__ import annotations

from typing import Final

from django_pgbus import signals
from django_pgbus.worker.supervisor.worker_process import SupervisedProcess

STARTUP_SILENCE_SECONDS: Final = 60.0
WAIT_PER_STACKS_REQUEST_SECONDS: Final = 0.5


class Watchdog:
    """Reports each stall of one worker process once, and its end. `/ready` reads `stalled`."""

    def __init__(self, supervised: SupervisedProcess, lease: float) -> None:
        self._supervised = supervised
        self._lease = lease
        self._stacks_requested_at: float | None = None  # None while the heartbeats arrive in time
        self._has_forced_dump = False
        self.stalled = False  # This is set only once the wait for the stack traces is over.

    def check(self, now: float) -> float | None:
        """
        Send the Django signal `worker_stalled` or `worker_resumed` if heartbeats have stopped or resumed.

        Return the time of the next check, or None while the process is stalled.
        """
        supervised = self._supervised
        # A starting process must import the project before its first heartbeat, which may take longer than a lease.
        is_starting = supervised.reported.phase == "starting"
        allowed_silence = max(self._lease, STARTUP_SILENCE_SECONDS) if is_starting else self._lease
        silence = now - supervised.state_reported_at

        if silence <= allowed_silence:
            self._on_responsive(silence)
            return supervised.state_reported_at + allowed_silence

        if self.stalled:  # Each stall is reported only once.
            return None

        stacks_due_at = self._request_stacks(now)
        if stacks_due_at is not None:
            return stacks_due_at

        self.stalled = True
        signals.worker_stalled.send_robust(
            type(self),
            name=supervised.name,
            worker=supervised.id,
            pid=supervised.pid,
            seconds=silence,
            running=supervised.running(),
            stacks=supervised.stacks.decode(errors="replace"),
        )
        return None

    def _on_responsive(self, silence: float) -> None:
        supervised = self._supervised
        if self.stalled:
            self.stalled = False
            signals.worker_resumed.send_robust(
                type(self), name=supervised.name, worker=supervised.id, pid=supervised.pid, seconds=silence
            )
        self._stacks_requested_at = None
        self._has_forced_dump = False

    def _request_stacks(self, now: float) -> float | None:
        """
        Take the next step to get a silent process's stack traces, which the main loop reads into `supervised.stacks`.

        Return until when to wait for them, or None if there is nothing more to wait for.
        """
        supervised = self._supervised

        # First ask the thread that the process runs for this purpose. That is safe, but the thread needs the GIL.
        if self._stacks_requested_at is None:
            self._stacks_requested_at = now
            supervised.ask_for_stacks()
        if now < self._stacks_requested_at + WAIT_PER_STACKS_REQUEST_SECONDS:
            return self._stacks_requested_at + WAIT_PER_STACKS_REQUEST_SECONDS

        # If nothing has come, send the signal, but only once. The process installs the handler just before its first
        # report, and until then the signal would kill it.
        has_signal_handler = supervised.reported.state_report_count > 0
        if not supervised.stacks and not self._has_forced_dump and has_signal_handler:
            self._has_forced_dump = True
            supervised.force_stack_dump()
            self._stacks_requested_at = now
            return now + WAIT_PER_STACKS_REQUEST_SECONDS
        return None
