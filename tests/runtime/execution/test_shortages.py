"""A connection limit, a read-only database or a full disk makes jobs wait, and costs them no attempt."""

from __future__ import annotations

import os
import threading
from queue import SimpleQueue

import psycopg
import pytest
from asgiref.sync import sync_to_async
from django.db import OperationalError, connection, connections, transaction

from django_pgbus import publish, task
from django_pgbus.events import subscriptions
from django_pgbus.events.handlers import subscribe
from django_pgbus.exceptions import GiveUp
from django_pgbus.models import DeadLetter, Delayed, Message
from django_pgbus.operations.reporting.health import health_report
from django_pgbus.operations.reporting.health.workers import THROTTLING_EXPLANATIONS
from django_pgbus.runtime.execution import shortages
from django_pgbus.runtime.execution.shortages import Shortage
from django_pgbus.storage.jobs import end, operations
from django_pgbus.streams.consuming import backing_off
from django_pgbus.worker.loops import completer
from django_pgbus.worker.pools import throttle
from django_pgbus.workflows import step
from tests.support.consumer_groups import ALL_STREAMS, failed
from tests.support.queueing import COMMITTED, state
from tests.support.ranges import a_group, a_stream
from tests.support.running import a_worker
from tests.support.sessions import execute
from tests.support.shortages import (
    OWN_CONNECTIONS,
    ROLE,
    calls,
    configure,  # noqa: F401
    limit,
    limited_worker,
    sessions,
    shortage,
    work,
)
from tests.support.shortages import role as role
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = [
    pytest.mark.usefixtures("_only_declared_groups", "_short_waits"),
    COMMITTED,
    pytest.mark.needs_session("the tests limit the sessions of a role"),
]

DISK_FULL = "DO $$ BEGIN RAISE SQLSTATE '53100'; END $$"
WRITE = "DELETE FROM pgbus_election WHERE false"
bodies = SimpleQueue()


@task(max_attempts=1)
def plain(statement="SELECT 1"):
    work(statement)


@task(max_attempts=1)
async def awaited():
    await sync_to_async(work)()


@task(max_attempts=1, transactional=True)
def in_transaction():
    work()


@task(max_attempts=1, timeout=1)
def hurried():
    if not calls:  # The next run must be quick on any machine.
        work()


@task(max_attempts=1)
def workflow():
    step("write", lambda: work(DISK_FULL if not calls else "SELECT 1"), max_attempts=1)


@task(max_attempts=1)
def supplied():
    bodies.get_nowait()()


def handler(event):
    work()


def note_session(entry):
    calls.append(execute("SELECT pg_backend_pid()")[0][0])


def assert_first_attempt_succeeds(id):
    until(lambda: state(id) in {"succeeded", "dead"})
    assert (state(id), operations.find(id).attempts) == ("succeeded", 1)


