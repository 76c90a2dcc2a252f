"""The confirmation of "Run again" says what is true of the way in which the job has ended."""

from __future__ import annotations

import pytest
from django.urls import reverse

from django_pgbus import Debounce, ensures_uniqueness, task, workflows
from django_pgbus.models import Archived, Message
from django_pgbus.testing import run_enqueued
from tests.support import rows
from tests.support.terminal import pgbus

pytestmark = pytest.mark.django_db
REPEATS = "its effects will happen again"


@task(debounce=Debounce(wait=60, key=lambda id, version: f"product-{id}"))
def reindex(id, version):
    pass


@ensures_uniqueness(key=lambda id, version: f"page-{id}", strategy="while_executing", on_conflict="keep_last")
@task
def render(id, version):
    pass


@task
def naps():
    workflows.step("first", lambda: None)
    workflows.sleep("nap", 3600)


def warning(client, id):
    return str(client.get(reverse("admin:pgbus_archived_rerun", args=[id])).context["warning"])


def five_calls(declared):
    ids = [int(declared.enqueue(5, version).id) for version in range(1, 6)]
    run_enqueued(include_delayed=True)
    return ids


@pytest.mark.parametrize("declared", [reindex, render], ids=["debounce", "keep_last"])
def test_a_replaced_call_names_the_job_that_superseded_it(declared, admin_client):
    first, *_, last = five_calls(declared)
    assert f"superseded by job {last}," in warning(admin_client, first)
    assert REPEATS not in warning(admin_client, first)
    assert REPEATS in warning(admin_client, last)


def test_a_selection_leaves_out_a_replaced_call_that_has_errors():
    *replaced, last = five_calls(reindex)
    Archived.objects.filter(pk__in=replaced).update(attempts=1, errors=[rows.error()])
    pgbus("rerun", *replaced, last, "--yes")
    assert ["[5,5]" in job.payload.replace(" ", "") for job in Message.objects.all()] == [True]


def test_a_job_that_was_cancelled_before_its_start_never_ran(admin_client):
    id = naps.enqueue().id
    pgbus("cancel", id, "--yes")
    assert "never ran" in warning(admin_client, id)
    assert REPEATS not in warning(admin_client, id)


def test_a_workflow_that_was_cancelled_in_its_sleep_repeats_its_steps(admin_client):
    id = naps.enqueue().id
    run_enqueued()
    pgbus("cancel", id, "--yes")
    assert "never ran" not in warning(admin_client, id)
    assert "workflow repeats" in warning(admin_client, id)
