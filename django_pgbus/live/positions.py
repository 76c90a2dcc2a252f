"""
Read a stream in order for a reader that stores nothing in the database, without skipping an entry that commits late.

A position is final once the transaction that took it has ended, and only a final gap may be passed. The stream's `Fence`
finds that out by observing the open appends. All positions up to its `settled` are final, and reads may pass the gaps up
to its `passable`. `head` is the last issued position. The reader takes no transaction id, so it also works in a request's
transaction. docs/architecture/streams.md has the proof.

A restart or failover may issue positions again, so it gives the stream a new `identity`. A reader that may have missed
entries is reset: it continues from a final position, and its browser reloads the page.
"""

from __future__ import annotations

import re
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Any, Final, NamedTuple

from asgiref.sync import sync_to_async

from django_pgbus.exceptions import ConsumeRefused
from django_pgbus.live import sql
from django_pgbus.storage.formats.payload import decode_value
from django_pgbus.storage.postgres.after_commit import in_autocommit
from django_pgbus.streams import logs
from django_pgbus.streams.consuming.fence import Fence
from django_pgbus.streams.entry import Entry
from django_pgbus.streams.stream import Stream, check_stream_name

PAGE_ENTRIES: Final = 1000
PAGE_BYTES: Final = 2 << 20
# How long `position()` waits for the appends that are in progress. Afterwards it returns an earlier position.
APPEND_WAIT_SECONDS: Final = 0.25
APPEND_POLL_SECONDS: Final = 0.02
# While an append is open, a process that has only just begun to observe may know only a very old final position. A browser
# would be sent all entries since then. If there are more than this, `position()` returns an UNPROVEN cursor instead.
MAX_REPEATS: Final = 10_000
OBSERVING_PAUSE_SECONDS: Final = 30.0  # After a longer pause, a fence's observations count as old.
# The identity of a cursor that is issued while a long append keeps recent positions from being proven final. No process can
# resume from it, so its client is reset once its position is final.
UNPROVEN: Final = "unproven"
_CURSOR: Final = re.compile(r"([0-9]{1,18})(?:-([0-9a-z]{1,12})([0-9a-z]{0,20}))?")


@dataclass(slots=True)
class _Fence(Fence):
    """
    A fence that also tells why `settled` is behind the head.

    The positions after `head_when_observing_began` were observed as they were issued, so open appends hold them back.
    Those up to it may have been final for a long time, without this process having been there to prove it.
    """

    identity: str = ""  # of the server and the sequence
    observed_at: float = float("-inf")
    head_when_observing_began: int = 0


_fences: dict[str, _Fence] = {}  # by stream name


class Cursor(NamedTuple):
    """A position, with the identity of the server and sequence that issued it. An empty identity matches any."""

    position: int
    identity: str
    # A checksum of the position and time of the newest entry up to `position`. After a failover, the new server lets the
    # browser resume if its own entry matches.
    anchor: str = ""

    def __str__(self) -> str:
        return f"{self.position}-{self.identity}{self.anchor}" if self.identity else str(self.position)

    @classmethod
    def parse(cls, text: str) -> Cursor | None:
        """Return the cursor that `str()` turned into this text, or None if the text is malformed."""
        match = _CURSOR.fullmatch(text)
        if match is None:
            return None
        return cls(position=int(match[1]), identity=match[2] or "", anchor=match[3] or "")


@dataclass(frozen=True, slots=True)
class Page:
    """The next entries of a stream, and the cursor to continue from."""

    end: Cursor
    entries: Sequence[Entry] = ()
    ids: Sequence[Cursor] = ()  # one for each entry
    size: int = 0  # characters in the payloads
    has_more: bool = False
    is_reset: bool = False  # The reader may have missed entries before `end`.


def position(stream: Stream | str) -> str:
    """
    Return a position from which `stream_response()` misses nothing, to pass to it as `?after=`.

    Call this before reading the data of the page. Entries that the page already shows may be sent again.
    """
    with _reading(name_of(stream)) as reader:
        return str(reader.final_cursor())


async def aposition(stream: Stream | str) -> str:
    """See position()."""
    return await sync_to_async(position, thread_sensitive=True)(stream)


def name_of(stream: Stream | str) -> str:
    """Raise InvalidStream for a malformed name. This does not check that the stream exists."""
    return stream.name if isinstance(stream, Stream) else check_stream_name(stream)