@pytest.mark.usefixtures("_only_declared_groups", "role")
class TestConnectionLimit:
    @pytest.mark.parametrize("function", [plain, awaited, in_transaction])
    def test_a_job_waits_in_place_and_status_names_the_cause(self, function):
        with limited_worker():
            id = int(function.enqueue().id)
            until(lambda: shortage() is Shortage.ROLE_LIMIT)
            assert any(
                str(THROTTLING_EXPLANATIONS[Shortage.ROLE_LIMIT]) in reason for reason in health_report().reasons
            )
            limit(-1)
            assert_first_attempt_succeeds(id)
        assert len(calls) == 1

    # The timeout can interrupt the constructor of pure-Python psycopg's PGconn, whose destructor then fails.
    @pytest.mark.filterwarnings("ignore:.*PGconn.__del__:pytest.PytestUnraisableExceptionWarning")
    @pytest.mark.parametrize("function", [plain, awaited, in_transaction, hurried])
    def test_a_run_that_cannot_wait_any_longer_is_excused(self, function, monkeypatch):
        monkeypatch.setattr(shortages, "WAIT_SECONDS", 60.0 if function is hurried else 0.0)
        with limited_worker():
            id = int(function.enqueue().id)
            until(lambda: operations.find(id).errors)
            limit(-1)
            assert_first_attempt_succeeds(id)

    def test_an_event_handler_is_excused(self, monkeypatch):
        monkeypatch.setattr(shortages, "WAIT_SECONDS", 0.0)
        subscribe("shortages.made", max_attempts=1)(handler)
        subscriptions.declare_at_start()
        with limited_worker("@*"):
            publish("shortages.made")
            until(lambda: len(calls) > 1)
            limit(-1)
            until(lambda: execute("SELECT attempts FROM pgbus_archive") == [(1,)])

    @pytest.mark.parametrize("transactional", [False, True])
    def test_a_consumer_group_backs_off(self, transactional, monkeypatch):
        monkeypatch.setattr(shortages, "WAIT_SECONDS", 0.0)
        stream = a_stream()
        a_group(handler, max_attempts=1, transactional=transactional)
        with limited_worker(own=OWN_CONNECTIONS + 1, **ALL_STREAMS):
            stream.append_many([1, 2])
            until(lambda: execute("SELECT 1 FROM pgbus_stream_groups WHERE backoff_tries > 1"))
            limit(-1)
            until(lambda: not stream.lag("totals").entries)
        assert failed() == []

    @pytest.mark.parametrize("max_age", [0, None])
    def test_a_backlog_is_drained_and_the_limit_is_lifted(self, max_age, configure, monkeypatch):  # noqa: F811
        configure(CONN_MAX_AGE=max_age)
        with limited_worker(spare=2, threads=8, beat=0.2):
            ids = [int(plain.enqueue("SELECT pg_sleep(0.05)").id) for _ in range(20)]
            for id in ids:
                assert_first_attempt_succeeds(id)
            assert (len(calls), shortage()) == (20, Shortage.ROLE_LIMIT)
            monkeypatch.setattr(throttle, "STEP_SECONDS", 0.01)
            until(lambda: shortage() is None)

    def test_the_worker_claims_no_more_jobs_than_it_has_connections(self, monkeypatch):
        monkeypatch.setattr(shortages, "WAIT_SECONDS", 0.0)
        monkeypatch.setattr(throttle, "STEP_SECONDS", 3600.0)
        with limited_worker(threads=8) as worker:
            plain.enqueue()
            until(shortage)
            assert worker.process._groups[0].room() <= 1

    def test_leases_are_renewed_while_the_heartbeat_cannot_reconnect(self):
        started, release = threading.Event(), threading.Event()
        bodies.put(lambda: (work(), started.set(), release.wait(TIMEOUT_SECONDS)))
        with limited_worker(spare=1, beat=0.2):
            id = int(supplied.enqueue().id)
            assert started.wait(TIMEOUT_SECONDS)
            limit(1)
            execute(f"SELECT pg_terminate_backend({sessions('pgbus heart')[0]})")
            until(lambda: shortage() is Shortage.ROLE_LIMIT)
            before = Message.objects.get().leased_until
            until(lambda: Message.objects.get().leased_until > before)
            assert not sessions("pgbus heart")
            release.set()
            assert_first_attempt_succeeds(id)
            limit(-1)
            until(lambda: sessions("pgbus heart"))

    @pytest.mark.parametrize("pool", [False, {"min_size": 0, "max_size": 4, "timeout": 5}], ids=["direct", "pool"])
    def test_a_job_does_not_wait_for_the_connection_of_its_ended_thread(self, pool, configure, monkeypatch):  # noqa: F811
        def query_in_two_threads():
            for _ in range(2):
                thread = threading.Thread(target=lambda: calls.extend(execute("SELECT 1")))
                thread.start()
                thread.join()

        monkeypatch.setattr(shortages, "WAIT_SECONDS", 5.0)
        configure(OPTIONS={**connection.settings_dict["OPTIONS"], "pool": pool})
        bodies.put(query_in_two_threads)
        with limited_worker(spare=1, threads=1):
            assert_first_attempt_succeeds(int(supplied.enqueue().id))
        assert calls == [(1,), (1,)]

    def test_a_connection_that_the_task_opens_itself_is_not_excused(self):
        bodies.put(lambda: psycopg.connect(**connection.get_connection_params()))
        with limited_worker():
            id = int(supplied.enqueue().id)
            until(lambda: state(id) == "dead")
            assert shortage() is None
        assert "too many connections" in DeadLetter.objects.get().errors[0]["traceback"]


