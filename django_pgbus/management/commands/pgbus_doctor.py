"""The `pgbus_doctor` command, which reports problems that could keep jobs from running."""

from __future__ import annotations

import json
from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser

import django_pgbus
from django_pgbus.operations.doctor.checklist import examine
from django_pgbus.operations.doctor.streams import CannotRepair, repair_cursor
from django_pgbus.runtime.plugins.findings import Finding, Grade, as_document, worst
from django_pgbus.worker.django_setup import use_database


class Command(BaseCommand):
    """Print each problem with its remedy, or restart a consumer group that halted after its stream was restored or reset."""

    help = (
        "Checks the settings, database, workers and queues, and reports problems and how to fix them. Exits with "
        "code 1 if a check fails."
    )
    requires_system_checks = ()  # The doctor runs the system checks itself and reports their messages.

    def add_arguments(self, parser: CommandParser) -> None:
        """Add the options for both uses: running the checks, and repairing a cursor."""
        parser.add_argument(
            "--database", help="The database alias to check. Defaults to the alias that pgbus is configured to use."
        )
        parser.add_argument(
            "--json",
            action="store_true",
            help="Print the findings as one JSON document after all checks have run.",
        )
        parser.add_argument(
            "--repair-cursor",
            metavar="STREAM/GROUP",
            help=(
                "Instead of running the checks, repair a consumer group that is halted because its cursor does not "
                "match the stream. Stop the group's workers first. The cursor's position does not change."
            ),
        )
        parser.add_argument(
            "--force",
            action="store_true",
            help=(
                "With --repair-cursor, repair even if workers still appear to run the group. Use only if they have "
                "exited."
            ),
        )

    def handle(self, *args: Any, **options: Any) -> None:
        """Run the command. A warning leaves the exit code at 0, so only a failed check stops a deploy script."""
        if options["database"]:
            try:
                use_database(options["database"])
            except ValueError as error:
                raise CommandError(str(error)) from error
        if options["repair_cursor"]:
            self._repair(options["repair_cursor"], force=options["force"])
        elif options["force"]:
            raise CommandError("--force can only be used with --repair-cursor.")
        else:
            self._examine(as_json=options["json"])

    def _repair(self, group_name: str, *, force: bool) -> None:
        try:
            self.stdout.write(repair_cursor(group_name, force=force))
        except CannotRepair as error:
            raise CommandError(str(error)) from error

    def _examine(self, *, as_json: bool) -> None:
        """Print each finding as soon as it is made, or all at the end as JSON."""
        findings = []
        for finding in examine():
            findings.append(finding)
            if not as_json:
                self._write(finding)
        if as_json:
            self.stdout.write(json.dumps(as_document(findings, version=django_pgbus.__version__), indent=2))
        if worst(findings) is Grade.FAIL:
            raise SystemExit(1)

    def _write(self, finding: Finding) -> None:
        styles = {Grade.OK: self.style.SUCCESS, Grade.WARN: self.style.WARNING, Grade.FAIL: self.style.ERROR}
        coloured_grade = styles[finding.grade](f"{finding.grade:<4}")
        self.stdout.write(f"{coloured_grade}  {finding.subject}: {finding.text}")
        if finding.remedy and finding.grade is not Grade.OK:
            self.stdout.write(f"      {finding.remedy}")
