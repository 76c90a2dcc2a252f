"""Record the state of an inbox for operators, and purge old message ids."""

from __future__ import annotations

import json
import time
from collections import Counter
from dataclasses import asdict
from typing import Final, NamedTuple

from django.core.serializers.json import DjangoJSONEncoder

from django_pgbus.brokers.inbox import sql
from django_pgbus.brokers.transports.base import BrokerStatus
from django_pgbus.conf import get_settings
from django_pgbus.postgres.encoding import storable

MAX_ROWS: Final = 10_000
TOTALS: Final = ("accepted", "duplicates", "rejected", "dead_lettered")


class BrokerContact(NamedTuple):
    """What one process knows about an inbox's broker. Times are from `time.monotonic()`."""

    answered_at: float | None = None
    status: BrokerStatus | None = None
    error: str = ""
    failing_since: float | None = None


def save(inbox: str, contact: BrokerContact, totals: Counter[str], received_at: float | None) -> None:
    """Store the broker's state, and add `totals` to those of the inbox. Locks: inboxes."""
    sql.SAVE_STATE.count(
        name=inbox,
        contacted_ago=_ago(contact.answered_at),
        received_ago=_ago(received_at),
        error=storable(contact.error),
        failing_for=_ago(contact.failing_since),
        dropped=(contact.status and contact.status.dropped_unread) or 0,
        status=None if contact.status is None else json.dumps(asdict(contact.status), cls=DjangoJSONEncoder),
        **{name: totals[name] for name in TOTALS},
    )


def purge_ids() -> int:
    """
    Delete the message ids that are older than `INBOX_RETENTION`, and return the number deleted.

    Locks: inbox_messages (SKIP LOCKED).
    """
    return sql.PURGE.count(age=get_settings().INBOX_RETENTION, limit=MAX_ROWS)


def _ago(moment: float | None) -> float | None:
    return None if moment is None else time.monotonic() - moment
