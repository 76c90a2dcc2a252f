"""The heartbeat thread, step by step: renewing leases, reporting superseded runs, and electing the dispatcher."""

from __future__ import annotations

import time
import uuid
from types import SimpleNamespace

import pytest
from django.db import OperationalError, connections

from django_pgbus.models import Worker
from django_pgbus.storage.queues import leases
from django_pgbus.storage.queues.leases import HeldDeliveries
from django_pgbus.tasks import lifecycle
from django_pgbus.worker import sql
from django_pgbus.worker.loops.heartbeat import HeartbeatLoop, Process
from tests.support.queueing import COMMITTED, LEASE, claim, leased_for, put, requeue
from tests.support.running import a_plan
from tests.support.sessions import execute, sessions

pytestmark = [pytest.mark.usefixtures("long_server_uptime"), COMMITTED]

STATUS = {"running": 1, "superseded": 0, "state": "running", "listening": True}


class RecordingProcess(Process):
    def __init__(self):
        self.superseded, self.discarded, self.beaten = [], [], []

    def stored_status(self):
        return STATUS

    def stop_run(self, delivery):
        (self.superseded if delivery.superseded else self.discarded).append(delivery)

    def on_heartbeat(self, *, confirmed):
        self.beaten.append(confirmed)


@pytest.fixture
def hearts():
    with sessions() as session:
        session.do(connections.close_all)
        made = []

        def make(**options):
            told = RecordingProcess()
            held = HeldDeliveries()
            heart = HeartbeatLoop(
                plan=a_plan(**{"lease": LEASE, "beat": LEASE / 3, **options}),
                worker=uuid.uuid4(),
                supervisor=None,
                name="w",
                held=held,
                process=told,
                streams=SimpleNamespace(names="", renew=lambda: None, expire_unconfirmed=lambda: None),
            )
            made.append(heart)
            return SimpleNamespace(heart=heart, held=held, told=told, beat=lambda: session.do(heart.step))

        yield make
        for heart in made:
            session.do(heart.disconnect)


def test_a_heartbeat_renews_leases_and_writes_the_worker_row(hearts):
    put()
    one = hearts()
    (delivery,) = claim()
    one.held.add([delivery])
    execute("UPDATE pgbus_messages SET leased_until = statement_timestamp() + interval '5 s'")
    assert 0 < one.beat() <= LEASE / 3
    assert leased_for(delivery.id) > LEASE - 5
    row = Worker.objects.get()
    assert (row.name, row.running, row.state) == ("w", 1, "running")
    assert one.told.beaten == [True]


@pytest.mark.needs_session("each statement brings its settings along")
def test_an_idle_heartbeat_writes_only_the_worker_row(hearts):
    one = hearts()
    one.beat()
    sent = []
    one.heart._connection.execute_wrappers.append(lambda run, *args: sent.append(args[0]) or run(*args))
    one.beat()
    assert sent == [sql.HEARTBEAT.sql], "as the dispatcher too"
    one.heart.is_dispatcher = False
    execute("UPDATE pgbus_election SET worker = gen_random_uuid()")
    sent.clear()
    one.beat()
    assert sent == [sql.HEARTBEAT.sql]


def test_superseded_and_discarded_jobs_are_reported_once(hearts):
    put(3)
    one = hearts()
    gone, doomed, fine = claim()
    one.held.add([gone, doomed, fine])
    requeue(gone)
    lifecycle.discard([doomed.id])
    for _ in range(2):
        one.beat()
    assert (one.told.superseded, one.told.discarded) == ([gone], [doomed])
    assert not fine.superseded


def test_a_job_unconfirmed_for_a_whole_lease_is_treated_as_superseded(hearts):
    """Counted by its own clock from before the last confirmed beat was sent; whoever hears nothing cannot know."""
    put(2)
    one = hearts()
    silent, fresh = claim()
    one.held.add([silent, fresh])
    silent.confirmed_at = time.monotonic() - LEASE - 1
    one.heart.on_error(OperationalError("gone"))
    assert one.told.superseded == [silent]
    assert one.told.beaten == [False]
    assert not one.heart.alive


def test_a_job_that_no_other_worker_would_run_outlasts_an_outage(hearts):
    put(1)
    one = hearts()
    [job] = claim()
    one.held.add([job])
    job.confirmed_at, job.at_most_once = time.monotonic() - LEASE - 1, True
    one.heart.on_error(OperationalError("gone"))
    assert not job.superseded


