"""Metrics for the pgbus tables, and for old transactions that block vacuum."""

from __future__ import annotations

from typing import Final

from django.apps import apps

from django_pgbus.observability.families import Metric, Readings, Section
from django_pgbus.postgres import stats

TABLE: Final = ("table",)

LIVE: Final = Metric("pgbus_table_live_tuples", "Live rows in the table, according to PostgreSQL's statistics.", TABLE)
DEAD: Final = Metric("pgbus_table_dead_tuples", "Dead rows of a table that vacuum has not removed yet.", TABLE)
SIZE: Final = Metric(
    "pgbus_table_size_bytes", "Size of the table, including indexes. For streams, see pgbus_stream_size_bytes.", TABLE
)
VACUUMED: Final = Metric(
    "pgbus_table_last_vacuum_age_seconds",
    "Time since the table's last manual or automatic vacuum. Omitted if it was never vacuumed.",
    TABLE,
)
TRANSACTION: Final = Metric(
    "pgbus_oldest_transaction_age_seconds",
    "Age of the oldest open transaction in this database, including prepared transactions.",
)
HELD_BACK: Final = Metric(
    "pgbus_vacuum_held_back_transactions",
    "Age, in transactions, of the oldest snapshot held by a session, prepared transaction or replication slot. "
    "Vacuum cannot remove rows that were deleted since then.",
)


def read(readings: Readings) -> None:
    """Read the statistics of the pgbus tables and the age of the oldest transaction."""
    for table in stats.tables(model._meta.db_table for model in apps.get_app_config("pgbus").get_models()):
        readings.set(LIVE, table.live, table.name)
        readings.set(DEAD, table.dead, table.name)
        readings.set(SIZE, table.size, table.name)
        if table.vacuumed is not None:
            readings.set(VACUUMED, table.vacuumed, table.name)
    transactions = stats.transactions()
    readings.set(TRANSACTION, transactions.oldest)
    readings.set(HELD_BACK, transactions.held_back)


SECTION: Final = Section(
    name="database",
    title="Tables and transactions",
    metrics=(LIVE, DEAD, SIZE, VACUUMED, TRANSACTION, HELD_BACK),
    read=read,
)
