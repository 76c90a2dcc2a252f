"""
The supervisor's main loop, which starts, monitors, replaces and stops the worker processes.

A single thread waits for reports, process exits, signals and its next deadline. That thread never uses the database, so
it always responds to signals. Background threads in `recovery.py` and `lease_renewal.py` do the database work.

A process that is being recycled finishes its running jobs beside its replacement, and is supervised until it exits.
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
from django_pgbus.plugins.loops import backoff
from django_pgbus.postgres import idle_transactions
from django_pgbus.worker.config import ProcessPlan, WorkerPlan
from django_pgbus.worker.shutdown import ShutdownRequests, ShutdownStage, shutdown_requests
from django_pgbus.worker.supervisor.exit_codes import (
    MAX_FAILED_STARTS,
    SOME_FAILED,
    ExitReason,
    StartFailures,
    exit_reason,
)
from django_pgbus.worker.supervisor.hard_timeouts import HardTimeoutMonitor
from django_pgbus.worker.supervisor.http_health import SupervisorStatus
from django_pgbus.worker.supervisor.lease_renewal import LeaseRenewer, Prober, Renewal
from django_pgbus.worker.supervisor.preloading import Preloader
from django_pgbus.worker.supervisor.process_group import inherits_orphans, reap_orphans
from django_pgbus.worker.supervisor.recovery import DatabaseRepairs, Repair, Repairer, RepairLoop
from django_pgbus.worker.supervisor.watchdog import Watchdog
from django_pgbus.worker.supervisor.worker_process import MAIN, SupervisedProcess

MAX_WAIT_SECONDS: Final = 1.0
# How long a process has after its grace period to cancel its jobs and exit, before it is killed. With the default grace
# period, that leaves five seconds to requeue its jobs before the SIGKILL that many platforms send after 30 seconds.
SHUTDOWN_MARGIN_SECONDS: Final = 5.0
FINAL_REPAIR_SECONDS: Final = 10.0  # how long the exiting supervisor keeps trying to requeue unfinished jobs
REPAIR_AFTER_KILL_SECONDS: Final = 1.0
REPAIR_WAIT_SECONDS: Final = 5.0  # how long a new process waits for its predecessor's jobs to be requeued
FIRST_BACKOFF_SECONDS: Final = 0.25
MAX_BACKOFF_SECONDS: Final = 10.0
HEALTHY_AFTER_SECONDS: Final = 10.0  # a process that ran this long resets the restart backoff
# The same for a process whose thread failed. It allows for the tries to start the thread, and for the default grace period.
HEALTHY_THREADS_AFTER_SECONDS: Final = 60.0
QUICK_EXIT_SECONDS: Final = 1.0
# How many recycled processes of one slot may drain beside the current one. If that is recycled too, it is replaced only when
# one of them exits. Otherwise long jobs could multiply the memory and the connections without limit.
MAX_REPLACED_PROCESSES: Final = 2
MAX_BURST_FAILURES: Final = 5  # consecutive failed starts after which a --burst worker gives up
# If an iteration of the main loop takes longer than this, the supervisor itself was suspended. The lack of reports from
# worker processes during that time then does not mean that they have stalled.
SUSPENDED_AFTER_SECONDS: Final = 5.0


class ProcessSlot:
    """Tracks one of the `--processes` worker processes across restarts: the current process and the restart backoff."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.supervised: SupervisedProcess | None = None
        self.watchdog: Watchdog | None = None
        self.monitors: tuple[Watchdog | Prober | HardTimeoutMonitor, ...] = ()
        self.failures = 0
        self.start_at: float | None = 0.0  # when to start the next process; None means never
        self.repair: Repair | None = None
        self.replaced: tuple[ProcessSlot, ...] = ()  # a copy of this slot for each earlier process that is draining
        self.is_replaced = False  # this is such a copy
        self.drained_at = float("-inf")  # when the last of those processes exited

    def make_room(self, now: float) -> None:
        """If the current process has asked to be replaced, let it drain in a copy of this slot, and plan the next start."""
        supervised = self.supervised
        if supervised is None or not supervised.reported.is_recycling or len(self.replaced) >= MAX_REPLACED_PROCESSES:
            return
        # A process that gives up at once and without any job is replaced after its exit, with a backoff.
        if supervised.reported.done or len(supervised.reported) or now > supervised.began + QUICK_EXIT_SECONDS:
            old = copy.copy(self)
            old.is_replaced, old.replaced = True, ()
            self.replaced += (old,)
            self.supervised, self.watchdog, self.monitors, self.failures, self.start_at = None, None, (), 0, now

    @property
    def due_at(self) -> float | None:
        """Return when to start a new process, or None if one is running or no replacement is planned."""
        if self.supervised is not None or self.start_at is None:
            return None
        if self.repair is None or self.repair.tried:
            return self.start_at
        return max(self.start_at, self.repair.since + REPAIR_WAIT_SECONDS)

    def failed(self, *, reset: bool) -> float:
        """Count a failure and return the seconds until the next start. `reset` restarts the backoff."""
        self.failures = 1 if reset else self.failures + 1
        return backoff(self.failures, first=FIRST_BACKOFF_SECONDS, longest=MAX_BACKOFF_SECONDS)


