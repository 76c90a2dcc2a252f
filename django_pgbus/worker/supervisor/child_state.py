"""
What one child holds, as it reported it.

Called for every job, so it is sets and dicts of plain values; rows are made only when the child has ended.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, Final, NamedTuple

SHORT_CLAIM: Final = 3  # fields: id, delivery, suspect


class Holding(NamedTuple):
    """A job the child had claimed and not ended."""

    id: int
    delivery: int
    started: bool
    suspect: bool
    running: bool | None = None  # by its board; None if it does not tell
    claimed_at: int | None = None  # see `Token`
    constraint: str | None = None  # "slot" or "event" if more than its own lease may need renewing


class TimedOut(NamedTuple):
    """The run whose hard timeout ended the child."""

    id: int  # 0 for a stream handler
    max_attempts: int | None = None
    ran_for: float = 0.0
    claimed_at: int | None = None

    def is_of(self, held: Holding) -> bool:
        """Return whether the run belongs to this claim, and not to an earlier one with the same id."""
        return held.id == self.id and held.claimed_at == self.claimed_at


class Ledger:
    """The books on one child."""

    def __init__(self) -> None:
        self.state: dict[str, Any] = {}
        self.states = 0
        self.done = 0
        self.timed_out: TimedOut | None = None
        self.leaving: int | None = None
        self.start_error: tuple[str, bool] | None = None  # see starts.py
        self.declared = False  # the subscriptions of its code are written
        self.ran: frozenset[int] | None = None  # what its board said when it was last read
        self.ranges: dict[str, list[Any]] = {}  # the latest stream leases of each group; some may have ended
        self._claims: dict[int, tuple[Any, ...]] = {}
        self._started: set[int] = set()
        self._kinds: dict[str, Callable[[Any], None]] = {
            "claimed": self._claimed,
            "started": self._start,
            "ended": self._end,
            "ranges": self.ranges.update,
            "timed_out": self._time_out,
            "state": self._tell,
            "leaving": self._leave,
            "declared": self._declare,
            "start_error": self._fail_to_start,
        }

    def enter(self, message: tuple[Any, ...]) -> None:
        """Enter one report; unknown kinds are passed over."""
        kind, content = message
        if entry := self._kinds.get(kind):
            entry(content)

    @property
    def phase(self) -> str:
        """Return what the child says it does: starting, running, draining or stopping."""
        return str(self.state.get("state", "running")) if self.states else "starting"

    @property
    def running(self) -> list[int]:
        """Return the ids of the jobs that have started, oldest claim first."""
        return [id for id in self._claims if id in self._started]

    def __len__(self) -> int:
        return len(self._claims)

    def held(self) -> list[Holding]:
        """Return what the child holds; what its board shows has started, however late the report."""
        ran = self.ran
        return [
            Holding(
                id,
                delivery,
                id in self._started or (ran is not None and id in ran),
                suspect,
                None if ran is None else id in ran,
                *more,
            )
            for id, delivery, suspect, *more in self._claims.values()
        ]

    def _claimed(self, claims: Iterable[tuple[Any, ...]]) -> None:
        shared: tuple[Any, ...] = ()  # A short claim has the `claimed_at` of the one before it.
        for claim in claims:
            if len(claim) > SHORT_CLAIM:
                self._claims[claim[0]], shared = claim, (claim[SHORT_CLAIM],)
            else:
                self._claims[claim[0]] = claim + shared
            self._started.discard(claim[0])

    def _start(self, ids: list[int]) -> None:
        # The report of a start is lazy and may come after that of its end.
        self._started.update(id for id in ids if id in self._claims)

    def _end(self, ids: list[int]) -> None:
        self.done += len(ids)
        self._started.difference_update(ids)
        for id in ids:
            self._claims.pop(id, None)

    def _time_out(self, job: int | tuple[Any, ...]) -> None:
        self.timed_out = TimedOut(*job) if isinstance(job, tuple) else TimedOut(job)

    def _tell(self, state: dict[str, Any]) -> None:
        self.state = state
        self.states += 1

    def _fail_to_start(self, error: tuple[str, bool]) -> None:
        self.start_error = error

    def _leave(self, code: int) -> None:
        self.leaving = code

    def _declare(self, done: bool) -> None:  # noqa: FBT001
        self.declared = done
