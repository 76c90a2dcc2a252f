"""The `pgbus_subscriptions` command, which lists, removes or stores the subscriptions of event handlers."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError, CommandParser

from django_pgbus.conf import database
from django_pgbus.events import subscriptions
from django_pgbus.operations.actions.subscriptions import missing_code_warning
from django_pgbus.storage.releases import own
from django_pgbus.tasks.declarations import all_kinds
from django_pgbus.tasks.lookup import autodiscover
from django_pgbus.worker.django_setup import use_database


class Command(BaseCommand):
    """List, remove or store event subscriptions."""

    help = (
        "Lists the event subscriptions in the database: topic pattern, handler, queue, and when a worker or "
        "`migrate` last declared each one. Marks handlers that are idempotent or missing from the code. Use "
        "--unbind to remove subscriptions, or --declare to store those defined in the code."
    )

    def add_arguments(self, parser: CommandParser) -> None:
        """Add the options. Without --unbind or --declare, the command changes nothing."""
        add = parser.add_argument
        exclusive_options = parser.add_mutually_exclusive_group()
        exclusive_options.add_argument(
            "--unbind",
            metavar="HANDLER",
            help="Remove the subscriptions of this handler, such as `shop.handlers.audit`. Events that were already "
            "published keep their jobs, which become dead letters if no worker has the handler. If the handler is "
            "still in the code, the next worker to start subscribes it again.",
        )
        exclusive_options.add_argument(
            "--declare", action="store_true", help="Store the subscriptions defined in the code."
        )
        add("--pattern", help="With --unbind, remove only the subscription to this topic pattern.")
        add("--database", help="Alias of the database with the pgbus tables. Overrides the settings.")

    def handle(self, *args: Any, **options: Any) -> None:
        """Run the command. It fails if --unbind matches no subscription, so that a misspelt handler is noticed."""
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
            self._declare()
        else:
            self._list()

    def _declare(self) -> None:
        """Store the code's subscriptions, as `migrate` does."""
        autodiscover()
        # Running workers restore the subscriptions of the newest release of the project's code, which would undo this
        # command. So record this code as the newest release first. A release lists everything that the code declares,
        # so import the modules with tasks, streams and schedules too.
        autodiscover(own.DISCOVERED_MODULES, send_signal=False)
        own.store_for_migrate(all_kinds())
        for warning in own.rename_warnings():
            self.stderr.write(warning)
        count = subscriptions.declare_for_migrate()
        self.stdout.write(f"{count} subscriptions declared.")

    def _unbind(self, handler: str, pattern: str | None) -> None:
        removed_patterns = subscriptions.unbind(handler, pattern, by="pgbus_subscriptions")
        if not removed_patterns:
            to_pattern = f" to {pattern}" if pattern else ""
            raise CommandError(f"{handler} is not subscribed{to_pattern}.")
        for removed_pattern in removed_patterns:
            self.stdout.write(f"{handler} unbound from {removed_pattern}")
        is_in_code = handler not in subscriptions.unknown([handler])
        if is_in_code:
            self.stdout.write(
                "The handler is still in the code, so the next worker start or migrate will subscribe it again."
            )
        elif warning := missing_code_warning(handler, pattern):
            self.stderr.write(warning)

    def _list(self) -> None:
        stored_subscriptions = subscriptions.stored()
        if not stored_subscriptions:
            self.stdout.write("No handler is subscribed.")
            return
        unknown_handlers = set(subscriptions.unknown(subscription.handler for subscription in stored_subscriptions))
        rows = [("pattern", "handler", "queue", "last declared", "")]
        for subscription in stored_subscriptions:
            flags = []
            if subscription.idempotent:
                flags.append("idempotent")
            if subscription.handler in unknown_handlers:
                flags.append("not in this code")
            declared_at = f"{subscription.declared_at:%Y-%m-%d %H:%M:%S %Z}"
            rows.append((subscription.pattern, subscription.handler, subscription.queue, declared_at, ", ".join(flags)))
        self._write_table(rows)

    def _write_table(self, rows: Sequence[Sequence[str]]) -> None:
        columns = zip(*rows, strict=True)
        widths = [max(map(len, column)) for column in columns]
        for row in rows:
            line = "  ".join(text.ljust(width) for text, width in zip(row, widths, strict=True))
            self.stdout.write(line.rstrip())
