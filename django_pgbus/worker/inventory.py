"""
Tell the operator what a starting worker has found in the project, and which of its queues nothing uses.

The inventory covers all the code that the worker has imported, whichever queues it serves. A queue is in use if it has had
jobs recently, or if a task, handler, schedule, Celery setting or the backend's `QUEUES` names it.
"""

from __future__ import annotations

import sys
from collections.abc import Collection
from difflib import get_close_matches
from typing import Final

from django.db import DatabaseError

from django_pgbus import features, signals
from django_pgbus.compat import task_backends
from django_pgbus.conf import ANY_QUEUE
from django_pgbus.events.handlers import handlers
from django_pgbus.schedules.registry import registry
from django_pgbus.storage.queues import stats
from django_pgbus.streams.consumers import consumers
from django_pgbus.streams.consuming.routing import FALLBACK_QUEUE
from django_pgbus.tasks.backend import PgbusBackend
from django_pgbus.tasks.lookup import task_at
from django_pgbus.tasks.registry import task_modules
from django_pgbus.worker import sql
from django_pgbus.worker.config import ProcessPlan

MAX_ROWS_READ_PER_TABLE: Final = 10_000


def announce_code() -> None:
    """Send the `code_loaded` signal, with a one-line description of each task, handler and schedule."""
    tasks = {path: f"queue {queue}" for path, queue in _queues_by_task_path().items()}
    for describe_tasks in features.attributes("inventory", "tasks"):  # Celery's tasks, for example
        tasks |= describe_tasks()

    event_handlers = {
        handler.stored_name: f"topics {', '.join(handler.patterns) or 'none'}; queue {handler.queue}"
        for handler in handlers.values()
    }
    stream_handlers = {consumer.name: f"stream handler {consumer.path}" for consumer in consumers.values()}
    schedules = {
        schedule.name: f"{schedule.timing}; task {schedule.target.path}" for schedule in registry.definitions()
    }

    signals.code_loaded.send_robust(
        sender=None, tasks=tasks, handlers=event_handlers | stream_handlers, schedules=schedules
    )


def report_unused_queues(plan: ProcessPlan) -> None:
    """Send `queue_unused` for each name or prefix in `--queues` that neither the code nor the database knows."""
    # With no queue to match, every pattern is unmatched, except `*` and `@*`, which are never reported.
    if not plan.unmatched_queues(()):
        return

    # Ask the database only about names that the code does not explain. Its queues may be chosen at run time.
    used_queues = _queues_in_code_and_settings()
    if not plan.unmatched_queues(used_queues):
        return
    try:
        used_queues.update(stats.names(MAX_ROWS_READ_PER_TABLE))
        used_queues.update(row.queue for row in sql.AWAITED_QUEUES.rows(max_rows=MAX_ROWS_READ_PER_TABLE))
    except DatabaseError:  # The warning could be wrong, and the worker's threads report an outage themselves.
        return

    for pattern in plan.unmatched_queues(used_queues):
        signals.queue_unused.send_robust(sender=None, queue=pattern, nearest=_nearest(pattern, used_queues))


def _queues_by_task_path() -> dict[str, str]:
    queues = {}
    for path, module in list(task_modules.items()):
        # A module whose import failed halfway has registered tasks too. Looking them up would run it again.
        if module not in sys.modules:
            continue
        if module.startswith("django_pgbus."):  # The operator did not write these.
            continue
        if (task := task_at(path)) is not None:
            queues[path] = task.queue_name
    return queues


def _queues_in_code_and_settings() -> set[str]:
    queues = set(_queues_by_task_path().values())
    queues.update(handler.queue for handler in list(handlers.values()))
    queues.update(schedule.target.queue for schedule in registry.definitions() if schedule.target.queue)

    # A routed consumer group turns entries into jobs. If a function chooses their queue, only the fallback is known.
    for consumer in list(consumers.values()):
        if consumer.route_to is not None:
            queues.add(consumer.route_to if isinstance(consumer.route_to, str) else FALLBACK_QUEUE)

    for backend in task_backends.all():
        if isinstance(backend, PgbusBackend):
            queues.update(backend.queues)
    for queues_of_feature in features.attributes("inventory", "queues"):
        queues.update(queues_of_feature())
    return queues


def _nearest(pattern: str, queues: Collection[str]) -> str | None:
    """Return the queue whose name is most like `pattern`, to suggest it in case of a typing error."""
    by_folded_name = {queue.casefold(): queue for queue in sorted(queues)}
    # With a cutoff of 0, even a distant name is suggested, so there is no match only if there is no queue.
    matches = get_close_matches(pattern.removesuffix(ANY_QUEUE).casefold(), by_folded_name, n=1, cutoff=0)
    return by_folded_name[matches[0]] if matches else None
