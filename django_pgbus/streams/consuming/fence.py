"""
Work out which positions of a stream are final, so that a reader can move past gaps without skipping an entry.

A gap is a position without a visible entry. A position is final once the transaction that took it has ended, so a final
gap can never be filled. An observation pairs the stream's head (the last issued position) with a transaction id that is
higher than those of the transactions that were appending then. Once no appender with a lower id is left, all positions up
to that head are final. pg_locks shows the appenders. A snapshot's `xmin` is a lower bound of their ids that costs no
statement, and usually suffices. docs/architecture/streams.md has the proof.

Observations are kept until they are proven. If each poll replaced the previous observation, none would ever become old
enough while transactions overlap.

In the code, `settled` is the position up to which all positions are known to be final. A probe is the read-only statement
by which a worker reads the state of its groups.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, Final

from django.db import connections

from django_pgbus.conf import database
from django_pgbus.exceptions import ConsumeRefused
from django_pgbus.streams import claiming_sql, sql

# The version number of this module's algorithm for deciding when a missing stream position may be skipped. It is stored
# with each consumer group's position (its cursor), and workers refuse to consume a group whose cursor has another number.
FENCE_VERSION: Final = 1
# The maximum number of observations that a worker keeps for one stream while it waits for older appenders to end. An
# observation is a (last issued position, transaction id) pair.
MAX_OBSERVATIONS: Final = 64


@dataclass(slots=True)
class Fence:
    """
    One worker's record of which stream positions are final: their transactions have committed or rolled back.

    A group may only move past a missing position once it is final. The record is discarded when the database connection
    changes.
    """

    # Identifies the PostgreSQL server from which this object's positions were read (`sql.SERVER`). A restart or
    # failover changes the server's identity, and claims that rely on the old positions then do nothing.
    server: str | None = None
    # The cursor's epoch when these positions were read. It changes when the stream is restored or repaired, and claims
    # that rely on the old positions then do nothing.
    epoch: str | None = None
    head: int = 0  # The highest issued position that this worker has seen.
    settled: int = 0  # The transactions of all positions up to this one are known to have ended.
    # When claiming entries, the worker may skip missing positions up to this one. It copies `settled` here after checking
    # that no partition is being attached, because the entries of such a partition could look missing.
    passable: int = 0
    # (last issued position, transaction id) pairs, oldest first. Each is kept until all appenders older than its id have
    # ended, which proves that no more entries can appear up to its position.
    observations: list[tuple[int, int]] = field(default_factory=list)

    def observe(self, head: int, xid: int) -> None:
        """
        Record an observation: the stream's last issued position, and an id above those of its appenders at that time.

        If the list is full, the new observation is dropped. The older ones are kept because the transactions that they wait
        for will end sooner.
        """
        # An observation is only of use if it reaches further than the earlier ones, and than what is already proven.
        newest_head = self.observations[-1][0] if self.observations else self.settled
        if head > newest_head and len(self.observations) < MAX_OBSERVATIONS:
            self.observations.append((head, xid))

    def prove(self, oldest: int, *stored: tuple[int, int | None]) -> None:
        """
        Advance `settled` over the observations that are proven if no appender has a lower id than `oldest`.

        `stored` holds further (head, xid) observations, which any worker may have saved in the cursor. Their xid is None if
        the cursor holds no observation.
        """
        for head, xid in (*self.observations, *stored):
            if xid is not None and xid <= oldest and head > self.settled:
                self.settled = head
        self.observations = [(head, xid) for head, xid in self.observations if head > self.settled]

    def apply_probe(self, row: Any) -> None:
        """Learn what a group's row from `claiming_sql.PROBE` shows, without a further statement."""
        self.head = max(self.head, row.head)

        # The cursor shares other workers' knowledge: what they have proven (`settled_head`), and one unproven observation.
        self.settled = max(self.settled, row.settled_head)
        self.prove(row.xmin, (row.pending_head, row.pending_xid))

    def is_waiting(self, row: Any) -> bool:
        """Return whether the probed group's next position is not proven final, and another observation would not help."""
        next_is_unproven = self.settled <= row.claimed < self.head  # `claimed` is the group's cursor.
        # Some worker has saved an observation in the cursor that covers the next position.
        has_stored_observation = row.pending_xid is not None and row.pending_head > row.claimed
        return bool(next_is_unproven and (has_stored_observation or not self.needs_observation))

    def check_appenders(self, stream: int, *stored: tuple[int, int | None]) -> int | None:
        """
        Advance `settled` as far as the transactions that are appending to the stream allow. `stored` is as in `prove()`.

        If some are left, return an id above theirs, with which a reader that takes no id can observe `head`. Otherwise
        return None.
        """
        found = claiming_sql.APPENDERS.of(stream).row()
        # After a failover, the new server's locks prove nothing about `head`. A `server` of None accepts any server.
        if self.server not in {None, found.server}:
            return None

        if found.oldest is None:  # Nobody is appending, so every position that was issued earlier is final.
            self.settled = max(self.settled, self.head)
            self.observations.clear()
            return None

        self.prove(found.oldest, *stored)
        return int(found.newest) + 1

    def may_pass_gaps(self, stream: int) -> bool:
        """
        Return whether the next claim may skip the missing positions whose transactions are known to have ended.

        It may not while a partition is being attached, because that partition's entries could look missing.

        Call this after `prove()` and before the claim. `claiming_sql.IS_REPARTITIONED` explains why.
        """
        # `passable` is how far claims may skip gaps. It follows `settled` only after the check for such a partition.
        proven = self.settled
        if proven > self.passable and not claiming_sql.IS_REPARTITIONED.of(stream).row().exists:
            self.passable = proven
        return self.passable == proven

    @property
    def needs_observation(self) -> bool:
        """
        Return whether to call `observe()` again: positions were issued since its last call.

        Return False if `observations` is full.
        """
        newest_head = self.observations[-1][0] if self.observations else self.settled
        return self.head > newest_head and len(self.observations) < MAX_OBSERVATIONS

    def forget(self) -> None:
        """Discard what is known about the stream's positions, because the stream's table or the connection has changed."""
        self.head = self.settled = self.passable = 0
        self.observations.clear()


def check_session() -> str:
    """
    Return the server's system identifier, or raise ConsumeRefused if this connection cannot consume streams.

    A consumer must be able to tell that a missing position will never be committed. That is only possible on the
    primary. The consumer also needs a transaction id that is assigned after it has read the stream's last position, so
    the connection must not be inside a transaction.
    """
    connection = connections[database()]
    if connection.in_atomic_block or not connection.get_autocommit():
        raise ConsumeRefused(
            "A stream cannot be consumed inside atomic() or with autocommit off, because each claim must start a new "
            "transaction. In tests, use django_pgbus.testing.consume_stream()."
        )
    session: Any = sql.SESSION.row()
    if session.standby:  # a PostgreSQL replica
        raise ConsumeRefused("A stream must be consumed on the primary, but this connection leads to a standby.")
    if session.wrote:  # The transaction has an id already, which is older than any position that it could read now.
        raise ConsumeRefused("A stream cannot be consumed in a transaction that has already written to the database.")
    return str(session.system)
