"""
Claim, renew, reclaim and commit ranges of stream entries.

A range is a run of consecutive entries, at the positions (low, high], that a worker leases under a random token. The
worker generates the token before it claims, so it can look the lease up if the connection breaks before the database
replies.
"""

from __future__ import annotations

import json
import math
import time
import uuid
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from operator import itemgetter
from typing import Any, Final

from django_pgbus.exceptions import ConsumeRefused
from django_pgbus.execution import aborting
from django_pgbus.postgres import is_connection_loss
from django_pgbus.queues.leases import LeaseDoubt, last_confirmed
from django_pgbus.streams import claiming_sql, range_sql, stalls_sql
from django_pgbus.streams.consuming.fence import FENCE_VERSION, Fence
from django_pgbus.streams.consuming.progress import Checkpoint, Progress
from django_pgbus.streams.partitions import in_autocommit

# A stored entry: its position, when it was appended (microseconds since 1970), and its payload as JSON text. It is a
# plain tuple because a worker reads tens of thousands per second. Unpack it, or use these functions.
Row = tuple[int, int, str]
position_of: Final[Callable[[Row], int]] = itemgetter(0)
appended_at_of: Final[Callable[[Row], int]] = itemgetter(1)
payload_of: Final[Callable[[Row], str]] = itemgetter(2)

