"""
The supervisor's main loop, which starts, monitors, replaces and stops the worker processes.

A single thread waits for reports, process exits, signals and its next deadline. That thread never uses the database, so
it always responds to signals. Background threads in `recovery.py` and `lease_renewal.py` do the database work.

Each of the `--processes` worker processes has a `Seat`, which keeps its name and its restart backoff while processes come
and go. A process that reaches a limit such as `--max-jobs` asks to be recycled. It then drains beside its replacement, and
is supervised in a copy of its seat until it exits. All times are monotonic.

After an exit that may have left work behind, a `Repair` requeues the process's jobs and releases its leases.
"""

from __future__ import annotations

import copy
import dataclasses
import time
import uuid
from collections.abc import Callable
from multiprocessing.connection import wait
from typing import Final

from django_pgbus import signals
from django_pgbus.runtime.plugins.loops import backoff
from django_pgbus.storage.postgres import idle_transactions
from django_pgbus.worker.config import ProcessPlan, WorkerPlan
from django_pgbus.worker.shutdown import ShutdownRequests, ShutdownStage, shutdown_requests
from django_pgbus.worker.supervisor.exit_codes import (
    MAX_FAILED_STARTS_IN_A_ROW,
    SOME_FAILED,
    ExitReason,
    StartFailures,
    exit_reason,
)
from django_pgbus.worker.supervisor.hard_timeouts import HardTimeoutMonitor
from django_pgbus.worker.supervisor.http_health import SupervisorStatus
from django_pgbus.worker.supervisor.lease_renewal import LeaseRenewer, Pinger, Renewal
from django_pgbus.worker.supervisor.preloading import Preloader
from django_pgbus.worker.supervisor.process_group import inherits_orphans, reap_orphans
from django_pgbus.worker.supervisor.recovery import DatabaseRepairs, Repair, RepairLoop
from django_pgbus.worker.supervisor.reported_state import ReportedState
from django_pgbus.worker.supervisor.watchdog import Watchdog
from django_pgbus.worker.supervisor.worker_process import MAIN, SupervisedProcess

MAX_MAIN_LOOP_WAIT_SECONDS: Final = 1.0
# If an iteration of the main loop takes longer than this, the supervisor itself was suspended. The lack of reports from
# worker processes during that time then does not mean that they have stalled.
SUSPENDED_AFTER_SECONDS: Final = 5.0

# How long a process has after its grace period to cancel its jobs and exit, before it is killed. With the default grace
# period, that leaves five seconds to requeue its jobs before the SIGKILL that many platforms send after 30 seconds.
SHUTDOWN_MARGIN_SECONDS: Final = 5.0
REPAIR_WAIT_AT_EXIT_SECONDS: Final = 10.0
REPAIR_WAIT_AFTER_THIRD_SIGNAL_SECONDS: Final = 1.0
REPAIR_THREAD_JOIN_SECONDS: Final = 1.0
REPAIR_WAIT_BEFORE_RESTART_SECONDS: Final = 5.0

FIRST_RESTART_BACKOFF_SECONDS: Final = 0.25
MAX_RESTART_BACKOFF_SECONDS: Final = 10.0
HEALTHY_AFTER_SECONDS: Final = 10.0  # a process that ran this long resets the restart backoff
# A process that exits because a thread has failed must have run longer to reset the backoff. Even if the thread never
# starts, the process lives for a while: it first retries the start, and then drains for up to the grace period.
HEALTHY_THREADS_AFTER_SECONDS: Final = 60.0
# A process that exits this soon, and has done no job, is replaced with a backoff even if it has not crashed.
QUICK_EXIT_SECONDS: Final = 1.0
MAX_BURST_FAILURES_IN_A_ROW: Final = 5

# How many recycled processes of one seat may drain beside the current one. If that is recycled too, it is replaced
# only when one of them exits. Otherwise long jobs could multiply the memory and the connections without limit.
MAX_DRAINING_PROCESSES: Final = 2


