"""
`pgbus status`: the overall health, the job counts of each queue, and the consumer groups that are behind.

A `Count` stops at a limit. Its `more` is then true, and its `number` is a lower bound.
"""

from __future__ import annotations

import time
from argparse import ArgumentParser
from collections.abc import Sequence
from contextlib import suppress
from datetime import timedelta
from typing import Final

from django.core.management.base import CommandError
from django.db import connections

from django_pgbus.conf import database
from django_pgbus.insights.stats import empty_if_unreadable, paces
from django_pgbus.management.cli.base import Document, Options, Subcommand, UsageError
from django_pgbus.management.cli.console import Terminal
from django_pgbus.management.cli.layout import align_right, duration
from django_pgbus.management.cli.options import parse_integer, read_parsed
from django_pgbus.operations.reporting.formatting import timestamp
from django_pgbus.operations.reporting.health import health_report
from django_pgbus.operations.reporting.notes import concurrency_notes, long_job_notes, workflow_wait_notes
from django_pgbus.operations.reporting.queues import QueueView, queue_views
from django_pgbus.operations.reporting.streams import is_followed, status_of
from django_pgbus.storage.postgres.retrying import CONNECTION_ERRORS
from django_pgbus.storage.queues import stats as queue_stats
from django_pgbus.storage.queues.stats import Count
from django_pgbus.streams import stats as stream_stats
from django_pgbus.streams.stats import GroupState, StreamState
from django_pgbus.utils.durations import parse_duration
from django_pgbus.worker.stats import Health, WorkerStats

WATCH_SECONDS: Final = 2
MAX_WATCH_SECONDS: Final = 3600


def _add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--watch",
        nargs="?",
        const=WATCH_SECONDS,
        metavar="SECONDS",
        help=f"Refresh until Ctrl-C, every {WATCH_SECONDS} seconds unless a number is given.",
    )
    parser.add_argument("--check", action="store_true", help="Exit with status 1 if anything needs attention.")
    parser.add_argument(
        "--ignore-dead-older-than",
        metavar="AGE",
        help="Do not report dead letters that failed more than `30m`, `24h` or `7d` ago as a problem.",
    )


def _run(terminal: Terminal, options: Options) -> None:
    # None without --watch, and otherwise its seconds. `call_command()` may also pass True or False.
    watch = options["watch"]
    ignore_dead_older_than = read_parsed(options, "ignore_dead_older_than", parse_duration)
    if watch is None or watch is False:
        status = _read_status(ignore_dead_older_than)
        terminal.result(status, _render)
        if options["check"] and status["reasons"]:
            raise CommandError(f"{status['health']}: {status['reasons'][0]}")
        return

    if options["check"]:
        raise UsageError("Expected --check or --watch, got both.")
    seconds = WATCH_SECONDS if watch is True else parse_integer(watch, "--watch", 1, MAX_WATCH_SECONDS)
    _watch(terminal, seconds, ignore_dead_older_than)


def _watch(terminal: Terminal, seconds: int, ignore_dead_older_than: timedelta | None) -> None:
    # Let an error of the first read end the command, because the settings are then probably wrong.
    status: Document | None = _read_status(ignore_dead_older_than)
    with suppress(KeyboardInterrupt):  # Ctrl-C is the normal way to stop watching.
        while True:
            if status is not None:
                terminal.clear()
                terminal.result(status, _render)
            time.sleep(seconds)
            status = _read_status_or_report_outage(terminal, ignore_dead_older_than)


def _read_status_or_report_outage(terminal: Terminal, ignore_dead_older_than: timedelta | None) -> Document | None:
    """Return the status, or None during an outage. An operator keeps watching through a restart or a failover."""
    try:
        return _read_status(ignore_dead_older_than)
    except CONNECTION_ERRORS as error:
        reason_on_one_line = " ".join(str(error).split())
        terminal.note(f"Cannot read the status ({reason_on_one_line}); retrying.")
        connections[database()].close()  # The next read opens a new connection.
        return None


def _read_status(ignore_dead_older_than: timedelta | None) -> Document:
    now = queue_stats.pauses().now  # Unlike the health report, this raises an error if the tables are missing.
    report = health_report(ignore_dead_older_than)  # A part that could not be read is None.
    workers = report.workers or ()
    totals = report.totals

    notes = []
    if totals and totals.running:
        notes += long_job_notes()
    if report.parked:
        notes += concurrency_notes()
        notes += workflow_wait_notes()
    notes += report.notes

    # If the database refuses one of these reads, as for a missing privilege, the rest of the status is still shown.
    queues = [_queue_document(view) for view in queue_views(report.queues or (), workers, empty_if_unreadable(paces))]
    group_fields = empty_if_unreadable(lambda: _fields_of_groups_behind(workers)) or {
        "groups": None,
        "more_groups": False,
    }
    return {
        "now": now,
        "health": report.status.value,
        "reasons": list(report.reasons),
        "notes": notes,
        "workers": sum(worker.takes_jobs for worker in workers),
        "unresponsive_workers": sum(worker.health is Health.SILENT for worker in workers),
        "ready": totals.ready if totals else None,
        "running": totals.running if totals else None,
        "delayed": totals.delayed if totals else None,
        "parked": report.parked,
        "dead": totals.dead if totals else None,
        "queues": queues,
        "relays": [{"name": relay.name, "lag": relay.lag} for relay in report.relays or ()],
        "inboxes": [
            {"name": inbox.name, "health": inbox.health.value, "pending": inbox.pending}
            for inbox in report.inboxes or ()
        ],
        **group_fields,
    }


