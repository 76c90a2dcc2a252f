"""`pgbus schedules`: the recurring tasks, in the order in which they run next."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Final

from django.core.management.base import CommandError

from django_pgbus.jobs import stats as job_stats
from django_pgbus.management.cli import console
from django_pgbus.management.cli import options as shared
from django_pgbus.management.cli.base import Document, Options, Subcommand
from django_pgbus.management.cli.console import Terminal
from django_pgbus.reporting.formatting import timestamp
from django_pgbus.reporting.inputs import suggestion
from django_pgbus.schedules import stats
from django_pgbus.schedules.stats import ScheduleStats

MAX_SORTED: Final = 10_000  # the most schedules that are read and sorted


def _declare(parser: ArgumentParser) -> None:
    parser.add_argument("name", nargs="?", metavar="NAME", help="Show only this schedule, with its recent runs.")
    parser.add_argument("--search", metavar="TEXT", help="Only schedules whose name contains this text.")
    shared.add_limit(parser, "schedules", 100)


def _run(terminal: Terminal, options: Options) -> None:
    limit, name = shared.limit(options), shared.string(options, "name").strip()
    found = stats.named(name) if name else stats.newest(name=shared.string(options, "search"), limit=MAX_SORTED + 1)
    if name and not found:
        hint = suggestion(name, [schedule.definition.name for schedule in stats.newest(limit=MAX_SORTED)])
        raise CommandError(f"There is no schedule named {name!r}. {hint or '`pgbus schedules` lists them.'}")
    ordered = sorted(
        found[:MAX_SORTED],
        key=lambda schedule: (schedule.next_slot is None, schedule.next_slot, schedule.definition.name),
    )
    shown = ordered[:limit]
    runs = shown[0].runs if name else []
    ids = [*(run.job_id for run in runs), *(schedule.last_job_id for schedule in shown if schedule.last_job_id)]
    states = {job.id: job.state for job in job_stats.jobs(ids)} if ids else {}
    document = {"schedules": [_schedule(schedule, states) for schedule in shown], "more": len(found) > len(shown)}
    if name:
        document["runs"] = [{"job": id, "at": at, "manual": manual, "state": states.get(id)} for id, at, manual in runs]
    terminal.result(document, _render)
    if len(found) > MAX_SORTED:
        terminal.note(f"Only the {MAX_SORTED:,} newest schedules were sorted. Use --search to find others.")


def _schedule(stored: ScheduleStats, states: dict[int, str]) -> Document:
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
        "last_job_state": states.get(stored.last_job_id or 0),
    }


def _render(terminal: Terminal, document: Document) -> None:
    if not document["schedules"]:
        terminal.note("No schedules found.")
        return
    terminal.table(
        ("~name", "timing", "state", "next run", ">late by", ">last job", "outcome", "~task"),
        (
            (
                schedule["name"],
                f"{schedule['cron']} ({schedule['timezone']})"
                if schedule["cron"]
                else f"every {console.duration(schedule['every_seconds'])}",
                schedule["state"],
                timestamp(schedule["next_run_at"]),
                console.duration(schedule["late_seconds"]) if schedule["late_seconds"] >= 1 else "",
                schedule["last_job"],
                schedule["last_job_state"],
                "" if schedule["task"] == schedule["name"] else schedule["task"],
            )
            for schedule in document["schedules"]
        ),
    )
    if runs := document.get("runs"):
        terminal.line()
        terminal.table(
            ("run", ">job", "outcome", "note"),
            (
                (
                    timestamp(run["at"]),
                    run["job"],
                    run["state"] or "no longer stored",
                    "manual" if run["manual"] else "",
                )
                for run in runs
            ),
        )
    if document["more"]:
        terminal.note("There are more schedules. Raise --limit, or use --search.")


SCHEDULES: Final = Subcommand(
    name="schedules",
    help="List the schedules, the next to run first, or show the recent runs of one.",
    declare=_declare,
    run=_run,
)
