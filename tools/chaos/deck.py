"""A shuffled deck of faults. The whole deck is used before it is shuffled again, and each fault is recorded."""

from __future__ import annotations

import random
import time
from collections import Counter
from collections.abc import Callable
from datetime import datetime
from typing import Any, Final, NamedTuple

from tools.chaos.recording import patiently

WAY: Final = ("drop", "refuse", "delay", "stall", "stall_and_reset", "cut")  # what happens on the way to the server
NOTE: Final = "INSERT INTO chaos_faults (name, pids, after, before, detail) VALUES (%s, %s, %s, clock_timestamp(), %s)"


class Lasting(NamedTuple):
    """A fault that is still active: whether it is over, how it ends, and what to record then."""

    is_over: Callable[[], bool]
    end: Callable[[], list[int] | None]
    name: str
    pids: list[int]
    after: datetime
    detail: str


class Deck:
    """
    The faults, by name.

    A fault returns the affected process ids and an optional detail. A lasting fault also returns its length in seconds,
    or a function that says whether it is over, and a function that ends it, which may return more affected processes.
    """

    def __init__(self, seed: int, faults: dict[str, Callable[[], Any]]) -> None:
        self.random = random.Random(f"{seed}/faults")
        self.faults, self.names = faults, list(faults)
        self.happened: Counter[str] = Counter(dict.fromkeys(self.names, 0))
        self.decks = 0  # that are through
        self.lasting: list[Lasting] = []
        self._deck: list[str] = []

    def strike(self) -> None:
        """Inject the next fault of the deck."""
        if not self.names:
            return
        if not self._deck:
            self._deck = self.random.sample(self.names, len(self.names))
        name = self._deck.pop()
        if any(self.must_wait(name, lasting) for lasting in self.lasting):
            self._deck.insert(0, name)
            return
        self.happened[name] += 1
        after = now()
        done = self.faults[name]()
        pids, detail = done[0], str(done[1]) if len(done) > 1 else ""
        if len(done) > 2:
            is_over = done[2] if callable(done[2]) else _timer(done[2])
            self.lasting.append(Lasting(is_over, done[3], name, pids, after, detail))
        else:
            patiently(NOTE, name, pids, after, detail)
        self.decks += not self._deck

    def must_wait(self, name: str, lasting: Lasting) -> bool:
        """Return whether a fault cannot begin while another one lasts."""
        return name in WAY and lasting.name in WAY

    def end(self, *, all_of_them: bool = False) -> None:
        """End the lasting faults whose time is over."""
        for lasting in self.lasting[:]:
            if lasting in self.lasting and (all_of_them or lasting.is_over()):
                self.lasting.remove(lasting)  # first: ending may take a while, in which others end
                pids = dict.fromkeys([*lasting.pids, *(lasting.end() or ())])
                patiently(NOTE, lasting.name, list(pids), lasting.after, lasting.detail)


def _timer(seconds: float) -> Callable[[], bool]:
    due = time.monotonic() + seconds
    return lambda: time.monotonic() >= due


def now() -> datetime:
    ((moment,),) = patiently("SELECT clock_timestamp()")
    return moment  # type: ignore[no-any-return]
