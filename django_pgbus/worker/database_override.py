"""The `--database` option, which overrides PGBUS["DATABASE"] in the current process."""

from __future__ import annotations

from django.conf import settings
from django.core.signals import setting_changed
from django.db import connections

from django_pgbus.conf import database


def use_database(alias: str) -> None:
    """Make pgbus use the database `alias` in this process. Raise ValueError if the alias is not in DATABASES."""
    if alias not in connections:
        raise ValueError(f"There is no database {alias!r}. DATABASES has {', '.join(sorted(connections))}.")
    if alias == database():
        return
    changed = {**(getattr(settings, "PGBUS", None) or {}), "DATABASE": alias}
    settings.PGBUS = changed
    setting_changed.send(use_database, setting="PGBUS", value=changed, enter=True)
