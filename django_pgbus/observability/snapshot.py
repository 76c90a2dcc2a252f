"""
Read the metrics from one read-only database snapshot, within a time limit.

Each section runs in a savepoint, so a section that fails does not abort the transaction for the others.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from django.db import connections, transaction

from django_pgbus.conf import database
from django_pgbus.postgres import Statement
from django_pgbus.postgres.time_limit import time_limited

STATEMENT_TIMEOUT_MS: Final = 1_500
SECTION_TIMEOUT_SECONDS: Final = 3.0
SCRAPE_TIMEOUT_SECONDS: Final = 6.0  # Prometheus abandons a scrape after 10 seconds by default.

ONE_SNAPSHOT = Statement(sql="SET TRANSACTION ISOLATION LEVEL REPEATABLE READ READ ONLY")


class ScrapeTimeoutError(Exception):
    """Raised when a scrape or one of its sections exceeds its time limit."""


class ScrapeSnapshot:
    """Tracks the time that is left for one scrape. Created by `open_snapshot()`."""

    def __init__(self) -> None:
        self._end = time.monotonic() + SCRAPE_TIMEOUT_SECONDS

    @contextmanager
    def part(self) -> Iterator[None]:
        """Run one section in a savepoint. Raise `ScrapeTimeoutError` before any statement that would start too late."""
        end = min(self._end, time.monotonic() + SECTION_TIMEOUT_SECONDS)

        def check_deadline(execute: Any, sql: str, params: Any, many: bool, context: Any) -> Any:  # noqa: FBT001
            if time.monotonic() > end:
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
    begins = not connection.in_atomic_block and connection.get_autocommit()
    with transaction.atomic(using=database()):
        if begins:
            ONE_SNAPSHOT.count()
        with time_limited(STATEMENT_TIMEOUT_MS):
            yield ScrapeSnapshot()
