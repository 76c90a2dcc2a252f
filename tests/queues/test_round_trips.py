"""The round trips of a single enqueue, and what happens if a part of its one message fails."""

from __future__ import annotations

import sys
import tempfile
from contextlib import contextmanager, nullcontext
from datetime import UTC, datetime
from itertools import count
from types import SimpleNamespace

import pytest
from django.db import DataError, OperationalError, connection, connections, transaction
from django.db.backends.postgresql.base import Cursor, DatabaseWrapper
from django.test.utils import CaptureQueriesContext
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from psycopg.pq import TransactionStatus

from django_pgbus import limits_rate, task
from django_pgbus.exceptions import ConcurrencyLimitExceeded, JobNotUnique
from django_pgbus.models import BlockedExecution, Delayed, Message, RateLimit
from django_pgbus.postgres import follow_up
from django_pgbus.postgres.listen import CHANNEL, Calm, encode
from django_pgbus.queues import wake
from tests.celery.conftest import celery_app  # noqa: F401
from tests.celery.send_tasks import record
from tests.support.commenting import comment
from tests.support.constrained import alone, one, one_or_error, unique, unique_and_one
from tests.support.factories import RateLimitFactory
from tests.support.mutations import fails_if, without, without_code
from tests.support.queueing import long_server_uptime  # noqa: F401
from tests.support.sessions import POOLED, connected, execute, sessions
from tests.support.waiting import TIMEOUT_SECONDS
from tools.pooler.bouncer import in_front_of, is_installed

pytestmark = [
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus", "django_pgbus.contrib.celery"]),
    pytest.mark.skipif(sys.platform != "linux", reason="psycopg traces the protocol only on Linux"),
    pytest.mark.skipif(POOLED, reason="the tests listen, and start a pooler of their own"),
]


@task
def plain(key): ...


@limits_rate(to=10, per=1, key=lambda key: key)
@task
def rated(key): ...


SENDS = {
    "unique and limited": unique_and_one.enqueue,
    "plain": plain.enqueue,
    "unique": unique.enqueue,
    "alone": alone.enqueue,
    "limited": one.enqueue,
    "rated": rated.enqueue,
    "celery": record.delay,
}
FOLLOW_UPS = "NOTIFY_NEW", "NOTIFY_IF_READY", "ANY_PARKED_AND_NOTIFY", "ANNOUNCE_UNLESS_PAUSED"
ONE_EACH = dict.fromkeys(SENDS, 1)
keys = (f"k{number} é'; %s \\" for number in count())


@pytest.fixture(autouse=True)
def calm_producer(db, monkeypatch, long_server_uptime, celery_app):  # noqa: F811
    """Make this process a producer that has registered its queues, and that never becomes busy."""
    monkeypatch.setattr(wake, "BURST_JOBS", 10**9)
    with connected():
        plain.enqueue("first")
        record.delay("first")
        execute("DELETE FROM pgbus_messages")
        yield


def trips(call, *args):
    """Return how often the call waits for the server."""
    pgconn = connection.cursor().connection.pgconn
    with tempfile.TemporaryFile() as file:
        pgconn.trace(file.fileno())
        try:
            call(*args)
        finally:
            pgconn.untrace()
        file.seek(0)
        return file.read().count(b"\tReadyForQuery")


def trips_of_each(around=lambda send: send):
    return {kind: trips(around(send), next(keys)) for kind, send in SENDS.items()}


def stored():
    return [*Message.objects.values_list("id", flat=True), *BlockedExecution.objects.values_list("id", flat=True)]


@contextmanager
def notifying_once_per_job():
    """Assert that each job of the block is notified once, and that nothing else is."""

    def listen():
        for notification in connection.connection.notifies(timeout=TIMEOUT_SECONDS):
            if notification.payload == "end":
                return
            yield notification.payload

    with sessions() as listener:
        listener.sql(f"LISTEN {CHANNEL}")
        yield
        execute(f"NOTIFY {CHANNEL}, 'end'")
        heard = listener.do(lambda: list(listen()))
    ready = [encode(Calm(["ready", job.queue, job.priority, False, job.position])) for job in Message.objects.all()]
    parked = list(BlockedExecution.objects.filter(waits_for="rate").values_list("key", flat=True))
    assert sorted(heard) == sorted(ready + ['["rate"]'] * len(parked))
    assert set(RateLimit.objects.exclude(wake_at=None).values_list("key", flat=True)) == set(parked)


