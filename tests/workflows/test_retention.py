"""Retention keeps what an unfinished workflow needs, and no more."""

from __future__ import annotations

from datetime import timedelta

import pytest

from django_pgbus import cancel, task, workflows
from django_pgbus.models import Archived
from django_pgbus.storage.queues import purging, sweeps
from django_pgbus.tasks.middleware import Tenant
from django_pgbus.workflows import mailbox, waking
from django_pgbus.workflows.models import StoredStep
from django_pgbus.workflows.sending import send_in
from tests.support.constrained import enqueue
from tests.support.queueing import COMMITTED, state
from tests.support.sessions import execute, sessions
from tests.workflows.waiting import dying_after_commit, receives, result, run_next, sleeper, start, suspend, unread

pytestmark = COMMITTED


@task
def endless():
    workflows.step("work", lambda: None)
    workflows.restart()


@task
async def receives_async():
    return await workflows.areceive("it", key="k")


def let_eight_days_pass():
    for table, columns in {
        "pgbus_archive": ["finished_at"],
        "pgbus_steps": ["started_at", "due_at"],
        "pgbus_workflow_messages": ["sent_at", "expires_at"],
    }.items():
        for column in columns:
            execute(f"UPDATE {table} SET {column} = {column} - interval '8 days'")


def restart(times):
    for _ in range(times):
        run_next()


def archived():
    return set(Archived.objects.values_list("id", flat=True))


@pytest.mark.parametrize("rows_per_sweep", [2, 1000])
def test_each_series_keeps_only_its_first_job_until_its_last_is_purged(rows_per_sweep, monkeypatch):
    monkeypatch.setattr(sweeps, "MAX_ROWS_PER_SWEEP", rows_per_sweep)
    first, other = enqueue(endless), enqueue(endless)
    for _ in range(2):
        restart(8)
        let_eight_days_pass()
        sweeps.purge_archive()
        assert archived() == set(StoredStep.objects.values_list("job_id", flat=True)) == {first, other}
    restart(2)
    assert sweeps.purge_archive() == 0
    assert (cancel(first), cancel(first)) == (True, False)
    let_eight_days_pass()
    for _ in range(3):  # The last job goes, then the one before it, and then the first.
        sweeps.purge_archive()
    assert archived() == {other}
    assert cancel(other)


def test_the_next_sweep_continues_a_long_series(monkeypatch):
    monkeypatch.setattr(sweeps, "MAX_ROWS_PER_SWEEP", 2)
    monkeypatch.setattr(sweeps, "MAX_SERIES_BATCHES", 1)
    enqueue(endless)
    restart(6)
    let_eight_days_pass()
    bookmark = purging.Bookmark()
    assert [sweeps.purge_archive(bookmark) for _ in range(3)] == [2, 2, 1]


@pytest.mark.parametrize("position", [0, 2, 4])
def test_a_locked_job_does_not_break_its_series(position):
    first = enqueue(endless)
    restart(5)
    let_eight_days_pass()
    with sessions() as other:
        other.sql("BEGIN")
        other.sql(f"SELECT id FROM pgbus_archive WHERE id = {sorted(archived())[position]} FOR UPDATE")
        assert sweeps.purge_archive() > 0
        other.sql("ROLLBACK")
    sweeps.purge_archive()
    assert archived() == {first}
    assert cancel(first)


@pytest.mark.parametrize("workflow", [receives, receives_async])
@pytest.mark.parametrize("message_id", [None, "evt-1"])
def test_a_message_that_has_woken_a_job_outlasts_the_retention(workflow, message_id):
    id = sleeper(workflow)
    workflows.send("k", "paid", id=message_id)
    let_eight_days_pass()
    assert mailbox.purge_expired() == 0
    assert "k" in mailbox.message_ages(id, ["k"])
    run_next()
    assert (result(id), unread()) == ("paid", [])


def test_a_missed_wake_up_is_repeated_after_the_retention():
    id = sleeper()
    waking.wake_missed()
    with dying_after_commit():
        workflows.send("k", "paid")
    let_eight_days_pass()
    waking.wake_missed()
    run_next()
    assert result(id) == "paid"


def test_an_explicit_expiry_applies_even_if_it_equals_the_retention():
    id = sleeper(timeout=60, default="unpaid")
    workflows.send("k", "paid", expires=timedelta(days=7))
    let_eight_days_pass()
    run_next()
    assert (result(id), mailbox.purge_expired()) == ("unpaid", 1)


def test_a_later_wait_does_not_revive_a_message():
    workflows.send("k")
    let_eight_days_pass()
    assert (state(sleeper()), mailbox.purge_expired()) == ("delayed", 1)


def test_a_message_that_is_kept_for_one_job_neither_reaches_nor_wakes_a_later_one():
    woken = sleeper()
    workflows.send("k", "paid")
    execute("UPDATE pgbus_messages SET queue = 'paused'")
    let_eight_days_pass()
    later = sleeper()
    waking.wake_missed()
    assert state(later) == "delayed"
    execute("UPDATE pgbus_messages SET queue = 'default'")
    run_next()
    assert result(woken) == "paid"


@pytest.mark.parametrize("reason", ["cancelled", "other tenant", "other wait"])
def test_a_message_expires_if_the_job_cannot_receive_it(reason):
    id = sleeper()
    mailbox.note_tenant(id, "k", Tenant("a"))
    send_in(Tenant("b" if reason == "other tenant" else "a"), "k", None)
    if reason == "cancelled":
        cancel(id)
    elif reason == "other wait":
        suspend(start(), key="other")
    let_eight_days_pass()
    assert mailbox.purge_expired() == 1
