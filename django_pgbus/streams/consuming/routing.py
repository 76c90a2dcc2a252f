"""
Route stream entries into queues, one job for each entry, for consumer groups with `route_to`.

Every visible entry is routed immediately, even if a lower position is still missing. Only the group's cursor waits
until the transaction that took the missing position has ended. Entries routed above the cursor are recorded in
pgbus_stream_routed until the cursor passes them, so no entry is routed twice. Each step is one transaction that locks
the cursor.

`fence.py` learns from observations when a gap may be passed. An observation pairs the last issued position (`head`) with a
newer transaction id. It is proven once all older appends have ended, and the gaps up to that position are then final. The
cursor stores one observation (`pending_head`, `pending_xid`), so that other workers can use it too.
"""

from __future__ import annotations

import json
import uuid
from collections.abc import Sequence
from typing import Any, Final, NamedTuple

from django.db import transaction

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.exceptions import ConsumeRefused
from django_pgbus.storage.formats import payload
from django_pgbus.storage.postgres import idle_transactions
from django_pgbus.storage.postgres.after_commit import in_autocommit
from django_pgbus.storage.postgres.cleanup import savepoint_per_query
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.retrying import is_lock_timeout
from django_pgbus.storage.postgres.values import texts
from django_pgbus.storage.queues import wake
from django_pgbus.storage.queues.message import Level
from django_pgbus.streams import retry_entries, routing_sql
from django_pgbus.streams.consumers import Consumer, route_queue
from django_pgbus.streams.consuming import leases
from django_pgbus.streams.consuming.calling import describe_failure
from django_pgbus.streams.consuming.fence import FENCE_VERSION, Fence
from django_pgbus.streams.consuming.leases import GroupId, Row, position_of
from django_pgbus.streams.entry import Entry

# The most entries after the consumer group's saved position that one routing transaction reads.
MAX_SCANNED_ENTRIES: Final = 5000
# The most stream entries that one transaction turns into jobs.
MAX_ROUTED_ENTRIES: Final = 1000
FALLBACK_QUEUE: Final = route_queue("unrouted")  # for the entries for which the `route_to` function fails


class RoutingStep(NamedTuple):
    """The result of one routing transaction."""

    claimed: int  # the cursor's position afterwards
    has_more: bool  # More entries may be ready.
    has_advanced: bool  # This step has routed an entry or moved the cursor.


def route(consumer: Consumer, group: GroupId, fence: Fence, *, system: str) -> RoutingStep | None:
    """
    Enqueue jobs for the visible entries after the group's cursor, and advance the cursor.

    The cursor stops at a missing position that a running transaction may still commit. `system` is the cluster's system
    identifier.

    Route nothing and return None if the group is paused, or if what the worker knows about it is out of date:

    - The cursor's positions belong to another cluster or sequence, as after a restore.
    - The server has restarted or failed over since `fence` was filled.
    - The row ids in `group` no longer belong to the names of the group and its stream. A database that was restored or
      created again can give them to others.

    Raises ConsumeRefused inside a transaction. Locks: stream_cursors, stream_routed.
    """
    if not in_autocommit():
        raise ConsumeRefused(
            "Routing must start a new transaction, so it cannot run inside atomic() or with autocommit off."
        )
    with transaction.atomic(using=database()), idle_timeout():
        return route_in_transaction(consumer, group, fence, system=system)


