"""
Route stream entries into queues, one job for each entry, for consumer groups with `route_to`.

Every visible entry is routed immediately, even if a lower position is still missing. Only the group's cursor (`mark` in
this module) waits until the transaction that took the missing position has ended. Entries routed above the cursor are
recorded in pgbus_stream_routed until the cursor passes them, so no entry is routed twice. Each routing step is one
transaction that locks the cursor.
"""

from __future__ import annotations

import json
import uuid
from collections.abc import Sequence
from typing import Final, NamedTuple

from django.db import transaction

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.exceptions import ConsumeRefused
from django_pgbus.formats import payload
from django_pgbus.postgres import idle_transactions
from django_pgbus.postgres.cleanup import savepoint_per_query
from django_pgbus.postgres.retrying import is_lock_timeout
from django_pgbus.postgres.values import texts
from django_pgbus.queues import wake
from django_pgbus.queues.message import Level
from django_pgbus.streams import retry_entries, routing_sql
from django_pgbus.streams.consumers import Consumer, route_queue
from django_pgbus.streams.consuming import leases
from django_pgbus.streams.consuming.calling import describe_failure
from django_pgbus.streams.consuming.fence import FENCE_VERSION, Fence
from django_pgbus.streams.consuming.leases import GroupId, Row, position_of
from django_pgbus.streams.entry import Entry
from django_pgbus.streams.partitions import in_autocommit

# The most entries after the consumer group's saved position that one routing transaction reads.
MAX_SCANNED_ENTRIES: Final = 5000
# The most stream entries that one transaction turns into jobs.
MAX_ROUTED_ENTRIES: Final = 1000


class RoutingStep(NamedTuple):
    """The result of one routing transaction."""

    claimed: int  # the cursor's position afterwards
    has_more: bool  # More entries may be ready.
    has_advanced: bool  # This step has routed an entry or moved the cursor.


def route(consumer: Consumer, group: GroupId, fence: Fence, low: int, *, system: str) -> RoutingStep | None:
    """
    Enqueue jobs for the visible entries after the group's cursor, and advance the cursor.

    The cursor stops at a missing position that a running transaction may still commit.

    Return None if the group is paused, if its cursor does not match the stream, or if the server or the ids have
    changed. Raises ConsumeRefused inside a transaction. Locks: stream_cursors, stream_routed.
    """
    if not in_autocommit():
        raise ConsumeRefused(
            "Routing must start a new transaction, so it cannot run inside atomic() or with autocommit off."
        )
    with transaction.atomic(using=database()):
        return route_in_transaction(consumer, group, fence, low, system=system)


def route_claimed(consumer: Consumer, group: GroupId, *, worker: uuid.UUID, lease: float) -> bool:
    """
    Enqueue jobs for entries that were left unfinished before the group had `route_to`.

    One call takes one range of entries whose lease has expired, and the entries that are due for a retry. Return
    whether any were found. Locks: stream_leases (skipping), stream_exceptions (skipping).
    """
    with transaction.atomic(using=database()):
        held = leases.reclaim(group, worker=worker, lease=lease, token=uuid.uuid4())
        if held is not None:
            _enqueue_jobs(consumer, held.rows)
            if held.loaded_upto < held.high:
                leases.requeue(held.token, held.loaded_upto)
            else:
                leases.commit(held.token)
        retries = retry_entries.claim(group, limit=MAX_ROUTED_ENTRIES, token=uuid.uuid4(), lease=lease)
        _enqueue_jobs(consumer, [retry.row for retry in retries if retry.row is not None])
        for retry in retries:
            if retry.row is not None:
                retry_entries.done(retry)
            else:
                retry_entries.dead_letter(
                    retry,
                    exception="builtins.LookupError",
                    traceback=retry_entries.MISSING_ENTRY_ERROR,
                )
    return held is not None or bool(retries)


