"""Retry entries and dead letters: how they are retried and discarded, and how a worker searches for the due ones."""

from __future__ import annotations

import itertools
import time
import uuid
from typing import Any
from unittest import mock

import pytest
from django.db import transaction

from django_pgbus import signals
from django_pgbus.models import ConsumerGroup, EntryException
from django_pgbus.streams import groups, retry_entries
from django_pgbus.streams.consuming import claiming, group_runner
from django_pgbus.streams.consuming import loop as loop_streams
from django_pgbus.streams.consuming.results import ResultWriter
from tests.support.consumer_groups import (
    ALL_STREAMS,
    COMMITTED_WITH_AUTH,
    all_done,
    as_module_level,
    at_once,
    by_account,
    cursor,
    failed,
    run_consumer_groups,
)
from tests.support.factories import DeadEntryFactory, EntryExceptionFactory
from tests.support.ranges import Claimer, a_group, a_stream
from tests.support.running import a_plan, a_worker
from tests.support.sessions import execute
from tests.support.signals import record_signal
from tests.support.waiting import until

pytestmark = [pytest.mark.usefixtures("_only_declared_groups", "long_server_uptime"), *COMMITTED_WITH_AUTH]


# --- retrying and discarding ------------------------------------------------------------------------------


def a_dead_letter(**options: Any) -> EntryException:
    """Return the dead letter of the first of two entries; the handler fails while `broken` holds."""
    a_stream(entries=2)

    @as_module_level
    def handler(entry):
        seen.append((entry.payload["n"], entry.attempt))
        if entry.payload["n"] == 1 and broken:
            raise ValueError

    seen: list[Any] = []
    broken = [True]
    a_group(handler, max_attempts=2, backoff=at_once, **options)
    run_consumer_groups()
    (letter,) = failed()
    assert letter.status == "dead"
    handler.seen, handler.broken = seen, broken
    seen.clear()
    letter.handler = handler
    return letter


def test_a_dead_letter_that_is_redriven_has_all_its_attempts_again():
    letter = a_dead_letter()
    calls, _kept = record_signal(signals.entries_redriven)
    assert retry_entries.redrive([letter.id, 4711], by="anna") == 1
    assert calls == [{"count": 1, "by": "anna"}]
    assert retry_entries.redrive([letter.id]) == 0, "it is no dead letter now"
    assert run_consumer_groups() == 1
    assert letter.handler.seen == [(1, 1), (1, 2)]
    (again,) = failed()
    assert (again.status, again.attempts) == ("dead", 2)
    letter.handler.broken.clear()
    assert retry_entries.redrive([again.id]) == 1
    assert run_consumer_groups() == 0
    all_done(2)


def test_a_dead_letter_is_redriven_from_its_copy_where_the_log_has_dropped_its_entry():
    letter = a_dead_letter()
    letter.handler.broken.clear()
    execute(f"DELETE FROM pgbus_stream_{groups.find('ledger', 'totals').stream}")
    assert retry_entries.redrive([letter.id]) == 1
    assert run_consumer_groups() == 0
    assert letter.handler.seen == [(1, 1)]
    assert not failed()


def test_a_discarded_entry_is_finished():
    letter = a_dead_letter()
    calls, _kept = record_signal(signals.entries_discarded)
    assert retry_entries.discard([letter.id], by="anna") == 1
    assert retry_entries.discard([letter.id]) == 0
    assert calls == [{"count": 1, "by": "anna"}]
    assert run_consumer_groups() == 0
    assert letter.handler.seen == []
    all_done(2)


def test_an_entry_that_waits_for_its_next_attempt_can_be_discarded():
    a_stream(entries=2)

    @as_module_level
    def handler(entry):
        if entry.payload["n"] == 1:
            raise ValueError

    a_group(handler, backoff=lambda exception, entry: 3600)
    run_consumer_groups()
    assert cursor() == (2, 0)
    (waits,) = failed()
    assert retry_entries.discard([waits.id]) == 1
    groups.roll_forward()
    all_done(2)


