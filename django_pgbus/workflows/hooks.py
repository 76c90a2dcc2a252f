"""What workflows and chains do when the engine calls them. See `storage/jobs/hooks.py`."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence

from django_pgbus.runtime.execution import scope
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.jobs.outcomes import EndedJob, NewJob, Rescheduled
from django_pgbus.storage.postgres.values import in_pages
from django_pgbus.storage.queues import wake
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.tasks import create
from django_pgbus.workflows import advancing, children, compensations, mailbox, waking


def check_members(batch: int, jobs: Sequence[NewJob]) -> None:
    """Refuse the jobs that a child adds to its own batch if they need a key of an ancestor."""
    if (running := scope.running_job()) is not None and running.batch == batch:
        children.refuse_keys_of_ancestors(running, [(job.task, job.constraints) for job in jobs], including_job=False)


def abandoned(ids: Sequence[int]) -> dict[int, int]:
    """Return {child: ancestor} for the dead letters that a bulk retry skips, because no workflow needs them any more."""
    return children.abandoned(ids)


def on_link_returned(delivery: Delivery, result: str) -> None:
    """Build the job of the next link, which `on_end` enqueues."""
    delivery.next_link = advancing.next_job(delivery, result)


def on_end(jobs: Sequence[EndedJob]) -> Callable[[], None] | None:
    """
    Store the waits of suspended workflows, clean up after discarded ones, and enqueue next links and successors.

    If jobs were enqueued, return a function that sends their `task_enqueued` signals after the transaction.
    """
    compensations.settle([job.id for job in jobs if job.has_compensations and job.state != "waiting"])
    waking.record_waits(
        [job.outcome for job in jobs if job.state == "waiting" and isinstance(job.outcome, Rescheduled)]
    )
    if discarded_parents := [job for job in jobs if job.is_parent]:  # Nobody will read their children's results.
        on_cancel_requested([job.id for job in discarded_parents], force=any(job.force for job in discarded_parents))
    succeeded = [job.outcome.delivery for job in jobs if job.outcome and job.state == "succeeded"]
    enqueued = advancing.enqueue_next({run.id: run.next_link for run in succeeded if run.next_link})
    return (lambda: create.announce(enqueued)) if enqueued else None


def on_cancel_requested(ids: Collection[int], *, force: bool) -> None:
    """
    Cancel the descendants of these jobs after the commit. If the process dies first, a sweep cancels them.

    Locking the children in the caller's transaction would break the lock order. Besides, a running job may have committed
    its children while the request waited for its row.
    """
    wake.once_committed(lambda: cancel_children(ids, force=force))


def successors(ids: Collection[int]) -> dict[int, int]:
    """Return {id: latest job of its series} for the jobs that have restarted, so that cancelling can follow them."""
    return advancing.latest_jobs(ids)


def on_awaited_batch_finished(id: int) -> None:
    """Leave a message for the workflow that gathers the batch."""
    mailbox.post(children.wake_key(id))


def after_awaited_batches(ids: Sequence[int]) -> None:
    """Wake the workflows that gather these batches."""
    waking.wake_after_commit([children.wake_key(id) for id in ids])


def cancel_children(parents: Iterable[int], *, force: bool = False) -> int:
    """
    Cancel the children that these jobs wait for, their children and so on, and return how many were cancelled.

    Each chunk of jobs is discarded in a separate transaction.

    Locks: messages, delayed, semaphore_slots, blocked_executions, uniqueness_keys, processed_events.
    """
    count = 0
    parent_chunks = [list(parents)]
    while parent_chunks:
        ids = children.of_parents(parent_chunks.pop())
        for chunk in in_pages(ids, operations.MAX_DISCARDS_PER_TRANSACTION):
            outcome = operations.cancel(chunk, force=force, children=False)
            count += len(outcome.settled) + len(outcome.marked)  # A running job is only marked with the request.
            parent_chunks.append(list(chunk))
    return count


def cancel_late(ids: Sequence[int]) -> int:
    """Cancel the children of a gather that has timed out, and their descendants. Locks: as `cancel_children()`."""
    outcomes = map(operations.cancel, in_pages(ids, operations.MAX_DISCARDS_PER_TRANSACTION))
    return sum(len(outcome.settled) + len(outcome.marked) for outcome in outcomes)
