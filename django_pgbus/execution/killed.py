"""
End a run on behalf of a worker process that was killed at the job's hard time limit, or after a forced cancellation.

A thread cannot be killed, so a job that ignores its timeout ends its whole process. Normally the process gives its other
jobs the grace period and then exits by itself (`worker/process.py`). The supervisor kills one that cannot
(`worker/supervisor/hard_timeouts.py`). In both cases the supervisor then calls `fail_timed_out()`.
"""

from __future__ import annotations

from django_pgbus.exceptions import TaskTimeout
from django_pgbus.execution import concluding, deciding, endings
from django_pgbus.execution.failures import describe
from django_pgbus.jobs import end, recover
from django_pgbus.jobs.outcomes import Cancelled, DeadLettered, Rescheduled
from django_pgbus.queues import operation_sql, stacks
from django_pgbus.signals import send_safely


def timeout_error(ran_for: float, *, was_forced: bool) -> TaskTimeout:
    """Return the error of a job whose worker process or child was killed after `ran_for` seconds."""
    cause = "was cancelled by force and did not stop" if was_forced else "exceeded its hard time limit"
    return TaskTimeout(f"The job {cause}; its process was killed after {ran_for:.1f} s.")


def fail_timed_out(
    id: int, delivery: int, *, claimed_at: int | None = None, max_attempts: int, ran_for: float, worker: str
) -> Rescheduled | DeadLettered | None:
    """
    Record a timeout for a job whose process was killed because the job exceeded its hard time limit.

    The supervisor calls this after the process has exited. The job is rescheduled, or dead-lettered if it has no
    attempts left. Return that outcome, or None if the job has been requeued or claimed again, or if an operator has
    discarded the job. If `claimed_at` is None, any claim with this delivery number matches. `max_attempts` is the task's
    limit, which the job's own options override.

    Locks: messages, semaphore_slots, uniqueness_keys, processed_events.
    """
    held = recover.find_claim(id, delivery, claimed_at)
    if held is None:
        return None
    call = concluding.reopened(held, worker, ran_for)
    request = operation_sql.DISCARD_REQUESTS.row(ids=[id])
    error = call.error = timeout_error(ran_for, was_forced=request is not None and request.interrupt_requested)
    stack = stacks.read(id)
    traceback = stacks.as_traceback(stack.frames if stack else (), str(error))
    failure = describe(error)
    if call.runnable is not None:
        send_safely(call.runnable.remember, call, failure.path, failure.traceback)
    outcome = deciding.after_worker_killed(
        call, error, traceback, max_attempts=max_attempts, ran_for=ran_for, worker=worker
    )
    store = end.transition_for(outcome)
    discarded_by_id = store([outcome], outcome.ended)
    if id not in discarded_by_id:
        return None
    call.defer_timeout(endings.timed_out, None, held, hard=True)
    if discarded_by_id[id]:
        call.defer_ending(endings.discarded, None, held)
        concluding.conclude_stored(call, Cancelled(delivery=held, ran_for=ran_for))
        return None
    delay = outcome.delay if isinstance(outcome, Rescheduled) else None
    call.defer_ending(endings.failed, None, call, error, failure, delay, outcome.reason)
    concluding.conclude_stored(call, outcome)
    return outcome
