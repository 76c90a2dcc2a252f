"""Schedules in code: @recurring, and workers with different versions of the code."""

from __future__ import annotations

import sys
from datetime import timedelta
from itertools import permutations

import pytest
from django.db import connection
from django.db.models import F
from django.db.models.functions import Now
from django.test.utils import CaptureQueriesContext

from django_pgbus import (
    InvalidPayload,
    InvalidSchedule,
    ensures_uniqueness,
    limits_concurrency,
    pause_schedule,
    recurring,
    schedule,
    task,
    unschedule,
)
from django_pgbus.models import Schedule, ScheduleVersion, UniquenessKey
from django_pgbus.schedules import stats, store, sweeps
from django_pgbus.schedules.deploys import CodeVersion
from django_pgbus.schedules.loop import Scheduler
from django_pgbus.schedules.registry import registry
from tests.schedules.support import at, fire, other, plain, row
from tests.support.running import a_plan

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("clock", "empty_registry")]

HOUR = 3600


def start(**arguments):
    """Start a worker whose code has one hourly schedule per keyword, with the value as its argument."""
    registry.declarations.clear()
    for name, argument in arguments.items():
        recurring(every=HOUR, name=name, args=[argument])(plain)
    return start_with_registry()


def start_with_registry():
    # With a lease of zero, the start of the database server keeps no version alive. expire() ends a version.
    version = CodeVersion(registry.definitions(), lease_seconds=0)
    assert version.sync()
    ScheduleVersion.objects.filter(pk=version.fingerprint).update(expires_at=Now() + timedelta(hours=1))
    return version


def expire(version, ago=timedelta(minutes=1)):
    ScheduleVersion.objects.filter(pk=version.fingerprint).update(expires_at=Now() - ago)


def fired(version, hour):
    return sorted(job.args[0] for job in fire(at(hour), version.fingerprint).results)


def job_function():
    pass


@pytest.mark.parametrize("was_down", [False, True])
def test_unchanged_schedules_add_no_statements_to_a_deploy(was_down):
    def statements(count):
        Schedule.objects.all().delete()
        kept = {f"kept{number}": number for number in range(count)}
        old = start(**kept)
        Schedule.objects.update(removed_at=store.database_now() if was_down else None)
        with CaptureQueriesContext(connection) as queries:
            new = start(**kept, added=-1)
        both = sorted([old.fingerprint, new.fingerprint])
        assert Schedule.objects.filter(declared_by=both, removed_at=None).count() == count
        return len(queries)

    assert statements(2) == statements(20)


def test_version_is_not_added_to_a_schedule_that_changed_after_it_was_read():
    start(report=1)
    read = store.find(["report"])["report"]
    newer = start(report=2)
    assert not store.add_version([read], "late")
    assert Schedule.objects.get().declared_by == [newer.fingerprint]


class TestDecorator:
    def test_task_can_have_several_schedules(self):
        with pytest.warns(UserWarning, match="name="):
            assert recurring(every=HOUR, args=["a"])(recurring(every=HOUR, args=["b"])(plain)) is plain
        assert fired(start_with_registry(), 1) == ["a", "b"]
        assert plain.module_path in registry.declarations

    def test_importing_a_module_again_adds_nothing(self):
        for _ in range(2):
            recurring(every=HOUR)(plain)
            recurring("@daily", name="daily")(plain)
        assert len(registry.definitions()) == 2

    def test_options_of_using_apply(self):
        recurring(every=HOUR)(plain.using(queue_name="reports", priority=3))
        (job,) = fire(at(1), start_with_registry().fingerprint).results
        assert (job.task.queue_name, job.task.priority) == ("reports", 3)

    @pytest.mark.parametrize("order", list(permutations(["recurring", "unique", "limit"])), ids="-".join)
    def test_combines_with_constraints_in_any_order(self, monkeypatch, order):
        decorators = {
            "recurring": recurring(every=HOUR),
            "unique": ensures_uniqueness(),
            "limit": limits_concurrency(to=1),
        }
        decorated = task(job_function)
        for name in order:
            decorated = decorators[name](decorated)
        monkeypatch.setattr(sys.modules[__name__], "job_function", decorated)
        (job,) = fire(at(1), start_with_registry().fingerprint).results
        assert (job.task.limit.to, UniquenessKey.objects.count()) == (1, 1)

    def test_mistakes_are_refused_at_import(self):
        recurring(every=HOUR, name="taken")(plain)
        for mistake in (
            lambda: recurring(plain),
            lambda: recurring(),
            lambda: recurring("0 0 30 2 *"),
            lambda: recurring(every=HOUR, name=""),
            lambda: recurring(every=HOUR)(job_function),
            lambda: recurring(every=HOUR, name="taken")(other),
        ):
            with pytest.raises(InvalidSchedule):
                mistake()
        with pytest.raises(InvalidPayload):
            recurring(every=HOUR, args=[1, 2])(plain)
        assert list(registry.declarations) == ["taken"]


def test_old_worker_that_restarts_neither_reverts_nor_deletes():
    start(changed="old", same="same")
    new = start(changed="new", same="same", added="added")
    old = start(changed="old", same="same")
    assert sweeps.mark_removed() == 0
    assert fired(old, 1) == ["same"]
    assert fired(new, 1) == ["added", "new"]


def test_deploy_keeps_a_slot_that_is_due(clock):
    start(one="old")
    clock.now = at(1, 5)
    assert fired(start(one="new"), 1) == ["new"]


