"""`pgbus_why` explains a job in every state: why it waits, what blocks it, and which admin actions help."""

from __future__ import annotations

import re
from datetime import timedelta
from typing import Any

import pytest
from django.apps import apps

from django_pgbus.models import DeadLetter, Message, UniquenessKey
from django_pgbus.observability.mcp.tools import why as mcp_actions
from django_pgbus.tasks import lifecycle
from tests.admin import rows
from tests.observability.mcp.asking import ask
from tests.queueing import COMMITTED
from tests.sessions import sessions

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("mcp_on_test_connection")]


def why(job: Any) -> Any:
    told = ask("pgbus_why", id=job.pk)
    return {**told, "answer": " ".join(told["answer"]), "may_press": [one["action"] for one in told["may_press"]]}


# --- in line -------------------------------------------------------------------------------------------


def test_explains_a_ready_job_that_is_next() -> None:
    rows.a_worker()
    told = why(rows.a_message())
    assert "The job is waiting for the next free worker." in told["answer"]
    assert "The job is next in its queue." in told["answer"]
    assert (told["waits"], told["ahead"], told["next_attempt"], told["max_attempts"]) == (
        True,
        {"number": 0, "more": False},
        1,
        5,
    )
    assert told["may_press"] == ["Discard"]


def test_explains_a_ready_job_behind_others() -> None:
    rows.a_worker()
    for _ in range(3):
        rows.a_message()
    assert "Its queue has 3 jobs ahead of it." in why(rows.a_message())["answer"]
    rows.a_message(priority=9, queue="other")
    assert "Its queue has 1 job ahead of it." in why(rows.a_message(queue="other"))["answer"]


def test_explains_a_paused_queue() -> None:
    rows.a_worker()
    lifecycle.pause_queue("default", by="anna")
    told = why(rows.a_message())
    assert told["standing"] == "queue paused"
    assert "Queue default is paused. Workers will not take its jobs until the pause ends." in told["answer"]
    assert "was paused by anna at" in told["answer"]
    assert told["may_press"] == ["Resume", "Discard"]


def test_explains_a_queue_without_a_worker() -> None:
    assert "No worker is running." in why(rows.a_message())["answer"]
    rows.a_worker(queues="mail: 4")
    told = why(rows.a_message())
    assert "No running worker serves queue default." in told["answer"]
    assert "Start a worker: manage.py runworker --queues default" in told["answer"]


def test_explains_a_queued_suspect_and_a_queued_retry() -> None:
    rows.a_worker()
    told = why(rows.a_message(suspect=True, attempts=2))
    assert "exited or stopped responding. The job will be rerun in isolation" in told["answer"]
    assert "The next run is attempt 3 of 5." in told["answer"]


def test_explains_a_running_job() -> None:
    worker = rows.a_worker()
    told = why(rows.a_running(worker.id))
    assert "The job is running on worker shop-1." in told["answer"]
    assert "Its lease expires, unless it is renewed, at" in told["answer"]
    assert "This is attempt 1 of 5." in told["answer"]
    assert (told["waits"], told["worker"], told["may_press"]) == (
        False,
        "shop-1",
        ["Hand back", "Discard"],
    )
    assert why(rows.a_running(worker.id, discard_requested=True))["may_press"] == ["Discard"]


def test_explains_an_unresponsive_worker() -> None:
    rows.a_worker()
    told = why(rows.a_running(leased_until=rows.now() - timedelta(minutes=2)))
    assert told["standing"] == "worker unresponsive"
    assert "stopped responding. The job will be requeued and run again." in told["answer"]
    assert "Its lease expired" in told["answer"]


def test_explains_an_unresponsive_worker_without_a_replacement() -> None:
    told = why(rows.a_running(leased_until=rows.now() - timedelta(minutes=2)))
    assert "no other worker serves queue default. The job will run again as soon as one does." in told["answer"]
    assert "Start a worker: manage.py runworker" in told["answer"]


def test_a_job_marked_for_discard_does_not_rerun_after_its_worker_is_unresponsive() -> None:
    rows.a_worker()
    told = why(rows.a_running(leased_until=rows.now() - timedelta(minutes=2), discard_requested=True))
    assert "The job will be discarded and will not run again." in told["answer"]


# --- later ---------------------------------------------------------------------------------------------


