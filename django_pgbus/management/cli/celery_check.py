"""`pgbus celery-check`: what would differ if the project's Celery broker were pgbus."""

from __future__ import annotations

import sys
from argparse import ArgumentParser
from contextlib import redirect_stdout
from importlib.util import find_spec
from typing import Final

from django.core.management.base import CommandError
from django.utils.module_loading import import_string

from django_pgbus.management.cli.base import Document, Options, Subcommand, UsageError
from django_pgbus.management.cli.console import Terminal
from django_pgbus.management.cli.layout import align_right
from django_pgbus.utils.reprs import first_few

# This is imported only when the command runs, because it imports Celery. The usual lookup through `features.py` would
# not find it, since the project may not have added pgbus's Celery app to INSTALLED_APPS yet.
REPORT_FUNCTION: Final = "django_pgbus.contrib.celery.readiness.report"
MAX_NAMES_PER_FINDING: Final = 20


def _add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument(
        "-A",
        "--app",
        metavar="PATH",
        help="The workers' app, as for `celery -A`. Defaults to PGBUS['CELERY_APP'], or the app that the project has.",
    )


def _run(terminal: Terminal, options: Options) -> None:
    if find_spec("celery") is None:
        raise UsageError("Celery is not installed. Run this command where your Celery workers run.")
    try:
        make_report = import_string(REPORT_FUNCTION)
        with redirect_stdout(sys.stderr):  # The project's modules may print as they are imported.
            document = make_report(options["app"])
    except (ImportError, LookupError) as error:
        raise UsageError(str(error)) from error
    terminal.result(document, _render)
    if not document["ready"]:
        blocking_ids = sorted({finding["id"] for finding in document["findings"] if finding["blocks"]})
        raise CommandError(f"Because of {', '.join(blocking_ids)}, the project is not ready.")


def _render(terminal: Terminal, document: Document) -> None:
    terminal.table(
        [
            {"app": app["path"], "broker": app["transport"], align_right("tasks"): len(app["tasks"])}
            for app in document["apps"]
        ]
    )
    findings = document["findings"]
    _render_findings(terminal, "To change before the switch", [finding for finding in findings if finding["blocks"]])
    _render_findings(terminal, "To know", [finding for finding in findings if not finding["blocks"]])
    if document["steps"]:
        terminal.line()
        terminal.line("To switch:")
        terminal.block("\n".join(document["steps"]))
    terminal.line()
    terminal.line("ready" if document["ready"] else "not ready")


def _render_findings(terminal: Terminal, title: str, findings: list[Document]) -> None:
    if not findings:
        return
    terminal.line()
    terminal.line(f"{title}:")
    for finding in findings:
        terminal.line()
        terminal.block(f"{finding['id']}: {finding['message']}")
        if finding["names"]:
            terminal.block(f"  Concerns: {first_few(finding['names'], MAX_NAMES_PER_FINDING)}")
        terminal.block(f"  Hint: {finding['hint']}")


CELERY_CHECK: Final = Subcommand(
    name="celery-check",
    help="Report what would differ if Celery's broker were pgbus. Changes nothing. Exits with 1 if not ready.",
    add_arguments=_add_arguments,
    run=_run,
    uses_database=False,
)
