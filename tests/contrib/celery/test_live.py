"""`job_response()` for Celery's tasks and canvases."""

import asyncio
import threading
from uuid import uuid4

import pytest
from asgiref.sync import async_to_sync, sync_to_async
from celery import Celery, chord, group

from django_pgbus import live
from django_pgbus.contrib.celery import results
from django_pgbus.operations.reporting import external
from django_pgbus.testing import run_enqueued
from tests.contrib.celery import live_tasks, run_tasks
from tests.contrib.celery.live_tasks import delegates, ends_as, export
from tests.contrib.celery.tasks import add
from tests.live.reading import Browser
from tests.support.sessions import execute

pytestmark = pytest.mark.django_db


@pytest.fixture(autouse=True)
def _template(settings, monkeypatch):
    monkeypatch.setattr(live_tasks, "watchers", [])
    monkeypatch.setattr(results, "_outages", {})
    templates = {"bar.html": "{{ state }} {{ info.file }} {{ return_value }}"}
    options = {"loaders": [("django.template.loaders.locmem.Loader", templates)]}
    settings.TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "OPTIONS": options}]


def browser(subject, *args):
    return Browser(lambda request: live.job_response(request, subject, *args))


def state(subject, *names):
    update, *done = browser(subject).data()
    assert bool(done) == (update["status"] not in {"READY", "RUNNING"})
    return tuple(update[name] for name in names) if names else update["status"]


def rendered(subject):
    return browser(subject, "bar.html").poll()[0].data


def while_exporting(look):
    seen = []
    live_tasks.watchers.append(lambda: seen.append(look()))
    run_enqueued()
    return seen


@pytest.mark.parametrize("form", [str, lambda result: result])
def test_progress_and_value_come_from_the_backend(form):
    subject = form(export.delay())
    assert state(subject, "status", "state") == ("READY", "PENDING")
    [([update], text)] = while_exporting(lambda: (browser(subject).data(), rendered(subject)))
    progress = {"percent": 25, "done": 1, "total": 4, "failed": 0, "message": "Rows"}
    assert update == {"status": "RUNNING", "state": "PROGRESS", **progress}
    assert text == "PROGRESS a.csv None"
    assert rendered(subject) == "SUCCESS  7"
    execute("DELETE FROM pgbus_archive")
    assert rendered(subject) == "SUCCESS  7"


@pytest.mark.parametrize(
    ("meta", "percent"), [("text", None), ({"current": "1", "total": 0}, None), ({"percent": 12.5}, 12)]
)
def test_any_meta_is_accepted(meta, percent):
    result = export.delay(meta=meta)
    assert while_exporting(lambda: state(result, "status", "percent")) == [("RUNNING", percent)]


@pytest.mark.parametrize(
    ("canvas", "total", "value"),
    [
        (lambda: export.s() | add.s(1), 2, "8"),
        (lambda: group(export.s(), add.s(1, 1)), 2, "[7, 2]"),
        (lambda: chord([export.s(), add.s(1, 1)], add.s([3])), 3, "[7, 2, 3]"),
        (delegates.s, None, "8"),
    ],
    ids=["chain", "group", "chord", "replaced"],
)
def test_a_canvas_waits_runs_and_succeeds(canvas, total, value):
    result = canvas().delay()
    assert state(result) == state(result.id) == "READY"
    assert while_exporting(lambda: state(result, "status", "total")) == [("RUNNING", total)]
    assert state(result, "status", "percent", "done") == ("SUCCESSFUL", 100, total)
    assert rendered(result) == f"SUCCESS  {value}"


def test_a_chain_fails_with_its_first_link():
    result = (add.s(1, "x") | add.s(1)).delay()
    run_enqueued(raise_failures=False)
    assert state(result) == state(result.id) == "FAILED"
    execute("DELETE FROM django_celery_results_taskresult")
    assert state(result) == "FAILED"


@pytest.mark.parametrize(("stored", "status"), [("FAILURE", "FAILED"), ("PROGRESS", "SUCCESSFUL")])
def test_an_ignored_task_ends(stored, status):
    result = ends_as.delay(stored)
    run_enqueued()
    assert state(result) == status


def test_the_newest_job_overrules_an_earlier_result():
    id = add.delay(1, 1).id
    run_enqueued()
    add.apply_async((1, 2), task_id=id)
    assert state(id) == "READY"
    run_enqueued()
    assert rendered(id) == "SUCCESS  3"


def test_results_that_are_not_stored():
    result = add.apply_async((1, 2), ignore_result=True)
    run_enqueued()
    assert state(result) == state(group([]).delay()) == "SUCCESSFUL"
    assert rendered(add.apply((1, 2))) == "SUCCESS  3"
    assert state("not-an-id") == state("\0") == state("") == "UNKNOWN"


