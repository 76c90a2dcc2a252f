"""
The warehouse, which has its own database. It is used only with the settings in `config/two_databases.py`.

    shop database                    warehouse database
    import_order  ->  NATS  ->       pack_order
    shop-ledger   ->  NATS  ->       shop-ledger  ->  totals

The warehouse cannot read the shop's tables, so the job's arguments contain everything that it needs.
"""

from __future__ import annotations

import logging

from django.conf import settings

from django_pgbus import limits_concurrency, remote, task
from shop.models import Parcel
from shop.rows import OrderRow

logger = logging.getLogger(__name__)


def is_connected() -> bool:
    """Return whether this process belongs to a shop that sends its orders to a warehouse."""
    return getattr(settings, "SHOP_HAS_WAREHOUSE", False)


def request_parcel(order: OrderRow) -> None:
    """Enqueue `pack_order` for the warehouse's database. Call this in the transaction that saves the order."""
    remote(pack_order, to="warehouse").enqueue(order.order_id, order.customer_id, order.quantity)


@limits_concurrency(to=1, key=lambda order_id, customer_id, quantity: f"parcels-{customer_id}")
@task(queue_name="warehouse", transactional=True)
def pack_order(order_id: int, customer_id: int, quantity: int) -> None:
    """Pack the order's parcel."""
    save_parcel(order_id, customer_id, quantity)


def save_parcel(order_id: int, customer_id: int, quantity: int) -> None:
    """Record that the order was packed."""
    logger.info("Packed order %s for customer %s.", order_id, customer_id)
    Parcel.objects.create(order_number=order_id, quantity=quantity)