# Once a range of entries has been claimed this many times without being finished, it is split up and each entry is retried
# separately. This isolates an entry that crashes the worker.
SPLIT_AFTER_CLAIMS: Final = 3
MAX_PURGED_ROWS: Final = 100_000  # per second and process, which is more entries than a handler with a key settles
# Identifies a lease: the row id of an entry that is retried separately (None for a range of entries), and the lease's
# random token.
LeaseId = tuple[int | None, uuid.UUID]


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupId:
    """The database ids of a consumer group and its stream, the names that they stand for, and the partition size."""

    id: int
    name: str
    stream: int
    stream_name: str
    partition_size: int

    @property
    def params(self) -> dict[str, Any]:
        """Return the parameters that identify the group in a claim. See `sql.IS_SAME_GROUP`."""
        return {"group": self.id, "group_name": self.name, "stream": self.stream, "stream_name": self.stream_name}

    def matches(self, row: Any) -> bool:
        """Return whether the row that a probe has read for this id is still this group's."""
        return (row.name, row.stream_id, row.stream_name) == (self.name, self.stream, self.stream_name)

    def upper(self, low: int, limit: int) -> int:
        """
        Return the highest position that a claim of `limit` entries after `low` scans.

        The result is rounded to a partition boundary, so that the claim reads only a few partitions.
        """
        return ((low + 1 + 2 * limit) // self.partition_size + 1) * self.partition_size - 1


@dataclass(slots=True, kw_only=True, eq=False)
class StreamLease:
    """
    The base class for what a worker leases under a random token.

    A lease covers a range of stream positions, one entry to retry, or the postponed entries of one key.

    The same rules apply to all three:

    - No handler call starts once `is_lost` is true.
    - An outcome is written only if the token still matches (see `settle()`).
    - An entry is marked as handled only on the server that granted the lease.
    - The signal for a failure is sent only if the failure was written.

    Tokens are random, so a server cannot issue the same token again after a failover.
    """

    group: GroupId
    token: uuid.UUID
    server: str | None = None  # `sql.SERVER`, as read before the claim
    # Returns for how many seconds the stream loop, which stores the checkpoints, has been waiting for the server.
    server_silence: Callable[[], float] = lambda: 0.0
    # The monotonic time just before the worker sent the last statement that created or renewed the lease.
    confirmed_at: float = 0.0
    lasts: float = float("inf")  # How many seconds the lease lasts after `confirmed_at`.
    superseded: bool = False
    doubt: LeaseDoubt = field(default_factory=LeaseDoubt)
    is_keyed: bool = False  # The group orders its entries by key.
    in_doubt: bool = False  # True once a statement that ends the lease has been sent, even if no reply arrived.
    recalled: bool = False  # The group must wait, so entries that have not started must be handed back.
    is_cut: bool = False  # The byte limit has left out the entries that follow.
    progress: Progress | None = None  # Set when the handler's thread begins a range or a backlog.

    @property
    def holds(self) -> list[LeaseId]:
        """Return the (id, token) pairs that identify the leases which the worker's heartbeat must renew."""
        raise NotImplementedError

    @property
    def span(self) -> tuple[int, int]:
        """Return the positions (low, high] that the lease covers."""
        raise NotImplementedError

    @property
    def loaded_upto(self) -> int:
        """Return the position up to which the entries were loaded. Later ones are handed back when the lease ends."""
        _, high = self.span
        return high

    @property
    def is_single(self) -> bool:
        """Return whether the lease covers one retry entry."""
        return False

    def needs_any(self, missing: set[LeaseId]) -> bool:
        """Return whether this lease is lost, given that the rows `missing` no longer have their tokens."""
        return not missing.isdisjoint(self.holds)

    @property
    def is_lost(self) -> bool:
        """
        Return whether another worker may have taken over the leased entries.

        That is the case if a heartbeat found the lease gone, or if the lease was not renewed in time by this process's
        clock.
        """
        since = time.monotonic() - self.lasts
        # A lease that looks expired may still be valid: the supervisor process renews it while a C call holds the GIL
        # and blocks this process's heartbeat thread.
        is_overdue = self.confirmed_at < since and last_confirmed(self.confirmed_at, self.lasts) < since
        return is_overdue or (self.superseded and aborting.is_gone(self))


@dataclass(slots=True, kw_only=True, eq=False)
class Range(StreamLease):
    """A range of entries as this process has leased it. `rows` omits entries that were already routed or settled."""

    lease: int
    low: int
    high: int
    rows: Sequence[Row]
    reclaims: int = 0
    # Set if the range exceeds the byte limit, as one that an older release has claimed can. `rows` then ends before it.
    first_unloaded: int | None = None

    @property
    def holds(self) -> list[LeaseId]:
        """Return the (id, token) pair that the heartbeat must renew. The id is None: the token identifies a range."""
        return [(None, self.token)]

    @property
    def span(self) -> tuple[int, int]:
        """Return (low, high): the lease covers the positions after `low`, up to and including `high`."""
        return self.low, self.high

    @property
    def loaded_upto(self) -> int:
        """Return the position up to which `rows` covers the range."""
        return self.high if self.first_unloaded is None else self.first_unloaded - 1


@dataclass(slots=True)
class RangeClaim:
    """
    The result of one claim.

    `range` is the leased range, or None if there were no entries to lease. `claimed` is the consumer group's new position
    in the stream, or None if its cursor row could not be used. `freed` is true if the lease of the previous range was
    deleted.
    """

    range: Range | None = None
    claimed: int | None = None
    freed: bool = False
    has_moved: bool = False  # This claim has moved the cursor, perhaps only past a gap.

    @property
    def elsewhere(self) -> bool:
        """
        Return whether the group's cursor (its saved position) was not as expected, so that the worker must read it again.

        Another worker may have moved the cursor, or the group may be paused, rewound or no longer match its stream.
        """
        return self.claimed is None


@dataclass(frozen=True, slots=True, kw_only=True)
class EntryFailure:
    """
    A stream entry that failed or was postponed while a worker handled a range of entries.

    `attempts` is 0 if the entry has snoozed, or was postponed without being tried.

    If the entry will not be retried, `dead` holds its row and it becomes a dead letter immediately.
    """

    position: int
    attempts: int
    delay: float
    key: str | None = None
    exception: str = ""
    traceback: str = ""
    dead: Row | None = None
    snoozed: bool = False
    # The exception for logging, with sensitive values masked.
    exc_info: BaseException | None = field(default=None, repr=False, compare=False)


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
) -> RangeClaim:
    """
    Claim the next entries of a group, and delete the lease of the finished range `done`, in one statement.

    `low` is the cursor position that the worker last saw. `fence` is the worker's record of which positions can no
    longer be committed, and is updated from the statement's result. The claim must be the first statement of its
    transaction. Pass `is_first=True` if you have just opened one. Inside any other transaction, this raises
    ConsumeRefused. Locks: stream_cursors, stream_leases.
    """
    if not is_first and not in_autocommit():
        raise ConsumeRefused(
            "A claim must be the first statement of its transaction, so it cannot run inside atomic() or with "
            "autocommit off."
        )
    head = max(fence.head, low)
    rows = claiming_sql.CLAIM.of(group.stream).tuples(
        **group.params,
        fence=FENCE_VERSION,
        system=system,
        server=fence.server,
        epoch=fence.epoch,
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
    rows.sort(key=position_of)
    (_, _, header), *entries = rows
    before, high, lease_id, freed, cut, seen, xmin, xid, may_be_routed = json.loads(header)
    if xid is not None:
        fence.observe(head, xid)
    fence.prove(xmin)
    fence.head = max(fence.head, seen)
    if before is None:
        return RangeClaim(freed=bool(freed))
    held = None
    if lease_id is not None:
        if may_be_routed:
            entries = _unrouted(group, before, high, entries)
        held = Range(group=group, token=token, lease=lease_id, low=before, high=high, rows=entries, is_cut=high == cut)
    return RangeClaim(range=held, claimed=high, freed=bool(freed), has_moved=high > before)


def reclaim(group: GroupId, *, worker: uuid.UUID, lease: float, token: uuid.UUID) -> Range | None:
    """Take over and return the first range of entries whose lease expired, if any. Locks: stream_leases (skipping)."""
    found = range_sql.RECLAIM.tuples(**group.params, worker=worker, lease=f"{lease} seconds", token=token)
    return _read(group, token, found)


def find(group: GroupId, token: uuid.UUID) -> Range | None:
    """Return the range of entries leased under this token, or None. Used when the connection broke during a claim."""
    return _read(group, token, range_sql.FIND_LEASE.tuples(token=token))


def resume_range(group: GroupId, token: uuid.UUID) -> Range | None:
    """
    Lease a range of entries again after the connection broke while the worker was committing it.

    Return None if that commit succeeded or is still in progress.

    This increments the lease's `reclaims` count. Locks: stream_leases (skipping).
    """
    return _read(group, token, range_sql.RESUME_RANGE.tuples(token=token))


def _read(group: GroupId, token: uuid.UUID, found: list[tuple[Any, ...]]) -> Range | None:
    if not found:
        return None
    id, low, high, reclaims = found[0]
    rows, unloaded = loaded(range_sql.READ_RANGE.of(group.stream).tuples(low=low, high=high, limit=high - low))
    return Range(
        group=group,
        token=token,
        lease=id,
        low=low,
        high=high,
        rows=_unrouted(group, low, high, rows),
        reclaims=reclaims,
        is_cut=bool(unloaded),
        first_unloaded=min(unloaded, default=None),
    )


def loaded(found: Sequence[tuple[int, int, str | None]]) -> tuple[list[Row], list[int]]:
    """Return the rows that a statement has loaded, and the positions of those that were beyond the byte limit."""
    rows = [(position, at, text) for position, at, text in found if text is not None]
    return rows, [position for position, _, text in found if text is None]


def _unrouted(group: GroupId, low: int, high: int, rows: list[Row]) -> list[Row]:
    """Leave out the entries that were enqueued as jobs under `route_to`, or were settled ahead of a waiting entry."""
    routed = {position for (position,) in range_sql.ROUTED_IN_RANGE.tuples(group=group.id, low=low, high=high)}
    return [row for row in rows if position_of(row) not in routed]


def settle(held: StreamLease, write: Callable[[], bool], *, dead: Sequence[int] = ()) -> bool:
    """
    Store a handler's outcome and end its lease by calling `write`. Return whether the outcome is stored.

    If the connection is lost, call this again. The second write may then find no lease, for one of two reasons: the
    first write was committed, or the lease was lost. The first write is assumed to have committed unless the tables
    show otherwise: part of the lease still exists, or one of the positions in `dead` has no dead letter.
    """
    was_sent, held.in_doubt = held.in_doubt, True
    try:
        if write():
            return True
    except Exception as error:
        if not is_connection_loss(error):  # The server has answered, so this write was rolled back.
            held.in_doubt = was_sent
        raise
    if not was_sent or lost(held.holds) != set(held.holds):
        return False
    return not dead or range_sql.COUNT_DEAD.tuples(group=held.group.id, positions=list(dead)) == [(len(dead),)]


def dead_positions(failures: Sequence[EntryFailure]) -> list[int]:
    """Return the positions of the failures that become dead letters."""
    return [failure.position for failure in failures if failure.dead is not None]


def commit(token: uuid.UUID, failures: Sequence[EntryFailure] = (), *, server: str | None = None) -> bool:
    """
    Delete the lease on a range of entries, and store its failed entries for retry.

    If the lease was lost or the server is not `server`, write nothing and return False.

    Runs in the caller's transaction if there is one. Locks: stream_leases, stream_keys.
    """
    return bool(range_sql.COMMIT.tuples(token=token, server=server, **columns(failures)))


def advance(held: Range, checkpoint: Checkpoint, *, transactional: bool) -> bool:
    """
    Store a checkpoint of a range that has unsettled entries left. Return False if the lease was lost.

    Runs in the caller's transaction if there is one. Locks: stream_leases.
    """
    lease = f"{held.lasts} seconds" if transactional and math.isfinite(held.lasts) else None
    named = {"token": held.token, "server": held.server, "low": checkpoint.upto, "lease": lease}
    if checkpoint.failures:
        return bool(range_sql.ADVANCE_RANGE.tuples(**named, ahead=checkpoint.ahead, **columns(checkpoint.failures)))
    # A transactional handler sends a checkpoint for each entry, unprepared, so the usual ones have short statements.
    if ahead := checkpoint.ahead:
        return bool(range_sql.SHORTEN_OUT_OF_ORDER.tuples(**named, ahead=ahead))
    if transactional and checkpoint.positions == [checkpoint.upto] and range_sql.PASS_FIRST_ENTRY.count(**named):
        return True
    return bool(range_sql.SHORTEN_RANGE.count(**named))


def requeue(
    token: uuid.UUID,
    low: int,
    failures: Sequence[EntryFailure] = (),
    *,
    ahead: Sequence[int] = (),
    server: str | None = None,
) -> bool:
    """
    Release the leased entries after position `low`, so that any worker can claim them at once.

    `ahead` lists those of them that are already settled. Return False if the lease was lost.

    Locks: stream_leases.
    """
    found = range_sql.REQUEUE_RANGE.tuples(token=token, server=server, low=low, ahead=list(ahead), **columns(failures))
    return bool(found)


def purge_ahead(group: GroupId) -> int:
    """Forget which entries have overtaken others in ranges that have ended. Locks: stream_routed (skipping)."""
    return range_sql.PURGE_AHEAD.count(group=group.id, limit=MAX_PURGED_ROWS)


def split(held: Range, keys: dict[int, str], reason: str) -> int:
    """
    Replace a leased range by one row for each entry, so that each is retried separately. Return how many.

    `keys` maps positions to keys. The entries that were not loaded stay in the range, because their keys are unknown.

    Locks: stream_leases, stream_keys.
    """
    positions = [position_of(row) for row in held.rows]
    if held.loaded_upto < held.high:
        apart = [EntryFailure(position=one, attempts=0, delay=0.0, key=keys.get(one)) for one in positions]
        return len(apart) if requeue(held.token, held.loaded_upto, apart) else 0
    return range_sql.SPLIT_RANGE.count(
        token=held.token, positions=positions, keys=[keys.get(position) for position in positions], reason=reason
    )


def expire(worker: uuid.UUID, *, stopped: bool) -> int:
    """
    Expire the range leases of a worker that has exited, and return how many.

    Pass `stopped=True` if the worker was asked to stop. The exit then does not count as a crash. (A range that crashes
    its workers repeatedly is split into single entries.) Locks: stream_leases (skipping).
    """
    return range_sql.EXPIRE_LEASES.count(worker=worker, stopped=stopped)


def renew(held: Collection[LeaseId], lease: float) -> set[LeaseId]:
    """
    Renew the leases of ranges and retry entries, and return the leases that have been lost.

    This never waits. A locked row is not renewed, but does not count as lost while it still has its token. Locks:
    stream_leases, stream_exceptions (skipping).
    """
    ids, tokens = [id for id, _ in held if id is not None], list({token for _, token in held})
    if ranges := [token for id, token in held if id is None]:
        range_sql.RENEW.count(tokens=ranges, lease=f"{lease} seconds")
    if ids:
        range_sql.RENEW_RETRY_ENTRIES.count(ids=ids, tokens=tokens, lease=f"{lease} seconds")
    return lost(held)


def record_progress(held: Collection[StreamLease]) -> None:
    """
    Record that the threads which work through these leases have recently ended a call. See `streams/stalls.py`.

    Locks: stream_cursors, stream_leases, stream_exceptions (skipping).
    """
    stalls_sql.RECORD_PROGRESS.count(
        groups=list({lease.group.id for lease in held}),
        tokens=list({lease.token for lease in held}),
        ids=[id for lease in held for id, _ in lease.holds if id is not None],
    )


def lost(held: Collection[LeaseId]) -> set[LeaseId]:
    """Return the leases that no longer exist in the database under their tokens."""
    ids, tokens = [id for id, _ in held if id is not None], list({token for _, token in held})
    return set(held) - set(range_sql.STILL_HELD.tuples(tokens=tokens, ids=ids))


def columns(failures: Sequence[EntryFailure]) -> dict[str, Any]:
    """Convert failures into the array parameters that the SQL statements expect."""
    return {
        "positions": [failure.position for failure in failures],
        "attempts": [failure.attempts for failure in failures],
        "delays": [failure.delay for failure in failures],
        "keys": [failure.key for failure in failures],
        "exceptions": [failure.exception for failure in failures],
        "tracebacks": [failure.traceback for failure in failures],
        "payloads": [failure.dead and payload_of(failure.dead) for failure in failures],
        "appended_at": [failure.dead and appended_at_of(failure.dead) for failure in failures],
    }
