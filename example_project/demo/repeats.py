"""Publish some events again with their original ids, as a producer does when it retries after a timeout."""

from __future__ import annotations

from typing import Final

from shop.events import CREATED
from shop.models import AuditEntry

from django_pgbus import publish_many

REPUBLISH_COUNT: Final = 20


def has_enough_events() -> bool:
    """Return whether the audit log has enough `orders.created` events to republish."""
    return AuditEntry.objects.filter(topic=CREATED).count() >= REPUBLISH_COUNT


def publish_again() -> list[int]:
    """Republish the first `orders.created` events in the audit log. Return the number of handlers for each."""
    kept = list(AuditEntry.objects.filter(topic=CREATED).order_by("noted_at", "event_id")[:REPUBLISH_COUNT])
    return publish_many([(each.topic, each.payload) for each in kept], event_ids=[each.event_id for each in kept])
