"""
Track which of the entries under one lease are settled, and which of those are not stored yet.

An entry is *settled* once the worker will not call the handler with it again under this lease: its call succeeded or
failed, or the entry was postponed. The handler's thread records that here. The stream loop reads it, so it can store the
finished calls even while a later call hangs.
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
    # The positions that no earlier checkpoint had. The others may have been stored by a write whose reply was lost.
    unsent: set[int]

    @property
    def ahead(self) -> list[int]:
        """Return the positions of the entries that have overtaken an unsettled one."""
        return [position for position in self.positions if position > self.upto]


class Progress:
    """The progress under one lease. One thread settles entries, and one, which may be another, stores checkpoints."""

    def __init__(self, positions: Sequence[int], high: int, *, loaded_upto: int | None = None) -> None:
        self.settled: set[int] = set()
        self.failures: list[EntryFailure] = []
        self.sent: set[int] = set()  # the positions that were part of a checkpoint
        self.is_open = True  # False once the handler's thread has finished with the lease.
        self.is_stored = False  # True once a checkpoint has stored the last entry and ended the lease.
        self.stored_successes = 0
        self.stored_failures: list[EntryFailure] = []
        self._positions = positions
        self._high = high
        self._loaded_upto = high if loaded_upto is None else loaded_upto
        self._first_unsettled = 0  # an index into `_positions`, which may lag behind
        self._unstored: list[int] = []
        self._announced: set[int] = set()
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
            if self.is_open and self._unstored and not self._is_complete():
                return self._checkpoint(())
            return None

    def confirm(self, checkpoint: Checkpoint) -> None:
        """Record that the latest checkpoint is stored."""
        with self._lock:
            del self._unstored[: len(checkpoint.positions)]
            self.stored_successes += len(checkpoint.positions) - len(checkpoint.failures)
            self.stored_failures += checkpoint.failures
            self.is_stored = checkpoint.upto == self._high

    def close(self) -> int:
        """Allow no further interim checkpoint, and return the position up to which every entry is settled."""
        with self._lock:
            self.is_open = False
            return self._upto(())

    def unannounced(self, failures: Sequence[EntryFailure]) -> list[EntryFailure]:
        """Return those of `failures` that no earlier call has returned, so that each gets one signal."""
        found = [failure for failure in failures if failure.position not in self._announced]
        self._announced.update(failure.position for failure in found)
        return found

    def _is_complete(self) -> bool:
        return len(self.settled) == len(self._positions)

    def _checkpoint(self, succeeding: Sequence[int]) -> Checkpoint:
        positions = [*self._unstored, *succeeding]
        unsent = set(self._unstored) - self.sent
        unsent.update(succeeding)  # If an earlier transaction has sent them, it was rolled back.
        self.sent.update(unsent)
        return Checkpoint(
            upto=self._upto(succeeding),
            positions=positions,
            failures=self.failures[len(self.stored_failures) :],
            unsent=unsent,
        )

    def _upto(self, succeeding: Sequence[int]) -> int:
        if len(self.settled) + len(succeeding) == len(self._positions):
            return self._loaded_upto
        while self._positions[self._first_unsettled] in self.settled:
            self._first_unsettled += 1
        passing = set(succeeding)
        index = self._first_unsettled
        while self._positions[index] in passing or self._positions[index] in self.settled:
            index += 1
        return self._positions[index] - 1
