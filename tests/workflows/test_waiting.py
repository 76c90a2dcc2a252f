"""sleep(), receive() and send()."""

from __future__ import annotations

import logging
import uuid
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import pytest
from asgiref.sync import async_to_sync
from django.db import transaction
from django.utils import timezone

from django_pgbus import signals, task, workflows
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.models import Delayed
from django_pgbus.storage.jobs import operations
from django_pgbus.tasks import lifecycle
from django_pgbus.worker import sql as worker_sql
from django_pgbus.workflows import mailbox, store, waking
from django_pgbus.workflows.models import WorkflowMessage, WorkflowWait
from tests.support.constrained import enqueue
from tests.support.queueing import state
from tests.support.sessions import execute
from tests.workflows.waiting import let_time_pass, receives, result, run_next, sleeper, step_states, unread

pytestmark = [pytest.mark.usefixtures("long_server_uptime"), pytest.mark.django_db]


@task
def sleeps(duration=3600):
    try:
        workflows.sleep("nap", duration)
    except Exception:
        return "swallowed"
    return "rested"


@task
def receives_twice(**options):
    first = workflows.receive("first", key="k", **options)
    workflows.sleep("nap", 3600)
    return [first, workflows.receive("second", key="k")]


@task
async def waits_async():
    await workflows.asleep("nap", 3600)
    return [await workflows.areceive("it", key="k"), await workflows.areceive("no", key="k", timeout=0, default=0)]


@task
def sends_in_a_step():
    workflows.step("tell", lambda: workflows.send("k", 1), atomic=True)
    workflows.sleep("nap", 3600)


def seconds_until_due(id):
    return (Delayed.objects.get(id=id).due_at - timezone.now()).total_seconds()


def expire_messages():
    execute("UPDATE pgbus_workflow_messages SET expires_at = statement_timestamp()")


@pytest.mark.parametrize("kind", ["seconds", "timedelta", "datetime"])
def test_sleep_delays_the_job_without_an_attempt(kind):
    hour = timedelta(hours=1)
    id = sleeper(sleeps, {"seconds": 3600, "timedelta": hour, "datetime": timezone.now() + hour}[kind])
    job = Delayed.objects.get(id=id)
    assert (job.attempts, job.errors) == (0, None)
    assert seconds_until_due(id) == pytest.approx(3600, abs=120)
    let_time_pass(id)
    run_next()
    assert (result(id), step_states(id), WorkflowWait.objects.count()) == ("rested", {"nap": "done"}, 0)


@pytest.mark.parametrize("duration", [0, -5, datetime(2020, 1, 1, tzinfo=UTC)])
def test_a_sleep_that_is_already_over_returns_at_once(duration):
    id = enqueue(sleeps, duration)
    run_next()
    assert result(id) == "rested"


@pytest.mark.parametrize(("workflow", "options"), [(sleeps, {}), (receives, {"timeout": 3600})])
def test_run_now_neither_shortens_nor_restarts_a_wait(workflow, options):
    id = sleeper(workflow, **options)
    execute("UPDATE pgbus_steps SET due_at = due_at - interval '30 minutes'")
    lifecycle.run_now([id])
    run_next()
    assert seconds_until_due(id) == pytest.approx(1800, abs=120)


@pytest.mark.parametrize("value", [None, {"amount": 1999}, "é\n", [uuid.UUID(int=1), Decimal("1.50")]])
def test_a_message_that_was_sent_earlier_is_received_without_sleeping(value):
    workflows.send("k", value)
    workflows.send("other", "unrelated")
    id = enqueue(receives)
    run_next()
    assert (result(id), unread()) == (value, ["unrelated"])


def test_messages_are_received_oldest_first_and_a_replay_takes_none():
    for value in "abc":
        workflows.send("k", value)
    id = sleeper(receives_twice)
    let_time_pass(id)
    run_next()
    assert (result(id), unread()) == (["a", "b"], ["c"])


def test_an_uncaught_timeout_dead_letters_the_job_and_a_redrive_replays_it():
    id = sleeper(receives, "secret-key", timeout=60)
    let_time_pass(id)
    error = run_next()
    assert isinstance(error, workflows.ReceiveTimeout)
    assert "secret-key" not in str(error)
    assert (state(id), step_states(id), WorkflowWait.objects.count()) == ("dead", {"it": "timed_out"}, 0)
    workflows.send("secret-key", "late")
    lifecycle.redrive([id])
    assert isinstance(run_next(), workflows.ReceiveTimeout)
    assert unread() == ["late"]


def test_a_timeout_returns_the_default_on_every_replay():
    id = sleeper(receives_twice, timeout=0, default=None)
    workflows.send("k", "late")
    let_time_pass(id)
    run_next()
    assert result(id) == [None, "late"]


def test_a_message_does_not_end_a_sleep():
    id = sleeper(receives_twice, timeout=60, default=None)
    let_time_pass(id)
    run_next()
    workflows.send("k")
    waking.wake_missed()
    assert state(id) == "delayed"


