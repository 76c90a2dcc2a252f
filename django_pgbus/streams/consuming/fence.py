"""
Work out which positions of a stream are final, so that a group can move past gaps without skipping an entry.

A position is final once the transaction that took it has ended. To prove that, a worker makes an *observation*: it
reads the stream's head (the last issued position), and takes a transaction id in a later statement. Once the `xmin` of
any snapshot has reached that id, all positions up to that head are final. docs/architecture/streams.md has the proof.

Observations are kept until they are proven. If each poll replaced the previous observation, none would ever become old
enough while transactions overlap.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, Final

from django.db import connections

from django_pgbus.conf import database
from django_pgbus.exceptions import ConsumeRefused
from django_pgbus.streams import sql

# The version of the rule above. Workers halt a group whose cursor was written with another version.
FENCE: Final = 1
# The most unproven observations that a worker keeps for one stream.
MAX_OBSERVATIONS: Final = 64


@dataclass(slots=True)
class Fence:
    """One worker's knowledge of which positions of a stream are final. It is discarded when the connection changes."""

    # The server that these values came from (`sql.SERVER`). Claims based on them do nothing on any other server.
    server: str | None = None
    head: int = 0  # The highest issued position that this worker has seen.
    settled: int = 0  # All positions up to this one are proven to be final.
    # Claims may pass gaps up to this position: it is final, and no partition was being attached after the proof.
    passable: int = 0
    observations: list[tuple[int, int]] = field(default_factory=list)  # (head, xid), both ascending

    def observe(self, head: int, xid: int) -> None:
        """
        Record an observation: the stream's head, and a transaction id taken by a later statement.

        If the list is full, the new observation is dropped. The older ones are kept because they will be proven sooner.
        """
        newest = self.observations[-1][0] if self.observations else self.settled
        if head > newest and len(self.observations) < MAX_OBSERVATIONS:
            self.observations.append((head, xid))

    def prove(self, xmin: int, *stored: tuple[int, int | None]) -> None:
        """
        Mark positions as final for each observation whose transaction id is at or below a snapshot's `xmin`.

        `stored` holds further (head, xid) observations, which any worker may have saved in the cursor.
        """
        for head, xid in (*self.observations, *stored):
            if xid is not None and xid <= xmin and head > self.settled:
                self.settled = head
        self.observations = [(head, xid) for head, xid in self.observations if head > self.settled]

    @property
    def wants_more(self) -> bool:
        """Return whether a new observation is useful: the head is past the newest one, and the list is not full."""
        newest = self.observations[-1][0] if self.observations else self.settled
        return self.head > newest and len(self.observations) < MAX_OBSERVATIONS

    def forget(self) -> None:
        """Discard all observations and proofs, because the stream's table or the connection has changed."""
        self.head = self.settled = self.passable = 0
        self.observations.clear()


def check_session() -> str:
    """
    Return the server's system identifier, or raise ConsumeRefused if this connection cannot consume streams.

    Only the primary can prove that positions are final. The proof also needs a transaction id that is newer than the
    observed head, so it cannot be made inside a transaction that began earlier.
    """
    connection = connections[database()]
    if connection.in_atomic_block or not connection.get_autocommit():
        raise ConsumeRefused(
            "A stream cannot be consumed inside atomic() or with autocommit off, because each claim must start a new "
            "transaction. In tests, use django_pgbus.testing.consume_stream()."
        )
    session: Any = sql.SESSION.row()
    if session.standby:
        raise ConsumeRefused("A stream must be consumed on the primary, but this connection leads to a standby.")
    if session.wrote:
        raise ConsumeRefused("A stream cannot be consumed in a transaction that has already written to the database.")
    return str(session.system)
