"""The supervisor's handle on a worker process (`SupervisedProcess`), and the entry point of that process (`run`)."""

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

from django_pgbus.isolation import debugging
from django_pgbus.queues import leases
from django_pgbus.worker import inheritance
from django_pgbus.worker.config import ProcessPlan
from django_pgbus.worker.console import exit_now, log_to_stderr, write_whole_lines
from django_pgbus.worker.django_setup import set_up, use_database
from django_pgbus.worker.reports import ReportReader, Reports
from django_pgbus.worker.shared_memory import Scoreboard, Vitals, cells_for
from django_pgbus.worker.shutdown import STOP_SIGNALS, ShutdownStage
from django_pgbus.worker.supervisor import process_group
from django_pgbus.worker.supervisor.exit_codes import reporting_errors
from django_pgbus.worker.supervisor.reported_state import HeldJob, ReportedState

if TYPE_CHECKING:  # A spawned process imports this module before Django is set up.
    from django_pgbus.worker.supervisor.preloading import Preloader

MAIN: Final = "django_pgbus.worker.process.main"
DUMP_STACKS_SIGNAL: Final = signal.SIGUSR2
# Sent to a worker process whose heartbeat is late, to find out whether it is busy or frozen (see `lease_renewal.py`). A
# process without a handler ignores SIGURG.
PROBE_SIGNAL: Final = signal.SIGURG
ASK_FOR_STACKS: Final = b"?"
EXIT_TIMEOUT_SECONDS: Final = 10.0  # time allowed for atexit hooks and leftover threads
MAX_STACKS_BYTES: Final = 1 << 16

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
        self.asked = ShutdownStage.RUN
        self.killed = False
        self.began = time.monotonic()
        self.reported_at = self.began  # when the process last reported its state
        self.heartbeat_at = self.began  # when the process last reported a successful heartbeat
        self.stacks = bytearray()
        self.sentinel_fired = False
        reader, writer = _spawn.Pipe(duplex=False)
        stacks, stacks_of_process = _spawn.Pipe(duplex=True)
        self._stacks = stacks
        os.set_blocking(stacks.fileno(), False)
        self._echoes, echoes_of_process = _spawn.Pipe(duplex=False)
        os.set_blocking(self._echoes.fileno(), False)
        self.reader = ReportReader(reader)
        self.pacing = ReadPacing(plan.beat, self.began)
        self._scoreboard = Scoreboard.shared(plan.pool_sizes)
        self.vitals = Vitals(sum(map(cells_for, plan.pool_sizes)))
        start_method = inheritance.chosen_start_method()
        arguments = (main, plan, self.id, supervisor, writer, stacks_of_process, name, self._scoreboard)
        target = partial(run, *arguments, start_method=start_method, vitals=self.vitals, echoes=echoes_of_process)
        try:
            self.process = (preloader.start(target, name) if preloader else None) or _spawned(target, name)
            self.pid = self.process.pid or 0
        except BaseException:
            self.reader.close()
            stacks.close()
            self._echoes.close()
            raise
        finally:
            # Close the supervisor's copies of the process's pipe ends, so that the pipes close when it exits.
            writer.close()
            stacks_of_process.close()
            echoes_of_process.close()

    def watched(self, now: float) -> list[int]:
        """Return the file descriptors to watch for the process's exit, its stack dumps and, outside a pause, its reports."""
        watched = [] if self.sentinel_fired else [self.process.sentinel]
        if not self._stacks.closed:
            watched.append(self._stacks.fileno())
        if now >= self.pacing.paused_until and not self.reader.ended:
            watched.append(self.reader.fileno())
        return watched

    def read_reports(self, ready: Container[int]) -> None:
        """
        Read from the process's file descriptors that are in `ready`.

        Reports are always read, also during a pause, so that the supervisor never acts on outdated ones.
        """
        if self.process.sentinel in ready:
            # Stop watching multiprocessing's sentinel (the descriptor that signals an exit), because it stays readable
            # from now on. The process may have closed it and still be running.
            self.sentinel_fired = True
        if not self._stacks.closed and self._stacks.fileno() in ready:
            self._read_stacks()
        states, bytes_read = self.reported.states, self.reader.bytes_read
        for message in self.reader.read():
            self.reported.enter(message)
        if self.reported.states != states:
            self.reported_at = time.monotonic()
            if self.reported.state.get("database") is not False:
                self.heartbeat_at = self.reported_at
        has_jobs = bool(self.reported.done or len(self.reported) or self.reported.ranges)
        self.pacing.on_read(self.reader.bytes_read - bytes_read, time.monotonic(), has_jobs=has_jobs)

    def ask(self, level: ShutdownStage) -> None:
        """Send the process the signal for a shutdown stage, unless that stage or a later one was already requested."""
        if level <= self.asked:
            return
        self.asked = level
        self.killed |= level == ShutdownStage.KILL
        number = {
            ShutdownStage.DRAIN: signal.SIGTERM,
            ShutdownStage.NOW: signal.SIGQUIT,
            ShutdownStage.KILL: signal.SIGKILL,
        }[level]
        self._signal(number)

    def kill_for_timeout(self) -> None:
        """
        Kill the process because a job or stream handler did not stop after its timeout.

        The caller records in `reported` which one it was.
        """
        self._signal(signal.SIGKILL)

    def held(self) -> list[HeldJob]:
        """Return the jobs that the process has claimed and not yet finished or requeued."""
        self.reported.ran = self._scoreboard.running()
        return self.reported.held()

    def running(self) -> list[int]:
        """Return the ids of the jobs that have started, including those whose start is not reported yet."""
        self.reported.ran = self._scoreboard.running()
        return self.reported.running

    def probe(self) -> None:
        """
        Send `PROBE_SIGNAL` to find out whether the process is busy or frozen.

        Unless the process is frozen, its C signal handler writes a byte to a pipe (the echo). If it can get the GIL,
        its Python handler responds too (the answer).
        """
        self.has_echoed()
        self._signal(PROBE_SIGNAL)

    def has_echoed(self) -> bool:
        """Return whether the worker process has received a signal since the last call, which shows that it is not frozen."""
        try:
            return bool(os.read(self._echoes.fileno(), 1 << 16))
        except BlockingIOError:
            return False

    def ask_for_stacks(self) -> None:
        """Ask the process for the stack traces of its threads. It can respond only if the GIL is available."""
        self.stacks.clear()
        with contextlib.suppress(OSError):
            os.write(self._stacks.fileno(), ASK_FOR_STACKS)

    def force_stack_dump(self) -> None:
        """
        Make the process dump its stack traces from a signal handler, which works even while a C call holds the GIL.

        A suspended process is skipped. It would dump the stacks on resuming, while its threads are running, and could
        crash. So is an exiting process, which the signal would kill once Python has removed the handler.
        """
        if not self.is_suspended and self.reported.leaving is None:
            self._signal(DUMP_STACKS_SIGNAL)

    @property
    def is_suspended(self) -> bool:
        """Return whether a signal or a debugger has suspended the process. Always False without /proc."""
        try:
            stat = Path(f"/proc/{self.pid}/stat").read_text()
        except OSError:
            return False
        return stat.rpartition(")")[2].split()[0] in {"T", "t"}

    def ended(self) -> int | None:
        """Return the process's exit code, or None if it is still running."""
        return self.process.exitcode

    def collect(self) -> None:
        """Read the last reports of the exited process, then close its pipes and its process handle."""
        for message in self.reader.read_to_the_end():
            self.reported.enter(message)
        self.reported.ran = self._scoreboard.running()
        self.reader.close()
        self._stacks.close()
        self._echoes.close()
        self.process.close()

    def end_programs(self, *, orderly: bool) -> None:
        """
        Kill the subprocesses that the process's jobs started.

        If the process exited cleanly (`orderly`), subprocesses that have left its process group keep running.
        """
        process_group.end_programs(self.pid, None if orderly else process_group.marker_of(self.id))

    def _signal(self, number: int) -> None:
        # The pid cannot be reused until its exit code has been collected, so the signal cannot reach another process.
        if self.process.exitcode is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def _read_stacks(self) -> None:
        try:
            chunk = os.read(self._stacks.fileno(), MAX_STACKS_BYTES)
        except BlockingIOError:
            return
        except ConnectionResetError:  # The process exited without reading the request for its stacks.
            chunk = b""
        if not chunk:
            self._stacks.close()
        elif len(self.stacks) < MAX_STACKS_BYTES:
            self.stacks += chunk


