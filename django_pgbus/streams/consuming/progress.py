"""
Track which of the entries under one lease are settled, and which of those are not stored yet.

An entry is settled once the handler will not get it again under this lease: its call succeeded or failed, or it was
postponed. The handler thread records that here, so that the stream loop can store the finished calls while a later one
hangs.

A checkpoint is one write of the entries that were settled since the previous one. Until `confirm()` says that it is
stored, the next checkpoint contains the same entries again. The stream loop writes one every second. A transactional
handler's thread instead writes one in each call's transaction, which includes the call's own entries (`succeeding`).
"""

from __future__ import annotations

import threading
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from django_pgbus.streams.consuming.leases import EntryFailure


@dataclass(slots=True, kw_only=True)
class Checkpoint:
    """The entries that were settled since the last stored checkpoint. Storing one twice is harmless."""

    upto: int  # Every entry up to this position is settled.
    positions: list[int]
    failures: list[EntryFailure]  # The entries among `positions` that failed or were postponed.
    # Those of `positions` that cannot be stored yet. The others may be, by an earlier write whose reply was lost. Storing a
    # retry entry ends the lease on its row, so only the rows of these positions can show whether the lease was lost.
    unsent: set[int]

    @property
    def ahead(self) -> list[int]:
        """Return the positions of the entries that have overtaken an unsettled one, which waits for its key."""
        return [position for position in self.positions if position > self.upto]


class Progress:
    """The progress under one lease. One thread settles entries, and one, which may be another, stores checkpoints."""

    def __init__(self, positions: Sequence[int], high: int, *, loaded_upto: int | None = None) -> None:
        """
        Begin with no entry settled. `positions` are those of the entries to handle, in ascending order.

        `high` is the lease's last position. `loaded_upto` is lower if the byte limit has kept later entries from being read.
        """
        self.settled: set[int] = set()
        self.failures: list[EntryFailure] = []  # the settled entries that failed or were postponed
        self.sent: set[int] = set()  # the positions that were part of a checkpoint, confirmed or not
        self.is_open = True  # False once the handler's thread has finished with the lease.
        self.is_stored = False  # True once a checkpoint has stored the last entry and ended the lease.

        # What the confirmed checkpoints have stored.
        self.stored_successes = 0
        self.stored_failures: list[EntryFailure] = []

        self._positions = positions
        self._high = high
        self._loaded_upto = high if loaded_upto is None else loaded_upto
        self._first_unsettled = 0  # an index into `_positions`, which may lag behind
        self._unstored: list[int] = []  # the settled positions that no confirmed checkpoint had, oldest first
        self._signalled: set[int] = set()  # the positions of the failures that `take_unsignalled()` has returned
        self._lock = threading.Lock()

    def succeed(self, positions: Sequence[int]) -> None:
        """Record that the call with these entries has succeeded."""
        with self._lock:
            self.settled.update(positions)
            self._unstored += positions

    def set_aside(self, failures: Sequence[EntryFailure]) -> None:
        """Record entries that failed or were postponed. A checkpoint contains all of them or none."""
        positions = [failure.position for failure in failures]
        with self._lock:
            self.settled.update(positions)
            self._unstored += positions
            self.failures += failures

    def checkpoint(self, succeeding: Sequence[int] = ()) -> Checkpoint:
        """Return what is not stored yet. `succeeding` adds the entries of a call whose transaction is about to commit."""
        with self._lock:
            return self._checkpoint(succeeding)

    def interim_checkpoint(self) -> Checkpoint | None:
        """Return what is not stored yet, or None if there is nothing or if the end of the lease is about to store it."""
        with self._lock:
            lease_is_ending = not self.is_open or len(self.settled) == len(self._positions)
            if lease_is_ending or not self._unstored:
                return None
            return self._checkpoint(succeeding=())

    def confirm(self, checkpoint: Checkpoint) -> None:
        """Record that the latest checkpoint is stored."""
        with self._lock:
            # The handler's thread may have settled further entries since the checkpoint was taken. They must stay.
            del self._unstored[: len(checkpoint.positions)]
            self.stored_successes += len(checkpoint.positions) - len(checkpoint.failures)
            self.stored_failures += checkpoint.failures
            self.is_stored = checkpoint.upto == self._high  # Such a checkpoint also ends the lease.

    def close(self) -> int:
        """Allow no further interim checkpoint, and return the position up to which every entry is settled."""
        with self._lock:
            self.is_open = False
            return self._settled_upto(succeeding=())

    def take_unsignalled(self, failures: Sequence[EntryFailure]) -> list[EntryFailure]:
        """Return those of `failures` that this method has not returned before, so that each gets one signal."""
        unsignalled = [failure for failure in failures if failure.position not in self._signalled]
        self._signalled.update(failure.position for failure in unsignalled)
        return unsignalled

    def _checkpoint(self, succeeding: Sequence[int]) -> Checkpoint:
        """Build a checkpoint of the unstored entries and of `succeeding`. The caller holds the lock."""
        positions = [*self._unstored, *succeeding]

        # An entry of an earlier checkpoint may be stored, if only the reply was lost. That cannot be true of
        # `succeeding`: if an earlier transaction has sent those entries, it was rolled back.
        unsent = set(self._unstored) - self.sent
        unsent.update(succeeding)
        self.sent.update(unsent)

        # Failures are stored in the order in which they were recorded, so the unstored ones are at the end of the list.
        unstored_failures = self.failures[len(self.stored_failures) :]
        return Checkpoint(
            upto=self._settled_upto(succeeding), positions=positions, failures=unstored_failures, unsent=unsent
        )

    def _settled_upto(self, succeeding: Sequence[int]) -> int:
        """Return the position up to which every entry is settled or in `succeeding`. The caller holds the lock."""
        # If no entry is left, also pass the positions after the last one, which are gaps or need no handling.
        if len(self.settled) + len(succeeding) == len(self._positions):
            return self._loaded_upto  # the lease's last position, unless the byte limit has left entries unread

        # Remember how far the settled entries reach, so that the next search need not begin at the first entry.
        while self._positions[self._first_unsettled] in self.settled:
            self._first_unsettled += 1

        # Go on over `succeeding` without remembering it, because that call's transaction may yet be rolled back.
        succeeding_positions = set(succeeding)
        index = self._first_unsettled
        while self._positions[index] in succeeding_positions or self._positions[index] in self.settled:
            index += 1
        return self._positions[index] - 1  # the position just before the first entry that is left
