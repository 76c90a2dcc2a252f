"""Error groups: how failed jobs are grouped, the Errors page, and actions on a whole group."""

from __future__ import annotations

import re
from datetime import timedelta
from html import unescape

import pytest
from django.contrib.admin.models import LogEntry
from django.db import connection
from django.urls import reverse

from django_pgbus.admin.errors import page
from django_pgbus.admin.jobs import selection
from django_pgbus.models import Archived, DeadLetter, Delayed, Message
from django_pgbus.operations.reporting import errors, search
from django_pgbus.operations.reporting.errors import error_groups
from django_pgbus.operations.reporting.search import JobFilter
from django_pgbus.runtime.execution.runnable import load_path
from django_pgbus.tasks.masking import MASK
from tests.support import rows
from tests.support.factories import DeadLetterFactory, DelayedFactory, RunCountFactory

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("unlogged_refusals")]

URL = "/admin/pgbus/error/"
CHARGE = "tests.admin.tasks.charge"
PACKAGES = "/srv/.venv/lib/python3.13/site-packages"


def failure(*frames, message="order 1", **changes):
    lines = [f'  File "{path}", line {line}, in run\n    call()\n' for path, line in frames or [("/srv/shop/a.py", 1)]]
    traceback = f"Traceback (most recent call last):\n{''.join(lines)}ValueError: {message}\n"
    return [rows.error(**{"exception": "builtins.ValueError", "traceback": traceback, **changes})]


def dead(*frames, message="order 1", **fields):
    return DeadLetterFactory(errors=failure(*frames, message=message), **fields)


def retrying(**changes):
    return DelayedFactory(reason="retry", attempts=1, errors=failure(**changes))


def ago(**delta):
    return rows.now() - timedelta(**delta)


def button(client, name, **query):
    """Return the URL of an action on the largest group."""
    (url,) = (b["url"] for b in client.get(URL, query).context["rows"][0]["buttons"] if f"/{name}/" in b["url"])
    return url


def submit(client, url, shown):
    return client.post(url, {**dict(shown.context["hidden"]), "post": "yes"})


@pytest.fixture
def short_scans(monkeypatch):
    monkeypatch.setattr(errors, "MAX_ROUNDS", 1)
    monkeypatch.setattr(errors, "MAX_READ_ROWS", 3)
    monkeypatch.setattr(errors, "FIRST_PARSED_ROWS", {"dead": 2, "retrying": 2})
    monkeypatch.setattr(selection, "MAX_COUNT", 2)


def test_jobs_are_grouped_by_state_task_exception_and_line():
    old = dead(("/releases/1/shop/a.py", 1), message="order 41", died_at=ago(hours=3))
    new = dead(("/releases/2/shop/a.py", 1), message="order 42")
    dead(("/srv/shop/a.py", 2))
    dead(task=CHARGE)
    DeadLetterFactory(errors=failure(exception="builtins.KeyError"))
    retrying()
    DelayedFactory(errors=failure(), reason="snoozed")
    found = error_groups(JobFilter())
    assert (found.complete, found.dead, found.retrying, found.total) == (True, 5, 1, 5)
    group = found.groups[0]
    assert (group.count, group.first, group.last, group.sample_id) == (2, old.died_at, new.died_at, new.pk)
    assert (group.state, group.location, group.message) == ("dead", "shop/a.py:1 in run", "order 42")


@pytest.mark.parametrize(
    ("paths", "expected"),
    [
        (["/srv/shop/a.py", "/srv/shop/b.py", f"{PACKAGES}/http/c.py", "/usr/lib/python3.13/ssl.py"], "shop/b.py:1"),
        (["/srv/shop/a.py", "/src/django_pgbus/x.py", "<frozen os>"], "shop/a.py:0"),
        ([f"{PACKAGES}/tests/a.py", f"{PACKAGES}/http/c.py"], "tests/a.py:0"),
        ([f"{PACKAGES}/other/a.py", f"{PACKAGES}/http/c.py"], "http/c.py:1"),
        (["a.py"], "a.py:0"),
    ],
)
def test_the_failing_line_is_the_innermost_frame_of_the_project(paths, expected):
    dead(*((path, line) for line, path in enumerate(paths)))
    assert error_groups(JobFilter()).groups[0].location == f"{expected} in run"


