"""
The events that the shop publishes: `orders.created` and `orders.paid`.

Each event is published in the transaction that saves the order or payment. There is therefore exactly one event for
each, even if a worker is killed. The subscribers are in `tasks.py` and `handlers.py`.
"""

from __future__ import annotations

from typing import Final

from django_pgbus import publish
from shop.models import Order
from shop.rows import OrderRow

CREATED: Final = "orders.created"
PAID: Final = "orders.paid"


def order_created(row: OrderRow, nth_of_customer: int) -> int:
    """
    Publish `orders.created` and return the number of handlers that will receive it.

    `nth_of_customer` is 1 for a customer's first order, 2 for the second, and so on.
    """
    return publish(CREATED, {**row.as_json(), "nth_of_customer": nth_of_customer})


def order_paid(order: Order, reference: str) -> int:
    """Publish `orders.paid` and return the number of handlers that will receive it."""
    return publish(PAID, {"order_id": order.order_id, "amount": str(order.amount), "reference": reference})
