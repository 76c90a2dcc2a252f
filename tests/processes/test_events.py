"""Events with real workers: queue selection, handlers that outlive their lease, and missing handlers."""

from __future__ import annotations

import json
import os
import signal
import sys
import uuid

import pytest

from django_pgbus import publish
from django_pgbus.events import reconciling, subscriptions
from django_pgbus.events.handlers import handlers
from tests.events.examples import a_handler
from tests.processes.support import tasks
from tests.processes.support.harness import count, execute, finished, runs, suspend, until, value, when
from tests.settings import WORKER_APPS
from tests.support import stored

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]

MODULE = "tests.processes.support.subscribers.handlers"
SUBSCRIBERS = {"INSTALLED_APPS": [*WORKER_APPS, "tests.processes.support.subscribers"]}
LEASE = 2


@pytest.fixture
def worker(runworker):
    """Start a worker that has the handlers, and wait until it works and has said which they are."""

    def start(*arguments, processes=1, lease=30, **said):
        said.setdefault("pgbus", {"VISIBILITY_TIMEOUT": lease, "MAX_ATTEMPTS": 3, "BACKOFF_BASE": 0.1})
        started = runworker(*arguments, settings=SUBSCRIBERS, **said)
        started.ready(processes)
        until(lambda: len(execute("SELECT 1 FROM pgbus_subscriptions WHERE handler LIKE %s", f"{MODULE}.%")) == 7)
        return started

    return start


def published(topic, **body):
    """Publish and return the id of the event."""
    event = uuid.uuid4()
    assert publish(topic, body, event_id=event) == 1
    return event


def published_before_removal(path, topic, **body):
    """Publish to an idempotent handler that no worker has. A copy that is newer than the workers' code would wait."""
    subscriptions.declare([a_handler(path, topic, idempotent=True)])
    event = published(topic, **body)
    subscriptions.unbind(path)
    return event


def archived(event):
    """Return (outcome, delivery, attempts) of the copies of an event that are settled."""
    return execute(
        "SELECT outcome, delivery, attempts FROM pgbus_archive WHERE event_id = %s ORDER BY finished_at", event
    )


def waiting(event):
    """Return the delivery numbers of the copies in the line."""
    return [number for (number,) in execute("SELECT delivery FROM pgbus_messages WHERE event_id = %s", event)]


def claim(event):
    ((delivery, done),) = execute(
        "SELECT delivery, completed_at IS NOT NULL FROM pgbus_processed_events WHERE event_id = %s", event
    )
    return delivery, done


# --- longer than a lease ------------------------------------------------------------------------------


@pytest.mark.parametrize("topic", ["slow.sync", pytest.param("slow.async", marks=pytest.mark.release)])
def test_a_handler_three_times_as_long_as_its_lease_runs_once(topic, worker):
    """Its message is renewed, and its claim with it; a duplicate that comes meanwhile is skipped."""
    w = worker("--threads=2", "--processes=2", processes=2, lease=LEASE)
    event = published(topic, name="slow", seconds=3 * LEASE)
    until(lambda: runs("slow", "began"))
    first = value("SELECT leased_until FROM pgbus_messages WHERE event_id = %s", event)
    until(lambda: value("SELECT leased_until FROM pgbus_messages WHERE event_id = %s", event) > first)
    assert publish(topic, {"name": "slow", "seconds": 0}, event_id=event) == 1
    until(lambda: archived(event))
    assert archived(event) == [("skipped", 1, 0)]
    until(lambda: len(archived(event)) == 2)
    assert archived(event)[1] == ("succeeded", 1, 1)
    assert (runs("slow", "began"), runs("slow", "ended")) == (1, 1)
    assert claim(event) == (1, True)
    assert w.stop() == 0


def test_a_run_whose_heartbeat_stops_is_superseded_and_the_next_one_completes(worker):
    """No beat tells the old one: it goes on, and ends nothing."""
    w = worker("--threads=1", "--processes=2", processes=2, lease=LEASE)
    event = published("slow.sync", name="heartless", seconds=3 * LEASE, stops_the_heart=True)
    until(lambda: runs("heartless", "began") == 2)
    until(lambda: archived(event))
    until(lambda: "was superseded" in w.log)
    ((outcome, delivery, _),) = archived(event)
    assert outcome == "succeeded"
    assert delivery >= 2
    assert claim(event) == (delivery, True)
    w.stop()
    assert len(archived(event)) == 1
    assert value("SELECT count(*) FROM pgbus_messages") == 0


