"""`pgbus_why` explains a job in every state: why it waits, what blocks it, and which admin actions help."""

from __future__ import annotations

import re
from datetime import timedelta
from typing import Any

import pytest
from django.apps import apps

from django_pgbus.models import DeadLetter, Message, UniquenessKey
from django_pgbus.observability.mcp.tools import admin_actions as mcp_actions
from django_pgbus.operations.reporting import job_status
from django_pgbus.tasks import lifecycle
from tests.observability.mcp.asking import ask
from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    BatchFactory,
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    LeasedSlotFactory,
    MessageFactory,
    RunningMessageFactory,
    SemaphoreFactory,
    SlotFactory,
    UniquenessKeyFactory,
    WorkerFactory,
)
from tests.support.queueing import COMMITTED
from tests.support.sessions import sessions

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("mcp_on_test_connection")]


def why(job: Any) -> Any:
    told = ask("pgbus_why", id=job.pk)
    return {**told, "answer": " ".join(told["answer"]), "may_press": [one["action"] for one in told["may_press"]]}


# --- in line -------------------------------------------------------------------------------------------


def test_explains_a_ready_job_that_is_next() -> None:
    WorkerFactory()
    told = why(MessageFactory())
    assert told["answer"].startswith(str(job_status.WAITING_FOR_WORKER))
    assert (told["waits"], told["ahead"], told["next_attempt"], told["max_attempts"]) == (
        True,
        {"number": 0, "more": False},
        1,
        5,
    )
    assert told["may_press"] == ["Cancel"]


def test_explains_a_ready_job_behind_others() -> None:
    WorkerFactory()
    for _ in range(3):
        MessageFactory()
    assert why(MessageFactory())["ahead"]["number"] == 3
    MessageFactory(priority=9, queue="other")
    assert why(MessageFactory(queue="other"))["ahead"]["number"] == 1


def test_explains_a_paused_queue() -> None:
    WorkerFactory()
    lifecycle.pause_queue("default", by="anna")
    told = why(MessageFactory())
    assert told["standing"] == "queue paused"
    assert told["answer"].startswith(job_status.PAUSED % {"queue": "default"})
    assert "was paused by anna at" in told["answer"]
    assert told["may_press"] == ["Resume", "Cancel"]


def test_explains_a_queue_without_a_worker() -> None:
    assert "No worker is running." in why(MessageFactory())["answer"]
    WorkerFactory(queues="mail: 4")
    told = why(MessageFactory())
    assert told["answer"].startswith(job_status.NOT_SERVED % {"queue": "default"})
    assert "manage.py runworker --queues default" in told["answer"]


def test_explains_a_queued_suspect_and_a_queued_retry() -> None:
    WorkerFactory()
    told = why(MessageFactory(suspect=True, attempts=2))
    assert told["answer"].startswith(str(job_status.RERUN_IN_ISOLATION))
    assert (told["next_attempt"], told["max_attempts"]) == (3, 5)


def test_explains_a_running_job() -> None:
    worker = WorkerFactory()
    told = why(RunningMessageFactory(worker=worker.id))
    assert told["standing"] == "running"
    assert "lease expires" in told["answer"]
    assert (told["next_attempt"], told["max_attempts"]) == (1, 5)
    assert (told["waits"], told["worker"], told["may_press"]) == (
        False,
        "shop-1",
        ["Requeue", "Cancel"],
    )
    assert why(RunningMessageFactory(worker=worker.id, discard_requested=True))["may_press"] == ["Cancel"]


def test_explains_an_unresponsive_worker() -> None:
    WorkerFactory()
    job = RunningMessageFactory(leased_until=rows.now() - timedelta(minutes=2))
    told = why(job)
    assert told["standing"] == "worker unresponsive"
    assert told["answer"].startswith(job_status.LEASE_EXPIRED % {"worker": job.worker})
    assert "Its lease expired" in told["answer"]


def test_explains_an_unresponsive_worker_without_a_replacement() -> None:
    job = RunningMessageFactory(leased_until=rows.now() - timedelta(minutes=2))
    told = why(job)
    assert told["answer"].startswith(job_status.LEASE_EXPIRED_UNSERVED % {"worker": job.worker, "queue": "default"})
    assert "Start a worker: manage.py runworker" in told["answer"]


