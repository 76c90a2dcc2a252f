"""Each skipped copy of an event is counted once."""

from __future__ import annotations

import pytest
from django.db import transaction

from django_pgbus.events import sweeps as claim_sweeps
from django_pgbus.events.processed_events import completed
from django_pgbus.models import EventCount
from tests.events.races.claims import comes_to_one_run, holder_and_duplicate
from tests.events.sample_handlers import (
    ONCE,
    pick_up,
)
from tests.support.guards import run_without_blocking
from tests.support.queueing import (
    COMMITTED,
    complete,
    state,
)
from tests.support.sessions import sessions

pytestmark = [pytest.mark.usefixtures("long_lock_timeout", "nothing_is_remembered"), COMMITTED, pytest.mark.races]


def skips():
    found = {}
    for row in EventCount.objects.filter(status="skipped"):
        found[row.reason] = found.get(row.reason, 0) + row.amount
        assert row.name == ONCE
    return found


def test_skips_are_counted_by_reason_once_each():
    event, holder, *duplicates = holder_and_duplicate(6)
    pick_up(*duplicates[:3])
    complete(holder)
    completed.clear()
    pick_up(*duplicates[3:4])
    pick_up(*duplicates[4:])
    assert skips() == {"owned": 3, "completed": 1, "cached": 2}
    comes_to_one_run(event)


def test_rolling_up_skip_counts_loses_none():
    _, _, *duplicates = holder_and_duplicate(4)
    for duplicate in duplicates:
        pick_up(duplicate)
    assert EventCount.objects.count() == 4
    assert claim_sweeps.sum_counts() > 0
    assert (EventCount.objects.count(), skips()) == (1, {"owned": 4})


def test_a_skip_that_is_rolled_back_is_not_counted():
    event, holder, duplicate = holder_and_duplicate()
    with transaction.atomic():
        assert pick_up(duplicate).skipped == [duplicate]
        transaction.set_rollback(True)
    assert skips() == {}
    assert state(duplicate.id) == "running"
    comes_to_one_run(event, [holder])


def test_two_concurrent_rollups_lose_nothing():
    _, _, *duplicates = holder_and_duplicate(4)
    for duplicate in duplicates:
        pick_up(duplicate)
    with sessions(2) as (ann, bob):
        ann.open()
        assert ann.do(claim_sweeps.sum_counts) > 0
        assert run_without_blocking(bob, claim_sweeps.sum_counts) == 0
        ann.commit()
    assert skips() == {"owned": 4}
