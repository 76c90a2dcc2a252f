"""Waiting for an older job of its own key does not use up a call's `expires`. Waiting for anything else does."""

import json
from datetime import timedelta

import pytest

from django_pgbus import Batch, cancel, pause_queue, resume_queue
from django_pgbus.limits.newest import reading
from django_pgbus.limits.rate import pacing
from django_pgbus.models import Archived
from tests.limits.newest import (
    both_rules,
    call,
    claim_and_pick_up,
    debounced,
    debounced_in_a_slot,
    debounced_workflow,
    kept,
    kept_in_a_slot,
    kept_releasing,
    kept_workflow,
    start,
    start_next,
    twins,
    values,
)
from tests.support.queueing import COMMITTED, complete, dead_letter, expire_leases, fail, requeue_expired, snooze, state
from tests.support.sessions import execute
from tests.support.terminal import pgbus

pytestmark = pytest.mark.django_db

HOUR = timedelta(hours=1)


def expiring(declared):
    return declared.using(expires=60)


def let_an_hour_pass():
    """Move what has happened so far into the past, and run the sweep for expired jobs. Claims and due times stay."""
    for table, columns in {
        "messages": ["enqueued_at", "ready_at"],
        "delayed": ["enqueued_at"],
        "blocked_executions": ["enqueued_at", "parked_at"],
        "archive": ["started_at", "finished_at"],
    }.items():
        changes = ", ".join(f"{column} = {column} - %(hour)s" for column in columns)
        execute(f"UPDATE pgbus_{table} SET {changes}", {"hour": HOUR})
    execute("UPDATE pgbus_blocked_executions SET deadline = deadline - 3600")
    for table in ("messages", "delayed", "blocked_executions"):
        execute(
            f"""UPDATE pgbus_{table} SET payload = regexp_replace(
                payload::text, '(?<="expires_from":)[0-9.]+',
                ((payload -> 'options' ->> 'expires_from')::numeric - 3600)::text
            )::json WHERE payload -> 'options' -> 'expires_from' IS NOT NULL"""
        )
    pacing.queue_expired_jobs()


def notes():
    return json.loads(pgbus("status", "--json").out)["notes"]


def has_expired(id):
    return Archived.objects.filter(id=id, note="expired").exists()


def end_a_run_of_an_hour(running):
    complete(running)
    execute("UPDATE pgbus_archive SET started_at = started_at - %s WHERE id = %s", [HOUR, running.id])


def crash(running):
    execute("UPDATE pgbus_messages SET started = true WHERE id = %s", [running.id])
    expire_leases(running.id)
    requeue_expired(running.id)


@twins
@pytest.mark.parametrize("is_claimed_meanwhile", [True, False])
def test_the_last_call_runs_after_a_long_run(declared, is_claimed_meanwhile):
    running = start(expiring(declared), "old")
    for value in ("newer", "new"):
        call(expiring(declared), value)
    if is_claimed_meanwhile:
        assert values() == []
    let_an_hour_pass()
    end_a_run_of_an_hour(running)
    assert values() == ["new"]


@both_rules
@pytest.mark.parametrize("end", [crash, dead_letter, lambda job: (fail(job, delay=30), cancel(job.id))])
def test_the_last_call_runs_however_the_older_job_ends(declared, end):
    running = start(expiring(declared), "old")
    new = call(expiring(declared), "new")
    assert values() == []
    let_an_hour_pass()
    end(running)
    values()
    assert state(new) == "succeeded"


@twins
@pytest.mark.parametrize("is_claimed_meanwhile", [True, False])
def test_the_last_call_takes_over_a_late_retry(declared, is_claimed_meanwhile):
    fail(start(expiring(declared), "old"), delay=30)
    call(expiring(declared), "new")
    if is_claimed_meanwhile:
        assert values() == []
        let_an_hour_pass()
        assert values() == []
    else:
        let_an_hour_pass()
    assert values(include_delayed=True)[-1:] == ["new"]
    assert Archived.objects.filter(outcome="succeeded").count() == 1


@both_rules
def test_the_last_call_takes_over_a_snooze(declared):
    snooze(start(expiring(declared), "old"), delay=30)
    new = call(expiring(declared), "new")
    assert values() == []
    let_an_hour_pass()
    values(include_delayed=True)
    assert state(new) == "succeeded"


@pytest.mark.parametrize("declared", [kept_workflow, debounced_workflow])
def test_status_names_the_wait_for_a_sleeping_workflow_and_the_call_outlasts_it(declared):
    old = call(declared, 1)
    values()
    assert notes() == []
    new = call(declared.using(expires=600), 2)
    values()
    (note,) = notes()
    assert f"Job {new} " in note
    assert f"pgbus show {old}" in note
    let_an_hour_pass()
    values(include_delayed=True)
    assert state(new) == "succeeded"


def test_a_call_behind_a_whole_page_of_jobs_does_not_expire():
    with Batch():
        for value in range(reading.FIRST_PAGE_SIZE + 1):
            kept.enqueue("a", value)
    new = call(expiring(kept), "new")
    (running,) = claim_and_pick_up(limit=100).taken
    let_an_hour_pass()
    complete(running)
    values()
    assert state(new) == "succeeded"


@both_rules
def test_a_retry_has_the_time_that_the_wait_has_left(declared):
    running = start(expiring(declared), "old")
    new = call(expiring(declared), "new")
    assert values() == []
    let_an_hour_pass()
    complete(running)
    fail(*start_next(), delay=0)
    let_an_hour_pass()
    values(include_delayed=True)
    assert has_expired(new)


@twins
def test_a_backlog_expires_in_its_queue(declared):
    call(expiring(declared), "old")
    new = call(expiring(declared), "new")
    let_an_hour_pass()
    values()
    assert has_expired(new)


@COMMITTED  # so that the end of the older job promotes the call at once
@pytest.mark.parametrize("declared", [kept, debounced, kept_releasing], ids=lambda declared: declared.name)
@pytest.mark.parametrize("is_claimed_meanwhile", [True, False])
def test_a_call_expires_in_its_queue_after_the_older_job_has_ended(declared, is_claimed_meanwhile):
    running = start(expiring(declared), "old")
    new = call(expiring(declared), "new")
    if is_claimed_meanwhile:
        assert values() == []
    complete(running)
    let_an_hour_pass()
    values()
    assert has_expired(new)


@both_rules
def test_a_parked_call_expires_in_a_pause_after_the_older_job_has_ended(declared):
    running = start(expiring(declared), "old")
    new = call(expiring(declared), "new")
    assert values() == []
    pause_queue("default")
    let_an_hour_pass()
    end_a_run_of_an_hour(running)
    let_an_hour_pass()
    resume_queue("default")
    values()
    assert has_expired(new)


@pytest.mark.parametrize("declared", [kept_in_a_slot, debounced_in_a_slot], ids=lambda declared: declared.name)
def test_calls_expire_while_another_key_has_the_slot(declared):
    running = start(declared, key="busy")
    for value in ("old", "new"):
        new = call(expiring(declared), value)
        assert values() == []
    let_an_hour_pass()
    end_a_run_of_an_hour(running)
    values()
    assert has_expired(new)


def test_a_call_that_has_expired_before_the_older_job_began_stays_expired():
    call(kept, "old")
    new = call(expiring(kept), "new")
    let_an_hour_pass()
    values()
    assert has_expired(new)