@pytest.mark.usefixtures("_only_declared_groups", "role")
@pytest.mark.parametrize(
    "options", [{}, {"transactional": True}, {"key": "one"}], ids=["plain", "transactional", "keyed"]
)
class TestIdleConsumerGroup:
    @pytest.fixture
    def handle_entry(self, role, options):
        """Return a function that has the group handle an entry, and returns the pid of the handler's session."""
        stream = a_stream()
        a_group(note_session, **options)

        def handle():
            stream.append(1)
            until(lambda: not stream.lag("totals").entries)
            return calls.pop()

        return handle

    @pytest.mark.parametrize("max_age", [600, None])
    def test_it_gives_up_its_connection_at_the_limit(self, handle_entry, max_age, configure):  # noqa: F811
        configure(CONN_MAX_AGE=max_age)
        with limited_worker(own=OWN_CONNECTIONS + 1, spare=1, **ALL_STREAMS):
            pid = handle_entry()
            assert pid in sessions("%")
            assert_first_attempt_succeeds(int(plain.enqueue().id))
            assert handle_entry() != pid

    @pytest.mark.parametrize("max_age", [0, 1])
    def test_its_connection_expires(self, handle_entry, max_age, configure, settings):  # noqa: F811
        settings.PGBUS = {**getattr(settings, "PGBUS", {}), "IDLE_CONNECTION_TIMEOUT": 0.2}
        configure(CONN_MAX_AGE=max_age)
        with a_worker(**ALL_STREAMS):
            pid = handle_entry()
            until(lambda: pid not in sessions("%"))

    def test_it_returns_its_connection_to_the_pool(self, handle_entry, configure):  # noqa: F811
        configure(OPTIONS={**connection.settings_dict["OPTIONS"], "pool": {"min_size": 0, "max_size": 1}})
        with a_worker(**ALL_STREAMS):
            handle_entry()
            assert_first_attempt_succeeds(int(plain.enqueue().id))
            assert shortage() is None


@pytest.mark.parametrize(
    ("pool", "expected"),
    [({"min_size": 0, "max_size": 1}, {Shortage.POOL_LIMIT}), ({"min_size": 0, "max_size": 10}, set()), (False, set())],
    ids=["full pool", "pool with room", "direct"],
)
def test_a_slow_connection_is_a_shortage_only_if_the_pool_is_full(pool, expected, configure, monkeypatch):  # noqa: F811
    monkeypatch.setattr(shortages, "SLOW_POOL_SECONDS", -1.0)  # Every connection counts as slow.
    configure(OPTIONS={**connection.settings_dict["OPTIONS"], "pool": pool})
    announced = set()
    with shortages.listening(lambda cause, is_first: announced.add(cause)), a_worker(threads=1):
        assert_first_attempt_succeeds(int(plain.enqueue().id))
    assert (announced, len(calls)) == (expected, 1)


@pytest.mark.usefixtures("_only_declared_groups", "role")
def test_a_job_waits_until_the_database_is_writable_again(configure):  # noqa: F811
    configure(CONN_MAX_AGE=None)
    with limited_worker(spare=10, threads=1):
        execute(f"ALTER ROLE {ROLE} SET default_transaction_read_only = on")
        id = int(plain.enqueue(WRITE).id)
        until(lambda: shortage() is Shortage.READ_ONLY)
        execute(f"ALTER ROLE {ROLE} RESET ALL")
        assert_first_attempt_succeeds(id)