def read_page(name: str, cursor: Cursor | None) -> Page:
    """Return the entries after `cursor` that no other entry can still precede. Without a cursor, only find a start."""
    with _reading(name) as reader:
        if cursor is None:
            return Page(reader.final_cursor())
        page = reader.read(cursor.position)
        if not page.entries and reader.state.head > cursor.position and reader.may_pass_gap(cursor.position):
            page = reader.read(cursor.position)
        if reader.has_lost(cursor.position, page):
            return _reset(reader, cursor)
        # A bare position, as in `?after=0`, has no identity, and is taken to be this server's.
        if cursor.identity in {"", page.end.identity}:
            return page
        if cursor.identity == UNPROVEN:  # An append that was still open may have added entries before this position.
            return _reset(reader, cursor)

        # Another server issued the cursor.
        can_resume = reader.can_resume(cursor)
        if can_resume is None:  # Send nothing, and ask again at the next poll.
            return Page(cursor)
        return page if can_resume else _reset(reader, cursor)


def _reset(reader: _Reader, cursor: Cursor) -> Page:
    """Return the page that resets a reader, or an empty page if the reset must wait."""
    start = reader.final_cursor()
    # A browser gets an UNPROVEN cursor while a long append is open. If it reloaded before that append has ended, it could
    # get another one and reload again. So its reset waits until its position is final. After a failover, the stream may
    # end before that position, and it is then enough that the whole stream is final.
    lowest_start = min(cursor.position, reader.state.head) if cursor.identity == UNPROVEN else 0
    if start.identity == UNPROVEN or start.position < lowest_start:
        return Page(cursor)
    return Page(start, has_more=True, is_reset=True)


@contextmanager
def _reading(name: str) -> Iterator[_Reader]:
    """
    Yield a reader with a copy of the stream's fence, and share that copy afterwards, so that threads need no lock.

    If one thread overwrites another's fence, some positions merely have to be proven final again.
    """
    shared_fence = _fences.get(name) or _Fence()
    reader = _Reader(name, replace(shared_fence, observations=list(shared_fence.observations)))
    yield reader
    if not reader.state.has_written:  # A transaction treats its own appends as final, which is not true for others.
        _fences[name] = reader.fence


