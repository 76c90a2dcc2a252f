"""A call of a stream handler is stored, stopped, snoozed and repeated by itself, whatever was claimed with it."""

from __future__ import annotations

import logging
import threading
import time
import uuid
from dataclasses import replace

import pytest
from django.db import transaction
from django.utils import translation

from django_pgbus import Snooze, signals
from django_pgbus.models import EntryException, KeyLease, RangeLease, RoutedEntry
from django_pgbus.streams import groups
from django_pgbus.streams.consuming import executing, group_runner, handling, leases, loop
from django_pgbus.testing import consume_stream
from tests.streams.backoffs import HOUR, heard
from tests.streams.producing import followed, lapse_ranges
from tests.streams.races.backlogs import BOTH, a_backlog, claimed, handled
from tests.streams.races.keyed import Around, Worker, broken, seen, takes, two_workers, waiting
from tests.support.consumer_groups import as_module_level
from tests.support.mutations import fails_if, without
from tests.support.queueing import COMMITTED
from tests.support.ranges import a_group, a_stream
from tests.support.sessions import execute, sessions
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = [pytest.mark.usefixtures("_only_these"), COMMITTED, pytest.mark.races]


def a_worker_of(letters, func, *, limit=100, **options):
    one, _ = two_workers(letters)
    return Worker(replace(one.consumer, func=func, **options), limit=limit)


def take_over(worker):
    lapse_ranges()
    worker.handle(leases.reclaim(worker.claimer.group, worker=uuid.uuid4(), lease=30.0, token=uuid.uuid4()))


def store_without_reply(held):
    """Store a checkpoint as the stream loop does, but do not let the worker learn that it is stored."""
    assert handling.store_checkpoint(held, held.progress.interim_checkpoint(), transactional=False)


def make_due():
    execute("UPDATE pgbus_stream_exceptions SET due_at = statement_timestamp()")


# --- checkpoints ------------------------------------------------------------------------------------------


def test_commit_hooks_run_before_the_next_call():
    def handler(entry):
        takes(entry)
        transaction.on_commit(lambda: seen.append(-entry.position))

    worker = a_worker_of("abc", handler, transactional=True)
    broken.add(2)
    worker.handle(worker.claim())
    assert seen == [1, -1, 3, -3]


def test_commit_hooks_have_the_context_of_their_call_and_hold_its_key():
    def handler(entry):
        if entry.position == 1:
            translation.activate("de")
        transaction.on_commit(lambda: seen.append((translation.get_language() == "de", KeyLease.objects.count())))

    worker = a_worker_of("aa", handler, transactional=True)
    worker.handle(worker.claim())
    assert (seen, RangeLease.objects.count()) == ([(True, 1), (False, 1)], 0)


def test_a_range_that_waits_for_a_key_survives_a_lost_connection():
    one, other = two_workers("aaaa")
    first, second = one.claim(), other.claim()

    def meanwhile():
        one.handle(first)
        ((pid,),) = execute("SELECT pg_backend_pid()")
        with sessions() as elsewhere:
            elsewhere.do(execute, f"SELECT pg_terminate_backend({pid}, 10000)")

    other.handle(second, Around(meanwhile))
    assert seen == [1, 2, 3, 4]


def test_a_transactional_call_renews_the_lease_that_it_keeps_from_the_heartbeat():
    def handler(entry):
        seen.extend(*execute("SELECT until > now() + interval '10 minutes' FROM pgbus_stream_leases"))

    worker = a_worker_of("ab", handler, transactional=True)
    held = worker.claim()
    held.lasts = HOUR
    held.confirmed_at = time.monotonic()
    worker.handle(held)
    assert seen == [False, True]


@pytest.mark.parametrize("overtakes", [False, True])
def test_a_call_in_the_middle_of_a_lost_range_is_rolled_back(overtakes):
    def handler(entry):
        transaction.on_commit(lambda: takes(entry))
        with sessions() as other:
            other.do(groups.rewind, "ledger", "totals", 0)

    worker = a_worker_of("aabc", handler, transactional=True)
    if overtakes:
        Worker(worker.consumer, limit=1).claim()
    assert worker.handle(worker.claim()).lost
    assert (seen, RoutedEntry.objects.count()) == ([], 0)


