"""Run a finished Celery job again."""

from __future__ import annotations

from uuid import UUID

import pytest
from celery import group

from django_pgbus.contrib.celery import payloads
from django_pgbus.models import Archived, DeadLetter, Message
from django_pgbus.storage.formats.document import rerun_in
from django_pgbus.storage.jobs import operations
from django_pgbus.testing import run_enqueued
from tests.contrib.celery import tasks
from tests.contrib.celery.send_tasks import log_in
from tests.support.terminal import document, pgbus

pytestmark = pytest.mark.django_db


def test_the_new_job_has_its_own_celery_id_and_result():
    first = tasks.echo.apply_async([UUID(int=1), "é"], {"to": "ada"}, countdown=60, expires=600)
    run_enqueued(include_delayed=True)
    new = document("rerun", first.id)["id"]
    id = document("show", new)["external_id"]
    assert (id != first.id, document("show", id)["id"]) == (True, new)
    run_enqueued()
    assert tasks.echo.AsyncResult(id).get(timeout=5) == first.get(timeout=5)


def test_the_new_job_has_all_its_retries_and_keeps_its_arguments_hidden():
    first = log_in.apply_async(["ada"], {"password": "swordfish"}, kwargsrepr="{...}")
    run_enqueued(include_delayed=True, raise_failures=False)
    operations.discard_dead([DeadLetter.objects.get().id])
    new = Message.objects.get(id=document("rerun", first.id)["id"])
    assert payloads.envelope(new.payload)["headers"]["retries"] == 0
    assert "swordfish" not in pgbus("show", new.id).out


@pytest.mark.parametrize("kind", ["chain", "group"])
def test_a_member_of_a_canvas_is_refused(kind):
    one, other = tasks.echo.s(1), tasks.echo.s(2)
    (one | other if kind == "chain" else group(one, other)).delay()
    run_enqueued()
    assert pgbus("rerun", Archived.objects.earliest("id").id).code == 1
    assert not Message.objects.exists()


def test_a_selection_gives_each_job_its_own_celery_id_and_a_mark_that_outlasts_its_retries():
    sent = [log_in.apply_async(["ada"], {"password": "swordfish"}), tasks.echo.delay(1)]
    run_enqueued(include_delayed=True, raise_failures=False)
    operations.discard_dead([DeadLetter.objects.get().id])
    assert document("rerun", *(result.id for result in sent), "--yes")["enqueued"] == 2
    ids = {payloads.task_id(job.payload) for job in Message.objects.all()}
    assert len(ids - {result.id for result in sent}) == 2
    run_enqueued(include_delayed=True, raise_failures=False)
    assert rerun_in(DeadLetter.objects.get().payload).original == Archived.objects.earliest("id").id
