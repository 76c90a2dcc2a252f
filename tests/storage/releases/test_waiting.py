"""A job whose code only another release has waits for it, and uses no attempt."""

import json
import time
import uuid
from datetime import timedelta

import pytest
from django.db.models import F
from django.utils import translation

from django_pgbus import cancel, limits_concurrency, publish, signals, subscribe, task
from django_pgbus.events import subscriptions
from django_pgbus.events.handlers import handlers
from django_pgbus.limits.rate.pacing import queue_expired_jobs
from django_pgbus.models import Archived, BlockedExecution, DeadLetter, Message, Release, Slot
from django_pgbus.operations.reporting.health import health_report
from django_pgbus.runtime.execution import runnable
from django_pgbus.storage.jobs import claim, missing_code
from django_pgbus.storage.releases import known, own
from django_pgbus.storage.releases.known import GRACE, MAX_WAIT
from django_pgbus.storage.releases.needs import Need
from django_pgbus.tasks.declarations import all_kinds
from django_pgbus.testing import run_enqueued
from tests.support import stored
from tests.support.factories import MessageFactory
from tests.support.running import run_burst
from tests.support.stored import declared

pytestmark = pytest.mark.django_db(transaction=True)

NEW = f"{__name__}.new"
BROKEN = "tests.processes.support.broken_module.anything"
MINUTE = timedelta(minutes=1)
calls = []


@task
def old(value):
    calls.append(value)


@limits_concurrency(to=1, key=lambda value: "awaited", ordered=True)
@task
def ordered(value):
    calls.append(value)


@limits_concurrency(to=1, key=lambda value: "other")
@task
def limited(value):
    calls.append(value)


def audit(event):
    calls.append(event.topic)


@pytest.fixture(autouse=True)
def _no_releases(transactional_db, settings):
    settings.PGBUS = {"MAX_ATTEMPTS": 1}
    Release.objects.all().delete()
    calls.clear()
    own.forget()
    missing_code.forget()
    own.store_for_migrate(all_kinds())
    yield
    own.forget()
    missing_code.forget()
    runnable.forget()


def store_as(name, result):
    """Give an enqueued job the task name that another release would have stored."""
    for model in (Message, BlockedExecution):
        model.objects.filter(id=result.id).update(task=name)
    return result


def deploy(monkeypatch, code):
    """Let the next worker be a new process, which has `code` under the name NEW."""
    monkeypatch.setitem(globals(), "new", code)
    missing_code.forget()


def waiting():
    return BlockedExecution.objects.filter(waits_for="feature").order_by("id")


def test_a_backlog_waits_for_new_code_in_one_pass(monkeypatch, admin_client):
    stored.migrate("new", task=declared(NEW))
    results = [store_as(NEW, old.enqueue(number)) for number in range(30)]
    old.enqueue("plain")
    announced = []

    def note(name, **kwargs):
        announced.append(name)

    signals.code_awaited.connect(note)
    assert run_burst(threads=1) == 0
    assert (calls, announced) == (["plain"], [NEW])
    assert list(waiting().values_list("attempts", "delivery", "errors")) == [(0, 1, None)] * 30
    (problem,) = (one for one in health_report().problems if one.page in {"blockedexecution", "message"})
    assert (problem.code, NEW in problem.text, "30" in problem.text) == ("awaited_code", True, True)
    assert "awaited_code" in {warning["code"] for warning in admin_client.get("/admin/pgbus/").context["warnings"]}

    assert cancel(results.pop())
    deploy(monkeypatch, old)
    assert run_burst(threads=1) == 0
    assert calls == ["plain", *range(29)]
    assert set(Archived.objects.filter(outcome="succeeded").values_list("attempts", flat=True)) == {1}


def test_an_ordered_job_keeps_its_slot_and_another_gives_it_up(monkeypatch):
    stored.migrate("new", task=declared(NEW))
    first = store_as(NEW, ordered.enqueue(1))
    ordered.enqueue(2)
    store_as(NEW, limited.enqueue(3))
    limited.enqueue(4)
    run_burst()
    assert calls == [4]
    assert list(Slot.objects.values_list("message_id", flat=True)) == [int(first.id)]
    deploy(monkeypatch, limited)
    run_burst()
    assert [value for value in calls if value < 3] == [1, 2]
    assert sorted(calls) == [1, 2, 3, 4]


