"""The most connections that a worker process needs on one alias. The doctor and the check of Django's pool both use it."""

from __future__ import annotations

from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Final

from django_pgbus.conf import get_settings
from django_pgbus.streams.consumers import consumers
from django_pgbus.worker.config import parse_streams

# For the heartbeat, claiming, writing results and LISTEN, and a reserve of two for maintenance and the supervisor.
EXTRA_CONNECTIONS_PER_WORKER: Final = 6


@dataclass(frozen=True, slots=True, kw_only=True)
class ConnectionBudget:
    """What a process needs when all its threads are busy and all its consumer groups have a backlog."""

    threads: int  # including the children of the process pool
    streams: str  # as in `Worker.streams`, which also lists relays
    has_schedules: bool = False
    has_inboxes: bool = False

    @property
    def groups(self) -> int:
        """Return how many consumer groups have a handler thread. A group that this code does not declare is counted."""
        # `streams` looks like "ledger/totals, orders/mail". A name may contain commas, but has exactly one slash.
        all_groups = self.streams.count("/")

        # A routed group turns its entries into jobs, and so needs no thread of its own.
        routed_names = [consumer.name for consumer in consumers.values() if consumer.route_to is not None]
        # Look for each name between its separators, because the list cannot be split at its commas.
        routed_groups = sum(f", {name}, " in f", {self.streams}, " for name in routed_names)
        return all_groups - routed_groups

    @property
    def for_handlers(self) -> int:
        """Return the connections of jobs and stream handlers. Only these come from Django's pool."""
        return self.threads + self.groups

    @property
    def total(self) -> int:
        """Return all connections, including the worker's own."""
        # Schedules, inboxes and streams each have a background thread with one connection.
        optional_loops = sum([self.has_schedules, self.has_inboxes, bool(self.streams)])
        return EXTRA_CONNECTIONS_PER_WORKER + optional_loops + self.for_handlers


def default_streams() -> str:
    """Return the names of the declared groups that `runworker` runs without options."""
    try:
        patterns = parse_streams(get_settings().STREAMS)
    except ValueError:  # `runworker` reports it.
        return ""
    names = [consumer.name for consumer in consumers.values()]
    return ", ".join(name for name in names if any(fnmatchcase(name, pattern) for pattern in patterns))
