"""A schedule runs in the tenant that has created it, and ends with that tenant."""

from datetime import timedelta

import pytest
from django.utils import timezone

from django_pgbus import InvalidSchedule, Unique, pause_schedule, run_schedule, schedule, task, unschedule
from django_pgbus.models import Schedule
from django_pgbus.schedules.firing import Firer
from django_pgbus.tasks.middleware import current_tenant
from django_pgbus.testing import run_enqueued
from tests.support.tenants import delete_tenant, rename_tenant, replace_tenant, tenant


@task
def where():
    return current_tenant()


@task(unique=Unique(key=lambda: f"in-{current_tenant()}"))
def unique():
    return current_tenant()


def define(owner, name="digest", what=where, every=60):
    with tenant(owner):
        return schedule(name, what, every=every)


def schemas_of_next_runs():
    fired = Firer("").fire(timezone.now() + timedelta(hours=1))
    assert fired.errors == []
    return sorted((result.return_value for result in run_enqueued()), key=str)


@pytest.mark.parametrize("what", [where, unique])
def test_each_schedule_runs_where_it_was_created(what):
    for owner in ("acme", "globex", None):
        define(owner, f"of {owner}", what)
    assert schemas_of_next_runs() == [None, "acme", "globex"]


@pytest.mark.parametrize(("owner", "caller"), [("acme", None), (None, "acme"), ("acme", "acme")])
def test_no_later_call_moves_a_schedule(owner, caller, caplog):
    define(owner)
    define(caller, every=30)
    assert [record.levelname for record in caplog.records] == ["WARNING"] * (owner is None)
    with tenant(caller):
        run_schedule("digest")
    assert schemas_of_next_runs() == [owner, owner]


def test_a_schedule_of_the_previous_release_stays_in_the_public_schema():
    define(None)
    Schedule.objects.update(tenant="acme")
    define("acme", every=30)
    assert schemas_of_next_runs() == [None]
    with tenant("acme"):
        unschedule("digest")
    define("acme")
    assert schemas_of_next_runs() == ["acme"]


def test_another_tenant_is_refused_also_with_the_same_definition():
    define("acme")
    with pytest.raises(InvalidSchedule):
        define("globex")


@pytest.mark.parametrize("remove", [delete_tenant, replace_tenant])
def test_a_schedule_ends_with_its_tenant(remove):
    define("acme")
    define("globex", "other")
    remove("acme")
    assert schemas_of_next_runs() == ["globex"]
    assert [one.name for one in Schedule.objects.all()] == ["other"]


@pytest.mark.parametrize("heir", ["acme", "globex"])
def test_the_name_of_a_deleted_tenants_paused_schedule_is_free(heir):
    define("acme")
    pause_schedule("digest")
    replace_tenant("acme")
    assert define(heir).created
    assert schemas_of_next_runs() == [heir]


def test_a_schedule_follows_a_renamed_schema():
    define("acme")
    rename_tenant("acme", "apex")
    assert not define("apex", every=30).created
    assert schemas_of_next_runs() == ["apex"]


def test_a_schedule_keeps_a_backend_that_the_previous_release_lacks(settings):
    define("acme")
    Schedule.objects.update(backend=None)  # as that release's schedule() does
    assert Schedule.objects.get().backend not in (None, "", *settings.TASKS)
    assert schemas_of_next_runs() == ["acme"]
