"""Queue statistics are correct and read a bounded number of rows."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db import connection

from django_pgbus.models import Delayed
from django_pgbus.operations.reporting.queues import queue_views
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.queues import stats
from django_pgbus.storage.queues.stats import Count
from django_pgbus.tasks import lifecycle
from django_pgbus.worker.stats import workers
from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    LevelFactory,
    MessageFactory,
    QueueStateFactory,
    RunningMessageFactory,
    WorkerFactory,
)

pytestmark = [pytest.mark.django_db]


def by_name() -> dict[str, stats.QueueStats]:
    return {queue.name: queue for queue in stats.queues()}


def test_each_queue_has_its_own_numbers() -> None:
    for number in range(3):
        MessageFactory(queue="a", priority=number)
    RunningMessageFactory(queue="a")
    RunningMessageFactory(queue="a", suspect=True)
    DelayedFactory(queue="a")
    DelayedFactory(queue="b")
    DeadLetterFactory(queue="b")
    found = by_name()
    assert (found["a"].ready, found["a"].running, found["a"].delayed, found["a"].dead) == (
        Count(3),
        Count(2),
        Count(1),
        Count(0),
    )
    assert (found["b"].ready, found["b"].delayed, found["b"].dead) == (Count(0), Count(1), Count(1))


def test_an_empty_database_has_no_queue_stats() -> None:
    assert stats.queues() == []
    assert stats.names() == []
    assert stats.pauses().queues == {}
    assert stats.totals([]).ready == Count(0)


def test_names_come_from_every_table_that_has_them() -> None:
    LevelFactory(queue="used")
    QueueStateFactory(queue="decided")
    MessageFactory(queue="line")
    DelayedFactory(queue="later")
    DeadLetterFactory(queue="dead")
    ArchivedFactory(queue="finished")
    assert stats.names() == ["dead", "decided", "later", "line", "used"] == list(by_name())
    assert stats.names(2) == ["dead", "decided"]


def test_a_wait_counts_from_becoming_ready_and_not_from_the_enqueue() -> None:
    delayed = DelayedFactory(enqueued_at=rows.now() - timedelta(days=2), due_at=rows.now() - timedelta(seconds=1))
    recover.move_due(["default"])
    (queue,) = stats.queues()
    assert queue.ready == Count(1), delayed
    assert queue.oldest_ready is not None
    assert queue.oldest_ready < 3600


def test_the_wait_of_a_requeued_job_starts_again() -> None:
    job = RunningMessageFactory(ready_at=rows.now() - timedelta(hours=5))
    recover.requeue([(job.pk, job.delivery)])
    (queue,) = stats.queues()
    assert queue.oldest_ready is not None
    assert queue.oldest_ready < 3600


def test_the_oldest_job_is_the_one_that_has_waited_longest() -> None:
    MessageFactory(ready_at=rows.now() - timedelta(hours=3))
    MessageFactory(ready_at=rows.now() - timedelta(hours=4), priority=5)
    RunningMessageFactory(ready_at=rows.now() - timedelta(hours=9))
    (queue,) = stats.queues()
    assert queue.oldest_ready == pytest.approx(4 * 3600, abs=60)


def test_the_next_due_time_is_reported_in_seconds() -> None:
    DelayedFactory(due_at=rows.now() + timedelta(hours=2))
    DelayedFactory(due_at=rows.now() + timedelta(hours=1))
    (queue,) = stats.queues()
    assert queue.seconds_until_next_due == pytest.approx(3600, abs=60)


def test_counts_stop_at_the_limit_and_are_marked_as_capped(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stats, "MAX_COUNT", 3)
    for _ in range(3):
        DeadLetterFactory(queue="three")
        MessageFactory(queue="three")
    for _ in range(4):
        DeadLetterFactory(queue="four")
        MessageFactory(queue="four")
        DelayedFactory(queue="four")
    found = by_name()
    assert (found["three"].ready, found["three"].dead) == (Count(3), Count(3))
    assert (found["four"].ready, found["four"].dead, found["four"].delayed) == (Count(3, True),) * 3


def test_running_jobs_are_not_counted_as_ready_beyond_the_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stats, "MAX_COUNT", 5)
    for _ in range(2):
        RunningMessageFactory()
    for _ in range(9):
        MessageFactory()
    (queue,) = stats.queues()
    assert (queue.running, queue.ready) == (Count(2), Count(5, True))


def test_many_levels_share_one_scan_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stats, "ROW_BUDGET", 200)
    for queue in ("a", "b"):
        for _ in range(101):
            MessageFactory(queue=queue)
    assert [str(queue.ready) for queue in stats.queues()] == ["100+", "100+"]


def test_short_queues_do_not_lower_the_cap_of_a_long_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stats, "MAX_COUNT", 110)
    monkeypatch.setattr(stats, "ROW_BUDGET", 220)
    for queue in "abc":
        MessageFactory(queue=queue)
    MessageFactory.create_batch(111, queue="long")
    DelayedFactory.create_batch(105, queue="long")
    found = by_name()["long"]
    assert (found.ready, found.delayed) == (Count(110, True), Count(105))


def test_totals_leave_out_the_wait_in_paused_queues() -> None:
    MessageFactory(queue="a", ready_at=rows.now() - timedelta(hours=1))
    MessageFactory(queue="b", ready_at=rows.now() - timedelta(hours=9))
    lifecycle.pause_queue("b", "anna")
    total = stats.totals(stats.queues())
    assert total.ready == Count(2)
    assert total.paused == ("b",)
    assert total.oldest_ready == pytest.approx(3600, abs=60)
    pause = stats.pauses().queues["b"]
    assert (pause.by, list(stats.pauses().queues)) == ("anna", ["b"])


def test_jobs_ahead_are_counted_within_the_queue() -> None:
    MessageFactory(queue="other", priority=9)
    RunningMessageFactory(priority=9)
    MessageFactory(priority=9)
    MessageFactory()
    job = MessageFactory()
    MessageFactory()
    job.refresh_from_db()
    assert stats.ahead(job.queue, job.priority, job.suspect, job.position) == Count(2)


def test_running_jobs_are_found_in_every_level() -> None:
    for _ in range(3):
        MessageFactory()
    running = [
        RunningMessageFactory().pk,
        RunningMessageFactory(queue="b", priority=3).pk,
        RunningMessageFactory(suspect=True).pk,
    ]
    assert sorted(stats.running_ids()) == sorted(running)


def test_delayed_jobs_are_found_by_their_reason() -> None:
    retry = [DelayedFactory(reason="retry").pk, DelayedFactory(reason="retry", queue="b").pk]
    DelayedFactory()
    assert sorted(stats.soonest_ids("retry")) == sorted(retry)
    assert stats.soonest_ids("snoozed") == []


def test_a_count_is_formatted_like_a_number() -> None:
    assert [str(Count(0)), str(Count(12_345)), str(Count(10_000, True))] == ["0", "12,345", "10,000+"]
    assert Count(1) + Count(2, True) == Count(3, True)
    assert [bool(Count(0)), bool(Count(1))] == [False, True]


def delayed_rows_read() -> int:
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_user_tables WHERE relname = 'pgbus_delayed'"
        )
        return cursor.fetchone()[0]


@pytest.mark.parametrize("second", ["n", "0", "n % 7", "n % 60 * 1000 + n / 60", "-(n % 60 * 1000 + n / 60)"])
def test_a_page_by_due_time_is_exact_without_reading_every_queue_to_its_depth(second) -> None:
    """The queues are interleaved, tied, or due one after the other."""
    with connection.cursor() as cursor:
        cursor.execute(f"""
            INSERT INTO pgbus_delayed (queue, task, payload, reason, due_at)
            SELECT 'q' || 10 + n % 60, 'a.task', '{{}}', 'scheduled', now() + make_interval(secs => {second})
            FROM generate_series(0, 5999) AS n
        """)
        cursor.execute("ANALYZE pgbus_delayed")  # Otherwise the plan depends on the statistics that earlier tests left.
        cursor.execute("SET LOCAL enable_seqscan = off; SET LOCAL enable_sort = off; SET LOCAL jit = off")
    jobs = Delayed.objects.order_by("due_at", "queue")
    keys = {id: (due_at, queue) for id, due_at, queue in jobs.values_list("id", "due_at", "queue")}
    ids = []
    for offset in range(0, 100, 20):
        before = delayed_rows_read()
        ids += stats.ids_by_due_time(offset, 20)
        assert delayed_rows_read() - before < 3000
    assert len(set(ids)) == 100
    assert [keys[id] for id in ids] == [*keys.values()][:100]
    last = stats.ids_by_due_time(5990, 20)
    assert [keys[id] for id in last] == [*keys.values()][5990:]


@pytest.mark.parametrize(
    ("waits_for", "days", "status"),
    [("rate", 1, "idle"), ("semaphore", None, "parked"), ("semaphore", -1, "parked"), ("feature", 1, "parked")],
)
def test_jobs_that_are_only_scheduled_for_later_leave_a_queue_idle(waits_for, days, status) -> None:
    WorkerFactory()
    BlockedExecutionFactory(due_at=rows.now() + timedelta(days=1))
    BlockedExecutionFactory(waits_for=waits_for, due_at=days and rows.now() + timedelta(days=days))
    assert [view.status for view in queue_views(stats.queues(), workers())] == [status]
