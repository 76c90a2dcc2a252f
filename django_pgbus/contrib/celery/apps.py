"""Register the `pgbus://` transport. Django loads this module as an app, and the `celery` program as a plugin."""

from __future__ import annotations

import click
import django
from celery.signals import beat_init
from django.apps import AppConfig, apps
from kombu.transport import TRANSPORT_ALIASES

from django_pgbus.contrib.celery import FEATURE
from django_pgbus.queues import requirements


class CeleryConfig(AppConfig):
    """The app that runs Celery tasks as pgbus jobs."""

    name = "django_pgbus.contrib.celery"
    label = "pgbus_celery"
    pgbus_feature = True

    def ready(self) -> None:
        """Let this process claim Celery jobs, or be a `celery beat` process."""
        requirements.SUPPORTED |= {FEATURE}
        beat_init.connect(_start_beat)


def _start_beat(**kwargs: object) -> None:
    from django_pgbus.contrib.celery import schedules

    schedules.start_beat()


def _transport() -> str:
    if not apps.loading:  # `celery status`, `inspect` and `purge` do not set up Django.
        django.setup()
    return "django_pgbus.contrib.celery.transport:Transport"


TRANSPORT_ALIASES["pgbus"] = _transport
command = click.Command("pgbus", hidden=True)  # Celery loads only plugins that are commands.
