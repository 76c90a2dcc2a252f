"""Read-only statistics about tables and open transactions, for the metrics and the MCP tools."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from django_pgbus.postgres import sql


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
    return [TableStats(**row._asdict()) for row in sql.TABLES.rows(names=sorted(names))]


def transactions() -> Transactions:
    """Return the ages of the oldest transaction and the oldest snapshot, ignoring the current session."""
    return Transactions(**sql.TRANSACTIONS.row()._asdict())
