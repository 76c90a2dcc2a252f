"""The test helpers. An item is one job, event, entry, step or schedule."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from datetime import timedelta
from functools import partial
from typing import Any

from asgiref.sync import async_to_sync
from django.db import transaction
from django.utils import timezone

from django_pgbus import publish_many, schedule, testing
from tools.benchmarks.calls import jobs, tasks
from tools.benchmarks.calls.meter import Meter
from tools.benchmarks.calls.rows.operating import KINDS
from tools.benchmarks.calls.table import add

SUCCEEDED = f"{jobs.ARCHIVED} WHERE outcome = 'succeeded'"
NO_LIMIT = 10**9


def run_jobs(
    task: Any,
    meter: Meter,
    items: int,
    run: Callable[..., Any] = testing.run_enqueued,
    around: Callable[[], Any] = contextlib.nullcontext,
) -> None:
    with around():
        jobs.enqueue(task, items)
        with meter.measuring():
            run(limit=NO_LIMIT)
        jobs.expect_rows(items, SUCCEEDED)


def list_jobs(meter: Meter, items: int) -> None:
    jobs.enqueue(tasks.plain, items)
    with meter.measuring():
        found = testing.enqueued(tasks.plain)
    jobs.expect("the number of jobs", items, len(found))


def run_workflow(task: Any, meter: Meter, items: int) -> None:
    result = task.enqueue(items)
    with meter.measuring():
        testing.run_workflow(result, limit=NO_LIMIT)
    jobs.expect("the workflow's result", items, result.return_value)


def deliver_published(meter: Meter, items: int) -> None:
    publish_many([(tasks.TOPIC, number) for number in range(items)])
    with meter.measuring():
        testing.deliver_published(limit=NO_LIMIT)
    jobs.expect_rows(items, SUCCEEDED)


def consume_stream(meter: Meter, items: int) -> None:
    tasks.consumed.append_many(list(range(items)))
    with meter.measuring():
        handled = testing.consume_stream(tasks.consumed, limit=NO_LIMIT)
    jobs.expect("the number of handled entries", items, handled)


def fire_schedules(meter: Meter, items: int) -> None:
    for number in range(items):
        schedule(f"schedule-{number}", tasks.plain, every=3600, args=[number])
    now = timezone.now()
    testing.fire_schedules(now)
    with meter.measuring():
        testing.fire_schedules(now + timedelta(hours=1))
    jobs.expect_rows(items, jobs.READY)


for kind, task in KINDS.items():
    add(f"run_enqueued() {kind}", "create()", partial(run_jobs, task))

add("run_enqueued() plain in atomic", "create()", partial(run_jobs, tasks.plain, around=transaction.atomic))
add("arun_enqueued() plain", "create()", partial(run_jobs, tasks.plain, run=async_to_sync(testing.arun_enqueued)))
add("enqueued()", "bulk_create()", list_jobs)
add("run_workflow() steps", "create()", partial(run_workflow, tasks.stepping))
add("run_workflow() gather", "create()", partial(run_workflow, tasks.gathering))
add("deliver_published()", "create()", deliver_published)
add("consume_stream()", "create()", consume_stream)
add("fire_schedules()", "create()", fire_schedules)