def test_a_job_that_expires_before_its_timeout_can_still_receive():
    id = sleeper(receives.using(expires=3600))
    assert seconds_until_due(id) == pytest.approx(3600, abs=120)
    workflows.send("k", 1)
    waking.wake_missed()
    run_next()
    assert result(id) == 1


def test_a_job_that_would_expire_during_a_sleep_expires_at_once():
    id = enqueue(sleeps.using(expires=600))
    run_next()
    assert (state(id), operations.find(id).note) == ("discarded", "expired")


def test_the_async_functions_behave_alike():
    id = sleeper(waits_async)
    let_time_pass(id)
    run_next()
    async_to_sync(workflows.asend)("k", "hello", expires=60)
    waking.wake_missed()
    run_next()
    assert result(id) == ["hello", 0]


def test_a_message_sent_in_an_atomic_step_is_sent_once():
    let_time_pass(sleeper(sends_in_a_step))
    run_next()
    assert unread() == [1]


def test_a_rolled_back_savepoint_sends_nothing():
    with transaction.atomic():
        workflows.send("k", 1)
        transaction.set_rollback(True)
    assert unread() == []


def test_a_message_that_exceeds_the_jobs_total_stays_unread(monkeypatch):
    monkeypatch.setattr("django_pgbus.workflows.run.TOTAL_PAYLOADS", 0)
    workflows.send("k", 1)
    id = enqueue(receives)
    assert isinstance(run_next(), workflows.WorkflowError)
    assert (state(id), unread(), store.load(id)) == ("dead", [1], [])


@pytest.mark.parametrize(("expires", "seconds"), [(None, 7 * 86400), (90, 90), (timedelta(hours=1), 3600)])
def test_a_message_expires_after_the_retention_or_its_own_time(expires, seconds):
    workflows.send("k", expires=expires)
    message = WorkflowMessage.objects.get()
    assert message.expires_at - message.sent_at == timedelta(seconds=seconds)


def test_an_expired_message_is_not_received_and_wakes_no_job():
    workflows.send("k", expires=timezone.now() - timedelta(hours=1))
    id = sleeper()
    waking.wake_missed()
    assert state(id) == "delayed"


def test_purging_reports_the_expired_messages_of_applications(caplog):
    workflows.send("secret-key", "secret-value")
    mailbox.post(mailbox.reserved_key("batch:1"))
    assert not worker_sql.IN_USE.row().expired_messages
    expire_messages()
    workflows.send("k", "fresh")
    assert worker_sql.IN_USE.row().expired_messages
    counts = []

    def note(count, **kwargs):
        counts.append(count)

    signals.workflow_messages_expired.connect(note)
    try:
        assert [mailbox.purge_expired(), mailbox.purge_expired()] == [2, 0]
    finally:
        signals.workflow_messages_expired.disconnect(note)
    assert (counts, unread()) == ([1], ["fresh"])
    assert [record.levelno for record in caplog.records if record.levelno > logging.INFO] == [logging.WARNING]
    assert "secret" not in caplog.text


def test_the_sweep_checks_each_wait_and_message_once():
    sleeper(sleeps)
    assert not worker_sql.IN_USE.row().unchecked_waits
    sleeper()
    workflows.send("other")
    assert worker_sql.IN_USE.row().unchecked_waits
    assert [waking.wake_missed(), waking.wake_missed()] == [2, 0]
    assert not worker_sql.IN_USE.row().unchecked_waits


NAIVE = datetime(2030, 1, 1)
BAD_KEYS = [(7, TypeError), ("", ValueError), ("k" * 256, ValueError), ("a\0", ValueError), ("pgbus:1", ValueError)]
BAD_TIMES = [
    ("5", TypeError),
    (True, TypeError),
    (NAIVE, ValueError),
    (float("nan"), ValueError),
    (10**400, ValueError),
]


def test_bad_input_is_refused_before_any_sql(django_assert_num_queries):
    with django_assert_num_queries(0):
        for key, error in BAD_KEYS:
            with pytest.raises(error):
                workflows.send(key)
            with pytest.raises(error):
                workflows.receive("it", key=key)
        for time, error in [*BAD_TIMES, (datetime.max.replace(tzinfo=UTC), ValueError)]:
            with pytest.raises(error):
                workflows.sleep("nap", time)
            with pytest.raises(error):
                workflows.receive("it", key="k", timeout=time)
            with pytest.raises(error):
                workflows.send("k", expires=time)
        with pytest.raises(ValueError):
            workflows.send("k", expires=0)
        with pytest.raises(InvalidPayload):
            workflows.send("k", object())
        with pytest.raises(InvalidPayload):
            workflows.send("k", "x" * 2**24)
        with pytest.raises(workflows.WorkflowError):
            workflows.sleep("nap", 1)
        with pytest.raises(workflows.WorkflowError):
            workflows.receive("it", key="k")
