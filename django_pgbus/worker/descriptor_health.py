"""
Record that a worker process has run out of file descriptors.

The worker reacts in three steps:

1. It closes its idle connections, and runs fewer jobs if one has failed (`pools/throttle.py`).
2. While descriptors are still scarce, it claims nothing and is not ready (`WorkerProcess.on_heartbeat()`).
3. If that lasts, it is replaced (`WorkerProcess._wait_for_exit_reason()`).
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Iterator
from logging import WARNING
from typing import Final

from django_pgbus.execution import descriptors, shortages
from django_pgbus.isolation import thread_health
from django_pgbus.log import log_without_signal
from django_pgbus.queues.message import Delivery

RESERVED: Final = 8
LAST_FEW: Final = 3  # With fewer free descriptors, the process has run out even if no job has failed yet.


@contextlib.contextmanager
def reserving_descriptors() -> Iterator[None]:
    """Hold some descriptors during the block, so that the shutdown after it can connect and store the last outcomes."""
    with contextlib.ExitStack() as reserve:
        with contextlib.suppress(OSError):
            for _ in range(RESERVED):
                reserve.callback(os.close, os.open(os.devnull, os.O_RDONLY))
        yield


def report_excused(job: Delivery) -> None:
    """Name a job that has lacked a descriptor, because it may be the one that holds the files."""
    message = (
        "Job %(id)s (%(task)s) has failed because the process has too many open files. The run uses no attempt. "
        "If this job keeps failing, it may open more files than `ulimit -n` allows."
    )
    log_without_signal("descriptors_refused", WARNING, message, id=job.id, task=job.task)


class DescriptorHealth:
    """Knows since when the descriptors have been scarce. Only the main thread calls `check()`."""

    def __init__(self) -> None:
        self._scarce_since: float | None = None

    def check(self) -> bool:
        """Count the free descriptors, and return whether `are_scarce` has changed."""
        # A busy process under a low `ulimit -n` may stay close to it. That is no trouble while its jobs succeed.
        has_trouble = self.are_scarce or time.monotonic() < shortages.Demand.descriptors
        min_free = descriptors.MIN_FREE if has_trouble else LAST_FEW
        if not self.are_scarce and descriptors.are_scarce(min_free):
            shortages.announce(shortages.Shortage.NO_DESCRIPTORS, is_first=False)  # This closes idle connections.

        are_scarce = descriptors.are_scarce(min_free)
        if are_scarce == self.are_scarce:
            return False

        self._scarce_since = time.monotonic() if are_scarce else None
        if are_scarce:
            message = (
                "Stopped claiming because of %(reason)s. A job may leak files or sockets, or `ulimit -n` is too low."
            )
            log_without_signal("descriptors_scarce", WARNING, message, reason=descriptors.REASON)
        return True

    @property
    def are_scarce(self) -> bool:
        """Return whether the latest check has found too few free descriptors."""
        return self._scarce_since is not None

    def troubles(self) -> list[str]:
        """Return why the worker is not ready."""
        return [descriptors.REASON] if self.are_scarce else []

    def reason_to_exit(self) -> str | None:
        """Return why the process must be replaced, or None. A running job gets time to close its files."""
        since = self._scarce_since
        is_lasting = since is not None and time.monotonic() - since >= thread_health.START_PATIENCE_SECONDS
        return descriptors.REASON if is_lasting else None
