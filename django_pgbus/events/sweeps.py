"""Periodic upkeep of subscriptions, event claims and event counts. Each call handles a limited number of rows."""

from __future__ import annotations

from typing import Final

from django_pgbus.conf import get_settings
from django_pgbus.events import names, reconciling, sql
from django_pgbus.storage.queues.purging import Bookmark, next_batch
from django_pgbus.storage.queues.sweeps import Sweep

MAX_ROWS: Final = 1000
MAX_MERGED_ROWS: Final = 10_000


def purge_claims(bookmark: Bookmark | None = None) -> int:
    """
    Delete claims that were completed more than `IDEMPOTENCY_TTL` ago, and return the number deleted.

    A claim is kept while a job or dead letter exists for the same event and handler, which could otherwise handle the
    event again. A renamed handler's claims have its old name, so its jobs keep all claims of their event.

    `bookmark` records where the last call stopped, so that this one does not read the kept claims again.

    Locks: processed_events (SKIP LOCKED).
    """
    deleted_rows = next_batch(
        sql.PURGE_CLAIMS,
        bookmark,
        age=f"{get_settings().IDEMPOTENCY_TTL} seconds",
        renamed=names.renamed(),
        limit=MAX_ROWS,
    )
    return len(deleted_rows)


def purge_orphaned() -> int:
    """
    Delete pending claims that expired more than `IDEMPOTENCY_TTL` ago and whose job no longer exists.

    Return the number deleted. Locks: processed_events (SKIP LOCKED).
    """
    return sql.PURGE_ORPHANED.execute(age=f"{get_settings().IDEMPOTENCY_TTL} seconds", limit=MAX_ROWS)


def sum_counts() -> int:
    """
    Merge the `EventCount` rows that have the same status, reason and name, and return the number of rows merged.

    Publishers and workers insert new rows instead of updating a total, so that they never wait for a lock. One call merges
    up to `MAX_ROWS` groups of rows, and up to `MAX_MERGED_ROWS` rows in all.

    Locks: event_counts (SKIP LOCKED).
    """
    return int(sql.SUM_COUNTS.row(limit=MAX_ROWS, rows=MAX_MERGED_ROWS).rows)


def purge_counts() -> int:
    """
    Delete the counts of topics that matched no handler and were last published more than `ARCHIVE_RETENTION` ago.

    Return the number of rows deleted. Locks: event_counts (SKIP LOCKED).
    """
    return sql.PURGE_COUNTS.execute(age=f"{get_settings().ARCHIVE_RETENTION} seconds", limit=MAX_ROWS)


SWEEPS: Final = (
    Sweep("reconcile subscriptions", interval=10, function=reconciling.reconcile, needs="subscriptions_in_deploy"),
    # An old release can also expire while no deploy is in progress, which ends its subscriptions.
    Sweep("expire subscriptions", interval=300, function=reconciling.reconcile, needs="subscriptions"),
    Sweep("purge event claims", interval=120, function=purge_claims, batch=MAX_ROWS, resumes=True),
    Sweep("purge orphaned event claims", interval=300, function=purge_orphaned, batch=MAX_ROWS),
    Sweep("merge event counts", interval=60, function=sum_counts, batch=MAX_MERGED_ROWS),
    Sweep("purge event counts", interval=300, function=purge_counts, batch=MAX_ROWS),
)