class Supervisor:
    """Supervises the worker processes of one `runworker` command."""

    def __init__(
        self,
        plan: WorkerPlan,
        *,
        wishes: ShutdownRequests | None = None,
        repairer: Repairer | None = None,
        main: str = MAIN,
        starts: StartFailures | None = None,
        renew: Callable[[Renewal], None] | None = None,
        preloader: Preloader | None = None,
    ) -> None:
        """The caller installs the signal handlers of `wishes`. `main` is the path of the function each process runs."""
        self.id = uuid.uuid4()
        self.plan = plan
        self.level = ShutdownStage.RUN
        self.slots = [
            ProcessSlot(f"{plan.name}:{n}" if plan.processes > 1 else plan.name) for n in range(plan.processes)
        ]
        self._shutdown = wishes or shutdown_requests()
        self._repairs = RepairLoop(repairer or DatabaseRepairs(), self._shutdown.poke)
        self._renewer = LeaseRenewer(plan.process)
        self._renew = renew or self._renewer.submit
        self._next_check_at = float("inf")  # when to check the processes for stalls and timeouts again
        self._main = main
        self._preloader = preloader
        self._starts = starts
        # When the main loop last ran. Infinite at first, so that /live succeeds while `runworker` waits for migrations.
        self._last_iteration_at = float("inf")
        self._grace_ends_at = float("inf")
        self._exit_at: float | None = None
        self._some_failed = False
        self._inherits_orphans = inherits_orphans()
        self._declared = False  # whether a worker process has already stored the event subscriptions
        self._process_tasks = plan.process.process_tasks

    def run(self) -> int:
        """
        Supervise until a shutdown request or the end of a --burst run, and return the exit code.

        The code is 1 if jobs failed during a --burst run or if some jobs could not be requeued, and 0 otherwise.
        """
        self._repairs.start()
        try:
            while not self._is_finished():
                self._iterate()
        except BaseException:
            for supervised in self._all_supervised():
                supervised.ask(ShutdownStage.DRAIN)
            raise
        finally:
            left = self._repairs.outstanding
            self._renewer.stop()
            self._repairs.finish(1.0)
        if left:
            signals.repair_failed.send_robust(type(self), worker=self.id, count=left, exception=None)
        return 1 if left or self._some_failed else 0

    def status(self) -> SupervisorStatus:
        """Return the worker's health status. The threads of the health endpoint call this."""
        return SupervisorStatus.of(
            self._all_slots(), level=self.level, turned=self._last_iteration_at, lost=self._repairs.outstanding
        )

    def _is_finished(self) -> bool:
        if self._all_supervised() or (
            self.level == ShutdownStage.RUN and any(slot.start_at is not None for slot in self.slots)
        ):
            return False
        if self._repairs.idle:
            return True
        now = time.monotonic()
        self._exit_at = self._exit_at or now + FINAL_REPAIR_SECONDS
        # After a third stop signal, wait only briefly for the database.
        return now >= self._exit_at - (
            FINAL_REPAIR_SECONDS - REPAIR_AFTER_KILL_SECONDS if self._shutdown.level == ShutdownStage.KILL else 0.0
        )

    def _iterate(self) -> None:
        """Run the main loop once: wait, handle stop requests and exits, start due processes, and check for stalls."""
        self._wait()
        now = time.monotonic()
        if now > self._last_iteration_at + SUSPENDED_AFTER_SECONDS:
            for supervised in self._all_supervised():
                supervised.reported_at = now
        self._last_iteration_at = now
        idle_transactions.keep_alive()
        if (asked := self._shutdown.settle()) > self.level:
            self._enter_stage(asked, now)
        for slot in self.slots:
            for holder in (*slot.replaced, slot):
                if holder.supervised is not None and (code := holder.supervised.ended()) is not None:
                    self._handle_exit(slot, holder.supervised, code, now)
            if self.level == ShutdownStage.RUN:
                slot.make_room(now)
        if self._inherits_orphans:
            reap_orphans({supervised.pid for supervised in self._all_supervised()})
        if self._preloader is not None:
            self._preloader.check()
        self._kill_overdue(now)
        for slot in self.slots:
            if self.level == ShutdownStage.RUN and (due_at := slot.due_at) is not None and now >= due_at:
                self._start(slot, now)
        times = [monitor.check(now) for slot in self._all_slots() for monitor in slot.monitors]
        self._next_check_at = min((at for at in times if at is not None), default=float("inf"))

    def _wait(self) -> None:
        """Wait for a report, a process exit, a signal or the next deadline, and read the reports that arrived."""
        now = time.monotonic()
        watched = [fd for supervised in self._all_supervised() for fd in supervised.watched(now)]
        ready = wait([self._shutdown.fileno(), *watched], self._seconds_to_wait(now))
        for supervised in self._all_supervised():
            supervised.read_reports({fd for fd in ready if isinstance(fd, int)})

    def _seconds_to_wait(self, now: float) -> float:
        times = [now + MAX_WAIT_SECONDS, self._next_check_at]
        times += [until for supervised in self._all_supervised() if (until := supervised.pacing.paused_until) > now]
        times += [self._kill_at(supervised) for supervised in self._all_supervised() if not supervised.killed]
        if self.level == ShutdownStage.RUN:
            times += [at for slot in self.slots if (at := slot.due_at) is not None]
        return max(0.0, min(times) - now)

    def _all_supervised(self) -> list[SupervisedProcess]:
        return [slot.supervised for slot in self._all_slots() if slot.supervised is not None]

    def _all_slots(self) -> list[ProcessSlot]:
        return [one for slot in self.slots for one in (slot, *slot.replaced)]

    def _start(self, slot: ProcessSlot, now: float) -> None:
        try:
            supervised = SupervisedProcess(self._main, self._process_plan(slot), self.id, slot.name, self._preloader)
        except OSError as error:
            if self._starts is not None:
                self._starts.not_created(slot.name, error, [other.reported for other in self._all_supervised()])
                if self._starts.failure:
                    slot.start_at = None
                    return
            delay = slot.failed(reset=False)
            slot.start_at = now + delay
            signals.process_not_started.send_robust(type(self), name=slot.name, exception=error, restart=delay)
            return
        slot.supervised, slot.watchdog, slot.repair = supervised, Watchdog(supervised, self.plan.process.lease), None
        slot.monitors = (
            slot.watchdog,
            Prober(supervised, self.plan.process.beat, self._renew),
            HardTimeoutMonitor(supervised),
        )
        signals.process_started.send_robust(type(self), name=slot.name, worker=supervised.id, pid=supervised.pid)

    def _process_plan(self, slot: ProcessSlot) -> ProcessPlan:
        """Return the configuration for a slot's next worker process."""
        # An operator's unbind lasts until the next `runworker`, so a replacement process must not undo it.
        self._declared |= any(supervised.reported.declared for supervised in self._all_supervised())
        self._process_tasks = self._process_tasks.union(
            *(supervised.reported.process_tasks for supervised in self._all_supervised())
        )
        plan = dataclasses.replace(self.plan.of_process(self.slots.index(slot)), process_tasks=self._process_tasks)
        return dataclasses.replace(plan, declares=False) if self._declared else plan

    def _enter_stage(self, level: ShutdownStage, now: float) -> None:
        """Enter the shutdown stage `level`, and pass it on to the worker processes."""
        self.level = level
        grace = self.plan.process.grace if level == ShutdownStage.DRAIN else 0.0
        self._grace_ends_at = now + grace
        is_given = self.plan.process.is_grace_given
        signals.stop_demanded.send_robust(type(self), level=level, grace=grace, is_grace_given=is_given)
        for supervised in self._all_supervised():
            supervised.ask(level)

    def _kill_at(self, supervised: SupervisedProcess) -> float:
        """Return when to kill a process that has not exited. One that waits for a job delays only its own end."""
        return max(self._grace_ends_at, supervised.vitals.grace_extended_at) + SHUTDOWN_MARGIN_SECONDS

    def _kill_overdue(self, now: float) -> None:
        overdue = [supervised for supervised in self._all_supervised() if now >= self._kill_at(supervised)]
        if overdue and overdue == self._all_supervised() and self.level < ShutdownStage.KILL:
            self._enter_stage(ShutdownStage.KILL, now)
        for supervised in overdue:
            supervised.ask(ShutdownStage.KILL)

    def _handle_exit(self, slot: ProcessSlot, supervised: SupervisedProcess, code: int, now: float) -> None:
        """Clean up after an exited worker process, have its jobs requeued, and schedule its replacement."""
        supervised.collect()
        state = supervised.reported
        why = exit_reason(
            code,
            asked=supervised.asked,
            killed=supervised.killed,
            leaving=state.leaving,
            holds=len(state) > 0,
            timed_out=state.timed_out is not None,
        )
        self._declared |= state.declared
        self._process_tasks |= state.process_tasks
        held = state.held()
        orderly = not held and why in {ExitReason.DONE, ExitReason.RECYCLED}
        supervised.end_programs(orderly=orderly)  # Do this first, so that no subprocess overlaps the retry of its job.
        # After an unclean exit, clean up in the database even if the process had no known jobs. It may have leased
        # stream entries, or claimed jobs that it had not yet reported.
        if not orderly:
            slot.repair = Repair(
                ending=why,
                worker=supervised.id,
                held=held,
                timed_out=state.timed_out,
                suspects=state.suspects,
                last_claimed_at=state.last_claimed_at,
            )
            self._repairs.submit(slot.repair)
        if self.plan.process.burst:
            failed = (
                why in {ExitReason.DIED, ExitReason.TIMED_OUT, ExitReason.FAILED}
                or code == SOME_FAILED
                or state.state.get("failed", 0)
            )
            self._some_failed |= bool(failed)
        delay = None
        if supervised is slot.supervised:
            delay = self._plan_restart(slot, supervised, code, why, now)
        else:
            slot.replaced, slot.drained_at = (
                tuple(old for old in slot.replaced if old.supervised is not supervised),
                now,
            )
            if slot.start_at is None:  # The burst seemed to be over, but this process may have left more work.
                slot.start_at = now
        signals.process_ended.send_robust(
            type(self),
            name=slot.name,
            worker=supervised.id,
            pid=supervised.pid,
            code=code,
            ending=str(why),
            held=len(held),
            restart=delay,
        )

    def _plan_restart(
        self, slot: ProcessSlot, supervised: SupervisedProcess, code: int, why: ExitReason, now: float
    ) -> float | None:
        """Empty the slot whose current process has exited, and return the seconds until its next start, or None."""
        slot.supervised, slot.watchdog, slot.monitors = None, None, ()
        delay = self._restart_delay(slot, supervised, why, now)
        if self._starts is not None and self.level == ShutdownStage.RUN:
            self._starts.ended(
                slot.name, supervised.reported, code, [other.reported for other in self._all_supervised()]
            )
            if why is ExitReason.FAILED and slot.failures >= MAX_FAILED_STARTS:
                self._starts.give_up(f"Worker process {slot.name} cannot run jobs: {supervised.reported.failure}")
            delay = None if self._starts.failure else delay
        slot.start_at = None if delay is None else now + delay
        return delay

    def _restart_delay(
        self, slot: ProcessSlot, supervised: SupervisedProcess, why: ExitReason, now: float
    ) -> float | None:
        """Return the seconds until an exited worker process is replaced, or None if it will not be replaced."""
        burst = self.plan.process.burst
        if self.level > ShutdownStage.RUN:
            return None
        if burst and why is ExitReason.DONE:
            # The last jobs of a process that drained beside this one may have enqueued jobs too late for this one.
            return 0.0 if supervised.began < slot.drained_at else None
        lived = now - supervised.began
        worked = supervised.reported.done > 0 or lived > HEALTHY_AFTER_SECONDS
        if why is ExitReason.FAILED:  # `done` proves nothing here, because it includes the jobs that were handed back.
            worked = lived > HEALTHY_THREADS_AFTER_SECONDS
        elif why is not ExitReason.DIED and (worked or lived > QUICK_EXIT_SECONDS):
            slot.failures = 0
            return 0.0
        delay = slot.failed(reset=worked)
        return None if burst and slot.failures >= MAX_BURST_FAILURES else delay
