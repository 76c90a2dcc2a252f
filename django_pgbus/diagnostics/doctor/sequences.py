"""
The check of `pgbus_doctor` that sequences return unused numbers in increasing order.

Workers rely on increasing positions when they claim jobs (docs/architecture/floor.md) and stream entries. If the data
was copied without its sequences, by logical replication or a data-only dump, the sequences return numbers that are in
use.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from django_pgbus.diagnostics.doctor import catalog_sql as sql
from django_pgbus.diagnostics.doctor.findings import Finding, Findings, Grade
from django_pgbus.worker import sequences

IDS: Final = "pgbus_task_id"
POSITIONS: Final = "pgbus_position"


def check() -> Findings:
    """Check that no sequence is behind the values in its table, and that the job id and position sequences count upward."""
    # Read the tables before the sequences. In the opposite order, a concurrent insert would make a sequence appear
    # behind.
    highest = {row.sequence: row.highest for row in sequences.usage()}
    rows = {row.name: row for row in sql.SEQUENCES.rows(names=list(highest))}
    found = [
        *(_missing(name) for name in (IDS, POSITIONS) if name not in rows),
        *(one for name in (IDS, POSITIONS) if name in rows for one in _out_of_order(rows[name])),
        *(one for name, row in rows.items() for one in _behind(row, highest[name])),
    ]
    yield from found
    if not found:
        hidden = sum(row.last is None for row in rows.values())
        unknown = f"; this role may not read {hidden} more (GRANT USAGE)" if hidden else ""
        yield Finding(
            Grade.OK, "sequences", f"{len(rows) - hidden} sequences are up to date and correctly configured{unknown}"
        )


def _missing(name: str) -> Finding:
    return Finding(
        Grade.FAIL,
        "sequences",
        f"{name} is missing: no job can be enqueued",
        f"CREATE SEQUENCE {name} CACHE 1; then run pgbus_doctor again to get the value to set it to.",
        name,
    )


def _out_of_order(row: Any) -> Iterator[Finding]:
    """Report the settings that make a sequence return numbers out of order: CACHE, a negative INCREMENT, or CYCLE."""
    grade = Grade.FAIL if row.name == POSITIONS else Grade.WARN
    if row.cache != 1:
        yield Finding(
            grade,
            "sequences",
            f"{row.name} has CACHE {row.cache}: sessions reserve numbers and use them out of order",
            f"ALTER SEQUENCE {row.name} CACHE 1; then restart the processes that enqueue jobs.",
            row.name,
        )
    if row.increment < 1:
        yield Finding(
            grade,
            "sequences",
            f"{row.name} has INCREMENT {row.increment}: it counts down",
            f"ALTER SEQUENCE {row.name} INCREMENT 1;",
            row.name,
        )
    if row.cycles:
        yield Finding(
            grade,
            "sequences",
            f"{row.name} has CYCLE: it restarts after its maximum value",
            f"ALTER SEQUENCE {row.name} NO CYCLE;",
            row.name,
        )


def _behind(row: Any, highest: int) -> Iterator[Finding]:
    if row.last is not None and row.last < highest:
        yield Finding(
            Grade.FAIL,
            "sequences",
            f"{row.name} is at {row.last}, but {highest} is already in use: it will return duplicate numbers",
            f"SELECT setval('{row.name}', {highest}); with the workers stopped. To avoid stopping them, run "
            "`manage.py migrate`, or wait up to five minutes for a running worker to advance the sequence.",
            row.name,
        )
