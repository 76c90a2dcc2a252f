"""
Define `JobRun`, and explain where the state of a run is kept.

Four objects each hold a part of it. They are apart because they live for different times, and different code shares them.

    Object      Holds                               Lives                             Shared with
    Delivery    the job's row, its lease, and the   from the claim until the outcome  every thread of the worker,
                requests to stop the run            is stored, even without a run     and receivers of signals
    Invocation  the function, its arguments and     from `Executor.prepare()` until   the `Runnable`, middleware's
                middleware, and the unsent report   the run is reported               wrappers, and the reports
    JobRun      the first two objects, and          from `Executor.prepare()` until   the executor, its pool, and
                what decides the outcome            the pool has the outcome          `deciding.py`
    Scope       the threads, programs and SQL       from its first use until the      the job's threads, and any
                statements that the job started     job's pool has cleaned up         thread that stops the job

Only the `Delivery` crosses to a child of the process pool, as a copy. `queues/run_state.py` says how its fields are kept in
step, and where new state goes. In the tables below, a file without a folder is in `execution/`.

Delivery (`queues/message.py`)
------------------------------

Its fields are public, so they keep their names and their order. By subject, they are:

The job's row: `id`, `position`, `level`, `task`, `backend`, `payload`, `errors`, `attempts`, `enqueued_at`, `ready_at`,
`constraints` and `batch`, and for an event also `event`, `topic` and `server`. The claim fills them in.

The claim: `delivery` (its number), `claimed_at`, `lease`, `confirmed_at` and `claim_sent_at`. The heartbeat changes the
last two.

    Field              Means                            Set by                        Read by

    Before the start
    not_picked_up      acquiring a slot or key raised   worker/claiming/intake.py     `Executor.prepare()`
    too_late           it cannot start by its deadline  limits/                       `outcomes.seconds_left()`
    rate_token         the token claimed with the job   limits/rate/pacing.py         limits/rate/starts.py
    start              the gate that spends that token  limits/rate/starts.py         the pool, the executor

    How far the run is
    started            a crash counts as an attempt     `Executor.prepare()`, the     the heartbeat, the reports
                                                        process pool, and for a       to the supervisor
                                                        suspect the claim
    started_at         when the run started             `prepare()`, the process pool timeouts.py, sampling.py
    thread             it is inside its sync function   the executor                  `TimeoutWatch.force()`
    ended              its row may be gone on purpose   the pool, and whoever moves   the heartbeat, the executor,
                                                        the row during the claim      concluding.py

    Reasons to stop (`aborting.stop_of()` ranks `superseded`, `discard` and `hand_back`)
    superseded         its lease is lost or overdue     the heartbeat, a newer claim, aborting.py
                                                        contrib/celery/
    discard            it has a cancel request          whoever first reads that      `is_cancelled()`, the executor,
                                                        request in the database       concluding.py, workflows/
    interrupt          that request has `force=True`    worker/claiming/              the executor, the process pool
    cancel_seen        its code was told of the request `is_cancelled()`, a workflow  the executor, deciding.py,
                                                        step, a forced interrupt      workflows/
    draining           the process has begun to stop    the shutdown                  workflows/, the process pool
    hand_back          the shutdown waits no longer     the shutdown                  `Delivery.stop`, workflows/
    at_most_once       it must not be repeated          contrib/celery/, the process  aborting.py, the heartbeat,
                                                        pool                          the shutdown

    Workflows and chains
    workflow           its `WorkflowRun`                workflows/                    awaiting.py, deciding.py
    halt               the exception that ends the run  workflows/run.py              the executor, deciding.py
    has_compensations  it has called `on_cancel()`      workflows/                    jobs/end.py
    next_link          the job to enqueue after it      a chain, `restart()`          jobs/end.py, concluding.py

    Other features
    waits_after_work   its snooze counts as a success   `JobRun.note_work_done()`     breakers/hooks.py
    reported           Celery has recorded its end      contrib/celery/               contrib/celery/
    reports_success    Celery must hear of its success  contrib/celery/               jobs/end.py, the completer
    progress           its last `report_progress()`     progress/reporting.py         the same, the completer
    info               its `JobInfo`                    wrapping.py                   middleware, `current_job()`
    states             each module's own `RunState`     that module                   that module

Invocation (`runnable.py`)
--------------------------

An `Invocation` can exist without a `JobRun`: `concluding.rebuild_invocation()` builds one to report a run that has crashed
or is over. `runnable`, `args`, `kwargs`, `worker` and `result_or_event` are the function and its input. `began` is the time
from which the run time is measured. Each step that must not count, such as an import, moves it forward.

    Field              Means                            Set by                        Read by
    started            errors are the function's own    the executor                  deciding.py, endings.py
    layers             the middleware of a sync job     `wrapping.attach()`           the executor, wrapping.py
    seconds_entering_middleware                         wrapping.py                   the executor
    is_entering        entering it has not succeeded    wrapping.py                   wrapping.py
    observers          middleware with `on_outcome()`   `wrapping.attach()`; emptied  the executor, concluding.py
                       that has yet to be told          once told, or if not to be
    value, error       what to tell the observers       `encode()`, whoever fails it  wrapping.py
    send_ending        the report of the outcome        whoever chooses the outcome   `concluding.conclude()`
    send_timeout       the report of a timeout          whoever notices the timeout   `concluding.conclude()`
    fate               whether the outcome is stored    concluding.py                 concluding.py
    is_logged          the run has logged its failure   contrib/celery/               endings.py
    is_expected        the failure is routine           contrib/celery/               deciding.py
    ends_lost_attempt  it only fails a crashed attempt  contrib/celery/               outcomes.py

JobRun (below)
--------------

- `encode()` and `archive()` set `JobRun.result_is_unstorable`, and `deciding.py` reads it.
- `deciding.py` both sets and reads `JobRun.requested_retry` and `JobRun.uncounted_retry`.
- `JobRun.outcome` is set as soon as the outcome is chosen, and is read if the worker's own code fails after that.

Scope (`scope.py`)
------------------

Code finds the scope through its thread or its context, because the patches in `isolation/` that fill it are not passed a
job. An async job gets a scope when it starts. A sync job gets one only when it first needs one, and a stream handler has
one without having a `Delivery`.

    Field              Means                            Set by                        Read by
    stoppable          its coroutine is being awaited   `scope.stoppable()`           worker/pools/coroutines.py
    stopped            what it started was told to end  `Scope.stop()`                isolation/, workflows/
    timed_out          its coroutine has timed out      `Scope.time_out()`            isolation/interception.py
    has_failed         its coroutine has raised         `Scope.note_failure()`        isolation/interception.py
    finished           it was stopped, and has returned `Scope.finish()`              isolation/interception.py
    closed             it belongs to no running job     `helper_threads.release()`    isolation/, scope.py
"""