def route_in_transaction(
    consumer: Consumer, group: GroupId, fence: Fence, low: int, *, system: str
) -> RoutingStep | None:
    """
    Like `route()`, but inside the caller's transaction.

    `fence` records which missing positions can no longer be committed. The caller must make sure that this record stays
    valid, normally by opening the transaction just before this call.
    """
    # Use the stream's last position as read before this transaction. To learn when a missing position can no longer be
    # committed, fence.py pairs it with this transaction's id. That is only correct if the position was read before the id
    # was assigned.
    head = fence.head
    cursor = routing_sql.LOCK_TO_ROUTE.of(group.stream).row(
        **group.params, fence=FENCE_VERSION, system=system, server=fence.server, epoch=fence.epoch
    )
    if cursor is None:
        return None
    mark = cursor.claimed
    upper = group.upper(mark, MAX_SCANNED_ENTRIES)
    (_, _, header, _), *rows = sorted(
        routing_sql.UNROUTED.of(group.stream).tuples(group=group.id, low=mark, upper=upper, limit=MAX_SCANNED_ENTRIES)
    )
    seen, xmin, xid = json.loads(header)
    # Work out which missing positions can no longer be committed, using the xmin of the snapshot that returned `rows`.
    # Do not use another worker's result: it could come from a newer snapshot, which has entries that `rows` lacks.
    fence.prove(xmin, (cursor.pending_head, cursor.pending_xid))
    visible = [position for position, _, _, _ in rows]
    unrouted, unloaded = leases.loaded(
        [(position, at, text) for position, at, text, is_routed in rows if not is_routed]
    )
    end = upper
    if len(rows) == MAX_SCANNED_ENTRIES:
        end = visible[-1]
    if unloaded:
        end = unloaded[0] - 1
    if len(unrouted) > MAX_ROUTED_ENTRIES:
        end = position_of(unrouted[MAX_ROUTED_ENTRIES]) - 1
        unrouted = unrouted[:MAX_ROUTED_ENTRIES]
    moved = max(_last_contiguous(mark, visible, end), min(fence.passable, end))
    _enqueue_jobs(consumer, unrouted)
    above = [position for position, _, _ in unrouted if position > moved]
    if above:
        routing_sql.RECORD_ROUTED.count(group=group.id, positions=above)
    is_free = cursor.pending_xid is None or cursor.pending_head <= max(fence.settled, mark)
    waits = moved == mark and head > mark
    # Write the cursor row even if its position is unchanged but later entries were routed. A claim that is waiting for
    # the row's lock then sees that the row was updated, and checks for entries that are already routed.
    if moved > mark or above or (is_free and waits):
        if is_free:
            pending_head = head
            pending_xid = xid if waits else None
        else:
            pending_head = cursor.pending_head
            pending_xid = cursor.pending_xid
        routing_sql.ADVANCE_CURSOR.count(
            group=group.id,
            mark=moved,
            anchor=position_of(unrouted[-1]) if unrouted else None,
            settled=fence.settled,
            pending_head=pending_head,
            pending_xid=None if pending_xid is None else str(pending_xid),
        )
    if moved > mark:
        routing_sql.PURGE_ROUTED.count(group=group.id, mark=moved)
    fence.observe(head, xid)
    fence.head = max(fence.head, seen)
    has_more = bool(unrouted) or (moved > mark and fence.head > moved)
    return RoutingStep(claimed=moved, has_more=has_more, has_advanced=bool(unrouted) or moved > mark)


def _last_contiguous(mark: int, positions: Sequence[int], end: int) -> int:
    """Return the last position of the unbroken run of entries after the position `mark`, but at most `end`."""
    for position in positions:
        if position != mark + 1 or position > end:
            break
        mark = position
    return mark


def _enqueue_jobs(consumer: Consumer, rows: Sequence[Row]) -> None:
    """Enqueue a job for each entry that is routed to a queue, and notify workers after the commit."""
    with savepoint_per_query(database()):
        queues = [_queue(consumer, row) for row in rows]
    chosen = [(queue, row) for queue, row in zip(queues, rows, strict=True) if queue is not None]
    if not chosen:
        return
    sent = routing_sql.ROUTE.tuples(
        queues=texts([queue for queue, _ in chosen]),
        payloads=texts([f'{{"position":{position},"at":{at},"payload":{text}}}' for _, (position, at, text) in chosen]),
        task=consumer.path,
        topic=consumer.name,
    )
    wake.after_commit({Level(queue, priority): position for queue, priority, position in sent})


def _queue(consumer: Consumer, row: Row) -> str | None:
    """
    Return the queue for an entry, or None if the entry is to be skipped.

    If the `route_to` function fails, the `route_broken` signal is sent and the entry goes to the queue "unrouted", so
    that it is not lost.
    """
    if isinstance(consumer.route_to, str):
        return consumer.route_to
    assert consumer.route_to is not None
    position, at, text = row
    idle_transactions.note_progress()
    try:
        queue = consumer.route_to(Entry(consumer.stream, position, payload.decode_value(text), at))
        return None if queue is None else route_queue(queue)
    except BaseException as error:  # Includes SystemExit.
        if is_lock_timeout(error):  # The stream loop has set that limit, and tries again.
            raise
        masked = describe_failure(consumer, row, error).exc_info
        signals.route_broken.send_robust(sender=None, handler=consumer.path, position=position, exception=masked)
        return FALLBACK_QUEUE


FALLBACK_QUEUE: Final = route_queue("unrouted")
