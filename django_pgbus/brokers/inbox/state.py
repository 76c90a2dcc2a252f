"""
Keep the identity of an inbox, and record its state for operators.

The identity is a random id that is stored both in this database and on the broker's subscription. If the two differ,
another database with the same `ORIGIN` reads the subscription.
"""

from __future__ import annotations

import json
import time
from collections import Counter
from dataclasses import asdict
from typing import Final, NamedTuple

from django.core.exceptions import ImproperlyConfigured
from django.core.serializers.json import DjangoJSONEncoder

from django_pgbus.brokers import sql
from django_pgbus.brokers.config import get_config
from django_pgbus.brokers.transports import get_transport
from django_pgbus.brokers.transports.base import BrokerStatus
from django_pgbus.storage.postgres.values import storable

TOTALS: Final = ("accepted", "duplicates", "rejected", "dead_lettered")


class BrokerContact(NamedTuple):
    """What one process knows about an inbox's broker. Times are from `time.monotonic()`."""

    answered_at: float | None = None
    status: BrokerStatus | None = None
    error: str = ""
    failing_since: float | None = None
    lost_at: float | None = None  # when this process found that the broker had lost data
    last_fetched: str = ""  # the `broker_id` of a message that may be newer than `status`


class KnownInbox(NamedTuple):
    """This database's identity for an inbox, and what its workers last recorded of the broker's status."""

    identity: str
    is_new: bool  # No worker has reached the broker yet, so all that it has already deleted counts as dropped.
    last_broker_id: str = ""
    read_sequence: int = 0
    last_fetched: str = ""


def identify(inbox: str) -> KnownInbox:
    """Return what the database knows about the inbox, and give it an identity if it has none. Locks: inboxes."""
    (row,) = sql.IDENTIFY.rows(name=inbox)
    return KnownInbox(**row._asdict())


def take_over(inbox: str = "default") -> None:
    """Make this database the reader of the inbox's subscription, from where the previous database stopped."""
    inboxes = get_config().inboxes
    if inbox not in inboxes:
        raise ImproperlyConfigured(
            f"PGBUS['INBOXES'] has no inbox {inbox!r}. Configured: {', '.join(inboxes) or 'none'}."
        )
    identity = identify(inbox).identity
    get_transport(inboxes[inbox].broker).claim(inboxes[inbox].subscription, identity, force=True)


def save(inbox: str, contact: BrokerContact, totals: Counter[str], received_at: float | None) -> None:
    """Store the broker's state, and add `totals` to those of the inbox. Locks: inboxes."""
    status_json = None
    dropped = 0
    if contact.status is not None:
        status = asdict(contact.status) | {"last_fetched": contact.last_fetched}
        status_json = json.dumps(status, cls=DjangoJSONEncoder)
        dropped = contact.status.dropped_unread or 0
    sql.SAVE_STATE.execute(
        name=inbox,
        contacted_ago=_ago(contact.answered_at),
        received_ago=_ago(received_at),
        error=storable(contact.error),
        failing_for=_ago(contact.failing_since),
        lost_ago=_ago(contact.lost_at),
        dropped=dropped,
        status=status_json,
        **{name: totals[name] for name in TOTALS},
    )


def _ago(moment: float | None) -> float | None:
    return None if moment is None else time.monotonic() - moment
