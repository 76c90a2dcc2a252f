"""Compute the keys of a debounced task's calls, store the calls, and build their results."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import timedelta

from django_pgbus.jobs import document
from django_pgbus.jobs.outcomes import Enqueued, NewJob
from django_pgbus.limits.debounce import sql
from django_pgbus.limits.debounce.policy import Debounce, as_timedelta
from django_pgbus.postgres.values import texts
from django_pgbus.queues import wake
from django_pgbus.queues.message import Level
from django_pgbus.tasks import results
from django_pgbus.tasks.compat import AnyTask, AnyTaskResult, BaseTaskBackend, InvalidTask, task_enqueued
from django_pgbus.tasks.payload import Payload


def store(
    backend: BaseTaskBackend, task: AnyTask, rule: Debounce, works: Sequence[NewJob], payloads: Sequence[Payload]
) -> list[AnyTaskResult]:
    """
    Merge each call into the waiting job that has its debounce key, and return the result of that job for each call.

    Of several calls with one key, the last is stored. `task_enqueued` is sent only for new jobs.
    """
    if task.run_after is not None:
        raise InvalidTask(
            f"{task.module_path} is debounced, so its due time comes from debounce(wait=...). Remove run_after."
        )
    keys = [_stored_key(task, rule, payload) for payload in payloads]
    at_most = None if rule.at_most is None else as_timedelta(rule.at_most)
    wait = as_timedelta(rule.wait)
    last = {
        key: replace(work, payload=document.with_delay(work.payload, wait))
        for key, work in zip(keys, works, strict=True)
    }
    jobs = enqueue_debounced(last, wait, at_most)
    by_key = {}
    for key, payload in dict(zip(keys, payloads, strict=True)).items():
        enqueued, is_new = jobs[key]
        by_key[key] = results.fresh(task, enqueued, payload, backend.alias)
        if is_new:
            task_enqueued.send(type(backend), task_result=by_key[key])
    return [by_key[key] for key in keys]


def _stored_key(task: AnyTask, rule: Debounce, payload: Payload) -> str:
    """
    Return the hash of the task's path and a call's key.

    With the path, one task cannot replace the job of another. With the hash, a key may have any length and contain
    sensitive arguments.
    """
    key = rule.key_of(task, payload.args, payload.kwargs)
    return hashlib.sha256(f"{task.module_path}\x00{key}".encode()).hexdigest()


# --- Store the calls of a debounced task --------------------------------------------------------------------
# `django_pgbus.limits.debounce` describes the design.


def enqueue_debounced(
    works: Mapping[str, NewJob], wait: timedelta, at_most: timedelta | None
) -> dict[str, tuple[Enqueued, bool]]:
    """
    Insert or update one delayed job per debounce key, and return (the job, whether it is new) by key.

    All jobs must have the same task, queue, priority and backend. A job with a concurrency limit is stored without a
    slot, and requests one when a worker claims it. If another open transaction has used a key, this call waits for it.

    Locks: delayed.
    """
    if not works:
        return {}
    first = next(iter(works.values()))
    rows = sql.DEBOUNCE.rows(
        keys=texts(list(works)),
        payloads=texts([work.payload for work in works.values()]),
        constraints=texts([work.constraints.text() for work in works.values()]),
        queue=first.queue,
        priority=first.priority,
        task=first.task,
        backend=first.backend,
        wait=wait,
        at_most=at_most,
    )
    soonest = max(0.0, min(row.due_in for row in rows))
    wake.after_commit({Level(first.queue, first.priority): 0}, {first.queue: soonest})
    return {row.key: (Enqueued(row.id, row.enqueued_at), row.is_new) for row in rows}
