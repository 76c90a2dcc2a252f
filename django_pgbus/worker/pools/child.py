"""
A child of the process pool, which runs one job at a time in its main thread, with the same executor as a thread.

The worker process keeps the job's lease and stores its outcome. They talk over two channels:

    jobs     worker: first the child's index and its predecessor's pid; then an `Assignment`, the answer to a "start",
                     or None to make the child exit
             child:  ("ready", threads), ("state", State), ("checked", State or None), ("start", method), ("ended", End)
    checks   worker: a `Check`, which a second thread of the child answers with "checked"

A short job gets no check. From the first one on, each side looks at the job every `CHECK_SECONDS`, and sends what is new.

The messages hold only plain values. An error travels as the text that is stored. Which fields of a job they carry
follows from the direction that each field declares; see `queues/run_state.py`.
"""

from __future__ import annotations

import contextlib
import contextvars
import dataclasses
import os
import pickle
import select
import signal
import threading
import time
from collections import deque
from functools import cache, partial
from multiprocessing.connection import Connection
from pathlib import Path
from types import FrameType, SimpleNamespace
from typing import Any, Final, NamedTuple, cast

from django_pgbus import patches, signals
from django_pgbus.conf import get_settings
from django_pgbus.execution import descriptors, reporting, scope, shortages
from django_pgbus.execution.executor import Executor, JobRun, Outcome
from django_pgbus.execution.stop_signal import StopSignal
from django_pgbus.execution.timeouts import SignalWatch
from django_pgbus.isolation import kept_sessions
from django_pgbus.isolation.cleanup import JobContext, adopt_thread, reset_thread
from django_pgbus.joblogs import capturing
from django_pgbus.joblogs.buffer import Excerpt
from django_pgbus.jobs.outcomes import DeadLettered
from django_pgbus.postgres import idle_transactions
from django_pgbus.progress.reporting import storable_report
from django_pgbus.queues.message import Delivery, ProgressReport, StartGate, Token
from django_pgbus.queues.run_state import Directions, RunState, directions
from django_pgbus.releases import known
from django_pgbus.signals import call_safely
from django_pgbus.worker import forking, inheritance, stages
from django_pgbus.worker.console import FLUSH_SECONDS, discard_hung_up_output, exit_now, flush_before_exit
from django_pgbus.worker.pools.template import Setup, shrink_connection_pools
from django_pgbus.worker.recycling import reason_to_recycle, resident_memory
from django_pgbus.worker.shutdown import STOP_SIGNALS, handle_stop_signals
from django_pgbus.worker.supervisor import process_group

INTERRUPT_SIGNAL: Final = signal.SIGUSR1
CHECK_SECONDS: Final = 0.1
IDLE_CHECK_MILLISECONDS: Final = 1000
OOM_SCORE_INCREASE: Final = 500

# The values of fields by their names, under the class that has them: `Delivery` or a `RunState`.
Fields = dict[type, dict[str, Any]]
# A job for a child, and the pickled time at which the worker's release was first seen; see releases/known.py.
Assignment = tuple[Delivery, bytes]

# Pickle imports each class in a message, on both sides, which is most of its cost. So the two messages of every job
# are plain tuples, and their constant parts are pickled once.
_pickled: Final = cache(pickle.dumps)
_unpickled: Final = cache(pickle.loads)


class Check(NamedTuple):
    """What the worker process tells a child about its running job."""

    token: Token
    fields: Fields
    demand: tuple[float, float]  # see `shortages.Demand`


class State(NamedTuple):
    """What a child tells the worker process about its running job. The times are monotonic, and so shared."""

    fields: Fields
    progress: ProgressReport | None  # a new report
    refusals: list[tuple[shortages.Shortage, bool]]
    check_at: float  # when the job is next to be interrupted
    times_out_at: float
    log: Excerpt | None  # if it has changed


