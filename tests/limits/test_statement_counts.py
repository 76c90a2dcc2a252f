"""A worker sends no statement for a slot or uniqueness key that a job does not have, and an enqueue no needless one."""

from __future__ import annotations

import pytest
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext

from django_pgbus import cancel, concurrency, get_progress, testing, workflows
from django_pgbus.concurrency.sql import FIND_PROMOTABLE
from django_pgbus.limits.rate.sql import LOCK_EXPIRED
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.storage.jobs.sql import FIND_MANY
from tests.limits import newest
from tests.storage.jobs import noop
from tests.support.constrained import enqueue, keys, one, run, slots, unique, unique_or_none
from tests.support.queueing import COMMITTED, claim, complete, fail, state
from tests.support.sessions import execute

pytestmark = COMMITTED


def test_a_job_whose_key_was_taken_at_enqueue_starts_without_a_statement():
    enqueue(unique, "a")
    deliveries = claim()
    with CaptureQueriesContext(connection) as queries:
        assert pick_up(deliveries).taken == deliveries
    assert len(queries) == 0


@pytest.mark.parametrize("task", [one, unique])
def test_settling_frees_only_what_the_job_can_hold(task):
    enqueue(task, "a")
    delivery = run()
    with CaptureQueriesContext(connection) as queries:
        complete(delivery)
    # BEGIN, archive the job, free its slot or key, COMMIT, and look for a waiting job.
    assert len(queries) == 5
    assert (slots(), keys()) == ({}, {})


def test_a_limited_and_a_unique_job_that_settle_together_free_both():
    enqueue(one, "a")
    enqueue(unique, "b")
    first, second = pick_up(claim()).taken
    complete(first, second)
    assert (slots(), keys()) == ({}, {})


@pytest.mark.parametrize("task", [one, unique])
def test_a_job_with_unreadable_constraints_still_frees_what_it_holds(task):
    enqueue(task, "a")
    execute("UPDATE pgbus_messages SET constraints = '[]'")
    complete(run())
    assert (slots(), keys()) == ({}, {})


@pytest.mark.parametrize(
    ("task", "costly"), [(one, FIND_PROMOTABLE), (unique_or_none, FIND_MANY)], ids=["full", "duplicate"]
)
def test_an_enqueue_for_a_taken_key_avoids_the_costly_lookup(task, costly):
    enqueue(task, "a")
    sent = []
    with connection.execute_wrapper(lambda run, sql, *args: sent.append(sql) or run(sql, *args)):
        enqueue(task, "a")
    assert len(sent) == 2
    assert costly.sent not in sent


@pytest.mark.parametrize("after", [None, 60], ids=["ready", "delayed"])
def test_a_dropped_duplicate_returns_the_holder_from_any_table(after):
    holder = unique_or_none.get_result(str(enqueue(unique_or_none, "a", "first", after=after)))
    duplicate = unique_or_none.enqueue("a", "second")
    assert (duplicate.id, duplicate.args) == (holder.id, holder.args)


def statements(call, *args):
    """Return how many statements the call sends, besides BEGIN and COMMIT."""
    with CaptureQueriesContext(connection) as queries:
        call(*args)
    return sum(query["sql"] not in ("BEGIN", "COMMIT") for query in queries)


@pytest.mark.parametrize(("task", "count"), [(noop, 1), (one, 3), (unique, 3)])
def test_cancelling_frees_only_what_the_job_can_hold(task, count):
    id = enqueue(task, "a")
    assert statements(cancel, id) == count
    assert (state(id), slots(), keys()) == ("discarded", {}, {})


@pytest.mark.parametrize("read", [get_progress, workflows.get_steps])
def test_reading_by_id_costs_nothing_for_debouncing(read):
    assert statements(read, enqueue(one, "a")) == 1


def test_releasing_a_ready_job_waits_for_no_other_holder():
    enqueue(one, "a")
    assert statements(concurrency.release, "a") == 9
    assert slots() == {}


def test_cancelling_an_older_job_promotes_the_newer_without_a_sweep():
    old = newest.start(newest.kept_releasing, "old")
    fail(old, delay=60)
    new = newest.call(newest.kept_releasing, "new")
    newest.claim_and_pick_up()
    assert state(new) == "parked"
    cancel(old.id)
    assert state(new) == "ready"


def test_listing_the_enqueued_jobs_is_one_statement_unless_a_call_is_debounced():
    id = enqueue(one, "a")
    with CaptureQueriesContext(connection) as queries:
        assert [int(result.id) for result in testing.enqueued()] == [id]
    assert len(queries) == 1


def test_the_helpers_sweep_for_expired_jobs_only_if_one_has_expired():
    enqueue(one, "a")
    enqueue(one, "a")
    sent = []
    with transaction.atomic(), connection.execute_wrapper(lambda run, sql, *args: sent.append(sql) or run(sql, *args)):
        assert len(testing.run_enqueued()) == 2
    assert LOCK_EXPIRED.sent not in sent
