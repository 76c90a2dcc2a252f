"""`pgbus pause`, `resume` and `purge`: the actions on a whole queue."""

from __future__ import annotations

import getpass
from argparse import ArgumentParser
from typing import Final

from django.core.management.base import CommandError

from django_pgbus.exceptions import InvalidQueue
from django_pgbus.jobs import operations
from django_pgbus.jobs.operations import purge_queue, queue_contents
from django_pgbus.management.cli import console, locks
from django_pgbus.management.cli import options as shared
from django_pgbus.management.cli.base import Document, Options, Subcommand, UsageError
from django_pgbus.management.cli.console import Terminal, reporting_progress
from django_pgbus.queues import stats
from django_pgbus.queues.queue import check_name


def _add_queue(parser: ArgumentParser) -> None:
    parser.add_argument("name", metavar="QUEUE", help="The name of the queue.")


def _queue(options: Options, *, must_exist: bool = True) -> str:
    """Return the queue's name. A misspelt name must fail, or the operator would believe that the real queue changed."""
    try:
        name = check_name(options["name"])
    except InvalidQueue as error:
        raise UsageError(str(error)) from error
    if must_exist and name not in (known := stats.names()) and len(known) < stats.MAX_QUEUES:
        raise CommandError(f"There is no queue {name!r}. `pgbus status` lists the queues.")
    return name


def _operator() -> str:
    try:
        return f"{getpass.getuser()} (command line)"
    except (KeyError, OSError):  # A container may run under a user id that has no name.
        return "command line"


# --- pause and resume ---------------------------------------------------------------------------------


def _declare_pause(parser: ArgumentParser) -> None:
    _add_queue(parser)
    parser.add_argument(
        "--until", metavar="TIME", help="Resume after `30s`, `10m`, `2h` or `1d`, or at an ISO 8601 time."
    )
    parser.add_argument("--force", action="store_true", help="Pause the queue even if it has never been used.")


def _pause(terminal: Terminal, options: Options) -> None:
    until = shared.future(options, "until")
    name = _queue(options, must_exist=not options["force"])
    before = stats.pauses().queues.get(name)
    try:
        operations.pause_queue(name, _operator(), until=until)
    except ValueError as error:
        raise UsageError(f"--{error}") from error  # The message starts with "until".
    after = stats.pauses().queues.get(name)
    if after is None and until is not None:
        raise UsageError(f"--until must be in the future, got {options['until']}. The queue is not paused.")
    document = {"queue": name, "paused": after is not None, "was_paused": before is not None}
    terminal.result({**document, "paused_until": after and after.until}, _render_pause)


def _declare_resume(parser: ArgumentParser) -> None:
    parser.add_argument("name", metavar="QUEUE", nargs="?", help="The name of the queue.")
    parser.add_argument("--key", help="Resume this paused key, or close its circuit breaker.")


def _resume(terminal: Terminal, options: Options) -> None:
    if (options["name"] is None) == (options["key"] is None):
        raise UsageError("Expected either a queue or --key.")
    if options["name"] is None:
        locks.resume_key(terminal, options)
        return
    name = _queue(options)
    was_paused = operations.resume_queue(name, _operator())
    terminal.result({"queue": name, "paused": False, "was_paused": was_paused, "paused_until": None}, _render_pause)


def _render_pause(terminal: Terminal, pause: Document) -> None:
    if pause["paused"]:
        until = console.timestamp(pause["paused_until"]) or "it is resumed"
        terminal.line(f"Queue {pause['queue']} is paused until {until}. Running jobs will finish.")
    else:
        terminal.line(f"Queue {pause['queue']} was {'resumed' if pause['was_paused'] else 'not paused'}.")


# --- purge --------------------------------------------------------------------------------------------


def _declare_purge(parser: ArgumentParser) -> None:
    _add_queue(parser)
    shared.add_confirmation(parser)


def _purge(terminal: Terminal, options: Options) -> None:
    name = _queue(options)
    before = after = queue_contents(name)
    discarded = 0
    if before.purgeable and not options["dry_run"]:
        if not options["yes"]:
            jobs = console.counted(before.purgeable.number, "job", more=before.purgeable.more)
            terminal.confirm(f"Discard {jobs} in queue {name} ({before.ready} ready, {before.delayed} delayed)?")
        with reporting_progress(terminal, before.purgeable) as advance:
            for batch in purge_queue(name, before.seen_at):
                discarded += len(batch.discarded)
                advance(len(batch.found))
        after = queue_contents(name)
    document = {
        "queue": name,
        "dry_run": bool(options["dry_run"]),
        "matched": before.purgeable,
        "discarded": discarded,
        "running": after.running,
        "parked": after.parked,
    }
    terminal.result(document, _render_purge)


def _render_purge(terminal: Terminal, purge: Document) -> None:
    if purge["dry_run"]:
        jobs = console.counted(purge["matched"].number, "job", more=purge["matched"].more)
        terminal.line(f"Would discard {jobs} in queue {purge['queue']}. Nothing was changed.")
    else:
        terminal.line(f"Discarded {console.counted(purge['discarded'], 'job')} in queue {purge['queue']}.")
    if purge["running"] or purge["parked"]:
        terminal.line(
            f"Not purged: {purge['running']} running, {purge['parked']} parked. Use `pgbus cancel` for those."
        )


PAUSE: Final = Subcommand(
    name="pause", help="Stop workers from taking the jobs of a queue.", declare=_declare_pause, run=_pause
)
RESUME: Final = Subcommand(
    name="resume", help="Resume a paused queue or a stopped key.", declare=_declare_resume, run=_resume
)
PURGE: Final = Subcommand(
    name="purge", help="Discard the ready and delayed jobs of a queue.", declare=_declare_purge, run=_purge
)
