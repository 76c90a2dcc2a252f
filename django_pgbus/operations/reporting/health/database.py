"""The problems of the database itself: transactions that stay open, and dead rows that vacuum has not removed."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from django.utils.translation import gettext

from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting.health import sql
from django_pgbus.operations.reporting.health.problem import Problem
from django_pgbus.operations.reporting.health.wording import age
from django_pgbus.storage.postgres import stats as database_stats
from django_pgbus.storage.postgres.stats import TableStats
from django_pgbus.utils.reprs import escaped

MAX_TRANSACTION_AGE_SECONDS: Final = 300.0
HOT_TABLES: Final = ("pgbus_messages", "pgbus_delayed", "pgbus_workers", "pgbus_levels")
MAX_HARMLESS_DEAD_ROWS: Final = 10_000
# Dead rows are a problem only this long after the last vacuum, because every large drain leaves many for a moment.
MAX_UNVACUUMED_SECONDS: Final = 600.0
DEAD_ROWS_PER_RUN: Final = 2


@dataclass(frozen=True, slots=True, kw_only=True)
class OpenTransaction:
    """A transaction that has been open for `seconds`."""

    prepared: bool
    name: str  # the backend's process id, or the gid of a prepared transaction
    about: str  # such as "gunicorn, shop, idle in transaction"
    seconds: float
    holds_snapshot: bool  # While this is true, vacuum cannot remove newer dead rows from any table.

    @property
    def ending_sql(self) -> str:
        """Return the statement with which an operator ends the transaction."""
        quoted_name = self.name.replace("'", "''")
        return f"ROLLBACK PREPARED '{quoted_name}'" if self.prepared else f"SELECT pg_terminate_backend({self.name})"


def long_transactions(seconds: float = MAX_TRANSACTION_AGE_SECONDS) -> list[OpenTransaction]:
    """Return this database's transactions that have been open for more than `seconds`, oldest first."""
    return [
        OpenTransaction(
            prepared=row.kind == "prepared transaction",
            name=row.name,
            about=row.text or "",
            seconds=row.seconds,
            holds_snapshot=row.holds_snapshot,
        )
        for row in sql.TRANSACTIONS.rows()
        # The other rows are replication slots and standbys. Another role's session may hide its age.
        if row.kind in {"session", "prepared transaction"} and (row.seconds or 0.0) > seconds
    ]


def is_long(transaction: OpenTransaction) -> bool:
    """Return whether the transaction counts as a problem. The overview lists transactions by the same test."""
    return transaction.seconds > MAX_TRANSACTION_AGE_SECONDS


def transaction_problems(transactions: Sequence[OpenTransaction]) -> Iterator[Problem]:
    """Yield a problem for each transaction that has been open for too long."""
    for transaction in transactions:
        if not is_long(transaction):
            continue

        if transaction.prepared:
            cause = gettext("A prepared transaction has been open for %(age)s: %(name)s (%(about)s).")
        else:
            cause = gettext("A transaction has been open for %(age)s in database process %(name)s (%(about)s).")
        yield Problem(
            code="long_transaction",
            subject=gettext("Database"),
            cause=cause % {"age": age(transaction.seconds), "name": transaction.name, "about": transaction.about},
            action=gettext("End it, to release its locks: %(command)s") % {"command": escaped(transaction.ending_sql)},
            page="database",
            where=transaction.name,
        )


def tables() -> list[TableStats]:
    """Return the statistics of the tables that workers write most often, and in which dead rows therefore pile up."""
    return database_stats.tables(HOT_TABLES)


def has_many_dead_rows(table: TableStats) -> bool:
    """Return True if the table has enough dead (not yet vacuumed) rows to slow down the claiming of jobs."""
    return table.dead > max(MAX_HARMLESS_DEAD_ROWS, table.live)


def vacuum_problems(hot_tables: Sequence[TableStats], rates_by_queue: Mapping[str, float]) -> Iterator[Problem]:
    """Yield a problem for each table whose dead rows autovacuum should have removed."""
    # A busy queue leaves dead rows faster than autovacuum notices them. So tolerate as many as the current rate of runs
    # leaves in `MAX_UNVACUUMED_SECONDS`.
    runs_per_second = sum(rates_by_queue.values())
    expected_dead_rows = DEAD_ROWS_PER_RUN * runs_per_second * MAX_UNVACUUMED_SECONDS
    for table in hot_tables:
        was_vacuumed_recently = table.vacuumed is not None and table.vacuumed <= MAX_UNVACUUMED_SECONDS
        if has_many_dead_rows(table) and not was_vacuumed_recently and table.dead > expected_dead_rows:
            cause = gettext("%(dead)s dead rows and %(live)s live rows. Autovacuum is not keeping up.")
            cause %= {"dead": formatting.number(table.dead), "live": formatting.number(table.live)}
            action = gettext("End old transactions, or give autovacuum more resources.")
            yield Problem.about([table.name], code="dead_rows", cause=cause, action=action, page="database")
