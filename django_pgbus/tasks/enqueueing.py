"""
Store validated calls as jobs and build their results.

A plain job goes straight to `lifecycle.enqueue` or `lifecycle.enqueue_many`, which run the INSERT. A job with a
uniqueness key or a concurrency limit goes to `lifecycle.enter`, which may reject it or make it wait for a slot. A job in
an `async with Batch()` block is buffered. The calls of a debounced task go to `debounced.py`.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Final

from django.conf import settings
from django.utils import timezone

from django_pgbus.batches.context import Block, joined
from django_pgbus.exceptions import ConcurrencyLimitExceeded, JobNotUnique
from django_pgbus.jobs import document, outcomes
from django_pgbus.jobs.constraints import NO_CONSTRAINTS, Constraints
from django_pgbus.limits.debounce import storing
from django_pgbus.tasks import lifecycle, results
from django_pgbus.tasks.compat import AnyTask, AnyTaskResult, BaseTaskBackend, task_enqueued
from django_pgbus.tasks.listeners import has_effect
from django_pgbus.tasks.payload import Payload
from django_pgbus.tasks.rules import bind, rules_of

ResultOrError = AnyTaskResult | JobNotUnique | ConcurrencyLimitExceeded

# The range to which `run_after` is clamped. Timestamps outside it overflow when converted to another time zone.
EARLIEST_DUE: Final = datetime(1, 1, 3, tzinfo=UTC)
LATEST_DUE: Final = datetime(9999, 12, 30, tzinfo=UTC)


def with_job_options(task: AnyTask, payload: Payload, around: document.Document = document.PLAIN) -> Payload:
    """Return the payload with the members of `around`, the task's expiry and the options that `using()` has changed."""
    if getattr(task, "overridden", None) or getattr(task, "expires", None):
        around = around._replace(options=document.to_store(task, due_of(task)))
    return payload if around is document.PLAIN else payload._replace(text=around.around(payload.text))


def store_one(backend: BaseTaskBackend, task: AnyTask, path: str, payload: Payload) -> AnyTaskResult:
    """Store one job and return its result. Raises JobNotUnique or ConcurrencyLimitExceeded if the job is rejected."""
    # The common case: no batch, no uniqueness key, no limit and no debounce.
    if joined() is None and not rules_of(task):
        enqueued = lifecycle.enqueue(_new_job(backend, task, path, payload.text))
        result = results.fresh(task, enqueued, payload, backend.alias)
        if has_effect(task_enqueued, logging.DEBUG):
            task_enqueued.send(type(backend), task_result=result)
        return result
    outcome = store_many(backend, task, path, [payload])[0]
    if isinstance(outcome, Exception):
        raise outcome
    return outcome


def store_many(
    backend: BaseTaskBackend, task: AnyTask, path: str, payloads: Sequence[Payload], *, id: int | None = None
) -> list[ResultOrError]:
    """
    Store one job per payload, in the open batch if there is one. A rejected job is returned as its error.

    `id` is a job id that was reserved in advance. It requires a single payload and a task that is not debounced.
    """
    block = joined()
    # A member of a batch is not debounced, because the batch must count each of its jobs.
    if block is None and (rule := getattr(task, "debounce", None)) is not None:
        works = [_new_job(backend, task, path, one.text, bind(task, one.args, one.kwargs)) for one in payloads]
        return list(storing.store(backend, task, rule, works, payloads))
    # The batch was dropped as a duplicate (its uniqueness key is held), so its jobs are dropped too.
    if block is not None and block.refused is not None:
        return [results.dropped(task, payload, backend.alias, block.refused) for payload in payloads]
    # Called from an on_commit hook, so the batch's transaction has already committed.
    if block is not None and block.in_hook:
        with block.reopened():
            return insert(backend, task, path, payloads, block, id=id)
    return insert(backend, task, path, payloads, block, id=id)


