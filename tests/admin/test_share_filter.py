"""The job lists, the commands and MCP select exactly one share, and a typed name never confirms a masked one."""

from __future__ import annotations

import csv
import html
import re
from dataclasses import replace

import pytest
from django.urls import reverse

from django_pgbus import limits_concurrency, set_concurrency_limit, task
from django_pgbus.admin.jobs.paging import PER_PAGE
from django_pgbus.models import BlockedExecution
from django_pgbus.observability.mcp.tools.jobs import pgbus_dead_letters, pgbus_jobs
from django_pgbus.operations.reporting import scan, search
from django_pgbus.operations.reporting.filters import JobFilter
from django_pgbus.storage.jobs import constraints
from django_pgbus.tasks.masking import MASK
from django_pgbus.testing import run_enqueued
from tests.admin.job_lists import found, listed, select
from tests.support.constrained import one, parked
from tests.support.terminal import document, pgbus

pytestmark = pytest.mark.django_db(transaction=True)
TOKEN = "s3cr3t-t0ken"
LONG = "x" * 120
NAMES = ["Nordic AS", "Nordic", "nordic as", "Nordic AS ", "42", "420", 'Ö "&" \\', "a\nb", MASK, LONG, LONG + "y"]
PARKED = "blockedexecution"


@limits_concurrency(to=1, key="filtered-vendor", share_by=lambda customer, **options: customer)
@task
def call(customer, *, fails=False, **options):
    if fails:
        raise ValueError


@limits_concurrency(to=1, key="filtered-vendor", share_by=lambda token, prefix="c": f"{prefix}-{token}")
@task(sensitive=("token",))
def log_in(token, prefix="c"): ...


def enqueue(task, *args, **kwargs):
    return int(task.enqueue(*args, **kwargs).id)


@pytest.fixture
def holder():
    return enqueue(call, "holder")


def follow(client, url):
    return [int(row["id"]) for row in client.get(html.unescape(url), follow=True).context["rows"]]


def share_links(client, model, id):
    page = client.get(reverse(f"admin:pgbus_{model}_change", args=[id])).text
    return re.findall(r'href="([^"]*[?;]share=[^"]*)"', page)


def cancel_all(client, url):
    """Press "Cancel all" and confirm. Return the criteria that the confirmation has shown."""
    asked = select(client, PARKED, "discard", query=url[url.index("?") :], select_across="1").context
    client.post(url, {**dict(asked["hidden"]), "post": "yes"})
    return {str(label): value for label, value in asked["criteria"]}


def test_similar_names_stay_apart(admin_client, holder):
    ids = {name: enqueue(call, name) for name in NAMES}
    links = {int(row["id"]): row["share_url"] for row in listed(admin_client, PARKED)["rows"]}
    for name, id in ids.items():
        assert found(admin_client, PARKED, share=name) == [id]
        assert follow(admin_client, links[id]) == [id]
        assert [job["id"] for job in document("jobs", "--share", name)["jobs"]] == [id]
        assert [job.id for job in pgbus_jobs(share=name).jobs] == [id]


def test_a_number_and_its_text_are_one_share(admin_client, holder):
    ids = [enqueue(call, 7), enqueue(call, "7")]
    assert sorted(found(admin_client, PARKED, share="7")) == ids


@pytest.mark.parametrize(
    "text", ["share=Nordic AS", "Share = Nordic AS", 'share="Nordic AS" call', "call share=Nordic AS"]
)
def test_cancel_all_after_a_search_for_a_share_spares_every_other_job(admin_client, holder, text):
    others = [enqueue(call, name) for name in NAMES[1:]]
    others += [enqueue(call, "x", share="Nordic AS"), enqueue(call, "x", url="/?share=Nordic AS")]
    enqueue(call, "Nordic AS")
    url = reverse("admin:pgbus_blockedexecution_changelist", query={"q": text})
    assert cancel_all(admin_client, url)["Share"] == "Nordic AS"
    assert parked() == others

    enqueue(call, "Nordic AS")
    pgbus("cancel", "--search", text, "--yes")
    assert parked() == others


def test_an_argument_named_share_is_found_as_json(admin_client, holder):
    argument = enqueue(call, "x", share=42)
    empty = listed(admin_client, PARKED, q="share=42")
    assert (empty["rows"], '"share": 42' in empty["task_hint"]) == ([], True)
    enqueue(call, 42)
    assert found(admin_client, PARKED, q='"share": 42') == [argument]


@pytest.mark.parametrize("text", ['"refused share=42"', "old_share=42", "/?share=42", 'note="a share=42"', "share="])
def test_other_texts_name_no_share(text):
    filter = JobFilter(text=text)
    assert (filter.text, filter.share) == (text, "")