@BOTH
def test_a_takeover_repeats_no_call_that_overtook_a_waiting_key(transactional):
    one, other = two_workers("aaabcdc", transactional=transactional)
    first = one.claim()

    def hangs_at_six(entry):
        if entry.position != 6:
            return takes(entry)
        with sessions() as elsewhere:
            if not transactional:
                elsewhere.do(store_without_reply, held)
            elsewhere.do(one.handle, first)
            return elsewhere.do(take_over, other)

    broken.add(5)
    worker = Worker(replace(one.consumer, func=hangs_at_six), limit=5)
    held = worker.claim()
    around = Around()
    around.stopping = lambda: 6 in seen
    worker.handle(held, around)
    assert seen == [4, 1, 2, 3, 6]
    assert waiting() == {5: ("ready", "c", 1), 7: ("ready", "c", 0)}


@fails_if(without("streams.COMMIT", ("failure.position > lease.low", "true")))
def test_a_failure_whose_checkpoint_was_not_answered_is_retried_once():
    def handler(entry):
        takes(entry)
        if entry.position == 2:
            store_without_reply(held)
            broken.clear()
            worker.alone()

    worker = a_worker_of("ab", handler)
    broken.add(1)
    held = worker.claim()
    worker.handle(held)
    assert (seen, waiting()) == ([2, 1], {})


@BOTH
def test_a_backlog_keeps_its_lease_after_its_first_entries_are_stored(transactional):
    one, other = a_backlog(transactional=transactional)
    (first,) = claimed(one)
    found = []

    def handler(entry):
        takes(entry)
        if entry.position == 4:
            if not transactional:
                store_without_reply(first)
            found.append((sorted(waiting()), first.depends_on_any(leases.renew(first.lease_ids, 30.0)), claimed(other)))

    assert handled(one, first, handler).is_stored
    assert (found, seen, waiting()) == ([([4, 5, 6], False, [])], [2, 3, 4, 5, 6], {})


def test_the_record_of_overtaking_lasts_only_as_long_as_its_range():
    one, other = two_workers("aaab")
    first, second = one.claim(), other.claim()
    other.handle(second, Around(patience=0))
    broken.add(1)  # It holds `committed` back.
    one.handle(first)
    assert leases.purge_ahead(first.group) == 0
    take_over(other)
    assert (leases.purge_ahead(first.group), seen) == (1, [4])


# --- the stream loop --------------------------------------------------------------------------------------


class Gate:
    """A group whose handler waits at entry 3, the first time."""

    def __init__(self, **options):
        self.reached = threading.Event()
        self.opened = threading.Event()
        a_stream(entries=5)
        self.consumer = replace(a_group(takes, backoff=HOUR, **options), func=self.handle, path="nowhere.handle")

    def handle(self, entry):
        takes(entry)
        if entry.position == 3:
            self.reached.set()
            assert self.opened.wait(TIMEOUT_SECONDS)


@BOTH
@pytest.mark.parametrize("stops", [False, True])
def test_finished_calls_are_stored_and_reported_while_a_later_one_hangs(transactional, stops, monkeypatch):
    monkeypatch.setattr(loop, "CHECKPOINT_SECONDS", HOUR if stops else 0.0)
    gate = Gate(transactional=transactional)
    broken.add(1)
    with heard(signals.entry_failed) as failed, followed(gate.consumer) as worker:
        until(lambda: worker.steps() or gate.reached.is_set())
        if stops:
            worker.follower.drain()
        worker.steps()
        found = (RangeLease.objects.get().low, waiting(), len(failed))
        gate.opened.set()
        until(lambda: worker.steps() or not worker.runner.busy)
    assert found == (2, {1: ("ready", None, 1)}, 1)
    assert len(failed) == 1


@BOTH
def test_a_pause_lets_only_the_running_call_finish(transactional):
    gate = Gate(transactional=transactional)
    with followed(gate.consumer) as worker:
        until(lambda: worker.steps() or gate.reached.is_set())
        groups.pause("ledger", "totals")
        worker.steps()
        gate.opened.set()
        until(lambda: worker.steps() or not worker.runner.busy)
        assert seen == [1, 2, 3]
        groups.resume("ledger", "totals")
        worker.until_handled(5)
    assert seen == [1, 2, 3, 4, 5]


def test_a_rewind_takes_effect_without_a_heartbeat():
    gate = Gate()
    with followed(gate.consumer) as worker:
        until(lambda: worker.steps() or gate.reached.is_set())
        groups.rewind("ledger", "totals", 0)
        worker.steps()
        gate.opened.set()
        worker.until_handled(5)
    assert seen == [1, 2, 3, 1, 2, 3, 4, 5]


# --- Snooze -----------------------------------------------------------------------------------------------