@contextmanager
def failing_commits(*tables):
    """Make a transaction that inserts into these tables fail, but only when it commits."""
    execute("CREATE FUNCTION fails() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE division_by_zero; END'")
    try:
        for table in tables:
            when = f"AFTER INSERT ON pgbus_{table} INITIALLY DEFERRED FOR EACH ROW"
            execute(f"CREATE CONSTRAINT TRIGGER fails {when} EXECUTE FUNCTION fails()")
        yield
    finally:
        execute("DROP FUNCTION fails CASCADE")


def test_an_enqueue_takes_one_round_trip():
    with notifying_once_per_job():
        assert trips_of_each() == ONE_EACH
        assert trips(one_or_error.enqueue, "a") == trips(rated.enqueue, "a") == trips(rated.enqueue, "a") == 1


def test_a_commented_enqueue_takes_one_round_trip():
    with notifying_once_per_job(), connection.execute_wrapper(comment):
        assert trips_of_each() == ONE_EACH


def test_round_trips_in_a_transaction():
    with notifying_once_per_job():
        own = {kind: number - 2 for kind, number in trips_of_each(transaction.atomic).items()}  # BEGIN and COMMIT
    assert own == dict.fromkeys(SENDS, 2) | {"limited": 4, "unique and limited": 4}


def test_a_busy_producer_skips_notifications_but_adds_no_trip(monkeypatch):
    monkeypatch.setattr(wake, "BURST_JOBS", 2)
    now = wake.time.monotonic()
    monkeypatch.setattr(wake, "time", SimpleNamespace(monotonic=lambda: now))
    for _ in range(5):
        plain.enqueue("a")
    with notifying_once_per_job():
        assert [trips(task.enqueue, next(keys)) for task in (plain, unique, one)] == [1, 1, 1]
        execute("DELETE FROM pgbus_messages")  # No notification is expected.


def test_a_job_that_is_rejected_or_parked_notifies_nobody():
    with notifying_once_per_job():
        unique.enqueue("a")
        assert trips(pytest.raises, JobNotUnique, unique.enqueue, "a") == 1
        one.enqueue("a")
        with pytest.raises(ConcurrencyLimitExceeded):
            one_or_error.enqueue("a")
        one.enqueue("a")
    assert len(stored()) == 3


def test_the_job_is_durable_and_the_follow_up_does_not_wait_for_a_flush():
    execute("SET synchronous_commit = on")
    with failing_commits("messages", "blocked_executions", "rate_limits"):
        execute("""CREATE OR REPLACE FUNCTION fails() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            ASSERT (current_setting('synchronous_commit') = 'off') = (TG_TABLE_NAME = 'pgbus_rate_limits'); RETURN NULL;
        END $$""")
        assert trips_of_each() == ONE_EACH


# --- failures -----------------------------------------------------------------------------------------


@fails_if(without_code("for result in results[:UP_TO_COMMIT]:", "for result in results[:1]:"))
def test_a_failed_commit_raises():
    errors = []
    with notifying_once_per_job(), failing_commits("messages", "blocked_executions"):
        for send in SENDS.values():
            try:
                send(next(keys))
            except DataError as error:
                errors.append(error)
    assert (len(errors), stored()) == (len(SENDS), [])


def test_an_error_between_begin_and_commit_leaves_no_transaction(monkeypatch):
    exchange = follow_up._Cursor._exchange
    monkeypatch.setattr(  # as a cancel request does if it arrives at that moment
        follow_up._Cursor, "_exchange", lambda self, text: exchange(self, text.replace("COMMIT", "SELECT 1 / 0"))
    )
    with pytest.raises(DataError):
        plain.enqueue("a")
    assert (connection.connection.info.transaction_status, stored()) == (TransactionStatus.IDLE, [])


