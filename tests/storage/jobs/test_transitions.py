"""Every transition of a job, checked by the rows that it leaves in the tables."""

from __future__ import annotations

import time
import uuid
from datetime import timedelta

import pytest
from django.db import transaction

from django_pgbus import signals
from django_pgbus.models import Archived, DeadLetter, Delayed, Message, QueueState
from django_pgbus.runtime.execution import killed
from django_pgbus.storage.jobs import end, operations, recover
from django_pgbus.storage.jobs.outcomes import DeadLettered, HeldMessage, NewJob, Rescheduled, Success
from django_pgbus.storage.queues.message import Level
from django_pgbus.tasks import lifecycle
from tests.support.queueing import (
    COMMITTED,
    claim,
    claim_one,
    complete,
    complete_transactional,
    dead_letter,
    expire_leases,
    fail,
    insert,
    insert_many,
    make_due,
    new_job,
    put,
    requeue,
    requeue_expired,
    snooze,
    state,
)
from tests.support.sessions import execute

pytestmark = [pytest.mark.usefixtures("long_server_uptime"), COMMITTED]

CARRIED = ("queue", "priority", "task", "backend", "payload", "enqueued_at")


def carried(model, id):
    return model.objects.values(*CARRIED).get(id=id)


def database_now():
    return execute("SELECT statement_timestamp()")[0][0]


# --- enter ----------------------------------------------------------------------------------------------


def test_an_enqueued_job_is_ready():
    one = insert(new_job(queue="mail", priority=-7, backend="other"))
    message = Message.objects.get(id=one.id)
    assert (message.queue, message.priority, message.backend) == ("mail", -7, "other")
    assert (message.delivery, message.attempts, message.errors, message.leased_until) == (0, 0, None, None)
    assert message.enqueued_at == one.enqueued_at
    assert state(one.id) == "ready"


def test_a_job_enqueued_for_later_is_delayed():
    one = insert(new_job(due=timedelta(minutes=1)))
    assert state(one.id) == "delayed"
    assert Delayed.objects.get(id=one.id).reason == "scheduled"


def test_bulk_enqueue_returns_ids_in_payload_order():
    payloads = [f'{{"args": [{n}], "kwargs": {{}}}}' for n in range(2001)]
    sent = insert_many(new_job(), payloads)
    stored = dict(execute("SELECT id, payload::text FROM pgbus_messages"))
    assert [stored[one.id] for one in sent] == payloads
    places = dict(execute("SELECT id, position FROM pgbus_messages"))
    assert [places[one.id] for one in sent] == sorted(places.values())


def test_bulk_enqueue_is_all_or_nothing():
    """Also where they are more than one statement takes."""
    with pytest.raises(Exception, match="json"):
        insert_many(new_job(), ["{}"] * 1500 + ["broken"])
    assert not Message.objects.exists()


def test_enqueueing_no_jobs_returns_no_ids(django_assert_num_queries):
    with django_assert_num_queries(0):
        assert insert_many(new_job(), []) == []


def test_a_payload_is_kept_as_it_was_written():
    text = '{"args": [1e22, -0.0, "\\u00e4"], "kwargs": {"b": 1, "a": 2}}'
    insert(NewJob(task="t", payload=text, queue="default"))
    assert claim_one().payload == text


# --- move -----------------------------------------------------------------------------------------------


def test_a_claimed_job_is_running():
    (id,) = put()
    worker = uuid.uuid4()
    delivery = claim_one(worker=worker)
    message = Message.objects.get(id=id)
    assert (delivery.delivery, delivery.attempts, delivery.started) == (1, 1, False)
    assert (message.worker, message.delivery, message.attempts, message.suspect) == (worker, 1, 1, False)
    found = operations.find(id)
    assert (found.state, found.worker, found.started_at) == ("running", worker, message.claimed_at)


