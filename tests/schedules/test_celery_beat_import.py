"""pgbus_import_beat. The stand-ins have the attributes of Celery 5.7 and the columns of django-celery-beat 2.9."""

from __future__ import annotations

import json
import re
from datetime import UTC, datetime, timedelta
from io import StringIO
from types import SimpleNamespace

import pytest
from django.core.management import CommandError, call_command
from django.db import connection

from django_pgbus import pause_schedule, recurring, schedule, task
from django_pgbus.models import Schedule
from django_pgbus.schedules import registry
from django_pgbus.schedules.beat import entries, plan
from django_pgbus.schedules.beat.entries import UntranslatableError
from django_pgbus.schedules.timing import parse_timing

PAST, FUTURE = datetime(2001, 1, 1, tzinfo=UTC), datetime(2201, 1, 1, tzinfo=UTC)


@task
def digest(user=0, *, full=False):
    pass


@task(sensitive=["token"])
def login(token):
    pass


DIGEST = digest.module_path
celery_task = SimpleNamespace(apply_async=None)


def stand_in(kind, **attributes):
    return type(kind, (), {"nowfun": None, **attributes})()


def fields(text):
    return {name: entries.expand(name, part) for name, part in zip(entries.FIELDS, text.split(), strict=True)}


def crontab(text, **attributes):
    return stand_in("crontab", **fields(text), **attributes)


conf = SimpleNamespace(timezone=None, beat_schedule={"a": {"task": DIGEST, "schedule": crontab("0 8 * * *")}})


def run(*args):
    call_command("pgbus_import_beat", *args, stdout=(out := StringIO()))
    return out.getvalue()


def insert(table, **row):
    with connection.cursor() as cursor:
        marks = ", ".join(["%s"] * len(row))
        cursor.execute(
            f"INSERT INTO django_celery_beat_{table} ({', '.join(row)}) VALUES ({marks})", list(row.values())
        )


def periodic(name="a", **row):
    insert("periodictask", **{"name": name, "task": DIGEST, "interval_id": 1, "enabled": True, **row})


@pytest.fixture(autouse=True)
def _no_schedules_in_code(monkeypatch):
    monkeypatch.setattr(registry, "autodiscover", dict)
    monkeypatch.setattr(registry.registry, "declarations", {})


@pytest.fixture
def tables(db):
    with connection.cursor() as cursor:
        cursor.execute("""
            CREATE TABLE django_celery_beat_intervalschedule (id int, every int, period text);
            CREATE TABLE django_celery_beat_crontabschedule (
                id int, minute text, hour text, day_of_week text, day_of_month text, month_of_year text, timezone text);
            CREATE TABLE django_celery_beat_periodictask (
                id serial, name text, task text, args text DEFAULT '[]', kwargs text DEFAULT '{}', queue text,
                exchange text, routing_key text, expires timestamptz, enabled bool, crontab_id int, interval_id int,
                solar_id int, one_off bool DEFAULT false, start_time timestamptz, priority int,
                headers text DEFAULT '{}', clocked_id int, expire_seconds int);
            INSERT INTO django_celery_beat_intervalschedule VALUES (1, 5, 'minutes'), (2, 500, 'microseconds');
            INSERT INTO django_celery_beat_crontabschedule VALUES
                (1, '30', '2', 'fri-mon', '*', '*', 'Asia/Tokyo'), (2, '0', '0', '5', '13', '*', 'UTC'),
                (3, '0', '0', '*', '30', '2', 'UTC'), (4, '0', '0', '1', '8-14', '*', 'UTC');
        """)


@pytest.mark.parametrize(
    ("celery", "cron"),
    [
        ("*/15 9-17 * * monday-friday", "*/15 9-17 * * 1-5"),
        ("0 22-2 * nov-feb fri-mon", "0 0,1,2,22,23 * 1,2,11,12 0,1,5,6"),
        ("50-10/7 * * * *", "4,50,57 * * * *"),
        ("*/90 * * * *", "0 * * * *"),
        ("0 0 1-31 * 5", "0 0 * * 5"),
        ("0 0 13 * 0-6", "0 0 13 * *"),
        ("0 0 */2 * 5", "0 0 */2 * 5"),
        ("0 0 8-14 * mon,thu", "0 0 8-14 * +1,4"),
        ("0 0 13 * 5", "0 0 13 * +5"),
    ],
)
def test_a_crontab_keeps_its_days(celery, cron):
    values = fields(celery)
    assert entries.to_cron(values) == cron
    days = [PAST + timedelta(days=number) for number in range(1, 90)]
    expected = {
        day.date()
        for day in days
        if day.day in values["day_of_month"]
        and day.month in values["month_of_year"]
        and day.isoweekday() % 7 in values["day_of_week"]
    }
    timing = parse_timing(cron, timezone="UTC")
    assert {day.date() for day in days if timing.next_slot(day - timedelta(seconds=1)).date() == day.date()} == expected


