"""
The overview's summary tables of queues, workers, streams and the database.

A table lists only the `MAX_ROWS` items that most need attention, and links to the page with all. `pages` has the URL of
each admin page that the user may view, by the name of its model.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final
from urllib.parse import quote, urlencode

from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.overview.reading import OverviewData, Pages
from django_pgbus.admin.queues import state_of, to_segment
from django_pgbus.admin.streams import labels as stream_labels
from django_pgbus.admin.workers import worker_row
from django_pgbus.operations.reporting import health
from django_pgbus.operations.reporting.health import OpenTransaction
from django_pgbus.operations.reporting.queues import QueueView, queue_views
from django_pgbus.storage.postgres.stats import TableStats
from django_pgbus.storage.queues.stats import Count
from django_pgbus.streams.stats import StreamState
from django_pgbus.worker.stats import Health, WorkerStats

Table = dict[str, Any]

MAX_ROWS: Final = 15
MAX_IDLE_NAMES_CHARACTERS: Final = 100
MAX_WORKER_LIST_CHARACTERS: Final = 80
WORST_FIRST: Final = (Health.SILENT, Health.DEAF, Health.DRAINING, Health.BEATING)
RED_AND_AMBER_KINDS: Final = ("lost", "waiting")
TABLE_TITLES: Final = {
    "queues": _("Queues"),
    "workers": _("Workers"),
    "streams": _("Streams"),
    "database": _("Database"),
}


def summary_tables(pages: Pages, data: OverviewData) -> dict[str, Table]:
    """Return the tables that the user may view, by their names in the template."""
    tables = {}
    if "queuestate" in pages:
        tables["queues"] = _queues_table(pages, data)
    if "worker" in pages:
        tables["workers"] = _workers_table(pages["worker"], data.health.workers)
        tables["database"] = _database_table(data.health.tables, data.health.transactions)
    if "streamlog" in pages:
        tables["streams"] = _streams_table(pages["streamlog"], data.streams, data.health.workers)
    return tables


def links_to_marked_tables(tables: Mapping[str, Table]) -> list[dict[str, str]]:
    """
    Return links to the tables that have a row marked in red or amber.

    Most alarms appear only once a problem has lasted for a while. A row is marked at once, so these links warn earlier.
    """
    links = []
    for name, table in tables.items():
        # The rows of the database summary are PostgreSQL tables, and are stored under that name.
        rows = table.get("tables" if name == "database" else "rows") or ()  # An unread table has none.
        if any(_is_marked(row) for row in rows):
            links.append({"url": f"#pgbus-{name}-title", "title": str(TABLE_TITLES[name])})
    return links


def _is_marked(row: Mapping[str, Any]) -> bool:
    if row.get("status") == "parked":  # The row is amber, but parked jobs only show that a limit works as intended.
        return False
    return row.get("kind") in RED_AND_AMBER_KINDS or bool(row.get("attention"))  # Only streams have "attention".


def _table(url: str, rows: list[dict[str, Any]], *, total: int) -> Table:
    """Return a table's context. "most" makes the template say that only so many rows are listed."""
    return {"url": url, "rows": rows, "most": formatting.number(MAX_ROWS) if total > MAX_ROWS else ""}


def _unread_table(url: str) -> Table:
    return {"url": url, "unread": True}


# --- Queues -------------------------------------------------------------------------------------------------


def _queues_table(pages: Pages, data: OverviewData) -> Table:
    """Return a row for each of the most urgent queues, sorted by name. The idle queues share one line."""
    url = pages["queuestate"]
    # The paces are also read to find failing queues, but only a user who may view Insights sees them as columns.
    has_rates = data.paces_by_queue is not None and "runcount" in pages
    if data.health.queues is None or data.health.workers is None:
        return {**_unread_table(url), "has_rates": has_rates, "idle": ""}

    views = queue_views(data.health.queues, data.health.workers, data.paces_by_queue)
    idle_names = sorted(view.stats.name for view in views if _is_idle(view))
    busy_views = sorted((view for view in views if not _is_idle(view)), key=_urgency)
    rows = [_queue_row(pages, view) for view in sorted(busy_views[:MAX_ROWS], key=lambda view: view.stats.name)]
    return {**_table(url, rows, total=len(busy_views)), "has_rates": has_rates, "idle": _idle_line(idle_names)}


def _is_idle(view: QueueView) -> bool:
    """
    Return whether a queue needs no row.

    Being empty is not enough: a queue whose workers keep up is often empty, although it has just run jobs.
    """
    return not (view.has_jobs or view.stats.paused or view.pace.runs or view.is_failing)


def _idle_line(names: Sequence[str]) -> str:
    if not names:
        return ""
    text = ngettext("%(number)s idle queue: %(names)s", "%(number)s idle queues: %(names)s", len(names))
    return text % {
        "number": formatting.number(len(names)),
        "names": formatting.shortened(", ".join(names), MAX_IDLE_NAMES_CHARACTERS),
    }


def _urgency(view: QueueView) -> tuple[bool, float, int, int]:
    """Sort the queues that fail or whose jobs no worker will take first, then those whose jobs have waited longest."""
    is_blocked = view.is_failing or (view.has_jobs and view.status in {"paused", "no_worker"})
    longest_wait = view.stats.oldest_ready or 0.0
    return not is_blocked, -longest_wait, -view.stats.ready.number, -view.stats.parked.number


