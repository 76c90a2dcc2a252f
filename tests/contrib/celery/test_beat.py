"""`celery beat` on the `pgbus://` broker, and workers that fire `beat_schedule` in its place."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from datetime import UTC, datetime, timedelta
from io import StringIO
from types import ModuleType
from zoneinfo import ZoneInfo

import pytest
from celery import beat, signals
from celery.schedules import crontab, schedule
from django.core.management import CommandError, call_command
from django.db import connection, transaction

from django_pgbus import current_slot, pause_schedule, recurring, run_schedule, task
from django_pgbus.contrib.celery import payloads, schedules
from django_pgbus.exceptions import InvalidSchedule
from django_pgbus.models import Message, Schedule
from django_pgbus.schedules import doctor
from django_pgbus.schedules.registry import registry
from django_pgbus.storage.formats.document import slot_in
from django_pgbus.testing import fire_schedules, run_enqueued
from tests.contrib.celery import tasks
from tests.contrib.celery.beat_schedule import NOON
from tests.contrib.celery.beat_schedule import entries as entries
from tests.processes.support import harness
from tests.processes.support.harness import execute, until
from tests.settings import CELERY_APPS, WORKER_APPS
from tests.storage.releases.deployed import deployed as deployed

pytestmark = pytest.mark.filterwarnings("ignore:datetime.datetime.utcnow:DeprecationWarning")  # Celery 5.3 calls it.

HOUR = timedelta(hours=1)
HOURLY = {"task": "send-email", "schedule": HOUR}
BEAT_APP = "tests.contrib.celery.beat_app"
slots_seen = []


@task
def converted(value):
    slots_seen.append((value, current_slot()))


@tasks.app.task(bind=True)
def retried(self):
    slots_seen.append((self.request.retries, current_slot()))
    if not self.request.retries:
        raise self.retry(countdown=0)


def problems():
    return [(message.id, message.msg) for message in schedules.check_beat()]


def sent():
    return [payloads.decode(job.payload, ["json"]) for job in Message.objects.order_by("id")]


def test_migrate_refuses_a_renamed_entry_beside_a_live_worker(deployed, entries):
    entries({"mail": HOURLY})
    deployed.deploy("")
    entries({"hourly-mail": HOURLY})
    with pytest.raises(CommandError, match=r'beat_schedule\["mail"\]'):
        deployed.migrate("")


@pytest.mark.parametrize("other", [{"args": ["es"]}, {"task": "send-report"}], ids=["other arguments", "other task"])
def test_another_entry_in_place_of_a_removed_one_is_no_rename(deployed, entries, other):
    entries({"mail": HOURLY})
    deployed.deploy("")
    entries({"other": {**HOURLY, **other}})
    assert "Warning" not in deployed.migrate("")


def test_each_slot_sends_a_new_message(db, entries):
    numbers = iter(range(9))
    options = {"priority": 7, "expires": 60, "headers": {"tenant": "a"}}
    entry = {**HOURLY, "args": (1,), "kwargs": {"n": beat.BeatLazyFunc(next, numbers)}, "options": options}
    entries({"mail": entry}, task_routes={"send-email": {"queue": "mail"}})
    jobs = [job for at in (NOON, NOON, NOON + HOUR) for job in fire_schedules(at)]
    assert list(Message.objects.values_list("task", "queue", "priority")) == [("send-email", "mail", 7)] * 2
    first, second = sent()
    assert [(list(one.args), one.kwargs) for one in (first, second)] == [([1], {"n": 0}), ([1], {"n": 1})]
    assert first.headers["id"] != second.headers["id"]
    assert (first.headers["tenant"], bool(first.headers["expires"])) == ("a", True)
    row = Schedule.objects.get()
    assert (row.name, row.task, row.last_job_id) == ("mail", "send-email", int(jobs[1].id))
    assert [job.status for job in run_enqueued()] == ["SUCCESSFUL"] * 2
    assert tasks.echo.AsyncResult(second.headers["id"]).get() == [[1], {"n": 1}]


def test_a_wrapper_of_apply_entry_sees_each_slot(db, entries, monkeypatch):
    """Sentry opens a cron check-in in this way."""
    apply_entry, numbers = beat.Scheduler.apply_entry, iter(range(9))

    def monitored(scheduler, entry):
        entry.options["headers"].setdefault("check-in", f"{entry.name} {next(numbers)}")
        return apply_entry(scheduler, entry)

    monkeypatch.setattr(beat.Scheduler, "apply_entry", monitored)
    entries({"mail": {**HOURLY, "options": {"headers": {"tenant": "a"}}}})
    for at in (NOON, NOON + HOUR):
        fire_schedules(at)
    assert [one.headers["check-in"] for one in sent()] == ["mail 0", "mail 1"]


def test_queue_and_countdown_apply_to_a_task_that_only_other_workers_have(db, entries):
    entries({"later": {**HOURLY, "task": "remote", "options": {"queue": "slow", "countdown": 600}}})
    fire_schedules(NOON)
    assert execute("SELECT task, queue FROM pgbus_delayed") == [("remote", "slow")]


def test_an_entry_fires_after_its_task_is_converted(db, entries):
    entries({"one": {**HOURLY, "task": converted.module_path, "args": [5]}})
    [job] = fire_schedules(NOON)
    assert (job.task.func, job.args) == (converted.func, [5])
    run_enqueued()
    assert slots_seen.pop() == (5, NOON)


def test_a_retry_keeps_the_slot(db, entries):
    entries({"one": {**HOURLY, "task": retried.name}})
    fire_schedules(NOON)
    run_enqueued(include_delayed=True, raise_failures=False)
    assert slots_seen.pop() == (1, NOON)


def test_a_pause_survives_a_deploy_that_changes_the_options(db, entries):
    entries({"one": HOURLY})
    fire_schedules(NOON - HOUR / 2)
    pause_schedule("one")
    before = Schedule.objects.get().declared_by
    entries({"one": {**HOURLY, "options": {"queue": "new"}}})
    assert fire_schedules(NOON) == []
    assert Schedule.objects.get().declared_by != before
    schedules._entries.clear()  # A web process has declared nothing.
    assert run_schedule("one").id == str(Message.objects.get(queue="new").id)


def test_operators_see_the_entry_but_not_hidden_arguments(db, entries, admin_client):
    entries({"nightly": {**HOURLY, "args": ["hunter2"], "options": {"argsrepr": "(hidden,)"}}})
    fire_schedules(NOON)
    row = Schedule.objects.get()
    call_command("pgbus", "schedules", stdout=(out := StringIO()))
    for text in (out.getvalue(), admin_client.get(f"/admin/pgbus/schedule/{row.id}/change/").content.decode()):
        assert "nightly" in text
        assert "send-email" in text
    assert "hunter2" not in row.payload
    assert list(sent()[0].args) == ["hunter2"]
    assert not any(finding.grade.name == "FAIL" for finding in doctor.check())


def test_a_task_class_may_send_after_the_commit(db, entries, monkeypatch, django_capture_on_commit_callbacks):
    send = tasks.echo.apply_async
    monkeypatch.setattr(tasks.echo, "apply_async", lambda *args, **kwargs: transaction.on_commit(send))
    entries({"one": HOURLY})
    with django_capture_on_commit_callbacks(execute=True):
        assert fire_schedules(NOON) == []
    assert (len(sent()), Schedule.objects.get().next_slot) == (1, NOON + HOUR)
    with pytest.raises(InvalidSchedule):
        run_schedule("one")


def test_a_failed_send_keeps_its_slot_and_stops_no_other_entry(db, entries):
    entries({"bad": {**HOURLY, "args": [beat.BeatLazyFunc(divmod, 1, 0)]}, "good": HOURLY})
    with pytest.raises(ZeroDivisionError):
        fire_schedules(NOON)
    assert dict(Schedule.objects.values_list("name", "next_slot")) == {"bad": NOON, "good": NOON + HOUR}


@pytest.mark.parametrize(("late", "jobs"), [(599, 1), (601, 0)])
def test_a_crontab_does_not_run_after_its_starting_deadline(db, entries, monkeypatch, late, jobs):
    entries({"one": {**HOURLY, "schedule": crontab(minute=0)}}, beat_cron_starting_deadline=600)
    monkeypatch.setattr(schedules.store, "database_now", lambda: NOON + timedelta(seconds=late))
    assert len(fire_schedules(NOON)) == jobs


@pytest.mark.parametrize(
    ("timing", "zone", "slots"),
    [
        (crontab(0, 8, day_of_week="fri", day_of_month=13), "Asia/Tokyo", ["2026-02-13 08:00", "2026-03-13 08:00"]),
        (crontab(0, 8, day_of_week="sat-sun"), "Asia/Tokyo", ["2026-01-03 08:00", "2026-01-04 08:00"]),
        (5400, "UTC", ["2026-01-01 01:30", "2026-01-01 03:00"]),
        (schedule(5400, relative=True), "UTC", ["2026-01-01 01:00", "2026-01-01 02:00"]),
        (schedule(2 * HOUR, relative=True), "Asia/Kolkata", ["2026-01-01 06:00", "2026-01-01 08:00"]),
        (schedule(24 * HOUR, relative=True), "Asia/Tokyo", ["2026-01-02 00:00", "2026-01-03 00:00"]),
        (schedule(168 * HOUR, relative=True), "Asia/Tokyo", ["2026-01-04 00:00", "2026-01-11 00:00"]),
    ],
)
def test_slots_follow_celery(entries, timing, zone, slots):
    entries({"one": {**HOURLY, "schedule": timing}}, zone)
    assert problems() == []
    found = registry.definitions()[0].timing.upcoming(datetime(2026, 1, 1, tzinfo=UTC), 2)
    assert [f"{slot.astimezone(ZoneInfo(zone)):%Y-%m-%d %H:%M}" for slot in found] == slots


def test_the_cleanup_entry_and_long_names_are_declared(entries):
    entries({"x" * 300 + "a": HOURLY, "x" * 300 + "b": HOURLY}, result_expires=60)
    assert problems() == []
    assert [one.target.path for one in registry.definitions()] == ["celery.backend_cleanup", *["send-email"] * 2]


@pytest.mark.parametrize(
    "fields",
    [
        {"schedule": type("Custom", (schedule,), {})(60)},
        {"schedule": 0.5},
        {"schedule": None},
        {"schedule": timedelta(days=3), "relative": True},
        {"task": None},
        {"enabled": False},
    ],
)
def test_an_entry_that_cannot_fire_is_an_error(entries, fields):
    entries({"broken": {**HOURLY, **fields}, "good": HOURLY}, "Europe/Berlin")
    [(id, text)] = problems()
    assert (id, "'broken'" in text, list(registry.declarations)) == ("pgbus.E040", True, ["good"])


def test_a_name_of_recurring_is_an_error(entries):
    entries({"taken": HOURLY})
    recurring(every=60, name="taken", args=[1])(converted)
    assert [id for id, _ in problems()] == ["pgbus.E040"]


def test_entries_in_the_database_are_reported(entries, monkeypatch):
    entries({}, beat_scheduler="django_celery_beat.schedulers:DatabaseScheduler")
    assert [id for id, _ in problems()] == ["pgbus.E041"]
    entries({}, beat_scheduler="celery.beat:PersistentScheduler")
    monkeypatch.setattr(schedules.apps, "is_installed", lambda name: True)
    assert [id for id, _ in problems()] == ["pgbus.W040"]


def test_entries_that_tenant_schemas_celery_may_have_sent_to_each_tenant_are_reported(entries, monkeypatch):
    entries({"hourly": HOURLY})
    assert problems() == []
    monkeypatch.setitem(sys.modules, "tenant_schemas_celery", ModuleType("tenant_schemas_celery"))
    [(id, text)] = problems()
    assert (id, "public schema" in text) == ("pgbus.E041", True)
    entries({})
    assert problems() == []


def test_the_import_does_not_double_an_entry(db, entries, settings):
    settings.CELERY_BEAT_SCHEDULE = {"one": {**HOURLY, "task": converted.module_path, "args": [1]}, "two": HOURLY}
    entries(settings.CELERY_BEAT_SCHEDULE)
    call_command("pgbus_import_beat", "--from=settings", "--apply", stdout=StringIO())
    assert not Schedule.objects.exists()
    call_command("pgbus_import_beat", "--from=settings", "--print-code", stdout=(out := StringIO()))
    assert '@recurring(every=3600, name="one", args=[1])' in out.getvalue()


def test_beat_refuses_to_start_beside_workers_that_fire(entries):
    with pytest.raises(SystemExit):
        signals.beat_init.send(sender=None)


# --- real processes -------------------------------------------------------------------------------


def run_times(name):
    rows = execute("SELECT payload::text FROM pgbus_archive WHERE task = 'tick' ORDER BY id")
    return sorted(slot_in(text).timestamp() for (text,) in rows if json.loads(text)["args"] == [name])


@pytest.mark.processes
def test_two_workers_fire_each_slot_once(celery_worker):
    celery_worker("--processes=2", pgbus={"CELERY_APP": BEAT_APP, "CELERY_BEAT": True}).ready(2)
    for name in ("configured", "finalized"):
        until(lambda name=name: len(run_times(name)) > 2)
        assert len(set(times := run_times(name))) == len(times)


@pytest.fixture
def start(transactional_db, tmp_path):
    """Return a function that runs a Python module with the settings of a project that uses `beat_app`."""
    started = []

    def start(*arguments, apps=(), **pgbus):
        given = {
            "database": harness.subprocess_database_settings(connection.settings_dict, {"CONN_MAX_AGE": None}),
            "pgbus": {"CELERY_APP": BEAT_APP, **pgbus},
            "settings": {"INSTALLED_APPS": [*WORKER_APPS, *CELERY_APPS, *apps]},
        }
        variables = {
            "DJANGO_SETTINGS_MODULE": "tests.processes.support.settings",
            "PGBUS_TEST_WORKER": json.dumps(given),
            "PGBUS_EMBEDDED": "0",
            "PYTHONPATH": os.pathsep.join([str(harness.ROOT), os.environ.get("PYTHONPATH", "")]),
        }
        started.append(subprocess.Popen([sys.executable, "-m", *arguments], cwd=tmp_path, env=os.environ | variables))
        return started[-1]

    yield start
    for process in started:
        process.kill()
        process.wait()


def assert_beat_survives_a_lost_connection(process):
    def ticks():
        assert process.poll() is None
        return Message.objects.filter(task="tick").count()

    until(lambda: ticks() >= 2)
    assert harness.terminate()
    before = ticks()
    until(lambda: ticks() > before + 1)
    assert {one.args[0] for one in sent()} == {"configured", "finalized"}


@pytest.mark.processes
def test_beat_with_its_file(start):
    assert_beat_survives_a_lost_connection(start("celery", "-A", BEAT_APP, "beat"))


@pytest.mark.processes
def test_beat_with_django_celery_beat(start):
    pytest.importorskip("django_celery_beat")
    apps = ["django_celery_beat"]
    try:
        assert start("django", "migrate", "django_celery_beat", "--skip-checks", apps=apps).wait() == 0
        process = start("celery", "-A", BEAT_APP, "beat", "--scheduler=django", apps=apps)
        try:
            assert_beat_survives_a_lost_connection(process)
        finally:
            process.kill()
    finally:
        for table in connection.introspection.table_names():
            if table.startswith("django_celery_beat_"):
                execute(f"DROP TABLE {table} CASCADE")
        execute("DELETE FROM django_migrations WHERE app = 'django_celery_beat'")
