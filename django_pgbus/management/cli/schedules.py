"""`pgbus schedules`: the recurring tasks, in the order in which they run next."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Final

from django.core.management.base import CommandError

from django_pgbus.management.cli.base import Document, Options, Subcommand
from django_pgbus.management.cli.console import Terminal
from django_pgbus.management.cli.layout import align_right, duration, may_shorten
from django_pgbus.management.cli.options import add_limit, read_limit, read_text
from django_pgbus.operations.reporting.formatting import timestamp
from django_pgbus.operations.reporting.inputs import suggestion
from django_pgbus.schedules import stats
from django_pgbus.schedules.stats import ScheduleStats
from django_pgbus.storage.jobs import stats as job_stats

DEFAULT_LIMIT: Final = 100
MAX_SCHEDULES_READ: Final = 10_000


def _add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument("name", nargs="?", metavar="NAME", help="Show only this schedule, with its recent runs.")
    parser.add_argument("--search", metavar="TEXT", help="Only schedules whose name contains this text.")
    add_limit(parser, "schedules", DEFAULT_LIMIT)


def _run(terminal: Terminal, options: Options) -> None:
    limit = read_limit(options)
    name = read_text(options, "name").strip()
    if name:
        matches = _schedules_named(name)
    else:
        search_text = read_text(options, "search")
        # The one extra shows whether there are more.
        matches = stats.newest(name=search_text, limit=MAX_SCHEDULES_READ + 1)
    schedules = sorted(matches[:MAX_SCHEDULES_READ], key=_next_to_run_first)[:limit]
    # Recent runs are listed only for a schedule that was asked for by name.
    runs = schedules[0].runs if name else []

    job_ids = [run.job_id for run in runs]
    job_ids += [schedule.last_job_id for schedule in schedules if schedule.last_job_id]
    state_by_job = {job.id: job.state for job in job_stats.jobs(job_ids)} if job_ids else {}

    document = {
        "schedules": [_schedule_document(schedule, state_by_job) for schedule in schedules],
        "more": len(matches) > len(schedules),
    }
    if name:
        document["runs"] = [
            {"job": run.job_id, "at": run.slot, "manual": run.manual, "state": state_by_job.get(run.job_id)}
            for run in runs
        ]
    terminal.result(document, _render)
    if len(matches) > MAX_SCHEDULES_READ:
        terminal.note(f"Only the {MAX_SCHEDULES_READ:,} newest schedules were sorted. Use --search to find others.")


def _schedules_named(name: str) -> list[ScheduleStats]:
    schedules = stats.named(name)
    if not schedules:
        hint = suggestion(name, [schedule.definition.name for schedule in stats.newest(limit=MAX_SCHEDULES_READ)])
        raise CommandError(f"There is no schedule named {name!r}. {hint or '`pgbus schedules` lists them.'}")
    return schedules


def _next_to_run_first(schedule: ScheduleStats) -> tuple[object, ...]:
    """Return a sort key. The schedules without a next run come last."""
    return schedule.next_slot is None, schedule.next_slot, schedule.definition.name


def _schedule_document(schedule: ScheduleStats, state_by_job: dict[int, str]) -> Document:
    timing = schedule.definition.timing
    return {
        "name": schedule.definition.name,
        "task": schedule.definition.target.path,
        "state": schedule.state,
        "cron": timing.cron,
        "every_seconds": None if timing.every is None else timing.every.total_seconds(),
        "timezone": timing.timezone,
        "next_run_at": schedule.next_slot,
        "late_seconds": schedule.late_seconds,
        "last_run_at": schedule.last_slot,
        "last_job": schedule.last_job_id,
        "last_job_state": state_by_job.get(schedule.last_job_id) if schedule.last_job_id else None,
    }


def _render(terminal: Terminal, document: Document) -> None:
    if not document["schedules"]:
        terminal.note("No schedules found.")
        return
    terminal.table([_schedule_row(schedule) for schedule in document["schedules"]])
    if document.get("runs"):
        terminal.line()
        terminal.table([_run_row(run) for run in document["runs"]])
    if document["more"]:
        terminal.note("There are more schedules. Raise --limit, or use --search.")


def _schedule_row(schedule: Document) -> dict[str, object]:
    if schedule["cron"]:
        timing = f"{schedule['cron']} ({schedule['timezone']})"
    else:
        timing = f"every {duration(schedule['every_seconds'])}"
    return {
        may_shorten("name"): schedule["name"],
        "timing": timing,
        "state": schedule["state"],
        "next run": timestamp(schedule["next_run_at"]),
        align_right("late by"): duration(schedule["late_seconds"]) if schedule["late_seconds"] >= 1 else "",
        align_right("last job"): schedule["last_job"],
        "outcome": schedule["last_job_state"],
        may_shorten("task"): "" if schedule["task"] == schedule["name"] else schedule["task"],
    }


def _run_row(run: Document) -> dict[str, object]:
    return {
        "run": timestamp(run["at"]),
        align_right("job"): run["job"],
        "outcome": run["state"] or "no longer stored",
        "note": "manual" if run["manual"] else "",
    }


SCHEDULES: Final = Subcommand(
    name="schedules",
    help="List the schedules, the next to run first, or show the recent runs of one.",
    add_arguments=_add_arguments,
    run=_run,
)
