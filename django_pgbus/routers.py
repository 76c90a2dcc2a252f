"""A database router for projects that keep the pgbus tables in a separate database."""

from __future__ import annotations

from typing import Any

from django.db import connections

from django_pgbus import features
from django_pgbus.conf import get_settings
from django_pgbus.storage.postgres.tenants import in_tenant_schema

APP_LABEL = "pgbus"


class PgbusRouter:
    """
    Route the pgbus models to `PGBUS["DATABASE"]`. Other apps' models are not affected.

    List this router first in DATABASE_ROUTERS. It does nothing unless `PGBUS["DATABASE"]` is set.
    """

    def db_for_read(self, model: Any, **hints: Any) -> str | None:
        """Return the configured alias for pgbus models, and None for other models."""
        return get_settings().DATABASE if _is_ours(model._meta.app_label) else None

    db_for_write = db_for_read

    def allow_migrate(self, db: str, app_label: str, **hints: Any) -> bool | None:
        """Return whether the pgbus tables belong on `db`, or None for other apps."""
        alias = get_settings().DATABASE
        if alias is None or not _is_ours(app_label):
            return None
        # True overrules the later routers, including that of django-tenants.
        return db == alias and not in_tenant_schema(connections[db])


def _is_ours(app_label: str) -> bool:
    return app_label == APP_LABEL or any(config.label == app_label for config in features.installed())
