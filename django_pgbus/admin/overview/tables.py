"""The overview's short summary tables for queues, workers, streams and the database."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final
from urllib.parse import quote, urlencode

from django.db.models import Model
from django.utils.translation import gettext

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.sections import LoadedSections
from django_pgbus.admin.queues import state_of, to_segment
from django_pgbus.admin.streams import labels as stream_labels
from django_pgbus.admin.workers import HEALTH_LABELS, running_count
from django_pgbus.postgres.stats import TableStats
from django_pgbus.queues.models import Message, QueueState
from django_pgbus.queues.stats import Count, QueueStats
from django_pgbus.reporting import problems
from django_pgbus.reporting.job_status import SystemSnapshot
from django_pgbus.reporting.problems import OpenTransaction
from django_pgbus.streams.models import StreamLog
from django_pgbus.streams.states import StreamState
from django_pgbus.worker import stats as worker_stats
from django_pgbus.worker.models import Worker
from django_pgbus.worker.stats import Health, WorkerStats

Pages = Mapping[type[Model], str]
Table = dict[str, Any]

MINUTE: Final = 60
MAX_ROWS: Final = 15  # The most rows in each summary table. The linked page lists every row.
WORST_FIRST: Final = (Health.SILENT, Health.DEAF, Health.DRAINING, Health.BEATING)


def tables(pages: Pages, found: LoadedSections) -> dict[str, Table]:
    """Return the tables that the user may view. A table whose query failed is marked as `unread`."""
    situation = found.get("situation")
    shown: dict[str, Table] = {}
    if url := pages.get(QueueState):
        rates = found.get("rates")
        rows = _queues(pages, found.get("queues"), situation, rates or {})
        shown["queues"] = {**_table(url, rows), "has_rates": rates is not None}
    if url := pages.get(Worker):
        shown["workers"] = _table(url, _workers(situation))
        shown["database"] = _database(found.get("tables"), found.get("held"))
    if url := pages.get(StreamLog):
        shown["streams"] = _table(url, _streams(url, found.get("streams"), situation))
    return shown


def _table(url: str, rows: tuple[list[Any], int] | None) -> Table:
    if rows is None:
        return {"url": url, "unread": True}
    shown, total = rows
    more = total > len(shown)
    return {"url": url, "rows": shown, "most": formatting.number(len(shown)) if more else ""}


# --- queues -------------------------------------------------------------------------------------------------


def _queues(
    pages: Pages, queues: Sequence[QueueStats] | None, situation: SystemSnapshot | None, rates: Mapping[str, float]
) -> tuple[list[dict[str, Any]], int] | None:
    """
    Return the queue rows, sorted by name, and the total number of queues.

    If there are too many queues, keep those that have jobs but are paused or have no worker, then those whose jobs have
    waited longest.
    """
    if queues is None or situation is None:
        return None
    serving = {queue.name: len(worker_stats.serving(queue.name, situation.workers)) for queue in queues}

    def sort_key(queue: QueueStats) -> tuple[bool, float, int]:
        has_jobs = bool(queue.ready or queue.running or queue.delayed)
        needs_attention = has_jobs and (queue.paused or not serving[queue.name])
        return not needs_attention, -(queue.oldest_ready or 0.0), -queue.ready.number

    chosen = sorted(sorted(queues, key=sort_key)[:MAX_ROWS], key=lambda queue: queue.name)
    return [_queue(pages, queue, serving[queue.name], rates.get(queue.name, 0.0)) for queue in chosen], len(queues)


def _queue(pages: Pages, queue: QueueStats, serving: int, rate: float) -> dict[str, Any]:
    jobs = pages.get(Message)
    return {
        "name": formatting.printable(queue.name),
        **state_of(queue, serving),
        "ready": formatting.count(queue.ready),
        "ready_url": f"{jobs}?{urlencode({'queue': queue.name, 'state': 'ready'})}" if jobs and queue.ready else "",
        "rate": formatting.decimal(rate * MINUTE),
        "oldest": "" if queue.oldest_ready is None else formatting.age(queue.oldest_ready),
        "running": formatting.count(queue.running),
        "workers": formatting.number(serving),
        "purge_url": f"{pages[QueueState]}{quote(to_segment(queue.name), safe='*')}/purge/"
        if queue.ready or queue.delayed
        else "",
    }


# --- workers ------------------------------------------------------------------------------------------------


def _workers(situation: SystemSnapshot | None) -> tuple[list[dict[str, Any]], int] | None:
    """Return the worker rows, unhealthy workers first, and the total number of workers."""
    if situation is None:
        return None
    workers = sorted(situation.workers, key=lambda worker: WORST_FIRST.index(worker.health))
    return [_worker(worker) for worker in workers[:MAX_ROWS]], len(workers)


def _worker(worker: WorkerStats) -> dict[str, Any]:
    kind, state, _ = HEALTH_LABELS[worker.health]
    return {
        "name": formatting.printable(worker.name),
        "host": formatting.printable(worker.host),
        "kind": kind,
        "state": state,
        "queues": formatting.shortened(worker.queues, 80),
        "streams": formatting.shortened(worker.streams, 80),
        "running": running_count(worker),
        "capacity": formatting.number(worker.capacity),
        "beat": gettext("%(age)s ago") % {"age": formatting.age(worker.silent_for)},
    }


# --- streams ------------------------------------------------------------------------------------------------


def _streams(
    url: str, streams: Sequence[StreamState] | None, situation: SystemSnapshot | None
) -> tuple[list[dict[str, Any]], int] | None:
    if streams is None or situation is None:
        return None
    worst = sorted(streams, key=lambda stream: -(stream.worst.lag_seconds or 0.0) if stream.worst else 0.0)
    chosen = sorted(worst[:MAX_ROWS], key=lambda stream: stream.name)
    return [_stream(url, stream, situation) for stream in chosen], len(streams)


def _stream(url: str, stream: StreamState, situation: SystemSnapshot) -> dict[str, Any]:
    worst = stream.worst
    behind = Count(sum(group.lag > 0 for group in stream.groups), stream.more_groups)
    return {
        "name": formatting.printable(stream.name),
        "url": f"{url}{stream.id}/change/",
        "behind": formatting.count(behind),
        "groups": f"{formatting.number(len(stream.groups))}{'+' if stream.more_groups else ''}",
        "lag": formatting.number(worst.lag) if worst and worst.lag else "",
        "age": formatting.age(worst.lag_seconds) if worst and worst.lag and worst.lag_seconds is not None else "",
        "of": formatting.printable(worst.name) if worst and worst.lag and len(stream.groups) > 1 else "",
        "dead": formatting.count(stream.dead) if stream.dead else "",
        "attention": list(stream_labels.stream_warnings(stream, situation)),
    }


# --- the database -------------------------------------------------------------------------------------------


def _database(health: Sequence[TableStats] | None, held: Sequence[OpenTransaction] | None) -> Table:
    return {
        "unread": health is None and held is None,
        "tables": None if health is None else [_health(table) for table in health],
        "held": None if held is None else [transaction(one) for one in held[:MAX_ROWS]],
    }


def _health(table: TableStats) -> dict[str, Any]:
    lags = problems.has_many_dead_rows(table)
    return {
        "name": formatting.printable(table.name),
        "kind": "waiting" if lags else "ready",
        "state": gettext("many dead rows") if lags else gettext("healthy"),
        "live": formatting.number(table.live),
        "dead": formatting.number(table.dead),
        "vacuumed": "" if table.vacuumed is None else gettext("%(age)s ago") % {"age": formatting.age(table.vacuumed)},
    }


def transaction(one: OpenTransaction) -> dict[str, Any]:
    """Return the template context for an open transaction, including the SQL statement that ends it."""
    name = formatting.printable(one.name)
    return {
        "who": (gettext("prepared transaction %(name)s") if one.prepared else gettext("process %(name)s"))
        % {"name": name},
        "about": formatting.printable(one.about),
        "age": formatting.age(one.seconds),
        "end": f"ROLLBACK PREPARED {_quoted(name)}" if one.prepared else f"SELECT pg_terminate_backend({name})",
        "holds": gettext("prevents vacuum from removing dead rows")
        if one.holds_snapshot
        else gettext("still holds its locks"),
    }


def _quoted(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"