from __future__ import annotations

import time
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Any, Protocol

from django.db import DatabaseError

from django_pgbus.conf import get_settings
from django_pgbus.execution import outcomes, scope
from django_pgbus.execution.outcomes import Outcome
from django_pgbus.execution.runnable import Invocation, Runnable
from django_pgbus.formats.document import has_chain, options_in
from django_pgbus.jobs import end, hooks
from django_pgbus.jobs.constraints import parse_or_empty
from django_pgbus.jobs.outcomes import Success, UncountedRetry
from django_pgbus.postgres.early_commit import has_reached_commit
from django_pgbus.queues.message import Delivery


class Runner(Protocol):
    """What a run needs of its `Executor`, which cannot be imported here because it imports this module."""

    worker_id: str

    def run(self, run: JobRun) -> Outcome:
        """Call a sync function and return the outcome."""

    def conclude(self, run: JobRun, outcome: Outcome) -> Outcome:
        """Record, report and return the run's outcome."""

    def outcome_after_internal_error(self, run: JobRun, error: BaseException) -> Outcome:
        """Return an outcome although `error` has escaped `run()`."""

    def middleware_limit(self, run: JobRun) -> AbstractContextManager[None]:
        """Apply the job's hard time limit to a block that calls middleware."""

    def note_failure(self, error: BaseException) -> None:
        """Let the test helpers see the exception that fails an attempt, so that they can raise it in the test."""