def test_a_session_that_ends_before_the_commit_raises(monkeypatch):
    without("queues.SEND", ("RETURNING", "RETURNING pg_terminate_backend(pg_backend_pid()), pg_sleep(10),"))(
        monkeypatch
    )
    with pytest.raises(OperationalError):
        plain.enqueue("a")
    connection.close()
    assert stored() == []


def test_a_producer_becomes_busy_through_the_jobs_of_others(monkeypatch):
    monkeypatch.setattr(wake, "BURST_JOBS", 10)
    coalescer = wake.Coalescer()
    coalescer.decide("level", 1, 0.0)
    coalescer.decide("level", 1 + 2 * wake.BURST_JOBS, 0.04)
    assert (coalescer.is_calm("level", 0.08), coalescer.is_calm("level", 1.0)) == (False, True)


def test_a_failed_notification_is_sent_again(monkeypatch):
    for name in FOLLOW_UPS:
        without(name, ("pg_notify('pgbus'", "pg_notify(''"))(monkeypatch)
    with notifying_once_per_job():
        assert min(trips_of_each().values()) == 2
    assert len(stored()) == len(SENDS)


def test_a_follow_up_that_cannot_commit_does_not_raise():
    with failing_commits("rate_limits"):
        assert [int(rated.enqueue("a").id)] == stored()


def test_a_session_that_ends_during_the_notification_does_not_raise(monkeypatch):
    ends = "pg_notify(pg_terminate_backend(pg_backend_pid())::text || pg_sleep(10)::text"
    for name in FOLLOW_UPS:
        without(name, ("pg_notify('pgbus'", ends))(monkeypatch)
    for send in SENDS.values():
        connection.ensure_connection()
        send(next(keys))
        assert connection.errors_occurred  # so that Django replaces the connection
        connection.close()
    assert len(stored()) == len(SENDS)


def test_a_locked_rate_key_does_not_block_the_enqueue_or_its_notification():
    RateLimitFactory(key="a")
    with notifying_once_per_job(), sessions() as other:
        other.open()
        other.sql("UPDATE pgbus_rate_limits SET wake_at = now()")
        rated.enqueue("a")
        other.commit()
    assert len(stored()) == 1


# --- what projects put around a connection ------------------------------------------------------------


def test_a_transaction_that_django_does_not_know_of_is_not_committed():
    execute("BEGIN")
    trips_of_each()
    execute("ROLLBACK")
    assert stored() == []


def test_server_side_binding_gets_separate_statements():
    with notifying_once_per_job(), connected(OPTIONS={"server_side_binding": True}):
        assert trips_of_each() == dict.fromkeys(SENDS, 2) | {"limited": 3, "unique and limited": 3}


class PooledWrapper(DatabaseWrapper):
    _connection_pools = {}  # apart from the pool that the suite may use


def test_a_connection_of_djangos_pool_is_returned_unchanged():
    usual = connections["default"]
    options = {"OPTIONS": {"pool": {"min_size": 1}}, "CONN_MAX_AGE": 0}
    pooled = connections["default"] = PooledWrapper(usual.settings_dict | options, "default")
    try:
        assert trips_of_each() == ONE_EACH
        pooled.close()
        assert type(pooled.cursor().cursor) is Cursor
    finally:
        pooled.close()
        pooled.close_pool()
        connections["default"] = usual


def test_the_query_log_has_every_statement():
    with notifying_once_per_job(), CaptureQueriesContext(connection) as queries:
        plain.enqueue("a")
    assert [query["sql"].split()[0] for query in queries] == ["INSERT", "SELECT"]


