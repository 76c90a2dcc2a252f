"""
Keep the jobs of two tenants from sharing Django's cache of content types, whose ids differ between schemas.

django-tenants empties the cache when it selects a tenant, but another thread's job can fill it again at once.
"""

from __future__ import annotations

from functools import cache
from typing import Any

from django.apps import apps
from django.db import connections

from django_pgbus.storage.postgres.tenants import tenant_alias


@cache
def separate_by_connection() -> None:
    """Replace the process's cache. Django makes `objects` as a copy of a local manager, and may do so again."""
    model: Any = apps.get_model("contenttypes", "ContentType")
    for manager in (*model._meta.local_managers, *model._meta.managers):
        manager._cache = _CacheOfConnection()


class _CacheOfConnection:
    """Stands for the dict of `ContentTypeManager`. Each connection has its own entries, until it selects a tenant."""

    def __getitem__(self, alias: str) -> Any:
        return self._entries()[alias]

    def __getattr__(self, name: str) -> Any:
        return getattr(self._entries(), name)

    def _entries(self) -> dict[str, Any]:
        # django-tenants empties the cache while it creates a connection, so this must not create one.
        for connection in connections.all(initialized_only=True):
            if connection.alias == tenant_alias():
                entries: dict[str, Any] = vars(connection).setdefault("pgbus_content_types", {})
                return entries
        return {}