def test_a_due_job_becomes_ready_with_all_its_fields():
    (id,) = put(queue="mail", priority=4)
    delivery = claim_one(levels=[Level("mail", 4)])
    before = carried(Message, id)
    fail(delivery)
    assert carried(Delayed, id) == before
    make_due(id)
    recover.move_due(["mail"])
    assert carried(Message, id) == before
    message = Message.objects.get(id=id)
    assert (message.delivery, message.attempts, len(message.errors), message.suspect) == (1, 1, 1, False)


def test_a_handed_back_job_is_ready_and_no_attempt_is_counted():
    (id,) = put()
    delivery = claim_one()
    before = Message.objects.get(id=id)
    assert requeue(delivery) == [id]
    message = Message.objects.get(id=id)
    assert (message.attempts, message.delivery, message.leased_until, message.errors) == (0, 2, None, None)
    assert (message.suspect, message.started) == (False, False)
    assert message.position > before.position


@pytest.mark.parametrize(("started", "attempts"), [(True, 1), (False, 0)])
def test_a_job_reaped_from_a_dead_process_is_a_suspect(started, attempts):
    (id,) = put()
    delivery = claim_one()
    assert recover.reap([HeldMessage(id=id, delivery=delivery.delivery, started=started)]) == [id]
    message = Message.objects.get(id=id)
    assert (message.suspect, message.attempts, message.delivery) == (True, attempts, 2)
    assert len(message.errors or []) == attempts


def test_a_job_with_an_expired_lease_is_a_suspect_and_keeps_its_delivery_number():
    (id,) = put()
    claim()
    expire_leases(id)
    assert requeue_expired(id) == [id]
    message = Message.objects.get(id=id)
    assert (message.suspect, message.delivery, message.leased_until) == (True, 1, None)


def test_transitions_of_no_jobs_run_no_query(django_assert_num_queries):
    with django_assert_num_queries(0):
        assert recover.requeue([]) == []
        assert recover.reap([]) == []
        assert recover.requeue_expired([], 30.0) == []


# --- leave ----------------------------------------------------------------------------------------------


def test_a_successful_job_is_archived_with_its_result_and_its_times():
    (id,) = put()
    worker = uuid.uuid4()
    delivery = claim_one(worker=worker)
    before, now = carried(Message, id), time.monotonic()
    done = Success(delivery=delivery, result='{"a": 1}', ran_for=2.0, ended=now - 5.0)
    began = database_now()
    assert end.complete([done], now) == {id: False}
    archived = Archived.objects.get(id=id)
    assert carried(Archived, id) == before
    assert (archived.outcome, archived.result, archived.note) == ("succeeded", '{"a": 1}', "")
    assert (archived.worker, archived.delivery, archived.attempts) == (worker, 1, 1)
    assert archived.finished_at - archived.started_at == timedelta(seconds=2)
    assert began <= archived.finished_at + timedelta(seconds=5) <= database_now()
    assert not Message.objects.exists()


@pytest.mark.parametrize("cancelled", [False, True])
@pytest.mark.parametrize("result", ["null", '"it\'s 100%s \\\\"', '["1.5"]\n{"0": "decimal"}'])
def test_a_transactional_job_leaves_the_same_archive_row_as_any_other(result, cancelled):
    put(priority=3)
    delivery = claim_one(levels=[Level("default", 3)])
    execute(
        "UPDATE pgbus_messages SET errors = '[{}]', constraints = '{}', batch_id = 7, event_id = gen_random_uuid(), "
        "topic = 'a.b', discard_requested = %s",
        [cancelled],
    )
    rows = []
    for archive in (complete, complete_transactional):
        with transaction.atomic():
            began = database_now()
            assert archive(delivery, result=result)
            assert not Message.objects.exists()
            row = Archived.objects.values().get()
            started, finished = row.pop("started_at"), row.pop("finished_at")
            assert began <= finished <= database_now()
            rows.append((row, finished - started))
            transaction.set_rollback(True)
    assert rows[0] == rows[1]


def test_archiving_a_transactional_job_does_not_scan_a_queue_that_was_small():
    put(8)
    *first, last = claim()
    execute("ANALYZE pgbus_messages")
    for delivery in first:  # PostgreSQL caches the plan.
        assert complete_transactional(delivery)
    scans = "SELECT pg_stat_get_xact_numscans('pgbus_messages'::regclass), current_setting('enable_seqscan')"
    with transaction.atomic():
        before = execute(scans)
        assert complete_transactional(last)
        assert execute(scans) == before