def test_the_wait_ends_when_the_code_counts_as_removed():
    before = store_as(NEW, old.enqueue("before this release"))
    Message.objects.update(enqueued_at=F("enqueued_at") - MINUTE)
    with stored.as_worker():
        after = store_as(NEW, old.enqueue("from a web process that was deployed first"))
        expiring = store_as(NEW, old.using(expires=600).enqueue("expiring"))
        broken = store_as(BROKEN, old.enqueue("a fault of this release"))
        Message.objects.filter(id=broken.id).update(enqueued_at=F("enqueued_at") - MAX_WAIT - MINUTE)
        run_burst()
        assert set(DeadLetter.objects.values_list("id", flat=True)) == {int(before.id), int(broken.id)}
        assert [round((job.deadline - time.time()) / 60) for job in waiting()] == [60, 10]

        # The sweep that a release without this feature also has requeues the jobs.
        for passed in (11 * MINUTE, MAX_WAIT - GRACE, GRACE):
            assert waiting().filter(id=after.id).exists()
            stored.let_pass(passed)
            waiting().update(enqueued_at=F("enqueued_at") - passed, deadline=F("deadline") - passed.total_seconds())
            assert queue_expired_jobs() == 1
            run_burst()
    assert DeadLetter.objects.filter(id=after.id).exists()
    assert Archived.objects.get(id=expiring.id).note == "expired"


def test_a_worker_takes_the_jobs_back_when_the_release_is_rolled_back():
    with stored.as_worker():
        result = store_as(NEW, old.enqueue(1))
        Message.objects.update(enqueued_at=F("enqueued_at") - 2 * GRACE)
        stored.migrate("new", task=declared(NEW))
        run_burst()
        own.store_for_worker(all_kinds())
        assert claim.supported_keys() == []
        own.store_for_migrate(all_kinds())
        assert claim.supported_keys() == []  # An old container may only have restarted.
        stored.let_pass(GRACE + MINUTE)
        own.store_for_worker(all_kinds())
        assert claim.supported_keys() == [("default", waiting().get(id=result.id).key)]


def test_an_old_job_waits_a_day_from_the_rollback():
    need = Need("task", NEW)
    with stored.as_worker():
        stored.start_worker("new", task=declared(NEW))
        stored.let_pass(7 * MAX_WAIT)
        stored.stop_workers("new")
        own.store_for_migrate(all_kinds())
        for passed, is_awaited in ((MAX_WAIT - GRACE, True), (2 * GRACE, False)):
            stored.let_pass(passed)
            own.store_for_worker(all_kinds())
            assert need.is_awaited(known.view().now - 5 * MAX_WAIT) is is_awaited


def test_a_call_waits_for_a_signature_that_accepts_it():
    name, parameters = old.module_path, [["value", 1, True], ["force", 1, False]]
    old.enqueue(1)
    Message.objects.update(payload=json.dumps({"args": [1], "kwargs": {"force": True}}))
    stored.migrate("new", signature=declared(name, parameters=parameters, context=False))
    run_burst()
    assert Need.from_key(waiting().get().key) == Need("signature", name, "1 force")
    own.store_for_worker(all_kinds())
    enqueued_at = waiting().get().enqueued_at - 2 * GRACE
    assert Need("signature", name, "1 force").is_awaited(enqueued_at)
    assert not Need("signature", name, "1 other").is_awaited(enqueued_at)


def test_an_event_waits_for_the_release_that_subscribes_to_its_topic():
    name = f"{__name__}.audit"
    stored.start_worker("new", handler=declared(name, patterns=["waiting.*"], path=name))
    payload = json.dumps({"payload": 1, "headers": {}})
    for topic in ("waiting.old", "waiting.new"):
        MessageFactory(queue="@events", task=name, payload=payload, topic=topic, event_id=uuid.uuid4())
    subscribe("waiting.old")(audit)
    try:
        run_burst("@events", restores_subscriptions=False)
        assert (calls, waiting().get().topic) == (["waiting.old"], "waiting.new")
        stored.stop_workers("new")
        stored.let_pass(GRACE + MINUTE)
        run_burst("@events", restores_subscriptions=False)
    finally:
        del handlers[name]
    assert calls == ["waiting.old", "waiting.new"]


