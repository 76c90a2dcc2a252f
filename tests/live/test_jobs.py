"""`job_response()`: the states of jobs, chains and batches, and what a template may show."""

import threading

import pytest
from asgiref.sync import async_to_sync
from django.template import TemplateDoesNotExist
from django.test import AsyncRequestFactory

from django_pgbus import Batch, GiveUp, acancel, live, report_progress, task, workflows
from django_pgbus.live import hub, jobs, responses
from django_pgbus.runtime.progress import reporting
from tests.live.reading import Browser
from tests.support.queueing import COMMITTED
from tests.support.running import a_worker, run_burst
from tests.support.sessions import execute
from tests.support.waiting import TIMEOUT_SECONDS, until

may_finish = threading.Event()


@task
def export(*previous):
    report_progress(1, 2, "<half>")
    assert may_finish.wait(TIMEOUT_SECONDS)
    return {"url": "/secret"}


@task
def quick(*previous):
    return 1


@task
def broken(*previous):
    raise GiveUp("secret")


@pytest.fixture(autouse=True)
def _quickly(monkeypatch, settings):
    may_finish.clear()
    monkeypatch.setattr(reporting, "INTERVAL_SECONDS", 0.02)
    monkeypatch.setattr(hub, "POLL_SECONDS", 0.02)
    monkeypatch.setattr(hub, "MIN_POLL_SECONDS", 0.01)
    templates = {
        "bar.html": "{{ title }} {{ percent }} {{ message }}",
        "broken.html": "{% include 'missing.html' %}",
        "end.html": "{{ is_finished }} {{ return_value.url }} {{ errors.0.exception_class_path }}",
    }
    loaders = [("django.template.loaders.locmem.Loader", templates)]
    settings.TEMPLATES = [
        {"BACKEND": "django.template.backends.django.DjangoTemplates", "OPTIONS": {"loaders": loaders}}
    ]


def browser(subject, *args):
    return Browser(lambda request: live.job_response(request, subject, *args))


def state(subject):
    return browser(subject).data()[0]


@COMMITTED
def test_each_state_is_sent_once_and_then_done():
    result = export.enqueue()
    page = browser(result.id)
    assert page.data() == [
        {"status": "READY", "percent": None, "done": None, "total": None, "failed": 0, "message": ""}
    ]
    assert page.data() == []
    with a_worker():
        until(lambda: state(result)["percent"])
        assert page.data() == [
            {"status": "RUNNING", "percent": 50, "done": 1, "total": 2, "failed": 0, "message": "<half>"}
        ]
        assert browser(result, "bar.html", {"title": "May"}).poll()[0].data == "May 50 &lt;half&gt;"
        may_finish.set()
        until(lambda: state(result)["status"] == "SUCCESSFUL")
    last, done = page.poll()
    assert (last.json["percent"], done.name) == (100, "done")
    assert "secret" not in last.data
    assert page.request().status_code == 204
    assert browser(result, "end.html").poll()[0].data == "True /secret "


@COMMITTED
def test_only_a_template_shows_errors(django_assert_num_queries):
    result = broken.enqueue()
    run_burst()
    failed, _ = browser(result).poll()
    assert failed.json["status"] == "FAILED"
    assert "GiveUp" not in failed.data
    assert browser(result, "end.html").poll()[0].data == "True  django_pgbus.exceptions.GiveUp"
    with django_assert_num_queries(1):
        browser(result, "bar.html").poll()


@COMMITTED
def test_a_chain_counts_its_links():
    chain = workflows.chain(quick, export, quick, quick).enqueue()
    assert state(chain)["status"] == "READY"
    with a_worker():
        until(lambda: state(chain)["message"])
        assert state(chain) == {
            "status": "RUNNING",
            "percent": 37,
            "done": 1,
            "total": 4,
            "failed": 0,
            "message": "<half>",
        }
        may_finish.set()
        chain.wait(TIMEOUT_SECONDS)
    assert state(chain) == {"status": "SUCCESSFUL", "percent": 100, "done": 4, "total": 4, "failed": 0, "message": ""}


