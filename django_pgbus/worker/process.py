"""
A worker process: it starts the background threads (loops), connects them to each other and shuts them down.

The process exits when it is asked to, when `--burst` finds no more work, when it reaches its job, memory or age limit
(recycling), or when a timed-out job or stream handler does not stop. In the last two cases its replacement starts at once.
It also exits when a thread that it needs has died or cannot start, and is then replaced after a backoff.
Without free file descriptors it stops claiming, and exits unless they become free again.

At shutdown it stores the outcomes of finished jobs and requeues those that are not running. The supervisor requeues the
rest after the process has exited.
"""

from __future__ import annotations

import multiprocessing
import os
import random
import threading
import time
import uuid
from collections.abc import Sequence
from dataclasses import replace
from itertools import accumulate
from logging import WARNING
from typing import Any, Final

from django_pgbus import signals
from django_pgbus.brokers.inbox.loop import InboxLoop
from django_pgbus.conf import PROCESS, get_settings
from django_pgbus.events import names as event_names
from django_pgbus.events import subscriptions
from django_pgbus.execution import thread_calls
from django_pgbus.execution.aborting import LeasedWork as Leased
from django_pgbus.execution.executor import Executor, Outcome
from django_pgbus.execution.outcomes import Committed, is_failure
from django_pgbus.execution.shortages import ConnectionWait, Shortage
from django_pgbus.execution.stop_signal import Grace, StopSignal
from django_pgbus.execution.timeouts import TimeoutWatch
from django_pgbus.isolation import interception, kept_sessions
from django_pgbus.isolation.thread_health import ThreadHealth
from django_pgbus.joblogs import capturing
from django_pgbus.jobs.outcomes import Rescheduled, Success
from django_pgbus.log import log_without_signal
from django_pgbus.plugins.loops import Loop, Outage
from django_pgbus.postgres import idle_transactions
from django_pgbus.postgres.listen import Calm
from django_pgbus.queues.leases import HeldDeliveries
from django_pgbus.queues.message import Delivery
from django_pgbus.releases import own
from django_pgbus.schedules import registry as schedules
from django_pgbus.schedules.definition import Definition
from django_pgbus.schedules.loop import Scheduler
from django_pgbus.schedules.store import NOTIFICATION as SCHEDULES_CHANGED
from django_pgbus.signals import call_safely
from django_pgbus.streams.consumers import consumers
from django_pgbus.streams.consuming.loop import StreamLoop
from django_pgbus.tasks.declarations import all_kinds
from django_pgbus.tasks.lookup import task_at
from django_pgbus.tasks.task import process_paths
from django_pgbus.worker import inventory, sql, stages
from django_pgbus.worker.broken_modules import BrokenModules
from django_pgbus.worker.config import ProcessPlan, QueueGroupSpec
from django_pgbus.worker.console import FLUSH_SECONDS, exit_now
from django_pgbus.worker.descriptor_health import DescriptorHealth, report_excused, reserving_descriptors
from django_pgbus.worker.loops.completer import Completer
from django_pgbus.worker.loops.consumer import Consumer
from django_pgbus.worker.loops.deadlines import DeadlineLoop
from django_pgbus.worker.loops.dispatcher import Dispatcher
from django_pgbus.worker.loops.handover import Handover
from django_pgbus.worker.loops.heartbeat import HeartbeatLoop
from django_pgbus.worker.loops.listener import ListenLoop
from django_pgbus.worker.lost_runs import LostRuns
from django_pgbus.worker.pools.child_group import ChildGroup
from django_pgbus.worker.pools.processes import EXIT_SECONDS
from django_pgbus.worker.pools.queue_group import QueueGroup
from django_pgbus.worker.pools.serial_group import SerialGroup
from django_pgbus.worker.pools.template import CAN_FORK, Setup, Starter, Template
from django_pgbus.worker.pools.throttle import Throttle
from django_pgbus.worker.recycling import JobBudget, reason_to_recycle, resident_memory
from django_pgbus.worker.reports import Reporter, Reports, watch_supervisor
from django_pgbus.worker.shared_memory import Scoreboard, cells_for
from django_pgbus.worker.shutdown import ShutdownRequests, ShutdownStage, shutdown_requests
from django_pgbus.worker.supervisor.exit_codes import (
    DONE,
    HARD_TIMEOUT,
    HELD_AT_STOP,
    MAX_CAUSE_CHARACTERS,
    RECYCLE,
    SOME_FAILED,
    THREAD_FAILED,
)

