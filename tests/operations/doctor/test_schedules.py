"""What `pgbus_doctor` reports about schedules."""

import pytest
from django.utils import timezone

from django_pgbus import recurring
from django_pgbus.operations.doctor import connection_limits, project
from django_pgbus.runtime.plugins.findings import Grade
from django_pgbus.schedules import doctor, registry
from django_pgbus.worker.connection_budget import EXTRA_CONNECTIONS_PER_WORKER
from tests.operations.doctor.support import complaint
from tests.schedules.rows import no_schedules_in_code
from tests.storage.jobs import noop
from tests.support.factories import IdleWorkerFactory, ScheduleFactory

pytestmark = pytest.mark.django_db


@pytest.fixture(autouse=True)
def empty_registry():
    with no_schedules_in_code():
        yield


def grades():
    found = list(doctor.check())
    assert all(finding.remedy for finding in found if finding.where)
    return {finding.where: finding.grade for finding in found}


def test_punctual_paused_and_removed_schedules_are_fine():
    ScheduleFactory(name="due", late=0)
    ScheduleFactory(name="paused", late=900, paused_at=timezone.now(), task="tests.storage.jobs.gone", error="Error")
    ScheduleFactory(name="removed", late=900, removed_at=timezone.now(), declared_by=[], task="tests.storage.jobs.gone")
    assert grades() == {"": Grade.OK, "removed": Grade.OK}


def test_late_and_failing_schedules_and_missing_tasks_fail():
    ScheduleFactory(name="a little late", late=120)
    ScheduleFactory(name="late", late=900)
    ScheduleFactory(name="failing", late=9000, error="ValueError: secret")
    ScheduleFactory(name="renamed", task="tests.storage.jobs.gone")
    ScheduleFactory(name="exits", task="tests.admin.exits.on_import")
    assert grades() == dict.fromkeys(
        ["late", "failing", "tests.storage.jobs.gone", "tests.admin.exits.on_import"], Grade.FAIL
    )
    assert "secret" not in repr(list(doctor.check()))


def test_findings_are_limited(monkeypatch):
    monkeypatch.setattr(doctor, "MAX_FINDINGS", 1)
    for name in "abc":
        ScheduleFactory(name=name, task=f"tests.storage.jobs.gone_{name}", error="Error")
    assert grades() == dict.fromkeys(["c", "tests.storage.jobs.gone_a", ""], Grade.FAIL)


def test_schedules_that_workers_have_not_seen_are_warnings(monkeypatch):
    recurring(every=60, name="new")(noop)
    monkeypatch.setattr(registry, "autodiscover", lambda send_signal: {"app.tasks": ImportError("celery")})
    assert grades() == {"new": Grade.WARN, "app.tasks": Grade.WARN}


def test_the_system_checks_see_the_schedules_that_workers_would_discover(monkeypatch):
    monkeypatch.setattr(registry, "autodiscover", lambda send_signal: recurring(every=60)(noop))
    monkeypatch.setattr("tests.storage.jobs.noop", None)
    assert "pgbus.E027" in {finding.where for finding in project.configuration()}


def test_the_connection_budget_includes_the_scheduler():
    IdleWorkerFactory(capacity=100_000)
    needed = 100_000 + EXTRA_CONNECTIONS_PER_WORKER
    assert str(needed) in next(connection_limits.check()).text
    ScheduleFactory(name="any")
    assert str(needed + 1) in next(connection_limits.check()).text


@pytest.mark.ci
@pytest.mark.django_db(transaction=True)
def test_the_doctor_runs_the_check():
    ScheduleFactory(name="late", late=900)
    assert complaint("schedules", "late").grade is Grade.FAIL