@pytest.mark.parametrize("celery", ["60 * * * *", "* * * * 7", "*/0 * * * *", "5/2 * * * *", "1, * * * *"])
def test_a_crontab_without_an_equivalent_is_refused(celery):
    with pytest.raises(UntranslatableError):
        entries.to_cron(fields(celery))


def test_rows_are_imported_only_with_apply(tables):
    periodic("cron", interval_id=None, crontab_id=1, args="[7]", kwargs='{"full": true}', queue="mail", priority=0)
    periodic("disabled", enabled=False, queue="celery")
    periodic("later", start_time=FUTURE)
    periodic("started", start_time=PAST)
    periodic("celery.backend_cleanup", task="celery.backend_cleanup")
    assert "priority" in run()
    assert not Schedule.objects.exists()
    run("--apply")
    cron, disabled, later, started = Schedule.objects.order_by("name")
    assert (cron.cron, cron.timezone, cron.queue, cron.priority) == ("30 2 * * 0,1,5,6", "Asia/Tokyo", "mail", None)
    assert json.loads(cron.payload) == {"args": [7], "kwargs": {"full": True}}
    assert (disabled.every, disabled.queue) == (timedelta(minutes=5), None)
    assert [row.paused_at is not None for row in (cron, disabled, later, started)] == [False, True, True, False]


@pytest.mark.parametrize(
    "row",
    [
        {"one_off": True},
        {"interval_id": None, "clocked_id": 1},
        {"interval_id": None, "solar_id": 1},
        {"interval_id": None, "crontab_id": 3},
        {"interval_id": 2},
        {"expires": PAST},
        {"expires": FUTURE},
        {"args": "[1"},
        {"args": "[1, 2]"},
        {"args": '[{"__type__": "decimal", "__value__": "1"}]'},
        {"kwargs": '{"unknown": 1}'},
        {"task": "custom-name"},
        {"task": f"{__name__}.celery_task"},
        {"queue": "no\nqueue"},
    ],
    ids=str,
)
def test_an_untranslatable_row_is_listed_and_stops_no_other(tables, row):
    periodic("bad", **row)
    periodic("good")
    assert "Cannot import 'bad'" in run("--apply")
    assert [row.name for row in Schedule.objects.all()] == ["good"]


def test_a_crontab_with_a_day_and_a_weekday_is_imported(tables):
    periodic(interval_id=None, crontab_id=2)
    run("--apply")
    row = Schedule.objects.get()
    assert (row.cron, row.next_slot.day, row.next_slot.isoweekday()) == ("0 0 13 * +5", 13, 5)


def test_a_second_import_keeps_an_expression_with_the_same_days(tables):
    periodic(interval_id=None, crontab_id=4)
    run("--apply")
    Schedule.objects.update(cron="0 0 * * 1#2")
    run("--apply")
    assert Schedule.objects.get().cron == "0 0 * * 1#2"


def test_a_second_import_keeps_pauses_and_policies(tables):
    periodic("changed", args="[2]")
    periodic("same", enabled=False)
    schedule("changed", digest, every=300, args=[1], overlap="skip")
    schedule("same", digest, every=300)
    pause_schedule("changed")
    out = run("--apply")
    assert "Updated 'changed'" in out
    assert "Unchanged 'same'" in out
    changed, same = Schedule.objects.order_by("name")
    assert (json.loads(changed.payload)["args"], changed.overlap) == ([2], "skip")
    assert (changed.paused_at is not None, same.paused_at is not None) == (True, False)


def test_an_import_does_not_replace_the_schedule_of_another_task(tables):
    periodic("taken")
    schedule("taken", login, every=300, args=["token"])
    run("--apply")
    assert Schedule.objects.get().task == login.module_path


def test_a_failed_import_stores_nothing(tables, monkeypatch):
    periodic("a")
    periodic("b", enabled=False)
    monkeypatch.setattr(plan, "pause_schedule", lambda *args, **kwargs: 1 / 0)
    with pytest.raises(ZeroDivisionError):
        run("--apply")
    assert not Schedule.objects.exists()


def test_map_replaces_a_task_name(tables):
    periodic(task="send-digest")
    run("--apply", "--map", f"send-digest={DIGEST}")
    assert Schedule.objects.get().task == DIGEST