def test_malformed_errors_are_grouped_too(admin_client):
    odd = [None, [], {}, "text", [7], [{"exception": [], "traceback": 1, "failed_at": "2030-02-31T00:00:00+00:00"}]]
    for stored in [*odd, failure((rows.MARKUP, 1), message=rows.MARKUP, exception=rows.MARKUP, failed_at="12:00:00")]:
        DeadLetterFactory(errors=stored)
        DelayedFactory(reason="retry", errors=stored)
    found = error_groups(JobFilter())
    assert (found.dead, found.retrying) == (7, 7)
    assert "<script>alert" not in admin_client.get(URL).text + admin_client.get(button(admin_client, "retry")).text


def test_sensitive_values_affect_neither_message_nor_grouping():
    for token in ("tok_first_secret", "tok_second_secret"):
        dead(task=CHARGE, payload=rows.payload(1, token), message=f"refused {token}")
    dead(task=rows.GONE, message="refused tok_third_secret")
    found = error_groups(JobFilter()).groups
    assert [(group.count, group.message) for group in found] == [(2, f"refused {MASK}"), (1, MASK)]


@pytest.mark.parametrize("kind", ["task", "handler", "entry"])
@pytest.mark.parametrize("path", ["tests.admin.tasks.renamed", "nowhere.tasks.run", "os.getcwd"])
def test_the_explanation_of_missing_code_is_not_masked(kind, path):
    with pytest.raises(ImportError) as raised:
        load_path(path, kind)
    traceback = f"ValueError: tok_secret\nImportError: {raised.value} tok_secret\n"
    DeadLetterFactory(task=path, errors=failure(exception="builtins.ImportError", traceback=traceback))
    (group,) = error_groups(JobFilter()).groups
    assert path in group.message
    assert str(raised.value).startswith(group.message)


def test_another_import_error_of_missing_code_is_masked():
    stored = failure(exception="builtins.ImportError", traceback="ImportError: tok_secret")
    DeadLetterFactory(task=rows.GONE, errors=stored)
    assert [group.message for group in error_groups(JobFilter()).groups] == [MASK]


def test_filters_are_exact():
    dead(), dead(queue="mail"), dead(task=f"{rows.TASK}_again"), dead(died_at=ago(hours=3))
    retrying(), retrying(failed_at=ago(hours=3).isoformat())

    def counts(**conditions):
        found = error_groups(JobFilter(**conditions))
        return found.dead, found.retrying

    assert counts(task=rows.TASK) == (3, 2)
    assert counts(queue="mail") == (1, 0)
    assert counts(since=ago(hours=1)) == (3, 1)
    assert counts(until=ago(hours=1)) == (1, 1)
    assert counts(exception="ValueError", states=["delayed"]) == (0, 2)
    assert counts(exception="Error") == (0, 0)


def test_5000_dead_letters_are_grouped_completely_with_a_time_budget_of_zero():
    letter = dead()
    with connection.cursor() as cursor:
        cursor.execute(
            "INSERT INTO pgbus_dead_letters (queue, task, payload, errors, reason) "
            "SELECT queue, task, payload, errors, reason FROM pgbus_dead_letters, generate_series(1, 4999)"
        )
    found = error_groups(JobFilter(), seconds=0)
    assert found.complete
    assert [(group.task, group.count) for group in found.groups] == [(letter.task, 5000)]


@pytest.mark.usefixtures("short_scans")
@pytest.mark.parametrize(("queue", "expected"), [("", (7, 3)), ("mail", (2, 0))])
@pytest.mark.parametrize("seconds", [[0] * 7, [0, 1, 1, 1, 1, 2, 3], [3, 0, 6, 1, 5, 2, 4]])
def test_continued_scans_count_each_job_once(queue, expected, seconds):
    at = ago(minutes=1)
    for number in range(7):
        dead(died_at=at - timedelta(seconds=seconds[number]), queue="mail" if number in {0, 6} else "default")
        retrying() if number < 3 else DelayedFactory()
    found = error_groups(JobFilter(queue=queue))
    assert not found.complete
    assert found.covered_to <= at
    while not found.complete:
        found = found.merged(error_groups(JobFilter(queue=queue), cursor=found.cursor))
    assert (found.dead, found.retrying, found.scanned) == (*expected, 14)


