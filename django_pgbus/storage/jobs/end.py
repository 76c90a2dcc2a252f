"""
End jobs, and store the outcomes of their runs.

Each way of ending has its own statement, which moves the job's row. Its caller then passes the job to `end()`, where the
features clean up. Operators end jobs in `operations.py`, and `recover.py` ends the cancelled jobs of lost workers.

The completer stores most outcomes, many at a time, with the function that `transition_for()` chooses. Each such function
takes the current monotonic time as `now`. A job that the worker no longer had leased is missing from its result.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from operator import attrgetter
from typing import Any, TypeVar

from django.db import DatabaseError

from django_pgbus.storage.formats import document
from django_pgbus.storage.jobs import chores, hooks, missing_code
from django_pgbus.storage.jobs.outcomes import (
    Cancelled,
    DeadLettered,
    EndedJob,
    EndState,
    Rescheduled,
    StoredOutcome,
    Success,
)
from django_pgbus.storage.jobs.sql import DISCARD_IF_REQUESTED
from django_pgbus.storage.postgres import retrying
from django_pgbus.storage.postgres.early_commit import can_append_commit
from django_pgbus.storage.postgres.idle_transactions import atomically, idle_timeout
from django_pgbus.storage.postgres.values import from_microseconds, seconds, texts
from django_pgbus.storage.queues import outcome_sql, stacks
from django_pgbus.storage.queues.message import Delivery, identity_arrays

Outcome = TypeVar("Outcome", bound=StoredOutcome)
# For each job whose outcome was stored: whether it was discarded instead, because it was cancelled or has expired.
DiscardedById = dict[int, bool]
# A function that stores outcomes of one kind, such as `complete()`. Its second argument is the current monotonic time.
Transition = Callable[[Sequence[Any], float], DiscardedById]


class OutcomesRefused(Exception):
    """
    Raised by an `on_end` hook to roll back the transaction, which is then repeated without the jobs in `ids`.

    For example, the success of an idempotent handler is refused if its job has lost the claim on its event.
    """

    def __init__(self, ids: set[int]) -> None:
        self.ids = ids


def end(jobs: Iterable[EndedJob]) -> list[Callable[[], None]]:
    """
    Let each feature clean up after jobs that have ended, or whose runs have ended.

    Call this in the transaction that has moved their rows. It releases slots, keys and event claims, counts the members of
    batches, continues chains, cancels children and enqueues compensations and `on_failure` tasks. Return the functions
    to call after that transaction.

    Locks: semaphore_slots, uniqueness_keys, processed_events.
    """
    affected = [job for job in jobs if chores.of_ended(job)]  # A plain job costs no hook.
    if not affected:
        return []

    affected.sort(key=lambda job: job.id)
    callbacks = hooks.on_end(affected)
    return [callback for callback in callbacks if callback]


def complete(outcomes: Sequence[Success], now: float) -> DiscardedById:
    """
    Archive jobs that ran successfully, even if they have a cancel request.

    The exception is a job that has called restart(). Its work is unfinished, so a cancel request discards it.

    Locks: messages, archive, semaphore_slots, uniqueness_keys, processed_events.
    """

    def write(sorted_outcomes: Sequence[Success]) -> DiscardedById:
        rows = outcome_sql.SUCCEED.tuples(**success_arrays(sorted_outcomes, now))
        discarded_by_id = {id: False for id, _batch_id in rows}

        # A job outside a chain has a `next_link` only if it has called restart().
        with_successor = (success.delivery for success in sorted_outcomes if success.delivery.next_link is not None)
        restarting_ids = [
            delivery.id
            for delivery in with_successor
            if delivery.id in discarded_by_id and not document.has_chain(delivery.payload)
        ]
        # SUCCEED has archived these jobs as succeeded. Correct that for those that had a cancel request.
        if restarting_ids:
            discarded_by_id |= {id: True for (id,) in DISCARD_IF_REQUESTED.tuples(ids=restarting_ids)}
        return discarded_by_id

    return _store(write, outcomes, "succeeded")


def complete_transactional(success: Success, *, may_commit: bool = False) -> bool:
    """
    Archive a transactional job in the transaction in which it ran, and return whether its success was stored.

    The result is False if the job had lost its lease, or if a feature has refused the outcome.

    With `may_commit`, this function may also send the COMMIT, to save a round trip. The caller must then run no further
    statement in its `atomic()` block. If the result is False, the caller must raise, so that the block rolls back.
    After an early COMMIT, the block still runs its `on_commit` hooks.

    Locks: messages, semaphore_slots, uniqueness_keys, processed_events.
    """
    delivery = success.delivery
    # All parameters are strings, because psycopg sets up a converter for each type on every new cursor.
    params = {
        "id": str(delivery.id),
        "delivery": str(delivery.delivery),
        "claimed_at": str(delivery.claimed_at),
        "result": success.result,
        "ran_for": f"{success.ran_for:.6f}",
    }

    if may_commit:
        # In the usual case, archiving is the transaction's last statement, so the COMMIT can be sent together with it.
        if can_append_commit() and not chores.of_run(delivery):
            return _archive_and_commit(delivery, params)

        # Otherwise the caller's block commits. Avoid the savepoint with which `_store()` undoes a refused outcome, because
        # the caller rolls back on False anyway.
        with idle_timeout():
            if not _archive(params):
                return False
            if chores.of_run(delivery):
                return _end_succeeded(success)
            return True

    def write(_: Sequence[Success]) -> DiscardedById:
        was_archived = _archive(params)
        return {delivery.id: False} if was_archived else {}

    return delivery.id in _store(write, [success], "succeeded")


def _archive(params: dict[str, str]) -> bool:
    """Archive a job without committing. Return False if the job had lost its lease."""
    ((archived,),) = outcome_sql.SUCCEED_ONE.tuples(**params)
    return bool(archived)


def _archive_and_commit(delivery: Delivery, params: dict[str, str]) -> bool:
    """Archive a job and commit in one round trip. Return False if the job had lost its lease."""
    delivery.ended = True  # The job's row is archived on purpose: the heartbeat must not report a lost lease.
    try:
        outcome_sql.SUCCEED_AND_COMMIT.execute(**params)
    except DatabaseError as error:
        delivery.ended = False  # The archiving is not confirmed, so the heartbeat must watch the lease again.

        # If the lease is lost, the statement fails on purpose, so that PostgreSQL skips the COMMIT.
        first_line = str(error).partition("\n")[0]  # Later lines may quote the statement.
        if outcome_sql.LEASE_LOST not in first_line:
            raise
        return False
    return True


def _end_succeeded(success: Success) -> bool:
    """Let the features clean up after an archived job. Return False if one of them refuses the outcome."""
    try:
        callbacks = end([EndedJob.from_outcome(success, "succeeded")])
    except OutcomesRefused:
        return False

    # The `on_end` hooks have left this work for later. Here it runs before the caller's block commits.
    for callback in callbacks:
        callback()
    return True


def retry(outcomes: Sequence[Rescheduled], now: float) -> DiscardedById:
    """
    Delay jobs until their next attempt. By default, they keep their concurrency slots.

    Locks: messages, semaphore_slots, uniqueness_keys, processed_events.
    """
    return _store(lambda sorted_outcomes: _reschedule(sorted_outcomes, now), outcomes, "waiting")


def snooze(outcomes: Sequence[Rescheduled], now: float) -> DiscardedById:
    """
    Delay jobs without counting an attempt.

    A job with a concurrency limit releases its slot, and is parked to wait for a new one once it is due. For a suspended
    job, the same transaction stores what it waits for.

    Locks: messages, semaphore_slots, uniqueness_keys, processed_events, workflow_waits.
    """
    # Only a job with constraints can have a concurrency limit, and so be parked.
    #
    # A failure that uses no attempt is also stored as a snooze, with an `error`. Parking cannot store that error, so
    # such a job is always delayed. It asks for a new slot after its next claim.
    parkable = [outcome for outcome in outcomes if outcome.delivery.constraints is not None and outcome.error is None]

    # Each feature returns the jobs that it has parked, or has discarded because they had a cancel request.
    parked: DiscardedById = {}
    if parkable:
        for jobs in hooks.park_snoozed(parkable):
            parked |= {job.id: job.state == "discarded" for job in jobs}

    # All other jobs wait in `pgbus_delayed`, like retries.
    to_delay = [outcome for outcome in outcomes if outcome.delivery.id not in parked]
    delayed = _store(lambda sorted_outcomes: _reschedule(sorted_outcomes, now), to_delay, "waiting")
    return parked | delayed


def await_code(outcomes: Sequence[Rescheduled], now: float) -> DiscardedById:
    """
    Park jobs whose code this worker lacks, without counting an attempt. Like snoozed jobs, they free their slots.

    `now` is unused. It is there because all the functions of `transition_for()` are called alike.

    Locks: messages, semaphore_slots, uniqueness_keys, processed_events.
    """
    return _store(missing_code.park, outcomes, "waiting")


def dead_letter(outcomes: Sequence[DeadLettered], now: float) -> DiscardedById:
    """
    Move jobs to the dead letters, or to the archive if they have expired or their failure is expected.

    Locks: messages, semaphore_slots, uniqueness_keys, processed_events.
    """

    def write(sorted_outcomes: Sequence[DeadLettered]) -> DiscardedById:
        # The claim has counted an attempt. For a job whose run never started, the statement subtracts that 1 again.
        attempts_to_undo = [int(outcome.not_run) for outcome in sorted_outcomes]
        rows = outcome_sql.DEAD_LETTER.tuples(**_failure_arrays(sorted_outcomes, now), not_run=attempts_to_undo)
        return {id: discarded for id, discarded, _batch_id in rows}

    return _store(write, outcomes, "dead")


def archive_cancelled(outcomes: Sequence[Cancelled], now: float) -> DiscardedById:
    """
    Archive jobs whose runs have stopped because they were cancelled.

    Locks: messages, semaphore_slots, uniqueness_keys, processed_events.
    """

    def write(sorted_outcomes: Sequence[Cancelled]) -> DiscardedById:
        # Store each outcome as a retry: RESCHEDULE sees the job's cancel request and archives the job instead. If a
        # failover has lost that request, the job runs again.
        retries = [
            Rescheduled(
                delivery=outcome.delivery,
                delay=0.0,
                cause="failure",
                error=stacks.error_of_cancelled(outcome.delivery),
                ran_for=outcome.ran_for,
                ended=now,
            )
            for outcome in sorted_outcomes
        ]
        return _reschedule(retries, now)

    # "waiting" applies only to a job that runs again. `write()` reports the archived jobs as discarded.
    return _store(write, outcomes, "waiting")


def transition_for(outcome: StoredOutcome) -> Transition:
    """Return the function that stores outcomes like this one."""
    if type(outcome) is Success:
        return complete

    if type(outcome) is Rescheduled:
        if outcome.need:  # This worker lacks the job's code.
            return await_code
        if not outcome.uses_attempt:
            return snooze
        return retry

    if type(outcome) is DeadLettered:
        return dead_letter
    return archive_cancelled


def _reschedule(sorted_outcomes: Sequence[Rescheduled], now: float) -> DiscardedById:
    """Delay jobs until their next run."""
    rows = outcome_sql.RESCHEDULE.tuples(
        **_failure_arrays(sorted_outcomes, now), delays=[outcome.delay for outcome in sorted_outcomes]
    )
    discarded_by_id = {id: discarded for id, discarded, _batch_id in rows}

    for outcome in sorted_outcomes:
        replacement = outcome.replacement
        id = outcome.delivery.id
        was_stored = id in discarded_by_id  # Otherwise the job had lost its lease.
        was_delayed = was_stored and not discarded_by_id[id]
        if replacement is not None and was_delayed:
            outcome_sql.REPLACE_DELAYED.execute(
                id=id,
                payload=replacement.payload,
                queue=replacement.queue,
                priority=replacement.priority,
            )
    return discarded_by_id


def success_arrays(sorted_outcomes: Sequence[Success], now: float) -> dict[str, Any]:
    """
    Return the parameters of `SUCCEED` for outcomes that are sorted by job id. Each is an array with one item for each job.

    The database cannot use this process's clock, so it gets the end of each run as the seconds before `now`.
    """
    return {
        **identity_arrays([outcome.delivery for outcome in sorted_outcomes]),
        "results": texts([outcome.result for outcome in sorted_outcomes]),
        "ran_for": seconds([outcome.ran_for for outcome in sorted_outcomes]),
        "ended_ago": seconds([max(0.0, now - outcome.ended) for outcome in sorted_outcomes]),
    }


def _failure_arrays(sorted_outcomes: Sequence[Rescheduled | DeadLettered], now: float) -> dict[str, Any]:
    """Return the parameters that `RESCHEDULE` and `DEAD_LETTER` share, as `success_arrays()` does for `SUCCEED`."""
    return {
        **identity_arrays([outcome.delivery for outcome in sorted_outcomes]),
        "reasons": [outcome.reason for outcome in sorted_outcomes],
        "errors": [outcome.error for outcome in sorted_outcomes],
        "ran_for": [outcome.ran_for for outcome in sorted_outcomes],
        "ended_ago": [max(0.0, now - outcome.ended) for outcome in sorted_outcomes],
    }


def _store(
    write: Callable[[Sequence[Outcome]], DiscardedById], outcomes: Sequence[Outcome], state: EndState
) -> DiscardedById:
    """
    Store outcomes with `write`, which runs one statement, and end their jobs in the same transaction.

    `state` is the new state of the jobs, except those that `write` reports as discarded.
    """
    if not outcomes:
        return {}
    sorted_outcomes = sorted(outcomes, key=attrgetter("delivery.id"))

    # If no job needs cleanup, the statement runs alone, which saves BEGIN and COMMIT.
    needing_cleanup = {outcome.delivery.id: outcome for outcome in filter(chores.of_outcome, sorted_outcomes)}
    if not needing_cleanup:
        return retrying(lambda: write(sorted_outcomes))

    def transition() -> tuple[DiscardedById, list[Callable[[], None]]]:
        discarded_by_id = write(sorted_outcomes)
        ended = []
        for id, outcome in needing_cleanup.items():
            if id in discarded_by_id:  # Otherwise the job had lost its lease, and is unchanged.
                was_discarded = discarded_by_id[id]
                ended.append(EndedJob.from_outcome(outcome, "discarded" if was_discarded else state))
        return discarded_by_id, end(ended)

    try:
        discarded_by_id, callbacks = atomically(transition)
    except OutcomesRefused as refused:
        # A hook has rejected some outcomes, and the whole transaction was rolled back. Store the others without them.
        accepted = [outcome for outcome in sorted_outcomes if outcome.delivery.id not in refused.ids]
        return _store(write, accepted, state)

    for callback in callbacks:  # The `on_end` hooks have left this work for after the transaction.
        callback()
    return discarded_by_id


def settled_before(deliveries: Sequence[Delivery]) -> set[int]:
    """Return the ids of the claimed jobs whose outcome is already stored. Use this after losing the reply to a COMMIT."""
    by_id = {delivery.id: delivery for delivery in deliveries}

    # After a failover that lost commits, another job can have the same id. Its enqueue time tells it apart.
    rows = [
        row
        for row in outcome_sql.SETTLED.rows(ids=sorted(by_id))
        if by_id[row.id].enqueued_at == from_microseconds(row.enqueued_at)
    ]

    # For each job, SETTLED returns the delivery number of the last run that has ended. That must be the worker's own.
    return {row.id for row in rows if by_id[row.id].delivery == row.delivery}
