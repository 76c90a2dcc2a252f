"""The statistics of uniqueness keys."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from django_pgbus.operations.reporting.keys import Search, unique_keys
from django_pgbus.storage.postgres.keys import stored
from django_pgbus.storage.queues.stats import Count
from django_pgbus.uniqueness import stats
from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    BlockedExecutionFactory,
    DelayedFactory,
    MessageFactory,
    RunningMessageFactory,
    UniquenessKeyFactory,
)

pytestmark = pytest.mark.django_db


def locks(search: str = "", most: int = 100) -> list[stats.LockStats]:
    return [lock for lock, _ in unique_keys(Search(search), most)]


def test_the_oldest_locks_are_listed_first() -> None:
    for minutes, key in ((1, "a"), (9, "b"), (5, "c")):
        UniquenessKeyFactory(
            message_id=MessageFactory().pk, key=key, created_at=rows.now() - timedelta(minutes=minutes)
        )
    assert [lock.key for lock in locks()] == ["b", "c", "a"]
    assert [lock.key for lock in locks(most=1)] == ["b"]
    assert locks()[0].held_for == pytest.approx(9 * 60, abs=30)
    assert stats.total() == Count(3)


def test_a_lock_reports_the_state_of_its_job() -> None:
    places = {
        "line": MessageFactory(),
        "running": RunningMessageFactory(),
        "delayed": DelayedFactory(),
        "parked": BlockedExecutionFactory(),
        "": ArchivedFactory(),
    }
    for place, job in places.items():
        UniquenessKeyFactory(message_id=job.pk, key=f"key {place}", strategy="while_executing", queue="mail")
    assert {lock.place: lock.message for lock in locks()} == {place: job.pk for place, job in places.items()}
    assert {(lock.strategy, lock.queue) for lock in locks()} == {("while_executing", "mail")}


def test_a_key_is_found_by_its_original_text_and_by_its_hash() -> None:
    long = "order " * 100
    UniquenessKeyFactory(message_id=1, key="short")
    UniquenessKeyFactory(message_id=2, key=stored(long), name=long)
    assert [lock.message for lock in locks("short")] == [1]
    assert [lock.message for lock in locks(long)] == [2]
    assert [lock.message for lock in locks(stored(long))] == [2]
    assert locks("sho") == locks("a\x00b") == []


def test_one_lock_is_read_by_its_stored_key() -> None:
    UniquenessKeyFactory(message_id=7, key="a")
    found = stats.lock("a")
    assert found is not None
    assert found.message == 7
    assert stats.lock("b") is None


def test_counts_stop_at_the_limit_and_are_marked_as_capped(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stats, "MAX_COUNT", 2)
    for number in range(3):
        UniquenessKeyFactory(message_id=number, key=str(number))
    assert stats.total() == Count(2, True)


def test_the_query_count_does_not_grow_with_the_keys() -> None:
    asked = []
    for number in (1, 1000):
        with connection.cursor() as cursor:
            cursor.execute(
                "INSERT INTO pgbus_uniqueness_keys (key, message_id, strategy, queue)"
                " SELECT %s || ' ' || n, n, 'until_executed', 'default' FROM generate_series(1, %s) AS n",
                [str(number), number],
            )
        with CaptureQueriesContext(connection) as queries:
            stats.describe_keys(stats.oldest())
            stats.total()
        asked.append(len(queries))
    assert asked == [3, 3]