def test_a_job_marked_for_discard_does_not_rerun_after_its_worker_is_unresponsive() -> None:
    WorkerFactory()
    job = RunningMessageFactory(leased_until=rows.now() - timedelta(minutes=2), discard_requested=True)
    told = why(job)
    assert told["answer"].startswith(job_status.LEASE_EXPIRED_DISCARDED % {"worker": job.worker})


# --- later ---------------------------------------------------------------------------------------------


def test_explains_a_job_that_is_not_due() -> None:
    WorkerFactory()
    told = why(DelayedFactory())
    assert told["standing"] == "scheduled"
    assert re.search("2 h 0|1 h 59", told["answer"])
    assert told["due_in_seconds"] == pytest.approx(7200, abs=60)
    assert told["may_press"] == ["Run now", "Cancel"]


def test_explains_a_retry() -> None:
    WorkerFactory()
    told = why(DelayedFactory(reason="retry", attempts=2, due_at=rows.now() + timedelta(seconds=50)))
    assert told["standing"] == "retrying"
    assert (told["next_attempt"], told["max_attempts"]) == (3, 5)


def test_explains_snoozed_and_overdue_jobs() -> None:
    past = rows.now() - timedelta(minutes=3)
    assert why(DelayedFactory(due_at=past))["standing"] == "overdue"
    WorkerFactory()
    assert why(DelayedFactory(due_at=past))["standing"] == "due"
    assert "3 min" in why(DelayedFactory(due_at=past))["answer"]
    assert why(DelayedFactory(reason="snoozed"))["standing"] == "snoozed"


# --- parked --------------------------------------------------------------------------------------------


def test_explains_a_job_parked_behind_the_holders_of_a_limit() -> None:
    WorkerFactory()
    SemaphoreFactory(key="printer", capacity=2)
    running, ready = RunningMessageFactory(), MessageFactory()
    LeasedSlotFactory(message_id=running.pk, key="printer")
    SlotFactory(message_id=ready.pk, key="printer", ordinal=2)
    BlockedExecutionFactory(key="printer", due_at=rows.now() + timedelta(hours=1))  # waits for its time first
    BlockedExecutionFactory(
        key="printer", waits_for="key", semaphore=None
    )  # and this one for another thing of that name
    first, second = BlockedExecutionFactory(key="printer"), BlockedExecutionFactory(key="printer")
    urgent = BlockedExecutionFactory(key="printer", priority=5)
    told = why(second)
    assert [(one["job"], one["lease"]) for one in told["waits_for_limit"]["holders"]] == [
        (running.pk, "beating"),
        (ready.pk, "waiting"),
    ]
    assert f"job {running.pk} (beating)" in told["answer"]
    assert told["ahead"]["number"] == 2
    assert why(first)["ahead"]["number"] == 1
    assert why(urgent)["ahead"]["number"] == 0
    assert told["waits_for_limit"]["limit"] == 2
    assert told["may_press"] == ["Release", "Discard parked jobs", "Cancel"]
    assert [held.split()[-1] for held in why(ready)["holds"]] == ["printer"]


@pytest.mark.usefixtures("long_up")
def test_explains_a_job_parked_behind_an_unresponsive_holder() -> None:
    WorkerFactory()
    SemaphoreFactory(key="printer")
    holder = RunningMessageFactory(leased_until=rows.now() - timedelta(minutes=20))
    SlotFactory(message_id=holder.pk, key="printer", leased_until=rows.now() - timedelta(minutes=5))
    told = why(BlockedExecutionFactory(key="printer"))
    assert "1 slot holder" in told["answer"]
    assert told["waits_for_limit"]["silent"] == 1


@COMMITTED
def test_explains_a_job_parked_behind_a_locked_semaphore() -> None:
    SemaphoreFactory(key="printer")
    job = BlockedExecutionFactory(key="printer")
    with sessions(1) as other:
        other.open()
        other.sql("SELECT key FROM pgbus_semaphores WHERE key = 'printer' FOR UPDATE")
        assert f"session {other.pid}" in why(job)["answer"]
        other.roll_back()


def test_explains_a_job_parked_beside_a_free_slot() -> None:
    SemaphoreFactory(key="printer")
    assert why(BlockedExecutionFactory(key="printer"))["waits_for_limit"]["value"]["number"] == 0


