"""Real workers fire schedules."""

from __future__ import annotations

import json
import os
import signal

import pytest

from django_pgbus import pause_schedule, schedule
from django_pgbus.models import Schedule
from tests.processes.support.harness import count, execute, sessions, until, value
from tests.processes.support.slots import report_slot
from tests.settings import WORKER_APPS
from tests.support.sessions import POOLED
from tests.support.sessions import sessions as other_sessions

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]

WITH_SCHEDULE = {"INSTALLED_APPS": [*WORKER_APPS, "tests.processes.support.recurring"]}


def slots(name):
    """Return the slots of this schedule's successful jobs, in seconds and in order."""
    results = [json.loads(result) for (result,) in execute("SELECT result::text FROM pgbus_archive")]
    return sorted(slot for schedule_name, slot in results if schedule_name == name)


def are_consecutive(seconds):
    return seconds == [seconds[0] + number for number in range(len(seconds))]


def move_back(seconds):
    execute(
        "UPDATE pgbus_schedules SET next_slot = next_slot - %s * interval '1s', due_at = due_at - %s * interval '1s'",
        seconds,
        seconds,
    )


def test_each_slot_runs_once_while_workers_are_killed(runworker):
    names = [f"schedule-{number}" for number in range(20)]
    for name in names:
        schedule(name, report_slot, every=1, missed="all", args=[name])
    worker = runworker("--processes=2", settings=WITH_SCHEDULE)
    for pid in worker.ready(2):
        fired = value("SELECT max(last_job_id) FROM pgbus_schedules")
        until(lambda fired=fired: value("SELECT max(last_job_id) FROM pgbus_schedules") != fired)
        os.kill(pid, signal.SIGKILL)
    before = len(slots("code"))
    until(lambda: len(slots("code")) > before + 1)
    for name in [*names, "code"]:
        pause_schedule(name)
    until(lambda: count("pgbus_messages") == 0)
    for name in [*names, "code"]:
        assert are_consecutive(slots(name))
        assert slots(name)[-1] + 1 == value(
            "SELECT extract(epoch FROM next_slot) FROM pgbus_schedules WHERE name = %s", name
        )


def test_burst_fires_what_is_due_once_and_exits(runworker):
    schedule("due", report_slot, every=1, args=["due"])
    schedule("later", report_slot, every=3000 * 86400, args=["later"])
    move_back(10)
    assert runworker("--burst", "--processes=2", settings=WITH_SCHEDULE).wait() == 0
    # Each of the two processes fires once, and a new slot may come due between their starts.
    assert len(set(slots("due"))) == len(slots("due")) in (1, 2)
    assert slots("later") == []
    assert count("pgbus_schedules") == 3


def test_scheduler_connects_only_after_the_first_schedule_is_created(runworker):
    apps = [*WORKER_APPS, "tests.processes.support.unimportable"]
    worker = runworker(settings={"INSTALLED_APPS": apps})
    worker.ready()
    if not POOLED:  # A pooler shares the server's sessions between its clients.
        assert (sessions("pgbus%heart%"), sessions("pgbus%scheduler%")) == (1, 0)
    schedule("new", report_slot, every=1, args=["new"])
    until(lambda: slots("new"))
    if not POOLED:
        assert sessions("pgbus%scheduler%") == 1
    assert worker.stop() == 0
    assert "tests.processes.support.unimportable.tasks" in worker.log
    assert "tests.processes.support.unimportable.schedules" in worker.log


@pytest.mark.full_start
def test_an_import_error_does_not_mark_the_schedules_of_its_app_as_removed(runworker):
    for name in ("unimportable", "deleted"):
        schedule(name, report_slot, every=3600, args=[name])
        Schedule.objects.filter(name=name).update(
            task=f"tests.processes.support.{name}.tasks.report", declared_by=["stopped"]
        )
    apps = [*WITH_SCHEDULE["INSTALLED_APPS"], "tests.processes.support.unimportable"]
    runworker(settings={"INSTALLED_APPS": apps}, sweep_every=0.05).ready()
    removed = Schedule.objects.exclude(removed_at=None).values_list("name", flat=True)
    until(removed.exists)
    assert list(removed) == ["deleted"]


def test_blocked_sweep_delays_no_slot(runworker):
    with other_sessions() as other:
        other.open()
        other.sql("LOCK TABLE pgbus_dead_letters")
        runworker(settings=WITH_SCHEDULE, sweep_every=0.05).ready()
        until(lambda: value("SELECT count(*) FROM pg_locks WHERE NOT granted"))
        fired = value("SELECT max(last_job_id) FROM pgbus_schedules")
        until(lambda: value("SELECT max(last_job_id) FROM pgbus_schedules") != fired)
        other.roll_back()
    until(lambda: slots("code"))