def test_a_failed_job_waits_for_its_next_attempt_with_the_error():
    (id,) = put()
    delivery, began = claim_one(), database_now()
    assert fail(delivery, delay=50) == {id: False}
    delayed = Delayed.objects.get(id=id)
    assert (delayed.reason, delayed.attempts, delayed.delivery) == ("retry", 1, 1)
    assert began <= delayed.due_at - timedelta(seconds=50) <= database_now()
    (entry,) = delayed.errors
    assert entry["exception"] == "builtins.ValueError"
    assert {"traceback", "worker", "attempt", "started_at", "failed_at"} <= set(entry)


def test_a_snoozed_job_waits_and_no_attempt_is_counted():
    (id,) = put()
    assert snooze(claim_one(), delay=50) == {id: False}
    delayed = Delayed.objects.get(id=id)
    assert (delayed.reason, delayed.attempts, delayed.delivery, delayed.errors) == ("snoozed", 0, 1, None)


def test_a_hundred_jobs_are_claimed_by_one_statement_and_archived_by_one(django_assert_num_queries):
    ids = put(100)
    with django_assert_num_queries(1):
        deliveries = claim(limit=100)
    assert len(deliveries) == 100
    with django_assert_num_queries(1):
        assert complete(*deliveries) == set(ids)


@pytest.mark.parametrize("reason", ["exhausted", "gave_up"])
def test_giving_up_makes_a_dead_letter(reason):
    (id,) = put()
    delivery = claim_one()
    before, began = carried(Message, id), database_now()
    assert dead_letter(delivery, reason=reason) == {id: False}
    letter = DeadLetter.objects.get(id=id)
    assert carried(DeadLetter, id) == before
    assert (letter.reason, letter.attempts, letter.delivery, len(letter.errors)) == (reason, 1, 1, 1)
    assert began <= letter.died_at <= database_now()
    assert letter.started_at <= letter.died_at


def test_giving_up_without_a_run_counts_no_attempt():
    put()
    delivery = claim_one()
    end.dead_letter(
        [DeadLettered(delivery=delivery, reason="exhausted", error=None, ran_for=0, ended=0, not_run=True)], 0
    )
    assert (DeadLetter.objects.get().attempts, DeadLetter.objects.get().errors) == (0, None)


def test_the_last_ten_errors_are_kept():
    (id,) = put()
    for number in range(13):
        delivery = claim_one()
        error = f'{{"exception": "E{number}", "traceback": ""}}'
        end.retry([Rescheduled(delivery=delivery, delay=0, cause="failure", error=error, ran_for=0, ended=0)], 0)
        make_due(id)
        recover.move_due(["default"])
    assert [entry["exception"] for entry in Message.objects.get().errors] == [f"E{n}" for n in range(3, 13)]


@pytest.mark.parametrize("excuse", ['"excused": true', '"shortages": 1'])
@pytest.mark.parametrize(("counted", "oldest"), [({0, 1}, 1), ({0, 12}, 3), (set(), 3)])
def test_excused_runs_never_evict_the_last_counted_error(excuse, counted, oldest):
    (id,) = put()
    for number in range(13):
        error = f'{{"exception": "E{number}"}}' if number in counted else f'{{"exception": "E{number}", {excuse}}}'
        end.retry([Rescheduled(delivery=claim_one(), delay=0, cause="failure", error=error, ran_for=0, ended=0)], 0)
        make_due(id)
        recover.move_due(["default"])
    assert [entry["exception"] for entry in Message.objects.get().errors] == [f"E{n}" for n in (oldest, *range(4, 13))]


def test_outcomes_written_together_are_each_applied_to_their_own_job():
    ids = put(6)
    deliveries = claim()
    assert complete(*reversed(deliveries[:4])) == set(ids[:4])
    assert set(fail(*deliveries[4:], delay=9)) == set(ids[4:])
    assert complete(*deliveries) == set()


