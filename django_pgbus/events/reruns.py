"""
Make one handler handle an event again, at an operator's request.

A rerun leaves the handler's completed claim in place, so duplicates are skipped whatever becomes of the rerun. While it
runs, it holds a claim under another name (see `processed_events.RERUN_SUFFIX`), for which other reruns wait.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from datetime import datetime
from typing import Any, NamedTuple
from uuid import UUID

from django_pgbus.events import processed_events, sql
from django_pgbus.events.declarations import HANDLERS
from django_pgbus.events.handlers import Handler, handler_named
from django_pgbus.storage.formats import document
from django_pgbus.storage.jobs import stats
from django_pgbus.storage.jobs.constraints import Constraints, parse_or_empty
from django_pgbus.storage.jobs.inserting import Allocation
from django_pgbus.storage.jobs.outcomes import Enqueued, NewJob
from django_pgbus.storage.jobs.stats import JobDetails
from django_pgbus.storage.postgres.values import texts
from django_pgbus.storage.queues import requirements
from django_pgbus.storage.releases import known
from django_pgbus.tasks import create, tenant_keys


class Pair(NamedTuple):
    """An event and one of its handlers. The same id names a different event in each tenant and on each topic."""

    event: UUID
    topic: str
    tenant: str | None
    handler: str


def handler_of(job: JobDetails) -> Handler | None:
    """Return this code's version of a stored job's handler, which may have been renamed, or None."""
    name = HANDLERS.resolve(job.task, known.view().names(HANDLERS.name).get(job.task))
    return handler_named(name) if name else None


def pair_of(job: Any) -> Pair:
    """Return the event that a stored job delivers, and the current name of its handler."""
    handler = handler_of(job)
    tenant = tenant_keys.owner(tenant_keys.tenant_of(job.payload))
    return Pair(job.event_id, job.topic, tenant, handler.stored_name if handler else job.task)


def pairs_rerun_since(events: Collection[UUID], since: datetime) -> set[Pair]:
    """Return the pairs of these events for which a rerun has been enqueued since that time."""
    jobs = sql.RERUNS.rows(events=texts([event.hex for event in events]), prefix=document.EVENT_RERUN_PREFIX)
    pairs = set()
    for job in jobs:
        rerun = document.rerun_in(job.payload)
        if rerun and rerun.at >= since.timestamp():
            pairs.add(pair_of(job))
    return pairs


def finished_pairs(events: Collection[UUID], is_wanted: Callable[[int], bool]) -> set[Pair]:
    """Return the pairs of these events' archived jobs, except skipped ones and those whose id `is_wanted` rejects."""
    copies = sql.FINISHED_COPIES.rows(events=texts([event.hex for event in events]))
    wanted_ids = [copy.id for copy in copies if is_wanted(copy.id)]
    return {pair_of(job) for job in stats.finished_jobs(wanted_ids)}


def was_completed(job: JobDetails, handler: Handler) -> bool:
    """Return whether the handler is known to have completed a finished job's event, in this job or in another."""
    if job.state == "succeeded":
        return True
    assert job.event_id is not None
    digest = parse_or_empty(job.constraints).event_digest
    _, claim = processed_events.find_stored(job.event_id, job.topic, handler.stored_name, job.payload, digest)
    return claim is not None and claim.completed


def enqueue(job: JobDetails, handler: Handler, *, is_repeat: bool) -> Enqueued | None:
    """
    Enqueue a finished job's event for its handler, in the caller's transaction.

    `is_repeat` says that the handler has completed this event before. The new job is a rerun, with one exception: an
    idempotent handler that has not completed the event gets an ordinary job. That job completes the claim, or is skipped
    if a duplicate handles the event first.

    For a repeat of an idempotent handler, return None and enqueue nothing if a duplicate is running. That is possible once
    the completed claim has been purged.

    Locks: processed_events.
    """
    assert job.event_id is not None
    # Reruns wait for each other through a claim, so mark the job as idempotent even if its handler is not.
    constraints = Constraints(idempotent=True)
    if is_repeat or not handler.idempotent:
        # This marks the job as a rerun, so that it is not skipped as a duplicate.
        constraints = constraints.requiring(requirements.EVENT_RERUN)
    if is_repeat and handler.idempotent:
        # The completed claim may have been purged, or soon be. Without it, a duplicate could run beside the rerun.
        key, _ = processed_events.find_stored(job.event_id, job.topic, handler.stored_name, job.payload)
        tenant = tenant_keys.stored_tenant(job.payload)
        if not processed_events.keep_completed(key, job.topic, job.id, job.delivery, tenant):
            return None
    new_job = NewJob(
        task=handler.stored_name,
        payload=job.payload,
        queue=handler.queue,
        priority=job.priority,
        backend=job.backend,
        constraints=constraints,
    )
    event_params = {"event": job.event_id.hex, "topic": job.topic, "published_at": job.enqueued_at}
    # The job has no due time, so `send_later` is never run.
    [outcome] = create.create(
        [new_job], create.RERUN, Allocation(send=sql.SEND_AGAIN, send_later=sql.SEND_AGAIN, params=event_params)
    )
    assert isinstance(outcome, Enqueued)
    return outcome