def test_a_single_run_that_is_never_renewed_is_treated_as_superseded_too(hearts, monkeypatch):
    """The beat itself goes well; somebody keeps this one row locked."""
    put()
    one = hearts()
    (delivery,) = claim()
    one.held.add([delivery])
    delivery.confirmed_at = time.monotonic() - LEASE - 1
    with sessions() as person:
        person.open()
        person.sql("SELECT 1 FROM pgbus_messages FOR UPDATE")
        one.beat()
        person.commit()
    assert one.told.superseded == [delivery]
    assert one.told.beaten == [True]


@pytest.mark.parametrize(
    ("beat", "lease", "limit"), [(8.0, 24.0, "4s"), (20.0, 60.0, "10s"), (0.2, 6.0, "1s"), (0.2, 600.0, "5s")]
)
def test_a_heartbeat_statement_times_out_long_before_the_lease_ends(hearts, beat, lease, limit):
    one = hearts(beat=beat, lease=lease)
    one.beat()
    limits = []

    def look(held, lease):
        limits.extend(execute("SELECT current_setting('statement_timeout')")[0])
        return leases.RenewalResult()

    real, leases.renew = leases.renew, look
    try:
        one.beat()
    finally:
        leases.renew = real
    assert limits == [limit]


def test_one_dispatcher_is_elected_and_the_next_when_its_term_is_over(hearts):
    first, second = hearts(), hearts()
    first.beat()
    second.beat()
    assert (first.heart.is_dispatcher, second.heart.is_dispatcher) == (True, False)
    execute("UPDATE pgbus_election SET until = statement_timestamp() - interval '1 second'")
    second.beat()
    first.beat()
    assert (first.heart.is_dispatcher, second.heart.is_dispatcher) == (False, True)


@pytest.mark.parametrize(
    ("features", "is_replaced"), [("''", True), ("features || ',later'", False), ("'other'", False)]
)
def test_a_newer_worker_replaces_the_dispatcher_of_an_older_release(hearts, features, is_replaced):
    first, second = hearts(), hearts()
    first.beat()
    execute(f"UPDATE pgbus_workers SET features = {features}")
    second.beat()
    assert second.heart.is_dispatcher is is_replaced
    assert execute("SELECT worker = %s FROM pgbus_election", [second.heart._worker]) == [(is_replaced,)]


def test_only_one_of_two_concurrent_candidates_is_elected(hearts):
    term = {"office": "dispatcher", "term": "10 s"}
    with sessions(2) as (one, two):
        one.open()
        assert len(one.do(sql.ACQUIRE_LEADERSHIP.rows, worker=uuid.uuid4(), **term)) == 1
        late = two.begin(sql.ACQUIRE_LEADERSHIP.rows, worker=uuid.uuid4(), **term)
        two.wait_until_blocked()
        one.commit()
        assert late.result(20) == []


def test_the_dispatcher_renews_its_term_with_its_heartbeat(hearts):
    one = hearts()
    one.beat()
    execute("UPDATE pgbus_election SET until = statement_timestamp() - interval '1 second'")
    one.beat()
    assert one.heart.is_dispatcher
    assert execute("SELECT until > statement_timestamp() FROM pgbus_election") == [(True,)]


def test_a_late_heartbeat_does_not_take_back_the_term_that_another_is_taking():
    old, new = uuid.uuid4(), uuid.uuid4()
    sql.ACQUIRE_LEADERSHIP.rows(office="dispatcher", worker=old, term="-1 s")
    told = dict.fromkeys(("name", "host", "version", "queues", "streams", "features"), "") | {
        "state": "running",
        "listening": True,
    }
    counted = dict.fromkeys(("pid", "capacity", "running", "superseded"), 1)
    with sessions(2) as (one, two):
        one.open()
        assert one.do(sql.ACQUIRE_LEADERSHIP.rows, office="dispatcher", worker=new, term="10 s")
        late = two.begin(sql.HEARTBEAT.row, id=old, supervisor=None, release=None, lease="10 s", **told, **counted)
        two.wait_until_blocked()
        one.commit()
        assert not late.result(20).is_dispatcher
    assert execute("SELECT worker FROM pgbus_election") == [(new,)]


def test_a_deleted_worker_row_is_recreated(hearts):
    one = hearts()
    one.beat()
    Worker.objects.all().delete()
    one.beat()
    assert Worker.objects.count() == 1
