"""
The supervisor's handle on a worker process (`SupervisedProcess`), and the entry point of that process (`run`).

The supervisor's main loop uses the handle, so after the start none of its reads waits for the process. The two processes
share three pipes:

- reports: the process says which jobs it holds and how it is doing.
- stacks: the supervisor asks for the stack traces of the process's threads, and reads them.
- echoes: Python's C signal handler writes a byte for each signal, even while a C call holds the GIL.

They also share memory (`worker/shared_memory.py`), which stays readable if the process hangs or crashes.
"""

from __future__ import annotations

import contextlib
import faulthandler
import multiprocessing
import os
import signal
import sys
import threading
import time
import uuid
from collections.abc import Callable, Container
from functools import partial
from multiprocessing.connection import Connection
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import TYPE_CHECKING, Final

from django.utils.module_loading import import_string

from django_pgbus.runtime.isolation import debugging
from django_pgbus.storage.queues import leases
from django_pgbus.worker import django_setup, inheritance
from django_pgbus.worker.config import ProcessPlan
from django_pgbus.worker.console import exit_now, log_to_stderr, write_whole_lines
from django_pgbus.worker.reports import ReportReader, Reports
from django_pgbus.worker.shared_memory import Scoreboard, Vitals, cells_for
from django_pgbus.worker.shutdown import STOP_SIGNALS, ShutdownStage
from django_pgbus.worker.supervisor import process_group
from django_pgbus.worker.supervisor.exit_codes import reporting_errors
from django_pgbus.worker.supervisor.reported_state import HeldJob, ReportedState

if TYPE_CHECKING:  # A spawned process imports this module before Django is set up.
    from django_pgbus.worker.supervisor.preloading import Preloader

MAIN: Final = "django_pgbus.worker.process.main"  # the function that a worker process runs once Django is set up
DUMP_STACKS_SIGNAL: Final = signal.SIGUSR2  # makes faulthandler write the stack traces, without the GIL
# Sent to a worker process whose heartbeat is late, to find out whether it is busy or frozen (see `lease_renewal.py`). A
# process without a handler ignores SIGURG.
PING_SIGNAL: Final = signal.SIGURG
STACKS_REQUEST: Final = b"?"  # Any single byte would do.
INTERPRETER_EXIT_TIMEOUT_SECONDS: Final = 10.0
MAX_KEPT_STACKS_BYTES: Final = 1 << 16
MAX_ECHO_BYTES: Final = 1 << 16  # the default size of a pipe on Linux, so that one read empties it

_SIGNAL_FOR_STAGE: Final = {
    ShutdownStage.DRAIN: signal.SIGTERM,
    ShutdownStage.NOW: signal.SIGQUIT,
    ShutdownStage.KILL: signal.SIGKILL,
}

# Never fork the running supervisor: the new process would inherit the locks and connections of its threads.
_spawn = multiprocessing.get_context("spawn")