def test_each_kind_of_schedule_in_a_dict_is_imported(db, settings):
    kinds = {
        "number": 30.0,
        "timedelta": timedelta(hours=1),
        "schedule": stand_in("schedule", run_every=timedelta(days=1)),
        "crontab": crontab("0 8 * * mon"),
        "nowfun": crontab("0 8 * * *", nowfun=datetime.now),
        "subclass": stand_in("BusinessDays", **fields("0 8 * * *")),
        "solar": stand_in("solar"),
        "fast": 0.5,
    }
    settings.CELERY_BEAT_SCHEDULE = {name: {"task": DIGEST, "schedule": kind} for name, kind in kinds.items()} | {
        "countdown": {"task": DIGEST, "schedule": 60, "options": {"countdown": 5}},
        "broken": None,
    }
    run("--from", "settings", "--apply")
    assert {row.name: row.cron or row.every.total_seconds() for row in Schedule.objects.all()} == {
        "number": 30,
        "timedelta": 3600,
        "schedule": 86400,
        "crontab": "0 8 * * 1",
    }


@pytest.mark.parametrize(
    ("args", "celery_timezone", "expected"),
    [
        (["settings"], None, "Europe/Berlin"),
        (["settings"], "Asia/Tokyo", "Asia/Tokyo"),
        (["settings", "--timezone", "America/Lima"], "Asia/Tokyo", "America/Lima"),
        ([f"{__name__}.conf.beat_schedule"], None, "UTC"),
        ([f"{__name__}.conf.beat_schedule"], "Asia/Tokyo", "Asia/Tokyo"),
    ],
)
def test_a_dict_uses_celerys_time_zone(db, settings, monkeypatch, args, celery_timezone, expected):
    settings.TIME_ZONE, settings.CELERY_TIMEZONE = "Europe/Berlin", celery_timezone
    settings.CELERY_BEAT_SCHEDULE = conf.beat_schedule
    monkeypatch.setattr(conf, "timezone", celery_timezone)
    run("--apply", "--from", *args)
    assert Schedule.objects.get().timezone == expected


@pytest.mark.parametrize(("celery_timezone", "expected"), [(None, "Asia/Shanghai"), ("Asia/Tokyo", "Asia/Tokyo")])
def test_djangos_name_for_the_zone_is_read_in_celerys_namespace(db, settings, celery_timezone, expected):
    settings.CELERY_TIME_ZONE, settings.CELERY_TIMEZONE = "Asia/Shanghai", celery_timezone
    settings.CELERY_BEAT_SCHEDULE = conf.beat_schedule
    run("--apply", "--from", "settings")
    assert Schedule.objects.get().timezone == expected


def test_printed_code_declares_the_same_schedules(db, settings):
    settings.CELERY_BEAT_SCHEDULE = {
        'a "b"': {"task": DIGEST, "schedule": crontab("0 8 * * mon"), "args": ("é\n",), "kwargs": {"full": True}},
        "c": {"task": DIGEST, "schedule": 90},
        "d": {"task": "no\nsuch task", "schedule": 90},
    }
    lines = [line for line in run("--from", "settings", "--print-code").splitlines() if line and line[0] != "#"]
    for line in lines:
        eval(line.removeprefix("@"), {"recurring": recurring})(digest)
    assert sorted(registry.registry.declarations) == ['a "b"', "c"]
    assert "Not needed: 2." in run("--from", "settings", "--apply")
    assert not Schedule.objects.exists()


@pytest.mark.parametrize("in_code", [True, False])
@pytest.mark.parametrize(
    ("existing", "is_same"),
    [
        ({"cron": "0 8 * * FRI-SUN", "kwargs": {"full": False, "user": 7}}, True),
        ({"cron": "00 08 * JAN-DEC 5,6,7", "args": [7], "timezone": "Etc/UTC"}, True),
        ({"cron": "0 8 * * FRI-SUN", "args": [8]}, False),
        ({"cron": "0 8 * * FRI-SAT", "args": [7]}, False),
        ({"cron": "0 8 * * FRI-SUN", "args": [7], "timezone": "Europe/London"}, False),
    ],
)
def test_a_schedule_with_the_same_meaning_is_not_doubled(db, settings, in_code, existing, is_same):
    settings.CELERY_BEAT_SCHEDULE = {"a": {"task": DIGEST, "schedule": crontab("0 8 * * fri-sun"), "args": [7]}}
    options = {"timezone": "UTC", **existing}
    if in_code:
        recurring(**options)(digest)
    else:
        schedule("existing", digest, **options)
    run("--from", "settings", "--apply", "--timezone", "UTC")
    assert Schedule.objects.filter(name="a").exists() is not is_same


