"""`pgbus status`: the overall health, the job counts of each queue, and the consumer groups that are behind."""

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
from django_pgbus.insights.stats import or_empty, paces
from django_pgbus.management.cli import console
from django_pgbus.management.cli import options as shared
from django_pgbus.management.cli.base import Document, Options, Subcommand, UsageError
from django_pgbus.management.cli.console import Terminal
from django_pgbus.postgres.retrying import CONNECTION_ERRORS
from django_pgbus.queues import stats as queue_stats
from django_pgbus.queues.stats import Count
from django_pgbus.reporting import inputs
from django_pgbus.reporting.formatting import timestamp
from django_pgbus.reporting.health import health_report
from django_pgbus.reporting.notes import long_job_notes, retry_notes
from django_pgbus.reporting.queues import QueueView, queue_views
from django_pgbus.reporting.streams import is_followed, status_of
from django_pgbus.streams import stats as stream_stats
from django_pgbus.streams.stats import GroupState, StreamState
from django_pgbus.worker.stats import Health, WorkerStats

WATCH_SECONDS: Final = 2
MAX_WATCH_SECONDS: Final = 3600


def _declare(parser: ArgumentParser) -> None:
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
    watch = options["watch"]
    dead_within = shared.parsed(options, "ignore_dead_older_than", inputs.parse_duration)
    if watch is None or watch is False:
        terminal.result(status := _read(dead_within), _render)
        if options["check"] and status["reasons"]:
            raise CommandError(f"{status['health']}: {status['reasons'][0]}")
        return
    if options["check"]:
        raise UsageError("Expected --check or --watch, got both.")
    seconds = WATCH_SECONDS if watch is True else shared.integer(watch, "--watch", 1, MAX_WATCH_SECONDS)
    document: Document | None = _read(dead_within)  # If the first read fails, the settings are probably wrong.
    with suppress(KeyboardInterrupt):  # Ctrl-C is the normal way to stop watching.
        while True:
            if document is not None:
                terminal.clear()
                terminal.result(document, _render)
            time.sleep(seconds)
            document = _read_or_report(terminal, dead_within)


def _read_or_report(terminal: Terminal, dead_within: timedelta | None) -> Document | None:
    """Return the status, or None during an outage. An operator keeps watching through a restart or a failover."""
    try:
        return _read(dead_within)
    except CONNECTION_ERRORS as error:
        terminal.note(f"Cannot read the status ({' '.join(str(error).split())}); retrying.")
        connections[database()].close()
        return None


def _read(dead_within: timedelta | None) -> Document:
    now = queue_stats.pauses().now  # Unlike the health report, this raises an error if the tables are missing.
    report = health_report(dead_within)
    workers = report.workers or ()
    totals = report.totals
    return {
        "now": now,
        "health": report.status.value,
        "reasons": list(report.reasons),
        "notes": [
            *(long_job_notes() if totals and totals.running else ()),
            *(retry_notes() if report.parked else ()),
            *report.notes,
        ],
        "workers": sum(worker.takes_jobs for worker in workers),
        "unresponsive_workers": sum(worker.health is Health.SILENT for worker in workers),
        "ready": totals and totals.ready,
        "running": totals and totals.running,
        "delayed": totals and totals.delayed,
        "parked": report.parked,
        "dead": totals and totals.dead,
        "queues": [_queue(view) for view in queue_views(report.queues or (), workers, or_empty(paces))],
        "relays": [{"name": relay.name, "lag": relay.lag} for relay in report.relays or ()],
        "inboxes": [
            {"name": inbox.name, "health": inbox.health.value, "pending": inbox.pending}
            for inbox in report.inboxes or ()
        ],
        **(or_empty(lambda: _groups_behind(workers)) or {"groups": None, "more_groups": False}),
    }


