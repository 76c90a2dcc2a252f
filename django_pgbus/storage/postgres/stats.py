"""Read-only statistics about tables and open transactions, for the metrics and the MCP tools."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from django_pgbus.storage.postgres import sql


@dataclass(frozen=True, slots=True, kw_only=True)
class TableStats:
    """PostgreSQL's statistics for one table. `vacuumed` is the seconds since its last vacuum, or None if it had none."""

    name: str
    live: int
    dead: int
    size: int
    vacuumed: float | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Transactions:
    """
    The ages of the oldest transaction and the oldest snapshot, which keep vacuum from removing dead rows.

    oldest: seconds for which the oldest transaction in this database has been open. Transactions of other roles are
    included only if the current role has `pg_read_all_stats`.
    held_back: age of the oldest snapshot in the whole cluster, as a number of transactions.
    """

    oldest: float
    held_back: int


def tables(names: Iterable[str]) -> list[TableStats]:
    """Return statistics for the named tables, sorted by name. Tables that do not exist are omitted."""
    return [_table(row) for row in sql.TABLES.rows(names=sorted(names))]


def tables_and_transactions(names: Iterable[str]) -> tuple[list[TableStats], Transactions]:
    """Return `tables()`, and the ages of the other sessions' oldest transaction and snapshot, using one query."""
    rows = sql.TABLES_AND_TRANSACTIONS.rows(names=sorted(names))
    # Every row repeats the ages. If none of the tables exists, the only row has no name.
    transactions = Transactions(oldest=rows[0].oldest, held_back=rows[0].held_back)
    return [_table(row) for row in rows if row.name], transactions


def _table(row: Any) -> TableStats:
    return TableStats(name=row.name, live=row.live, dead=row.dead, size=row.size, vacuumed=row.vacuumed)
