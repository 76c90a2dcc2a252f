"""
Notify workers that a stream has new entries.

As for queues (`queues/wake.py`), the NOTIFY is sent after the commit. If sending fails, the caller sees no error and
workers find the entries with their next poll.
"""

from __future__ import annotations

import time

from django.db import connections

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.postgres.after_commit import shared_hook
from django_pgbus.queues import wake


class _StreamWakeHook:
    """An on_commit() hook that collects the streams to which one transaction has appended."""

    __slots__ = ("began", "has_run", "streams")

    def __init__(self) -> None:
        self.has_run = False
        self.began = time.monotonic()
        self.streams: dict[int, int] = {}  # {stream id: the last position that this process appended}

    def run_after_commit(self) -> None:
        """Send the notifications. This is a named method because Django logs a failed hook by its name."""
        self.has_run = True
        _wake(self.streams, coalesced=time.monotonic() - self.began < wake.COALESCE_SECONDS)


def after_commit(stream: int, position: int) -> None:
    """
    Notify the stream's workers after the caller's transaction commits, unless they are polling anyway.

    `position` is the last position that this process appended. It only serves to estimate how busy the stream is.

    With autocommit off, Django runs no on_commit() hooks, and workers find the entries by polling.
    """
    connection = connections[database()]
    if connection.in_atomic_block:
        shared_hook(connection, _StreamWakeHook).streams[stream] = position
    elif connection.get_autocommit():
        try:  # Like a robust on_commit() hook, a failed notification must not fail the caller.
            _wake({stream: position}, coalesced=True)
        except Exception as error:
            signals.wake_failed.send_robust(sender=None, exception=error)


def _wake(streams: dict[int, int], *, coalesced: bool) -> None:
    added = [(("stream", stream), position, ["stream", stream]) for stream, position in sorted(streams.items())]
    wake.notify_of_commit(added, coalesced=coalesced)
