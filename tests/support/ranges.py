"""Helpers that create streams and consumer groups, and claim ranges as a worker would."""

from __future__ import annotations

import contextlib
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from django_pgbus import Stream
from django_pgbus.models import StreamLog
from django_pgbus.streams import groups, logs
from django_pgbus.streams.consumers import Consumer, consume, consumers
from django_pgbus.streams.consuming import leases
from django_pgbus.streams.consuming.fence import Fence, check_session
from django_pgbus.streams.consuming.leases import GroupId, Range, RangeClaim
from django_pgbus.streams.stream import streams
from tests.support.sessions import execute
from tests.support.waiting import until

LEASE = 30.0


@contextmanager
def empty_registries() -> Iterator[None]:
    """Use empty stream and consumer registries inside the block, and restore them afterwards."""
    before = dict(consumers), dict(streams)
    consumers.clear()
    streams.clear()
    try:
        yield
    finally:
        for registry, was in zip((consumers, streams), before, strict=True):
            registry.clear()
            registry.update(was)


def a_stream(name: str = "ledger", entries: int = 0, **options: Any) -> Stream:
    """Create a stream with `entries` entries, whose payloads are {"n": 1}, {"n": 2} and so on."""
    stream = Stream(name, **options)
    _drop_recreated_stream(name, options.get("partition_size"))
    stream.ensure()
    if entries:
        stream.append_many([{"n": n + 1} for n in range(entries)])
    return stream


def _drop_recreated_stream(name: str, size: int | None) -> None:
    """Drop a stream of this name that `flush` recreated because another test module declares it."""
    for id, made in StreamLog.objects.filter(name=name, groups=None).values_list("id", "partition_size"):
        if made != (size or logs.PARTITION_SIZE) or not Stream(name).head():
            StreamLog.objects.filter(id=id).delete()
            logs.drop(id)
            logs.forget(name)


def a_group(func: Any = None, *, stream: str = "ledger", group: str = "totals", **options: Any) -> Consumer:
    """Declare a group, in this process and in the tables, and return its consumer."""
    consume(stream, group=group, **options)(func or nothing)
    groups.declare([consumers[stream, group]])
    return consumers[stream, group]


def nothing(entries: Any) -> None:
    """Handle entries without doing anything."""


class Claimer:
    """Stands for the stream loop of one worker: it probes a consumer group and claims its ranges, but runs no handler."""

    def __init__(self, stream: str = "ledger", group: str = "totals", *, limit: int = 100) -> None:
        self.group: GroupId = groups.find(stream, group)
        self.system = check_session()
        self.fence = Fence()
        self.worker = uuid.uuid4()
        self.limit = limit
        self.claimed = 0
        self.done: uuid.UUID | None = None

    def probe(self) -> Any:
        """Probe the group, let the fence learn which positions are final, and return the probe's row."""
        (row,) = groups.probe([self.group.id], self.system)
        self.fence.apply_probe(row)
        if self.fence.is_waiting(row):
            self.fence.check_appenders(self.group.stream, (row.pending_head, row.pending_xid))
        self.claimed = row.claimed
        self.fence.may_pass_gaps(self.group.stream)
        return row

    def claim(self, token: uuid.UUID | None = None) -> RangeClaim:
        """Claim a range without probing first."""
        found = leases.claim(
            self.group,
            self.fence,
            self.claimed,
            system=self.system,
            limit=self.limit,
            worker=self.worker,
            lease=LEASE,
            token=token or uuid.uuid4(),
            done=self.done,
        )
        self.done = None
        if found.claimed is not None:
            self.claimed = found.claimed
        return found

    def poll(self) -> list[int]:
        """Probe, claim and return the claimed positions. The previous range is marked as handled."""
        wait_for_other_transactions()
        self.probe()
        held = self.claim().range
        self.done = held and held.token
        return positions(held)


def wait_for_other_transactions() -> None:
    """
    Wait for other tests' transactions on this server, because they delay the proof that a gap is permanent.

    The wait is limited to half a second, since those transactions may be waiting for this test.
    """
    transactions = _other_transactions()
    with contextlib.suppress(AssertionError):
        until(lambda: not transactions & _other_transactions(), seconds=0.5)


def _other_transactions() -> set[Any]:
    return set(
        execute(
            """
            SELECT backend_xid::text FROM pg_stat_activity
            WHERE backend_xid IS NOT NULL
              AND (datname NOT IN (current_database(), 'postgres') OR backend_type = 'autovacuum worker')
            UNION ALL
            SELECT transaction::text FROM pg_prepared_xacts WHERE database <> current_database()
            """
        )
    )


def positions(held: Range | None) -> list[int]:
    """Return the positions of the entries of a range."""
    return [] if held is None else [row[0] for row in held.rows]