class End(NamedTuple):
    """The end of a run."""

    state: State
    outcome: Any  # without its delivery
    is_last: bool  # the child exits now
    is_stopped: bool  # the run was interrupted, so its threads and programs must end before the outcome is stored

    def packed(self) -> tuple[Any, ...]:
        """Return the form that is sent."""
        return {_pickled(kind): values for kind, values in self.state.fields.items()}, self.state[1:], self[1:]

    @classmethod
    def unpacked(cls, packed: tuple[Any, ...]) -> End:
        """Undo `packed()`."""
        fields, rest_of_state, rest = packed
        return cls(State({_unpickled(kind): values for kind, values in fields.items()}, *rest_of_state), *rest)


def assignment_of(job: Delivery) -> Assignment:
    """Return the message that gives `job` to a child. Of a `StartGate`, the child learns only that it exists."""
    sent = job if job.start is None else dataclasses.replace(job, start=True)  # type: ignore[arg-type]
    return sent, _pickled(known.own_first_seen_at())


def accept(assignment: Assignment) -> Delivery:
    """Take over what the worker process has sent with a job, and return the job."""
    job, release_seen_at = assignment
    if not known.has_own_release():
        known.note_own(_unpickled(release_seen_at))
    return job


def fields_for_child(job: Delivery) -> Fields:
    """Return what the worker process sends during a run."""
    return {type(owner): _values(owner, ways.flag_to_child, ways.to_child) for owner, ways in _owners(job)}


def fields_for_worker(job: Delivery) -> Fields:
    """Return what a child sends during a run."""
    return {type(owner): _values(owner, ways.flag_to_worker, ways.to_worker) for owner, ways in _owners(job)}


def replaceable_fields(job: Delivery) -> Fields:
    """Return the values that `fields_with_outcome()` compares with. Call this before the run."""
    return {
        type(owner): _values(owner, (), ways.with_outcome_if_replaced)
        for owner, ways in _owners(job)
        if ways.with_outcome_if_replaced
    }


def fields_with_outcome(job: Delivery, originals: Fields) -> Fields:
    """Return what a child sends at the end of a run."""
    fields: Fields = {}
    for owner, ways in _owners(job):
        values = _values(owner, ways.flag_to_worker, ways.to_worker + ways.with_outcome + ways.with_outcome_if_replaced)
        for name, original in originals.get(type(owner), {}).items():
            if values[name] is original:
                del values[name]
        if values:
            fields[type(owner)] = values
    return fields


def update(job: Delivery, fields: Fields) -> None:
    """Apply the fields that the other process has sent."""
    for kind, values in fields.items():
        if not values:
            continue
        owner = kind.of(job) if issubclass(kind, RunState) else job
        for name, value in values.items():
            setattr(owner, name, value)


def _owners(job: Delivery) -> list[tuple[object, Directions]]:
    return [(owner, directions[type(owner)]) for owner in (job, *job.states.copy().values())]


def _values(owner: object, flags: tuple[str, ...], others: tuple[str, ...]) -> dict[str, Any]:
    """Return the `flags` that are set, and the values of the `others`."""
    return {name: True for name in flags if getattr(owner, name)} | {name: getattr(owner, name) for name in others}


def main(setup: Setup, jobs: Connection, checks: Connection) -> None:
    """Prepare this process, and run jobs until it is told to exit or reaches a limit. The stop signals are blocked."""
    patches.is_child = True
    idle_transactions.Process.worker_pid = os.getpid()
    process_group.mark_child(process_group.marker_of(setup.worker))
    _volunteer_for_oom_kill()
    shrink_connection_pools()
    for channel in (jobs, checks):  # The end of a channel must show the end of this process, whatever its jobs start.
        os.set_inheritable(channel.fileno(), False)
        os.register_at_fork(after_in_child=channel.close)
    inheritance.forget_start_method()
    inheritance.adopt_start_method(setup.start_method)
    inheritance.reset_signals_in_forks((*STOP_SIGNALS, INTERRUPT_SIGNAL), INTERRUPT_SIGNAL)
    handle_stop_signals(_on_stop_signal)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, STOP_SIGNALS)
    stages.Current.child_index, stages.Current.predecessor = jobs.recv()
    stages.enter("child_started", setup.name)
    with kept_sessions.keeping(get_settings().IDLE_CONNECTION_TIMEOUT), contextlib.suppress(EOFError, ConnectionError):
        _Server(setup, jobs, checks).serve()
    stages.enter("child_stopped", setup.name)
    flush_before_exit()


