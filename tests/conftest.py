"""What makes eight thousand tests bearable; no test depends on it."""

from __future__ import annotations

import gc
from collections.abc import Iterator
from typing import Any

import pytest
from django.db.backends.postgresql.operations import DatabaseOperations

# A table without a page and without statistics is as TRUNCATE would leave it. A partitioned one has no pages of its own.
USED = """
    SELECT relname
    FROM pg_class
    WHERE relname = ANY (%s::name[])
      AND pg_table_is_visible(oid)
      AND (relkind = 'p' OR reltuples >= 0 OR pg_relation_size(oid) > 0)
"""


def pytest_collection_finish() -> None:
    """Let the collector of garbage pass over the tests themselves, which stay to the end."""
    gc.freeze()


@pytest.fixture(scope="session", autouse=True)
def _only_used_tables_are_emptied() -> Iterator[None]:
    """Spare a test that commits the new files of a hundred tables and indexes: they took longer than most tests."""
    whole = DatabaseOperations.sql_flush

    def sql_flush(self: Any, style: Any, tables: list[str], **options: bool) -> list[str]:
        if options.get("reset_sequences"):  # the command, as a person calls it
            return whole(self, style, tables, **options)
        with self.connection.cursor() as cursor:
            cursor.execute(USED, [list(tables)])
            return whole(self, style, [name for (name,) in cursor.fetchall()], allow_cascade=True)

    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(DatabaseOperations, "sql_flush", sql_flush)
        yield
