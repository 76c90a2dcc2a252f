"""A simulated parcel carrier, and the shop's handler for its webhook."""

from __future__ import annotations

from typing import Final

from django_pgbus import task, workflows

KEY_PREFIX: Final = "parcel-collected-"


def message_key(order_id: int) -> str:
    """Return the key on which an order's workflow waits for its tracking number."""
    return f"{KEY_PREFIX}{order_id}"


def handle_webhook(event_id: str, order_id: int, tracking_number: str) -> None:
    """Pass the tracking number to the order's workflow. A real shop calls this from a view that checks the signature."""
    workflows.send(message_key(order_id), tracking_number, id=event_id)  # A repeated event is ignored.


@task(queue_name="carrier")
def collect_parcel(order_id: int, booking: str) -> None:
    """Play the carrier: report the collection by webhook, and for every tenth order report it twice."""
    for _ in range(2 if order_id % 10 == 0 else 1):
        handle_webhook(f"collected-{booking}", order_id, f"TRACK-{order_id}")
