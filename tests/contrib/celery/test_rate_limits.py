"""Celery's `rate_limit` as a pgbus rate rule."""

from __future__ import annotations

import pytest
from celery import Celery

from django_pgbus import set_rate_limit, task
from django_pgbus.contrib.celery import sending
from django_pgbus.contrib.celery.declarations import CELERY_TASKS
from django_pgbus.contrib.celery.lookup import rate_of
from django_pgbus.limits.rate.policy import BoundRate, Rate
from django_pgbus.models import Archived, BlockedExecution, Message
from django_pgbus.storage.jobs import constraints
from django_pgbus.tasks import lookup
from django_pgbus.testing import fire_schedules, run_enqueued
from tests.contrib.celery import control_tasks, tasks
from tests.contrib.celery.app import app
from tests.contrib.celery.beat_schedule import NOON, entries  # noqa: F401
from tests.processes.support.harness import until
from tests.support import stored as releases


def task_with(limit=None, **conf):
    other = Celery(set_as_current=False, fixups=[])
    other.conf.update(conf)
    return other.task(name="limited", rate_limit=limit, shared=False)(task_with)


@pytest.mark.parametrize(
    ("limit", "to", "per"),
    [("10/s", 10, 1), ("100/m", 100, 60), ("7/h", 7, 3600), ("0.5/s", 1, 2), ("2.5/s", 3, 1.2), (5, 5, 1), ("5", 5, 1)],
)
def test_a_limit_becomes_a_rule(limit, to, per):
    assert rate_of(task_with(limit)) == Rate(to=to, per=per)


def test_settings_apply():
    assert rate_of(task_with(task_default_rate_limit="3/m")) == Rate(to=3, per=60)
    assert rate_of(task_with("1/s", task_annotations={"limited": {"rate_limit": "4/m"}})) == Rate(to=4, per=60)
    assert rate_of(task_with("1/s", worker_disable_rate_limits=True)) is None
    assert [rate_of(task_with(limit)) for limit in (None, 0, "0/s")] == [None] * 3


@pytest.mark.parametrize("limit", ["10/d", "fast", "-1/s", "inf/s", "nan/s", "2000000/s", [1]])
def test_an_invalid_limit_is_refused(limit):
    with pytest.raises(ValueError, match="rate_limit"):
        rate_of(task_with(limit))


@pytest.fixture
def sender_lacks_the_code(monkeypatch):
    monkeypatch.setattr(sending, "_find_app", lambda path: Celery(set_as_current=False, fixups=[]))


@pytest.mark.django_db
def test_jobs_store_the_limit():
    app.finalize()  # Otherwise the sender leaves the limit to the worker.
    control_tasks.hourly.delay(1)
    app.send_task(control_tasks.hourly.name, [2])
    stored = [constraints.read(job.constraints) for job in BlockedExecution.objects.filter(waits_for="rate")]
    assert [(one.get(BoundRate).declared, one.requires) for one in stored] == [(Rate(to=1, per=3600), {"celery"})] * 2


@pytest.mark.django_db
@pytest.mark.usefixtures("sender_lacks_the_code")
def test_an_unknown_task_without_a_limit_is_claimed_once():
    result = app.send_task(tasks.add.name, [1, 2])
    run_enqueued()
    assert (result.get(), Archived.objects.get().delivery) == (3, 1)


@pytest.mark.django_db
def test_a_beat_entry_has_the_limit(entries):  # noqa: F811
    entries({"limited": {"task": control_tasks.hourly.name, "schedule": 3600, "args": [1]}})
    fire_schedules(at=NOON)
    assert BlockedExecution.objects.get().waits_for == "rate"


@pytest.mark.django_db
def test_the_limit_is_overridden_under_the_name_of_the_task():
    set_rate_limit(control_tasks.hourly.name, 0)
    for number in range(2):
        control_tasks.hourly.delay(number)
    run_enqueued()
    assert Archived.objects.count() == 0
    set_rate_limit(control_tasks.hourly.name, 1000, per=1)
    run_enqueued()
    assert Archived.objects.count() == 2


@pytest.mark.django_db
def test_a_new_limit_covers_the_backlog_and_binds_workers_that_lack_it(monkeypatch):
    app.finalize()
    hourly = app.tasks[control_tasks.hourly.name]
    with monkeypatch.context() as old_code:
        old_code.setattr(hourly, "rate_limit", None)
        for number in range(3):
            hourly.delay(number)
    run_enqueued()
    assert (Archived.objects.count(), BlockedExecution.objects.count()) == (1, 2)
    with lookup.as_worker():
        releases.start_worker("new", **{CELERY_TASKS.name: CELERY_TASKS.declared()})
    monkeypatch.setattr(hourly, "rate_limit", None)
    releases.migrate("rolled back")
    with releases.as_worker():
        run_enqueued()
        assert Archived.objects.count() == 1
        releases.stop_workers("new")
        run_enqueued()
    assert Archived.objects.count() == 3


@task(rate=Rate(to=1, per=7200))
def converted():
    pass


@pytest.mark.django_db
def test_a_converted_task_gets_its_rules():
    for _ in range(2):
        app.send_task(converted.module_path)
        run_enqueued(include_delayed=True)
    stored = [constraints.read(job.constraints) for job in Archived.objects.filter(task=converted.module_path)]
    assert [(one.get(BoundRate).declared, one.requires) for one in stored] == [(converted.rate, {"celery"})] * 2


@pytest.mark.processes
def test_a_worker_keeps_the_limit_for_sends_retries_and_unknown_tasks(celery_worker, request):
    celery_worker()
    first = control_tasks.hourly.delay(1)
    until(first.ready)
    second, retried = control_tasks.hourly.delay(2), control_tasks.hourly_retry.delay()
    request.getfixturevalue("sender_lacks_the_code")
    third = app.send_task(control_tasks.hourly.name, [3])
    until(lambda: BlockedExecution.objects.filter(waits_for="rate").count() == 3 and retried.state == "RETRY")
    until(lambda: not Message.objects.exists())
    assert [one.state for one in (first, second, third)] == ["SUCCESS", "PENDING", "PENDING"]
    assert {constraints.read(job.constraints).requires for job in BlockedExecution.objects.all()} == {
        frozenset({"celery"})
    }