def test_a_schedule_that_is_only_written_differently_is_unchanged(tables):
    periodic(args="[7]")
    schedule("a", digest, cron="*/5 * * * *", kwargs={"user": 7})
    before = Schedule.objects.values().get()
    run("--apply")
    assert Schedule.objects.values().get() == before


def test_the_options_of_a_dict_entry_are_imported(db, settings):
    keys = {
        "plain": {"description": "text", "start_time": PAST, "options": {"countdown": 0}},
        "disabled": {"enabled": False},
        "later": {"start_time": FUTURE},
        "once": {"one_off": True},
        "ends": {"expires": FUTURE},
        "bad time": {"start_time": "tomorrow"},
        "bad options": {"options": ["queue"]},
        "unknown": {"jitter": 5, "relative": True},
    }
    settings.CELERY_BEAT_SCHEDULE = {name: {"task": DIGEST, "schedule": 60, **more} for name, more in keys.items()}
    out = run("--from", "settings", "--apply")
    paused = {row.name: row.paused_at is not None for row in Schedule.objects.all()}
    assert paused == {"plain": False, "disabled": True, "later": True, "unknown": False}
    assert ("jitter" in out, "relative" in out, "description" in out) == (True, True, False)


@pytest.mark.parametrize(("deadline", "missed"), [(0, "skip"), (60, "skip"), (3600, "latest")])
def test_the_starting_deadline_applies_to_crontabs(tables, settings, deadline, missed):
    settings.CELERY_BEAT_CRON_STARTING_DEADLINE = deadline
    periodic("cron", interval_id=None, crontab_id=1)
    periodic("interval")
    assert ('missed="skip")' in run("--print-code")) is (missed == "skip")
    assert "beat_cron_starting_deadline" in run("--apply")
    assert dict(Schedule.objects.values_list("name", "missed")) == {"cron": missed, "interval": "latest"}


def test_the_zone_of_a_row_is_ignored_where_celery_ignores_it(tables, settings):
    settings.DJANGO_CELERY_BEAT_TZ_AWARE, settings.CELERY_TIMEZONE = False, "America/Lima"
    periodic(interval_id=None, crontab_id=1)
    run("--apply")
    assert Schedule.objects.get().timezone == "America/Lima"


@pytest.mark.parametrize(
    ("setting", "value", "reported"),
    [
        ("CELERY_TASK_ROUTES", {"tests.*": "wrong", DIGEST: {"queue": "exact"}}, "'exact'"),
        ("CELERY_ROUTES", ([("other.*", "wrong"), (re.compile("tests"), "pattern")],), "'pattern'"),
        ("CELERY_TASK_ROUTES", ["proj.routers.route"], "task_routes"),
        ("CELERY_TASK_DEFAULT_QUEUE", "general", "'general'"),
        ("CELERYD_TASK_TIME_LIMIT", 30, "task_time_limit"),
        ("CELERY_TASK_DEFAULT_PRIORITY", 0, "task_default_priority"),
        ("CELERY_BEAT_SCHEDULER", "redbeat.RedBeatScheduler", "RedBeatScheduler"),
        ("CELERYBEAT_SCHEDULE", conf.beat_schedule, "--from settings"),
    ],
)
def test_a_setting_that_is_not_imported_is_reported(tables, settings, setting, value, reported):
    periodic()
    assert reported not in run()
    setattr(settings, setting, value)
    assert reported in run()
    assert reported in run("--print-code")


def test_sensitive_arguments_are_not_printed(db, settings):
    settings.CELERY_BEAT_SCHEDULE = {"a": {"task": login.module_path, "schedule": 60, "args": ["hunter2"]}}
    out = run("--from", "settings") + run("--from", "settings", "--print-code")
    assert "@recurring(" in out
    assert "hunter2" not in out


@pytest.mark.parametrize(
    "args",
    [
        [],
        ["--database", "nowhere"],
        ["--from", "settings"],
        ["--from", "no.such.dict"],
        ["--from", DIGEST],
        ["--from", f"{__name__}.conf.beat_schedule", "--map", "old"],
        ["--from", f"{__name__}.conf.beat_schedule", "--map", "typo=new.path"],
        ["--from", f"{__name__}.conf.beat_schedule", "--timezone", "Mars/Olympus"],
    ],
    ids=" ".join,
)
def test_bad_options_are_refused(db, args):
    with pytest.raises(CommandError):
        run(*args)
