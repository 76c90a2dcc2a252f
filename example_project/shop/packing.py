"""
Simulated packing tasks, which `demo --serve` uses to show stuck orders. They change none of the shop's data.

Both tasks use the same concurrency key, so only one job runs at a time for each order.
"""

from __future__ import annotations

import logging
import time
from datetime import timedelta
from pathlib import Path
from typing import Final

from django.conf import settings

from django_pgbus import is_cancelled, limits_concurrency, task

logger = logging.getLogger(__name__)

# How long a job without a heartbeat keeps its slot. With the default, pgbus would free the slot after 15 minutes.
SLOT_DURATION: Final = timedelta(days=1)


def order_key(order_id: int, document: str = "") -> str:
    """Return the concurrency key of an order's packing jobs."""
    return f"order-{order_id}"


def jam_marker(order_id: int) -> Path:
    """Return the file whose presence makes the printer jam once on this order's label."""
    return Path(settings.SHOP_HOME) / "var" / f"jam-{order_id}"


@limits_concurrency(to=1, key=order_key, duration=SLOT_DURATION)
@task(queue_name="packing")
def print_label(order_id: int) -> None:
    """Print an order's shipping label. A run in which the printer jams never finishes by itself."""
    if jam_marker(order_id).exists():
        jam_marker(order_id).unlink()
        logger.warning("The printer has jammed on the label of order %s.", order_id)
        while not is_cancelled():
            time.sleep(0.2)
        return
    logger.info("Printed the label of order %s.", order_id)


@limits_concurrency(to=1, key=order_key, duration=SLOT_DURATION)
@task(queue_name="packing")
def add_document(order_id: int, document: str) -> None:
    """Add a document to an order's parcel."""
    logger.info("Added the %s to the parcel of order %s.", document, order_id)
