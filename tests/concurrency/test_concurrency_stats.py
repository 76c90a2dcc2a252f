"""The statistics of concurrency limits are correct and take a fixed number of queries."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from django_pgbus.limits import concurrency_stats
from django_pgbus.limits.concurrency_stats import Lease, SlotHolder
from django_pgbus.models import Semaphore
from django_pgbus.storage.queues.stats import Count
from tests.admin.conftest import long_up as stats_long_up  # noqa: F401
from tests.support import rows
from tests.support.constrained import claim_and_pick_up, enqueue, one_or_error, two
from tests.support.factories import (
    BlockedExecutionFactory,
    DelayedFactory,
    LeasedSlotFactory,
    MessageFactory,
    RunningMessageFactory,
    SemaphoreFactory,
    SlotFactory,
)
from tests.support.queueing import COMMITTED
from tests.support.sessions import sessions
from tests.support.texts import replaced

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("stats_long_up")]


def ago(**time: float) -> object:
    return rows.now() - timedelta(**time)


def one(key: str = "printer") -> concurrency_stats.KeyStats:
    found = concurrency_stats.key(key)
    assert found is not None
    return found


def test_an_empty_database_has_no_limit_stats() -> None:
    assert concurrency_stats.busiest() == []
    assert concurrency_stats.key("printer") is None
    assert concurrency_stats.waiting_for(["printer"]) == {}
    totals = concurrency_stats.totals()
    assert (totals.parked.number, totals.parked.oldest) == (Count(0), None)
    assert (totals.slots, totals.at_limit) == (Count(0), Count(0))


def test_totals_cover_all_keys_and_count_uniqueness_waits_separately() -> None:
    for key, capacity in (("a", 1), ("b", 2), ("c", 1)):
        SemaphoreFactory(key=key, capacity=capacity)
        SlotFactory(message_id=MessageFactory().pk, key=key)
    BlockedExecutionFactory(key="a", parked_at=ago(minutes=9))
    BlockedExecutionFactory(key="b", parked_at=ago(minutes=5))
    BlockedExecutionFactory(key="u", waits_for="key", semaphore=None, parked_at=ago(hours=2))
    totals = concurrency_stats.totals()
    assert totals.parked.number == Count(2)
    assert totals.parked.oldest == pytest.approx(9 * 60, abs=30)
    assert totals.parked_for_keys.number == Count(1)
    assert totals.parked_for_keys.oldest == pytest.approx(2 * 3600, abs=30)
    assert (totals.slots, totals.at_limit) == (Count(3), Count(2))


def test_a_parked_job_that_is_not_due_is_counted_as_scheduled() -> None:
    BlockedExecutionFactory(parked_at=ago(days=3), due_at=rows.now() + timedelta(hours=1))
    BlockedExecutionFactory(parked_at=ago(minutes=2))
    assert concurrency_stats.totals().parked.number == Count(2)
    assert concurrency_stats.totals().parked.oldest == pytest.approx(120, abs=30)
    assert (one().parked, one().not_due) == (Count(2), 1)
    assert one().oldest == pytest.approx(120, abs=30)


def test_keys_are_sorted_by_parked_jobs_and_then_by_slots() -> None:
    for key, parked, slots in (("a", 0, 1), ("b", 3, 1), ("c", 0, 2), ("d", 1, 0)):
        for _ in range(parked):
            BlockedExecutionFactory(key=key)
        for ordinal in range(1, slots + 1):
            SlotFactory(message_id=MessageFactory().pk, key=key, ordinal=ordinal)
    assert [key.key for key in concurrency_stats.busiest()] == ["b", "d", "c", "a"]
    assert [key.key for key in concurrency_stats.busiest(2)] == ["b", "d"]
    assert concurrency_stats.busiest()[0].capacity is None


def test_a_key_that_is_idle_is_not_shown() -> None:
    SemaphoreFactory()
    assert concurrency_stats.busiest() == []
    assert concurrency_stats.key("printer") is None


def test_holders_are_healthy_waiting_or_unresponsive() -> None:
    SemaphoreFactory(key="printer", capacity=6)
    beating, waiting, later = RunningMessageFactory(), MessageFactory(), DelayedFactory()
    lapsed = RunningMessageFactory(leased_until=ago(minutes=3))
    presumed = RunningMessageFactory(leased_until=ago(minutes=30))
    released = MessageFactory(ready_at=ago(minutes=1))
    LeasedSlotFactory(message_id=beating.pk, ordinal=1)
    SlotFactory(message_id=waiting.pk, ordinal=2)
    SlotFactory(message_id=later.pk, ordinal=3)
    LeasedSlotFactory(message_id=lapsed.pk, ordinal=4)
    SlotFactory(message_id=presumed.pk, ordinal=5, leased_until=ago(minutes=16))
    LeasedSlotFactory(message_id=released.pk, ordinal=6)
    found = one()
    assert (found.beating, found.waiting, found.silent) == (1, 2, 3)
    assert (found.slots, found.capacity, found.at_limit) == (Count(6), 6, True)
    assert found.beating_until > rows.now()
    assert rows.now() - found.silent_since == pytest.approx(timedelta(minutes=30), abs=timedelta(seconds=30))
    assert found.leased == {f"{beating.pk}:1"}
    assert found.holders == (
        SlotHolder(message=beating.pk, lease=Lease.BEATING, in_line=True),
        SlotHolder(message=waiting.pk, lease=Lease.WAITING, in_line=True),
        SlotHolder(message=later.pk, lease=Lease.WAITING, in_line=False),
        SlotHolder(message=lapsed.pk, lease=Lease.SILENT, in_line=True),
        SlotHolder(message=presumed.pk, lease=Lease.SILENT, in_line=True),
        SlotHolder(message=released.pk, lease=Lease.SILENT, in_line=True),
    )


def test_a_run_with_an_expired_slot_is_unresponsive_and_still_leased() -> None:
    running = RunningMessageFactory()
    SlotFactory(message_id=running.pk, leased_until=ago(minutes=1))
    assert (one().silent, one().leased) == (1, {f"{running.pk}:1"})


def test_a_missing_holder_is_unresponsive_since_an_unknown_time() -> None:
    LeasedSlotFactory(message_id=99)
    assert (one().silent, one().silent_since, one().leased) == (1, None, frozenset())


def test_no_holder_is_unresponsive_right_after_a_server_start(monkeypatch: pytest.MonkeyPatch) -> None:
    from django_pgbus.limits import concurrency_stats_sql
    from django_pgbus.storage.postgres import Statement

    for name in ("KEYS", "HOLDERS"):
        text = replaced(getattr(concurrency_stats_sql, name).sql, "interval '1 day'", "interval '1 s'")
        monkeypatch.setattr(concurrency_stats_sql, name, Statement(sql=text))
    running = RunningMessageFactory(leased_until=ago(minutes=3))
    SlotFactory(message_id=running.pk, leased_until=ago(minutes=1))
    assert (one().beating, one().silent, one().leased) == (1, 0, {f"{running.pk}:1"})
    assert one().holders[0].lease is Lease.BEATING


def test_the_highest_parked_id_is_reported_in_any_order() -> None:
    ids = [BlockedExecutionFactory(priority=priority).pk for priority in (0, 9, 5)]
    BlockedExecutionFactory(key="other")
    assert (one().highest, one().parked) == (max(ids), Count(3))


def test_at_most_twenty_holders_of_a_key_are_named() -> None:
    SemaphoreFactory(key="printer", capacity=30)
    for ordinal in range(1, 26):
        SlotFactory(message_id=MessageFactory().pk, ordinal=ordinal)
    SlotFactory(message_id=MessageFactory().pk, key="other")
    assert (len(one().holders), one().slots, one().waiting) == (20, Count(25), 25)
    assert [len(key.holders) for key in concurrency_stats.busiest()] == [20, 1]


def test_reading_a_single_key_returns_all_its_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(concurrency_stats.describe_keys, "__defaults__", (2,))
    for ordinal in range(1, 6):
        LeasedSlotFactory(message_id=RunningMessageFactory().pk, ordinal=ordinal)
    assert (len(concurrency_stats.busiest()[0].leased), len(one().leased)) == (2, 5)


def test_counts_stop_at_the_limit_and_are_marked_as_capped(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(concurrency_stats, "MAX_COUNT", 3)
    monkeypatch.setattr(concurrency_stats, "MAX_WAITERS", 3)
    for ordinal in range(1, 5):
        BlockedExecutionFactory()
        BlockedExecutionFactory(key="u", waits_for="key")
        SlotFactory(message_id=MessageFactory().pk, ordinal=ordinal)
    totals, key = concurrency_stats.totals(), one()
    more = Count(3, True)
    assert (totals.parked.number, totals.parked_for_keys.number, totals.slots) == (more, more, more)
    assert (key.parked, key.slots, concurrency_stats.waiting_for(["u", "v"])) == (more, more, {"u": more})


def test_the_original_text_of_a_hashed_key_is_returned() -> None:
    SemaphoreFactory(key="sha256:1", name="a long key")
    BlockedExecutionFactory(key="sha256:1")
    assert (concurrency_stats.busiest()[0].name, concurrency_stats.busiest()[0].key) == ("a long key", "sha256:1")


def test_the_query_count_does_not_grow_with_the_keys() -> None:
    asked = []
    for number in (1, 1000):
        with connection.cursor() as cursor:
            for statement in (
                "INSERT INTO pgbus_semaphores (key, capacity) SELECT 'k' || n, 1 FROM generate_series(1, %s) AS n",
                "INSERT INTO pgbus_semaphore_slots (message_id, key, ordinal, duration)"
                " SELECT n, 'k' || n, 1, 900 FROM generate_series(1, %s) AS n",
                "INSERT INTO pgbus_blocked_executions (queue, task, payload, waits_for, key)"
                " SELECT 'default', 't', '{{}}', 'semaphore', 'k' || n FROM generate_series(1, %s) AS n",
            ):
                cursor.execute(statement.replace("{{}}", "{}"), [number])
        with CaptureQueriesContext(connection) as queries:
            found, totals = concurrency_stats.busiest(), concurrency_stats.totals()
        asked.append(len(queries))
        assert (len(found), totals.slots, totals.at_limit) == (min(number, 100), Count(number), Count(number))
        Semaphore.objects.all().delete()
        with connection.cursor() as cursor:
            cursor.execute("DELETE FROM pgbus_semaphore_slots")
            cursor.execute("DELETE FROM pgbus_blocked_executions")
    assert asked == [4, 4]


@COMMITTED
@pytest.mark.needs_session("it knows sessions by their names")
def test_the_transaction_that_locks_a_semaphore_is_named() -> None:
    for _ in range(3):
        enqueue(two, "a")
    claim_and_pick_up()
    with sessions() as other:
        other.sql("SET application_name = 'shop web'")
        other.open()
        other.sql("SELECT key FROM pgbus_semaphores WHERE key = 'a' FOR UPDATE")
        backend = one("a").backend
        assert backend is not None
        assert (backend.pid, backend.application) == (other.pid, "shop web")
        assert backend.since is not None
        other.commit()
    assert one("a").backend is None


@COMMITTED
def test_a_caller_that_locks_a_semaphore_at_enqueue_is_named_too() -> None:
    enqueue(one_or_error, "a")
    with sessions() as other:
        other.open()
        with pytest.raises(Exception, match="is at its limit of"):
            other.do(enqueue, one_or_error, "a")
        other.do(enqueue, one_or_error, "b")
        assert one("a").backend is None, "a refusal alone holds nothing"
        BlockedExecutionFactory(key="b")
        backend = one("b").backend
        assert backend is not None, "who is about to create the row"
        assert backend.pid == other.pid
        other.roll_back()
    assert one("b").backend is None
