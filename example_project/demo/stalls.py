"""Tell workers that are stuck from workers that are only slow."""

from __future__ import annotations

from django.db.models import Max

from django_pgbus.models import Archived, StoredStep

STALL_TIMEOUT_SECONDS = 90  # The demo gives up after this long without progress.
CHECK_SECONDS = 5  # Counting the workflows' steps is too expensive for every poll.


class StallDetector:
    """
    Watches the progress of the jobs in the databases with these aliases.

    The progress bar counts a workflow as one unit, so it can stand still while thousands of workflows run their steps
    and child jobs. A new step or a finished job therefore counts as progress too. A failed attempt does not.
    """

    def __init__(self, *aliases: str) -> None:
        self._aliases = aliases
        self._state: object = None
        self._checked_at = float("-inf")
        self._changed_at = float("-inf")

    def is_stalled(self, remaining: int, now: float) -> bool:
        """Return whether neither the `remaining` work nor the jobs have advanced for `STALL_TIMEOUT_SECONDS`."""
        if now - self._checked_at >= CHECK_SECONDS:
            self._checked_at = now
            state = (remaining, [_work_done(alias) for alias in self._aliases])
            if state != self._state:
                self._state = state
                self._changed_at = now
        return self._checked_at - self._changed_at > STALL_TIMEOUT_SECONDS


def _work_done(alias: str) -> tuple[object, int]:
    last_finished = Archived.objects.using(alias).aggregate(at=Max("finished_at"))["at"]
    return last_finished, StoredStep.objects.using(alias).count()
