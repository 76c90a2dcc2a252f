"""The state of one run, which the steps in `executor.py` and `deciding.py` pass on."""

from __future__ import annotations

import time
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Any, Protocol

from django.db import DatabaseError

from django_pgbus.conf import get_settings
from django_pgbus.execution import outcomes, scope
from django_pgbus.execution.outcomes import Outcome
from django_pgbus.execution.runnable import Call, Runnable
from django_pgbus.formats.document import has_chain, options_in
from django_pgbus.jobs import end, hooks
from django_pgbus.jobs.constraints import parse_or_empty
from django_pgbus.jobs.outcomes import Success, UncountedRetry
from django_pgbus.postgres.early_commit import has_reached_commit
from django_pgbus.queues.message import Delivery


class Runner(Protocol):
    """What a run needs of its `Executor`."""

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
        """Receive the exception that fails an attempt."""


@dataclass(slots=True)
class JobRun:
    """One run of a job. It is ready to be called once `Executor.prepare()` has returned it."""

    executor: Runner
    delivery: Delivery
    call: Call
    # True if the function returned a result that cannot be stored. The job is then not retried, because a retry would
    # repeat its effects.
    returned: bool = False
    retry: outcomes.RetryAs | None = None
    excuse: UncountedRetry | None = None  # set if a feature has already excused this run's failure
    outcome: Outcome | None = None  # set by `decide()`

    @classmethod
    def unprepared(cls, executor: Runner, delivery: Delivery) -> JobRun:
        """Return the run of a job whose function is not loaded yet."""
        return cls(executor, delivery, Call(delivery, None, time.monotonic()))

    def decide(self, outcome: Outcome) -> Outcome:
        """Record and return the run's outcome, so that a later error, for example in tracing, cannot repeat the job."""
        self.outcome = outcome
        return outcome

    @property
    def runnable(self) -> Runnable:
        """Return the task or handler. It must already be loaded."""
        assert self.call.runnable is not None
        return self.call.runnable

    @property
    def sender(self) -> type:
        """Return the sender of the run's signals."""
        return type(self.executor)

    def sync(self) -> Outcome:
        """Run the job in this thread, in a fresh context that holds no variables of earlier jobs."""
        try:
            return scope.fresh_context().run(self.executor.run, self)
        except BaseException as error:  # A late timeout, or a bug in the executor, must not end the thread.
            return self.executor.outcome_after_internal_error(self, error)

    @property
    def max_attempts(self) -> int:
        """Return the job's limit on attempts, even if its function could not be imported."""
        if self.call.runnable is not None:
            return self.call.runnable.policy.max_attempts
        return options_in(self.delivery.payload).max_attempts or get_settings().MAX_ATTEMPTS

    @property
    def is_link(self) -> bool:
        """Return whether the job belongs to a chain."""
        return self.delivery.topic is None and has_chain(self.delivery.payload)

    def encode(self, value: Any) -> str:
        """
        Return the return value as JSON, and build the next link if the job is in a chain.

        If the value cannot be stored or passed to that link, raise InvalidPayload and prevent a retry.
        """
        if self.call.observers:
            self.call.value = value
        if self.delivery.constraints and parse_or_empty(self.delivery.constraints).rules:
            hooks.on_returned(self.delivery)
        try:
            text = "null" if value is None else self.runnable.encoded(value)
            if self.is_link:
                hooks.on_link_returned(self.delivery, text)
            return text
        except BaseException as error:
            # Encoding a lazy value or a custom mapping runs the project's code, which may raise anything.
            problem = outcomes.bad_result(error)
        self.returned = True
        raise problem

    def note_work_done(self) -> None:
        """Tell the features that the job's function has done its work for now, and asks to wait."""
        if self.delivery.constraints is not None:
            self.delivery.waits_after_work = True
            hooks.on_returned(self.delivery)

    def archive(self, success: Success) -> bool:
        """Archive a transactional job and return whether it still had its lease. Raises InvalidPayload like `encode`."""
        try:
            return end.complete_transactional(success, may_commit=True)
        except DatabaseError as error:
            # A deferred constraint fails at the commit, and is about the task's own writes.
            if not outcomes.is_rejected_data(error) or has_reached_commit():
                raise
            self.returned = True
            raise outcomes.refused_result(error) from None