@BOTH
def test_snooze_postpones_an_entry_and_its_key_without_an_attempt(transactional):
    attempts = set()

    def handler(entry):
        attempts.add(entry.attempt)
        if entry.position in broken:
            raise Snooze(HOUR)
        seen.append(entry.position)

    worker = a_worker_of("abac", handler, transactional=transactional, max_attempts=1)
    broken.update({1, 4})
    worker.handle(worker.claim())
    for _ in range(2):  # Entry 1 snoozes again in a backlog, and entry 4 alone.
        assert worker.alone() == []
        make_due()
        assert worker.alone() == [1, 4]
    assert (seen, waiting()) == ([2], {1: ("ready", "a", 0), 3: ("ready", "a", 0), 4: ("ready", "c", 0)})
    broken.clear()
    make_due()
    worker.alone()
    assert (seen, attempts, waiting()) == ([2, 1, 3, 4], {1}, {})


@BOTH
def test_snooze_from_a_batch_postpones_that_batch(transactional):
    def handler(entries):
        seen.append([entry.position for entry in entries])
        if len(seen) == 1:
            raise Snooze(HOUR)

    worker = a_worker_of("abac", handler, transactional=transactional, batch_size=2)
    worker.handle(worker.claim())
    assert (seen, worker.alone()) == ([[1, 2], [4]], [])
    assert waiting() == {1: ("ready", "a", 0), 2: ("ready", "b", 0), 3: ("ready", "a", 0)}


@BOTH
def test_a_snoozed_batch_without_keys_returns_as_a_batch(transactional, monkeypatch):
    monkeypatch.setattr(group_runner, "SLOW_SEARCH_SECONDS", 0.0)  # A slow search is continued.

    @as_module_level
    def handler(entries):
        seen.append(len(entries))
        if len(seen) < 3:
            raise Snooze(0)

    a_stream(entries=50)
    with followed(a_group(handler, batch_size=50, transactional=transactional)) as worker:
        until(lambda: worker.steps() or (len(seen) > 2 and not waiting()))
    assert seen == [50, 50, 50]


def test_consume_stream_reaches_the_entries_that_snoozed_ones_wait_for():
    @as_module_level
    def handler(entry):
        awaited = {1: 2, 2: 150}.get(entry.position)
        if awaited and awaited not in seen:
            raise Snooze(HOUR)
        seen.append(entry.position)

    stream = a_stream(entries=150)
    a_group(handler)
    assert consume_stream(stream, include_delayed=True, limit=200) == 150


# --- calls that are repeated ------------------------------------------------------------------------------


@pytest.mark.parametrize("state", ["P0001", "40P01"], ids=["failed batch", "conflict"])
def test_a_repeated_call_is_logged_once_and_masked(state, caplog, monkeypatch):
    monkeypatch.setattr(executing, "warned_at", {})
    cards = [f"4111-{number}{number}77" for number in range(4)]

    def handler(entries):
        if len(entries) > 1 and entries[0].position not in seen:
            seen.append(entries[0].position)
            message = " ".join(entry.payload.pop("card") for entry in entries)
            execute(f"DO $$ BEGIN RAISE EXCEPTION '{message}' USING ERRCODE = '{state}'; END $$")

    payloads = [{"card": card} for card in cards]
    worker = a_worker_of(payloads, handler, transactional=True, batch_size=2, sensitive=("card",))
    assert worker.handle(worker.claim()).successes == 4
    (record,) = [record for record in caplog.records if record.levelno == logging.WARNING]
    assert (seen, bool(record.exc_info)) == ([1, 3], True)
    assert not any(card in caplog.text for card in cards)


def test_a_conflict_that_persists_fails_only_its_entry():
    def handler(entry):
        seen.append(entry.position)
        if entry.position == 2:
            execute("DO $$ BEGIN RAISE EXCEPTION SQLSTATE '40001'; END $$")

    worker = a_worker_of("abc", handler, transactional=True)
    worker.handle(worker.claim())
    assert seen == [1, *[2] * (executing.MAX_CONFLICT_RETRIES + 1), 3]
    assert waiting() == {2: ("ready", "b", 1)}


def test_a_lock_timeout_on_the_lease_uses_no_attempt():
    worker = a_worker_of("ab", lambda entry: execute("SET LOCAL lock_timeout = 1"), transactional=True)
    held = worker.claim()
    with sessions() as other:
        other.open()
        other.do(execute, "SELECT 1 FROM pgbus_stream_leases FOR UPDATE")
        assert handling.handle(worker.consumer, held, Around()).unknown
    assert not EntryException.objects.exists()