class SupervisedProcess:
    """The supervisor's handle on one worker process. A replacement process gets a new `SupervisedProcess`."""

    def __init__(
        self, main: str, plan: ProcessPlan, supervisor: uuid.UUID, name: str, preloader: Preloader | None = None
    ) -> None:
        """Start the process. Raise OSError if the system cannot create it."""
        self.id = uuid.uuid4()
        self.name = name
        self.reported = ReportedState()
        self.requested_stage = ShutdownStage.RUN
        self.is_killed_for_shutdown = False
        self.started_at = time.monotonic()
        self.state_reported_at = self.started_at
        self.successful_heartbeat_at = self.started_at
        self.stacks = bytearray()
        self.sentinel_fired = False  # The sentinel is a descriptor that becomes readable when the process exits.

        our_reports, their_reports = _spawn.Pipe(duplex=False)
        self._stacks, their_stacks = _spawn.Pipe(duplex=True)
        os.set_blocking(self._stacks.fileno(), False)
        self._echoes, their_echoes = _spawn.Pipe(duplex=False)
        os.set_blocking(self._echoes.fileno(), False)
        self.reader = ReportReader(our_reports)
        self.pacing = ReadPacing(plan.beat, self.started_at)

        self._scoreboard = Scoreboard.shared(plan.pool_sizes)
        # Every running job may have a hard timeout, so the vitals need room for as many jobs as can run at once.
        self.vitals = Vitals(sum(map(cells_for, plan.pool_sizes)))

        start_method = inheritance.chosen_start_method()
        arguments = (main, plan, self.id, supervisor, their_reports, their_stacks, name, self._scoreboard)
        target = partial(run, *arguments, start_method=start_method, vitals=self.vitals, echoes=their_echoes)
        try:
            # A preloader returns None if it cannot fork the process.
            forked = preloader.start(target, name) if preloader else None
            self.process = forked or _start_by_spawning(target, name)
            self.pid = self.process.pid or 0  # A started process has a pid, so the 0 is only for the type checker.
        except BaseException:
            self.reader.close()
            self._stacks.close()
            self._echoes.close()
            raise
        finally:
            # Close the supervisor's copies of the process's pipe ends, so that the pipes close when it exits.
            their_reports.close()
            their_stacks.close()
            their_echoes.close()

    def descriptors_to_watch(self, now: float) -> list[int]:
        """Return the file descriptors of this process that should wake the main loop when they become readable."""
        descriptors = []
        # The sentinel and the pipes stay readable once the process has closed its end, and would keep the loop spinning.
        if not self.sentinel_fired:
            descriptors.append(self.process.sentinel)
        if not self._stacks.closed:
            descriptors.append(self._stacks.fileno())

        # Waking for each report would cost too much CPU time, so `ReadPacing` lets them accumulate after each read.
        if now >= self.pacing.paused_until and not self.reader.is_at_end:
            descriptors.append(self.reader.fileno())
        return descriptors

    def read_reports(self, ready: Container[int]) -> None:
        """
        Read what the process has sent. `ready` has the file descriptors that have woken the main loop.

        Reports are read even if their pipe was not being watched, so that the supervisor never acts on outdated ones.
        """
        if self.process.sentinel in ready:
            # This does not prove an exit: the process may have closed the descriptor and still be running.
            self.sentinel_fired = True
        if not self._stacks.closed and self._stacks.fileno() in ready:
            self._read_stacks()

        state_reports_before = self.reported.state_report_count
        bytes_before = self.reader.bytes_read
        for message in self.reader.read():
            self.reported.record(message)

        # The heartbeat thread reports the state even if it could not reach the database. Such a report shows that the
        # process is alive, but not that its leases were renewed.
        if self.reported.state_report_count != state_reports_before:
            self.state_reported_at = time.monotonic()
            if not self.reported.has_heartbeat_failed:
                self.successful_heartbeat_at = self.state_reported_at

        new_bytes = self.reader.bytes_read - bytes_before
        self.pacing.on_read(new_bytes, time.monotonic(), has_had_work=self.reported.has_had_work)

    def ask(self, stage: ShutdownStage) -> None:
        """Send the process the signal for a shutdown stage, unless that stage or a later one was already requested."""
        if stage <= self.requested_stage:
            return
        self.requested_stage = stage
        self.vitals.dismiss()  # The signal alone does not say who has sent it.
        if stage == ShutdownStage.KILL:
            self.is_killed_for_shutdown = True
        self._signal(_SIGNAL_FOR_STAGE[stage])

    def kill_for_timeout(self) -> None:
        """
        Kill the process because a job or stream handler did not stop after its timeout.

        The caller records in `reported` which one it was.
        """
        self._signal(signal.SIGKILL)

    def held(self) -> list[HeldJob]:
        """Return the jobs that the process has claimed and not yet finished or requeued."""
        self._read_scoreboard()
        return self.reported.held()

    def running(self) -> list[int]:
        """Return the ids of the jobs that have started, including those whose start is not reported yet."""
        self._read_scoreboard()
        return self.reported.running

    def _read_scoreboard(self) -> None:
        # The reports of starts are delayed, but the scoreboard is current.
        self.reported.ids_on_scoreboard = self._scoreboard.running()

    def ping(self) -> None:
        """
        Send `PING_SIGNAL` to find out whether the process is busy or frozen.

        Unless the process is frozen, its C signal handler writes a byte to a pipe (the echo). If it can get the GIL,
        its Python handler responds too (the answer). A process that echoes but does not answer is busy in a C call.
        """
        self.has_echoed()  # Empty the pipe, so that the echo of an earlier signal is not taken for this one.
        self._signal(PING_SIGNAL)

    def has_echoed(self) -> bool:
        """Return whether the worker process has received a signal since the last call, which shows that it is not frozen."""
        try:
            return bool(os.read(self._echoes.fileno(), MAX_ECHO_BYTES))
        except BlockingIOError:
            return False

    def ask_for_stacks(self) -> None:
        """Ask the process for the stack traces of its threads. It can respond only if the GIL is available."""
        self.stacks.clear()
        with contextlib.suppress(OSError):
            os.write(self._stacks.fileno(), STACKS_REQUEST)

    def force_stack_dump(self) -> None:
        """
        Make the process dump its stack traces from a signal handler, which works even while a C call holds the GIL.

        A suspended process is skipped. It would dump the stacks on resuming, while its threads are running, and could
        crash. So is an exiting process, which the signal would kill once Python has removed the handler.
        """
        if not self.is_suspended and self.reported.announced_exit_code is None:
            self._signal(DUMP_STACKS_SIGNAL)

    @property
    def is_suspended(self) -> bool:
        """Return whether a signal or a debugger has suspended the process. Always False without /proc."""
        try:
            state, *_ = process_group.stat_after_name(Path(f"/proc/{self.pid}"))
        except OSError:
            return False
        return state in {b"T", b"t"}  # stopped by a signal, or by a debugger

    def exit_code(self) -> int | None:
        """Return the process's exit code, which is negative for a signal, or None if it is still running."""
        return self.process.exitcode

    def read_last_reports_and_close(self) -> None:
        """Complete the record of a process that has exited, then close its pipes and its process handle."""
        for message in self.reader.read_to_the_end():
            self.reported.record(message)
        self._read_scoreboard()  # After a crash, it shows which jobs were running.

        self.reader.close()
        self._stacks.close()
        self._echoes.close()
        self.process.close()

    def end_programs(self, *, orderly: bool) -> None:
        """
        Kill the programs that the process has left behind, and wait briefly for their exit.

        After an orderly exit, programs that have left the process group keep running.
        """
        # Without a marker, only the process group is killed. Its id is the pid of the worker process.
        marker = None if orderly else process_group.marker_of(self.id)
        process_group.end_programs(self.pid, marker)

    def _signal(self, number: int) -> None:
        # The pid cannot be reused until its exit code has been collected, so the signal cannot reach another process.
        if self.process.exitcode is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def _read_stacks(self) -> None:
        try:
            chunk = os.read(self._stacks.fileno(), MAX_KEPT_STACKS_BYTES)
        except BlockingIOError:
            return
        except ConnectionResetError:  # The process exited without reading the request for its stacks.
            chunk = b""

        if not chunk:  # The process has closed its end.
            self._stacks.close()
        elif len(self.stacks) < MAX_KEPT_STACKS_BYTES:  # The rest of a huge dump is read, but dropped.
            self.stacks += chunk


