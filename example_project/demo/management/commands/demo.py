"""The `demo` command: import orders, run workers, kill one of them, and check the results."""

from __future__ import annotations

import signal
import sys
from dataclasses import fields
from pathlib import Path
from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser
from shop.cells import DATE_ORDERS
from shop.management.commands.import_orders import positive
from shop.spreadsheet import UnreadableFileError

from demo import two_databases
from demo.run import DemoError, Plan, run
from demo.site import SiteError
from demo.workers import WorkersError

SAMPLE = Path(__file__).resolve().parents[3] / "orders_sample.csv"


class Command(BaseCommand):
    """`manage.py demo`."""

    help = (
        "Empties the shop, imports a file of orders, runs workers and kills one of them with -9, "
        "then prints a summary (in full with -v 2). Exits with status 1 if anything does not add up."
    )
    requires_system_checks = []

    def add_arguments(self, parser: CommandParser) -> None:
        """Declare the arguments."""
        parser.add_argument("--file", type=Path, default=SAMPLE, help=f"Order file (default: {SAMPLE.name}).")
        parser.add_argument("--date-order", choices=DATE_ORDERS, default="", help="How to read dates like 01/02/2024.")
        parser.add_argument("--workers", type=positive, default=2, help="Number of workers to start (default: 2).")
        parser.add_argument("--chunk", type=positive, default=500, help="Rows to enqueue per call (default: 500).")
        parser.add_argument(
            "--kill-every",
            type=seconds,
            metavar="SECONDS",
            help="Kill a worker process at this interval. By default, only one process is killed.",
        )
        parser.add_argument("--serve", action="store_true", help="Also serve the site, and keep running until Ctrl-C.")
        parser.add_argument(
            "--address", default="127.0.0.1:8000", help="Host and port for --serve (default: 127.0.0.1:8000)."
        )
        parser.add_argument(
            "--two-databases",
            action="store_true",
            help="Send the orders to a warehouse in a second database, through a NATS server. Needs nats-server.",
        )

    def handle(self, **options: Any) -> None:
        """Run the demo."""
        signal.signal(
            signal.SIGTERM, lambda *received: sys.exit(143)
        )  # Exit normally, so that the workers are stopped.
        signal.signal(signal.SIGINT, _interrupt_once)
        plan = Plan(**{field.name: options[field.name] for field in fields(Plan)})
        if options["two_databases"] and (plan.serve or plan.kill_every or plan.workers != 2):
            raise CommandError("--two-databases cannot be combined with --serve, --kill-every or --workers.")
        try:
            adds_up = (two_databases.run if options["two_databases"] else run)(plan, self.stdout)
        except (OSError, UnreadableFileError, DemoError, SiteError, WorkersError) as error:
            raise CommandError(str(error)) from error
        except KeyboardInterrupt:
            raise CommandError("Interrupted.", returncode=130) from None
        if not adds_up:
            raise CommandError("Some checks failed. See the summary above.")


def _interrupt_once(*received: object) -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # A second Ctrl-C could leave some workers running.
    raise KeyboardInterrupt


def seconds(text: str) -> float:
    """Parse a positive number of seconds."""
    if not 0 < (number := float(text)) < float("inf"):
        raise ValueError(text)
    return number
