"""
The checks of `pgbus_doctor` that autovacuum removes dead rows and that no old transaction blocks it.

A `holder` is something that can block vacuum. Its `kind` is "session", "prepared transaction", "replication slot" or
"standby". `seconds` is its age, or None if this role may not see that, and `behind` is its age in transactions.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from django_pgbus.operations.doctor import vacuum_sql
from django_pgbus.operations.reporting.health import sql as health_sql
from django_pgbus.operations.reporting.health.database import MAX_HARMLESS_DEAD_ROWS, MAX_TRANSACTION_AGE_SECONDS
from django_pgbus.runtime.plugins.findings import Finding, Findings, Grade

MAX_SNAPSHOT_AGE_TRANSACTIONS: Final = 1_000_000
# These tables keep free space on each page for updated row versions. A test compares the values with the migrations.
FILLFACTORS: Final = {"pgbus_messages": 45, "pgbus_stream_cursors": 20, "pgbus_stream_leases": 50}


def tables() -> Findings:
    """Check that autovacuum is on and keeps up with the pgbus tables, and that they have the expected fillfactor."""
    rows = vacuum_sql.TABLES.rows()
    if not rows:  # The check "tables" reports that they are missing.
        return

    is_autovacuum_on = rows[0].autovacuum  # Every row repeats the server's setting.
    if not is_autovacuum_on:
        yield Finding(
            Grade.FAIL,
            "autovacuum",
            "is off: claims become slower with every job, and the tables grow",
            "Set autovacuum = on in postgresql.conf.",
            where="autovacuum",
        )

    findings = [finding for table in rows for finding in _table_findings(table)]
    yield from findings
    if is_autovacuum_on and not findings:
        dead_rows = sum(table.dead for table in rows)
        yield Finding(Grade.OK, "autovacuum", f"on; {dead_rows:,} dead rows in {len(rows)} tables")


def _table_findings(table: Any) -> Findings:
    if table.switched_off:
        yield Finding(
            Grade.FAIL,
            "autovacuum",
            f"is off for {table.name}: claims become slower with every job",
            f"ALTER TABLE {table.name} RESET (autovacuum_enabled, toast.autovacuum_enabled);",
            where=table.name,
        )
    if table.dead > max(MAX_HARMLESS_DEAD_ROWS, table.live):
        if table.since is None:
            last_vacuum = "not vacuumed since the statistics were reset"
        else:
            last_vacuum = f"last vacuumed {table.since:,.0f} s ago"
        yield Finding(
            Grade.WARN,
            "autovacuum",
            f"lags behind: {table.name} has {table.dead:,} dead rows and {table.live:,} live rows, {last_vacuum}",
            "Check below whether an old transaction blocks vacuum, or raise autovacuum_vacuum_cost_limit and "
            "autovacuum_max_workers.",
            where=table.name,
        )
    expected = FILLFACTORS.get(table.name)
    if expected is not None and table.fillfactor != expected:
        yield Finding(
            Grade.WARN,
            "autovacuum",
            f"{table.name} has fillfactor {table.fillfactor} instead of {expected}: updated rows may not fit on their "
            "page, so updates must write to every index",
            f"ALTER TABLE {table.name} SET (fillfactor = {expected}); then run VACUUM FULL at a quiet time, or wait "
            "until the existing rows are replaced.",
            where=table.name,
        )


def transactions() -> Findings:
    """Check for old snapshots that block vacuum. A long transaction is a problem of `pgbus status`."""
    holders = health_sql.TRANSACTIONS.rows()  # oldest first

    # Without pg_read_all_stats, an old transaction of another role goes unnoticed, so each "ok" mentions those.
    caveat = ""
    if hidden := sum(holder.seconds is None for holder in holders):
        caveat = f"; the age of {hidden} transaction(s) of other roles is hidden (GRANT pg_read_all_stats)"

    seconds = max((holder.seconds for holder in holders if _has_known_age(holder)), default=0)
    yield Finding(Grade.OK, "transactions", f"the oldest is {seconds:.0f} s old{caveat}")
    yield _oldest_snapshot_finding(holders, caveat)


def _oldest_snapshot_finding(holders: Sequence[Any], caveat: str) -> Finding:
    old_holders = [holder for holder in holders if holder.holds_snapshot and _is_too_old(holder)]
    if not old_holders:
        return Finding(Grade.OK, "snapshots", f"no old snapshot blocks vacuum{caveat}")

    worst = max(old_holders, key=lambda holder: holder.behind)
    text = f"{worst.kind} {worst.name} ({worst.text}) holds back vacuum by {worst.behind:,} transactions"
    return Finding(Grade.WARN, "snapshots", text, f"Dead rows stay until it ends. {_remedy(worst)}", where=worst.name)


def _has_known_age(holder: Any) -> bool:
    """Return False for a replication slot or a standby, which have no start time, and for a session whose age is hidden."""
    return holder.kind in {"session", "prepared transaction"} and holder.seconds is not None


def _is_too_old(holder: Any) -> bool:
    if _has_known_age(holder):
        return bool(holder.seconds > MAX_TRANSACTION_AGE_SECONDS)
    return bool(holder.behind > MAX_SNAPSHOT_AGE_TRANSACTIONS)


def _remedy(holder: Any) -> str:
    match holder.kind:
        case "session":
            return f"End it (SELECT pg_terminate_backend({holder.name});), and set idle_in_transaction_session_timeout."
        case "prepared transaction":
            return f"COMMIT PREPARED '{holder.name}' or ROLLBACK PREPARED '{holder.name}'."
        case "replication slot":
            return f"If the slot is unused: SELECT pg_drop_replication_slot('{holder.name}');"
        case _:
            return "End the long query on the standby, or set hot_standby_feedback = off there."
