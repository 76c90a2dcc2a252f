"""Save an order and update its customer's totals exactly once, even with concurrent writers."""

from __future__ import annotations

from decimal import ROUND_HALF_UP, Decimal

from django.db import transaction
from django.db.models import F

from shop.models import Customer, Order
from shop.rows import BrokenRowError, OrderRow


def unit_price(row: OrderRow) -> Decimal:
    """Return the price of one item, rounded to the cent."""
    return (row.amount / row.quantity).quantize(Decimal("0.01"), rounding=ROUND_HALF_UP)


@transaction.atomic
def write(row: OrderRow) -> int:
    """
    Save the order and return the customer's new order count, or 0 if the order already exists.

    Raise BrokenRowError if an order with this number exists with different values.

    The customer is created first, and its totals are updated last. A transaction that waits for another one's order
    therefore holds no customer lock that the other needs, so the two cannot deadlock.
    """
    Customer.objects.bulk_create([Customer(customer_id=row.customer_id)], ignore_conflicts=True)
    order, is_new = Order.objects.get_or_create(
        order_id=row.order_id,
        defaults={
            "customer_id": row.customer_id,
            "placed_on": row.placed_on,
            "quantity": row.quantity,
            "amount": row.amount,
            "unit_price": unit_price(row),
        },
    )
    if is_new:
        customer = Customer.objects.filter(pk=row.customer_id)
        customer.update(orders_placed=F("orders_placed") + 1, spent=F("spent") + row.amount)
        return customer.values_list(
            "orders_placed", flat=True
        ).get()  # The update locked the row, so this count is exact.
    if as_row(order) != row:
        raise BrokenRowError(f"order {row.order_id} is already written with other values")
    return 0


def as_row(order: Order) -> OrderRow:
    """Convert a saved order back to an `OrderRow`."""
    return OrderRow(
        order_id=order.order_id,
        customer_id=order.customer_id,
        placed_on=order.placed_on,
        quantity=order.quantity,
        amount=order.amount,
    )