@pytest.mark.parametrize(("attempts", "place"), [(2, "delayed"), (1, "dead")])
def test_a_job_past_its_hard_timeout_fails(attempts, place):
    (id,) = put()
    delivery = claim_one()
    told = []

    def note(delivery, hard, **kwargs):
        told.append((delivery.id, hard))

    signals.task_timed_out.connect(note)
    killed.fail_timed_out(id, delivery.delivery, max_attempts=attempts, ran_for=12.5, worker="w")
    signals.task_timed_out.disconnect(note)
    assert state(id) == place
    assert told == [(id, True)]
    entry = operations.find(id).errors
    assert "TaskTimeout" in entry
    assert "12.5 s" in entry


def test_a_timeout_of_an_older_delivery_changes_nothing():
    (id,) = put()
    old = claim_one()
    requeue(old)
    killed.fail_timed_out(id, old.delivery, max_attempts=1, ran_for=1, worker="w")
    killed.fail_timed_out(10**9, 1, max_attempts=1, ran_for=1, worker="w")
    assert state(id) == "ready"


# --- a person's decisions ---------------------------------------------------------------------------------


def test_a_redriven_job_is_ready_with_fresh_attempts():
    (id,) = put()
    dead_letter(claim_one())
    assert lifecycle.redrive([id, 10**9]).ids == [id]
    message = Message.objects.get(id=id)
    assert (message.attempts, message.delivery, len(message.errors)) == (0, 2, 1)


@pytest.mark.parametrize("where", ["ready", "delayed"])
def test_a_discarded_waiting_job_is_archived_at_once(where):
    (id,) = put()
    if where == "delayed":
        fail(claim_one(), delay=60)
    assert lifecycle.discard([id]).settled == {id}
    archived = Archived.objects.get(id=id)
    assert (archived.outcome, archived.result) == ("discarded", None)
    assert len(archived.errors or []) == (where == "delayed")


def test_a_discarded_dead_letter_is_archived_with_a_note():
    (id,) = put()
    dead_letter(claim_one())
    assert lifecycle.discard_dead([id, 10**9]) == [id]
    assert (state(id), Archived.objects.get().note) == ("discarded", "It was a dead letter.")


def test_pausing_and_resuming_a_queue_records_the_user():
    lifecycle.pause_queue("mail", by="ann")
    assert QueueState.objects.get().paused_by == "ann"
    assert lifecycle.resume_queue("mail") is True
    assert QueueState.objects.get().paused_at is None
    assert lifecycle.resume_queue("mail") is False
    assert lifecycle.resume_queue("never") is False


# --- look ---------------------------------------------------------------------------------------------------


def test_find_returns_a_job_in_any_state():
    ready, running, delayed, done, dead, gone = put(6)
    deliveries = {d.id: d for d in claim()}
    requeue(deliveries[ready])
    fail(deliveries[delayed], delay=60)
    complete(deliveries[done], result='"x"')
    dead_letter(deliveries[dead])
    requeue(deliveries[gone])
    lifecycle.discard([gone])
    assert {id: state(id) for id in (ready, running, delayed, done, dead, gone)} == {
        ready: "ready",
        running: "running",
        delayed: "delayed",
        done: "succeeded",
        dead: "dead",
        gone: "discarded",
    }
    assert operations.find(done).result == '"x"'
    assert operations.find(10**9) is None


def test_a_job_settled_by_this_delivery_is_recognised():
    put(4)
    done, later, dead, running = claim()
    complete(done)
    fail(later, delay=60)
    dead_letter(dead)
    assert end.settled_before([done, later, dead, running]) == {done.id, later.id, dead.id}
    done.delivery += 1
    assert end.settled_before([done]) == set()


def test_a_transition_joins_the_callers_transaction():
    ids = put(2)
    delivery, _ = claim()
    with transaction.atomic():
        complete(delivery)
        transaction.set_rollback(True)
    assert {state(id) for id in ids} == {"running"}