@dataclass(slots=True)
class JobRun:
    """One run of a job. It is ready to be called once `Executor.prepare()` has returned it."""

    executor: Runner
    delivery: Delivery
    invocation: Invocation
    # A job with an unstorable result is not retried, because that would repeat its effects.
    result_is_unstorable: bool = False
    # Celery's `retry()` asks for this. It overrules the task's retry rules.
    requested_retry: outcomes.RetryAs | None = None
    # The retry that a feature, such as an open circuit breaker, has already granted when a workflow's step failed.
    uncounted_retry: UncountedRetry | None = None
    # Once chosen, it stands even if the worker's own code fails afterwards.
    outcome: Outcome | None = None

    @classmethod
    def unprepared(cls, executor: Runner, delivery: Delivery) -> JobRun:
        """Return the run of a job whose function is not loaded yet, so that a pool can end a job that it cannot start."""
        return cls(executor, delivery, Invocation(delivery, runnable=None, began=time.monotonic()))

    def record_outcome(self, outcome: Outcome) -> Outcome:
        """Keep and return `outcome`, so that a later error, for example in tracing, cannot repeat the job."""
        self.outcome = outcome
        return outcome

    @property
    def runnable(self) -> Runnable:
        """Unlike `invocation.runnable`, this may be read only after the function has been imported."""
        assert self.invocation.runnable is not None
        return self.invocation.runnable

    @property
    def sender(self) -> type:
        """The `sender` argument of the run's signals."""
        return type(self.executor)

    def sync(self) -> Outcome:
        """
        Run a sync job in this thread, in a fresh context that holds no variables of earlier jobs. This never raises.

        For an async job, the pool awaits `Executor.arun()` instead, in an asyncio task that has its own context.
        """
        try:
            return scope.fresh_context().run(self.executor.run, self)
        except BaseException as error:  # A late timeout, or a bug in the executor, must not end the thread.
            return self.executor.outcome_after_internal_error(self, error)

    @property
    def max_attempts(self) -> int:
        """Return the job's limit on attempts, even if its function could not be imported."""
        if self.invocation.runnable is not None:
            return self.invocation.runnable.policy.max_attempts

        # The task's own limit is unknown. Use the one that the job was enqueued with, if any, or else the default.
        return options_in(self.delivery.payload).max_attempts or get_settings().MAX_ATTEMPTS

    @property
    def is_link(self) -> bool:
        """Return whether the job belongs to a chain. A handler's job, which has a topic, never does."""
        return self.delivery.topic is None and has_chain(self.delivery.payload)

    def encode(self, value: Any) -> str:
        """
        Return the function's return value as JSON, and build the next link if the job is in a chain.

        If the value cannot be stored or passed to that link, raise InvalidPayload and prevent a retry.
        """
        # Only the middleware's `on_outcome()` needs the value later.
        if self.invocation.observers:
            self.invocation.value = value

        # A circuit breaker counts the function's return as a success, even if the value turns out to be unstorable.
        if self.delivery.constraints and parse_or_empty(self.delivery.constraints).rules:
            hooks.on_returned(self.delivery)

        try:
            text = "null" if value is None else self.runnable.encoded(value)
            if self.is_link:  # The hook builds the chain's next job, which gets this result as an argument.
                hooks.on_link_returned(self.delivery, text)
            return text
        except BaseException as error:
            # Encoding a lazy value or a custom mapping runs the project's code, which may raise anything.
            invalid_result = outcomes.unencodable_result_error(error)

        self.result_is_unstorable = True
        raise invalid_result

    def note_work_done(self) -> None:
        """
        Tell the features that the job has done its work for now, and has snoozed or suspended itself.

        A circuit breaker counts that as a success, because the job has reached its service. Other snoozes, such as an
        uncounted retry, prove nothing of the kind. A job without constraints has no breaker.
        """
        if self.delivery.constraints is not None:
            self.delivery.waits_after_work = True
            hooks.on_returned(self.delivery)

    def archive(self, success: Success) -> bool:
        """
        Archive a transactional job inside its transaction, and return whether it still had its lease.

        This may also send the COMMIT, to save a round trip. If the database refuses the result, raise InvalidPayload and
        prevent a retry, as `encode()` does.
        """
        try:
            return end.complete_transactional(success, may_commit=True)
        except DatabaseError as error:
            # An error that is not about the values, such as a lost connection, is left to the caller.
            if not outcomes.is_rejected_data(error):
                raise

            # If the COMMIT has raised the error, a deferred constraint has rejected the task's own writes. The result is not
            # at fault, so the job may be retried.
            if has_reached_commit():
                raise

            self.result_is_unstorable = True
            raise outcomes.refused_result(error) from None
