"""Entries on their own: those that failed, and those that wait for one of their key that did."""

from __future__ import annotations

import uuid
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

from django_pgbus import signals
from django_pgbus.streams import sql
from django_pgbus.streams.consuming.leases import Failure, GroupId, Held, Lease, Row, columns


@dataclass(slots=True, kw_only=True, eq=False)
class Alone(Lease):
    """One entry that this process tries on its own; `attempts` counts the run that it is claimed for."""

    id: int
    position: int
    attempts: int
    key: str | None
    row: Row | None  # None: the log does not have it any more
    suspect: bool = False
    backlog: dict[int, int] = field(default_factory=dict)  # ids by position of those that run with it, itself included

    @property
    def holds(self) -> list[Held]:
        """Return what a beat renews."""
        return [(id, self.token) for id in {self.id, *self.backlog.values()}]

    @property
    def span(self) -> tuple[int, int]:
        """Return (low, high]: from this entry to the last one of its backlog."""
        return self.position - 1, max(self.backlog, default=self.position)


def claim(group: GroupId, *, limit: int, token: uuid.UUID, lease: float, after: int = 0) -> list[Alone]:
    """
    Claim entries that are due, the first of its key only, in the order of their positions from `after` on.

    None of it counts as an attempt before it begins. Locks: stream_exceptions (skipping).
    """
    found = sql.CLAIM_EXCEPTIONS.tuples(group=group.id, after=after, limit=limit, token=token, lease=f"{lease} seconds")
    return _read(group, token, found)


def claim_next(group: GroupId, keys: Collection[str], *, token: uuid.UUID, lease: float) -> list[Alone]:
    """Claim the first entry of each of these keys if it is due, and read no other. Locks: stream_exceptions (skipping)."""
    if not keys:
        return []
    found = sql.CLAIM_NEXT_OF_KEYS.tuples(group=group.id, keys=sorted(keys), token=token, lease=f"{lease} seconds")
    return _read(group, token, found)


def _read(group: GroupId, token: uuid.UUID, found: list[tuple[Any, ...]]) -> list[Alone]:
    alone = []
    for id, position, attempts, key, suspect in sorted(found, key=lambda row: row[1]):
        rows = sql.READ_EXCEPTION.of(group.stream).tuples(id=id, position=position)
        row = rows[0] if rows and rows[0][2] is not None else None
        alone.append(
            Alone(
                group=group,
                id=id,
                token=token,
                position=position,
                attempts=attempts + 1,
                key=key,
                row=row,
                suspect=suspect,
            )
        )
    return alone


def is_its_turn(alone: Alone) -> bool:
    """
    Return whether no other entry of its key may be running; False too if the lease was lost.

    Only a redrive lets two be claimed. Locks: stream_exceptions.
    """
    if alone.key is None:
        return True
    return sql.IS_ITS_TURN.tuples(group=alone.group.id, id=alone.id, token=alone.token) == [(True,)]


def gather_backlog(alone: Alone, limit: int) -> list[Row]:
    """
    Hold what has only waited behind an entry too, `limit` in all at most; return all of them, or none if it is alone.

    Locks: stream_exceptions.
    """
    if alone.key is None or alone.attempts > 1 or alone.suspect or limit < 2:
        return []
    found = sql.GATHER_BACKLOG.tuples(group=alone.group.id, key=alone.key, id=alone.id, token=alone.token, limit=limit)
    alone.backlog = dict(sorted(found))
    return sql.READ_POSITIONS.of(alone.group.stream).tuples(positions=list(alone.backlog)) if found else []


def end_backlog(alone: Alone, upto: int, failures: Sequence[Failure]) -> bool:
    """
    Forget what was handled of a backlog: all up to a position but for `failures`. Return False if its lease was lost.

    Locks: stream_exceptions.
    """
    not_begun = [Failure(position=position, attempts=0, delay=0.0) for position in alone.backlog if position > upto]
    staying = columns([*failures, *not_begun])
    return sql.END_BACKLOG.tuples(ids=list(alone.backlog.values()), token=alone.token, **staying) != [(0,)]


def release_backlog(alone: Alone) -> None:
    """Let wait again what is left of its own backlog, or of one that lapsed. Locks: stream_exceptions (skipping)."""
    if alone.key is not None:
        sql.RELEASE_BACKLOG.count(
            group=alone.group.id, key=alone.key, ids=list(alone.backlog.values()), token=alone.token
        )


def release(alone: Alone) -> int:
    """
    Let any worker claim what is still held of an entry and its backlog, and return how many entries that is.

    Locks: stream_exceptions (skipping).
    """
    return sql.RELEASE_EXCEPTIONS.count(ids=[id for id, _ in alone.holds], token=alone.token)


def begin(alone: Alone) -> bool:
    """
    Count the attempt that begins now; return False if the lease was lost.

    By a statement of its own: a run that ends its process counts, and what else that process had claimed does not.
    Locks: stream_exceptions.
    """
    return bool(sql.EXCEPTION_BEGINS.count(id=alone.id, token=alone.token))


def done(alone: Alone) -> bool:
    """Forget an entry that was handled; return False if its lease was lost. Locks: stream_exceptions."""
    return bool(sql.EXCEPTION_DONE.count(id=alone.id, token=alone.token))


def put_off(alone: Alone, delay: float, *, exception: str, traceback: str) -> bool:
    """Let it be tried again in `delay` seconds; return False if its lease was lost. Locks: stream_exceptions."""
    return bool(
        sql.EXCEPTION_FAILED.count(
            id=alone.id, token=alone.token, delay=delay, exception=exception, traceback=traceback, uncounted=False
        )
    )


def hand_back(alone: Alone, delay: float = 0.0) -> bool:
    """Let it be tried by another, in `delay` seconds, as if it had not been claimed. Locks: stream_exceptions."""
    return bool(
        sql.EXCEPTION_FAILED.count(
            id=alone.id, token=alone.token, delay=delay, exception="", traceback="", uncounted=True
        )
    )


def give_up(alone: Alone, *, exception: str, traceback: str) -> bool:
    """
    Make it a dead letter, which carries a copy of its entry; return False if its lease was lost.

    Locks: stream_exceptions.
    """
    return bool(
        sql.EXCEPTION_DIED.count(
            id=alone.id,
            token=alone.token,
            payload=alone.row and alone.row[2],
            appended_at=alone.row and alone.row[1],
            exception=exception,
            traceback=traceback,
        )
    )


def redrive(ids: Iterable[int], *, by: str = "") -> int:
    """
    Let dead letters be tried again, with all their attempts, and return how many.

    Entries of the same key that came after it have been handled meanwhile. Locks: stream_exceptions (skipping).
    """
    count = len(sql.REDRIVE.tuples(ids=list(ids)))
    if count:
        signals.entries_redriven.send_robust(sender=None, count=count, by=by)
    return count


def discard(ids: Iterable[int], *, by: str = "") -> int:
    """
    Count failed entries as done with, and return how many; one that runs just now is left to its run.

    Locks: stream_exceptions (skipping).
    """
    count = len(sql.DISCARD.tuples(ids=list(ids)))
    if count:
        signals.entries_discarded.send_robust(sender=None, count=count, by=by)
    return count