def test_an_entry_missing_from_the_log_is_a_dead_letter_with_that_reason():
    stream = a_stream(entries=1)

    @as_module_level
    def handler(entry):
        raise ValueError

    a_group(handler, backoff=lambda exception, entry: 3600)
    run_consumer_groups()
    execute(f"DELETE FROM pgbus_stream_{stream.id()}")
    execute("UPDATE pgbus_stream_exceptions SET due_at = statement_timestamp()")
    run_consumer_groups()
    (letter,) = failed()
    assert letter.status == "dead"
    assert "deleted manually or by retention" in letter.traceback


def test_only_a_run_that_has_begun_counts_as_an_attempt():
    """A process that is killed by the first of twenty has not tried the others."""
    a_stream(entries=20)
    seen = []

    @as_module_level
    def handler(entry):
        if entry.attempt == 1 and len(seen) < 20:
            seen.append(entry.payload["n"])
            raise ValueError
        seen.append((entry.payload["n"], entry.attempt))

    a_group(handler, max_attempts=2, backoff=lambda exception, entry: 3600)
    run_consumer_groups()
    group = groups.find("ledger", "totals")
    for _ in range(5):
        execute(
            "UPDATE pgbus_stream_exceptions"
            " SET due_at = statement_timestamp(), until = statement_timestamp() - interval '1 second'"
        )
        assert len(retry_entries.claim(group, limit=20, token=uuid.uuid4(), lease=30.0)) == 20
    execute("UPDATE pgbus_stream_exceptions SET until = statement_timestamp() - interval '1 second'")
    assert run_consumer_groups() == 0
    assert seen[20:] == [(n, 2) for n in range(1, 21)]
    all_done(20)


# --- searching for due entries ----------------------------------------------------------------------------


def after_a_find_the_search_rests(monkeypatch, seconds: float) -> list[int]:
    """Let a search that finds an entry on its own count as slow, and return a list of the positions that searches found."""
    search, positions = retry_entries.search, []

    def searched(*args, **kwargs):
        found = search(*args, **kwargs)
        positions.extend(alone.position for alone in found.claimed)
        monkeypatch.setattr(group_runner, "SLOW_SEARCH_SECONDS", 0.0 if found.claimed else float("inf"))
        return found

    monkeypatch.setattr(group_runner, "SEARCH_BACKOFF_FACTOR", mock.MagicMock(__mul__=lambda self, took: seconds))
    monkeypatch.setattr(retry_entries, "search", searched)
    return positions


def failing_at_first(times: int, **options: Any) -> list[int]:
    """Have a group whose first runs fail, and return a list of what it has done."""
    done, runs = [], itertools.count()

    @as_module_level
    def handler(entry):
        if next(runs) < times:
            raise ValueError
        done.append(entry.payload["n"])

    a_group(handler, backoff=at_once, **options)
    return done


def test_the_backlog_of_a_key_is_not_searched_anew_for_each_of_its_entries(monkeypatch):
    a_stream().append_many([{"n": n, "account": "a"} for n in range(30)])
    done = failing_at_first(1, key=by_account)
    searched_for = after_a_find_the_search_rests(monkeypatch, 3600)
    with a_worker(**ALL_STREAMS):
        until(lambda: len(done) == 30)
    assert (done, searched_for) == (list(range(30)), [1])


def test_a_search_that_reached_its_limit_is_resumed_and_not_restarted(monkeypatch):
    entries = 2 * group_runner.MAX_RETRY_ENTRIES_PER_CLAIM + 5
    a_stream(entries=entries)
    done = failing_at_first(entries)
    after_a_find_the_search_rests(monkeypatch, 3600)
    search, began_at = retry_entries.search, []

    def searched(group, *, after, **more):
        found = search(group, after=after, **more)
        began_at.extend([after] if found.claimed else [])
        return found

    monkeypatch.setattr(retry_entries, "search", searched)
    with a_worker(**ALL_STREAMS):
        until(lambda: len(done) == entries)
    assert began_at == [0, group_runner.MAX_RETRY_ENTRIES_PER_CLAIM, 2 * group_runner.MAX_RETRY_ENTRIES_PER_CLAIM]


