"""`JobRun`, the state of one run of a job, and the executor's steps that need only this state."""

from __future__ import annotations

import time
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

from asgiref.sync import sync_to_async
from django.db import DatabaseError, OperationalError, connections

from django_pgbus.conf import database
from django_pgbus.jobs import end
from django_pgbus.jobs.document import has_chain
from django_pgbus.jobs.outcomes import Success
from django_pgbus.queues.message import Delivery
from django_pgbus.tasks.execution import outcomes, scope
from django_pgbus.tasks.execution.awaiting import await_uncancelled
from django_pgbus.tasks.execution.failures import Scrub
from django_pgbus.tasks.execution.outcomes import Outcome
from django_pgbus.tasks.execution.runnable import Call, Runnable
from django_pgbus.workflows import advancing

if TYPE_CHECKING:
    from django_pgbus.tasks.execution.executor import Executor


@dataclass(slots=True)
class JobRun:
    """A job that is ready to be called."""

    executor: Executor
    delivery: Delivery
    call: Call
    # True if the function returned a result that cannot be stored. The job is then not retried, because a retry would
    # repeat its effects.
    returned: bool = False

    @property
    def runnable(self) -> Runnable:
        """Return the task or handler. It must already be loaded."""
        assert self.call.runnable is not None
        return self.call.runnable

    @property
    def began(self) -> float:
        """Return the monotonic time at which the run began."""
        return self.call.began

    def sync(self) -> Outcome:
        """Run the job in this thread, in a fresh context that holds no variables of earlier jobs."""
        try:
            return scope.fresh_context().run(self.executor.run, self)
        except BaseException as error:  # A late timeout, or a bug in the executor, must not end the thread.
            return self.executor.outcome_after_internal_error(self, error)


def encoded_result(run: JobRun, value: Any) -> str:
    """
    Return the return value as JSON, and build the next link if the job is in a chain.

    If the value cannot be stored or passed to that link, raise InvalidPayload and prevent a retry.
    """
    try:
        text = "null" if value is None else run.runnable.encoded(value)
        if _is_link(run.delivery):
            run.delivery.next_link = advancing.next_job(run.delivery, text)
        return text
    except BaseException as error:
        # Encoding a lazy value or a custom mapping runs the project's code, which may raise anything.
        problem = outcomes.bad_result(error)
    run.returned = True
    raise problem


async def aencoded_result(run: JobRun, value: Any) -> str:
    """See encoded_result(). A link uses a thread, because the next link's key functions may query the database."""
    if _is_link(run.delivery):
        return await await_uncancelled(sync_to_async(encoded_result)(run, value))
    return encoded_result(run, value)


def _is_link(delivery: Delivery) -> bool:
    return delivery.topic is None and has_chain(delivery.payload)


def forbids_retry(run: JobRun, error: BaseException) -> bool:
    """
    Return whether `error` rules out a retry, because it is GiveUp or the `retry_on` and `no_retry_on` options exclude it.

    An error that was raised before the job's function was called never rules out a retry.
    """
    return run.delivery.started and not run.runnable.policy.retries(error)


def archived(run: JobRun, success: Success) -> bool:
    """Archive a transactional job and return whether it still had its lease. Raises InvalidPayload like `encoded_result`."""
    try:
        return bool(end.complete([success], success.ended))
    except DatabaseError as error:
        if not outcomes.is_refusal(error):
            raise
        run.returned = True
        raise outcomes.refused_result(error) from None


def settled_before(run: JobRun) -> bool:
    """Reconnect and return whether the job was archived before the connection was lost."""
    for _ in range(10):
        connections[database()].close()
        try:
            return bool(end.settled_before([run.delivery]))
        except OperationalError:
            # Wait for the database to come back. The tries are limited, because the answer no longer matters once the
            # job's lease has expired.
            time.sleep(1.0)
    return False


def scrub_of(run: JobRun) -> Scrub | None:
    """Return the function that masks the secrets of a run, or None if it declares none."""
    runnable = run.call.runnable
    return partial(runnable.scrubbed, call=run.call) if runnable is not None and runnable.policy.sensitive else None
