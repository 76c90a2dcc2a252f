"""Database writes for the event handlers and stream consumers: stock, daily sales, audit log and ledger totals."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from decimal import Decimal

from django.db.models import F

from django_pgbus import Event
from shop.models import AuditEntry, DayTotal, SalesDay, StockMovement
from shop.rows import OrderRow


def take_from_stock(row: OrderRow) -> bool:
    """Remove an order's quantity from stock. Return False if that was already done for this order."""
    return StockMovement.objects.get_or_create(order_id=row.order_id, defaults={"quantity": row.quantity})[1]


def count_sale(row: OrderRow) -> None:
    """
    Add an order to the sales figures for its day.

    This function is not idempotent, so call it only once per order.
    """
    SalesDay.objects.bulk_create([SalesDay(day=row.placed_on)], ignore_conflicts=True)
    SalesDay.objects.filter(day=row.placed_on).update(
        orders=F("orders") + 1, quantity=F("quantity") + row.quantity, amount=F("amount") + row.amount
    )


def add_to_audit_log(event: Event) -> bool:
    """Save the event in the audit log. Return False if it was already there."""
    entry = {"topic": event.topic, "payload": event.payload, "published_at": event.published_at}
    return AuditEntry.objects.get_or_create(event_id=event.id, defaults=entry)[1]


def add_to_totals(kept_by: str, amounts: Iterable[tuple[str, Decimal]]) -> None:
    """
    Add (day, amount) pairs to the daily totals of the consumer group `kept_by`.

    This function is not idempotent. It updates the days in sorted order so that concurrent calls cannot deadlock.
    """
    orders: Counter[str] = Counter()
    day_amounts: dict[str, Decimal] = {}
    for day, amount in amounts:
        orders[day] += 1
        day_amounts[day] = day_amounts.get(day, Decimal()) + amount
    DayTotal.objects.bulk_create([DayTotal(kept_by=kept_by, day=day) for day in sorted(orders)], ignore_conflicts=True)
    for day in sorted(orders):
        DayTotal.objects.filter(kept_by=kept_by, day=day).update(
            orders=F("orders") + orders[day], amount=F("amount") + day_amounts[day]
        )
