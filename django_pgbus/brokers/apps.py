"""What the brokers feature does when Django starts, and after `flush`."""

from __future__ import annotations

from contextlib import suppress

from django.core.exceptions import ImproperlyConfigured

from django_pgbus.conf import get_settings, is_test_run


def ready() -> None:
    """Declare the streams and relays of remote jobs, so that `migrate` creates the streams and workers run the relays."""
    with suppress(ImproperlyConfigured):  # The system checks report invalid settings.
        if get_settings().REMOTES:
            from django_pgbus.brokers.remote import declare

            declare()


def after_migrate(using: str, *, is_flush: bool) -> None:
    """Empty the in-memory brokers together with a test's database."""
    if is_flush and is_test_run():
        from django_pgbus.brokers.transports import clear_memory_transports

        clear_memory_transports()