class Seat:
    """Tracks one of the `--processes` worker processes across restarts: the current process and the restart backoff."""

    def __init__(self, name: str) -> None:
        self.name = name

        # The current process, if one is running.
        self.supervised: SupervisedProcess | None = None
        self.watchdog: Watchdog | None = None  # one of the monitors; the health endpoint asks it about a stall
        self.monitors: tuple[Watchdog | Pinger | HardTimeoutMonitor, ...] = ()

        # The next process.
        self.failures_in_a_row = 0
        self.start_at: float | None = 0.0  # None if the seat is to stay empty, as at the end of a burst
        self.awaited_repair: Repair | None = None

        # The recycled processes that have been replaced and are finishing their jobs.
        self.draining: tuple[Seat, ...] = ()  # a copy of this seat for each of them
        self.is_replaced = False  # True only in those copies, so that `/ready` does not fail because they drain.
        self.last_drain_ended_at = float("-inf")

    def replace_if_recycling(self, now: float) -> None:
        """If the current process has asked to be replaced, let it drain in a copy of this seat, and plan a start."""
        supervised = self.supervised
        if supervised is None or not supervised.reported.is_recycling:
            return
        # The main loop tries again after one of these has exited.
        if len(self.draining) >= MAX_DRAINING_PROCESSES:
            return

        # Say every new process recycles at once, without any job. Replacing it here would restart it in a tight loop, so
        # let it exit first. It is then replaced with a backoff.
        has_had_jobs = supervised.reported.jobs_ended > 0 or supervised.reported.holds_jobs
        is_new = now <= supervised.started_at + QUICK_EXIT_SECONDS
        if is_new and not has_had_jobs:
            return

        # The copy keeps the process and its monitors, so the process stays supervised.
        old_seat = copy.copy(self)
        old_seat.is_replaced = True
        old_seat.draining = ()
        self.draining += (old_seat,)

        self.forget_process()
        self.failures_in_a_row = 0
        self.start_at = now  # Recycling is no failure, so the replacement starts at once.

    def forget_process(self) -> None:
        """Drop the current process and its monitors, so that the next process can be started."""
        self.supervised = None
        self.watchdog = None
        self.monitors = ()

    @property
    def due_at(self) -> float | None:
        """Return when to start a new process, or None if one is running or no replacement is planned."""
        if self.supervised is not None or self.start_at is None:
            return None
        if self.awaited_repair is None or self.awaited_repair.has_first_try_ended:
            return self.start_at
        # The last process's jobs are still being requeued. Wait, so that the new process finds them in their queues, but
        # not for long, because the database connection may hang.
        return max(self.start_at, self.awaited_repair.created_at + REPAIR_WAIT_BEFORE_RESTART_SECONDS)

    def count_failure(self, *, after_healthy_process: bool = False) -> float:
        """Count a failed process, and return the seconds until the next start. They grow with each failure in a row."""
        self.failures_in_a_row = 1 if after_healthy_process else self.failures_in_a_row + 1
        return backoff(self.failures_in_a_row, first=FIRST_RESTART_BACKOFF_SECONDS, longest=MAX_RESTART_BACKOFF_SECONDS)


