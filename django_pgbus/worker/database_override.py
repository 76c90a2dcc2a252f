"""The `--database` option, which overrides PGBUS["DATABASE"] in the current process."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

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
    _replace_setting({**(getattr(settings, "PGBUS", None) or {}), "DATABASE": alias})


@contextmanager
def restoring_database() -> Iterator[None]:
    """Undo `use_database()` at the end of the block, so that the routers choose the alias again if they did before."""
    before = getattr(settings, "PGBUS", None)
    try:
        yield
    finally:
        if getattr(settings, "PGBUS", None) is not before:
            _replace_setting(before or {})


def _replace_setting(value: dict[str, Any]) -> None:
    settings.PGBUS = value
    setting_changed.send(use_database, setting="PGBUS", value=value, enter=True)