@pytest.mark.parametrize(("form", "expected"), [("/* view */ {} -- end", 1), ("SELECT 1; {}", 2)])
def test_an_execute_wrapper_may_change_the_statement(form, expected):
    def wrapper(execute, sql, params, many, context):
        assert execute("SELECT 7", None, many, context).fetchall() == [(7,)]
        cursor = execute(form.format(sql), params, many, context)
        cursor.nextset()
        assert cursor.rowcount == 1
        return cursor

    with notifying_once_per_job(), connection.execute_wrapper(wrapper):
        assert trips(plain.enqueue, "a") == 2 * expected


def test_opentelemetry_traces_each_enqueue():
    instrumentor = pytest.importorskip("opentelemetry.instrumentation.psycopg").PsycopgInstrumentor()
    provider, spans = TracerProvider(), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(spans))
    instrumentor.instrument(tracer_provider=provider, enable_commenter=True)
    try:
        with connected():
            usual = connection.cursor().connection.cursor_factory
            spans.clear()
            assert trips_of_each() == ONE_EACH
            assert connection.connection.cursor_factory is usual
    finally:
        instrumentor.uninstrument()
    assert len(spans.get_finished_spans()) == len(SENDS)


@pytest.mark.skipif(not is_installed(), reason="PgBouncer is not installed: apt-get install pgbouncer")
def test_one_round_trip_behind_pgbouncer():
    info = connection.connection.info
    with notifying_once_per_job(), in_front_of({"HOST": info.host, "PORT": str(info.port)}, pool=2) as bouncer:
        with connected(**bouncer.database(info.dbname)):
            assert trips_of_each() == ONE_EACH


def test_a_driver_that_cannot_read_partial_results_notifies_separately(monkeypatch):
    monkeypatch.setattr(follow_up, "CAN_READ_RESULTS", False)
    with notifying_once_per_job():
        assert min(trips_of_each().values()) == 2
    assert len(stored()) == len(SENDS)


def returns_a_list(pgconn):
    yield from ()
    return []


@pytest.mark.parametrize(
    ("name", "changed"),
    [
        ("send", lambda pgconn, timeout: None),
        ("send", lambda pgconn: None),
        ("fetch", lambda pgconn, timeout: None),
        ("fetch", returns_a_list),
        ("error_from_result", lambda result: None),
        ("Transformer", lambda context: object()),
    ],
)
def test_a_changed_driver_stores_and_notifies_each_job_once(monkeypatch, caplog, name, changed):
    monkeypatch.setattr(follow_up._Cursor, "is_supported", None)
    monkeypatch.setattr(follow_up, name, changed)
    with notifying_once_per_job():
        assert min(trips_of_each().values()) == 2
    assert len(stored()) == len(SENDS)
    assert [entry.levelname for entry in caplog.records if entry.name == "django_pgbus"] == ["WARNING"]


def test_checking_the_driver_takes_no_round_trip(monkeypatch):
    monkeypatch.setattr(follow_up._Cursor, "is_supported", None)
    assert trips_of_each() == ONE_EACH


def test_a_driver_that_fails_after_the_check_does_not_repeat_the_insert(monkeypatch):
    plain.enqueue("checks the driver")
    monkeypatch.setattr(follow_up, "Transformer", lambda context: object())
    with pytest.raises(AttributeError):
        plain.enqueue("a")
    assert len(stored()) == 2


@pytest.mark.parametrize("around", [nullcontext, transaction.atomic])
@pytest.mark.parametrize("task", [unique, unique_and_one], ids=["unique", "also limited"])
@pytest.mark.parametrize("is_delayed", [False, True])
def test_a_duplicate_is_refused_and_told_its_holder_in_one_trip(task, around, is_delayed):
    if is_delayed:
        task = task.using(run_after=datetime(2100, 1, 1, tzinfo=UTC))

    def refuse():
        with pytest.raises(JobNotUnique) as caught:
            task.enqueue("a")
        assert caught.value.holder == holder.id

    holder = task.enqueue("a")
    with around():
        execute("SELECT 1")  # This sends BEGIN.
        assert trips(refuse) == 1
    assert len(stored()) + Delayed.objects.count() == 1