RECYCLE_CHECK_SECONDS: Final = 1.0
FIRST_BEAT_SECONDS: Final = 2.0  # how long storing the release waits for the worker's row
BURST_CHECK_SECONDS: Final = 0.05
# `--max-memory` does not apply to a process that has had no work until it is this old. If the limit is below what a new
# process needs, an idle worker would otherwise do nothing but restart.
IDLE_RECYCLE_SECONDS: Final = 60.0
FLUSH_TIMEOUT_SECONDS: Final = 5.0  # how long shutdown waits for the last job outcomes to be written
# How long shutdown waits for the thread that claims jobs to confirm that it has stopped. It cannot confirm that while the
# database is unreachable.
DRAIN_TIMEOUT_SECONDS: Final = 2.0


def main(plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID | None, reports: Reports | None, name: str) -> int:
    """Run a worker process and return its exit code. `worker/supervisor/exit_codes.py` lists the codes."""
    shutdown = shutdown_requests()
    if reports is not None:
        shutdown.install(supervised=True)
    watch_supervisor(lambda: shutdown.ask(ShutdownStage.DRAIN))
    stages.load_project(name, plan)
    # The reloader runs every job in this process, so that a debugger can stop in it.
    starter = _prepare_process_pool(plan, worker, name) if reports is not None else None
    interception.install()  # Every job needs this, so an error must end the process before it is ready.
    code = WorkerProcess(
        plan, worker, supervisor, reports, name, shutdown, schedules.registry.definitions(), starter
    ).run()
    stages.enter("stopped", name)
    return code


def _prepare_process_pool(plan: ProcessPlan, worker: uuid.UUID, name: str) -> Starter | None:
    """Return what starts the children, or None if no known task needs any."""
    if not (plan.queue_groups and (plan.pool == PROCESS or plan.process_tasks or process_paths)):
        return None
    for path in plan.process_tasks:  # Import them before the fork, so that the children share them.
        task_at(path)
    setup = Setup(plan, worker, name, multiprocessing.get_start_method(allow_none=True))
    return Template(setup) if CAN_FORK and get_settings().POOL_START_METHOD == "fork" else Starter(setup)