def halt_keys(keys: str) -> None:
    """Store a dead letter for each key, and an entry that waits for it. The stream does not have their positions."""
    group = ConsumerGroup.objects.get()
    for number, key in enumerate(keys):
        DeadEntryFactory(group=group, position=-2 * number - 2, key=key, halts_key=True)
        EntryExceptionFactory(group=group, position=-2 * number - 1, key=key)


@pytest.mark.parametrize("limit", [1, 20])
def test_a_burst_reaches_the_due_entries_of_every_page_of_keys(monkeypatch, limit):
    monkeypatch.setattr(retry_entries, "KEYS_PER_PAGE", 2)
    monkeypatch.setattr(group_runner, "MAX_RETRY_ENTRIES_PER_CLAIM", limit)
    accounts = ["z", "y", None, "x", "c"]
    a_stream().append_many([{"n": n, "account": account} for n, account in enumerate(accounts)])
    done = failing_at_first(len(accounts), key=by_account)
    halt_keys("abdefgh")
    run_consumer_groups()
    assert sorted(done) == [0, 1, 2, 3, 4]


def test_a_claim_passes_the_pages_whose_keys_are_halted(monkeypatch):
    monkeypatch.setattr(retry_entries, "KEYS_PER_PAGE", 2)
    a_stream(entries=1)
    a_group(by_account)
    group = Claimer().group
    halt_keys("abcde")
    EntryExceptionFactory(group=ConsumerGroup.objects.get(), position=1, key="z")
    lease = {"limit": 20, "token": uuid.uuid4(), "lease": 30.0}
    assert retry_entries.search(group, from_key="", after=0, **lease) == ([], "c")
    assert [retry.key for retry in retry_entries.claim(group, **lease)] == ["z"]


@pytest.mark.parametrize("backlog", [0, 2000])
@pytest.mark.parametrize("state", ["status = 'dead', halts_key = true", "due_at = now() + interval '1 hour'"])
def test_a_search_reads_no_row_of_the_keys_that_have_nothing_due(state, backlog):
    a_stream(entries=1)
    a_group(by_account)
    group = Claimer().group
    store = f"""
        INSERT INTO pgbus_stream_exceptions (group_id, position, key, status, attempts, due_at)
        SELECT {group.id}, n, CASE WHEN n > 2001 THEN 'a2' ELSE 'a' || n END, 'ready', 0, now()
        FROM generate_series(2, {2001 + backlog}) AS n
    """
    execute(store)
    execute(f"UPDATE pgbus_stream_exceptions SET {state} WHERE position <= 2001")
    EntryExceptionFactory(group=ConsumerGroup.objects.get(), position=1, key="z")
    execute("VACUUM ANALYZE pgbus_stream_exceptions")
    count_rows_read = (
        "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_user_tables WHERE relname = 'pgbus_stream_exceptions'"
    )
    with transaction.atomic():
        [(before,)] = execute(count_rows_read)
        claimed = retry_entries.claim(group, limit=20, token=uuid.uuid4(), lease=30)
        [(after,)] = execute(count_rows_read)
    assert [retry.key for retry in claimed] == ["z"]
    assert after - before < 50


def test_a_finished_range_triggers_a_search_before_a_burst_ends(monkeypatch):
    """The last search had found that all that is due waits for its key; that says nothing of what has failed since."""
    a_stream(entries=1)
    done = failing_at_first(1)
    write = ResultWriter.write

    def after_a_slow_search_in_vain(self, runner, ended):
        runner._waits_for_keys, runner._next_pass_at = True, time.monotonic() + 0.5
        write(self, runner, ended)
        self._next_look = 0.0

    monkeypatch.setattr(ResultWriter, "write", after_a_slow_search_in_vain)
    run_consumer_groups()
    assert done == [1]


