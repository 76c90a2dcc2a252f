"""`pgbus schedules`: the recurring tasks, in the order in which they run next."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Final

from django_pgbus.management.cli import console
from django_pgbus.management.cli import options as shared
from django_pgbus.management.cli.base import Document, Options, Subcommand
from django_pgbus.management.cli.console import Terminal
from django_pgbus.schedules import stats
from django_pgbus.schedules.stats import ScheduleStats

MAX_SORTED: Final = 10_000  # the most schedules that are read and sorted


def _declare(parser: ArgumentParser) -> None:
    parser.add_argument("--search", metavar="TEXT", help="Only schedules whose name contains this text.")
    shared.add_limit(parser, "schedules", 100)


def _run(terminal: Terminal, options: Options) -> None:
    limit = shared.limit(options)
    found = stats.newest(name=shared.string(options, "search"), limit=MAX_SORTED + 1)
    ordered = sorted(found[:MAX_SORTED], key=lambda one: (one.next_slot is None, one.next_slot, one.definition.name))
    shown = ordered[:limit]
    terminal.result({"schedules": [_schedule(one) for one in shown], "more": len(found) > len(shown)}, _render)
    if len(found) > MAX_SORTED:
        terminal.note(f"Only the {MAX_SORTED:,} newest schedules were sorted. Use --search to find others.")


def _schedule(stored: ScheduleStats) -> Document:
    target, timing = stored.definition.target, stored.definition.timing
    return {
        "name": stored.definition.name,
        "task": target.path,
        "state": stored.state,
        "cron": timing.cron,
        "every_seconds": None if timing.every is None else timing.every.total_seconds(),
        "timezone": timing.timezone,
        "next_run_at": stored.next_slot,
        "late_seconds": stored.late_seconds,
        "last_run_at": stored.last_slot,
        "last_job": stored.last_job_id,
    }


def _render(terminal: Terminal, document: Document) -> None:
    if not document["schedules"]:
        terminal.note("No schedules found.")
        return
    terminal.table(
        ("~name", "timing", "state", "next run", ">late by", ">last job", "~task"),
        (
            (
                one["name"],
                f"{one['cron']} ({one['timezone']})"
                if one["cron"]
                else f"every {console.duration(one['every_seconds'])}",
                one["state"],
                console.timestamp(one["next_run_at"]),
                console.duration(one["late_seconds"]) if one["late_seconds"] >= 1 else "",
                one["last_job"],
                "" if one["task"] == one["name"] else one["task"],
            )
            for one in document["schedules"]
        ),
    )
    if document["more"]:
        terminal.note("There are more schedules. Raise --limit, or use --search.")


SCHEDULES: Final = Subcommand(
    name="schedules", help="List the schedules, the next to run first.", declare=_declare, run=_run
)
