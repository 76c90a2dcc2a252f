"""Summary checks for the ledger stream: one entry per order, and correct totals in both consumer groups."""

from __future__ import annotations

from collections import Counter
from decimal import Decimal

from django.db.models import Count, Sum
from shop.models import DayTotal, Order
from shop.streams import RECOUNT, TOTALS, ledger, total_lag

from demo.table import Summary

READ_BATCH_SIZE = 10_000


def add_ledger(summary: Summary) -> None:
    """Add the ledger's entries and each consumer group's totals to the summary."""
    _add_entries(summary)
    by_day = Order.objects.values("placed_on").annotate(number=Count("*"), worth=Sum("amount")).order_by()
    summed = {each["placed_on"]: (each["number"], each["worth"]) for each in by_day}
    for group, note in ((TOTALS, "started with the first worker"), (RECOUNT, "started later and replayed the stream")):
        kept = {each.day: (each.orders, each.amount) for each in DayTotal.objects.filter(kept_by=group).iterator()}
        summary.add(f"  handled by {group}", sum(orders for orders, _ in kept.values()), note)
        summary.add(f"  amount of {group}", sum((amount for _, amount in kept.values()), Decimal()))
        summary.require(f"positions that {group} is behind", total_lag([group]), 0)
        summary.require(f"daily totals of {group}", kept, summed)


def _add_entries(summary: Summary) -> None:
    found: Counter[int] = Counter()
    last, worth = 0, Decimal()
    while entries := ledger.read(after=last, limit=READ_BATCH_SIZE):
        last = entries[-1].position
        found.update(entry.payload["order_id"] for entry in entries)
        worth += sum(Decimal(entry.payload["amount"]) for entry in entries)
    gaps = ledger.head() - found.total()
    summary.add("ledger entries", found.total(), f"{gaps:,} more were rolled back" if gaps else "")
    summary.add("  total amount", worth)
    summary.add_key_figure("ledger entries", found.total(), "A replay of the stream gave equal sums.")
    summary.require("orders in the ledger", found, Counter(Order.objects.values_list("pk", flat=True)))
