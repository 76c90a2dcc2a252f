"""A plugin of the `celery` program, whose commands `status`, `inspect` and `purge` do not set up Django."""

import click
import django
from django.apps import apps
from kombu.transport import TRANSPORT_ALIASES


def _transport() -> str:
    if not apps.loading:
        django.setup()
    return "django_pgbus.contrib.celery.transport:Transport"


TRANSPORT_ALIASES.setdefault("pgbus", _transport)
command = click.Command("pgbus", hidden=True)  # Celery loads only plugins that are commands.
