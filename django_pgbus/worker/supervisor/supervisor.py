"""
The supervisor's main loop, which starts, monitors, replaces and stops the worker processes.

A single thread waits for reports, process exits, signals and its next deadline. That thread never uses the database, so
it always responds to signals. Background threads in `recovery.py` and `lease_renewal.py` do the database work.
"""

from __future__ import annotations

import dataclasses
import time
import uuid
from collections.abc import Callable
from multiprocessing.connection import wait
from typing import Final

from django_pgbus import signals
from django_pgbus.worker.config import ProcessPlan, WorkerPlan
from django_pgbus.worker.loops.base import backoff
from django_pgbus.worker.shutdown import Demands, Level, demands
from django_pgbus.worker.supervisor.child import MAIN, Child
from django_pgbus.worker.supervisor.exit_codes import SOME_FAILED, Ending, ending
from django_pgbus.worker.supervisor.hard_timeouts import Overruns
from django_pgbus.worker.supervisor.http_health import Status
from django_pgbus.worker.supervisor.lease_renewal import Prober, Renewal, StandIn
from django_pgbus.worker.supervisor.recovery import DatabaseRepairs, Repair, Repairer, Repairs
from django_pgbus.worker.supervisor.start_failures import Starts
from django_pgbus.worker.supervisor.watchdog import Watchdog
from django_pgbus.worker.supervisor.zombies import inherits_orphans, reap_orphans

LONGEST_WAIT: Final = 1.0
READ_EVERY: Final = 0.02  # read reports in batches, however fast the jobs are
MARGIN: Final = 5.0  # added to the grace period, for cancelling jobs, requeueing them and exiting
REPAIR_TIME: Final = 10.0  # at exit, how long pending repairs may wait for the database
HASTE: Final = 1.0
REPAIR_FIRST: Final = 5.0  # how long a new process waits for its predecessor's jobs to be requeued
FIRST_BACKOFF: Final = 0.25
LONGEST_BACKOFF: Final = 10.0
HEALTHY_AFTER: Final = 10.0  # a process that ran this long resets the restart backoff
QUICK: Final = 1.0
BURST_STARTS: Final = 5  # consecutive failed starts after which a --burst worker gives up
# If a loop iteration takes longer, the supervisor itself was suspended, so missing reports do not indicate a stall.
SUSPENDED: Final = 5.0


