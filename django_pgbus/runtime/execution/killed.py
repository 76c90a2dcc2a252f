"""
End a run on behalf of a worker process that was killed at the job's hard time limit, or after a forced cancellation.

A thread cannot be killed, so a job that ignores its timeout ends its whole process. Normally the process gives its other
jobs the grace period and then exits by itself (`worker/draining.py`). The supervisor kills one that cannot
(`worker/supervisor/hard_timeouts.py`). In both cases the supervisor then calls `fail_timed_out()`.
"""

from __future__ import annotations

from django_pgbus.exceptions import TaskTimeout
from django_pgbus.runtime.execution import concluding, deciding, endings
from django_pgbus.runtime.execution.failures import describe
from django_pgbus.signals import send_safely
from django_pgbus.storage.jobs import end, recover
from django_pgbus.storage.jobs.outcomes import Cancelled, DeadLettered, Rescheduled
from django_pgbus.storage.queues import operation_sql, stacks


def timeout_error(ran_for: float, *, was_forced: bool) -> TaskTimeout:
    """Return the error of a job whose worker process or child was killed after `ran_for` seconds."""
    if was_forced:
        # The task may have no timeout at all, so the message has to explain the class.
        return TaskTimeout(
            "The job was cancelled by force and did not stop in time, so its process was killed. What timed out was the "
            f"wait for the job to stop. The job had run for {ran_for:.1f} s."
        )
    return TaskTimeout(f"The job exceeded its hard time limit; its process was killed after {ran_for:.1f} s.")


def fail_timed_out(
    id: int, delivery: int, *, claimed_at: int | None = None, max_attempts: int, ran_for: float, worker: str
) -> Rescheduled | DeadLettered | None:
    """
    Record a timeout for a job whose process was killed because the job exceeded its hard time limit.

    The job is rescheduled, or dead-lettered if it has no attempts left. Return that outcome, or None if the job has been
    requeued, claimed again or cancelled.

    `delivery` is the number of the job's claim. If `claimed_at` is None, any claim with this number matches. `max_attempts`
    is the task's limit, which the job's own options override.

    Locks: messages, semaphore_slots, uniqueness_keys, processed_events.
    """
    job = recover.find_claim(id, delivery, claimed_at)
    if job is None:
        return None

    # The run's state is gone with its process, so build the invocation and its error from what the database has.
    invocation = concluding.rebuild_invocation(job, worker, ran_for)
    cancel_request = operation_sql.CANCEL_REQUESTS.row(ids=[id])
    was_forced = cancel_request is not None and cancel_request.interrupt_requested
    error = timeout_error(ran_for, was_forced=was_forced)
    invocation.error = error  # for the middleware's `on_outcome()`

    # The error was never raised, so it has no traceback. Store the job's last recorded stack, which shows where it hung.
    stack = stacks.read(id)
    stack_as_traceback = stacks.as_traceback(stack.frames if stack else (), str(error))

    failure = describe(error)
    # A backoff function and the receivers read the error from the TaskResult.
    if invocation.runnable is not None:
        send_safely(invocation.runnable.record_failure, invocation, failure.path, failure.traceback)

    outcome = deciding.after_worker_killed(
        invocation, error, stack_as_traceback, max_attempts=max_attempts, ran_for=ran_for, worker=worker
    )

    # `store()` takes the present time, and shortens a retry's delay by the time since `outcome.ended`. Passing that same
    # value leaves the delay whole.
    store = end.transition_for(outcome)
    was_discarded_by_id = store([outcome], outcome.ended)
    if id not in was_discarded_by_id:  # The claim has ended since it was read, so nothing was stored.
        return None

    invocation.defer_timeout(endings.timed_out, sender=None, delivery=job, hard=True)

    # A job with a cancel request was archived as discarded, instead of being retried or dead-lettered.
    if was_discarded_by_id[id]:
        invocation.defer_ending(endings.discarded, sender=None, delivery=job)
        concluding.conclude_stored(invocation, Cancelled(delivery=job, ran_for=ran_for))
        return None

    delay = outcome.delay if isinstance(outcome, Rescheduled) else None
    invocation.defer_ending(
        endings.failed,
        sender=None,
        invocation=invocation,
        error=error,
        failure=failure,
        delay=delay,
        reason=outcome.reason,
    )
    concluding.conclude_stored(invocation, outcome)
    return outcome