def test_explains_a_job_that_is_not_due() -> None:
    rows.a_worker()
    told = why(rows.a_delayed())
    assert "The job is scheduled for a later time." in told["answer"]
    assert re.search(r"The job is due in (2 h 0|1 h 59) min, at \d{4}-", told["answer"])
    assert told["due_in_seconds"] == pytest.approx(7200, abs=60)
    assert told["may_press"] == ["Run now", "Discard"]


def test_explains_a_retry() -> None:
    rows.a_worker()
    told = why(rows.a_delayed(reason="retry", attempts=2, due_at=rows.now() + timedelta(seconds=50)))
    assert "The last attempt failed. The job will be retried when it is due." in told["answer"]
    assert "The next run is attempt 3 of 5." in told["answer"]
    assert told["next_attempt"] == 3


def test_explains_snoozed_and_overdue_jobs() -> None:
    past = rows.now() - timedelta(minutes=3)
    assert "no worker is running to move it to its queue" in why(rows.a_delayed(due_at=past))["answer"]
    rows.a_worker()
    assert "The job became due 3 min" in why(rows.a_delayed(due_at=past))["answer"]
    assert "The job asked to run later" in why(rows.a_delayed(reason="snoozed"))["answer"]


# --- parked --------------------------------------------------------------------------------------------


def test_explains_a_job_parked_behind_the_holders_of_a_limit() -> None:
    rows.a_worker()
    rows.a_limit("printer", capacity=2)
    running, ready = rows.a_running(), rows.a_message()
    rows.a_beating_slot(running.pk, "printer")
    rows.a_slot(ready.pk, "printer", ordinal=2)
    rows.a_parked("printer", due_at=rows.now() + timedelta(hours=1))  # waits for its time first
    rows.a_parked("printer", waits_for="key", semaphore=None)  # and this one for another thing of that name
    first, second = rows.a_parked("printer"), rows.a_parked("printer")
    urgent = rows.a_parked("printer", priority=5)
    told = why(second)
    assert (
        f"The key printer has 2 of 2 slots in use: job {running.pk} (beating), job {ready.pk} (waiting)."
        in told["answer"]
    )
    assert "This key has 2 parked jobs ahead of it." in told["answer"]
    assert told["ahead"]["number"] == 2
    assert why(first)["ahead"]["number"] == 1
    assert why(urgent)["ahead"]["number"] == 0
    assert told["waits_for_limit"]["limit"] == 2
    assert told["may_press"] == ["Release", "Discard parked", "Discard"]
    assert why(ready)["holds"] == ["a slot of the key printer"]


@pytest.mark.usefixtures("long_up")
def test_explains_a_job_parked_behind_an_unresponsive_holder() -> None:
    rows.a_worker()
    rows.a_limit("printer")
    holder = rows.a_running(leased_until=rows.now() - timedelta(minutes=20))
    rows.a_slot(holder.pk, "printer", leased_until=rows.now() - timedelta(minutes=5))
    told = why(rows.a_parked("printer"))
    assert re.search(r"No heartbeat since .* UTC from 1 slot holder\.", told["answer"])
    assert told["waits_for_limit"]["silent"] == 1


@COMMITTED
def test_explains_a_job_parked_behind_a_locked_semaphore() -> None:
    rows.a_limit("printer")
    job = rows.a_parked("printer")
    with sessions(1) as other:
        other.open()
        other.sql("SELECT key FROM pgbus_semaphores WHERE key = 'printer' FOR UPDATE")
        assert f"until the transaction of database session {other.pid}" in why(job)["answer"]
        other.roll_back()


def test_explains_a_job_parked_beside_a_free_slot() -> None:
    rows.a_limit("printer")
    assert "All slots of the key printer are free" in why(rows.a_parked("printer"))["answer"]


def test_explains_a_job_parked_behind_a_uniqueness_key() -> None:
    rows.a_worker()
    holder = rows.a_running(constraints=rows.constraints(unique="order-17"))
    rows.a_lock(holder.pk)
    job = rows.a_parked("order-17", waits_for="key", semaphore=None, constraints=rows.constraints(unique="order-17"))
    told = why(job)
    assert f"The uniqueness key order-17 is held by job {holder.pk} (running) for" in told["answer"]
    assert told["waits_for_key"]["holder"] == holder.pk
    assert told["may_press"] == ["Discard the lock", "Discard"]
    assert why(holder)["holds"] == ["the uniqueness key order-17"]
    UniquenessKey.objects.all().delete()
    told = why(job)
    assert "The uniqueness key order-17 is free now" in told["answer"]
    assert told["waits_for_key"] is None
    assert told["may_press"] == ["Discard"]