def test_a_run_in_a_suspended_process_is_superseded_and_the_next_one_completes(worker, holding):
    first = worker("--worker-id=first", lease=LEASE)
    (child,) = first.ready()
    with holding("suspended"):
        event = published("slow.sync", name="suspended", seconds=1.0)
        until(lambda: runs("suspended", "began"))
        suspend(child)
    second = worker("--worker-id=second")
    until(lambda: archived(event))
    assert claim(event)[1]
    os.kill(child, signal.SIGCONT)
    note = finished(tasks.note.using(queue_name="default").enqueue("after"))
    until(lambda: "was superseded" in first.log)
    assert first.stop() == 0
    assert second.stop() == 0
    ((outcome, delivery, _),) = archived(event)
    assert (outcome, claim(event)) == ("succeeded", (delivery, True))
    assert delivery >= 2
    assert "was superseded" not in second.log
    assert note


def test_a_worker_that_is_stopped_releases_the_claims_of_what_it_hands_back(worker):
    w = worker("--grace=0.2")
    event = published("slow.sync", name="stopped", seconds=60)
    until(lambda: runs("stopped", "began"))
    w.stop()
    assert waiting(event)
    assert count("pgbus_processed_events") == 0
    assert value("SELECT attempts FROM pgbus_messages WHERE event_id = %s", event) == 0


# --- who serves them ----------------------------------------------------------------------------------


def test_wildcards_for_task_queues_and_event_queues_do_not_overlap(worker):
    first = worker("--queues=*")
    event = published("trips.created.us")
    note = finished(tasks.note.enqueue("task"))
    assert waiting(event) == [0]
    assert first.stop() == 0
    second = worker("--events")
    left = tasks.note.enqueue("left")
    until(lambda: archived(event))
    assert archived(event) == [("succeeded", 1, 1)]
    assert value("SELECT delivery FROM pgbus_messages WHERE id = %s", int(left.id)) == 0
    assert second.stop() == 0
    assert (count("pgbus_dead_letters"), count("pgbus_messages")) == (0, 1)
    assert note


def test_a_worker_without_options_serves_tasks_and_events(worker):
    w = worker()
    event = published("trips.created.us")
    finished(tasks.note.enqueue("task"))
    until(lambda: archived(event))
    assert w.stop() == 0


@pytest.mark.parametrize("queues", ["@mail_*", "@mail_trips", "@*,!@events"])
def test_a_worker_serves_the_queues_of_events_that_it_names(queues, worker):
    w = worker(f"--queues={queues}")
    assert publish("trips.created") == 2
    until(lambda: execute("SELECT queue, delivery FROM pgbus_messages") == [("@events", 0)])
    assert (runs("mail trips.created"), runs("trips trips.created")) == (1, 0)
    assert w.stop() == 0


# --- publishers and handlers apart --------------------------------------------------------------------


def test_a_publisher_that_has_no_handlers_routes_by_the_table(worker):
    """What a worker wrote when it started is all it needs, also once that worker is gone."""
    assert publish("trips.created") == 0
    w = worker()
    assert w.stop() == 0
    assert MODULE not in sys.modules
    assert not any(path.startswith(MODULE) for path in handlers)
    for topic, copies in {
        "trips": 1,
        "trips.created": 2,
        "trips.created.eu": 1,
        "parcels.created.eu": 1,
        "parcels.created": 0,
        "trip": 0,
    }.items():
        assert publish(topic, {}) == copies, topic
    w = worker()
    until(lambda: count("pgbus_messages") == 0)
    assert w.stop() == 0
    ran = execute("SELECT name FROM process_test_runs")
    assert sorted(name for (name,) in ran) == [
        "mail trips.created",
        "trips parcels.created.eu",
        "trips trips",
        "trips trips.created",
        "trips trips.created.eu",
    ]


