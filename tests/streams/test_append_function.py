"""The SQL function pgbus_append() appends to a stream by its name."""

from __future__ import annotations

import pytest
from django.core.management import call_command
from django.db import DatabaseError, transaction

from django_pgbus.models import StreamLog
from django_pgbus.storage.postgres.retrying import sqlstate
from django_pgbus.streams import logs
from tests.streams.logs import made, numbers, payloads
from tests.support.sessions import execute, repeatable_read_session, sessions

pytestmark = pytest.mark.usefixtures("declared")
COMMITTED = pytest.mark.django_db(transaction=True)
APPEND = "SELECT pgbus_append('ledger', '1')"


def refusal(arguments):
    with pytest.raises(DatabaseError) as caught, transaction.atomic():
        execute(f"SELECT pgbus_append({arguments})")
    return sqlstate(caught.value)


def test_it_takes_json_jsonb_and_text_and_returns_the_position():
    other, log = made("other"), made()
    for position, payload in enumerate(["json_build_array(1)", "jsonb_build_array(2)", "'[3]'"], 1):
        assert execute(f"SELECT pgbus_append('ledger', {payload})") == [(position,)]
    execute("SELECT pgbus_append(%s, %s)", ["ledger", '"it\'s 100%"'])
    assert (payloads(log), payloads(other)) == ([[1], [2], [3], "it's 100%"], [])


def test_bad_arguments_take_no_position():
    log = made()
    assert refusal("'leger', '1'") == "42704"
    assert refusal("NULL, '1'") == refusal("'ledger', NULL") == "22004"
    assert refusal("'ledger', 'no JSON'") == "22P02"
    assert log.head() == 0
    StreamLog.objects.all().delete()
    assert refusal("'ledger', '1'") == "42704"


def test_a_bulk_write_creates_partitions_and_no_subtransactions():
    log = made(partition_size=10)
    execute("SELECT pgbus_append('ledger', to_json(n)) FROM generate_series(1, 45) AS n")
    assert payloads(log) == list(range(1, 46))
    assert (numbers(log), logs.faults()) == ([0, 1, 2, 3, 4], {})
    assert execute(f"SELECT count(DISTINCT xmin::text) FROM pgbus_stream_{log.id()}") == [(1,)]


def test_it_works_in_a_renamed_schema_outside_the_search_path():
    log = made(partition_size=1)
    with transaction.atomic():
        execute('ALTER SCHEMA public RENAME TO "My shop"')
        execute("""SELECT "My shop".pgbus_append('ledger', to_json(n)) FROM generate_series(1, 3) AS n""")
        execute('ALTER SCHEMA "My shop" RENAME TO public')
    assert payloads(log) == [1, 2, 3]


@COMMITTED
def test_it_works_during_and_after_a_flush():
    log = made()
    call_command("flush", interactive=False, inhibit_post_migrate=True)
    execute(APPEND)  # as the post_migrate receiver of an earlier app would
    assert refusal("'leger', '1'") == "42704"
    call_command("flush", interactive=False)
    execute(APPEND)
    assert payloads(log) == [1]


@COMMITTED
@pytest.mark.parametrize(
    ("end", "session"), [("commit", sessions), ("roll_back", sessions), ("commit", repeatable_read_session)]
)
def test_two_transactions_need_the_same_partition(end, session):
    log = made(partition_size=10)
    log.append_many([0] * 9)
    execute(f"SELECT setval('pgbus_stream_{log.id()}_position', 29)")
    with session() as second, sessions() as first:
        first.open()
        first.sql(APPEND)
        second.open()
        waiting = second.begin(execute, APPEND)
        second.wait_until_blocked()
        # It has a position but no row yet, and readers must already see it as a writer.
        held = "SELECT mode FROM pg_locks WHERE pid = %s AND (relation = %s::regclass OR transactionid IS NOT NULL)"
        assert {*execute(held, [second.pid, f"pgbus_stream_{log.id()}_position"])} >= {
            ("RowExclusiveLock",),
            ("ExclusiveLock",),
        }
        getattr(first, end)()
        assert waiting.result() == [(31,)]
        second.commit()
    assert [entry.position for entry in log.read(9)] == ([30, 31] if end == "commit" else [31])
