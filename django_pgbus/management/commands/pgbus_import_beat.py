"""Import the periodic tasks of Celery beat as schedules."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db import DEFAULT_DB_ALIAS

from django_pgbus.exceptions import InvalidSchedule
from django_pgbus.schedules.beat import plan
from django_pgbus.schedules.beat.celery_settings import CelerySettings
from django_pgbus.schedules.beat.entries import BeatEntry, SourceError
from django_pgbus.schedules.beat.sources import read_config, read_tables
from django_pgbus.schedules.timing import parse_timing


class Command(BaseCommand):
    """Print one line per periodic task, and with --apply store the schedules."""

    help = (
        "Imports the periodic tasks of Celery beat as schedules, from the tables of django-celery-beat or from a "
        "beat_schedule dict. It lists what it cannot translate, and changes nothing without --apply."
    )

    def add_arguments(self, parser: CommandParser) -> None:
        """Add the options. Without --apply or --print-code, the command is a dry run."""
        source = parser.add_mutually_exclusive_group()
        source.add_argument(
            "--database", help="Alias of the database that has the tables of django-celery-beat. Default: `default`."
        )
        source.add_argument(
            "--from",
            dest="path",
            help="Read a dict instead of the tables: `settings` for CELERY_BEAT_SCHEDULE, or a dotted path such as "
            "`proj.celery.app.conf.beat_schedule`.",
        )
        parser.add_argument(
            "--map",
            action="append",
            default=[],
            metavar="OLD=NEW",
            help="Use the task at the path NEW for the Celery task named OLD. Can be repeated.",
        )
        parser.add_argument(
            "--timezone", help="Time zone of the crontabs that have none of their own. Default: the one Celery uses."
        )
        mode = parser.add_mutually_exclusive_group()
        mode.add_argument("--apply", action="store_true", help="Create and update the schedules, in one transaction.")
        mode.add_argument("--print-code", action="store_true", help="Print @recurring lines instead of the report.")

    def handle(self, *args: Any, **options: Any) -> None:
        """Run the import. An unreadable source or an unknown time zone ends it with a message instead of a traceback."""
        task_paths = _parse_map(options["map"])
        try:
            lines = _import(options, task_paths)
        except (SourceError, InvalidSchedule, ImproperlyConfigured) as error:
            raise CommandError(str(error)) from error
        self.stdout.write("\n".join(lines))


def _import(options: dict[str, Any], task_paths: dict[str, str]) -> Iterator[str]:
    """Return the lines to print. Each step of the plan says what becomes of one periodic task."""
    entries, notes = _read(options["path"], options["database"], options["timezone"])
    unused_names = sorted(task_paths.keys() - {entry.task for entry in entries})
    if unused_names:
        raise CommandError(f"--map names {unused_names[0]!r}, but no periodic task has this task name.")

    steps = plan.translate(entries, task_paths, for_code=options["print_code"])
    if options["print_code"]:
        return plan.as_code(steps, notes)

    steps = plan.compare(steps)  # with the schedules that are already stored
    if options["apply"]:
        plan.apply(steps)
    return plan.describe(steps, notes, applied=options["apply"])


def _read(path: str | None, alias: str | None, timezone: str | None) -> tuple[list[BeatEntry], list[str]]:
    """Return the periodic tasks, and the notes about settings that concern them all."""
    if timezone is not None:
        # Validate the time zone here, so that an unknown one is reported once and not for every periodic task.
        parse_timing("@daily", timezone=timezone)
    if path is not None:
        entries, celery_settings = read_config(path, timezone)
    else:
        celery_settings = CelerySettings(given_timezone=timezone)
        entries = read_tables(alias or DEFAULT_DB_ALIAS, celery_settings.timezone())
    for entry in entries:
        celery_settings.apply(entry)
    return entries, list(celery_settings.notes(from_tables=path is None))


def _parse_map(pairs: list[str]) -> dict[str, str]:
    """Return the task's path for each Celery task name, given the OLD=NEW values of --map."""
    task_paths = {}
    for pair in pairs:
        old, _, new = pair.rpartition("=")
        if not old or not new:
            raise CommandError(f"Expected --map OLD=NEW, got {pair!r}.")
        task_paths[old] = new
    return task_paths
