"""The `import_orders` command: enqueue one job per row of an order file."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser

from shop.cells import DATE_ORDERS
from shop.importing import Imported, import_file
from shop.rows import COLUMNS
from shop.spreadsheet import UnreadableFileError


class Command(BaseCommand):
    """`manage.py import_orders FILE`."""

    help = f"Enqueues one job per row of a CSV file, in one transaction. Required columns: {', '.join(COLUMNS)}."
    requires_migrations_checks = True

    def add_arguments(self, parser: CommandParser) -> None:
        """Declare the arguments."""
        parser.add_argument("file", type=Path, metavar="FILE")
        parser.add_argument("--date-order", choices=DATE_ORDERS, default="", help="How to read dates like 01/02/2024.")
        parser.add_argument("--chunk", type=positive, default=500, help="Rows to enqueue per call (default: 500).")

    def handle(self, *, file: Path, date_order: str, chunk: int, **options: Any) -> None:
        """Import the file and print the rows that were escaped."""
        on_chunk = self._print_counts if options["verbosity"] > 1 else None
        try:
            imported = import_file(file, date_order=date_order, chunk=chunk, on_chunk=on_chunk)
        except (OSError, UnreadableFileError) as error:
            raise CommandError(str(error)) from error
        for line in imported.escaped:
            self.stdout.write(f"line {line}: characters that PostgreSQL cannot store were escaped")
        self._print_counts(imported)
        self.stdout.write(f"batch {imported.batch}: a report is mailed when all of these rows have been processed")

    def _print_counts(self, imported: Imported) -> None:
        self.stdout.write(
            f"{imported.read} rows read, {imported.enqueued} enqueued, {len(imported.duplicates)} duplicates"
        )


def positive(text: str) -> int:
    """Parse a positive integer."""
    if (number := int(text)) < 1:
        raise ValueError(text)
    return number