def _fields_of_groups_behind(workers: Sequence[WorkerStats]) -> Document:
    """Return the JSON fields "groups" and "more_groups", which is true if some streams or groups were not read."""
    streams = stream_stats.with_work(stream_stats.MAX_STREAMS + 1)  # The one extra shows whether there are more.
    has_more_streams = len(streams) > stream_stats.MAX_STREAMS
    streams = streams[: stream_stats.MAX_STREAMS]
    retrying_counts = stream_stats.retrying_by_group(group.id for stream in streams for group in stream.behind)

    groups = []
    for stream in streams:
        groups += [_group_document(stream, group, retrying_counts[group.id], workers) for group in stream.behind]
    return {"groups": groups, "more_groups": has_more_streams or any(stream.more_groups for stream in streams)}


def _group_document(
    stream: StreamState, group: GroupState, retrying: Count, workers: Sequence[WorkerStats]
) -> Document:
    return {
        "name": f"{stream.name}/{group.name}",
        "unhandled": group.unhandled,
        "retrying": retrying,
        "dead": group.all_dead,
        "lag": group.lag,
        "lag_seconds": group.lag_seconds,
        "state": status_of(group, followed=is_followed(stream, group, workers)).name.lower(),
    }


def _queue_document(view: QueueView) -> Document:
    queue = view.stats
    return {
        "name": queue.name,
        "ready": queue.ready,
        "running": queue.running,
        "delayed": queue.delayed,
        "parked": queue.parked,
        "dead": queue.dead,
        "oldest_ready_seconds": queue.oldest_ready,
        "finished_per_second": view.pace.succeeded,
        "drain_seconds": view.drain_seconds,
        "workers": len(view.workers),
        "state": view.status,
        "failing": view.is_failing,
        "paused": queue.paused,
        "paused_by": queue.paused_by if queue.paused and queue.paused_by else None,
        "paused_until": queue.paused_until,
    }


def _render(terminal: Terminal, status: Document) -> None:
    terminal.line(f"{status['health']} at {timestamp(status['now'])}")
    for reason in status["reasons"]:
        terminal.line(f"  {reason}")
    for note in status["notes"]:
        terminal.line(f"Note: {note}")

    # Large counts are cut off, so that they read the same as in the admin. A count that could not be read is None.
    states = ("ready", "running", "delayed", "parked", "dead")
    job_counts = [f"{status[state].cut_off()} {state}" for state in states if status[state] is not None]
    terminal.line("Jobs: " + ", ".join(job_counts))
    terminal.line(f"Workers: {status['workers']} taking jobs, {status['unresponsive_workers']} unresponsive")
    if status["relays"]:
        terminal.line("Relays: " + ", ".join(f"{relay['name']} ({relay['lag']} unsent)" for relay in status["relays"]))
    if status["inboxes"]:
        terminal.line("Inboxes: " + ", ".join(map(_inbox_summary, status["inboxes"])))
    if status["queues"]:
        terminal.line()
        terminal.table([_queue_row(queue) for queue in status["queues"]])
    _render_groups(terminal, status)


def _render_groups(terminal: Terminal, status: Document) -> None:
    if status["groups"] is None:
        terminal.line("The consumer groups could not be read. Check the role's privileges on the streams' tables.")
    elif status["groups"]:
        terminal.line()
        terminal.table([_group_row(group) for group in status["groups"]])
    if status["more_groups"]:
        terminal.line("More consumer groups may be behind. See the Streams page of the admin.")


def _queue_row(queue: Document) -> dict[str, object]:
    empty_in = duration(queue["drain_seconds"])
    if queue["drain_seconds"] and queue["ready"].more:  # Counting stopped early, so the estimate is a lower bound.
        empty_in += "+"
    return {
        "queue": queue["name"],
        align_right("ready"): queue["ready"],
        align_right("running"): queue["running"],
        align_right("delayed"): queue["delayed"],
        align_right("parked"): queue["parked"],
        align_right("dead"): queue["dead"],
        align_right("longest wait"): duration(queue["oldest_ready_seconds"]),
        align_right("per minute"): f"{queue['finished_per_second'] * 60:,.0f}",
        align_right("empty in"): empty_in,
        align_right("workers"): queue["workers"],
        "note": _queue_note(queue),
    }


def _group_row(group: Document) -> dict[str, object]:
    unhandled = group["unhandled"]
    return {
        "consumer group": group["name"],
        # Once counting has stopped, only the lag shows how large a backlog is, and whether it shrinks.
        align_right("unhandled"): f"{unhandled} (lag {group['lag']:,})" if unhandled.more else unhandled,
        align_right("retrying"): group["retrying"],
        align_right("dead"): group["dead"],
        align_right("longest wait"): duration(group["lag_seconds"]),
        "state": group["state"].replace("_", " "),
    }


def _inbox_summary(inbox: Document) -> str:
    pending = "" if inbox["pending"] is None else f", {inbox['pending']} at the broker"
    return f"{inbox['name']} ({inbox['health'].replace('_', ' ')}{pending})"


def _queue_note(queue: Document) -> str:
    if queue["paused"]:
        by = f" by {queue['paused_by']}" if queue["paused_by"] else ""
        until = f" until {timestamp(queue['paused_until'])}" if queue["paused_until"] else ""
        return f"paused{by}{until}"
    if queue["failing"]:
        return "failing"
    return "no worker" if queue["state"] == "no_worker" else ""


STATUS: Final = Subcommand(
    name="status",
    help="Show the overall health, the job counts of each queue, and the consumer groups that are behind.",
    add_arguments=_add_arguments,
    run=_run,
)
