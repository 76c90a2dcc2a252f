"""
The check of `pgbus_doctor` for the sequences that number jobs and stream entries.

Workers rely on increasing positions when they claim jobs (docs/architecture/floor.md) and stream entries. If the data was
copied without its sequences, by logical replication or a data-only dump, the sequences return numbers that are in use.
A sequence's `last` is the number that it has last returned, or None if this role may not read it.
"""

from __future__ import annotations

from typing import Any, Final

from django_pgbus.operations.doctor import schema_sql
from django_pgbus.runtime.plugins.findings import Finding, Findings, Grade
from django_pgbus.worker.sequences import usage

IDS: Final = "pgbus_task_id"
POSITIONS: Final = "pgbus_position"
JOB_SEQUENCES: Final = (IDS, POSITIONS)


def check() -> Findings:
    """Check that no sequence is behind the values in its table, and that the job id and position sequences count upward."""
    # Read the tables before the sequences. In the opposite order, a concurrent insert would make a sequence appear
    # behind.
    highest_in_use = {row.sequence: row.highest for row in usage()}
    sequences = {row.name: row for row in schema_sql.SEQUENCES.rows(names=list(highest_in_use))}

    findings = [_missing_sequence(name) for name in JOB_SEQUENCES if name not in sequences]
    for name in JOB_SEQUENCES:
        if name in sequences:
            findings += _out_of_order(sequences[name])
    for name, sequence in sequences.items():
        findings += _behind(sequence, highest_in_use[name])
    yield from findings

    if not findings:
        unreadable = sum(sequence.last is None for sequence in sequences.values())
        text = f"{len(sequences) - unreadable} sequences are up to date and correctly configured"
        if unreadable:
            text += f"; this role may not read {unreadable} more (GRANT USAGE)"
        yield Finding(Grade.OK, "sequences", text)


def _missing_sequence(name: str) -> Finding:
    return Finding(
        Grade.FAIL,
        "sequences",
        f"{name} is missing: no job can be enqueued",
        f"CREATE SEQUENCE {name} CACHE 1; then run pgbus_doctor again to get the value to set it to.",
        where=name,
    )


def _out_of_order(sequence: Any) -> Findings:
    """Report the settings that make a sequence return numbers out of order: CACHE, a negative INCREMENT, or CYCLE."""
    # Workers scan upward through the positions, so they can miss a job whose position is out of order. They do not claim
    # by id, so for the sequence of ids a warning is enough.
    grade = Grade.FAIL if sequence.name == POSITIONS else Grade.WARN
    if sequence.cache != 1:
        yield Finding(
            grade,
            "sequences",
            f"{sequence.name} has CACHE {sequence.cache}: sessions reserve numbers and use them out of order",
            f"ALTER SEQUENCE {sequence.name} CACHE 1; then restart the processes that enqueue jobs.",
            where=sequence.name,
        )
    if sequence.increment < 1:
        yield Finding(
            grade,
            "sequences",
            f"{sequence.name} has INCREMENT {sequence.increment}: it counts down",
            f"ALTER SEQUENCE {sequence.name} INCREMENT 1;",
            where=sequence.name,
        )
    if sequence.cycles:
        yield Finding(
            grade,
            "sequences",
            f"{sequence.name} has CYCLE: it restarts after its maximum value",
            f"ALTER SEQUENCE {sequence.name} NO CYCLE;",
            where=sequence.name,
        )


def _behind(sequence: Any, highest: int) -> Findings:
    if sequence.last is not None and sequence.last < highest:
        yield Finding(
            Grade.FAIL,
            "sequences",
            f"{sequence.name} is at {sequence.last}, but {highest} is already in use: it will return duplicate numbers",
            f"SELECT setval('{sequence.name}', {highest}); with the workers stopped. To avoid stopping them, run "
            "`manage.py migrate`, or wait up to five minutes for a running worker to advance the sequence.",
            where=sequence.name,
        )