def test_rollback_takes_effect_when_the_newer_version_expires():
    old, new = start(one="old"), start(one="new")
    expire(new)
    old.sync(may_roll_back=False)
    assert fired(old, 1) == []
    old.sync()
    assert fired(old, 1) == ["old"]
    assert fired(start(one="new"), 2) == ["new"]


def test_burst_waits_for_a_rollback_that_only_the_start_of_the_server_delays():
    old, new = start(one="old"), start(one="new")
    ScheduleVersion.objects.update(first_seen_at=F("first_seen_at") - timedelta(days=3650))

    def is_done(lease):
        scheduler = Scheduler(a_plan(burst=True, lease=lease), old.definitions)
        scheduler.work()
        scheduler.work()
        return scheduler.burst_done_at is not None

    longer_than_the_uptime = 3000 * 86400.0
    assert is_done(longer_than_the_uptime)  # The newer code is really running.
    expire(new)
    assert not is_done(longer_than_the_uptime)


def test_removed_schedule_stops_with_its_last_worker():
    old, new = start(one="removed", kept="kept"), start(kept="kept")
    assert fired(new, 1) == ["kept"]
    assert fired(old, 1) == ["removed"]
    expire(old)
    assert sweeps.mark_removed() == 1
    assert row().removed_at is not None
    assert fired(new, 2) == ["kept"]


def test_pause_survives_a_change_and_a_removal():
    old = start(one="old")
    pause_schedule("one")
    new = start(one="new")
    assert fired(new, 1) == []
    expire(old)
    expire(new)
    sweeps.mark_removed()
    Schedule.objects.update(removed_at=F("removed_at") - timedelta(days=100))
    assert sweeps.purge_removed() == 0
    assert fired(start(one="back"), 2) == []


def test_two_deployables_fire_their_own_schedules_and_share_the_others():
    shop, billing = start(shop="shop", shared="shared"), start(billing="billing", shared="shared")
    schedule("run time", plain, every=HOUR, args=["run time"])
    assert sweeps.mark_removed() == 0
    assert [fired(shop, 1), fired(billing, 1)] == [["run time", "shared", "shop"], ["billing"]]
    assert [fired(billing, 2), fired(shop, 2)] == [["billing", "run time", "shared"], ["shop"]]


@pytest.mark.parametrize(
    ("module", "hours_overdue", "is_kept"),
    [
        ("tests.schedules.tasks", 23, True),
        ("tests.schedules.schedules", 23, True),
        ("tests.schedules.tasks", 25, False),
        ("tests.sched.tasks", 1, False),
    ],
)
def test_schedule_of_an_app_that_fails_to_import_is_late_for_a_day(monkeypatch, module, hours_overdue, is_kept):
    expire(start(one="old"))
    overdue = Now() - timedelta(hours=hours_overdue)
    Schedule.objects.update(next_slot=overdue, due_at=overdue)
    monkeypatch.setattr(registry, "failed_modules", [module])
    sweeps.mark_removed()
    assert (row().removed_at is None, stats.late() is not None) == (is_kept, is_kept)


def test_burst_worker_runs_the_slot_that_came_due_between_its_runs(clock):
    expire(start(one="burst"))
    assert sweeps.mark_removed() == 1
    clock.now = at(4, 20)
    assert fired(start(one="burst"), 4) == ["burst"]


@pytest.mark.parametrize(("removed_at", "expected"), [(at(4), ["new"]), (at(1), [])])
def test_schedule_that_returns_long_after_its_removal_starts_afresh(clock, removed_at, expected):
    expire(start(one="old"))
    Schedule.objects.update(removed_at=removed_at)
    clock.now = at(4, 20)
    assert fired(start(one="new"), 4) == expected


def test_schedule_in_code_cannot_be_changed_at_run_time_until_it_is_removed():
    version = start(one="code")
    registry.declarations.clear()  # The caller is a process that has not imported the declaration.
    with pytest.raises(InvalidSchedule):
        schedule("one", plain, every=HOUR, args=["code"])
    with pytest.raises(InvalidSchedule):
        unschedule("one")
    expire(version)
    sweeps.mark_removed()
    schedule("one", plain, every=HOUR, args=["run time"])
    assert fired(start(), 1) == ["run time"]


def test_name_in_this_code_is_refused_before_a_worker_has_stored_it(monkeypatch):
    monkeypatch.setattr(registry, "declarations", {})
    recurring(every=HOUR, name="one")(plain)
    with pytest.raises(InvalidSchedule):
        schedule("one", plain, "@daily")


def test_replacing_a_run_time_schedule_is_logged(caplog):
    schedule("one", plain, "@hourly", args=["run time"])
    assert fired(start(one="code"), 1) == ["code"]
    assert [record.pgbus["signal"] for record in caplog.records if record.levelname == "WARNING"] == [
        "schedule_replaced"
    ]


def test_renewing_a_version_takes_one_statement(django_assert_num_queries):
    version = start(one=1, two=2)
    with django_assert_num_queries(1):
        version.sync()


def test_sweeps_purge_only_what_is_long_gone():
    gone, recent = start(gone=1), start(recent=1)
    schedule("run time", plain, every=HOUR)
    expire(gone, timedelta(days=100))
    expire(recent)
    assert sweeps.mark_removed() == 2
    Schedule.objects.filter(name="gone").update(removed_at=Now() - timedelta(days=100))
    assert (sweeps.purge_removed(), sweeps.purge_versions()) == (1, 1)
    assert {one.name for one in Schedule.objects.all()} == {"recent", "run time"}
    assert ScheduleVersion.objects.get().pk == recent.fingerprint
