"""The `pgbus_subscriptions` command, which lists, removes or stores the subscriptions of event handlers."""

from __future__ import annotations

from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError, CommandParser

from django_pgbus.conf import database
from django_pgbus.events import handlers, subscriptions
from django_pgbus.releases import own
from django_pgbus.tasks.declarations import all_kinds
from django_pgbus.worker.django_setup import use_database


class Command(BaseCommand):
    """List, remove or store event subscriptions."""

    help = (
        "Lists the event subscriptions in the database: topic pattern, handler, queue, and when a worker or "
        "`migrate` last declared each one. Marks handlers that are idempotent or missing from the code. Use "
        "--unbind to remove subscriptions, or --declare to store those defined in the code."
    )

    def add_arguments(self, parser: CommandParser) -> None:
        """Declare the options."""
        add = parser.add_argument
        exclusive_options = parser.add_mutually_exclusive_group()
        exclusive_options.add_argument(
            "--unbind",
            metavar="HANDLER",
            help="Remove the subscriptions of this handler, such as `shop.handlers.audit`. Events that were already "
            "published are still delivered. If the handler is still in the code, the next worker to start "
            "subscribes it again.",
        )
        exclusive_options.add_argument(
            "--declare", action="store_true", help="Store the subscriptions defined in the code."
        )
        add("--pattern", help="With --unbind, remove only the subscription to this topic pattern.")
        add("--database", help="Alias of the database with the pgbus tables. Overrides the settings.")

    def handle(self, *args: Any, **options: Any) -> None:
        """Run the action that the options select. Raise CommandError if --unbind matches no subscription."""
        if options["pattern"] and not options["unbind"]:
            raise CommandError("--pattern needs --unbind.")
        try:
            if options["database"]:
                use_database(options["database"])
            database()  # It raises unless the database is PostgreSQL.
        except (ValueError, ImproperlyConfigured) as error:
            raise CommandError(str(error)) from error
        if options["unbind"]:
            self._unbind(options["unbind"], options["pattern"])
        elif options["declare"]:
            handlers.autodiscover()
            handlers.autodiscover(own.DISCOVERED, send_signal=False)
            own.store_for_migrate(
                all_kinds()
            )  # Otherwise running workers would restore the terms of their own release.
            self.stdout.write(f"{subscriptions.declare_for_migrate()} subscriptions declared.")
        else:
            self._list()

    def _unbind(self, handler: str, pattern: str | None) -> None:
        removed = subscriptions.unbind(handler, pattern, by="pgbus_subscriptions")
        if not removed:
            raise CommandError(f"{handler} is not subscribed{f' to {pattern}' if pattern else ''}.")
        for found in removed:
            self.stdout.write(f"{handler} unbound from {found}")
        if handler not in subscriptions.unknown([handler]):
            self.stdout.write(
                "The handler is still in the code, so the next worker start or migrate will subscribe it again."
            )

    def _list(self) -> None:
        """Print the stored subscriptions as a table, and flag those whose handler is not in this codebase."""
        found = subscriptions.stored()
        if not found:
            self.stdout.write("No handler is subscribed.")
            return
        unknown = set(subscriptions.unknown(row.handler for row in found))
        rows = [("pattern", "handler", "queue", "last declared", "")]
        rows += [
            (
                row.pattern,
                row.handler,
                row.queue,
                f"{row.declared_at:%Y-%m-%d %H:%M:%S %Z}",
                ", ".join(["idempotent"] * row.idempotent + ["not in this code"] * (row.handler in unknown)),
            )
            for row in found
        ]
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        for row in rows:
            line = "  ".join(text.ljust(width) for text, width in zip(row, widths, strict=True))
            self.stdout.write(line.rstrip())
