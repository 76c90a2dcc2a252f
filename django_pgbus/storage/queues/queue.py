"""Operations on a queue as a whole: validate its name, pause and resume it, and move its due jobs into it."""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from typing import Final
from uuid import UUID

from django_pgbus.exceptions import InvalidQueue
from django_pgbus.storage.queues import insert_sql, lease_sql, operation_sql
from django_pgbus.storage.queues.message import DeliveryIdentity

MAX_NAME_LENGTH: Final = 200
MAX_PAUSED_BY_LENGTH: Final = 200  # the size of the column that says who paused a queue
MAX_HELD_SCAN_ROWS: Final = 5_000  # the most rows that `held_by` reads for each queue and priority
MAX_JOBS_PER_MOVE: Final = 1000  # the most due jobs that one statement moves to the messages table
MAX_TIMED_PAUSE: Final = timedelta(days=366)  # how far ahead the end of a timed pause may be

# A queue name may contain neither the syntax of `runworker --queues`, nor control characters or unpaired surrogates.
RESERVED_CHARACTERS: Final = frozenset("*,;:!")
CONTROL_CHARACTERS: Final = re.compile("[\x00-\x1f\x7f-\x9f\ud800-\udfff]")

# This is stored in a job's error history, in place of a traceback, when its run is cut short.
WORKER_LOST_MESSAGE: Final = "The worker process exited or stopped responding during this attempt."


def check_name(name: object) -> str:
    """Return the queue name if it is valid. Otherwise raise InvalidQueue with the reason."""
    if not isinstance(name, str):
        raise InvalidQueue(f"A queue name must be a string, got {type(name).__name__}.")
    if problem := _name_problem(name):
        raise InvalidQueue(f"The queue name {name[:50]!r} {problem}.")
    return name


@lru_cache(maxsize=256)
def _name_problem(name: str) -> str | None:
    """Return what is wrong with a queue name, as the end of a sentence, or None if the name is valid."""
    if not name:
        return "must not be empty"
    if len(name) > MAX_NAME_LENGTH:
        return f"must have at most {MAX_NAME_LENGTH} characters, got {len(name)}"
    if CONTROL_CHARACTERS.search(name):
        return "must not contain control characters or unpaired surrogates"
    if name != name.strip():
        return "must not begin or end with whitespace"
    if reserved := sorted(set(name) & RESERVED_CHARACTERS):
        return f"must not contain {reserved[0]!r}, which is reserved for the syntax of `runworker --queues`"
    return None


def held_by(worker: UUID) -> list[DeliveryIdentity]:
    """
    Return (id, delivery number, claim time) for each job that a worker process has leased.

    The supervisor calls this to requeue the jobs of a process that has exited. Leases are not indexed, so only the first
    `MAX_HELD_SCAN_ROWS` jobs of each queue and priority are searched. A job further back is requeued later, when its
    lease expires.
    """
    return lease_sql.HELD_BY.tuples(worker=worker, limit=MAX_HELD_SCAN_ROWS)


def pause(queue: str, by: str = "") -> None:
    """Pause a queue. Workers stop claiming from it within a second, and running jobs finish. Locks: queue_states."""
    operation_sql.PAUSE.execute(queue=check_name(queue), by=by[:MAX_PAUSED_BY_LENGTH])


def pause_until(queue: str, until: datetime | timedelta, by: str = "") -> datetime | None:
    """
    Pause a queue until a given time or for a given duration, and return when the pause ends.

    Return None, and change nothing, if that time has passed or the queue is already paused for at least as long.

    Locks: queue_states.
    """
    _check_until(until)

    # The statement takes either a time or a duration, which it adds to the database's clock.
    if isinstance(until, datetime):
        end_time = until
        seconds = None
    else:
        end_time = None
        seconds = max(0.0, until.total_seconds())  # A negative duration, like 0, is a pause that has already ended.

    row = operation_sql.PAUSE_UNTIL.row(
        queue=check_name(queue), by=by[:MAX_PAUSED_BY_LENGTH], until=end_time, seconds=seconds
    )
    return None if row is None else row.paused_until


def _check_until(until: object) -> None:
    """Raise TypeError or ValueError unless `until` is a valid end for a timed pause."""
    if not isinstance(until, (datetime, timedelta)):
        raise TypeError(f"until must be an aware datetime or a timedelta, got {type(until).__name__}.")
    if isinstance(until, datetime) and until.utcoffset() is None:
        raise ValueError(f"until must be an aware datetime or a timedelta, got the naive datetime {until}.")

    duration = until - datetime.now(UTC) if isinstance(until, datetime) else until
    if duration > MAX_TIMED_PAUSE:
        raise ValueError(
            f"until must be at most {MAX_TIMED_PAUSE.days} days away, got {until}. Omit it to pause the queue until "
            "it is resumed."
        )


def resume(queue: str) -> bool:
    """Resume a queue, and return True if it was paused. Locks: queue_states."""
    return operation_sql.RESUME.execute(queue=check_name(queue)) > 0


def move_due(queues: Sequence[str], limit: int = MAX_JOBS_PER_MOVE) -> list[tuple[str, int, bool, int]]:
    """
    Make the due jobs of these queues ready, and return (queue, priority, suspect, position) for each.

    Each job gets a new position at the back of its queue, so neither delayed nor newly enqueued jobs starve.

    Locks: delayed (skipping).
    """
    if not queues:
        return []

    moved = insert_sql.MOVE_DUE.tuples(queues=list(queues), limit=limit)
    suspect = False  # The delayed table has no suspect flag, so a job that comes from it is never a suspect.
    return [(queue, priority, suspect, position) for queue, priority, position in moved]