def test_explains_a_job_parked_behind_a_batch() -> None:
    batch = rows.a_batch(1)
    rows.a_lock(batch.pk, "nightly", strategy="until_finished")
    job = rows.a_parked("nightly", waits_for="key", semaphore=None)
    assert f"is held by batch {batch.pk} (a batch that is not finished)" in why(job)["answer"]


def test_explains_a_job_parked_until_it_is_due() -> None:
    rows.a_worker()
    told = why(rows.a_parked(due_at=rows.now() + timedelta(hours=1)))
    assert "The job is parked until it is due" in told["answer"]
    assert told["ahead"] is None
    assert told["may_press"] == ["Run now", "Discard"]


def test_explains_a_parked_job_in_a_paused_queue() -> None:
    lifecycle.pause_queue("default")
    told = why(rows.a_parked())
    assert "The job stays parked until the queue is resumed" in told["answer"]
    assert told["may_press"][0] == "Resume"


# --- code, and the end ---------------------------------------------------------------------------------


@pytest.mark.parametrize("make", [rows.a_message, rows.a_delayed, rows.a_parked])
def test_explains_a_missing_task(make: Any) -> None:
    told = why(make(task=rows.GONE))
    assert f"This process cannot import the task {rows.GONE}." in told["answer"]
    assert told["max_attempts"] is None


def test_explains_a_missing_event_handler() -> None:
    told = why(rows.a_message(**rows.event(task=rows.GONE_HANDLER)))
    assert f"cannot import the event handler {rows.GONE_HANDLER}" in told["answer"]
    assert why(rows.a_message(**rows.event()))["max_attempts"] == 4


def test_explains_a_dead_letter() -> None:
    told = why(rows.a_dead_letter())
    assert "The job failed its last attempt. It runs again only if an operator redrives it." in told["answer"]
    assert "after 5 attempts." in told["answer"]
    assert "Its last error was shop.rows.BrokenRow." in told["answer"]
    assert (told["waits"], told["may_press"]) == (False, ["Redrive", "Discard"])


def test_explains_a_dead_letter_whose_key_is_held() -> None:
    holder = rows.a_message()
    rows.a_lock(holder.pk)
    told = why(rows.a_dead_letter(constraints=rows.constraints(unique="order-17")))
    assert (
        f"Its uniqueness key order-17 is held by job {holder.pk} (in line). The job cannot be redriven"
        in told["answer"]
    )


@pytest.mark.parametrize(
    ("fields", "text"),
    [
        ({}, "The job succeeded."),
        (
            {"outcome": "discarded", "note": "Another job held its key."},
            "will not run again. Another job held its key.",
        ),
        ({"outcome": "skipped", "note": "completed"}, "its handler had already handled this event"),
    ],
)
def test_explains_a_finished_job(fields: dict[str, Any], text: str) -> None:
    told = why(rows.an_archived(**fields))
    assert text in told["answer"]
    assert "The job ended" in told["answer"]
    assert (told["waits"], told["may_press"], told["next_attempt"]) == (False, [], None)


@pytest.mark.parametrize("broken", ["[]", '{"unique": 7}', '{"limit": {}}', '"x"', "7"])
@pytest.mark.parametrize("make", [rows.a_message, rows.a_delayed, rows.a_parked, rows.an_archived, rows.a_dead_letter])
def test_explains_malformed_constraints(make: Any, broken: str) -> None:
    assert why(make(constraints=broken))["answer"]


def test_an_explanation_reads_a_bounded_number_of_rows() -> None:
    rows.a_limit("printer", capacity=500)
    Message.objects.bulk_create([Message(queue="default", task=rows.TASK, payload="{}") for _ in range(100)])
    for nth, id in enumerate(Message.objects.values_list("id", flat=True), 1):
        rows.a_slot(id, "printer", ordinal=nth)
    told = why(rows.a_parked("printer"))
    assert len(told["waits_for_limit"]["holders"]) == 20
    assert "and 80 more" in told["answer"]
    assert not DeadLetter.objects.exists()


def test_every_suggested_action_is_an_existing_permission() -> None:
    known = {
        f"pgbus.{codename}"
        for model in apps.get_app_config("pgbus").get_models()
        for codename, _ in model._meta.permissions
    }
    named = {one.permission for one in vars(mcp_actions).values() if isinstance(one, mcp_actions.SuggestedAction)}
    assert named <= known