def insert(
    backend: BaseTaskBackend,
    task: AnyTask,
    path: str,
    payloads: Sequence[Payload],
    block: Block | None,
    *,
    ignore_on_conflict: bool = False,
    id: int | None = None,
) -> list[ResultOrError]:
    """
    Insert one job per payload, as a member of the batch whose `with` block is `block`, if any.

    An `async with` block buffers the jobs instead, and inserts them when it ends.

    With `ignore_on_conflict`, every rejected job is returned as its error, even if the task asks to drop it.
    """
    batch = None if block is None else block.id
    buffering = block is not None and block.buffers and not block.ended
    if all(rule.merges_calls for rule in rules_of(task)) and not buffering and id is None:
        return _insert_plain(backend, task, path, payloads, batch)
    works = [_new_job(backend, task, path, one.text, bind(task, one.args, one.kwargs), batch) for one in payloads]
    if id is not None:
        works[0].id = id
    if block is not None:
        block.check(works)
        ignore_on_conflict |= not block.drops_jobs
        if (
            block.buffers
            and (buffered := block.buffer(task, works, payloads, backend.alias, type(backend))) is not None
        ):
            return list(buffered)
    return [
        outcome.error(work.task)
        if ignore_on_conflict and not isinstance(outcome, outcomes.Enqueued)
        else _result_of_admission(backend, task, work, outcome, payload)
        for work, outcome, payload in zip(works, lifecycle.enter(works), payloads, strict=True)
    ]


def _insert_plain(
    backend: BaseTaskBackend, task: AnyTask, path: str, payloads: Sequence[Payload], batch: int | None
) -> list[ResultOrError]:
    """Insert jobs that have no uniqueness key and no limit, so that none of them can be rejected."""
    rows = lifecycle.enqueue_many(_new_job(backend, task, path, "", batch=batch), [one.text for one in payloads])
    stored = [results.fresh(task, row, payload, backend.alias) for row, payload in zip(rows, payloads, strict=True)]
    if has_effect(task_enqueued, logging.DEBUG):
        for result in stored:
            task_enqueued.send(type(backend), task_result=result)
    return list(stored)


def _result_of_admission(
    backend: BaseTaskBackend, task: AnyTask, work: outcomes.NewJob, outcome: outcomes.AdmissionResult, payload: Payload
) -> ResultOrError:
    """
    Return the result of a unique or limited job, applying `on_conflict` if the job was rejected.

    "reject" and "raise" return the error. Otherwise a duplicate gets the result of the job that holds its key, if that
    job exists, and any other dropped job gets a FAILED result.
    """
    if isinstance(outcome, outcomes.Enqueued):
        result = results.fresh(task, outcome, payload, backend.alias)
        task_enqueued.send(type(backend), task_result=result)
        return result
    error = outcome.error(work.task)
    if outcome.raises:
        return error
    outcome.report(work.task)
    if isinstance(error, JobNotUnique) and (found := lifecycle.find(int(error.holder or 0))):
        return results.stored(found, backend.alias)
    return results.dropped(task, payload, backend.alias, error)


def _new_job(
    backend: BaseTaskBackend,
    task: AnyTask,
    path: str,
    payload: str,
    constraints: Constraints = NO_CONSTRAINTS,
    batch: int | None = None,
) -> outcomes.NewJob:
    return outcomes.NewJob(
        task=path,
        payload=payload,
        queue=task.queue_name,
        priority=int(task.priority),
        backend=backend.alias,
        due=due_of(task),
        constraints=constraints,
        batch=batch,
    )


def due_of(task: AnyTask) -> datetime | timedelta | None:
    """Return the task's `run_after` as it is stored."""
    return _due(task.run_after)


def _due(run_after: datetime | timedelta | None) -> datetime | timedelta | None:
    """Return `run_after` as it is stored: time zone aware, and clamped to the range that can be read back."""
    if isinstance(run_after, datetime) and not settings.USE_TZ and timezone.is_naive(run_after):
        run_after = timezone.make_aware(run_after, timezone.get_default_timezone())
    if isinstance(run_after, timedelta):
        due = datetime.now(UTC) + run_after
        return run_after if EARLIEST_DUE <= due <= LATEST_DUE else _due(due)
    return run_after and min(max(run_after, EARLIEST_DUE), LATEST_DUE)