def test_the_search_finds_the_jobs_of_a_group(admin_client):
    wanted = [dead().pk, dead().pk][::-1]
    dead(("/srv/shop/a.py", 2)), retrying()
    filter = JobFilter(error_group=error_groups(JobFilter()).groups[0].id)
    assert [job.id for job in search.find(filter).jobs] == wanted
    assert search.count(filter).number == 2
    assert not search.find(JobFilter(error_group="unknown")).jobs
    assert admin_client.get(admin_client.get(URL).context["rows"][0]["jobs_url"]).status_code == 200


@pytest.mark.parametrize(("name", "target"), [("retry", Message), ("discard", Archived)])
@pytest.mark.parametrize("make", [dead, retrying])
def test_an_action_covers_the_jobs_that_were_confirmed(admin_client, name, target, make):
    wanted = {make().pk, make().pk}
    dead(("/srv/shop/a.py", 2))
    url = button(admin_client, name)
    shown = admin_client.get(url)
    assert (dict(shown.context["hidden"])["total"], target.objects.count()) == (2, 0)
    dead(died_at=rows.now()), retrying(failed_at=rows.now().isoformat())
    assert submit(admin_client, url, shown).status_code == 302
    assert set(target.objects.values_list("pk", flat=True)) == wanted
    assert {int(entry.object_id) for entry in LogEntry.objects.all()} == wanted


def test_an_action_keeps_the_filters_of_the_page(admin_client):
    wanted = dead(queue="mail")
    dead(), dead(queue="mail", died_at=ago(hours=2))
    url = button(admin_client, "retry", queue="mail", since="1h")
    submit(admin_client, url, admin_client.get(url))
    assert Message.objects.get().pk == wanted.pk
    assert admin_client.get(url).status_code == 302


@pytest.mark.usefixtures("short_scans")
def test_a_large_group_is_continued_on_the_progress_page(admin_client):
    for _ in range(5):
        dead()
    older = admin_client.get(URL + admin_client.get(URL).context["continue_url"])
    url = older.context["rows"][0]["buttons"][0]["url"]
    shown = admin_client.get(url)
    assert dict(shown.context["hidden"])["total"] == 5, "the action covers the whole group, not this page of it"
    done = []
    while not (done and shown.context["progress"].over):
        shown = submit(admin_client, url, shown)
        done.append(shown.context["progress"].done)
    assert (done, Message.objects.count(), LogEntry.objects.count()) == ([2, 4, 5], 5, 3)


def test_permissions_apply_to_each_table(admin_client, login):
    dead(), dead(), retrying()
    of_dead = button(admin_client, "discard")
    client = login("view_delayed", "discard_job", "discard_dead_letter")
    (row,) = client.get(URL).context["rows"]
    assert (row["dead"], len(row["buttons"])) == (False, 1)
    assert client.post(of_dead, {"post": "yes"}).status_code == 403
    assert client.post(row["buttons"][0]["url"].replace("/discard/", "/retry/"), {"post": "yes"}).status_code == 403
    assert (DeadLetter.objects.count(), Delayed.objects.count()) == (2, 1)


def test_invalid_parameters_are_rejected(admin_client):
    dead()
    assert admin_client.get(URL, {"since": "soon"}).context["problem"]
    assert admin_client.get(URL, {"since": "1h", "until": "2h"}).context["problem"]
    assert admin_client.get(URL, {"cursor": "r" + "9" * 19, "offset": "-1", "task": "\x00"}).context["rows"]
    assert admin_client.get(f"{URL}retry/", {"group": "all"}).status_code == 400


def test_smaller_groups_are_on_the_next_page(admin_client, monkeypatch):
    monkeypatch.setattr(page, "GROUPS_PER_PAGE", 1)
    dead(), dead(), retrying()
    second = admin_client.get(URL + admin_client.get(URL).context["smaller_url"]).context
    assert ([row["dead"] for row in second["rows"]], second["smaller_url"]) == ([False], "")


def test_other_pages_link_to_the_groups(admin_client):
    dead()
    RunCountFactory(failed=1)

    def links(url):
        return set(map(unescape, re.findall(f'href="({URL}[^"]*)"', admin_client.get(url).text)))

    assert links("/admin/pgbus/") == {URL, f"{URL}?task={rows.TASK}", f"{URL}retry/?task={rows.TASK}&all=dead"}
    assert any(f"task={rows.TASK}" in link for link in links(reverse("admin:pgbus_runcount_changelist")))
