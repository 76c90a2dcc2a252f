"""
Claim the job that a test runs next.

A test has no worker and cannot wait. So these functions also do the work of commit hooks and of the worker's loops, and
can skip a delay by making its job due now.

`skipped_breaker_waits` counts the skipped waits of each circuit breaker, so that one that never closes cannot keep the test
running.
"""

from __future__ import annotations

import time
import uuid
from collections import Counter
from typing import Any, Final

from django_pgbus.batches import finish
from django_pgbus.conf import get_settings
from django_pgbus.limits.rate import pacing
from django_pgbus.limits.rate.backlog import AT_ONCE, Backlog
from django_pgbus.storage.jobs import claim, recover
from django_pgbus.storage.jobs.hooks import promote
from django_pgbus.storage.queues.claimer import Claimer
from django_pgbus.storage.queues.message import Delivery, Level
from django_pgbus.testing import sql
from django_pgbus.worker.config import QueueGroupSpec
from django_pgbus.workflows import children, compensations, hooks, waking

RATE_AHEAD_SECONDS: Final = 0.2  # a rate-limited job runs at once if a worker would claim it this soon
# The waits of one circuit breaker that a call skips. A failed probe uses no attempt, so nothing else would end the probes.
MAX_BREAKER_WAITS: Final = 20


def claim_next(
    queue_group: QueueGroupSpec, worker: uuid.UUID, skipped_breaker_waits: Counter[str], *, include_delayed: bool
) -> Delivery | None:
    """
    Claim a ready job, or else a delayed one that is due. Return None if there is no job to run.

    With `include_delayed`, if no job is ready, the earliest delay is skipped, or else the wait for a rate limit.
    """
    delivery = _claim_ready(queue_group, worker)
    if delivery is not None:
        return delivery

    delayed_queues = queue_group.choose(row.queue for row in sql.DELAYED_QUEUES.rows())
    if delayed_queues:
        if include_delayed:
            skip_next_delay(delayed_queues, skipped_breaker_waits)
        recover.move_due(delayed_queues)
        delivery = _claim_ready(queue_group, worker)

    if delivery is None and include_delayed and skip_rate_waits():
        delivery = _claim_ready(queue_group, worker)
    return delivery


def _claim_ready(queue_group: QueueGroupSpec, worker: uuid.UUID) -> Delivery | None:
    """Claim the job that a single-threaded worker would run next, or return None."""
    survey = _do_work_of_commit_hooks()
    levels = _in_claim_order([Level(**level) for level in survey.levels], queue_group)
    rate_keys = [key for waits_for, key in survey.awaited_keys if waits_for == "rate"]
    lease = get_settings().VISIBILITY_TIMEOUT

    deliveries = _claim_rate_limited(rate_keys, queue_group, levels, worker) if rate_keys else []
    if levels and not deliveries:
        # A Claimer remembers where it last found jobs. A new one scans from each level's start, so it misses none.
        deliveries = claim.claim(Claimer(), levels, limit=1, worker=worker, lease=lease)
    return deliveries[0] if deliveries else None


def _do_work_of_commit_hooks() -> Any:
    """
    Cancel orphaned children, finish batches, and queue the jobs that can continue. A TestCase never commits.

    Return the row of `sql.SURVEY` after that work. A step that changes anything may make work for the later ones.
    """
    survey = sql.SURVEY.row()
    if survey.batch_ids:
        # A workflow's children are the members of its batches. Cancel those whose workflow has been cancelled.
        cancelled_parents = children.discarded_parents(survey.batch_ids)
        if cancelled_parents:
            hooks.cancel_children(cancelled_parents)
        if finish.finish_batches(survey.batch_ids) or cancelled_parents:
            survey = sql.SURVEY.row()

    if survey.has_unchecked:
        waking.wake_missed()  # Wake the workflows whose message has arrived.
        survey = sql.SURVEY.row()

    # A cancelled workflow may still have on_cancel() jobs to enqueue.
    if survey.has_compensations and compensations.Unsettled().sweep():
        survey = sql.SURVEY.row()

    if survey.awaited_keys:
        promote({(waits_for, key) for waits_for, key in survey.awaited_keys})
        if survey.has_expired:
            pacing.queue_expired_jobs()  # as a worker's sweep would
        survey = sql.SURVEY.row()
    return survey


