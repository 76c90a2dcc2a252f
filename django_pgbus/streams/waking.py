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
        self.streams: set[int] = set()

    def run_after_commit(self) -> None:
        """Send the notifications. This is a named method because Django logs a failed hook by its name."""
        self.has_run = True
        _wake(self.streams, coalesced=time.monotonic() - self.began < wake.COALESCE_SECONDS)


def after_commit(stream: int) -> None:
    """
    Notify the stream's workers after the caller's transaction commits, at most once every 50 ms.

    With autocommit off, Django runs no on_commit() hooks, and workers find the entries by polling.
    """
    connection = connections[database()]
    if connection.in_atomic_block:
        shared_hook(connection, _StreamWakeHook).streams.add(stream)
    elif connection.get_autocommit():
        try:  # Like a robust on_commit() hook, a failed notification must not fail the caller.
            _wake((stream,), coalesced=True)
        except Exception as error:
            signals.wake_failed.send_robust(sender=None, exception=error)


def _wake(streams: set[int] | tuple[int], *, coalesced: bool) -> None:
    now = time.monotonic()
    # Skip a stream if this process sent a notification for it within the last 50 ms. The exception is a transaction
    # that ran longer than 50 ms (`coalesced` is false). Such a transaction appended before the recent notifications
    # were sent, so they do not cover its entries.
    wake.notify(
        [
            ["stream", stream]
            for stream in sorted(streams)
            if wake.should_wake(("stream", stream, ""), now) or not coalesced
        ]
    )