def test_a_job_of_a_rolled_back_rename_runs_under_the_old_name():
    stored.start_worker("renamed", task=declared(NEW, first_name=old.module_path))
    store_as(NEW, old.enqueue(1))
    run_burst()
    assert (calls, waiting().count()) == ([], 1)
    stored.stop_workers("renamed")
    run_burst()
    assert calls == [1]


def test_a_job_of_a_rename_that_no_worker_ran_waits_an_hour_after_the_migrate_of_the_rollback():
    run_burst()
    stored.migrate("renamed", task=declared(NEW, first_name=old.module_path))
    store_as(NEW, old.enqueue(1))
    own.store_for_migrate(all_kinds())
    stored.let_pass(GRACE - MINUTE)
    run_burst()
    assert (calls, waiting().count()) == ([], 1)
    stored.let_pass(2 * MINUTE)
    run_burst()
    assert calls == [1]


def test_a_broken_module_waits_only_for_a_release_that_has_the_task():
    need = Need("task", BROKEN, only_if_declared=True)
    with stored.as_worker():
        now = known.view().now
        assert not need.is_awaited(now)
        stored.migrate("repaired", task=declared(BROKEN))
        assert need.is_awaited(now)
        assert not need.is_awaited(now - MAX_WAIT - MINUTE)


def test_a_run_in_a_test_fails_at_once():
    with stored.as_worker():
        store_as(NEW, old.enqueue(1))
        with pytest.raises(ImportError):
            run_enqueued()


@pytest.mark.parametrize("name", ["shop.tasks.push", "a: b,c=d%3A"])
def test_a_key_names_what_the_job_needs(name):
    assert Need.from_key(Need("task", name, name).key("mail: urgent")) == Need("task", name, name)
    assert Need.from_key("mail: ordered,celery") is None


@task
async def in_coroutine():
    calls.append(translation.get_language())


@task
def in_thread():
    calls.append(translation.get_language())


@subscribe("waiting.language")
def in_handler(event):
    calls.append(translation.get_language())


def publish_to_handler():
    subscriptions.declare([handlers[f"{__name__}.in_handler"]])
    publish("waiting.language")


WITH_LANGUAGE = {"MAX_ATTEMPTS": 1, "MIDDLEWARE": ["django_pgbus.middleware.LanguageMiddleware"]}


@pytest.mark.parametrize("enqueue", [in_thread.enqueue, in_coroutine.enqueue, publish_to_handler])
def test_a_job_waits_for_the_worker_that_has_its_middleware(enqueue, settings, admin_client):
    run_burst("*,@events")
    settings.PGBUS = WITH_LANGUAGE
    own.store_for_migrate(all_kinds())
    with translation.override("de"):
        enqueue()

    settings.PGBUS = {"MAX_ATTEMPTS": 1}
    runnable.forget()
    run_burst("*,@events")
    assert (calls, [job.attempts for job in waiting()]) == ([], [0])
    (problem,) = (one for one in health_report().problems if one.code == "awaited_code")
    assert "middleware language" in problem.text
    page = admin_client.get(f"/admin/pgbus/{problem.page}/{problem.query}", follow=True)
    assert f"/{waiting().get().id}/" in page.text

    settings.PGBUS = WITH_LANGUAGE
    for forget in (own.forget, missing_code.forget, runnable.forget):
        forget()
    run_burst("*,@events")
    assert calls == ["de"]


@pytest.mark.parametrize("is_of_other_service", [False, True], ids=["removed", "of another service"])
def test_a_job_runs_without_middleware_that_no_worker_of_its_service_will_have(is_of_other_service, settings):
    settings.PGBUS = WITH_LANGUAGE
    own.store_for_migrate(all_kinds())
    with translation.override("de"):
        in_thread.enqueue()
    settings.PGBUS = {}
    Release.objects.filter(declarations__middleware={}).delete()
    own.store_for_migrate(all_kinds())
    if is_of_other_service:
        stored.start_worker("other", apps=("billing",), middleware=declared("language"))
    run_burst()
    assert calls == [settings.LANGUAGE_CODE]
