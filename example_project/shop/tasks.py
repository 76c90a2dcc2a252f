"""
Start here: a unique import, a limited charge and an idempotent handler.

    a row of a file -> import_order -> fulfil_order (a workflow, in `fulfillment.py`) -> charge_customer
                                    -> the event `orders.created` -> count_sales

All three are `transactional`: their writes, the jobs and events that they send, and their own completion commit
together. Each therefore takes effect exactly once, even if its worker is killed.
"""

from __future__ import annotations

import logging
from typing import Any

from django_pgbus import Event, ensures_uniqueness, limits_concurrency, subscribe, task
from shop import bookkeeping, events, fulfillment, orders, payments, retries, rows, streams, warehouse
from shop.models import Order

logger = logging.getLogger(__name__)


# Unique: while a row's job is waiting or running, a second job for the same row is refused.
@ensures_uniqueness(key=lambda row, line=None, batch=None: f"import-{rows.identity(row)}")
@task(queue_name="imports", transactional=True, backoff=retries.backoff_unless_invalid)
def import_order(row: dict[str, Any], line: int | None = None, batch: int | None = None) -> dict[str, Any]:
    """Validate one row of a file and save its order. An invalid row becomes a dead letter."""
    logger.info("Importing the row %r.", row)
    try:
        return write_order(rows.validate(row))
    except rows.BrokenRowError as error:
        raise rows.BrokenRowError(f"line {line}: {error}" if line else str(error)) from None


def write_order(order: rows.OrderRow) -> dict[str, Any]:
    """Save the order. If it is new, publish an event, enqueue its workflow and append it to the ledger."""
    written = orders.write(order)
    if written:
        events.order_created(order, nth_of_customer=written)
        fulfillment.fulfil_order.enqueue(order.order_id)
        if warehouse.is_connected():
            warehouse.request_parcel(order)
        streams.append_order(order)  # Append last: consumers cannot pass this entry until the transaction ends.
    return {"order": order.order_id, "written": written > 0}


# Limited: one job runs at a time for each customer, across all workers. The others are parked, and occupy no thread.
@limits_concurrency(to=1, key=lambda order_id, customer_id: f"customer-{customer_id}")
@task(queue_name="payments", transactional=True)
def charge_customer(order_id: int, customer_id: int) -> dict[str, Any]:
    """Add the order to the customer's account."""
    charged = payments.charge(Order.objects.get(pk=order_id))
    return {"order": order_id, "charged": str(charged)}


# Idempotent: if an event is published again with the same id, pgbus skips it, so the order is counted once.
@subscribe(events.CREATED, queue_name="analytics", idempotent=True, transactional=True)
def count_sales(event: Event) -> None:
    """Add the order to its day's sales."""
    bookkeeping.count_sale(rows.from_json(event.payload))
