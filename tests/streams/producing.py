"""Helpers for stream tests that control the order in which producers' transactions end."""

from __future__ import annotations

import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from django.db import connections

from django_pgbus import Stream
from django_pgbus.runtime.execution.timeouts import TimeoutWatch
from django_pgbus.streams.consumers import Consumer
from django_pgbus.streams.consuming.group_runner import GroupRunner
from django_pgbus.streams.consuming.loop import StreamLoop
from django_pgbus.streams.logs_sql import log_table
from django_pgbus.streams.stream import streams
from tests.support.ranges import Claimer, a_group, a_stream
from tests.support.running import a_plan
from tests.support.sessions import Session, execute, sessions
from tests.support.waiting import until

TRIES = 20


def append(stream: Stream | str, number: int = 1) -> int:
    """Append with plain SQL and no savepoint, and return the last position. `stream` may be a partition's name."""
    table = stream if isinstance(stream, str) else log_table(stream.id())
    rows = execute(f"INSERT INTO {table} (payload) SELECT '{{}}' FROM generate_series(1, {number}) RETURNING position")
    return int(rows[-1][0])


def append_in_vain(stream: Stream, number: int = 1) -> None:
    """Leave a gap of `number` positions in the stream, as a rolled-back append does."""
    execute(f"SELECT nextval('{log_table(stream.id())}_position') FROM generate_series(1, {number})")


def take_id() -> int:
    """Assign a transaction id to the current transaction and return it."""
    return int(execute("SELECT pg_current_xact_id()::text")[0][0])


def begin_to_append(stream: Stream) -> None:
    """Take the id and the lock that an append takes just before its position."""
    take_id()
    stream.head()


def xmax() -> int:
    """Return the snapshot's xmax: one more than the highest completed transaction id."""
    return int(execute("SELECT pg_snapshot_xmax(pg_current_snapshot())::text")[0][0])


def undisturbed(id: int, own: int = 1) -> bool:
    """Return whether at most `own` transaction ids were assigned since `id`. This call also uses an id."""
    return take_id() <= id + own + 1


def log_of(stream: Stream) -> list[int]:
    """Return the positions of all entries."""
    return [position for (position,) in execute(f"SELECT position FROM {log_table(stream.id())} ORDER BY position")]


def cursor(stream: str = "ledger", group: str = "totals") -> Any:
    """Return (claimed, committed, settled_head, pending_head, whether pending_xid is set) for a group."""
    ((*found,),) = execute(
        "SELECT claimed, committed, settled_head, pending_head, pending_xid IS NOT NULL FROM pgbus_stream_cursors"
        " WHERE group_id = (SELECT groups.id FROM pgbus_stream_groups AS groups JOIN pgbus_streams AS streams"
        " ON streams.id = groups.stream_id WHERE streams.name = %s AND groups.name = %s)",
        [stream, group],
    )
    return tuple(found)


def two_producers(older: Session, newer: Session, **group: Any) -> tuple[Stream, int]:
    """
    Set up a stream where a newer, open transaction holds position 1 and an older one has committed position 2.

    Return the stream and the newer transaction's id. The scenario needs that id to be at or above the snapshot's
    `xmax`. Any other transaction that completes in the meantime, even autovacuum's, breaks this, so the setup is
    retried.
    """
    for _ in range(TRIES):
        stream = a_stream(f"ledger{len(streams)}")
        a_group(stream=stream.name, **group)
        older.open()
        newer.open()
        older.do(take_id)
        id = newer.do(take_id)
        assert newer.do(append, stream) == 1
        assert older.do(append, stream) == 2
        older.commit()
        if id >= newer.do(xmax):
            return stream, id
        newer.roll_back()
    raise AssertionError("others of this cluster do not stop to write")


def polls(claimer: Claimer, times: int = 3) -> list[int]:
    """Poll `times` times and return the claimed positions. Passing a gap takes two polls: observe, then confirm."""
    return [position for _ in range(times) for position in claimer.poll()]


def polls_by_new_workers(stream: str = "ledger", times: int = 3) -> list[int]:
    """Like `polls()`, but use a newly started worker for each poll."""
    return [position for _ in range(times) for position in Claimer(stream).poll()]


def lapse_ranges() -> None:
    """Make all range leases expire one second ago."""
    execute("UPDATE pgbus_stream_leases SET until = statement_timestamp() - interval '1 second'")


class Followed:
    """A stream loop for one consumer group that the test advances one iteration at a time."""

    def __init__(self, session: Session, follower: StreamLoop) -> None:
        self.session, self.follower = session, follower

    @property
    def runner(self) -> GroupRunner:
        return self.follower._runners[0]

    def steps(self, times: int = 1) -> None:
        """Run `times` iterations of the loop, each with a fresh probe."""
        for _ in range(times):
            self.follower.catch_up()
            self.session.do(self.follower.step)

    def fails(self) -> BaseException:
        """Run an iteration that must fail, call the loop's error handler, and return the error."""
        self.follower.catch_up()
        error = self.session.begin(self.follower.step).exception()
        assert error is not None
        self.session.do(self.follower.on_error, error)
        return error

    def until_handled(self, upto: int) -> None:
        """Run iterations until all entries up to position `upto` are handled and committed."""

        def done() -> bool:
            self.steps()
            rows = execute("SELECT 1 FROM pgbus_stream_leases")
            return self.runner.claimed >= upto and not rows and not self.runner.busy

        until(done)


@contextmanager
def followed(*consumers: Consumer, **plan: Any) -> Iterator[Followed]:
    """Yield a stream loop that the test advances manually."""
    with sessions() as session:
        follower = StreamLoop(
            plan=a_plan(poll=1e9, **plan),  # Polls follow the clock, and none may fall into a test.
            worker=uuid.uuid4(),
            consumers=consumers,
            watch=TimeoutWatch(),
            on_deadline_set=lambda: None,
            on_progress=lambda: None,
            on_lease_lost=lambda: None,
        )
        session.do(connections.close_all)  # The loop opens its own connection.
        followed = Followed(session, follower)
        try:
            yield followed
        finally:
            follower.drain()
            for runner in follower._runners:
                runner.end()
            session.do(follower.disconnect)