def test_a_burst_does_not_end_while_the_search_backs_off(monkeypatch):
    a_stream(entries=1)
    done = failing_at_first(2)
    after_a_find_the_search_rests(monkeypatch, 1.0)
    run_consumer_groups()
    assert done == [1]


@pytest.mark.parametrize("why", ["it follows no group", "it drains"])
def test_a_loop_that_may_not_claim_does_not_accumulate_notifications(why):
    a_stream()
    a_group()
    with a_worker(streams=("*",) if why == "it drains" else ()) as worker:
        idle = worker.process._stream_loop
        if why == "it drains":
            idle.drain()
            until(lambda: idle.drained)
        idle._notifications.clear()
        idle.on_notifications([1] * 10)
        assert not idle._notifications


def test_an_expired_range_does_not_wait_for_all_retry_entries():
    a_stream().append_many([{"n": n} for n in range(201)])
    seen = []

    @as_module_level
    def handler(entry):
        seen.append(entry.payload["n"])

    a_group(handler)
    gone = Claimer(limit=200)
    gone.poll()
    gone.limit = 1
    gone.poll()  # frees the first two hundred, and holds the last
    execute(
        "INSERT INTO pgbus_stream_exceptions (group_id, position) SELECT %s, generate_series(1, 200)", [gone.group.id]
    )
    execute("UPDATE pgbus_stream_leases SET until = now() - interval '1 hour'")
    run_consumer_groups()
    assert seen.index(200) < 100


@pytest.fixture
def searching(monkeypatch):
    """A follower, its one lane, and a clock by which a search for entries on their own takes a minute and finds none."""
    a_stream()
    now = [1000.0]
    for module in (loop_streams, claiming, group_runner):
        monkeypatch.setattr(module, "time", mock.Mock(monotonic=lambda: now[0]))
    monkeypatch.setattr(retry_entries, "search", lambda *args, **kwargs: now.insert(0, now[0] + 60) or ([], None))
    calls = dict.fromkeys(["watch", "on_deadline_set", "on_progress", "on_lease_lost"], mock.Mock())
    one = loop_streams.StreamLoop(plan=a_plan(), worker=uuid.uuid4(), consumers=[a_group(by_account)], **calls)
    one._find_groups()
    return one, one._runners[0], now


def test_time_spent_waiting_for_a_lock_does_not_lengthen_the_search_backoff(searching):
    one, runner, now = searching
    one._claimer._claim_retries(runner)
    assert 0 < runner._next_pass_at - now[0] <= group_runner.MAX_SEARCH_BACKOFF_SECONDS


def test_an_empty_search_result_is_remembered_during_the_backoff(searching):
    """Else a burst of several groups would end only if all of them searched in the same round."""
    one, runner, _ = searching
    one._claimer._claim_retries(runner)
    one._claimer._claim_retries(runner)
    assert runner._waits_for_keys


@pytest.mark.parametrize("handler_ends", [False, True])
def test_only_a_whole_undisturbed_pass_shows_that_the_due_entries_wait(searching, monkeypatch, handler_ends):
    one, runner, now = searching
    monkeypatch.setattr(retry_entries, "search", mock.Mock(side_effect=[([], "m"), ([], None)]))
    one._claimer._claim_retries(runner)
    assert runner.has_claimable_retries(now[0])
    if handler_ends:
        runner.recheck_waiting_retries()
    one._claimer._claim_retries(runner)
    assert (runner.retries_due_at <= now[0], runner._waits_for_keys) == (handler_ends, not handler_ends)


def test_a_loop_that_may_not_claim_does_not_busy_poll_for_due_entries(searching):
    one, runner, now = searching
    one.may_claim, one._shared.next_probe, runner.retries_due_at = False, now[0] + 1, 0.0
    assert one._seconds_until_work() == 1
