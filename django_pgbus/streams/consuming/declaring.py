"""
Declare a worker's consumer groups, that is, store them and their streams in the database.

The stream loop (`loop.py`) does this in the thread that claims entries for all groups, so it must not wait long for any
one of them. A group whose row is locked is left for a later round. The other groups run meanwhile, but a burst does not
exit before that group has run too.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from typing import Final

from django_pgbus.storage.postgres import is_conflict
from django_pgbus.streams import groups
from django_pgbus.streams.consumers import Consumer

LOCK_TIMEOUT: Final = "50ms"  # how long the declaration of one group waits for a lock
RETRY_SECONDS: Final = 0.25  # the wait for the next round while groups remain


class GroupDeclarer:
    """Declares groups in rounds. A round ends at its first lock timeout, and the next one tries that group last."""

    def __init__(self, on_error: Callable[[Exception], None]) -> None:
        self._on_error = on_error
        self._remaining = groups.Unconfirmed(changed=[], postponed=[])
        self.due_at = float("inf")  # the monotonic time of the next round, or infinity if no group remains

    @property
    def is_waiting(self) -> bool:
        """Return whether a new or changed group has yet to be stored."""
        return bool(self._remaining.changed)

    def start(self, consumers: Iterable[Consumer]) -> None:
        """Make a round due for all of these consumers."""
        self._remaining = groups.Unconfirmed(changed=list(consumers), postponed=[])
        self.due_at = 0.0

    def run_round(self) -> None:
        """Declare the remaining groups. One that fails for another reason than a lock is reported and dropped."""
        if self._attempt(self._confirm_unchanged):
            self._declare_changed()

        is_done = not self._remaining.changed and not self._remaining.postponed
        self.due_at = float("inf") if is_done else time.monotonic() + RETRY_SECONDS

    def _confirm_unchanged(self) -> None:
        """Confirm the groups that are already stored as they are declared, and keep the others in `_remaining`."""
        consumers = self._remaining.changed + self._remaining.postponed

        # This first value stays if `confirm()` raises. All groups then count as changed, so each is tried separately.
        self._remaining = groups.Unconfirmed(changed=consumers, postponed=[])
        self._remaining = groups.confirm(consumers)

    def _declare_changed(self) -> None:
        """Store the new and changed groups one by one, until one of them meets a lock."""
        changed = self._remaining.changed
        while changed:
            if not self._attempt(lambda: groups.declare_one(changed[0], lock_timeout=LOCK_TIMEOUT)):
                changed.append(changed.pop(0))  # The next round tries this group last, so that it holds up no other.
                return
            del changed[0]  # The group is stored, or its error has been reported.

    def _attempt(self, step: Callable[[], None]) -> bool:
        """
        Run `step`, and return False if it conflicted with another transaction and must be repeated.

        Any other error is reported, and the result is True, so that the round goes on.
        """
        try:
            step()
        except Exception as error:
            if is_conflict(error):
                return False
            self._on_error(error)
        return True
