"""
The shop's ledger, a stream with one entry per order, and its two consumer groups.

    shop-ledger  ->  totals     keeps daily totals from the start
                 ->  recount    starts later and computes the same totals by replaying the stream

An entry is appended in the transaction that saves its order, so each order has exactly one, even if a worker is killed.
Both groups are `transactional`: the totals and the group's position commit together, so each group counts each entry
once.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from decimal import Decimal
from typing import Final

from django_pgbus import Entry, Stream, StreamDoesNotExist, consume, relay
from shop import bookkeeping, warehouse
from shop.rows import OrderRow

ledger: Final = Stream("shop-ledger")
TOTALS: Final = "totals"
RECOUNT: Final = "recount"

if warehouse.is_connected():
    relay(ledger, to="warehouse")


def append_order(row: OrderRow) -> int:
    """Append an order to the ledger and return its position. Call this in the transaction that saves the order."""
    return ledger.append({"order_id": row.order_id, "day": row.placed_on.isoformat(), "amount": str(row.amount)})


@consume(ledger.name, group=TOTALS, batch_size=200, transactional=True)
def keep_totals(entries: Sequence[Entry]) -> None:
    """Add the entries' amounts to the daily totals."""
    bookkeeping.add_to_totals(TOTALS, amounts(entries))


@consume(ledger.name, group=RECOUNT, batch_size=200, transactional=True)
def recount(entries: Sequence[Entry]) -> None:
    """Compute the same daily totals as `keep_totals`, in separate rows."""
    bookkeeping.add_to_totals(RECOUNT, amounts(entries))


def amounts(entries: Iterable[Entry]) -> list[tuple[str, Decimal]]:
    """Return day and amount of each entry."""
    return [(entry.payload["day"], Decimal(entry.payload["amount"])) for entry in entries]


def total_lag(groups: Iterable[str]) -> int:
    """Return how many entries these consumer groups are behind in total. An unstarted group is behind by all."""
    return sum(_lag(group) for group in groups)


def _lag(group: str) -> int:
    try:
        return ledger.lag(group).entries
    except StreamDoesNotExist:
        return ledger.head()