class WorkerProcess:
    """Owns the loops and queue groups of one worker process."""

    def __init__(
        self,
        plan: ProcessPlan,
        worker: uuid.UUID,
        supervisor: uuid.UUID | None,
        reports: Reports | None,
        name: str,
        shutdown: ShutdownRequests,
        schedules_in_code: Sequence[Definition] = (),
        starter: Starter | None = None,
    ) -> None:
        self._plan = plan
        self._name = name
        self._shutdown = shutdown
        self._supervised = reports is not None
        self._starter = starter
        self._lacks_pool_for = ""  # a task that needs the process pool, which this process was started without
        self._state = "running"
        self._began = time.monotonic()
        self._spread = random.random()  # noqa: S311
        self._vitals = reports.vitals if reports else None
        self._held = HeldDeliveries()
        self._watch = TimeoutWatch(self._vitals)
        self._reporter = Reporter(reports, self._held)
        self._completer = Completer(self._held, self._reporter, self._on_settled, plan.beat)
        self._completer.prompt = plan.burst
        capturing.install()
        executor = Executor(worker=str(worker), watch=self._watch, armed=self._wake_deadline_loop)
        scoreboard = (reports and reports.scoreboard) or Scoreboard.private(plan.pool_sizes)
        specs: list[tuple[type[QueueGroup], QueueGroupSpec]] = [
            (SerialGroup if starter and spec.is_serial else QueueGroup, spec) for spec in plan.queue_groups
        ]
        if starter is not None:
            specs += [
                (ChildGroup, replace(one, threads=one.children)) for one in plan.queue_groups if not one.is_serial
            ]
        first_cells = accumulate((cells_for(spec.threads) for _, spec in specs), initial=0)
        self._budget = JobBudget(plan.max_jobs, self._held, shutdown.poke) if plan.max_jobs else None
        self._throttle = Throttle(self._beat_now, self._budget)  # The heartbeat stores the cause of a shortage.
        self._groups = [
            kind(
                spec,
                executor,
                self._on_outcome,
                self._reporter.started,
                self._on_capacity,
                f"{name}-{number}",
                scoreboard,
                first,
                self._throttle,
            )
            for number, ((kind, spec), first) in enumerate(zip(specs, first_cells, strict=False))
        ]
        self._child_groups = [group for group in self._groups if isinstance(group, ChildGroup)]
        for group in self._groups if self._supervised else ():
            group.default_pool, group.on_missing_pool = plan.pool, self._on_missing_pool
        siblings = (group for group in self._groups if not isinstance(group, ChildGroup))
        for child_group in self._child_groups:
            assert starter is not None
            child_group.attach(None if isinstance(child_group, SerialGroup) else next(siblings), starter)
        scoreboard.open()
        self._consumer = Consumer(
            plan=plan,
            worker=worker,
            held=self._held,
            queue_groups=self._groups,
            reporter=self._reporter,
            stop_run=self.stop_run,
            force_stop=self._force_stop,
            declare=self._declare,
            completer_is_behind=self._completer.is_behind,
            stand_in=self._stand_in_for_heartbeat,
            is_listening=self._is_listening,
            find_peers=self._beat_now,
        )
        self._completer.handover = Handover(
            worker=worker,
            lease=plan.lease,
            held=self._held,
            groups=self._groups,
            consumer=self._consumer,
            reporter=self._reporter,
            stop_run=self.stop_run,
            on_outcome=self._on_outcome,
        )
        self._stream_loop = StreamLoop(
            plan=plan,
            worker=worker,
            consumers=[found for found in consumers.values() if plan.follows(found.name)],
            watch=self._watch,
            on_deadline_set=self._wake_deadline_loop,
            on_progress=self._on_settled,
            on_lease_lost=self._wake_deadline_loop,
            event_loop=self._groups[0].coroutines.event_loop if self._groups else None,
        )
        self._inbox_loop = InboxLoop(plan, self._on_settled)
        self._scheduler = Scheduler(plan, schedules_in_code)
        self._listener = ListenLoop(self._on_notifications, self._catch_up)
        self._heartbeat = HeartbeatLoop(
            plan=plan,
            worker=worker,
            supervisor=supervisor,
            name=name,
            held=self._held,
            process=self,
            streams=self._stream_loop,
            children=sum(group.spec.threads for group in self._child_groups),
        )
        self._deadlines = DeadlineLoop(self._watch, shutdown.poke, self._heartbeat.check)
        self._lost_runs = LostRuns(self._cancel_coroutine)
        self._dispatcher = Dispatcher(lambda: self._heartbeat.is_dispatcher and self._heartbeat.alive)
        self._has_beaten = threading.Event()
        self._worker = worker
        self._rebinds = plan.declares
        self._checks_queues = False
        self._broken_modules = BrokenModules(plan, stages.Current.import_errors)
        self._worked_at = 0.0
        self._outage = Outage()
        self._threads: dict[Loop, threading.Thread] = {}
        self._loop_health = ThreadHealth("background thread")
        self._thread_health = {
            self._loop_health,
            *(group.threads.health for group in self._groups),
            *(group.coroutines.event_loop.health for group in self._groups),
            *self._stream_loop.thread_health,
        }
        for health in self._thread_health:
            health.on_trouble = shutdown.poke
        self._thread_troubles: list[str] = []
        self._descriptors = DescriptorHealth()

    def run(self) -> int:
        """Start the loops, wait for a reason to exit, shut down and return the exit code."""
        own.forget()  # An embedded worker may follow another one in its process, which has imported more since.
        event_names.forget()
        idle_transactions.Process.worker_pid = os.getpid()
        self._report_consumer_groups()
        for group in self._child_groups if self._plan.starts_children else ():
            group.children.add_children(group.spec.threads)
        loops = (
            self._reporter,
            self._heartbeat,
            self._completer,
            self._consumer,
            self._stream_loop,
            *([self._inbox_loop] if self._plan.inboxes else []),
            self._scheduler,
            self._listener,
            self._dispatcher,
            self._deadlines,
        )
        with (
            kept_sessions.keeping(get_settings().IDLE_CONNECTION_TIMEOUT),
            self._throttle.listening(),
            reserving_descriptors(),
        ):
            stages.enter("running", self._name)
            if stages.is_first_process():
                call_safely("list of tasks", inventory.announce_code)
                self._checks_queues = True  # `_declare()` does it, because this thread has no connection.
            for loop in loops:
                self._start_loop(loop)
            code = self._wait_for_exit_reason()
        code = self._shut_down(code)
        own.forget()  # The process of an embedded worker goes on.
        idle_transactions.Process.worker_pid = 0
        return code

    def _start_loop(self, loop: Loop) -> None:
        loop.outage = self._outage
        thread = threading.Thread(target=self._loop_health.run, args=[loop.run], name=f"pgbus-{loop.part}", daemon=True)
        try:
            thread.start()
        except RuntimeError as error:
            if self._consumer not in self._threads:
                raise
            self._loop_health.died(error)  # Jobs may be running by now, and a crash would cost them an attempt.
        else:
            self._threads[loop] = thread

    def _report_consumer_groups(self) -> None:
        """
        Announce the consumer groups that this process runs, and any `--streams` pattern that matches none of them.

        Such a pattern is probably a typo.
        """
        if self._stream_loop.names:
            signals.groups_followed.send_robust(sender=type(self), groups=self._stream_loop.names)
        known = sorted(found.name for found in consumers.values())
        for pattern in self._plan.unmatched(known):
            signals.groups_unknown.send_robust(sender=type(self), pattern=pattern, known=known)

    # --- running ----------------------------------------------------------------------------------------

    def _wait_for_exit_reason(self) -> int:
        """Block until the process should exit, and return the exit code."""
        while True:
            is_spent = self._budget is not None and not self._budget.left
            level = self._shutdown.wait(BURST_CHECK_SECONDS if self._plan.burst or is_spent else RECYCLE_CHECK_SECONDS)
            kept_sessions.close_expired()
            self._lost_runs.check(time.monotonic())
            if level > ShutdownStage.RUN:
                return DONE
            if cause := self._check_threads():
                return self._fail(cause)
            if cause := self._check_descriptors():
                # Recycling lets a long job that holds many files finish. Without any work, a new process fares no better.
                has_had_work = self._worked_at or self._busy()
                return self._recycle(cause) if self._supervised and has_had_work else self._fail(cause)
            if self._plan.burst and not self._lacks_pool_for and self._nothing_left():
                return DONE
            if reason := self._problem() or self._limit_reached():
                return self._recycle(reason)

    def _fail(self, cause: str) -> int:
        """Report why the process fails, and return the exit code that has it replaced after a backoff."""
        self._reporter.failing(cause[:MAX_CAUSE_CHARACTERS])
        return THREAD_FAILED

    def _recycle(self, reason: str) -> int:
        """Report why the process is recycled, and return the exit code that has it replaced at once."""
        signals.process_recycled.send_robust(sender=type(self), reason=reason)
        return RECYCLE

    def _check_threads(self) -> str | None:
        """Retry the threads that could not start, and update the readiness. Return why the process must exit, or None."""
        for health in self._thread_health:
            health.retry_start()
        troubles = sorted({trouble for health in self._thread_health if (trouble := health.trouble())})
        if troubles != self._thread_troubles:
            self._thread_troubles = troubles
            self._beat_now()
        return next((reason for health in self._thread_health if (reason := health.reason_to_exit())), None)

    def _check_descriptors(self) -> str | None:
        """Stop or resume the claims as descriptors run out or become free. Return why the process must exit, or None."""
        has_changed = self._descriptors.check()
        if self._descriptors.are_scarce:
            self._consumer.may_claim = self._stream_loop.may_claim = False  # until a heartbeat finds enough
        if has_changed:
            self._beat_now()
        return self._descriptors.reason_to_exit()

    def _limit_reached(self) -> str | None:
        age = time.monotonic() - self._began
        # While every thread is busy, `--max-jobs` holds up no job. Waiting keeps the jobs of a single thread in sequence.
        has_free_thread = any(one.threads.busy < one.spec.threads for one in self._groups if not one.has_children)
        checks_memory = self._plan.max_memory and (self._worked_at or self._busy() or age >= IDLE_RECYCLE_SECONDS)
        return reason_to_recycle(
            self._plan,
            jobs=self._budget.size - self._budget.left if self._budget and has_free_thread else 0,
            memory=resident_memory() if checks_memory else 0,
            age=age,
            spread=self._spread,
        )

    def _problem(self) -> str | None:
        """Return the problem that only a new process can solve, or None. A template cannot be forked once jobs have run."""
        if self._watch.stuck():
            return "a job or stream handler does not stop"
        if self._lacks_pool_for:
            return f"{self._lacks_pool_for} needs the process pool"
        return "the template of the process pool has ended" if self._starter and self._starter.is_lost else None

    def _nothing_left(self) -> bool:
        """
        Return whether `--burst` may exit: the queues, streams and inboxes were seen empty after the last work finished.

        All are checked again after any work, because a job can append to a stream and a stream handler can enqueue jobs.
        The same goes for the schedules, and for the maintenance, which the process completes once if it is elected.
        """
        if not self._inbox_loop.is_empty_since(self._worked_at):
            return False
        if not (self._consumer.idle and self._stream_loop.idle and not self._held and self._completer.idle):
            return False
        if (fired_at := self._scheduler.burst_done_at) is None:
            return False
        if not self._heartbeat.alive:
            return False
        if (swept_at := self._dispatcher.swept_at if self._heartbeat.is_dispatcher else 0.0) is None:
            return False
        busy_at = max(self._worked_at, fired_at, swept_at)
        stale = [loop for loop in (self._consumer, self._stream_loop) if loop.empty_at < busy_at]
        for loop in stale:
            loop.catch_up()
        return not stale

    # --- shutting down ----------------------------------------------------------------------------------

    def _shut_down(self, code: int) -> int:
        """
        Stop claiming, give running jobs the grace period, write their outcomes and stop the loops. Return the exit code.

        If jobs are still running after that, a supervised process exits at once and the supervisor requeues them.
        """
        self._state = "draining"
        if StopSignal.received or code in {RECYCLE, THREAD_FAILED}:
            self._heartbeat.wake()  # It stores the new state. See `stored_status()`.
        self._completer.prompt = True
        self._scheduler.drain()
        self._inbox_loop.drain()
        self._consumer.drain()
        for delivery in self._held.all():
            delivery.draining = True
        self._stream_loop.drain()
        if code == RECYCLE:
            self._reporter.recycling()
        else:
            stages.enter("stopping", self._name)
        for group in self._child_groups:
            group.children.drain()
        stuck = self._wait_for_jobs(is_recycled=code == RECYCLE)
        if stuck is not None and code == RECYCLE:
            code = HARD_TIMEOUT
        if self._held and code != HARD_TIMEOUT:
            self._cancel_async()
        flushed_by = time.monotonic() + FLUSH_TIMEOUT_SECONDS
        if leaves_calls := self._end_returned_runs(flushed_by):
            stuck = next(iter(self._watch.stuck()), stuck)
            code = RECYCLE if code == HARD_TIMEOUT and not self._busy() else code
        self._completer.flush(flushed_by)
        self._stream_loop.flush(flushed_by)
        self._await_children(FLUSH_SECONDS if self._busy() or code == THREAD_FAILED else EXIT_SECONDS + 1)
        if code == HARD_TIMEOUT or (self._busy() and self._supervised):
            self._exit_immediately(code if code in {HARD_TIMEOUT, THREAD_FAILED} else HELD_AT_STOP, stuck)
        self._state = "stopping"
        for loop in reversed(self._threads):
            loop.stop()
        for thread in self._threads.values():
            thread.join(FLUSH_TIMEOUT_SECONDS)
        has_failed = (
            self._failures() or self._broken_modules.unrun_jobs or self._thread_troubles or self._lacks_children()
        )
        code = SOME_FAILED if code == DONE and self._plan.burst and has_failed else code
        # A normal exit would wait for the calls, which no longer have their keys.
        if leaves_calls and self._supervised:
            self._reporter.leaving(code)
            exit_now(code)
        return code

    def _wait_for_jobs(self, *, is_recycled: bool) -> Leased | None:
        """
        Wait for the running jobs and stream handlers. Return the first that is stuck afterwards, or None.

        A recycled process waits without a time limit. Otherwise a long job could be interrupted by every replacement and
        never finish. Only exiting stops a stuck job, so while there is one, the others get no more than the grace period.
        """
        drained_by, grace_ends = time.monotonic() + DRAIN_TIMEOUT_SECONDS, float("inf")
        while True:
            now, level, stuck = time.monotonic(), self._shutdown.level, self._watch.stuck()
            if level > ShutdownStage.RUN or not is_recycled:
                grace_ends = min(grace_ends, now + self._plan.grace)
            self._watch.delay_kill(now)
            self._lost_runs.check(now)
            # Also wait until the loops have stopped claiming: the jobs of a claim in progress are not in `_held` yet.
            drained = self._consumer.drained and (self._stream_loop.drained or self._stream_loop.busy)
            claiming = not (drained and self._inbox_loop.drained) and now < drained_by
            stranded = self._stranded_jobs()
            stuck = {one: since for one, since in stuck.items() if one not in stranded}
            jobs = [one for one in self._held.all() if one not in stuck and one not in stranded]
            has_handlers = self._stream_loop.busy > sum(not isinstance(one, Delivery) for one in stuck)
            if (
                not (jobs or has_handlers or claiming)
                or level >= ShutdownStage.NOW
                or any(now >= since + self._plan.grace for since in stuck.values())
                or not (self._extends_grace(jobs) or now < grace_ends)
            ):
                return min(stuck, key=stuck.__getitem__, default=None)
            self._shutdown.wait(0.05 if self._busy() else 0.005)

    def _end_returned_runs(self, deadline: float) -> bool:
        """
        Store the success of the runs that only wait for calls in threads, and return whether there were any.

        That frees their keys, so it must come just before the exit, which ends the calls.
        """
        if not (runs := thread_calls.returned_runs()):
            return False
        jobs = {one for one in runs if isinstance(one, Delivery)}
        other_handlers = self._stream_loop.busy - (len(runs) - len(jobs))
        for run in runs:
            thread_calls.stop_waiting(run)
            message = (
                "%(label)s has returned, but the worker process is exiting before its calls in threads have ended."
            )
            label = f"Job {run.id} ({run.task})" if isinstance(run, Delivery) else "A stream handler"
            log_without_signal("calls_abandoned", WARNING, message, label=label)
        while time.monotonic() < deadline and (
            jobs.intersection(self._held.all()) or self._stream_loop.busy > other_handlers
        ):
            self._watch.delay_kill(time.monotonic())
            self._shutdown.wait(0.005)
        return True

    def _stranded_jobs(self) -> set[Delivery]:
        """Return the jobs that are not worth waiting for, because the thread that would end them may be dead."""
        stranded = {job for group in self._groups for job in group.coroutines.stranded()}
        if self._loop_health.is_dead:
            stranded.update(job for job in self._held.all() if job.ended)
        return stranded

    def _await_children(self, seconds: float) -> None:
        """Wait for the children that are exiting. The supervisor kills those that run a job, after this process's exit."""
        deadline = time.monotonic() + seconds
        # Look at the threads first, because a busy one may yet tell a child to exit.
        while time.monotonic() < deadline and any(
            (group.threads.busy and not self._held) or group.children.is_stopping_children
            for group in self._child_groups
        ):
            time.sleep(0.005)
        if self._starter is not None:
            self._starter.close()

    def _failures(self) -> int:
        return self._completer.failed + self._stream_loop.failed + self._inbox_loop.failed

    def _extends_grace(self, jobs: list[Delivery]) -> bool:
        """Return whether a stop waits for any of these jobs without a limit, and if so tell the supervisor to do so too."""
        if not any(one.at_most_once or (Grace.of(one).is_extended and not self._plan.is_grace_given) for one in jobs):
            return False
        if self._vitals is not None:
            self._vitals.extend_grace()
        return True

    def _busy(self) -> bool:
        return bool(self._held) or bool(self._stream_loop.busy)

    def _cancel_async(self) -> None:
        """Cancel the async jobs that have not returned, and wait for them. Those without an outcome are requeued."""
        returned = thread_calls.returned_runs()
        for delivery in self._held.all():
            delivery.hand_back = True
        for group in self._groups:
            group.coroutines.cancel_all(except_for=returned)
        deadline = time.monotonic() + FLUSH_TIMEOUT_SECONDS
        pools = [group.coroutines for group in self._groups if not group.coroutines.event_loop.health.is_dead]
        spared = sum(isinstance(one, Delivery) for one in returned)
        while sum(pool.pending for pool in pools) > spared and time.monotonic() < deadline:
            self._shutdown.wait(0.02)

    def _exit_immediately(self, code: int, stuck: Leased | None) -> None:
        """Exit without waiting for the threads that are running jobs. The supervisor requeues those jobs."""
        if stuck is not None:
            self._reporter.timed_out(stuck)
        if suspects := [job.id for group in self._groups for job in group.coroutines.suspects()]:
            self._reporter.suspects(suspects)
        self.on_heartbeat(confirmed=self._heartbeat.alive)  # A burst's exit code depends on the reported failures.
        self._reporter.leaving(code)
        self._heartbeat.stop()
        self._threads[self._heartbeat].join(1.0)
        if self._supervised:
            exit_now(code)

    # --- callbacks between the loops --------------------------------------------------------------------

    def _on_notifications(self, notifications: list[Any]) -> None:
        for_consumer = []
        for notification in notifications:
            match notification:
                case ["stream", stream, *_]:
                    self._stream_loop.on_notifications([stream], keep_polling=not isinstance(notification, Calm))
                case [kind, *_] if kind == SCHEDULES_CHANGED:
                    self._scheduler.schedules_changed()
                case ["ready", str(queue), *_] if not any(group.serves(queue) for group in self._groups):
                    pass  # Traffic in other workers' queues must not make this process poll.
                case _:
                    for_consumer.append(notification)
        if for_consumer:
            self._consumer.on_notifications(for_consumer)

    def _catch_up(self) -> None:
        self._consumer.catch_up()
        self._stream_loop.catch_up()

    def _declare(self) -> int:
        """Store this code's release and its event subscriptions, and return how many of those there are."""
        own.store_for_worker(all_kinds())
        # A release is in force once a worker's row names it. If the row is late, the heartbeat and a sweep make up for it.
        self._has_beaten.wait(FIRST_BEAT_SECONDS)
        sql.NAME_RELEASE.count(worker=self._worker, release=own.fingerprint())
        self._broken_modules.check()
        self._heartbeat.wake()
        count = subscriptions.declare_at_start(rebinds=self._rebinds)
        self._rebinds = False
        self._reporter.declared()
        if self._checks_queues:
            self._checks_queues = False
            call_safely("check of the queue names", inventory.report_unused_queues, self._plan)
        return count

    def _on_outcome(self, outcome: Outcome) -> None:
        if isinstance(outcome, (Success, Committed)):
            self._consumer.on_run_ended(has_failed=False)
            if self._broken_modules.names:
                self._broken_modules.note_success(outcome.delivery.task)
        elif is_failure(outcome):
            self._consumer.on_run_ended(has_failed=True)
        if isinstance(outcome, Rescheduled):
            self._consumer.due_in(outcome.delivery.queue, outcome.delay)
            self._broken_modules.note(outcome.need)
            if outcome.shortage == Shortage.NEW_RULES:
                self._completer.note_unbound(outcome)
            elif outcome.shortage == Shortage.DELAYED_WRITES:
                self._throttle.note_delayed_write(outcome.delay)
            elif outcome.shortage == Shortage.NO_DESCRIPTORS:
                report_excused(outcome.delivery)
                self._shutdown.poke()  # The main thread stops the claims.
            elif outcome.shortage:
                shortage = Shortage(outcome.shortage)
                # A refused connection has already lowered the limit, when the job began to wait.
                self._throttle.on_shortage(shortage, not ConnectionWait.of(outcome.delivery).waited_for)
        self._completer.put(outcome)

    def _on_settled(self) -> None:
        self._worked_at = time.monotonic()
        self._consumer.on_settled()
        if self._plan.burst and not self._held:
            self._consumer.catch_up()  # The next poll shows whether any work is left.
        if self._plan.burst or self._state != "running":
            self._shutdown.poke()

    def _on_capacity(self) -> None:
        self._consumer.on_capacity()

    def _on_missing_pool(self, delivery: Delivery) -> None:
        self._reporter.process_task(delivery.task)
        self._lacks_pool_for = delivery.task
        self._consumer.drain()
        self._shutdown.poke()

    def _beat_now(self) -> None:
        if self._heartbeat.alive:
            self._heartbeat.wake()

    def _is_listening(self) -> bool:
        return bool(self._listener.is_receiving)

    def _stand_in_for_heartbeat(self) -> None:
        self._heartbeat.stand_in()

    def on_fleet_seen(self, peers: list[list[str]], *, has_schedules: bool) -> None:
        """Pass on what a heartbeat has read."""
        self._scheduler.table_has_rows(has_schedules)
        self._consumer.on_peers(peers)

    def on_refused(self) -> None:
        """Wake the consumer, which sends the heartbeats while a limit refuses their connection."""
        self._consumer.wake()

    def on_elected(self) -> None:
        """Wake the dispatcher."""
        self._dispatcher.wake()

    def _wake_deadline_loop(self) -> None:
        self._deadlines.wake()

    def stop_run(self, delivery: Delivery) -> None:
        """Interrupt a job that was discarded or whose lease was lost, if it can be interrupted."""
        self._cancel_coroutine(delivery)
        self._lost_runs.add(delivery, time.monotonic())
        self._deadlines.wake()

    def _cancel_coroutine(self, delivery: Delivery) -> None:
        for group in self._groups:
            group.coroutines.cancel(delivery)

    def _force_stop(self, delivery: Delivery) -> None:
        self._watch.force(delivery)
        self._deadlines.wake()

    def on_unresponsive(self) -> None:
        """Stop claiming until the next heartbeat."""
        self._consumer.may_claim = self._stream_loop.may_claim = False

    def on_heartbeat(self, *, confirmed: bool) -> None:
        """Allow or stop claims, and report the process's state to the supervisor."""
        self._has_beaten.set()
        may_claim = confirmed and not self._descriptors.are_scarce
        if self._consumer.may_claim != may_claim:
            self._consumer.may_claim = may_claim
            self._consumer.wake()
        self._stream_loop.may_claim = may_claim
        self._reporter.state(
            **self._status(),
            done=self._completer.done,
            failed=self._failures() if self._plan.burst else self._completer.failed,
            database=confirmed,
            troubles=[trouble for loop in list(self._threads) if (trouble := loop.trouble())]
            + self._broken_modules.troubles()
            + self._thread_troubles
            + self._descriptors.troubles()
            + self._pool_troubles(),
        )

    def _pool_troubles(self) -> list[str]:
        if self._lacks_children():
            return ["a child of the process pool could not start"]
        if any(group.children.is_stalled for group in self._child_groups):
            return ["the children of the process pool are still starting"]
        return []

    def _lacks_children(self) -> bool:
        return any(group.cannot_start for group in self._child_groups)

    def _other_shortage(self) -> Shortage | None:
        if self._descriptors.are_scarce:
            return Shortage.NO_DESCRIPTORS
        if self._lacks_children():
            return Shortage.NO_CHILDREN
        if any(health.is_refused for health in self._thread_health):
            return Shortage.NO_THREADS
        if self._completer.delayed.is_lasting or self._throttle.has_delayed_writes:
            return Shortage.DELAYED_WRITES
        return Shortage.NEW_RULES if time.monotonic() < self._completer.unbound_until else None

    def stored_status(self) -> dict[str, Any]:
        """
        Return the status for the worker's row, in which a shortage takes the place of the state "running".

        After a stop signal the state is "stopping", so that the jobs use no attempt if the platform kills the process.
        """
        if StopSignal.received:
            return self._status() | {"state": "stopping"}
        shortage = (self._throttle.shortage or self._other_shortage()) if self._state == "running" else None
        return self._status() | ({"state": shortage.value} if shortage else {})

    def _status(self) -> dict[str, Any]:
        return {
            "running": sum(group.running for group in self._groups),
            "superseded": self._completer.superseded,
            "state": self._state,
            "listening": self._listener.is_receiving,
        }
