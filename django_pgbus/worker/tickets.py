"""Let only one process of a `runworker` do something. A ticket is a pipe with one byte, which only one process can read."""

from __future__ import annotations

import multiprocessing
import os
from multiprocessing.connection import Connection
from typing import Final

from django_pgbus.worker.config import ProcessPlan

CONNECTION_WARNINGS: Final = "connection_warnings"
THREAD_WARNINGS: Final = "thread_warnings"


def issue() -> Connection:
    """Return a new ticket, which the caller must close."""
    reader, writer = multiprocessing.Pipe(duplex=False)
    with writer:
        os.write(writer.fileno(), b".")
    return reader


def use(ticket: Connection) -> bool:
    """Use up a ticket, and return whether it was unused."""
    return bool(os.read(ticket.fileno(), 1))


def take(plan: ProcessPlan | None, name: str) -> bool:
    """Return whether this process is the first to ask for the ticket `name`."""
    if plan is None or plan.tickets is None:  # There is no supervisor, and so no other process.
        return True
    return name in plan.tickets and use(plan.tickets[name])