def route_claimed(consumer: Consumer, group: GroupId, *, worker: uuid.UUID, lease: float) -> bool:
    """
    Enqueue jobs for entries that were left unfinished before the group had `route_to`.

    One call takes one range of entries whose lease has expired, and the entries that are due for a retry. Return
    whether any were found. Locks: stream_leases (skipping), stream_exceptions (skipping).
    """
    with transaction.atomic(using=database()), idle_timeout():
        expired_range = leases.reclaim(group, worker=worker, lease=lease, token=uuid.uuid4())
        if expired_range is not None:
            _enqueue_jobs(consumer, expired_range.rows)
            # Leave the entries beyond the byte limit to the next call.
            if expired_range.loaded_upto < expired_range.high:
                leases.requeue(expired_range.token, expired_range.loaded_upto)
            else:
                leases.commit(expired_range.token)

        retries = retry_entries.claim(group, limit=MAX_ROUTED_ENTRIES, token=uuid.uuid4(), lease=lease)
        _enqueue_jobs(consumer, [retry.row for retry in retries if retry.row is not None])
        for retry in retries:
            if retry.row is not None:
                retry_entries.complete(retry)  # The job replaces the retry entry.
            else:  # The entry has been deleted from the stream, so there is nothing to enqueue.
                retry_entries.dead_letter(
                    retry,
                    exception="builtins.LookupError",
                    traceback=retry_entries.MISSING_ENTRY_ERROR,
                )
    return expired_range is not None or bool(retries)


def route_in_transaction(consumer: Consumer, group: GroupId, fence: Fence, *, system: str) -> RoutingStep | None:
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
    if cursor is None:  # The group is paused, or a restore or failover has made `group` or `fence` out of date.
        return None
    old_cursor = cursor.claimed

    # Read the entries after the cursor. The row that sorts first is no entry, but carries three values about the snapshot.
    scan_bound = group.upper(old_cursor, MAX_SCANNED_ENTRIES)
    (_, _, header, _), *rows = sorted(
        routing_sql.UNROUTED.of(group.stream).tuples(
            group=group.id, low=old_cursor, upper=scan_bound, limit=MAX_SCANNED_ENTRIES
        )
    )
    current_head, xmin, xid = json.loads(header)

    # Work out which missing positions can no longer be committed, using the xmin of the snapshot that returned `rows`.
    # Do not use another worker's result: it could come from a newer snapshot, which has entries that `rows` lacks.
    fence.prove(xmin, (cursor.pending_head, cursor.pending_xid))

    # The cursor moves up to the first gap, or further if the gaps are final, but never beyond what this step has covered.
    visible = [position for position, _, _, _ in rows]
    to_route, covered_upto = _entries_to_route(rows, scan_bound)
    before_first_gap = _last_contiguous(old_cursor, visible, covered_upto)
    new_cursor = max(before_first_gap, min(fence.passable, covered_upto))
    has_moved = new_cursor > old_cursor

    _enqueue_jobs(consumer, to_route)
    routed_above_cursor = [position for position, _, _ in to_route if position > new_cursor]
    if routed_above_cursor:  # Record that they have jobs, because the next step reads them again.
        routing_sql.RECORD_ROUTED.execute(group=group.id, positions=routed_above_cursor)

    # Store an observation if a gap keeps the cursor from moving. Replace an earlier one only once it is proven or passed, or
    # overlapping producers could keep any from ever being proven.
    may_replace_observation = cursor.pending_xid is None or cursor.pending_head <= max(fence.settled, old_cursor)
    waits_at_gap = new_cursor == old_cursor and head > old_cursor
    has_new_observation = may_replace_observation and waits_at_gap

    # Write the cursor row even if its position is unchanged but later entries were routed. A claim that is waiting for
    # the row's lock then sees that the row was updated, and checks for entries that are already routed.
    if has_moved or routed_above_cursor or has_new_observation:
        if may_replace_observation:
            pending_head = head
            pending_xid = xid if waits_at_gap else None  # Without an id, the cursor holds no observation.
        else:
            pending_head = cursor.pending_head
            pending_xid = cursor.pending_xid
        routing_sql.ADVANCE_CURSOR.execute(
            group=group.id,
            claimed=new_cursor,
            # After a restore, the anchor's entry shows whether the stream still matches the cursor.
            anchor=position_of(to_route[-1]) if to_route else None,
            settled=fence.settled,
            pending_head=pending_head,
            pending_xid=None if pending_xid is None else str(pending_xid),
        )
    if has_moved:  # The records of routed entries are not needed once the cursor has passed them.
        routing_sql.PURGE_ROUTED.execute(group=group.id, claimed=new_cursor)

    # Keep this step's observation in this process too, so that a later step can prove it.
    fence.observe(head, xid)
    fence.head = max(fence.head, current_head)

    has_routed = bool(to_route)
    has_more = has_routed or (has_moved and fence.head > new_cursor)
    return RoutingStep(claimed=new_cursor, has_more=has_more, has_advanced=has_routed or has_moved)


