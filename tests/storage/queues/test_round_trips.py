"""The round trips of a single enqueue, and what happens if one of its statements fails."""

from __future__ import annotations

import sys
import tempfile
from contextlib import contextmanager, nullcontext
from datetime import UTC, datetime
from itertools import count
from types import SimpleNamespace

import pytest
from django.db import DataError, OperationalError, connection, transaction

from django_pgbus import limits_rate, task
from django_pgbus.exceptions import ConcurrencyLimitExceeded, JobNotUnique
from django_pgbus.models import BlockedExecution, Delayed, Message, RateLimit
from django_pgbus.storage.postgres.listen import CHANNEL, Calm, encode
from django_pgbus.storage.queues import wake
from tests.contrib.celery.conftest import celery_app  # noqa: F401
from tests.contrib.celery.send_tasks import record
from tests.support.constrained import alone, one, one_or_error, two, unique, unique_and_one
from tests.support.factories import RateLimitFactory
from tests.support.mutations import without
from tests.support.sessions import POOLED, connected, execute, sessions
from tests.support.waiting import TIMEOUT_SECONDS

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
    "two slots": two.enqueue,
    "rated": rated.enqueue,
    "celery": record.delay,
}
TRIPS = dict.fromkeys(SENDS, 2) | {"two slots": 3}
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


def test_an_enqueue_takes_one_round_trip_and_its_notification_another():
    with notifying_once_per_job():
        assert trips_of_each() == TRIPS


@pytest.mark.parametrize("around", [nullcontext, lambda: connected(OPTIONS={"server_side_binding": True})])
@pytest.mark.parametrize("debug", [False, True])
def test_every_configuration_enqueues_alike(settings, around, debug):
    settings.DEBUG = debug
    with notifying_once_per_job(), around():
        assert trips_of_each() == TRIPS


def test_a_transaction_that_django_does_not_know_of_is_not_committed():
    execute("BEGIN")
    trips_of_each()
    execute("ROLLBACK")
    assert stored() == []


def test_round_trips_in_a_transaction():
    with notifying_once_per_job():
        own = {kind: number - 2 for kind, number in trips_of_each(transaction.atomic).items()}  # BEGIN and COMMIT
    assert own == dict.fromkeys(SENDS, 2) | {"limited": 3, "unique and limited": 3, "two slots": 4}


def test_a_busy_producer_skips_notifications_but_adds_no_trip(monkeypatch):
    monkeypatch.setattr(wake, "BURST_JOBS", 2)
    now = wake.time.monotonic()
    monkeypatch.setattr(wake, "time", SimpleNamespace(monotonic=lambda: now))
    for _ in range(5):
        plain.enqueue("a")
    with notifying_once_per_job():
        assert [trips(task.enqueue, next(keys)) for task in (plain, unique, one, two)] == [1, 1, 1, 2]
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


def test_the_job_is_durable_and_the_notification_does_not_wait_for_a_flush():
    execute("SET synchronous_commit = on")
    with failing_commits("messages", "blocked_executions", "rate_limits"):
        execute("""CREATE OR REPLACE FUNCTION fails() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            ASSERT (current_setting('synchronous_commit') = 'off') = (TG_TABLE_NAME = 'pgbus_rate_limits'); RETURN NULL;
        END $$""")
        assert trips_of_each() == TRIPS


# --- failures -----------------------------------------------------------------------------------------


def test_a_failed_commit_raises():
    errors = []
    with notifying_once_per_job(), failing_commits("messages", "blocked_executions"):
        for send in SENDS.values():
            try:
                send(next(keys))
            except DataError as error:
                errors.append(error)
    assert (len(errors), stored()) == (len(SENDS), [])


def test_a_session_that_ends_before_the_commit_raises(monkeypatch):
    without("queues.SEND", ("RETURNING", "RETURNING pg_terminate_backend(pg_backend_pid()), pg_sleep(10),"))(
        monkeypatch
    )
    with pytest.raises(OperationalError):
        plain.enqueue("a")
    connection.close()
    assert stored() == []


def test_a_notification_that_cannot_commit_does_not_raise():
    with failing_commits("rate_limits"):
        assert [int(rated.enqueue("a").id)] == stored()


def test_a_session_that_ends_during_the_notification_does_not_raise(monkeypatch):
    ends = "pg_notify(pg_terminate_backend(pg_backend_pid())::text || pg_sleep(10)::text"
    for name in ("NOTIFY_ONE", "ANNOUNCE"):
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