def test_a_result_is_read_from_its_own_backend_which_may_fail(monkeypatch, caplog):
    other = Celery(backend="cache+memory://", set_as_current=False)
    result = other.AsyncResult(add.delay(1, 1).id)
    run_enqueued()
    other.backend.mark_as_done(result.id, 5)
    assert rendered(result) == "SUCCESS  5"
    with monkeypatch.context() as patch:
        patch.setattr(other.backend, "mget", lambda keys: 1 / 0)
        assert state(result) == state(result) == "RUNNING"
        patch.setattr(results, "PATIENCE_SECONDS", 0)
        assert rendered(result) == "SUCCESS  None"
    assert sum(bool(record.exc_info) for record in caplog.records) == 1
    monkeypatch.setattr(results, "PAUSE_SECONDS", 0)
    assert rendered(result) == "SUCCESS  5"


def test_a_value_that_cannot_be_decoded_holds_up_no_other():
    result = group(add.s(1, 1), add.s(1, 2)).delay()
    run_enqueued()
    execute("UPDATE django_celery_results_taskresult SET result = '{' WHERE result = '2'")
    assert rendered(result) == "SUCCESS  [None, 3]"


def test_many_results_take_one_query_for_the_jobs_and_one_for_the_backend(django_assert_num_queries):
    subjects = [live.jobs.Subject(followed=external.follow(add.delay(1, 1))) for _ in range(10)]
    with django_assert_num_queries(2):
        assert {one.status for one in live.jobs.read_states(subjects).values()} == {"READY"}


@pytest.mark.django_db(transaction=True)
def test_an_open_response_follows_a_chain():
    result = (export.s() | add.s(1)).delay()

    async def follow():
        async with browser(result, "bar.html").connected() as events:
            seen = [(await events.get()).data]
            await sync_to_async(run_enqueued)()
            while event := await events.get():
                seen.append(event.data)
            assert (seen[0], *seen[-2:]) == ("PENDING  None", "SUCCESS  8", "done")

    async_to_sync(follow)()


@pytest.mark.parametrize("options", [{}, {"countdown": 60}])
def test_only_an_id_that_a_job_may_send_is_waiting(options):
    expired = (add.s(1, 1) | add.s(1)).delay()
    run_enqueued()
    execute("DELETE FROM pgbus_archive")
    execute("DELETE FROM django_celery_results_taskresult")
    waiting = (add.s(1, 1).set(**options) | add.s(1)).delay()
    assert state(waiting.id) == "READY"
    assert state(expired) == state(expired.id) == state(str(uuid4())) == "UNKNOWN"


@pytest.mark.parametrize("limit", ["SEARCHED_JOBS", "SEARCHED_BYTES", None])
def test_an_unknown_id_waits_for_jobs_that_cannot_be_searched(limit, monkeypatch):
    if limit:
        monkeypatch.setattr(results, limit, 1)
    add.delay(1, 1 if limit else float("nan"))
    assert state(str(uuid4())) == "READY"


def test_a_backend_that_hangs_is_abandoned_and_asked_only_once(monkeypatch):
    other = Celery(backend="cache+memory://", set_as_current=False)
    result = other.AsyncResult(add.delay(1, 1).id)
    answer, requests = threading.Event(), []
    monkeypatch.setattr(other.backend, "mget", lambda keys: requests.append(answer.wait(10)) or {})
    monkeypatch.setattr(results, "ANSWER_SECONDS", 0.01)
    monkeypatch.setattr(results, "PAUSE_SECONDS", 0)
    assert state(result) == state(result) == "READY"
    threads = [one for one in threading.enumerate() if one.name == "pgbus-results"]
    answer.set()
    for thread in threads:
        thread.join()
    assert requests == [True]


def test_a_cache_that_hangs_is_abandoned_too(monkeypatch):
    other = Celery(backend="django-cache", set_as_current=False)
    answer, answered = threading.Event(), []
    monkeypatch.setattr(other.backend, "get", lambda key: answered.append(answer.wait(30)))
    monkeypatch.setattr(results, "ANSWER_SECONDS", 0.01)
    try:
        assert (state(other.AsyncResult(add.delay(1, 1).id)), answered) == ("READY", [])
    finally:
        answer.set()
    for thread in threading.enumerate():
        if thread.name == "pgbus-results":
            thread.join()


@pytest.mark.django_db(transaction=True)
def test_a_backend_that_hangs_holds_up_no_page_of_another_job(monkeypatch):
    result, native = add.delay(1, 1), run_tasks.batch_done.enqueue(None)
    asked, answer, answered = threading.Event(), threading.Event(), []
    monkeypatch.setattr(results, "_fetch", lambda *args: asked.set() or answered.append(answer.wait(60)) or ())

    async def follow():
        async with browser(result).connected() as hanging:
            try:
                assert await asyncio.to_thread(asked.wait, 60)
                async with browser(native).connected() as events:
                    assert await events.get()
                    assert not answered
            finally:
                answer.set()
            assert await hanging.get()

    async_to_sync(follow)()