@COMMITTED
def test_a_chain_fails_with_its_link_or_without_the_next():
    chain = workflows.chain(quick, broken, quick).enqueue()
    run_burst()
    assert (state(chain)["status"], state(chain)["done"]) == ("FAILED", 1)
    execute("DELETE FROM pgbus_dead_letters")
    assert (state(chain)["status"], state(chain)["done"]) == ("FAILED", 1)


@COMMITTED
@pytest.mark.parametrize(("member", "status", "failed"), [(quick, "SUCCESSFUL", 0), (broken, "FAILED", 1)])
def test_a_batch_counts_its_jobs(member, status, failed):
    with Batch() as batch:
        quick.enqueue()
        member.enqueue()
    page = browser(Batch.get(batch.id))
    assert page.data() == [{"status": "RUNNING", "percent": 0, "done": 0, "total": 2, "failed": 0, "message": ""}]
    run_burst()
    assert page.data() == [
        {"status": status, "percent": 100, "done": 2, "total": 2, "failed": failed, "message": ""},
        "done",
    ]


@pytest.mark.django_db
@pytest.mark.parametrize("subject", [10**12, "", "not-an-id", Batch()])
def test_an_unknown_job_ends_at_once(subject):
    update, done = browser(subject).data()
    assert (update["status"], done) == ("UNKNOWN", "done")


@COMMITTED
def test_an_outcome_of_a_newer_release_counts_as_failed():
    job = quick.enqueue()
    run_burst()
    execute("UPDATE pgbus_archive SET outcome = 'other'")

    assert state(job)["status"] == "FAILED"


def test_bad_arguments_raise_in_the_view():
    with pytest.raises(TypeError):
        browser(None).request()
    with pytest.raises(TemplateDoesNotExist):
        browser(1, "missing.html").request()


@pytest.mark.django_db
def test_many_jobs_take_one_query(django_assert_num_queries):
    subjects = [jobs.Subject((int(quick.enqueue().id),)) for _ in range(20)]
    with django_assert_num_queries(1):
        assert {one.status for one in jobs.read_states(subjects).values()} == {"READY"}


@pytest.mark.django_db
def test_an_async_client_sees_the_data_of_a_test_case():
    result = quick.enqueue()

    async def follow():
        async with browser(result).connected() as events:
            assert (await events.get()).json["status"] == "READY"
            assert await events.get() is None

    async_to_sync(follow)()


@COMMITTED
def test_an_open_response_renders_each_change_and_ends():
    result = quick.enqueue()

    async def follow():
        async with browser(result, "end.html").connected() as events:
            assert (await events.get()).data == "False  "
            await acancel(result)
            assert (await events.get()).data == "True  django_pgbus.exceptions.JobCancelled"
            assert (await events.get()).name == "done"
            assert await events.get() is None

    async_to_sync(follow)()


@COMMITTED
def test_clients_above_the_limit_are_refused_until_one_leaves(settings):
    settings.PGBUS = {"LIVE_MAX_CLIENTS": 1}
    page = browser(quick.enqueue())

    async def follow():
        async with page.connected() as events:
            await events.get()
            refused = page.request(AsyncRequestFactory)
            assert (refused.status_code, refused["Retry-After"]) == (200, str(responses.RETRY_AFTER_SECONDS))
            assert "Retry-After" not in page.request()  # WSGI holds nothing.
        assert "Retry-After" not in page.request(AsyncRequestFactory)

    async_to_sync(follow)()


@COMMITTED
def test_an_update_that_cannot_be_rendered_is_logged_once_and_passed(caplog):
    page = browser(quick.enqueue(), "broken.html")
    assert page.data() == page.data() == []
    assert sum(bool(record.exc_info) for record in caplog.records) == 1
    run_burst()
    assert page.data() == ["done"]
