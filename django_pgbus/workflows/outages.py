"""Outlast a brief database outage. `WorkflowRun.bookkeeping()` ends the run after a longer one."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final, TypeVar

from django.db import connections

from django_pgbus.conf import database
from django_pgbus.execution import shortages, timeouts
from django_pgbus.postgres.retrying import MAX_BUSY_SECONDS, is_busy, is_connection_loss, is_temporary

T = TypeVar("T")

# Seconds to wait before each new try after a database error. Later, the job's lease has probably expired.
RECONNECT_DELAYS: Final = (0.0, 0.1, 0.5, 1.0, 2.0, 2.0, 2.0, 2.0)


def with_reconnects(call: Callable[[], T]) -> T:
    """Return the result of `call`, and repeat it after temporary database errors. `call` must be safe to repeat."""
    connection = connections[database()]
    for delay in RECONNECT_DELAYS:
        try:
            return call()
        except Exception as error:
            is_lost = is_connection_loss(error)
            # Reconnecting would destroy the transaction of a TestCase.
            if connection.in_atomic_block or not is_temporary(error):
                raise
        if is_lost:
            connection.close()
        time.sleep(delay)
    return call()


def while_busy(call: Callable[[], T], is_leaving: Callable[[], bool]) -> T:
    """Like `with_reconnects()`, but also outlast a long lock, because giving up would repeat a finished step."""
    deadline = time.monotonic() + MAX_BUSY_SECONDS
    with timeouts.paused():
        while True:
            try:
                return with_reconnects(call)
            except Exception as error:
                may_pass = is_busy(error) and not shortages.behind(error) and time.monotonic() < deadline
                if not may_pass or is_leaving() or connections[database()].in_atomic_block:
                    raise