@pytest.mark.parametrize("values", [{"text": "share=a", "share": "b"}, {"text": 'share="a" share="b"'}])
def test_two_shares_are_refused(values):
    with pytest.raises(ValueError, match="one share"):
        JobFilter(**values)


def test_tabs_pages_and_the_export_keep_the_share(admin_client, holder):
    own = [enqueue(call, name) for _ in range(PER_PAGE + 1) for name in ("a ", "a")][::2]
    path = reverse("admin:pgbus_blockedexecution_changelist")
    first = listed(admin_client, PARKED, share="a ")
    assert follow(admin_client, path + first["older_url"]) == own[:1]
    assert ("share", "a ") in first["form"]["hidden"]
    assert all("share=a+" in tab["url"] for tab in first["tabs"])
    lines = admin_client.get(path + first["export_url"]).getvalue().decode("utf-8-sig").splitlines()
    assert sorted(int(row["id"]) for row in csv.DictReader(lines)) == own


def test_a_share_is_selected_in_every_state(admin_client):
    done, _ = enqueue(call, "a"), enqueue(call, "A")
    dead, other_dead = enqueue(call, "a", fails=True), enqueue(call, "A", fails=True)
    run_enqueued(include_delayed=True, raise_failures=False)
    ready, waiting = enqueue(call, "a"), enqueue(call, "a")
    enqueue(one, "a")

    (link,) = share_links(admin_client, "archived", done)
    assert follow(admin_client, link) == [waiting, ready, dead, done]
    assert [job.id for job in pgbus_dead_letters(share="a").jobs] == [dead]
    pgbus("retry", "--share", "a", "--yes")
    assert found(admin_client, "deadletter") == [other_dead]
    assert document("rerun", "--share", "a", "--dry-run")["matched"] == 1


def test_a_parked_job_links_to_its_share_and_to_that_of_the_holder(admin_client, holder):
    waiter, _ = enqueue(call, "a"), enqueue(call, "A")
    lists = [follow(admin_client, link) for link in share_links(admin_client, PARKED, waiter)]
    assert sorted(lists) == [[holder], [waiter], [waiter]]


@pytest.mark.parametrize(("prefix", "is_declared_later"), [("c", False), ("c", True), (LONG, False)])
def test_a_masked_share_is_selected_by_its_link_and_not_by_a_guess(admin_client, holder, prefix, is_declared_later):
    other, own = enqueue(log_in, "an0ther-t0ken", prefix), enqueue(log_in, TOKEN, prefix)
    name = f"{prefix}-{TOKEN}"
    if is_declared_later:
        row = BlockedExecution.objects.filter(pk=own)
        stored = constraints.read(row.get().constraints).changed(lambda limit: replace(limit, share_name=name))
        row.update(constraints=stored.text())

    for guess in ({"share": name}, {"q": f"share={name}"}, {"share": name, "q": own}):
        assert found(admin_client, PARKED, **guess) == []
    assert pgbus_jobs(share=name).jobs == []

    url = next(row["share_url"] for row in listed(admin_client, PARKED)["rows"] if int(row["id"]) == own)
    reference = listed_share(admin_client, url)
    assert TOKEN not in admin_client.get(url).text
    assert [job.id for job in pgbus_jobs(share=reference).jobs] == [own]
    for given in (name, reference):
        assert [job["id"] for job in document("jobs", "--share", given)["jobs"]] == [own]
    assert cancel_all(admin_client, url)["Share"] == f"{prefix}-{MASK}"[:100]
    assert parked() == [other]


def listed_share(client, url):
    return dict(client.get(url).context["form"]["hidden"])["share"]


def test_a_right_guess_does_not_lengthen_the_search(monkeypatch):
    monkeypatch.setattr(scan, "MAX_FETCHED_ROWS", 2)
    for _ in range(3):
        enqueue(log_in, TOKEN)
    right, wrong = (search.find(JobFilter(share=guess), steps=1) for guess in (f"c-{TOKEN}", "c-wrong"))
    assert right == wrong


def test_what_cannot_apply_a_share_refuses_it(admin_client):
    set_concurrency_limit("filtered-vendor", 0)
    waiter = enqueue(call, "a")
    for arguments, problem in (
        (["--share", ""], "must not be empty"),
        (["--share", "a", "--stream", "s/g"], "only to jobs"),
    ):
        assert problem in pgbus("cancel", *arguments, "--yes").err
    assert parked() == [waiter]
    errors_page = admin_client.get(reverse("admin:pgbus_error_changelist", query={"share": " "}))
    assert errors_page.context["problem"]