def _groups_behind(workers: Sequence[WorkerStats]) -> Document:
    found = stream_stats.with_work(stream_stats.MAX_STREAMS + 1)
    streams = found[: stream_stats.MAX_STREAMS]
    retrying = stream_stats.retrying_by_group(group.id for stream in streams for group in stream.behind)
    return {
        "groups": [_group(stream, group, retrying[group.id], workers) for stream in streams for group in stream.behind],
        "more_groups": len(found) > len(streams) or any(stream.more_groups for stream in streams),
    }


def _group(stream: StreamState, group: GroupState, retrying: Count, workers: Sequence[WorkerStats]) -> Document:
    return {
        "name": f"{stream.name}/{group.name}",
        "unhandled": group.unhandled,
        "retrying": retrying,
        "dead": group.dead,
        "lag": group.lag,
        "lag_seconds": group.lag_seconds,
        "state": status_of(group, followed=is_followed(stream, group, workers)).name.lower(),
    }


def _queue(view: QueueView) -> Document:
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
        "paused_by": queue.paused_by or None if queue.paused else None,
        "paused_until": queue.paused_until,
    }


def _render(terminal: Terminal, status: Document) -> None:
    terminal.line(f"{status['health']} at {timestamp(status['now'])}")
    for reason in status["reasons"]:
        terminal.line(f"  {reason}")
    for note in status["notes"]:
        terminal.line(f"Note: {note}")
    states = ("ready", "running", "delayed", "parked", "dead")
    terminal.line(
        "Jobs: " + ", ".join(f"{status[state].cut_off()} {state}" for state in states if status[state] is not None)
    )
    terminal.line(f"Workers: {status['workers']} taking jobs, {status['unresponsive_workers']} unresponsive")
    if relays := status["relays"]:
        terminal.line("Relays: " + ", ".join(f"{relay['name']} ({relay['lag']} unsent)" for relay in relays))
    if inboxes := status["inboxes"]:
        terminal.line("Inboxes: " + ", ".join(map(_inbox_summary, inboxes)))
    if status["queues"]:
        terminal.line()
        terminal.table(
            (
                "queue",
                ">ready",
                ">running",
                ">delayed",
                ">parked",
                ">dead",
                ">longest wait",
                ">per minute",
                ">empty in",
                ">workers",
                "note",
            ),
            (
                (
                    *(queue[field] for field in ("name", "ready", "running", "delayed", "parked", "dead")),
                    console.duration(queue["oldest_ready_seconds"]),
                    f"{queue['finished_per_second'] * 60:,.0f}",
                    console.duration(queue["drain_seconds"])
                    + ("+" if queue["drain_seconds"] and queue["ready"].more else ""),
                    queue["workers"],
                    _note(queue),
                )
                for queue in status["queues"]
            ),
        )
    _render_groups(terminal, status)


def _render_groups(terminal: Terminal, status: Document) -> None:
    if status["groups"] is None:
        terminal.line("The consumer groups could not be read. Check the role's privileges on the streams' tables.")
    elif status["groups"]:
        terminal.line()
        terminal.table(
            ("consumer group", ">unhandled", ">retrying", ">dead", ">longest wait", "state"),
            map(_group_row, status["groups"]),
        )
    if status["more_groups"]:
        terminal.line("More consumer groups may be behind. See the Streams page of the admin.")


def _group_row(group: Document) -> tuple[object, ...]:
    unhandled = group["unhandled"]
    return (
        group["name"],
        # Once counting has stopped, only the lag shows how large a backlog is, and whether it shrinks.
        f"{unhandled} (lag {group['lag']:,})" if unhandled.more else unhandled,
        group["retrying"],
        group["dead"],
        console.duration(group["lag_seconds"]),
        group["state"].replace("_", " "),
    )


def _inbox_summary(inbox: Document) -> str:
    pending = "" if inbox["pending"] is None else f", {inbox['pending']} at the broker"
    return f"{inbox['name']} ({inbox['health'].replace('_', ' ')}{pending})"


def _note(queue: Document) -> str:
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
    declare=_declare,
    run=_run,
)
