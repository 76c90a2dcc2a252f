"""Nothing that a search returns, and none of the rows that it fetches, depends on whether a secret matches."""

from __future__ import annotations

import json

import pytest

from django_pgbus.operations.reporting import scan, search_text
from django_pgbus.operations.reporting.search import JobFilter, argument_previews, count, find, matching_ids
from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    MessageFactory,
    ReceiveStepFactory,
)
from tests.support.rows import GONE, GONE_HANDLER, TASK

pytestmark = [pytest.mark.django_db]

SECRET, WRONG = "hunter2-Zoë-9c41", "hunter3-Zoë-9c41"
CHARGE, RECEIPT = "tests.admin.tasks.charge", "tests.admin.handlers.receipt"
FULFIL, SHIP = "tests.admin.workflow_jobs.fulfil", "tests.operations.reporting.test_search.ship"


def stored(**document):
    return json.dumps(document, ensure_ascii=False)


@pytest.fixture
def jobs(monkeypatch):
    """Jobs that hold the secret in every place that can store one, unmasked, as an earlier release may have left it."""
    for name in ("FIRST_STEP_ROWS", "MAX_STEP_ROWS", "MIN_STEP_ROWS"):
        monkeypatch.setattr(scan, name, 6)
    monkeypatch.setattr(scan, "MAX_FETCHED_ROWS", 3)
    leaky = {
        "errors": [rows.error(traceback=f"ValueError: refused {SECRET!r} at the till")],
        "constraints": rows.constraints(unique=f"card:{SECRET}", limit=f"shop:{SECRET[:9]}"),
    }
    event = stored(payload={"order": "visible", "deep": [{"token": SECRET}]}, headers={"token": SECRET})
    call = stored(args=["visible", SECRET], kwargs={})
    made = []
    for make in (MessageFactory, DeadLetterFactory):
        made += [
            make(task=CHARGE, payload=call, **leaky),
            make(task=CHARGE, payload=stored(args=["visible"], kwargs={"token": {SECRET: [SECRET]}}), **leaky),
            make(task=CHARGE, payload=stored(malformed=SECRET), **leaky),
            make(task=GONE, payload=call, **leaky),
            make(**{**rows.event(), "task": RECEIPT, "payload": event, **leaky}),
            make(**{**rows.event(), "task": GONE_HANDLER, "payload": event, **leaky}),
            make(task=GONE_HANDLER, topic="log/group", payload=stored(position=1, at=1, payload=SECRET), **leaky),
            make(task=TASK, payload=stored(args=["visible"], kwargs={}, context={"a": SECRET}, trace={"b": SECRET})),
        ]
    made.append(BlockedExecutionFactory(task=CHARGE, payload=call, **{**leaky, "key": f"shop:{SECRET[:9]}"}))
    made.append(ArchivedFactory(task=CHARGE, payload=call, result=json.dumps(SECRET)))
    # The message keys quote an argument, and the value of a sensitive step.
    for args in (["visible", SECRET], ["visible"]):
        made.append(DelayedFactory(task=FULFIL, payload=stored(args=args, kwargs={})))
        ReceiveStepFactory(job_id=made[-1].pk, key=f"paid:{SECRET}")
    ReceiveStepFactory(job_id=made[-1].pk, key="", name="login", kind="step", state="done", value=json.dumps(SECRET))
    # The task declares nothing sensitive, but its parent has passed it a secret.
    call = stored(args=[SECRET], kwargs={})
    made.append(MessageFactory(task=SHIP, payload=f'{{"options":{{"sensitive":["*"]}},{call[1:]}'))
    return made


def observed(searched, monkeypatch):
    """Return all that a caller can see of a search, one step per call, and the rows that the search had to mask."""
    filter, pages, cursor, fetched = JobFilter(text=searched), [], "", []
    matches = search_text.Matcher.matches
    with monkeypatch.context() as patch:
        patch.setattr(search_text.Matcher, "matches", lambda self, job: fetched.append(job.id) or matches(self, job))
        while not pages or cursor:
            pages.append(find(filter, cursor=cursor, seconds=0))
            cursor = pages[-1].cursor
        return pages, count(filter, seconds=0), count(filter, seconds=60), list(matching_ids(filter)), fetched


@pytest.mark.parametrize(
    "form", [str, str.upper, lambda value: value[:7], "card:{}".format, "token={}".format, "paid: {}".format]
)
@pytest.mark.usefixtures("jobs")
def test_a_right_guess_looks_like_a_wrong_one(form, monkeypatch):
    right, wrong = observed(form(SECRET), monkeypatch), observed(form(WRONG), monkeypatch)
    assert right == wrong
    assert not any(page.jobs for page in right[0])


def test_what_is_not_sensitive_in_the_same_jobs_is_found(jobs):
    def found(searched):
        return {one.id for one in find(JobFilter(text=searched), seconds=60).jobs}

    readable = {one.pk for one in jobs if one.task not in (GONE, GONE_HANDLER) and "malformed" not in one.payload}
    assert found("visible") == readable - {jobs[-1].pk}
    assert found("paid:********") == {one.pk for one in jobs if one.task == FULFIL}
    assert found("at the till") == found("card:") == {one.pk for one in jobs if one.pk in readable and one.constraints}
    assert found("renamed_last_week") == {one.pk for one in jobs if one.task in (GONE, GONE_HANDLER)}
    assert found("BrokenRow") == {one.pk for one in jobs if one.errors}


def test_previews_and_reprs_hold_no_secret(jobs):
    assert "hunter" not in str(argument_previews(jobs))
    assert "hunter" not in repr(JobFilter(text=SECRET))