@pytest.mark.usefixtures("_only_declared_groups", "role")
def test_the_idle_timeout_does_not_end_the_session_of_a_job():
    execute(f"ALTER ROLE {ROLE} SET idle_session_timeout = '1h'")
    bodies.put(lambda: calls.extend(execute("SHOW idle_session_timeout")))
    with a_worker():
        assert_first_attempt_succeeds(int(supplied.enqueue().id))
    assert calls == [("0",)]


def write_in_read_only_transaction():
    with transaction.atomic():
        execute("SET TRANSACTION READ ONLY")
        execute(WRITE)


def give_up_on_a_full_disk():
    try:
        execute(DISK_FULL)
    except OperationalError as error:
        raise GiveUp("The export does not fit.") from error


def connect_to_a_missing_server():
    other = connections.create_connection("default")
    other.settings_dict = {**other.settings_dict, "HOST": os.path.dirname(__file__)}
    other.ensure_connection()


@pytest.mark.parametrize("body", [write_in_read_only_transaction, give_up_on_a_full_disk, connect_to_a_missing_server])
def test_a_failure_of_the_task_itself_uses_an_attempt(body):
    bodies.put(body)
    with a_worker():
        id = int(supplied.enqueue().id)
        until(lambda: state(id) == "dead")
    assert len(DeadLetter.objects.get().errors) == 1


def test_a_job_is_not_excused_for_ever(monkeypatch):
    monkeypatch.setattr(shortages, "MAX_UNCOUNTED_RETRIES", 2)
    with a_worker():
        id = int(plain.enqueue(DISK_FULL).id)
        until(lambda: state(id) == "dead" and shortage() is Shortage.DISK_FULL)
    assert (len(calls), operations.find(id).attempts, Delayed.objects.count()) == (3, 1, 0)


def test_a_success_waits_for_disk_space(monkeypatch):
    complete, tries = end.complete, []

    def complete_later(*args):
        tries.append(args)
        return execute(DISK_FULL) if len(tries) < 6 else complete(*args)

    monkeypatch.setattr(end, "complete", complete_later)
    monkeypatch.setattr(completer, "MAX_WRITE_RETRIES", 1)
    with a_worker():
        assert_first_attempt_succeeds(int(plain.enqueue().id))
        until(lambda: shortage() is Shortage.DISK_FULL)
    assert len(calls) == 1


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("FATAL:  sorry, too many clients already", Shortage.SERVER_LIMIT),
        (
            "FATAL:  remaining connection slots are reserved for roles with the SUPERUSER attribute",
            Shortage.SERVER_LIMIT,
        ),
        ('FATAL:  too many connections for database "shop"', Shortage.DATABASE_LIMIT),
        ("FATAL:  no more connections allowed (max_client_conn)", Shortage.POOLER_LIMIT),
        ("couldn't get a connection after 30.00 sec", Shortage.POOL_LIMIT),
        ("FATAL:  could not write init file: No space left on device", Shortage.DISK_FULL),
        ('FATAL:  password authentication failed for user "shop"', None),
    ],
)
def test_a_refusal_is_recognized_by_its_text(text, expected):
    assert shortages.refusal_in(psycopg.OperationalError(text)) is expected


def test_a_step_keeps_its_attempts():
    with a_worker():
        assert_first_attempt_succeeds(int(workflow.enqueue().id))
    assert len(calls) == 2


@pytest.mark.parametrize("transactional", [False, True])
def test_an_entry_is_not_excused_for_ever(transactional, monkeypatch):
    a_stream(entries=1)
    a_group(fills_the_disk, max_attempts=1, transactional=transactional)
    with a_worker(**ALL_STREAMS):
        until(lambda: len(calls) > 3)
        assert not execute("SELECT 1 FROM pgbus_stream_exceptions")
        monkeypatch.setattr(backing_off, "MAX_UNCOUNTED_SECONDS", 0.0)
        until(lambda: execute("SELECT 1 FROM pgbus_stream_exceptions WHERE status = 'dead'"))


def fills_the_disk(entry):
    work(DISK_FULL)