def _entries_to_route(rows: Sequence[tuple[Any, ...]], scan_bound: int) -> tuple[list[Row], int]:
    """
    Return the entries that get a job in this step, and the position up to which no visible entry then lacks one.

    `rows` are the visible entries after the cursor, up to the position `scan_bound`. Some may have a job already.
    """
    to_route, beyond_byte_limit = leases.loaded(
        [(position, at, text) for position, at, text, is_routed in rows if not is_routed]
    )

    # Three limits can end the step before `scan_bound`: on the rows read, on their bytes, and on the number of jobs.
    covered_upto = scan_bound
    if len(rows) == MAX_SCANNED_ENTRIES:
        covered_upto, _, _, _ = rows[-1]
    if beyond_byte_limit:
        covered_upto = beyond_byte_limit[0] - 1
    if len(to_route) > MAX_ROUTED_ENTRIES:
        covered_upto = position_of(to_route[MAX_ROUTED_ENTRIES]) - 1
        to_route = to_route[:MAX_ROUTED_ENTRIES]
    return to_route, covered_upto


def _last_contiguous(after: int, positions: Sequence[int], end: int) -> int:
    """Return the last position of the unbroken run of entries that follows the position `after`, but at most `end`."""
    last = after
    for position in positions:
        if position != last + 1 or position > end:
            break
        last = position
    return last


def _enqueue_jobs(consumer: Consumer, rows: Sequence[Row]) -> None:
    """Enqueue a job for each entry that is routed to a queue, and notify workers after the commit."""
    with savepoint_per_query(database()):  # A failed query of the `route_to` function must not abort the transaction.
        queues = [_queue_for(consumer, row) for row in rows]
    chosen = [(queue, row) for queue, row in zip(queues, rows, strict=True) if queue is not None]
    if not chosen:
        return

    # A job's payload wraps the entry. It is built as text, because the entry's own payload is JSON text already.
    jobs = routing_sql.ROUTE.tuples(
        queues=texts([queue for queue, _ in chosen]),
        payloads=texts([f'{{"position":{position},"at":{at},"payload":{text}}}' for _, (position, at, text) in chosen]),
        task=consumer.path,
        topic=consumer.name,
    )
    # The statement returns the jobs' positions in their queues, not the entries' positions in the stream.
    wake.after_commit({Level(queue, priority): position for queue, priority, position in jobs})


def _queue_for(consumer: Consumer, row: Row) -> str | None:
    """
    Return the queue for an entry, or None if the entry is to be skipped.

    If the `route_to` function fails, the `route_broken` signal is sent and the entry goes to the queue "unrouted", so
    that it is not lost.
    """
    if isinstance(consumer.route_to, str):
        return consumer.route_to

    assert consumer.route_to is not None
    position, at, text = row
    idle_transactions.note_progress()  # The time that the transaction may stay idle starts again for each entry.
    try:
        queue = consumer.route_to(Entry(consumer.stream, position, payload.decode_value(text), at))
        return None if queue is None else route_queue(queue)
    except BaseException as error:  # Includes SystemExit.
        # A query of the function has hit the stream loop's short `lock_timeout`. The function is not at fault, and the
        # loop tries again.
        if is_lock_timeout(error):
            raise
        masked = describe_failure(consumer, row, error).exc_info
        signals.route_broken.send_robust(sender=None, handler=consumer.path, position=position, exception=masked)
        return FALLBACK_QUEUE