class _Reader:
    """
    Reads one stream on this thread's connection.

    `state` describes the stream as of the latest `read()`: its `identity`, its `head`, and `earlier`, the position and time
    of the newest entry up to where that read began, or None. A read with `limit=0` only refreshes it.
    """

    def __init__(self, name: str, fence: _Fence) -> None:
        self.fence = fence
        self.state: Any = None
        self._name = name
        self._id = logs.find(name).id

    def read(self, after: int, limit: int = PAGE_ENTRIES) -> Page:
        """Return the entries after a position, up to the first gap that may not be passed."""
        fence = self.fence
        rows = sql.READ_ENTRIES.of(self._id).rows(
            stream=self._id, after=after, final=max(after, fence.passable), limit=limit, bytes=PAGE_BYTES
        )
        self.state = state = rows[0]
        _check_connection(state)
        if state.identity != fence.identity:  # Positions may be issued again, so the old fence's proofs do not hold.
            self.fence = _Fence(server=state.server, identity=state.identity)
            if fence.passable > after:  # The statement may have skipped gaps because of those proofs.
                return self.read(after, limit)
        if state.position is None:  # The only row describes the stream, and has no entry.
            anchor = _anchor(*state.earlier) if state.earlier else ""
            return Page(Cursor(after, state.identity, anchor))

        last = rows[-1].position
        # The entries continue from a final position without an open gap, so they are final too.
        if after <= self.fence.settled < last:
            self.fence.settled = last
        entries = [Entry(self._name, row.position, decode_value(row.payload), row.appended_at) for row in rows]
        ids = [Cursor(row.position, state.identity, _anchor(row.position, row.appended_at)) for row in rows]
        size = sum(len(row.payload) for row in rows)
        return Page(end=ids[-1], entries=entries, ids=ids, size=size, has_more=state.head > last)

    def may_pass_gap(self, after: int) -> bool:
        """Return whether another `read()` may get past the gap that stopped the last one."""
        before = max(after, self.fence.passable)
        self._observe()
        if self.fence.settled > before:
            self.fence.may_pass_gaps(self._id)  # `passable` catches up, unless a partition is being attached.
        return self.fence.passable > before

    def has_lost(self, after: int, page: Page) -> bool:
        """Return whether `after` was never issued, or retention may have removed the entries that followed it."""
        if after > self.state.head:
            return True
        if page.entries and page.entries[0].position == after + 1:
            return False
        # A gap that may not be passed yet can still be filled by an open append, so it is no loss.
        return self.fence.passable > after and self._may_have_expired(after)

    def can_resume(self, cursor: Cursor) -> bool | None:
        """
        Return whether a browser can resume here from another server's cursor, without missing an entry.

        Return None while an open append could still add an entry up to the cursor. Call this after reading from the cursor.
        """
        identity = self.state.identity
        earlier_position = self.state.earlier[0] if self.state.earlier else 0
        if cursor.position > earlier_position:  # An open append may hold a position in between.
            self._observe()
            self.read(cursor.position, limit=0)
            if self.fence.settled < cursor.position or self.state.identity != identity:
                return None
        # Without an entry up to the cursor, this server has none that the browser could have missed.
        return not self.state.earlier or _anchor(*self.state.earlier) == cursor.anchor

    def final_cursor(self) -> Cursor:
        """Return the highest position that is known to be final, or an UNPROVEN cursor if that knowledge is too old."""
        self.read(0, limit=0)
        deadline = time.monotonic() + APPEND_WAIT_SECONDS
        old_observations = set(self.fence.observations)
        while not self._observe():
            # Stop waiting for the open appends at the deadline, or at once if an earlier call has observed them already.
            # Otherwise one long append would slow down every request.
            if time.monotonic() >= deadline or old_observations.intersection(self.fence.observations):
                self.read(self.fence.settled)  # Consecutive visible entries are final too.
                settled = self.fence.settled
                self.read(settled, limit=0)
                # If this process began to observe late, `settled` can be very old. A browser that starts there is sent
                # entries that its page already shows. Refuse that start if they are too many, or if retention may have
                # removed some, which would reset the browser at once.
                repeats = self.fence.head_when_observing_began - settled
                if repeats > MAX_REPEATS or (repeats > 0 and self._may_have_expired(settled)):
                    return Cursor(self.state.head, UNPROVEN)
                break
            time.sleep(APPEND_POLL_SECONDS)
        cursor = Cursor(self.fence.settled, self.state.identity)
        # One more read finds the anchor. If the server has changed meanwhile, it has not proven the position, so the
        # cursor keeps the old identity and gets no anchor.
        anchored_cursor = self.read(cursor.position, limit=0).end
        return anchored_cursor if anchored_cursor.identity == cursor.identity else cursor

    def _observe(self) -> bool:
        """Update the fence from the appends that are in progress. Return whether all positions up to the head are final."""
        fence = self.fence
        head = self.state.head
        now = time.monotonic()
        # After a long pause, observing begins anew, because `settled` has not followed the appends in the meantime.
        if now - fence.observed_at > OBSERVING_PAUSE_SECONDS:
            fence.head_when_observing_began = head
        fence.head = head
        fence.observed_at = now
        # `check_appenders()` advances `settled`. If appends are still open, it returns a transaction id above theirs. The
        # fence keeps that id with `head`, so that a later check can prove `head` final once they have ended.
        if fence.settled < head and (xid_above_appenders := fence.check_appenders(self._id)):
            fence.observe(head, xid_above_appenders)
        return bool(fence.settled >= head)

    def _may_have_expired(self, after: int) -> bool:
        # The gaps that retention leaves look like those of rolled-back appends. It removes the oldest entries first,
        # though, so it has not got past `after` while an earlier entry is left. Position 0 never has an earlier entry, so
        # there only the stream's age can rule retention out.
        return not self.state.earlier and bool(after or self.state.outlived_retention)


def _anchor(position: int, appended_at: int) -> str:
    return f"{(appended_at + position) % (1 << 40):x}"


def _check_connection(state: Any) -> None:
    if state.is_standby:
        raise ConsumeRefused("Live updates must read a stream on the primary, but this connection leads to a standby.")
    if not state.may_read_sequence:
        raise ConsumeRefused("Live updates must read the stream's sequence. Grant SELECT on it to the database role.")
    if state.keeps_snapshot and not in_autocommit():
        raise ConsumeRefused(
            "live.position() needs READ COMMITTED, because an older snapshot would hide entries before the position. "
            "Call it before the transaction begins."
        )