def _spawned(target: Callable[[], None], name: str) -> BaseProcess:
    # Not a daemon process, because those may not have children and tasks may need to start processes.
    process = _spawn.Process(target=target, name=name, daemon=False)
    process.start()
    return process


def run(
    main: str,
    plan: ProcessPlan,
    worker: uuid.UUID,
    supervisor: uuid.UUID,
    reports: Connection,
    stacks: Connection,
    name: str,
    scoreboard: Scoreboard,
    *,
    start_method: str | None,
    vitals: Vitals,
    echoes: Connection,
) -> None:
    """The entry point of a worker process: set up the process and Django, call the `main` function, and exit."""
    # Start a new process group. Ctrl-C then reaches only the supervisor, and the subprocesses of jobs can finish.
    process_group.mark(process_group.marker_of(worker))
    process_group.start_guard(process_group.marker_of(worker))
    inheritance.detach_from_terminal()
    debugging.explain_breakpoints()
    inheritance.forget_start_method()
    for ours in (reports, stacks, echoes):
        os.set_inheritable(ours.fileno(), False)
    write_whole_lines()
    faulthandler.enable()
    faulthandler.register(DUMP_STACKS_SIGNAL, file=stacks, all_threads=True)
    threading.Thread(target=_serve_stack_dumps, args=[stacks], name="pgbus-stacks", daemon=True).start()
    pipe = Reports(reports, scoreboard, vitals)
    pipe.send(("state", {"state": "starting"}))
    with reporting_errors(pipe):
        set_up(plan.project)
        inheritance.adopt_start_method(start_method)
        inheritance.reset_signals_in_forks((*STOP_SIGNALS, PROBE_SIGNAL), DUMP_STACKS_SIGNAL)
        _answer_probes(vitals, echoes)
        leases.series = vitals.renewals
        leases.report_ranges = lambda group, held: pipe.send(("ranges", {group: held}))
        use_database(plan.database)
        if plan.log_level is not None:
            log_to_stderr(plan.log_level)
        code = import_string(main)(plan, worker, supervisor, pipe, name)
    pipe.send(("leaving", code))
    process_group.announce_orderly_exit()
    leave(code)


