"""Retry the reads and writes of a workflow's steps while the database is down."""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import partial
from typing import Final, TypeVar

from django.db import Error, connections

from django_pgbus.conf import database
from django_pgbus.runtime.execution import aborting, shortages, timeouts
from django_pgbus.storage.postgres.retrying import MAX_BUSY_SECONDS, is_connection_loss, is_temporary
from django_pgbus.storage.queues.message import Delivery

T = TypeVar("T")

# Seconds to wait before each new try after a database error. Later, the job's lease has probably expired.
RECONNECT_DELAYS: Final = (0.0, 0.1, 0.5, 1.0, 2.0, 2.0, 2.0, 2.0)
# If so many rounds of those tries lose the connection although the server answers, the write itself is the cause.
MAX_SUSPECT_ROUNDS: Final = 2
MAX_RENEWAL_WAIT_SECONDS: Final = 10.0
RENEWAL_POLL_SECONDS: Final = 0.05


def with_reconnects(call: Callable[[], T], on_error: Callable[[Exception], None] = lambda error: None) -> T:
    """Return the result of `call`, and repeat it after temporary database errors. `call` must be safe to repeat."""
    connection = connections[database()]
    for delay in RECONNECT_DELAYS:
        try:
            return call()
        except Exception as error:
            is_disconnected = is_connection_loss(error)
            # Reconnecting would destroy the transaction of a TestCase.
            if connection.in_atomic_block or not is_temporary(error):
                raise
            on_error(error)
        if is_disconnected:
            connection.close()
        time.sleep(delay)
    return call()


def until_stored(write: Callable[[], T], job: Delivery, is_stopped: Callable[[], bool]) -> T:
    """
    Like `with_reconnects()`, but also outlast a long lock or outage, because giving up would lose a finished step.

    `is_stopped` tells whether the worker is stopping the job for good. The job's timeout is paused meanwhile.
    """
    began_at = time.monotonic()
    suspect_rounds = 0
    with timeouts.paused():
        while True:
            try:
                # `pgbus status` reports writes that a reachable database keeps refusing.
                stored = with_reconnects(write, on_error=partial(shortages.note_failed_write, since=began_at))
            except Exception as error:
                # A shortage, such as a full disk, postpones the job instead, and the step runs again.
                if not is_temporary(error) or shortages.behind(error):
                    raise
                is_late = time.monotonic() >= began_at + MAX_BUSY_SECONDS
                if is_late or is_stopped() or connections[database()].in_atomic_block:
                    raise
                if is_connection_loss(error) and _is_reachable():
                    suspect_rounds += 1
                else:
                    suspect_rounds = 0
                if suspect_rounds >= MAX_SUSPECT_ROUNDS:
                    raise
            else:
                _wait_for_renewal(job, is_stopped)
                return stored


def _is_reachable() -> bool:
    connection = connections[database()]
    connection.close()
    try:
        connection.ensure_connection()
    except Error:
        return False
    return connection.is_usable()  # A pooler accepts connections while its server is down.


def _wait_for_renewal(job: Delivery, is_stopped: Callable[[], bool]) -> None:
    """Give the heartbeat time to reconnect too, because the next step would end a run whose lease is overdue."""
    deadline = time.monotonic() + MAX_RENEWAL_WAIT_SECONDS
    while aborting.may_be_lost(job) and not is_stopped() and time.monotonic() < deadline:
        time.sleep(RENEWAL_POLL_SECONDS)
