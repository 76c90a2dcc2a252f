"""The timeline of a job: where its bars are, and how it bounds many steps and children."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from django_pgbus.admin.timeline.steps import MAX_CHILDREN
from django_pgbus.operations.reporting.job import PAGE_SIZE, STEP_GROUPS
from django_pgbus.workflows.models import StoredStep
from tests.admin.histories import a_clock, a_fulfilled_order, a_long_workflow
from tests.admin.workflow_jobs import CARD, fulfil
from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    BatchFactory,
    DeadLetterFactory,
    DelayedFactory,
    MessageFactory,
    StoredStepFactory,
)
from tests.support.markup import ESCAPED, EVIL, harmless, listed_ids
from tests.support.queueing import claim_one, requeue

pytestmark = pytest.mark.django_db


def url(job):
    return reverse(f"admin:pgbus_{job._meta.model_name}_change", args=[job.pk])


def timeline(client, job, **query):
    return client.get(url(job), query).context["pgbus_timeline"]


def bars(shown):
    """Return the start and the width of each bar in percent, and whether it is a wait. Instants are left out."""
    found = [(float(bar["x"]), float(bar["width"]), bar["waits"]) for row in shown["rows"] for bar in row["bars"]]
    return [bar for bar in found if bar[1] >= 1]


@pytest.mark.parametrize("use_tz", [True, False])
def test_waits_attempts_steps_and_children_share_one_axis(admin_client, settings, use_tz):
    job = a_fulfilled_order()
    settings.USE_TZ, settings.LANGUAGE_CODE = use_tz, "de"
    assert bars(timeline(admin_client, job)) == [
        (0, 5, True),  # in the queue
        (5, 15, True),  # the sleep
        (20, 15, True),  # the gather
        *[(20, 1, True), (21, 5, False), (20, 5, True), (25, 10, False)],  # its children
        *[(35, 10, False), (45, 10, True)],  # the failed attempt and its backoff
        *[(55, 5, False), (60, 34, True)],
        *[(94, 6, False)] * 2,  # the last run and its step
    ]


def test_a_distant_due_time_does_not_shrink_the_past(admin_client):
    job = DelayedFactory(enqueued_at=a_clock()(0), due_at=rows.now() + timedelta(days=30))
    shown = timeline(admin_client, job)
    assert (bars(shown), shown["rows"][-1]["ahead"]) == ([(0, 100, True)], True)


def test_a_last_failure_is_drawn_once_and_forgotten_attempts_are_no_wait(admin_client):
    at = a_clock()
    error = rows.error(attempt=12, started_at=at(80).isoformat(), failed_at=at(100).isoformat())
    job = DeadLetterFactory(enqueued_at=at(0), started_at=at(80), died_at=at(100), errors=[error])
    assert bars(timeline(admin_client, job)) == [(80, 20, False)]


@pytest.mark.parametrize(("delivery", "waits"), [(2, [(0, 20, True), (30, 50, True)]), (3, []), (4, [])])
def test_an_interrupted_run_is_no_wait(admin_client, delivery, waits):
    at = a_clock()
    error = rows.error(attempt=1, started_at=at(20).isoformat(), failed_at=at(30).isoformat())
    job = ArchivedFactory(enqueued_at=at(0), started_at=at(80), finished_at=at(100), errors=[error], delivery=delivery)
    assert sorted(bars(timeline(admin_client, job))) == sorted([*waits, (20, 10, False), (80, 20, False)])


def test_the_run_of_a_requeued_job_is_no_wait(admin_client):
    job = MessageFactory(enqueued_at=a_clock()(0))
    requeue(claim_one())
    job.refresh_from_db()
    waits = [row for row in timeline(admin_client, job)["rows"] if any(bar["waits"] for bar in row["bars"])]
    assert [row["start"] for row in waits] == [job.ready_at]


@pytest.mark.parametrize(("total", "step"), [(1000, ""), (1000, 412), (3000, 420)])
def test_many_steps_are_all_drawn_in_few_rows(admin_client, total, step):
    shown = timeline(admin_client, a_long_workflow(total), step=step)
    steps = [row for row in shown["rows"] if row["anchor"] or row["url"]]
    assert len(steps) <= PAGE_SIZE + STEP_GROUPS + 1
    assert [row["start"] for row in steps[1:]] == [row["end"] for row in steps[:-1]]
    assert steps[-1]["end"] - steps[0]["start"] == timedelta(seconds=2 * total - 2)
    assert "page-412" in shown["notes"][0]


@pytest.mark.parametrize("task", [fulfil.module_path, "gone.fulfil"])
def test_a_group_shows_a_failure_and_masks_and_escapes_its_longest_step(admin_client, task):
    job = a_long_workflow(60, slow=3, task=task, payload=rows.payload(1, CARD))
    StoredStep.objects.filter(number=3).update(name=f"{EVIL} {CARD}", state="failed")
    text = harmless(admin_client, url(job))
    assert (CARD in text, ESCAPED in text) == (False, task == fulfil.module_path)
    assert [row["kind"] for row in timeline(admin_client, job)["rows"] if row["url"]] == ["lost"]


def test_more_gathers_and_children_take_no_more_queries(admin_client):
    job, at, counts = ArchivedFactory(), a_clock(), []
    timeline(admin_client, job)  # fills Django's caches
    for number in (1, 2):
        batch = BatchFactory(total=13, succeeded=12, failed=1)
        for _ in range(12):
            ArchivedFactory(batch_id=batch.pk)
        dead = DeadLetterFactory(batch_id=batch.pk)
        StoredStepFactory.build(
            job_id=job.pk,
            number=number,
            name=str(number),
            started_at=at(0),
            finished_at=at(1),
            kind="gather",
            batch_id=batch.pk,
        ).save()
        with CaptureQueriesContext(connection) as queries:
            children = [row["url"] for row in timeline(admin_client, job)["rows"] if row["depth"] and row["anchor"]]
        counts.append(len(queries))
        assert (len(children), url(dead) in children) == (MAX_CHILDREN + number, True)
    assert counts[0] == counts[1] <= 25
    more = [row for row in timeline(admin_client, job)["rows"] if row["depth"]][-1]
    assert len(listed_ids(admin_client, more["url"])) == 13
