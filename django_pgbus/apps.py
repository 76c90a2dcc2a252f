"""The Django app configuration and its migration hooks."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from importlib.util import find_spec
from typing import Any

import django
from django.apps import AppConfig
from django.core.exceptions import ImproperlyConfigured
from django.db import connections
from django.db.models.signals import post_migrate, pre_migrate
from django.utils.translation import gettext_lazy as _


class PgbusConfig(AppConfig):
    """The pgbus app. Its label is part of the table and permission names."""

    name = "django_pgbus"
    label = "pgbus"
    verbose_name = _("Background work")
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        """Register the system checks and connect the signal receivers, without querying the database."""
        from django_pgbus import checks, log  # noqa: F401

        if django.VERSION < (6, 0) and find_spec("django_tasks") is None:
            return  # System check E007 reports that the django-tasks backport is missing.
        from django_pgbus.events import running as events  # noqa: F401
        from django_pgbus.streams.consuming import running as streams  # noqa: F401
        from django_pgbus.worker import sequences

        sequences.connect()
        _declare_remote_relays()
        pre_migrate.connect(_before_syncdb, sender=self, dispatch_uid="pgbus.syncdb")
        pre_migrate.connect(_prepare_rollback, sender=self, dispatch_uid="pgbus.rollback")
        post_migrate.connect(_after_syncdb, sender=self, dispatch_uid="pgbus.syncdb")
        post_migrate.connect(_advance_sequences, sender=self, dispatch_uid="pgbus.sequences")
        post_migrate.connect(_forget_registered_levels, sender=self, dispatch_uid="pgbus.levels")
        post_migrate.connect(_declare_subscriptions, sender=self, dispatch_uid="pgbus.subscriptions")
        post_migrate.connect(_declare_streams, sender=self, dispatch_uid="pgbus.streams")
        post_migrate.connect(_export_test_databases, sender=self, dispatch_uid="pgbus.test_databases")


def _declare_remote_relays() -> None:
    """Declare the streams and relays of remote jobs, so that `migrate` creates the streams and workers run the relays."""
    from django_pgbus.conf import get_settings

    with suppress(ImproperlyConfigured):  # The system checks report invalid settings.
        if get_settings().REMOTES:
            from django_pgbus.brokers.remote import declare

            declare()


def _export_test_databases(**kwargs: Any) -> None:
    """Let a `runworker` that a test starts as a subprocess find the test databases."""
    from django_pgbus.worker.under_test import export_test_databases

    export_test_databases()


def _before_syncdb(*, using: str, **kwargs: Any) -> None:
    from django_pgbus.migrations import _syncdb

    _syncdb.before_tables(using)


def _after_syncdb(*, using: str, **kwargs: Any) -> None:
    from django_pgbus.migrations import _syncdb

    _syncdb.after_tables(using)


def _prepare_rollback(*, plan: Any = None, **kwargs: Any) -> None:
    from django_pgbus.migrations._base import prepare_rollback

    prepare_rollback(plan or ())


def _forget_registered_levels(**kwargs: Any) -> None:
    """Clear this process's cache of the `pgbus_levels` table, because `manage.py flush` has emptied the table."""
    from django_pgbus.queues import wake

    wake.clear_level_cache()


def _has_tables(using: str, plan: Any) -> bool:
    """Return whether this is the pgbus database, and `migrate` has not left it at an earlier migration."""
    from django_pgbus.conf import database
    from django_pgbus.worker.migration_wait import has_current_schema

    return using == database() and (plan is None or has_current_schema())


def _advance_sequences(*, using: str, plan: Any = None, **kwargs: Any) -> None:
    """Advance sequences that are behind the values in their tables, before other post_migrate receivers insert rows."""
    from django_pgbus.worker import sequences

    # `flush` also sends post_migrate, but without a migration plan. It leaves no rows for a sequence to be behind.
    if plan is not None and _has_tables(using, plan):
        sequences.advance_all()


def _declare_subscriptions(*, using: str, plan: Any = None, **kwargs: Any) -> None:
    """Store the declared event subscriptions after `migrate`, so that publishing works before any worker has started."""
    from django_pgbus.events import handlers, subscriptions
    from django_pgbus.migrations._locks import run_with_retries

    if not _has_tables(using, plan):
        return
    handlers.autodiscover()
    if plan is None:
        subscriptions.declare()
    else:
        run_with_retries(connections[using], "Storing the subscriptions", subscriptions.declare)


def _declare_streams(*, using: str, plan: Any = None, **kwargs: Any) -> None:
    """Create the declared streams. `_declare_subscriptions` runs first and has already imported their modules."""
    from django_pgbus.migrations._locks import run_with_retries
    from django_pgbus.streams import stream

    if not _has_tables(using, plan):
        return
    if plan is None:
        stream.declare_after_flush()
    else:
        for name in sorted(stream.streams):
            run_with_retries(connections[using], f"Declaring the stream {name!r}", partial(stream.declare, [name]))
