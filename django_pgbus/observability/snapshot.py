"""
Read the metrics from one read-only database snapshot, within a time limit.

Each section (a group of related metrics) is read in a savepoint, so a section that fails does not abort the transaction
for the others.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from django.db import connections, transaction

from django_pgbus.conf import database
from django_pgbus.observability.sql import NO_JIT, ONE_SNAPSHOT
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.timeouts import time_limited

STATEMENT_TIMEOUT_MS: Final = 1_500
SECTION_TIMEOUT_SECONDS: Final = 3.0
# Prometheus gives up after 10 seconds by default.
SCRAPE_TIMEOUT_SECONDS: Final = 6.0


class ScrapeTimeoutError(Exception):
    """Raised when reading all metrics, or one group of them, exceeds its time limit."""


class ScrapeSnapshot:
    """Tracks the time that is left for one scrape. Created by `open_snapshot()`."""

    def __init__(self) -> None:
        self._deadline = time.monotonic() + SCRAPE_TIMEOUT_SECONDS

    @contextmanager
    def section(self) -> Iterator[None]:
        """
        Read one group of metrics in a savepoint.

        A statement that would start after the time limit raises `ScrapeTimeoutError`.
        """
        deadline = min(self._deadline, time.monotonic() + SECTION_TIMEOUT_SECONDS)

        def check_deadline(execute: Any, sql: str, params: Any, many: bool, context: Any) -> Any:  # noqa: FBT001
            if time.monotonic() > deadline:
                raise ScrapeTimeoutError
            return execute(sql, params, many, context)

        with transaction.atomic(using=database()), connections[database()].execute_wrapper(check_deadline):
            yield


@contextmanager
def open_snapshot() -> Iterator[ScrapeSnapshot]:
    """
    Run the block in a read-only REPEATABLE READ transaction with time limits.

    If the caller already has a transaction open, only the time limits apply; its isolation level is left unchanged.
    """
    connection = connections[database()]
    # PostgreSQL cannot change the isolation level of a transaction that has already run a query.
    is_outermost = not connection.in_atomic_block and connection.get_autocommit()
    with transaction.atomic(using=database()), idle_timeout():
        if is_outermost:
            ONE_SNAPSHOT.execute()
            NO_JIT.execute()
        # A caller's transaction goes on after the block, so it must get its own timeout back.
        with time_limited(STATEMENT_TIMEOUT_MS, restore=not is_outermost):
            yield ScrapeSnapshot()
