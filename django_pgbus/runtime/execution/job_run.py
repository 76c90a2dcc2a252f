"""
Define `JobRun`, one of the four objects that hold the state of a run.

They are apart because they live for different times, and different code shares them.

    Object      Holds                               Lives                             Shared with
    Delivery    the job's row, its lease, and the   from the claim until the outcome  every thread of the worker,
                requests to stop the run            is stored, even without a run     and receivers of signals
    Invocation  the function, its arguments and     from `Executor.prepare()` until   the `Runnable`, middleware's
                middleware, and the unsent report   the run is reported               wrappers, and the reports
    JobRun      the first two objects, and          from `Executor.prepare()` until   the executor, its pool, and
                what decides the outcome            the pool has the outcome          `deciding.py`
    Scope       the threads, programs and SQL       from its first use until the      the job's threads, and any
                statements that the job started     job's pool has cleaned up         thread that stops the job

Only the `Delivery` crosses to a child of the process pool, as a copy. Its fields are public, so they keep their names and
their order. `storage/queues/run_state.py` says how they are kept in step, and where new state goes.
"""

from __future__ import annotations

import time
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Any, Protocol

from django.db import DatabaseError

from django_pgbus.conf import get_settings
from django_pgbus.runtime.execution import outcomes, scope
from django_pgbus.runtime.execution.outcomes import Outcome
from django_pgbus.runtime.execution.runnable import Invocation, Runnable
from django_pgbus.storage.formats.document import has_chain, options_in
from django_pgbus.storage.jobs import end, hooks
from django_pgbus.storage.jobs.constraints import parse_or_empty
from django_pgbus.storage.jobs.outcomes import Success, UncountedRetry
from django_pgbus.storage.postgres.early_commit import has_reached_commit
from django_pgbus.storage.queues.message import Delivery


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
    # A retry that the task itself has asked for. It overrules the task's retry rules.
    requested_retry: outcomes.RetryAs | None = None
    # The retry that a feature has already granted when a step failed.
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
    def is_in_chain(self) -> bool:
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

        # Features count the function's return as a success, even if the value turns out to be unstorable.
        if self.delivery.constraints and parse_or_empty(self.delivery.constraints).rules:
            hooks.on_returned(self.delivery)

        try:
            text = "null" if value is None else self.runnable.encoded(value)
            if self.is_in_chain:  # The hook builds the chain's next job, which gets this result as an argument.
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

        They count that as a success, because the job has reached its service. Other snoozes, such as an uncounted retry,
        prove nothing of the kind.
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