class Supervisor:
    """Supervises the worker processes of one `runworker` command."""

    def __init__(
        self,
        plan: WorkerPlan,
        *,
        shutdown: ShutdownRequests | None = None,
        repairer: DatabaseRepairs | None = None,
        main: str = MAIN,
        start_failures: StartFailures | None = None,
        renew: Callable[[Renewal], None] | None = None,
        preloader: Preloader | None = None,
    ) -> None:
        """
        Prepare the supervisor. No process starts before `run()`.

        shutdown: the caller installs its signal handlers.
        start_failures: decides when to give up on processes that cannot start. A test may omit it to retry forever.
        preloader: forks the processes under `--preload`. Without it, they are spawned.
        main: the path of the function that each process runs.
        repairer, renew: for tests, replacements for the database work of `recovery.py` and `lease_renewal.py`.
        """
        self.id = uuid.uuid4()
        self.plan = plan
        self.stage = ShutdownStage.RUN
        self.seats = [
            Seat(f"{plan.name}:{number}" if plan.processes > 1 else plan.name) for number in range(plan.processes)
        ]
        self._shutdown = shutdown or shutdown_requests()

        # The two threads that use the database.
        self._repairs = RepairLoop(repairer or DatabaseRepairs(), wake_supervisor=self._shutdown.wake_main_thread)
        self._renewer = LeaseRenewer(plan.process)
        self._renew = renew or self._renewer.submit

        self._main = main
        self._preloader = preloader
        self._start_failures = start_failures
        self._subscriptions_are_stored = False
        self._tasks_needing_pool = plan.process.process_tasks

        self._monitors_due_at = float("inf")
        self._grace_ends_at = float("inf")
        self._release_kept_until = float("-inf")  # for the replacement of the process that has exited last
        self._final_repairs_end_at: float | None = None  # set once only repairs keep the supervisor from exiting
        # Infinite at first, so that /live succeeds while `runworker` waits for migrations.
        self._last_iteration_at = float("inf")

        self._burst_has_failures = False
        self._inherits_orphans = inherits_orphans()

    def run(self) -> int:
        """
        Supervise until a shutdown request or the end of a --burst run, and return the exit code.

        The code is 1 if jobs failed during a --burst run or if some still wait to be requeued, and 0 otherwise.
        """
        self._repairs.start()
        try:
            while not self._is_finished():
                self._iterate()
        except BaseException:
            # The supervisor itself has failed. Do not leave its processes claiming jobs without it.
            for supervised in self._all_supervised():
                supervised.ask(ShutdownStage.DRAIN)
            raise
        finally:
            # The time for repairs is over. A try that still succeeds during `finish()` does not lower this count.
            jobs_not_requeued = self._repairs.jobs_to_requeue
            self._renewer.stop()
            self._repairs.finish(REPAIR_THREAD_JOIN_SECONDS)

        if jobs_not_requeued:  # They will run again after their leases have expired.
            signals.repair_failed.send_robust(type(self), worker=self.id, count=jobs_not_requeued, exception=None)
        return 1 if jobs_not_requeued or self._burst_has_failures else 0

    def status(self) -> SupervisorStatus:
        """Return the worker's health status. The threads of the health endpoint call this."""
        return SupervisorStatus.of(
            self._current_and_draining_seats(),
            stage=self.stage,
            last_iteration_at=self._last_iteration_at,
            jobs_to_requeue=self._repairs.jobs_to_requeue,
        )

    # --- The main loop ------------------------------------------------------------------------------------------

    def _is_finished(self) -> bool:
        if self._all_supervised():
            return False
        if self.stage == ShutdownStage.RUN and any(seat.start_at is not None for seat in self.seats):
            return False

        # A stop ends this release at once, even if a process was replaced just before.
        now = time.monotonic()
        if now < self._release_kept_until:
            self._release_kept_until = float("-inf")
            self._repairs.end_replacements(self.id)
        if self._repairs.idle:
            return True

        # Only repairs are left. The database may be unreachable, so they get a limited time from this point.
        if self._final_repairs_end_at is None:
            self._final_repairs_end_at = now + REPAIR_WAIT_AT_EXIT_SECONDS
        exit_at = self._final_repairs_end_at

        # After a third stop signal, wait only briefly. Look at the request and not at `self.stage`, which also becomes
        # KILL when the grace period has run out.
        if self._shutdown.stage == ShutdownStage.KILL:
            exit_at -= REPAIR_WAIT_AT_EXIT_SECONDS - REPAIR_WAIT_AFTER_THIRD_SIGNAL_SECONDS
        return now >= exit_at

    def _iterate(self) -> None:
        self._wait_and_read_reports()
        now = time.monotonic()
        self._record_iteration(now)
        # PostgreSQL ends a background thread's transaction once it has been idle for the length of a lease. That thread
        # may only be waiting for the project's code, such as a slow signal receiver, so restart PostgreSQL's timer.
        idle_transactions.keep_alive()

        requested_stage = self._shutdown.read_requests()
        if requested_stage > self.stage:
            self._enter_stage(requested_stage, now)

        for seat in self.seats:
            self._handle_exits(seat, now)
            if self.stage == ShutdownStage.RUN:
                seat.replace_if_recycling(now)

        # As the first process of a container, or with `--preload`, the supervisor becomes the parent of the programs that
        # jobs leave behind. They would remain as zombies unless it collected their exit codes.
        if self._inherits_orphans:
            reap_orphans({supervised.pid for supervised in self._all_supervised()})
        if self._preloader is not None:
            self._preloader.abandon_if_template_is_lost()

        self._kill_processes_past_grace(now)
        self._start_due_processes(now)
        self._run_monitors(now)

    def _record_iteration(self, now: float) -> None:
        # Say the whole container was paused for a minute. The worker processes then could not report either, so count
        # their silence from now. Otherwise the watchdogs would report them all as stalled.
        was_suspended = now > self._last_iteration_at + SUSPENDED_AFTER_SECONDS
        if was_suspended:
            for supervised in self._all_supervised():
                supervised.state_reported_at = now
        self._last_iteration_at = now

    def _run_monitors(self, now: float) -> None:
        # Each monitor returns the time at which it needs its next check, or None if it has no deadline.
        deadlines = [monitor.check(now) for seat in self._current_and_draining_seats() for monitor in seat.monitors]
        self._monitors_due_at = min((deadline for deadline in deadlines if deadline is not None), default=float("inf"))

    def _wait_and_read_reports(self) -> None:
        now = time.monotonic()
        descriptors = [
            descriptor for supervised in self._all_supervised() for descriptor in supervised.descriptors_to_watch(now)
        ]
        ready = wait([self._shutdown.fileno(), *descriptors], self._seconds_to_wait(now))

        for supervised in self._all_supervised():
            # All are integers. The test is for the type checker, because `wait()` also accepts connections.
            supervised.read_reports({descriptor for descriptor in ready if isinstance(descriptor, int)})

    def _seconds_to_wait(self, now: float) -> float:
        """Return the seconds until the main loop has something to do, even if no report or signal arrives."""
        deadlines = [now + MAX_MAIN_LOOP_WAIT_SECONDS, self._monitors_due_at]

        for supervised in self._all_supervised():
            # To save CPU time, a process's reports do not wake the loop for a while after each read. When that pause
            # ends, the loop must watch the pipe again.
            if supervised.pacing.paused_until > now:
                deadlines.append(supervised.pacing.paused_until)
            if not supervised.is_killed_for_shutdown:
                deadlines.append(self._kill_at(supervised))

        if self.stage == ShutdownStage.RUN:
            for seat in self.seats:
                if (due_at := seat.due_at) is not None:
                    deadlines.append(due_at)

        return max(0.0, min(deadlines) - now)

    def _all_supervised(self) -> list[SupervisedProcess]:
        """Return every worker process whose exit has not been handled yet, including those that are draining."""
        seats = self._current_and_draining_seats()
        return [seat.supervised for seat in seats if seat.supervised is not None]

    def _reported_states(self) -> list[ReportedState]:
        return [supervised.reported for supervised in self._all_supervised()]

    def _current_and_draining_seats(self) -> list[Seat]:
        return [seat_or_copy for seat in self.seats for seat_or_copy in (seat, *seat.draining)]

    # --- Start processes ----------------------------------------------------------------------------------------

    def _start_due_processes(self, now: float) -> None:
        if self.stage != ShutdownStage.RUN:
            return
        for seat in self.seats:
            due_at = seat.due_at
            if due_at is not None and now >= due_at:
                self._start(seat, now)

    def _start(self, seat: Seat, now: float) -> None:
        try:
            supervised = SupervisedProcess(self._main, self._next_plan(seat), self.id, seat.name, self._preloader)
        except OSError as error:
            self._handle_refused_start(seat, error, now)
            return

        seat.supervised = supervised
        seat.watchdog = Watchdog(supervised, self.plan.process.lease)
        seat.awaited_repair = None  # The last process's repair may go on, but no start waits for it any longer.
        seat.monitors = (
            seat.watchdog,
            Pinger(supervised, heartbeat_interval=self.plan.process.beat, renew=self._renew),
            HardTimeoutMonitor(supervised),
        )
        signals.process_started.send_robust(type(self), name=seat.name, worker=supervised.id, pid=supervised.pid)

    def _handle_refused_start(self, seat: Seat, error: OSError, now: float) -> None:
        """Plan another try after the system has refused to create a process, as it does when memory is short."""
        if self._start_failures is not None:  # Only tests run without it.
            self._start_failures.not_created(seat.name, error, self._reported_states())
            # After too many refusals in a row, `runworker` shuts down and exits with the error, so the seat stays empty.
            if self._start_failures.has_given_up:
                seat.start_at = None
                return

        delay = seat.count_failure()
        seat.start_at = now + delay
        signals.process_not_started.send_robust(type(self), name=seat.name, exception=error, restart=delay)

    def _next_plan(self, seat: Seat) -> ProcessPlan:
        """Return the configuration for a seat's next worker process, with what earlier processes have learned."""
        for reported in self._reported_states():
            self._remember_for_later_processes(reported)

        plan = self.plan.of_process(self.seats.index(seat))
        # A process that has loaded a task for the process pool, but has no pool, reports the task. Its replacement
        # then starts with a pool.
        plan = dataclasses.replace(plan, process_tasks=self._tasks_needing_pool)

        # A starting worker stores the event handlers' subscriptions. Say an operator has since removed one. That lasts
        # until the next `runworker`, so a replacement process must not restore it.
        if self._subscriptions_are_stored:
            plan = dataclasses.replace(plan, restores_subscriptions=False)
        return plan

    def _remember_for_later_processes(self, reported: ReportedState) -> None:
        self._subscriptions_are_stored |= reported.has_stored_subscriptions
        self._tasks_needing_pool |= reported.tasks_needing_pool

    # --- Shut down ----------------------------------------------------------------------------------------------

    def _enter_stage(self, stage: ShutdownStage, now: float) -> None:
        self.stage = stage
        # Only DRAIN gives running jobs time. A later stage ends the grace period at once.
        grace = self.plan.process.grace if stage == ShutdownStage.DRAIN else 0.0
        self._grace_ends_at = now + grace

        signals.stop_demanded.send_robust(
            type(self), level=stage, grace=grace, is_grace_given=self.plan.process.is_grace_given
        )
        for supervised in self._all_supervised():
            supervised.ask(stage)

    def _kill_at(self, supervised: SupervisedProcess) -> float:
        """Return when to kill a process that has not exited. The time is infinite until a shutdown begins."""
        # A process waits for some jobs beyond the grace period, such as an at-most-once job, which an interrupt would lose.
        # The process then keeps writing the current time to `grace_extended_at`, which delays only its own kill.
        grace_ends_at = max(self._grace_ends_at, supervised.vitals.grace_extended_at)
        return grace_ends_at + SHUTDOWN_MARGIN_SECONDS

    def _kill_processes_past_grace(self, now: float) -> None:
        late_processes = [supervised for supervised in self._all_supervised() if now >= self._kill_at(supervised)]
        if not late_processes:
            return

        # The stage KILL applies to every process, so do not enter it while one of them has extended its grace period.
        if late_processes == self._all_supervised() and self.stage < ShutdownStage.KILL:
            self._enter_stage(ShutdownStage.KILL, now)
        for supervised in late_processes:
            supervised.ask(ShutdownStage.KILL)

    # --- Handle the exit of a process ---------------------------------------------------------------------------

    def _handle_exits(self, seat: Seat, now: float) -> None:
        for seat_or_copy in (*seat.draining, seat):
            supervised = seat_or_copy.supervised
            if supervised is None:
                continue
            exit_code = supervised.exit_code()
            if exit_code is not None:
                self._handle_exit(seat, supervised, exit_code, now)

    def _handle_exit(self, seat: Seat, supervised: SupervisedProcess, exit_code: int, now: float) -> None:
        supervised.read_last_reports_and_close()
        reported = supervised.reported
        reason = exit_reason(
            exit_code,
            requested_stage=supervised.requested_stage,
            is_killed_for_shutdown=supervised.is_killed_for_shutdown,
            announced_code=reported.announced_exit_code,
            holds_jobs=reported.holds_jobs,
            timed_out=reported.timed_out is not None,
        )
        self._remember_for_later_processes(reported)

        held_jobs = reported.held()
        is_orderly = not held_jobs and reason in {ExitReason.DONE, ExitReason.RECYCLED}
        # Kill the programs of its jobs before the repair, so that none of them overlaps the retry of its job.
        supervised.end_programs(orderly=is_orderly)

        will_be_replaced = self.stage == ShutdownStage.RUN
        if supervised.vitals.has_kept_release or (will_be_replaced and not is_orderly):
            self._release_kept_until = now + self.plan.process.lease

        # Unless the exit was orderly, a repair is needed even if the process had no known jobs. It may have leased
        # stream entries, or claimed jobs that it had not yet reported.
        if not is_orderly:
            seat.awaited_repair = Repair(
                exit_reason=reason,
                worker=supervised.id,
                held=held_jobs,
                will_be_replaced=will_be_replaced,
                timed_out=reported.timed_out,
                job_ids_on_dead_loop=reported.job_ids_on_dead_loop,
                last_claimed_at=reported.last_claimed_at,
            )
            self._repairs.submit(seat.awaited_repair)

        if self.plan.process.burst:
            self._burst_has_failures |= _had_failures(reported, exit_code, reason)

        if supervised is seat.supervised:
            restart_delay = self._plan_restart(seat, supervised, exit_code, reason, now)
        else:  # This was a recycled process, which has been replaced already.
            restart_delay = None
            self._forget_drained(seat, supervised, now)

        signals.process_ended.send_robust(
            type(self),
            name=seat.name,
            worker=supervised.id,
            pid=supervised.pid,
            code=exit_code,
            ending=str(reason),
            held=len(held_jobs),
            restart=restart_delay,
        )

    def _forget_drained(self, seat: Seat, supervised: SupervisedProcess, now: float) -> None:
        seat.draining = tuple(old for old in seat.draining if old.supervised is not supervised)
        seat.last_drain_ended_at = now

        # Say this is a --burst run, and the replacement has found the queues empty and exited, so no start is planned.
        # The process that drained may have left more work since, so start another one.
        if seat.start_at is None:
            seat.start_at = now

    def _plan_restart(
        self, seat: Seat, supervised: SupervisedProcess, exit_code: int, reason: ExitReason, now: float
    ) -> float | None:
        """Empty a seat whose current process has exited. Return the seconds until its next start, or None."""
        seat.forget_process()
        delay = self._restart_delay(seat, supervised, reason, now)

        # Outside a shutdown, check whether restarting is hopeless. If so, `runworker` stops and exits with an error.
        if self._start_failures is not None and self.stage == ShutdownStage.RUN:
            self._start_failures.ended(seat.name, supervised.reported, exit_code, self._reported_states())

            # `ended()` counts only processes that never started. It is just as hopeless if they do start, but a thread
            # that they need fails every time.
            if reason is ExitReason.FAILED and seat.failures_in_a_row >= MAX_FAILED_STARTS_IN_A_ROW:
                self._start_failures.give_up(
                    f"Worker process {seat.name} cannot run jobs: {supervised.reported.failure}"
                )

            if self._start_failures.has_given_up:
                delay = None

        seat.start_at = None if delay is None else now + delay
        return delay

    def _restart_delay(self, seat: Seat, supervised: SupervisedProcess, reason: ExitReason, now: float) -> float | None:
        """Return the seconds until an exited worker process is replaced, or None if it will not be. Update the backoff."""
        if self.stage > ShutdownStage.RUN:
            return None

        if self.plan.process.burst and reason is ExitReason.DONE:
            # The process found its queues empty, which ends the burst. But if a recycled process was draining beside it,
            # that one's last jobs may have enqueued more jobs too late for it. Then look once more.
            ran_beside_draining_process = supervised.started_at < seat.last_drain_ended_at
            return 0.0 if ran_beside_draining_process else None

        lifetime = now - supervised.started_at
        if reason is ExitReason.FAILED:
            # A thread failed. The count of jobs proves nothing here, because it includes those that were only requeued.
            was_healthy = lifetime > HEALTHY_THREADS_AFTER_SECONDS
        else:
            was_healthy = supervised.reported.jobs_ended > 0 or lifetime > HEALTHY_AFTER_SECONDS

        # Replace a process at once after a deliberate exit, unless it exited right after its start without doing a job.
        # That could repeat in a tight loop, so it counts as a failure.
        is_deliberate = reason not in {ExitReason.FAILED, ExitReason.DIED}
        if is_deliberate and (was_healthy or lifetime > QUICK_EXIT_SECONDS):
            seat.failures_in_a_row = 0
            return 0.0

        delay = seat.count_failure(after_healthy_process=was_healthy)
        if self.plan.process.burst and seat.failures_in_a_row >= MAX_BURST_FAILURES_IN_A_ROW:
            return None  # A burst must end, even if its processes keep failing.
        return delay


def _had_failures(reported: ReportedState, exit_code: int, reason: ExitReason) -> bool:
    """Return whether an exited process or any of its runs has failed, so that a --burst run must exit with 1."""
    if reason in {ExitReason.DIED, ExitReason.TIMED_OUT, ExitReason.FAILED}:
        return True
    if exit_code == SOME_FAILED:
        return True
    # The exit code of a recycled or stopped process says nothing about its runs, but its last status report counts them.
    return bool(reported.state.get("failed", 0))
