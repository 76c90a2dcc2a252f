"""Pause and Run now say what they cost, in the admin and on the command line, and only if they cost it."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
from django.test import Client

from django_pgbus import task
from django_pgbus.models import Delayed
from django_pgbus.operations.actions import jobs as job_actions
from django_pgbus.operations.doctor.checklist import diagnose
from django_pgbus.operations.reporting import external
from django_pgbus.storage.jobs.constraints import Constraints
from tests.support import rows
from tests.support.factories import BlockedExecutionFactory, DelayedFactory, MessageFactory, SlotFactory
from tests.support.terminal import document, pgbus

pytestmark = pytest.mark.django_db


@task(max_attempts=3)
def book() -> None:
    pass


def texts_about_a_pause(client: Client) -> list[str]:
    """Pause the queue `imports`, and return what the confirmation, the command and the status say."""
    confirmation = client.get("/admin/pgbus/queuestate/imports/pause/").context["notes"]
    result = pgbus("pause", "imports").out
    status = document("status")
    return [" ".join(confirmation), result, " ".join(status["reasons"] + status["notes"])]


@pytest.mark.parametrize("factory", [MessageFactory, DelayedFactory, BlockedExecutionFactory])
def test_a_pause_says_how_to_release_the_slots_of_its_jobs(admin_client: Client, factory: Any) -> None:
    SlotFactory(message_id=factory(queue="imports").pk)
    assert [text.count("pgbus release") for text in texts_about_a_pause(admin_client)] == [1, 1, 1]


def test_the_overview_and_the_doctor_mention_the_slots_of_a_paused_queue(admin_client: Client) -> None:
    SlotFactory(message_id=MessageFactory(queue="imports").pk)
    pgbus("pause", "imports")
    actions = {alarm["code"]: alarm["action"] for alarm in admin_client.get("/admin/pgbus/").context["warnings"]}
    assert "pgbus release" in actions["paused_queue"]
    assert ["pgbus release" in finding.remedy for finding in diagnose("queues")] == [True]


def test_a_pause_does_not_mention_the_slots_of_other_queues(admin_client: Client) -> None:
    SlotFactory(message_id=MessageFactory(queue="checkout").pk)
    MessageFactory(queue="imports")
    BlockedExecutionFactory(queue="imports")
    assert not any("slot" in text for text in texts_about_a_pause(admin_client))


def test_a_pause_does_not_advise_releasing_an_ordered_slot(admin_client: Client) -> None:
    SlotFactory(message_id=MessageFactory(queue="imports").pk, ordered=True)
    for text in texts_about_a_pause(admin_client):
        assert ("ordered" in text, "pgbus release" in text) == (True, False)


def delayed(attempts: int, **options: Any) -> int:
    id = int(book.using(run_after=rows.now() + timedelta(hours=1), **options).enqueue().id)
    Delayed.objects.filter(pk=id).update(attempts=attempts)
    return id


@pytest.mark.parametrize(
    ("attempts", "options", "is_last"),
    [(1, {}, False), (2, {}, True), (2, {"max_attempts": 5}, False), (0, {"max_attempts": 1}, True)],
)
def test_run_now_warns_of_the_last_attempt(
    admin_client: Client, attempts: int, options: dict[str, int], *, is_last: bool
) -> None:
    id = delayed(attempts, **options)
    assert (
        "dead letter" in " ".join(admin_client.get(f"/admin/pgbus/delayed/{id}/run_now/").context["notes"])
    ) is is_last
    assert ("dead letter" in pgbus("run", "--task", book.module_path, "--dry-run").err) is is_last
    result = pgbus("run", id)
    assert (result.code, "dead letter" in result.out + result.err) == (0, is_last)


def test_run_now_warns_if_it_has_not_checked_every_job(monkeypatch: pytest.MonkeyPatch) -> None:
    unimportable = DelayedFactory(task="shop.removed").pk
    assert ["dead letter" in note for note in job_actions.RUN_NOW.notes([unimportable])] == [True]
    monkeypatch.setattr(job_actions.run_now, "MAX_EXAMINED_ATTEMPTS", 1)
    assert ["dead letter" in note for note in job_actions.RUN_NOW.notes([delayed(0), delayed(2)])] == [True]


def test_run_now_does_not_guess_the_attempts_of_a_celery_task(monkeypatch: pytest.MonkeyPatch) -> None:
    display = pytest.importorskip("django_pgbus.contrib.celery.display")
    monkeypatch.setattr(external, "is_sent", display.is_sent)  # The app is not installed here.
    id = delayed(2)
    Delayed.objects.filter(pk=id).update(constraints=Constraints(requires=frozenset({"celery"})).text())
    assert job_actions.RUN_NOW.notes([id]) == job_actions.RUN_NOW.notes([DelayedFactory(task="shop.removed").pk])
