"""What the brokers feature does when Django starts."""

from __future__ import annotations

from contextlib import suppress

from django.core.exceptions import ImproperlyConfigured

from django_pgbus.conf import get_settings


def ready() -> None:
    """Declare the streams and relays of remote jobs, so that `migrate` creates the streams and workers run the relays."""
    with suppress(ImproperlyConfigured):  # The system checks report invalid settings.
        if get_settings().REMOTES:
            from django_pgbus.brokers.remote import declare

            declare()
