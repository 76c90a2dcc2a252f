"""
Ranges: claimed, renewed, claimed again from who fell silent, committed under their token.

A range is (low, high]. Its token is made by who asks for it, so an answer that is lost with the connection is looked up.
"""

from __future__ import annotations

import json
import time
import uuid
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from operator import itemgetter
from typing import Any, Final

from django_pgbus.exceptions import ConsumeRefused
from django_pgbus.queues import proxy_renewals
from django_pgbus.streams import sql
from django_pgbus.streams.consuming.fence import FENCE, Fence
from django_pgbus.streams.partitions import is_alone

Row = tuple[int, int, str]  # position, microseconds since 1970, payload

TAKEN_APART_AFTER: Final = 3  # claims of one range that were not committed
Held = tuple[int | None, uuid.UUID]  # the id of an entry on its own, or None for a range, and its token

_position = itemgetter(0)


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupId:
    """Where the numbers of a group stand: ids of its row and of its stream's, and how its log is partitioned."""

    id: int
    stream: int
    partition_size: int

    def upper(self, low: int, limit: int) -> int:
        """Return how far a claim of so many entries looks from `low`: to the end of a partition, and through few of them."""
        return ((low + 1 + 2 * limit) // self.partition_size + 1) * self.partition_size - 1


@dataclass(slots=True, kw_only=True, eq=False)
class Lease:
    """
    What this process holds under a token: a range, a single entry, or the backlog of a key.

    All three follow one rule. No handler call begins once the lease `is_lost`, an outcome is written only under the token
    (`settle`), and a failure is announced only if it was written. Tokens are random, so no other server issues one again.
    """

    group: GroupId
    token: uuid.UUID
    confirmed_at: float = 0.0  # by the monotonic clock, before the last statement that set or renewed it was sent
    lasts: float = float("inf")  # seconds from then
    superseded: bool = False
    in_doubt: bool = False  # a statement that would end it was sent, and its answer has not come

    @property
    def holds(self) -> list[Held]:
        """Return what a beat renews."""
        raise NotImplementedError

    @property
    def span(self) -> tuple[int, int]:
        """Return (low, high]: the positions that it covers."""
        raise NotImplementedError

    @property
    def is_lost(self) -> bool:
        """Return whether another may have it: a beat has seen so, or this process was halted for longer than it lasts."""
        since = time.monotonic() - self.lasts
        # The supervisor renews leases while a C call holds the GIL.
        return self.superseded or (
            self.confirmed_at < since and proxy_renewals.last_confirmed(self.confirmed_at, self.lasts) < since
        )


@dataclass(slots=True, kw_only=True, eq=False)
class Range(Lease):
    """A range that this process holds; `rows` leaves out the entries that were routed into queues."""

    lease: int
    low: int
    high: int
    rows: Sequence[Row]
    reclaims: int = 0

    @property
    def holds(self) -> list[Held]:
        """Return what a beat renews."""
        return [(None, self.token)]

    @property
    def span(self) -> tuple[int, int]:
        """Return (low, high]."""
        return self.low, self.high


@dataclass(slots=True)
class Claim:
    """What one claim came to: `moved` with or without a range; `elsewhere` if the cursor is not where it was expected."""

    range: Range | None = None
    claimed: int | None = None
    freed: bool = False

    @property
    def elsewhere(self) -> bool:
        """Return whether to look anew: another worker has claimed, the group is paused, rewound or of another epoch."""
        return self.claimed is None


@dataclass(frozen=True, slots=True, kw_only=True)
class Failure:
    """
    An entry that is not done with its range; `attempts` 0: it was not tried.

    One that is not tried again brings its `dead` row: it becomes a dead letter at once.
    """

    position: int
    attempts: int
    delay: float
    key: str | None = None
    exception: str = ""
    traceback: str = ""
    dead: Row | None = None
    exc_info: BaseException | None = field(default=None, repr=False, compare=False)  # masked, for the log


def claim(
    group: GroupId,
    fence: Fence,
    low: int,
    *,
    system: str,
    limit: int,
    worker: uuid.UUID,
    lease: float,
    token: uuid.UUID,
    done: uuid.UUID | None = None,
    is_first: bool = False,
) -> Claim:
    """
    Claim the next entries of a group, and free the range `done`; one statement, in a transaction of its own.

    `low` is where the cursor was last seen. `is_first` says that the caller has just begun the transaction. What the
    statement shows of the log is noted in `fence`. Raises ConsumeRefused inside any other transaction. Locks:
    stream_cursors, stream_leases.
    """
    if not is_first and not is_alone():
        raise ConsumeRefused(
            "A claim is the first statement of its transaction: it cannot be made inside atomic() or with autocommit off."
        )
    head = max(fence.head, low)
    rows = sql.CLAIM.of(group.stream).tuples(
        group=group.id,
        fence=FENCE,
        system=system,
        server=fence.server,
        low=low,
        upper=group.upper(low, limit),
        settled=fence.passable,
        head=head,
        limit=limit,
        token=token,
        done=done,
        worker=worker,
        lease=f"{lease} seconds",
    )
    rows.sort(key=_position)
    (_, _, header), *entries = rows
    before, high, lease_id, freed, seen, xmin, xid, may_be_routed = json.loads(header)
    if xid is not None:
        fence.observe(head, xid)
    fence.prove(xmin)
    fence.head = max(fence.head, seen)
    if before is None:
        return Claim(freed=bool(freed))
    held = None
    if lease_id is not None:
        if may_be_routed:
            entries = _unrouted(group, before, high, entries)
        held = Range(group=group, token=token, lease=lease_id, low=before, high=high, rows=entries)
    return Claim(range=held, claimed=high, freed=bool(freed))


def may_pass(group: GroupId, fence: Fence) -> bool:
    """
    Return whether the next claim may pass the holes up to what is settled; not while somebody attaches a partition.

    Asked after the proof, and before the claim is planned.
    """
    proven = fence.settled
    if proven > fence.passable and not sql.IS_REPARTITIONED.of(group.stream).tuples()[0][0]:
        fence.passable = proven
    return fence.passable == proven


def reclaim(group: GroupId, *, worker: uuid.UUID, lease: float, token: uuid.UUID) -> Range | None:
    """Claim the lowest range whose worker has fallen silent, and return it. Locks: stream_leases (skipping)."""
    found = sql.RECLAIM.tuples(group=group.id, worker=worker, lease=f"{lease} seconds", token=token)
    return _read(group, token, found)


def find(group: GroupId, token: uuid.UUID) -> Range | None:
    """Return the range of a claim whose answer was lost, or None if it was not made."""
    return _read(group, token, sql.FIND_LEASE.tuples(token=token))


def begin_again(group: GroupId, token: uuid.UUID) -> Range | None:
    """
    Return a range whose end was not answered, counted as claimed again, or None if it has ended.

    Locks: stream_leases (skipping).
    """
    return _read(group, token, sql.BEGIN_AGAIN.tuples(token=token))


def _read(group: GroupId, token: uuid.UUID, found: list[tuple[Any, ...]]) -> Range | None:
    if not found:
        return None
    id, low, high, reclaims = found[0]
    rows = _unrouted(group, low, high, sql.READ_RANGE.of(group.stream).tuples(low=low, high=high, limit=high - low))
    return Range(group=group, token=token, lease=id, low=low, high=high, rows=rows, reclaims=reclaims)


def _unrouted(group: GroupId, low: int, high: int, rows: list[Row]) -> list[Row]:
    """Leave out the entries that became jobs while the group had `route_to`."""
    routed = {position for (position,) in sql.ROUTED_IN_RANGE.tuples(group=group.id, low=low, high=high)}
    return [row for row in rows if row[0] not in routed]


def settle(held: Lease, write: Callable[[], bool], *, dead: Sequence[int] = ()) -> bool:
    """
    End a lease with `write`, and return whether its outcome is stored. Call it again after a lost connection.

    A repeated write finds no lease if the first one was committed. The first one counts as committed unless the tables
    show otherwise: a part of the lease is still there, or a dead letter is missing at one of the positions `dead`.
    """
    was_sent, held.in_doubt = held.in_doubt, True
    if write():
        return True
    if not was_sent or lost(held.holds) != set(held.holds):
        return False
    return not dead or sql.COUNT_DEAD.tuples(group=held.group.id, positions=list(dead)) == [(len(dead),)]


def dead_positions(failures: Sequence[Failure]) -> list[int]:
    """Return the positions of the failures that become dead letters."""
    return [failure.position for failure in failures if failure.dead is not None]


def commit(token: uuid.UUID, failures: Sequence[Failure] = ()) -> bool:
    """
    End a range and enter what failed of it; return False, having written nothing, if the lease was lost.

    Runs in the caller's transaction, if there is one. Locks: stream_leases, stream_keys.
    """
    return bool(sql.COMMIT.tuples(token=token, **columns(failures)))


def hand_back(token: uuid.UUID, low: int, failures: Sequence[Failure] = ()) -> bool:
    """
    Give back what is above `low` of a range, for anybody to go on with at once; return False if the lease was lost.

    Locks: stream_leases.
    """
    return bool(sql.HAND_BACK.tuples(token=token, low=low, **columns(failures)))


def take_apart(held: Range, keys: dict[int, str], reason: str) -> int:
    """
    Let each entry of a range be tried alone, and return how many; `keys` are theirs, by position.

    Locks: stream_leases, stream_keys.
    """
    positions = [row[0] for row in held.rows]
    return sql.TAKE_APART.count(
        token=held.token, positions=positions, keys=[keys.get(position) for position in positions], reason=reason
    )


def lapse(worker: uuid.UUID, *, stopped: bool) -> int:
    """
    Let the leases of a worker that is gone end now, and return how many; if it was `stopped`, they count as not claimed.

    Locks: stream_leases (skipping).
    """
    return sql.LAPSE.count(worker=worker, stopped=stopped)


def renew(held: Collection[Held], lease: float) -> set[Held]:
    """
    Renew ranges and entries on their own, and return those that are lost.

    Waits for nobody: what is locked is looked at without a lock. Locks: stream_leases, stream_exceptions (skipping).
    """
    ids, tokens = [id for id, _ in held if id is not None], list({token for _, token in held})
    if ranges := [token for id, token in held if id is None]:
        sql.RENEW.count(tokens=ranges, lease=f"{lease} seconds")
    if ids:
        sql.RENEW_EXCEPTIONS.count(ids=ids, tokens=tokens, lease=f"{lease} seconds")
    return lost(held)


def lost(held: Collection[Held]) -> set[Held]:
    """Return those that are no longer stored under their tokens."""
    ids, tokens = [id for id, _ in held if id is not None], list({token for _, token in held})
    return set(held) - set(sql.STILL_HELD.tuples(tokens=tokens, ids=ids))


def columns(failures: Sequence[Failure]) -> dict[str, Any]:
    """Return failures as the arrays that the statements take."""
    return {
        "positions": [failure.position for failure in failures],
        "attempts": [failure.attempts for failure in failures],
        "delays": [failure.delay for failure in failures],
        "keys": [failure.key for failure in failures],
        "exceptions": [failure.exception for failure in failures],
        "tracebacks": [failure.traceback for failure in failures],
        "payloads": [failure.dead and failure.dead[2] for failure in failures],
        "appended_at": [failure.dead and failure.dead[1] for failure in failures],
    }
