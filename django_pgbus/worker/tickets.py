"""
Let only one process of a `runworker` do something, such as log a warning.

A ticket is a pipe that holds one byte, and whose writing end is closed. The first process to read it gets the byte, and
every later one gets the end of the file at once. The supervisor issues the tickets in `stages.once_per_worker()`, and
passes them to its worker processes in their plan.
"""

from __future__ import annotations

import multiprocessing
import os
from multiprocessing.connection import Connection
from typing import Final

from django_pgbus.worker.config import ProcessPlan

# The tickets for the warnings that the process pool's template was forked with open connections or running threads.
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
    """Return whether this process is the first to ask for the ticket `name`. Asking uses the ticket up."""
    if plan is None or plan.tickets is None:  # There is no supervisor, and so no other process.
        return True
    if name not in plan.tickets:  # The supervisor has kept this ticket for itself.
        return False
    return use(plan.tickets[name])
