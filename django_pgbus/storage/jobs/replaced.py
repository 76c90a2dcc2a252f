"""
Follow a debounced call to the job that runs for it.

A replaced job is archived as discarded, with a note that names its successor. That job may have been replaced in turn.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Any, Final

from django_pgbus.storage.jobs import sql
from django_pgbus.storage.jobs.constraints import parse_or_empty
from django_pgbus.storage.jobs.outcomes import FoundJobRow
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues import requirements

MAX_FOLLOWED_AT_ONCE: Final = 10_000
_NOTE_START: Final = "Replaced by job "


def note(successor_id: int) -> str:
    """Return the note with which a replaced job is archived."""
    return f"{_NOTE_START}{successor_id}."


def is_debounced(constraints: str | None) -> bool:
    """Return whether a job with these stored constraints was enqueued as a debounced call."""
    return requirements.DEBOUNCE in parse_or_empty(constraints).requires


def last_successors(ids: Collection[int]) -> dict[int, int]:
    """Return {id: id of its last successor} for the debounced calls among these jobs that were merged."""
    if not ids:
        return {}
    pattern = f"^{_NOTE_START}([0-9]{{1,18}})[.]$"
    return dict(sql.LAST_SUCCESSORS.tuples(ids=list(ids), pattern=pattern, limit=MAX_FOLLOWED_AT_ONCE))


def read(statement: Statement, id: int, **params: Any) -> list[tuple[Any, ...]]:
    """
    Run a query about the job `id` or, if that is a debounced call which was replaced, about its last successor.

    The statement must come from `with_merge_flag()`, which adds a last column that tells whether the job was replaced. It
    also adds a row of NULLs to an empty result. Both are removed here.
    """
    rows = statement.tuples(job=id, **params)
    was_merged = rows[0][-1]
    if was_merged and (successor_id := last_successors([id]).get(id)):
        return read(statement, successor_id, **params)
    return [row[:-1] for row in rows if row[0] is not None]


def job_that_runs(id: int) -> FoundJobRow | None:
    """Return the row of a job or, if it is a debounced call that was merged, of its last successor."""
    job: FoundJobRow | None = sql.FIND.row(id=id)
    # The successor may itself be replaced between two statements.
    while job and job.note.startswith(_NOTE_START) and (successor_id := last_successors([job.id]).get(job.id)):
        successor = sql.FIND.row(id=successor_id)
        if successor is None:
            break
        job = successor
    return job
