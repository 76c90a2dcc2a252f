"""The checks of `pgbus_doctor` that autovacuum removes dead rows and that no old transaction blocks it."""

from __future__ import annotations

from typing import Any, Final

from django_pgbus.doctor import sql
from django_pgbus.plugins.findings import Finding, Findings, Grade

MAX_TRANSACTION_AGE_SECONDS: Final = 300.0  # Warn about transactions and snapshots older than this many seconds.
# If a database snapshot's age in seconds is unknown, warn when it is more than this many transactions old.
MAX_SNAPSHOT_AGE_TRANSACTIONS: Final = 1_000_000
DEAD_ROWS_THRESHOLD: Final = 10_000  # Fewer dead rows than this in a table never cause a warning.
# The expected fillfactor of the tables that keep free space on each page for updated row versions.
# A test compares the values with the migrations.
FILLFACTORS: Final = {"pgbus_messages": 45, "pgbus_stream_cursors": 20, "pgbus_stream_leases": 50}


def tables() -> Findings:
    """Check that autovacuum is on and keeps up with the pgbus tables, and that they have the expected fillfactor."""
    rows = sql.TABLES.rows()
    found = [finding for row in rows for finding in _table(row)]
    if rows and not rows[0].autovacuum:
        yield Finding(
            Grade.FAIL,
            "autovacuum",
            "is off: claims become slower with every job, and the tables grow",
            "Set autovacuum = on in postgresql.conf.",
            "autovacuum",
        )
    yield from found
    if not found and rows and rows[0].autovacuum:
        yield Finding(Grade.OK, "autovacuum", f"on; {sum(row.dead for row in rows):,} dead rows in {len(rows)} tables")


def _table(row: Any) -> Findings:
    """Report a table that has autovacuum turned off, too many dead rows, or an unexpected fillfactor."""
    if row.switched_off:
        yield Finding(
            Grade.FAIL,
            "autovacuum",
            f"is off for {row.name}: claims become slower with every job",
            f"ALTER TABLE {row.name} RESET (autovacuum_enabled, toast.autovacuum_enabled);",
            row.name,
        )
    if row.dead > max(DEAD_ROWS_THRESHOLD, row.live):
        last = (
            f"last vacuumed {row.since:,.0f} s ago"
            if row.since is not None
            else "not vacuumed since the statistics were reset"
        )
        yield Finding(
            Grade.WARN,
            "autovacuum",
            f"lags behind: {row.name} has {row.dead:,} dead rows and {row.live:,} live rows, {last}",
            "Check below whether an old transaction blocks vacuum, or raise autovacuum_vacuum_cost_limit and "
            "autovacuum_max_workers.",
            row.name,
        )
    expected = FILLFACTORS.get(row.name)
    if expected is not None and row.fillfactor != expected:
        yield Finding(
            Grade.WARN,
            "autovacuum",
            f"{row.name} has fillfactor {row.fillfactor} instead of {expected}: updated rows may not fit on their "
            "page, so updates must write to every index",
            f"ALTER TABLE {row.name} SET (fillfactor = {expected}); then run VACUUM FULL at a quiet time, or wait "
            "until the existing rows are replaced.",
            row.name,
        )


def transactions() -> Findings:
    """Check for long-running transactions and for old snapshots that block vacuum."""
    rows = sql.TRANSACTIONS.rows()
    timed = [row for row in rows if row.seconds is not None]
    oldest = next((row for row in timed if row.kind in {"session", "prepared transaction"}), None)
    hidden = len(rows) - len(timed)
    unknown = (
        f"; the age of {hidden} transaction(s) of other roles is hidden (GRANT pg_read_all_stats)" if hidden else ""
    )
    if oldest is not None and oldest.seconds > MAX_TRANSACTION_AGE_SECONDS:
        yield Finding(
            Grade.WARN,
            "transactions",
            f"{_holder(oldest)} has been open for {oldest.seconds:.0f} s: jobs may be waiting for keys that it "
            "has locked",
            _remedy(oldest),
            oldest.name,
        )
    else:
        yield Finding(Grade.OK, "transactions", f"the oldest is {oldest.seconds if oldest else 0:.0f} s old{unknown}")
    holding = [row for row in rows if row.holds_snapshot and _is_long(row)]
    if holding:
        worst = max(holding, key=lambda row: row.behind)
        yield Finding(
            Grade.WARN,
            "snapshots",
            f"{_holder(worst)} holds back vacuum by {worst.behind:,} transactions",
            f"Dead rows stay until it ends. {_remedy(worst)}",
            worst.name,
        )
    else:
        yield Finding(Grade.OK, "snapshots", f"no old snapshot blocks vacuum{unknown}")


def _is_long(row: Any) -> bool:
    """Return whether a snapshot is too old: in seconds if its start is known, otherwise in transactions."""
    has_no_age = row.seconds is None or row.kind in {"replication slot", "standby"}
    return bool(row.behind > MAX_SNAPSHOT_AGE_TRANSACTIONS if has_no_age else row.seconds > MAX_TRANSACTION_AGE_SECONDS)


def _holder(row: Any) -> str:
    return f"{row.kind} {row.name} ({row.text})"


def _remedy(row: Any) -> str:
    match row.kind:
        case "session":
            return f"End it (SELECT pg_terminate_backend({row.name});), and set idle_in_transaction_session_timeout."
        case "prepared transaction":
            return f"COMMIT PREPARED '{row.name}' or ROLLBACK PREPARED '{row.name}'."
        case "replication slot":
            return f"If the slot is unused: SELECT pg_drop_replication_slot('{row.name}');"
        case _:
            return "End the long query on the standby, or set hot_standby_feedback = off there."