def _volunteer_for_oom_kill() -> None:
    """Make the kernel prefer this process to the worker process when memory runs out."""
    with contextlib.suppress(OSError, ValueError):
        score = Path("/proc/self/oom_score_adj")
        score.write_text(str(min(1000, int(score.read_text()) + OOM_SCORE_INCREASE)))


def _on_stop_signal(number: int, frame: FrameType | None) -> None:
    """Go on with the job. The worker process gets the same signal, and decides when to stop."""
    StopSignal.received = True


class _Server:
    def __init__(self, setup: Setup, jobs: Connection, checks: Connection) -> None:
        self._plan, self._name = setup.plan.of_child, setup.name
        self._jobs, self._checks = jobs, checks
        self._watch = SignalWatch(INTERRUPT_SIGNAL)
        self._executor = Executor(worker=str(setup.worker), watch=self._watch, armed=lambda: self._report("state"))
        self._job: Delivery | None = None
        self._sending = threading.Lock()
        self._without_news: State | None = None  # the next state if nothing happens
        self._refusals: deque[tuple[shortages.Shortage, bool]] = deque()
        shortages.listeners.append(self._note_refusal)

    def _note_refusal(self, shortage: shortages.Shortage, is_first: bool) -> None:  # noqa: FBT001
        """Keep a refusal for the worker process, unless it concerns only this child's own file descriptors."""
        if shortage is not shortages.Shortage.NO_DESCRIPTORS:
            self._refusals.append((shortage, is_first))

    def serve(self) -> None:
        capturing.install()
        threading.Thread(target=self._answer_checks, name="pgbus-checks", daemon=True).start()
        context = adopt_thread(contextvars.copy_context())  # Jobs see what the settings and the hooks have set.
        self._send("ready", forking.thread_names())
        done = 0
        while (job := self._next_job(context)) is not None:
            done += 1
            originals = replaceable_fields(job)
            with reporting.separate_sentry_scopes(context.context):
                outcome = self._run(job)
            is_stopped = self._watch.has_stopped_a_run
            reason = self._reason_to_recycle(done)
            is_last = bool(reason or is_stopped or StopSignal.received)
            with self._sending:
                self._job = scope.OnlyJob.running = scope.OnlyJob.task_or_handler = None
                state = self._state(job, fields_with_outcome(job, originals), outcome)
                end = End(state, with_delivery(outcome, None), is_last, is_stopped)
                self._jobs.send_bytes(pickle.dumps(("ended", end.packed())))
            if is_stopped:  # Do not wait for the job's threads.
                stages.enter("child_stopped", self._name)
                exit_now(0)
            call_safely("tidying of connections", lambda: reset_thread(idle=True))
            if isinstance(outcome, DeadLettered):  # The next job could end this process before Sentry has the report.
                call_safely("sending of reports", reporting.flush, FLUSH_SECONDS)
            if reason:
                signals.process_recycled.send_robust(sender=type(self), reason=reason)
            if is_last:
                return

    def _reason_to_recycle(self, done: int) -> str | None:
        """Return why this child must take no further job, or None."""
        if descriptors.are_scarce():
            return descriptors.REASON
        memory = resident_memory() if self._plan.max_memory else 0
        return reason_to_recycle(self._plan, jobs=done, memory=memory, age=0.0)

    def _next_job(self, context: JobContext) -> Delivery | None:
        """Wait for a job. Meanwhile close the connections that have been idle for too long."""
        arrival = select.poll()
        arrival.register(self._jobs, select.POLLIN)
        close_caches_at = time.monotonic() + kept_sessions.timeout()
        while not arrival.poll(IDLE_CHECK_MILLISECONDS):
            kept_sessions.close_expired()
            if time.monotonic() >= close_caches_at:
                context.close_caches()
                close_caches_at = float("inf")
        assignment: Assignment | None = self._jobs.recv()
        return None if assignment is None else accept(assignment)

    def _run(self, job: Delivery) -> Outcome:
        call_safely("tidying of connections", lambda: reset_thread(idle=False))
        if job.start is not None:
            gate = SimpleNamespace(reserve=partial(self._ask_gate, "reserve"), spend=partial(self._ask_gate, "spend"))
            job.start = cast(StartGate, gate)
        self._job = scope.OnlyJob.task_or_handler = job
        prepared = self._executor.prepare(job)
        if not isinstance(prepared, JobRun):
            return prepared
        scope.OnlyJob.running = job if job.topic is None else None  # like `current_job`, which a handler lacks
        return prepared.sync()

    def _answer_checks(self) -> None:
        arrival = select.poll()
        arrival.register(self._checks, select.POLLIN)
        with contextlib.suppress(EOFError, OSError):
            while True:
                check: Check = self._checks.recv()
                self._obey(check)
                self._report("checked")
                while self._job_of(check) and not arrival.poll(CHECK_SECONDS * 1000):
                    self._obey(check)  # It still holds, and the job may only now be open to an interruption.
                    self._report("state", only_news=True)
        os.killpg(0, signal.SIGKILL)  # The worker process has ended.

    def _job_of(self, check: Check) -> Delivery | None:
        job = self._job
        return job if job is not None and job.token == check.token else None

    def _obey(self, check: Check) -> None:
        if job := self._job_of(check):
            discard_hung_up_output()  # A terminal's SIGHUP does not reach a child, and neither does the stop that follows.
            shortages.Demand.anyone = max(shortages.Demand.anyone, check.demand[0])
            shortages.Demand.worker = check.demand[1]
            fields = {kind: values.copy() for kind, values in check.fields.items()}
            if job.ended:  # A transactional job has archived itself, which looks like a lost lease.
                fields[Delivery].pop("superseded", None)
            update(job, fields)
            if job.interrupt:
                self._watch.force(job)
        self._watch.interrupt(time.monotonic())
        idle_transactions.keep_alive()

    def _report(self, kind: str, *, only_news: bool = False) -> None:
        with self._sending:
            state = None if self._job is None else self._state(self._job, fields_for_worker(self._job))
            if only_news and state in (None, self._without_news):
                return
            self._without_news = state and state._replace(progress=None, refusals=[], log=None)
            self._jobs.send((kind, state))

    def _state(self, job: Delivery, fields: Fields, outcome: Outcome | None = None) -> State:
        progress = None
        if (report := job.progress) is not None and not report.stored:
            # Mask it here, because only this process knows the values of a workflow's sensitive steps.
            progress, report.stored = storable_report(job, report), True
        refusals = [self._refusals.popleft() for _ in range(len(self._refusals))]
        log = capturing.latest(job) if outcome is None else capturing.final(outcome)
        return State(fields, progress, refusals, self._watch.next_deadline(), self._watch.times_out_at(), log)

    def _send(self, kind: str, content: object) -> None:
        with self._sending:
            self._jobs.send((kind, content))

    def _ask_gate(self, method: str) -> Any:
        """Call a method of the job's `StartGate`, whose tokens are in the worker process."""
        self._send("start", method)
        return self._jobs.recv()


def with_delivery(outcome: Any, delivery: Delivery | None) -> Any:
    """Return a copy of an outcome for this delivery."""
    return dataclasses.replace(outcome, delivery=delivery)
