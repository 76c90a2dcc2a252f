"""
Limits that keep admin queries fast regardless of table size.

Reads run with a statement timeout. Lists count at most `MAX_COUNT` rows and show an estimate above that. Only those rows
can be paged through; operators find others by ID, with a filter or by reversing the order.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final

from django.core.paginator import Paginator
from django.db import OperationalError, transaction
from django.utils.translation import gettext

from django_pgbus.admin.common import formatting
from django_pgbus.conf import database
from django_pgbus.storage.postgres.retrying import sqlstate
from django_pgbus.storage.postgres.sql import ESTIMATE
from django_pgbus.storage.postgres.timeouts import CANCELED, time_limited
from django_pgbus.storage.queues.stats import MAX_COUNT, Count

if TYPE_CHECKING:  # Only the type stubs make `Paginator` generic.
    AnyPaginator = Paginator[Any]
else:
    AnyPaginator = Paginator

STATEMENT_TIMEOUT_MS: Final = 5_000


class PageTimeoutError(Exception):
    """A query for an admin page exceeded its statement timeout."""


@contextmanager
def statement_timeout(timeout_ms: int | None = None) -> Iterator[None]:
    """Run the block in a transaction with a statement timeout. Raise `PageTimeoutError` if it is exceeded."""
    if timeout_ms is None:
        timeout_ms = STATEMENT_TIMEOUT_MS
    try:
        # Inside a caller's transaction, the timeout would otherwise outlast this block.
        in_callers_transaction = not transaction.get_autocommit(using=database())
        with transaction.atomic(using=database()), time_limited(timeout_ms, restore=in_callers_transaction):
            yield
    except OperationalError as error:
        if sqlstate(error) == CANCELED:
            raise PageTimeoutError from error
        raise


class BoundedPaginator(AnyPaginator):
    """A paginator that counts and pages through at most `MAX_COUNT` rows."""

    @cached_property
    def found(self) -> int:
        """Return the number of rows, capped at `MAX_COUNT` + 1."""
        rows: Any = self.object_list
        return int(rows.order_by().values("pk")[: MAX_COUNT + 1].count())

    @cached_property
    def count(self) -> int:
        """Return the number of rows that can be paged through."""
        return min(self.found, MAX_COUNT)

    @property
    def more(self) -> bool:
        """Return whether there are rows beyond the last page."""
        return self.found > MAX_COUNT

    @cached_property
    def shown(self) -> str:
        """Return the row count for display. Above `MAX_COUNT`, an unfiltered list shows PostgreSQL's estimate."""
        rows: Any = self.object_list
        is_filtered = bool(rows.query.where)
        # Fetch the estimate even for a small table, so that the number of queries does not depend on the table's size.
        estimate = 0 if is_filtered else int(ESTIMATE.row(table=rows.model._meta.db_table).number)
        if not self.more:
            return formatting.number(self.found)
        if estimate > MAX_COUNT:
            return gettext("about %(number)s") % {"number": formatting.number(formatting.rounded(estimate))}
        return formatting.count(Count.capped(self.found, MAX_COUNT))