def _queue_row(pages: Pages, view: QueueView) -> dict[str, Any]:
    queue = view.stats
    jobs_url = pages.get("message")
    parked_jobs_url = pages.get("blockedexecution")
    # "*" marks the queues "." and "..", and needs no quoting.
    actions_url = pages["queuestate"] + quote(to_segment(queue.name), safe="*")
    return {
        "name": formatting.printable(queue.name),
        **state_of(view),
        "ready": formatting.count(queue.ready),
        "ready_url": _filtered(jobs_url, queue=queue.name, state="ready") if queue.ready else "",
        "rate": formatting.decimal(view.pace.succeeded * formatting.MINUTE),
        "left": _time_to_drain(view),
        "oldest": "" if queue.oldest_ready is None else formatting.age(queue.oldest_ready),
        "running": formatting.count(queue.running),
        "running_url": _filtered(jobs_url, queue=queue.name, state="running") if queue.running else "",
        "parked": formatting.count(queue.parked),
        "parked_url": _filtered(parked_jobs_url, queue=queue.name) if queue.parked else "",
        "workers": formatting.number(len(view.workers)),
        "paused": queue.paused,
        "switch_url": f"{actions_url}/{'resume' if queue.paused else 'pause'}/",
        "purge_url": f"{actions_url}/purge/" if queue.ready or queue.delayed else "",
    }


def _filtered(list_url: str | None, **filters: str) -> str:
    """Return the URL of a job list with filters. `list_url` is None if the user may not view that list."""
    return f"{list_url}?{urlencode(filters)}" if list_url else ""


def _time_to_drain(view: QueueView) -> str:
    """Return how long the ready jobs will take at the current rate, with "+" if there are more than were counted."""
    if view.drain_seconds is None:
        return ""
    return formatting.age(view.drain_seconds) + ("+" if view.stats.ready.more else "")


# --- Workers and streams ------------------------------------------------------------------------------------


def _workers_table(url: str, workers: Sequence[WorkerStats] | None) -> Table:
    if workers is None:
        return _unread_table(url)
    worst_first = sorted(workers, key=lambda worker: WORST_FIRST.index(worker.health))
    rows = [worker_row(worker, max_list_characters=MAX_WORKER_LIST_CHARACTERS) for worker in worst_first[:MAX_ROWS]]
    return _table(url, rows, total=len(workers))


def _streams_table(url: str, streams: Sequence[StreamState] | None, workers: Sequence[WorkerStats] | None) -> Table:
    """Return a row for each of the streams whose entries have waited longest, sorted by name."""
    if streams is None or workers is None:
        return _unread_table(url)
    worst_first = sorted(streams, key=lambda stream: stream.longest_wait or 0.0, reverse=True)
    by_name = sorted(worst_first[:MAX_ROWS], key=lambda stream: stream.name)
    return _table(url, [_stream_row(url, stream, workers) for stream in by_name], total=len(streams))


def _stream_row(streams_url: str, stream: StreamState, workers: Sequence[WorkerStats]) -> dict[str, Any]:
    groups_behind = Count(len(stream.behind), more=stream.more_groups)
    return {
        "name": formatting.printable(stream.name),
        "url": f"{streams_url}{stream.id}/change/",
        "behind": formatting.count(groups_behind),
        "groups": stream_labels.group_count(stream),
        **stream_labels.backlog(stream),
        "dead": formatting.count(stream.dead) if stream.dead else "",
        "attention": list(stream_labels.stream_warnings(stream, workers)),
    }


# --- The database -------------------------------------------------------------------------------------------


def _database_table(tables: Sequence[TableStats] | None, transactions: Sequence[OpenTransaction] | None) -> Table:
    """Return the dead rows of the busiest pgbus tables, and the long transactions. Each list is None if it was not read."""
    table_rows = None
    if tables is not None:
        table_rows = [_vacuum_row(table) for table in tables]
    transaction_rows = None
    if transactions is not None:
        transaction_rows = [
            transaction_row(transaction) for transaction in transactions[:MAX_ROWS] if health.is_long(transaction)
        ]
    return {"unread": tables is None and transactions is None, "tables": table_rows, "held": transaction_rows}


def _vacuum_row(table: TableStats) -> dict[str, Any]:
    needs_vacuum = health.has_many_dead_rows(table)
    return {
        "name": formatting.printable(table.name),
        "kind": "waiting" if needs_vacuum else "ready",
        "state": gettext("many dead rows") if needs_vacuum else gettext("healthy"),
        "live": formatting.number(table.live),
        "dead": formatting.number(table.dead),
        "vacuumed": "" if table.vacuumed is None else gettext("%(age)s ago") % {"age": formatting.age(table.vacuumed)},
    }


def transaction_row(transaction: OpenTransaction) -> dict[str, Any]:
    """Return the row, including the SQL statement with which an operator can end the transaction."""
    name = formatting.printable(transaction.name)  # a prepared transaction's gid, or else the backend's process id
    who = gettext("prepared transaction %(name)s") if transaction.prepared else gettext("process %(name)s")
    if transaction.holds_snapshot:
        harm = gettext("prevents vacuum from removing dead rows")
    else:
        harm = gettext("still holds its locks")
    return {
        "who": who % {"name": name},
        "about": formatting.printable(transaction.about),
        "age": formatting.age(transaction.seconds),
        "end": formatting.printable(transaction.ending_sql),
        "holds": harm,
    }
