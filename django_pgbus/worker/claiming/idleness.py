"""
Track whether this process has run out of jobs, which ends a worker that runs with `--burst`.

The consumer records its polls and claims here, and the main thread reads the result. The main thread also checks that the
process holds no job. But a job counts as held only after its claim has returned, so the process must not look idle while a
claim is under way.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager


class Idleness:
    """What the polls and claims have shown about the remaining work."""

    def __init__(self, lease_seconds: float, *, has_queues: bool) -> None:
        self._lease_seconds = lease_seconds
        # Polls set this. A claim that returns jobs clears it, and so does a thread that reschedules a job.
        self.found_nothing = False
        # The monotonic time at which the last poll that found nothing began. If any work has ended since then, the main
        # thread asks for another poll. A process without queues never polls, so infinity spares it that.
        self.empty_at = 0.0 if has_queues else float("inf")
        # A claim may raise an error and still have committed, which leases jobs that this process does not know about.
        self.unknown_leases_expire_at = 0.0
        self._is_claiming = False  # a claim has been sent, and its jobs do not count as held yet

    @property
    def is_idle(self) -> bool:
        """Return whether the last poll found nothing, and no job has been claimed since."""
        return self.found_nothing and not self._is_claiming

    @contextmanager
    def sending_claim(self) -> Iterator[None]:
        """Wrap the statement of a claim. The process is not idle until `end_claim()` or the next poll."""
        self._is_claiming = True
        try:
            yield
        except BaseException:
            # The claim may have committed. Until its leases have expired, an empty poll does not prove that no work is left.
            self.unknown_leases_expire_at = time.monotonic() + self._lease_seconds
            raise

    def end_claim(self) -> None:
        """Record that the claim is over, and that its jobs now count as held by this process."""
        self._is_claiming = False

    def on_poll(self, began: float, *, found_nothing: bool) -> None:
        """Record the conclusion of a poll that started at the monotonic time `began`."""
        self.found_nothing = found_nothing
        self._is_claiming = False  # A claim that has raised an error never reaches `end_claim()`.
        if found_nothing:
            self.empty_at = began
