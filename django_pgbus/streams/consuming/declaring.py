"""Declare a worker's consumer groups from the stream thread, which must not wait long for any one of them."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from typing import Final

from django_pgbus.postgres import is_conflict
from django_pgbus.streams import groups
from django_pgbus.streams.consumers import Consumer

LOCK_TIMEOUT: Final = "50ms"
RETRY_SECONDS: Final = 0.25


class GroupDeclarer:
    """Declares groups in rounds. A round ends at its first lock timeout, and the next one tries that group last."""

    def __init__(self, on_error: Callable[[Exception], None]) -> None:
        self._on_error = on_error
        self._left = groups.Unconfirmed(changed=[], postponed=[])
        self.due_at = float("inf")  # the monotonic time of the next round

    @property
    def is_waiting(self) -> bool:
        """Return whether a new or changed group has yet to be stored."""
        return bool(self._left.changed)

    def start(self, consumers: Iterable[Consumer]) -> None:
        """Make a round due for all of these consumers."""
        self._left = groups.Unconfirmed(changed=list(consumers), postponed=[])
        self.due_at = 0.0

    def run_round(self) -> None:
        """Declare the remaining groups. One that fails for another reason than a lock is reported and dropped."""
        if self._attempt(self._confirm):
            changed = self._left.changed
            while changed and self._attempt(lambda: groups.declare_one(changed[0], lock_timeout=LOCK_TIMEOUT)):
                del changed[0]
            if changed:
                changed.append(changed.pop(0))
        is_done = not self._left.changed and not self._left.postponed
        self.due_at = float("inf") if is_done else time.monotonic() + RETRY_SECONDS

    def _confirm(self) -> None:
        remaining = self._left.changed + self._left.postponed
        self._left = groups.Unconfirmed(changed=remaining, postponed=[])  # After an error, each is tried separately.
        self._left = groups.confirm(remaining)

    def _attempt(self, step: Callable[[], None]) -> bool:
        """Run `step`, and return False if it conflicted with another transaction and must be repeated."""
        try:
            step()
        except Exception as error:
            if is_conflict(error):
                return False
            self._on_error(error)
        return True