def _start_by_spawning(target: Callable[[], None], name: str) -> BaseProcess:
    # Not a daemon process, because those may not start processes, which a job may need to do.
    process = _spawn.Process(target=target, name=name, daemon=False)
    process.start()
    return process


def run(
    main: str,
    plan: ProcessPlan,
    worker_id: uuid.UUID,
    supervisor_id: uuid.UUID,
    reports: Connection,
    stacks: Connection,
    name: str,
    scoreboard: Scoreboard,
    *,
    start_method: str | None,
    vitals: Vitals,
    echoes: Connection,
) -> None:
    """
    The entry point of a worker process: set up the process and Django, call the `main` function, and exit.

    The project may have chosen a `start_method` for `multiprocessing` in the supervisor, which its jobs must get too.
    """
    # In a process group of its own, the process does not get Ctrl-C, and the programs of its jobs can finish. The guard
    # kills those programs after this process has exited, even if the supervisor has died too. After an orderly exit, it
    # spares those that have left the group.
    process_group.mark(process_group.marker_of(worker_id))
    process_group.start_guard(process_group.marker_of(worker_id))

    # The terminal would suspend this background group if a job read from it, so no debugger can use it either.
    inheritance.detach_from_terminal()
    debugging.explain_breakpoints()

    # Keep this process's start method and its pipes from leaking into the programs of jobs.
    inheritance.forget_start_method()
    for connection in (reports, stacks, echoes):
        os.set_inheritable(connection.fileno(), False)

    write_whole_lines()  # Output that was still in a buffer would be lost if this process were killed.

    # Prepare both ways to dump the stack traces before the first report. After it, the supervisor may send the signal.
    faulthandler.enable()
    faulthandler.register(DUMP_STACKS_SIGNAL, file=stacks, all_threads=True)
    threading.Thread(target=_serve_stack_dumps, args=[stacks], name="pgbus-stacks", daemon=True).start()
    report_pipe = Reports(reports, scoreboard, vitals)
    report_pipe.send(("state", {"state": "starting"}))

    with reporting_errors(report_pipe):
        django_setup.set_up(plan.project)
        inheritance.adopt_start_method(start_method)
        # This saves the current signal handlers for the forks of jobs, so it must precede the worker's own handlers.
        inheritance.reset_signals_in_forks((*STOP_SIGNALS, PING_SIGNAL), DUMP_STACKS_SIGNAL)

        # Let the supervisor renew this process's leases while a C call holds the GIL. It must know the leases on stream
        # entries for that, and this process must know of the renewals, or it would take its leases for expired.
        _answer_pings(vitals, echoes)
        leases.supervisor_renewals = vitals.renewals
        leases.report_ranges = lambda group, held: report_pipe.send(("ranges", {group: held}))

        django_setup.use_database(alias=plan.database)
        if plan.log_level is not None:
            log_to_stderr(plan.log_level)
        exit_code = import_string(main)(plan, worker_id, supervisor_id, report_pipe, name)

    # Tell the supervisor and the guard that this exit is not a crash.
    report_pipe.send(("leaving", exit_code))
    process_group.announce_orderly_exit()
    _exit_within_timeout(exit_code)


