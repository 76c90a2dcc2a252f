"""Read the open circuit breakers, for the operator's tools."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from django.utils.translation import gettext_lazy as _

from django_pgbus.limits.breakers import sql, state
from django_pgbus.limits.stats import StoppedKey
from django_pgbus.storage.postgres.keys import StoredKey


def stopped_keys(keys: Sequence[str] | None, limit: int) -> list[StoppedKey]:
    """Return up to `limit` open breakers among these stored keys, or among all keys, using one query."""
    return [
        StoppedKey(
            key=row.key,
            name=row.name,
            waits_for=state.WAITS_FOR,
            cause="breaker_open",
            state=_("breaker open"),
            reason=_("The circuit breaker of the key is open. The next probe can start at %(time)s."),
            until=row.probe_at,
            resume=partial(state.resume, StoredKey(row.key)),
        )
        for row in sql.OPEN.rows(keys=None if keys is None else list(keys), limit=limit)
    ]