class Slot:
    """One of the `--processes` positions, with its current worker process and its restart backoff."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.child: Child | None = None
        self.watchdog: Watchdog | None = None
        self.monitors: tuple[Watchdog | Prober | Overruns, ...] = ()
        self.failures = 0
        self.start_at: float | None = 0.0  # when to start the next process; None means never
        self.repair: Repair | None = None

    @property
    def due_at(self) -> float | None:
        """Return when to start a new process, or None if one is running or no replacement is planned."""
        if self.child is not None or self.start_at is None:
            return None
        if self.repair is None or self.repair.tried:
            return self.start_at
        return max(self.start_at, self.repair.since + REPAIR_FIRST)

    def failed(self, *, anew: bool) -> float:
        """Count a failure and return the seconds until the next start. `reset` restarts the backoff."""
        self.failures = 1 if anew else self.failures + 1
        return backoff(self.failures, first=FIRST_BACKOFF, longest=LONGEST_BACKOFF)


class Supervisor:
    """Supervises the worker processes of one `runworker` command."""

    def __init__(
        self,
        plan: WorkerPlan,
        *,
        wishes: Demands | None = None,
        repairer: Repairer | None = None,
        main: str = MAIN,
        starts: Starts | None = None,
        renew: Callable[[Renewal], None] | None = None,
    ) -> None:
        """The caller installs the signal handlers of `wishes`. `main` is the dotted path of the function each child runs."""
        self.id = uuid.uuid4()
        self.plan = plan
        self.level = Level.RUN
        self.slots = [Slot(f"{plan.name}:{n}" if plan.processes > 1 else plan.name) for n in range(plan.processes)]
        self._wishes = wishes or demands()
        self._repairs = Repairs(repairer or DatabaseRepairs(), self._wishes.poke)
        self._stand_in = StandIn(plan.process)
        self._renew = renew or self._stand_in.submit
        self._look_at = float("inf")  # when the next monitor check is due
        self._main = main
        self._starts = starts
        # When the main loop last ran. Infinite at first, so that /live succeeds while `runworker` waits for migrations.
        self._turned = float("inf")
        self._deadline: float | None = None  # when to escalate to the next shutdown stage
        self._leave_at: float | None = None
        self._some_failed = False
        self._inherits_orphans = inherits_orphans()
        self._declared = False  # whether a child has already stored the event subscriptions

    def run(self) -> int:
        """
        Supervise until a shutdown request or the end of a --burst run, and return the exit code.

        The code is 1 if jobs failed during a --burst run or if some jobs could not be requeued, and 0 otherwise.
        """
        self._repairs.start()
        try:
            while not self._over():
                self._turn()
        except BaseException:
            for child in self._living():
                child.ask(Level.DRAIN)
            raise
        finally:
            left = self._repairs.outstanding
            self._stand_in.stop()
            self._repairs.finish(1.0)
        if left:
            signals.repair_failed.send_robust(type(self), worker=self.id, count=left, exception=None)
        return 1 if left or self._some_failed else 0

    def status(self) -> Status:
        """Return the worker's health status. The threads of the health endpoint call this."""
        return Status.of(self.slots, level=self.level, turned=self._turned, lost=self._repairs.outstanding)

    def _over(self) -> bool:
        if self._living() or (self.level == Level.RUN and any(slot.start_at is not None for slot in self.slots)):
            return False
        if self._repairs.idle:
            return True
        now = time.monotonic()
        self._leave_at = self._leave_at or now + REPAIR_TIME
        # After a third stop signal, wait only briefly for the database.
        return now >= self._leave_at - (REPAIR_TIME - HASTE if self._wishes.level == Level.KILL else 0.0)

    def _turn(self) -> None:
        self._wait()
        now = time.monotonic()
        if now > self._turned + SUSPENDED:
            for child in self._living():
                child.heard = now
        self._turned = now
        if (asked := self._wishes.settle()) > self.level:
            self._demand(asked, now)
        for slot in self.slots:
            if slot.child is not None and (code := slot.child.ended()) is not None:
                self._bury(slot, slot.child, code, now)
        if self._inherits_orphans:
            reap_orphans({child.pid for child in self._living()})
        if self._deadline is not None and now >= self._deadline and self._living():
            self._demand(Level(self.level + 1), now)
        for slot in self.slots:
            if self.level == Level.RUN and (due_at := slot.due_at) is not None and now >= due_at:
                self._start(slot, now)
        moments = [monitor.look(now) for slot in self.slots for monitor in slot.monitors]
        self._look_at = min((moment for moment in moments if moment is not None), default=float("inf"))

    def _wait(self) -> None:
        """Wait for a report, a process exit, a signal or the next deadline, and read the reports that arrived."""
        seconds = self._patience(time.monotonic())
        if self._hear(self._ready(seconds, reports=True)):
            # Pause so that further reports are read as one batch. Process exits and signals end the pause.
            self._hear(self._ready(READ_EVERY, reports=False))

    def _hear(self, ready: set[int]) -> bool:
        reported = [child.hear(ready) for child in self._living()]
        return any(reported)

    def _ready(self, seconds: float, *, reports: bool) -> set[int]:
        watched = [fd for child in self._living() for fd in child.watched(reports=reports)]
        return {fd for fd in wait([self._wishes.fileno(), *watched], seconds) if isinstance(fd, int)}

    def _patience(self, now: float) -> float:
        moments = [now + LONGEST_WAIT, self._look_at]
        if self._deadline is not None and self._living():
            moments.append(self._deadline)
        if self.level == Level.RUN:
            moments += [moment for slot in self.slots if (moment := slot.due_at) is not None]
        return max(0.0, min(moments) - now)

    def _living(self) -> list[Child]:
        return [slot.child for slot in self.slots if slot.child is not None]

    def _start(self, slot: Slot, now: float) -> None:
        try:
            child = Child(self._main, self._process_plan(), self.id, slot.name)
        except OSError as error:
            delay = slot.failed(anew=False)
            slot.start_at = now + delay
            signals.process_not_started.send_robust(type(self), name=slot.name, exception=error, restart=delay)
            return
        slot.child, slot.watchdog, slot.repair = child, Watchdog(child, self.plan.process.lease), None
        slot.monitors = (slot.watchdog, Prober(child, self.plan.process.beat, self._renew), Overruns(child))
        signals.process_started.send_robust(type(self), name=slot.name, worker=child.id, pid=child.pid)

    def _process_plan(self) -> ProcessPlan:
        """Return the configuration for the next worker process."""
        # Store the subscriptions only once. In a rolling deployment, a replacement process would otherwise overwrite
        # those that newer workers have stored since.
        self._declared |= any(child.ledger.declared for child in self._living())
        return dataclasses.replace(self.plan.process, declares=False) if self._declared else self.plan.process

    def _demand(self, level: Level, now: float) -> None:
        """Enter the shutdown stage `level`, and set the deadline for escalating to the next stage."""
        self.level = level
        grace = self.plan.process.grace if level == Level.DRAIN else 0.0
        # The margin gives each child time to exit cleanly after its grace period.
        self._deadline = now + grace + MARGIN if level < Level.KILL else None
        signals.stop_demanded.send_robust(type(self), level=level, grace=grace)
        for child in self._living():
            child.ask(level)

    def _bury(self, slot: Slot, child: Child, code: int, now: float) -> None:
        """Clean up after an exited worker process, queue the repair of its jobs, and schedule its replacement."""
        child.bury()
        books = child.ledger
        why = ending(
            code,
            asked=child.asked,
            killed=child.killed,
            leaving=books.leaving,
            holds=len(books) > 0,
            timed_out=books.timed_out is not None,
        )
        self._declared |= books.declared
        held = books.held()
        slot.child, slot.watchdog, slot.repair, slot.monitors = None, None, None, ()
        orderly = not held and why in {Ending.DONE, Ending.RECYCLED}
        child.end_programs(orderly=orderly)  # Do this first, so that no subprocess overlaps the retry of its job.
        # Repair even if no jobs are known: the process may have held stream ranges, or jobs that it had not yet reported.
        if not orderly:
            slot.repair = Repair(ending=why, worker=child.id, held=held, timed_out=books.timed_out)
            self._repairs.submit(slot.repair)
        if self.plan.process.burst:
            failed = why in {Ending.DIED, Ending.TIMED_OUT} or code == SOME_FAILED or books.state.get("failed", 0)
            self._some_failed |= bool(failed)
        delay = self._delay(slot, child, why, now)
        if self._starts is not None and self.level == Level.RUN:
            self._starts.ended(slot.name, books, code, [other.ledger for other in self._living()])
            delay = None if self._starts.failure else delay
        slot.start_at = None if delay is None else now + delay
        signals.process_ended.send_robust(
            type(self),
            name=slot.name,
            worker=child.id,
            pid=child.pid,
            code=code,
            ending=str(why),
            held=len(held),
            restart=delay,
        )

    def _delay(self, slot: Slot, child: Child, why: Ending, now: float) -> float | None:
        """Return the seconds until the replacement starts, or None if there is none."""
        burst = self.plan.process.burst
        if self.level > Level.RUN or (burst and why is Ending.DONE):
            return None
        lived = now - child.began
        worked = child.ledger.done > 0 or lived > HEALTHY_AFTER
        if why is not Ending.DIED and (worked or lived > QUICK):
            slot.failures = 0
            return 0.0
        delay = slot.failed(anew=worked)
        return None if burst and slot.failures >= BURST_STARTS else delay
