"""Advance a sequence while other sessions use it, and never move it backwards."""

from __future__ import annotations

from typing import Final

from django.db import connections

from django_pgbus.conf import database
from django_pgbus.storage.postgres.sql import ADVANCE

MAX_STEPS: Final = 1_000_000


def advance(name: str, highest: int, *, using: str | None = None) -> bool:
    """
    Make a sequence return only numbers above `highest`. Return whether it had to be advanced.

    A role without the UPDATE privilege advances the sequence by at most `MAX_STEPS` per call. A role without USAGE
    cannot advance it.
    """
    with connections[using or database()].cursor() as cursor:
        cursor.execute(ADVANCE.sql, {"name": name, "highest": highest, "steps": MAX_STEPS})
        return cursor.fetchone() is not None  # There is a row only if the sequence was behind.
