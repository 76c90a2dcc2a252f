"""Dedicated connections reuse their cursors and send statements without indentation."""

from __future__ import annotations

import pytest
from django.db import DataError, connection
from psycopg import RawCursor

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.postgres.statement import MAX_CACHED_CHARACTERS, MAX_CACHED_ROWS, CursorCache
from tests.support.queueing import COMMITTED
from tests.support.statements import all_statements

pytestmark = COMMITTED

UP_TO = Statement(sql="SELECT number FROM generate_series(1, %(last)s::int) AS number")


@pytest.fixture
def used(monkeypatch):
    """Yield the cursor of each statement."""
    connection.ensure_connection()
    cursors = []
    with connection.execute_wrapper(lambda run, *args: cursors.append(args[-1]["cursor"]) or run(*args)):
        monkeypatch.setattr(connection, "pgbus_cursors", CursorCache(connection), raising=False)
        yield cursors


def test_a_statement_reuses_one_cursor_for_any_parameters(used):
    assert UP_TO.tuples(last=2) == [(1,), (2,)]
    assert UP_TO.rows(last=None) == []
    assert UP_TO.row(last="1").number == 1
    assert UP_TO.execute(last=3) == 3
    assert len(set(used)) == 1


def test_a_large_result_is_not_retained(used):
    UP_TO.tuples(last=MAX_CACHED_ROWS + 1)
    assert used[0].closed
    assert UP_TO.execute(last=1) == 1


def test_errors_are_django_errors_and_the_statement_can_run_again(used):
    UP_TO.execute(last=1)
    with pytest.raises(DataError):
        UP_TO.execute(last="many")
    assert UP_TO.execute(last=1) == 1


def test_a_cursor_does_not_outlive_its_session(used):
    UP_TO.execute(last=1)
    connection.close()
    assert [UP_TO.execute(last=1), UP_TO.execute(last=2)] == [1, 2]


def test_a_long_statement_is_not_parsed_by_the_driver(used):
    long = Statement(sql=f"SELECT %(b)s::int, %(a)s::text, %(b)s::int %% 4, '{'x' * MAX_CACHED_CHARACTERS}' = ''")
    assert [long.tuples(a="%s", b=b, unused=0) for b in (6, 7)] == [[(6, "%s", 2, False)], [(7, "%s", 3, False)]]
    assert len(set(used)) == 1
    assert isinstance(used[0].cursor, RawCursor)


def test_the_drivers_query_cache_can_hold_every_statement_of_an_application():
    long = [name for name, statement in all_statements() if len(statement.sent.encode()) > MAX_CACHED_CHARACTERS]
    assert [name.removeprefix("django_pgbus.") for name in long] == [
        "concurrency.shares_sql.HAND_OVER_IN_TURN",  # Only the completer's own connection sends these.
        "concurrency.sql.HAND_OVER",
        "contrib.celery.sql.CLAIM_AND_START",  # Only the consumer's dedicated connection sends it.
        "limits.admission_sql.ADMIT_AGAIN",  # Only an enqueue whose first try was not final sends these.
        "limits.admission_sql.ADMIT_AFTER_CANCEL",
        "limits.concurrency_stats_sql.KEYS",  # Only reports and operators' actions send it.
        "limits.newest.sql.JOBS_OF_KEYS",  # Only workers, `status` and a debounced job's cancel send it.
        "observability.sql.STARTABLE",  # Only the metric of demand sends it.
        "operations.reporting.errors_sql.GROUPS",  # Only reports of errors send it, and it reads thousands of rows.
        "operations.reporting.holders_sql.STUCK_KEYS",  # Only reports send it, and it reads thousands of rows.
        "operations.reporting.keys_sql.SIMILAR_KEYS",  # Only operators' searches send it.
        "operations.reporting.scan_sql.CANDIDATES",  # Only searches send it, and it reads thousands of rows.
        "storage.jobs.parked_sql.MAKE_DUE",  # Only workers' dedicated connections send it.
        "storage.queues.claim_sql.POLL_FOR_POOL",  # Only the consumer's dedicated connection sends it.
        "storage.queues.stats_sql.QUEUES",  # Only reports and metrics send it, and it reads thousands of rows.
        "streams.claiming_sql.CLAIM",  # Only the stream loop's dedicated connection sends it.
        "streams.stats_sql.GROUPS",  # Only reports and metrics send it.
    ]


def test_no_literal_spans_the_lines_of_a_statement_that_is_sent_without_indentation():
    lines = [line for _, one in all_statements() if one.sent != one.sql for line in one.sent.splitlines()]
    assert lines
    assert [line for line in lines if line.partition("--")[0].count("'") % 2] == []