def test_explains_a_job_parked_behind_a_uniqueness_key() -> None:
    WorkerFactory()
    holder = RunningMessageFactory(constraints=rows.constraints(unique="order-17"))
    UniquenessKeyFactory(message_id=holder.pk, key="order-17")
    job = BlockedExecutionFactory(
        key="order-17", waits_for="key", semaphore=None, constraints=rows.constraints(unique="order-17")
    )
    told = why(job)
    assert f"job {holder.pk} (running)" in told["answer"]
    assert told["waits_for_key"]["holder"] == holder.pk
    assert told["may_press"] == ["Release lock", "Cancel"]
    assert why(holder)["holds"] == ["the uniqueness key order-17"]
    UniquenessKey.objects.all().delete()
    told = why(job)
    assert told["standing"] == "waiting for its key"
    assert told["waits_for_key"] is None
    assert told["may_press"] == ["Cancel"]


def test_explains_a_job_parked_behind_a_batch() -> None:
    batch = BatchFactory(total=1)
    UniquenessKeyFactory(message_id=batch.pk, key="nightly", strategy="until_finished")
    job = BlockedExecutionFactory(key="nightly", waits_for="key", semaphore=None)
    assert why(job)["waits_for_key"]["holder_kind"] == "batch"
    assert why(job)["waits_for_key"]["holder"] == batch.pk


def test_explains_a_job_parked_until_it_is_due() -> None:
    WorkerFactory()
    told = why(BlockedExecutionFactory(due_at=rows.now() + timedelta(hours=1)))
    assert told["standing"] == "not due yet"
    assert told["ahead"] is None
    assert told["may_press"] == ["Run now", "Cancel"]


def test_explains_a_parked_job_in_a_paused_queue() -> None:
    lifecycle.pause_queue("default")
    told = why(BlockedExecutionFactory())
    assert told["answer"].startswith(job_status.PARKED_IN_PAUSED_QUEUE % {"queue": "default"})
    assert told["may_press"][0] == "Resume"


# --- code, and the end ---------------------------------------------------------------------------------


@pytest.mark.parametrize("make", [MessageFactory, DelayedFactory, BlockedExecutionFactory])
def test_explains_a_missing_task(make: Any) -> None:
    told = why(make(task=rows.GONE))
    assert f"task {rows.GONE}" in told["answer"]
    assert told["max_attempts"] is None


def test_explains_a_missing_event_handler() -> None:
    told = why(MessageFactory(**rows.event(task=rows.GONE_HANDLER)))
    assert f"cannot import the event handler {rows.GONE_HANDLER}" in told["answer"]
    assert why(MessageFactory(**rows.event()))["max_attempts"] == 4


def test_explains_a_dead_letter() -> None:
    told = why(DeadLetterFactory())
    assert told["answer"].startswith(job_status.DEAD_LETTER_REASONS["exhausted"])
    assert "after 5 attempts." in told["answer"]
    assert "Its last error was shop.rows.BrokenRow." in told["answer"]
    assert (told["waits"], told["may_press"]) == (False, ["Retry", "Cancel"])


def test_explains_a_dead_letter_whose_key_is_held() -> None:
    holder = MessageFactory()
    UniquenessKeyFactory(message_id=holder.pk, key="order-17")
    told = why(DeadLetterFactory(constraints=rows.constraints(unique="order-17")))
    assert f"job {holder.pk} (in line)" in told["answer"]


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
    told = why(ArchivedFactory(**fields))
    assert text in told["answer"]
    assert "The job ended" in told["answer"]
    assert (told["waits"], told["may_press"], told["next_attempt"]) == (False, [], None)


@pytest.mark.parametrize("broken", ["[]", '{"unique": 7}', '{"limit": {}}', '"x"', "7"])
@pytest.mark.parametrize(
    "make", [MessageFactory, DelayedFactory, BlockedExecutionFactory, ArchivedFactory, DeadLetterFactory]
)
def test_explains_malformed_constraints(make: Any, broken: str) -> None:
    assert why(make(constraints=broken))["answer"]


def test_an_explanation_reads_a_bounded_number_of_rows() -> None:
    SemaphoreFactory(key="printer", capacity=500)
    Message.objects.bulk_create([Message(queue="default", task=rows.TASK, payload="{}") for _ in range(100)])
    for nth, id in enumerate(Message.objects.values_list("id", flat=True), 1):
        SlotFactory(message_id=id, key="printer", ordinal=nth)
    told = why(BlockedExecutionFactory(key="printer"))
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