@pytest.mark.parametrize("killed", [False, True], ids=["recycled", "killed"])
def test_a_replaced_process_takes_away_no_pattern_that_a_newer_worker_has_written(killed, worker):
    """In a rolling deployment: the old supervisor still replaces its processes, and those have the old code."""
    w = worker() if killed else worker("--max-jobs=1")
    (child,) = w.ready()
    terms = {"patterns": ["trips.#", "journeys.#"], "queue": "@events", "priority": 0, "idempotent": False}
    stored.migrate("newer", handler=stored.declared(f"{MODULE}.trips", **terms))
    reconciling.reconcile()
    assert subscriptions.unbind(f"{MODULE}.aslow") == ["slow.async"]
    if killed:
        os.kill(child, signal.SIGKILL)
    else:
        published("trips.on")
    until(lambda: child not in w.children())
    event = published("trips.on")
    until(lambda: archived(event))  # by the replacement, which would have declared before
    assert (publish("journeys.begun"), publish("slow.async")) == (1, 0)
    assert w.stop() == 0


@pytest.mark.parametrize(
    ("name", "said"),
    [
        ("removed", "removed"),
        ("not_subscribed", 'Was its @subscribe("...") decorator removed?'),
        ("Mail.gone.far", "gone"),
    ],
)
@pytest.mark.release
def test_an_event_for_a_missing_handler_becomes_a_dead_letter_with_a_reason(name, said, worker):
    """It was renamed or removed while events were on their way: attempts, and then a dead letter that says why."""
    path = f"{MODULE}.{name}"
    event = published_before_removal(path, "slow.async")
    w = worker()
    others = published("trips.created.us")
    until(lambda: count("pgbus_dead_letters"))
    until(lambda: archived(others))
    ((task, reason, attempts, found, errors),) = execute(
        "SELECT task, reason, attempts, event_id, errors::text FROM pgbus_dead_letters"
    )
    assert (task, reason, attempts, found) == (path, "exhausted", 3, event)
    errors = json.loads(errors)
    assert len(errors) == 3
    assert {error["exception"] for error in errors} == {"builtins.ImportError"}
    assert path in errors[-1]["traceback"]
    assert said in errors[-1]["traceback"]
    claimed = execute("SELECT event_id FROM pgbus_processed_events")
    assert claimed == [(others,)], "its claim is free for whoever gets that name again"
    assert w.stop() == 0


def test_a_dead_letter_of_a_renamed_handler_runs_once_the_name_is_there(worker):
    event = published_before_removal(f"{MODULE}.gone", "slow.sync", name="renamed", seconds=0)
    w = worker()
    until(lambda: count("pgbus_dead_letters"))
    execute("UPDATE pgbus_dead_letters SET task = %s", f"{MODULE}.slow")  # as one would after a rename
    from django_pgbus.tasks import lifecycle

    ((id,),) = execute("SELECT id FROM pgbus_dead_letters")
    assert lifecycle.redrive([id]).ids == [id]
    until(lambda: archived(event))
    assert claim(event)[1]
    assert w.stop() == 0


def test_an_event_that_nobody_subscribed_to_is_counted_and_the_counts_are_summed(worker):
    w = worker(sweep_every=0.5)
    for _ in range(5):
        assert publish("nobody.listens") == 0
    until(lambda: execute("SELECT status, name, amount FROM pgbus_event_counts") == [("unrouted", "nobody.listens", 5)])
    assert count("pgbus_messages") == 0
    assert w.stop() == 0


@pytest.mark.parametrize("pool", ["thread", "process"])
def test_a_limited_handler_keeps_its_slot_through_a_kill_and_a_long_run(worker, holding, pool):
    worker("--threads=2", f"--pool={pool}", lease=LEASE)
    with holding("first"):
        published("limited", key="a", name="first", dies=1)
        until(lambda: runs("first", "began") == 2)
        leased_until = until(lambda: value("SELECT leased_until FROM pgbus_semaphore_slots"))
        published("limited", key="a", name="second")
        until(lambda: count("pgbus_blocked_executions") == 1)
        until(lambda: value("SELECT leased_until FROM pgbus_semaphore_slots") > leased_until)
    published("limited", key="b", name="other")
    until(lambda: count("pgbus_archive") == 3)
    assert when("first", "ended") < when("second", "began")
    assert count("pgbus_semaphore_slots") == 0


def test_a_limited_handler_that_kills_its_child_at_once_frees_its_slot_as_a_dead_letter(worker):
    worker("--threads=1", "--pool=process", pgbus={"MAX_ATTEMPTS": 1})
    published("limited", key="a", name="deadly", dies=1)
    until(lambda: count("pgbus_dead_letters") == 1)
    assert count("pgbus_semaphore_slots") == 0
