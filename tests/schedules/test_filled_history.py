"""A migration fills the history of schedules whose last job is not in it."""

from __future__ import annotations

from datetime import timedelta
from importlib import import_module

import pytest
from django.db import connection

from django_pgbus import run_schedule, schedule
from django_pgbus.models import Schedule
from django_pgbus.schedules import store
from django_pgbus.schedules.clock import rewind
from django_pgbus.schedules.history import Run
from tests.schedules.support import HOURLY, at, fire, plain, queued_slots, row

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("clock")]

conversion = import_module("django_pgbus.migrations.0053_old_streams_and_schedules")


def migrate():
    conversion.fill_histories(None, connection.schema_editor())


def work(*times):
    for now in times:
        rewind(now)
        fire(now)


@pytest.mark.parametrize("knows_first_slot", [False, True])
def test_only_the_missed_slots_fire_after_the_clock_has_moved_back(knows_first_slot):
    schedule("one", plain, cron=HOURLY, timezone="UTC")
    work(at(1))
    history = row().history if knows_first_slot else None
    work(at(5))
    Schedule.objects.update(history=history)

    migrate()

    assert store.find(["one"])["one"].history.runs[0] == Run(row().last_job_id, at(5))
    work(at(1) - timedelta(seconds=1), at(1), at(1, 30), *map(at, range(2, 7)))
    assert queued_slots() == [at(1), at(5), at(2), at(3), at(4), at(6)]


def test_a_late_manual_run_does_not_count_for_the_next_slot(clock):
    schedule("one", plain, cron=HOURLY, timezone="UTC")
    clock.now = at(1, 10)
    run_schedule("one")
    Schedule.objects.update(history=None)

    migrate()

    work(at(1, 20))
    assert queued_slots() == [at(1, 10), at(1)]


def test_every_batch_is_filled_and_other_rows_stay(monkeypatch):
    monkeypatch.setattr(conversion, "SCHEDULES_PER_TRANSACTION", 2)
    for name in ("a", "b", "c", "current"):
        schedule(name, plain, cron=HOURLY, timezone="UTC")
    work(at(1))
    schedule("never fired", plain, cron=HOURLY, timezone="UTC")
    current = {**row("current").history, "last_job_id": row("current").last_job_id}  # as 0.10.1 wrote it
    Schedule.objects.filter(name="current").update(history=current)
    Schedule.objects.exclude(name="current").update(history=None, skips=[{"reason": "missed"}, 7])

    migrate()

    assert [row(name).history["last_job_id"] for name in "abc"] == [row(name).last_job_id for name in "abc"]
    assert (row("current").history, row("never fired").history) == (current, None)
