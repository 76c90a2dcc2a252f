"""Enqueue the next links of chains, as a step of `succeed`."""

from __future__ import annotations

import logging
from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta

from django_pgbus.batches import counts
from django_pgbus.postgres.arrays import texts
from django_pgbus.signals import send_to_each
from django_pgbus.tasks import results
from django_pgbus.tasks.chaining.sql import STOP_CANCELLED
from django_pgbus.tasks.compat import DEFAULT_TASK_BACKEND_ALIAS, task_enqueued
from django_pgbus.tasks.execution.reporting import send_safely
from django_pgbus.tasks.lifecycle.enqueueing import enter
from django_pgbus.tasks.listeners import has_effect
from django_pgbus.tasks.outcomes import Enqueued, NewJob
from django_pgbus.tasks.payload import Payload, decode_leniently


def enqueue_next(links: Mapping[int, NewJob]) -> list[tuple[NewJob, Enqueued]]:
    """
    Enqueue the next link of each job that this transaction has archived. `links` is keyed by the archived job's id.

    If that job had a cancel request, its next link is archived as discarded instead, which ends the chain.

    Locks: none.
    """
    if not links:
        return []
    stopped = _stop_cancelled(links)
    by_due: defaultdict[datetime | timedelta | None, list[NewJob]] = defaultdict(list)
    for work in links.values():
        if work.id not in stopped:
            by_due[work.due].append(work)
    enqueued = []
    for works in by_due.values():
        for work, outcome in zip(works, enter(works), strict=True):
            assert isinstance(outcome, Enqueued)  # `advancing.next_job` keeps no constraint that could reject a link.
            enqueued.append((work, outcome))
    return enqueued


def announce(enqueued: Sequence[tuple[NewJob, Enqueued]]) -> None:
    """Send Django's `task_enqueued` signal for each new link. A receiver that raises does not affect the chain."""
    if enqueued and has_effect(task_enqueued, logging.DEBUG):
        for work, row in enqueued:
            send_safely(_send_enqueued, work, row)


def _stop_cancelled(links: Mapping[int, NewJob]) -> set[int]:
    works = list(links.values())
    rows = STOP_CANCELLED.tuples(
        previous=list(links),
        ids=[work.id for work in works],
        queues=[work.queue for work in works],
        priorities=[work.priority for work in works],
        tasks=[work.task for work in works],
        backends=[work.backend for work in works],
        payloads=texts([work.payload for work in works]),
        batches=[work.batch for work in works],
    )
    stopped = {id for (id,) in rows}
    # A chain that was cut short is a failure of its batch, although each link that ran has succeeded.
    batches = [work.batch for work in works if work.id in stopped]
    counts.added(batches)
    counts.settled(failed=batches)
    return stopped


def _send_enqueued(work: NewJob, row: Enqueued) -> None:
    task = results.stored_task(work, DEFAULT_TASK_BACKEND_ALIAS)
    result = results.fresh(task, row, Payload(work.payload, *decode_leniently(work.payload)), work.backend)
    send_to_each(task_enqueued, type(task.get_backend()), task_result=result)
