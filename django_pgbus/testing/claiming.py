"""
Claim the job that a test runs next.

A test has no worker and cannot wait. So these functions also do the work of commit hooks and of the worker's loops, and
can skip a delay by making its job due now.

A `queue_group` selects the queues to serve. `skipped_breaker_waits` counts, for each circuit breaker's key, how many of its
waits have been skipped, so that a breaker that never closes cannot keep the test running.
"""

from __future__ import annotations

import time
import uuid
from collections import Counter
from typing import Final

from django_pgbus.batches import counts, finish
from django_pgbus.conf import get_settings
from django_pgbus.jobs import claim, recover
from django_pgbus.jobs.hooks import promote
from django_pgbus.jobs.parked_sql import FIND_DUE_QUEUES
from django_pgbus.limits.rate import pacing
from django_pgbus.limits.rate.backlog import AT_ONCE, Backlog
from django_pgbus.queues import level_sql as queues_sql
from django_pgbus.queues.claimer import Claimer
from django_pgbus.queues.message import Delivery, Level
from django_pgbus.testing import sql
from django_pgbus.worker.config import QueueGroupSpec
from django_pgbus.workflows import children, compensations, hooks, waking

RATE_AHEAD_SECONDS: Final = 0.2  # a rate-limited job runs at once if a worker would claim it this soon
MAX_BATCHES_CHECKED_PER_CLAIM: Final = 1000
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

    delayed_queues = _queues_with_delayed_jobs(queue_group)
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
    _do_work_of_commit_hooks()
    levels = _levels_in_claim_order(queue_group)
    lease = get_settings().VISIBILITY_TIMEOUT

    deliveries = _claim_rate_limited(queue_group, levels, worker)
    if levels and not deliveries:
        # A Claimer remembers where it last found jobs. A new one scans from each level's start, so it misses none.
        deliveries = claim.claim(Claimer(), levels, limit=1, worker=worker, lease=lease)
    return deliveries[0] if deliveries else None


def _do_work_of_commit_hooks() -> None:
    """Cancel orphaned children, finish batches, and queue the jobs that can continue. A TestCase never commits."""
    batch_ids = counts.unfinished(after=0, limit=MAX_BATCHES_CHECKED_PER_CLAIM)
    if batch_ids:
        # A workflow's children are the members of its batches. Cancel those whose workflow has been cancelled.
        hooks.cancel_children(children.discarded_parents(batch_ids))
        finish.finish_batches(batch_ids)

    waking.wake_missed()  # Wake the workflows whose message has arrived.
    compensations.Unsettled().sweep()  # A cancelled workflow may still have on_cancel() jobs to enqueue.

    # Promote the parked jobs whose concurrency slot or uniqueness key is free. `eager` also does what is normally left to
    # the workers, such as moving expired jobs to their queues.
    awaited_keys = {(row.waits_for, row.key) for row in sql.AWAITED_KEYS.rows()}
    if awaited_keys:
        promote(awaited_keys, eager=True)


def _levels_in_claim_order(queue_group: QueueGroupSpec) -> list[Level]:
    """Return the levels that have jobs in the group's unpaused queues: by queue and priority, with suspects last."""
    paused = paused_queues()
    all_levels = [Level(row.queue, row.priority, row.suspect) for row in queues_sql.FIND_LEVELS.rows()]
    served_queues = queue_group.choose(level.queue for level in all_levels)
    rank_by_queue = {queue: rank for rank, queue in enumerate(served_queues)}

    levels = [level for level in all_levels if level.queue in rank_by_queue and level.queue not in paused]
    return sorted(levels, key=lambda level: (level.suspect, rank_by_queue[level.queue], -level.priority))


def _claim_rate_limited(queue_group: QueueGroupSpec, levels: list[Level], worker: uuid.UUID) -> list[Delivery]:
    """
    Claim a job that is parked for a rate limit, if its token is due very soon and no ready job in `levels` precedes it.

    Return a list with that job, or an empty one.
    """
    keys = [row.key for row in sql.AWAITED_KEYS.rows() if row.waits_for == "rate"]
    if not keys:
        return []

    # A head is a key's first parked job in one queue. A Backlog puts heads into claim order, but offers only those that are
    # due. A test must not wait, so the heads that will be due `soon` are marked as due now.
    soon = time.monotonic() + RATE_AHEAD_SECONDS
    backlog = Backlog(queue_group.rank)
    heads_by_key = pacing.heads(keys)
    due_heads_by_key = {}
    for key in keys:
        due_heads_by_key[key] = [head._replace(due=AT_ONCE) for head in heads_by_key[key] if head.due <= soon]
    backlog.update(due_heads_by_key)
    # A floor of 0 searches each level from its start. Suspects, whose process has crashed, are claimed after all other
    # jobs, so their levels cannot hold a head back.
    first_ready_ids = pacing.read_first_ready_ids(floors={level: 0 for level in levels if not level.suspect})

    # Each head comes with the id of its level's first ready job, which the claim must not overtake.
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


def _queues_with_delayed_jobs(queue_group: QueueGroupSpec) -> list[str]:
    """Return the group's unpaused queues that have a delayed job, or a parked job with a due time."""
    paused = paused_queues()
    queues = {row.queue for row in queues_sql.FIND_DELAYED_QUEUES.rows()}
    queues |= {row.queue for row in FIND_DUE_QUEUES.rows()}
    return [queue for queue in queue_group.choose(sorted(queues)) if queue not in paused]


def paused_queues() -> set[str]:
    """Return the queues whose jobs the helpers must leave alone, as a worker would."""
    return {row.queue for row in sql.PAUSED.rows()}


def skip_rate_waits() -> bool:
    """Let one more job start under each rate limit that jobs wait for. Return False if there is no such limit."""
    return sql.SKIP_RATE_WAITS.count() > 0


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
    make_due.count(id=job.id)
    # A workflow would only suspend again unless its waiting `step` is due too. For any other job, this changes nothing.
    sql.MAKE_STEPS_DUE.count(id=job.id, step=job.step, time_out=steps_to_time_out)
    return True