def _in_claim_order(levels: list[Level], queue_group: QueueGroupSpec) -> list[Level]:
    """Return the levels that the group serves: by queue and priority, with suspects last."""
    served_queues = queue_group.choose(level.queue for level in levels)
    rank_by_queue = {queue: rank for rank, queue in enumerate(served_queues)}

    served = [level for level in levels if level.queue in rank_by_queue]
    return sorted(served, key=lambda level: (level.suspect, rank_by_queue[level.queue], -level.priority))


def _claim_rate_limited(
    keys: list[str], queue_group: QueueGroupSpec, levels: list[Level], worker: uuid.UUID
) -> list[Delivery]:
    """
    Claim a job that is parked for one of these rate keys, if its token is due very soon and no ready job precedes it.

    Return a list with that job, or an empty one.
    """
    # A head is one of the first jobs that wait for a rate key. A Backlog sorts the heads into claim order, but offers only
    # those that are due. A test must not wait, so those that will be due soon are marked as due now.
    soon = time.monotonic() + RATE_AHEAD_SECONDS
    backlog = Backlog(queue_group.rank)
    heads_by_key = pacing.heads(keys)
    due_heads_by_key = {}
    for key in keys:
        due_heads_by_key[key] = [head._replace(due=AT_ONCE) for head in heads_by_key[key] if head.due <= soon]
    backlog.update(due_heads_by_key)
    # Find the first ready job of each queue and priority (a level), which may have to run before the heads. A floor of 0
    # searches from the level's start. Jobs that ran during a crash (suspects) are claimed last, so they are left out.
    first_ready_ids = pacing.read_first_ready_ids(floors={level: 0 for level in levels if not level.suspect})

    # Ask for as many heads as there are keys, so that if one cannot be claimed, the next is tried.
    # No queue needs to be named as paused, because `pacing.heads()` has left those out.
    chosen = backlog.choose(max_heads=len(keys), first_ready_ids=first_ready_ids, paused_queues=())
    for head, first_ready_id in chosen.items():
        lease = get_settings().VISIBILITY_TIMEOUT
        deliveries = pacing.claim_waiting(
            {head: first_ready_id}, max_jobs=1, worker=worker, lease=lease, extra_seconds=RATE_AHEAD_SECONDS
        )
        if deliveries:
            return deliveries
    return []


def skip_rate_waits() -> bool:
    """Let one more job start under each rate limit that jobs wait for. Return False if there is no such limit."""
    return sql.SKIP_RATE_WAITS.execute() > 0


def skip_next_delay(
    queues: list[str],
    skipped_breaker_waits: Counter[str],
    only_job_ids: list[int] | None = None,
    steps_to_time_out: list[str] | None = None,
) -> bool:
    """
    Make the next delayed job in these queues due now, and end its sleep or timeout. Return False if there is no such job.

    only_job_ids: the jobs to choose from, or None for all.
    steps_to_time_out: the names of the receive() and gather() steps whose timeouts may be skipped, or None for all.
    """
    exhausted_breakers = [key for key, count in skipped_breaker_waits.items() if count >= MAX_BREAKER_WAITS]
    job = sql.NEXT_DUE.row(
        queues=queues, ids=only_job_ids, time_out=steps_to_time_out, except_breakers=exhausted_breakers
    )
    if job is None:
        return False
    if job.breaker is not None:
        skipped_breaker_waits[job.breaker] += 1

    make_due = sql.MAKE_DELAYED_DUE if job.place == "delayed" else sql.MAKE_PARKED_DUE
    make_due.execute(id=job.id)
    # A workflow would only suspend again unless its waiting `step` is due too. For any other job, this changes nothing.
    sql.MAKE_STEPS_DUE.execute(id=job.id, step=job.step, time_out=steps_to_time_out)
    return True