def _answer_pings(vitals: Vitals, echoes: Connection) -> None:
    """Let the supervisor tell whether this process is busy in a C call, or frozen."""
    # The echo: Python's C handler writes a byte to this pipe, which needs no GIL. The supervisor empties the pipe only
    # when it pings, so other signals may fill it.
    os.set_blocking(echoes.fileno(), False)
    signal.set_wakeup_fd(echoes.fileno(), warn_on_full_buffer=False)

    # The answer: this handler runs only once the main thread gets the GIL.
    signal.signal(PING_SIGNAL, lambda number, frame: vitals.answer_ping())
    signal.siginterrupt(PING_SIGNAL, False)  # Restart a job's system call that the ping interrupts.


def _serve_stack_dumps(stacks: Connection) -> None:
    """Dump all stack traces on each request from the supervisor. Holding the GIL keeps the frames stable meanwhile."""
    with contextlib.suppress(OSError):
        while os.read(stacks.fileno(), 1):  # Each byte is a request. The read is empty once the supervisor has gone.
            faulthandler.dump_traceback(file=stacks.fileno(), all_threads=True)


def _exit_within_timeout(code: int) -> None:
    # The normal shutdown runs the `atexit` hooks and waits for the threads that jobs have left behind, so it may hang.
    timer = threading.Timer(INTERPRETER_EXIT_TIMEOUT_SECONDS, exit_now, [code])
    timer.daemon = True
    timer.start()
    sys.exit(code)


# --- Decide how long the supervisor lets the reports of a worker process accumulate in their pipe -----------
# Waking the supervisor for each report would cost about as much CPU time as storing the job's outcome. It needs the reports
# only when it checks the process or the process has exited, and it always reads them first.

# After each read there is a pause, during which new reports do not wake the supervisor.
MIN_PAUSE_SECONDS: Final = 0.02
MAX_PAUSE_SECONDS: Final = 0.5
# A heartbeat is dated when its report is read, so a pause must be short compared with the heartbeat interval.
MAX_PAUSE_IN_HEARTBEATS: Final = 0.05
# The amount that should accumulate during a pause. It is far below the size of a pipe, because a full pipe blocks claiming.
BYTES_PER_READ: Final = 4096


class ReadPacing:
    """Sets the pause after each read of one report pipe, from the rate at which the reports arrive."""

    def __init__(self, heartbeat_interval: float, now: float) -> None:
        self._max_pause = min(MAX_PAUSE_SECONDS, heartbeat_interval * MAX_PAUSE_IN_HEARTBEATS)
        self._read_at = now
        self.paused_until = 0.0

    def on_read(self, bytes_read: int, now: float, *, has_had_work: bool) -> None:
        """Start a pause. It is minimal until the process has claimed work, so that its readiness is seen at once."""
        if not bytes_read:
            return

        pause = 0.0
        if has_had_work:
            # Assume that reports keep arriving at the rate since the last read.
            seconds_to_accumulate = (now - self._read_at) * BYTES_PER_READ / bytes_read
            pause = min(self._max_pause, seconds_to_accumulate)

        self._read_at = now
        self.paused_until = now + max(MIN_PAUSE_SECONDS, pause)