def _answer_probes(vitals: Vitals, echoes: Connection) -> None:
    """Install the handlers for the signal that the supervisor sends to tell a busy worker process from a frozen one."""
    os.set_blocking(echoes.fileno(), False)
    signal.set_wakeup_fd(echoes.fileno(), warn_on_full_buffer=False)
    signal.signal(PROBE_SIGNAL, lambda number, frame: vitals.answer())
    signal.siginterrupt(PROBE_SIGNAL, False)


def _serve_stack_dumps(stacks: Connection) -> None:
    """Dump all stack traces on each request from the supervisor. Holding the GIL keeps the frames stable meanwhile."""
    with contextlib.suppress(OSError):
        while os.read(stacks.fileno(), 1):
            faulthandler.dump_traceback(file=stacks.fileno(), all_threads=True)


def leave(code: int) -> None:
    """Exit with `code`. If the normal shutdown takes longer than `EXIT_TIMEOUT_SECONDS`, force the exit."""
    timer = threading.Timer(EXIT_TIMEOUT_SECONDS, exit_now, [code])
    timer.daemon = True
    timer.start()
    sys.exit(code)


# --- Decide how long the supervisor lets the reports of a worker process accumulate in their pipe -----------
# Waking the supervisor for each report would cost about as much CPU time as storing the job's outcome. It needs the reports
# only when it checks the process or the process has exited, and it always reads them first.

MIN_PAUSE_SECONDS: Final = 0.02
MAX_PAUSE_SECONDS: Final = 0.5
# A heartbeat is dated when its report is read, so a pause must be short compared with the heartbeat interval.
MAX_PAUSE_IN_HEARTBEATS: Final = 0.05
# The amount that should accumulate during a pause. It is far below the size of a pipe, because a full pipe blocks claiming.
BYTES_PER_READ: Final = 4096


class ReadPacing:
    """Sets the pause after each read of one report pipe, from the rate at which the reports arrive."""

    def __init__(self, beat: float, now: float) -> None:
        self._max_pause = min(MAX_PAUSE_SECONDS, beat * MAX_PAUSE_IN_HEARTBEATS)
        self._read_at = now
        self.paused_until = 0.0  # until this monotonic time, reports do not wake the supervisor

    def on_read(self, size: int, now: float, *, has_jobs: bool) -> None:
        """
        Start a pause if any bytes were read.

        The pause is minimal until the process has claimed work (`has_jobs`), so that its readiness is seen at once.
        """
        if size:
            pause = min(self._max_pause, (now - self._read_at) * BYTES_PER_READ / size) if has_jobs else 0.0
            self._read_at, self.paused_until = now, now + max(MIN_PAUSE_SECONDS, pause)
