"""Register the `pgbus://` transport. Django loads this module as an app, and the `celery` program as a plugin."""

from __future__ import annotations

from typing import Any

import click
from celery.signals import beat_init
from django.apps import AppConfig
from django.db.models.signals import post_migrate, pre_migrate

from django_pgbus.contrib.celery import BACKUPS, FEATURE, alias
from django_pgbus.storage.queues import requirements


class CeleryConfig(AppConfig):
    """The app that runs Celery tasks as pgbus jobs."""

    name = "django_pgbus.contrib.celery"
    label = "pgbus_celery"
    pgbus_feature = True  # This makes the engine look for hooks in the app's modules. See `features.py`.

    def ready(self) -> None:
        """Let this process send and claim Celery jobs, or be a `celery beat` process."""
        from django_pgbus.contrib.celery import connecting

        requirements.SUPPORTED |= {FEATURE, BACKUPS}
        beat_init.connect(_start_beat)
        connecting.track_connections()  # The transport must know who will close a Django connection before it sends on one.
        pre_migrate.connect(_before_migrate, sender=self)
        post_migrate.connect(_after_migrate, sender=self)


def _start_beat(**kwargs: object) -> None:
    from django_pgbus.contrib.celery import schedules

    schedules.start_beat()


def _before_migrate(**kwargs: Any) -> None:
    from django_pgbus.contrib.celery import data_migrations

    data_migrations.begin()


def _after_migrate(*, using: str, plan: Any = None, **kwargs: Any) -> None:
    """Enqueue what the migrations have sent. `flush` also sends post_migrate, but without a migration plan."""
    from django_pgbus.contrib.celery import data_migrations

    if plan is not None:
        data_migrations.end(using)


alias.register()
command = click.Command("pgbus", hidden=True)  # Celery loads only plugins that are commands.
