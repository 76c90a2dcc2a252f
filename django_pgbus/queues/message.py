"""What a worker holds: a delivery, and the part of the line it came from."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from django_pgbus.postgres.arrays import numbers

# Identifies one delivery: id, delivery number, and the time of the claim in microseconds since 1970. The first two are
# not enough, because a standby that lagged behind issues them again after a failover.
Token = tuple[int, int, int]


class Level(NamedTuple):
    """A part of the line: workers look at their levels in order."""

    queue: str
    priority: int
    suspect: bool = False


@dataclass(slots=True, eq=False)
class Delivery:
    """
    One claim of a message by this process.

    `started`, `ended`, `superseded`, `discard`, `hand_back` (its process stops) and `not_picked_up` (it fails without
    having run) are written by the thread that learns of it; `confirmed_at` is the monotonic time before the last statement
    that set or renewed its lease was sent, and `lease` how many seconds of silence from then on mean that somebody else
    may run it. `ready_at` is since when it stood in the line, as a monotonic time of this process; None is not known.
    Its repr, which error trackers send with the frames of a traceback, holds no arguments.
    """

    position: int
    id: int
    level: Level
    delivery: int
    attempts: int
    task: str
    backend: str
    payload: str = field(repr=False)
    errors: str | None = field(repr=False)
    enqueued_at: datetime
    confirmed_at: float
    claimed_at: int = 0  # by the database's clock, in microseconds since 1970
    lease: float = float("inf")
    constraints: str | None = None  # what must hold while it runs, as the components of the task wrote it
    batch: int | None = None  # that counts it when it ends
    event: UUID | None = None  # that it is a handler's copy of, with its topic; neither for a task
    topic: str | None = None
    server: str | None = None  # that an event was claimed from; None for a task
    ready_at: float | None = None
    started: bool = False
    superseded: bool = False
    discard: bool = False
    hand_back: bool = False
    ended: bool = False
    not_picked_up: Exception | None = None
    started_at: float = 0.0

    @property
    def queue(self) -> str:
        """Return the name of its queue."""
        return self.level.queue

    @property
    def token(self) -> Token:
        """Return what a renewal or settlement must match."""
        return self.id, self.delivery, self.claimed_at

    def may_be_taken_over(self, now: float) -> bool:
        """Return whether it is superseded, or was not confirmed for a lease: it must not start any more."""
        return self.superseded or now - self.confirmed_at > self.lease


def token_arrays(deliveries: Sequence[Delivery]) -> dict[str, str]:
    """Return the tokens of these deliveries as the parameters of a statement."""
    return {
        "ids": numbers([d.id for d in deliveries]),
        "deliveries": numbers([d.delivery for d in deliveries]),
        "claimed_at": numbers([d.claimed_at for d in deliveries]),
    }
