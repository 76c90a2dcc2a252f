"""Jobs that on_cancel() enqueues when their workflow is cancelled, discarded or expires."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from unittest import mock

import pytest
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext
from django.utils import timezone, translation

from django_pgbus import GiveUp, InvalidPayload, Limit, Snooze, TryLater, Unique, cancel, task, workflows
from django_pgbus.models import Compensation, Message
from django_pgbus.operations.reporting.job import read_job
from django_pgbus.runtime.execution import scope
from django_pgbus.storage.formats.document import context_in
from django_pgbus.storage.jobs import operations, recover
from django_pgbus.storage.queues import operation_sql
from django_pgbus.storage.queues.sweeps import purge_archive, purge_dead_letters
from django_pgbus.tasks import create, redriving
from django_pgbus.testing import run_workflow
from django_pgbus.workflows import WorkflowError, compensations
from tests.support import queueing
from tests.support.queueing import COMMITTED
from tests.support.sessions import execute
from tests.workflows.families import SCRIPT, error_of, limited_parent, parent, run, start, state_of

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("script")]

SECRET = "s3cr3t-value"


@task(queue_name="undo")
def refund(order):
    SCRIPT.setdefault("refunded", []).append(order)


@task(queue_name="undo", unique=Unique(key=lambda order: f"refund-{order}", on_conflict="discard"))
def unique_refund(order):
    refund.func(order)


@task(queue_name="undo", limit=Limit(to=1, key=lambda order: f"refunds-{order}", on_conflict="raise"))
def limited_refund(order):
    refund.func(order)


@task(sensitive=("token",))
def with_secret(token):
    order(call=(refund, [token]))


@task
async def async_order():
    await workflows.aon_cancel("refund", (refund, [7]))
    await workflows.aon_cancel("release", (refund, [8]))
    await workflows.awithdraw_on_cancel("release")
    await workflows.areceive("paid", key="paid")


@task
async def async_cancelled_order():
    await workflows.astep("charge", lambda: cancel(scope.running_job().id))
    await workflows.aon_cancel("refund", (refund, [7]))


@task
def child():
    order()


def order(call=(refund, [7])):
    workflows.on_cancel("refund", call)
    if SCRIPT.get("fails"):
        raise GiveUp("broken")
    workflows.receive("paid", key="paid")


def refunds():
    """Return the refunds that were enqueued without the sweep's help, after checking that the sweep adds none."""
    assert compensations.Unsettled().sweep() == 0
    run()
    return SCRIPT.get("refunded", [])


def dead_order():
    SCRIPT["fails"] = True
    job = start(order)
    SCRIPT["fails"] = False
    assert (state_of(job), refunds()) == ({"dead"}, [])
    return int(job.id)


def age_everything():
    execute("UPDATE pgbus_archive SET finished_at = finished_at - interval '10 years'")
    execute("UPDATE pgbus_dead_letters SET died_at = died_at - interval '10 years'")


def cancel_sleeping():
    cancel(start(order))


def cancel_ready():
    job = start(order)
    operations.run_now([int(job.id)])
    cancel(job)


def cancel_parked():
    job = start(order, limited_parent, "key")
    assert state_of(job) == {"parked"}
    cancel(job)


def cancel_and_lose_lease():
    id = int(start(order).id)
    operations.run_now([id])
    queueing.claim()
    cancel(id, force=True)
    queueing.expire_leases(id)
    recover.requeue_expired([id], 0)


def cancel_parent():
    cancel(start([child]))
    run("nothing")


def purge_queue():
    start(order)
    list(operations.purge_queue("default", timezone.now() + timedelta(seconds=5)))


def discard_dead_letter():
    operations.discard_dead([dead_order()])


def outlive_retention():
    dead_order()
    age_everything()
    assert purge_dead_letters() == 1


def expire():
    start(lambda: (workflows.on_cancel("refund", (refund, [7])), workflows.sleep("s", 900)), parent.using(expires=60))


def expire_while_waiting():
    id = int(start(order, parent.using(expires=60)).id)
    execute("UPDATE pgbus_delayed SET enqueued_at = enqueued_at - interval '1 hour'")
    operations.run_now([id])
    run("default")


def cancel_async():
    cancel(run_workflow(async_order.enqueue()))


def cancel_during_the_step_before():
    start(lambda: (workflows.step("charge", lambda: cancel(scope.running_job().id)), order()))


def cancel_during_the_async_step_before():
    assert state_of(run_workflow(async_cancelled_order.enqueue(), raise_failures=False)) == {"discarded"}


@pytest.mark.parametrize(
    "ending",
    [
        cancel_sleeping,
        cancel_ready,
        cancel_parked,
        cancel_and_lose_lease,
        cancel_parent,
        purge_queue,
        discard_dead_letter,
        outlive_retention,
        expire,
        expire_while_waiting,
        cancel_async,
        cancel_during_the_step_before,
        cancel_during_the_async_step_before,
    ],
)
def test_the_job_is_enqueued_once(ending):
    with mock.patch.object(compensations.Unsettled, "sweep", return_value=0):
        ending()
    assert refunds() == [7]
    assert not Compensation.objects.exists()


def test_a_redriven_workflow_that_succeeds_enqueues_nothing():
    id = dead_order()
    redriving.redrive([id])
    workflows.send("paid")
    run()
    assert state_of(id) == {"succeeded"}
    age_everything()
    assert (purge_archive(), refunds(), Compensation.objects.count()) == (1, [], 0)


def test_the_sweep_finds_a_cancel_that_left_its_compensations():
    job = start(order)
    operation_sql.DISCARD_DELAYED.rows(ids=[int(job.id)])
    age_everything()
    assert purge_archive() == 0
    assert compensations.Unsettled().sweep() == 1
    assert (purge_archive(), refunds()) == (1, [7])


def test_the_sweep_tells_a_deleted_dead_letter_from_a_deleted_success():
    dead_order()
    start(lambda: order((refund, [8])))
    execute("DELETE FROM pgbus_dead_letters")
    execute("DELETE FROM pgbus_delayed")
    with mock.patch.multiple(compensations, ROWS_PER_PAGE=1, MAX_PAGES=1):
        sweep = compensations.Unsettled().sweep
        assert [sweep(), sweep(), Compensation.objects.count()] == [1, 0, 0]
    assert refunds() == [7]


def test_a_failure_to_enqueue_rolls_the_cancel_back():
    id = dead_order()
    with mock.patch.object(create, "insert", side_effect=KeyboardInterrupt), pytest.raises(KeyboardInterrupt):
        operations.discard_dead([id])
    assert operations.discard_dead([id]) == [id]
    assert refunds() == [7]


@pytest.mark.parametrize("undo", [unique_refund, limited_refund])
def test_a_taken_key_or_slot_only_delays_the_job(undo):
    job = start(lambda: order((undo, [7])))
    undo.enqueue(7)
    with mock.patch.dict("sys.modules", {__name__: None}):  # The cancelling process cannot import the task.
        assert cancel(job)
    assert refunds() == [7, 7]


@pytest.mark.parametrize("fails", [False, True])
def test_an_atomic_step_withdraws_the_job_only_if_it_is_stored(fails):
    def ship():
        workflows.withdraw_on_cancel("refund")
        if fails:
            raise ValueError

    def body():
        workflows.on_cancel("refund", (refund, [7]))
        workflows.step("ship", ship, atomic=True)
        workflows.sleep("review", 900)

    job = start(body)
    operations.run_now([int(job.id)])
    run("default")
    assert cancel(job)
    assert refunds() == [7] * fails


@pytest.mark.parametrize("atomic", [False, True])
@pytest.mark.parametrize("failures", [0, 1, 2])
def test_a_step_can_register_the_job(atomic, failures):
    calls = []

    def reserve():
        workflows.on_cancel("refund", (refund, [7]))
        calls.append(1)
        if len(calls) <= failures:
            raise ValueError

    job = start(lambda: (workflows.step("reserve", reserve, atomic=atomic), workflows.sleep("review", 900)))
    operations.run_now([int(job.id)])
    run("default")
    assert cancel(job)
    assert refunds() == ([] if atomic and failures == 2 else [7])


@task
async def async_reserving():
    async def reserve():
        await workflows.aon_cancel("refund", (refund, [7]))
        await workflows.aon_cancel("release", (refund, [8]))

    await workflows.astep("reserve", reserve)
    await workflows.awithdraw_on_cancel("release")
    await workflows.asleep("review", 900)


def test_a_job_that_an_async_step_registered_can_be_withdrawn():
    job = async_reserving.enqueue()
    run("default")
    operations.run_now([int(job.id)])
    run("default")
    assert cancel(job)
    assert refunds() == [7]


def test_two_steps_cannot_register_the_same_name():
    def body():
        for seat in "ab":
            workflows.step(seat, lambda: workflows.on_cancel("refund", (refund, [7])))

    job = start(body)
    assert (error_of(job), [step.name for step in workflows.get_steps(job)].count("a")) == (WorkflowError, 1)


def test_a_cancel_during_the_step_before_does_not_prevent_the_withdrawal():
    def body():
        workflows.on_cancel("refund", (refund, [7]))
        workflows.step("ship", lambda: cancel(scope.running_job().id))
        workflows.withdraw_on_cancel("refund")

    assert (state_of(start(body)), refunds()) == ({"discarded"}, [])


@pytest.mark.parametrize(("error", "stored", "refunded"), [(ValueError(), True, []), (TryLater(60), False, [7])])
def test_a_handler_withdraws_the_job_only_if_a_replay_reaches_it(error, stored, refunded):
    def body():
        workflows.on_cancel("refund", (refund, [7]))
        try:
            workflows.step("charge", mock.Mock(side_effect=error))
        except Exception:
            workflows.withdraw_on_cancel("refund")
            raise Snooze(60) from None

    job = start(body)
    assert any(step.failed for step in workflows.get_steps(job)) == stored
    assert cancel(job)
    assert refunds() == refunded


def test_a_suspension_does_not_withdraw_the_job():
    def body():
        try:
            order()
        finally:
            workflows.withdraw_on_cancel("refund")

    cancel(start(body))
    assert refunds() == [7]


def test_the_step_names_the_job_and_hides_its_arguments(settings):
    settings.PGBUS = {"MIDDLEWARE": ["django_pgbus.middleware.LanguageMiddleware"]}
    with translation.override("de"):
        job = run_workflow(with_secret.enqueue(SECRET))
    cancel(job)
    id = Message.objects.get().id
    assert read_job(int(job.id)).steps.steps[0].value == {"task": refund.module_path, "enqueued_as": str(id)}
    assert SECRET not in repr(refund.get_result(str(id)))
    assert "de" in context_in(operations.find(id).payload).values()
    assert refunds() == [SECRET]


@pytest.mark.parametrize(
    ("body", "error"),
    [
        (lambda: workflows.on_cancel("refund", refund), InvalidPayload),
        (lambda: workflows.on_cancel("refund", lambda: None), TypeError),
        (lambda: workflows.withdraw_on_cancel("unknown"), WorkflowError),
    ],
)
def test_a_mistake_registers_nothing(body, error):
    assert issubclass(error_of(start(body)), error)
    assert not Compensation.objects.exists()


def test_cancelling_another_workflow_gains_no_statement():
    job = start(lambda: workflows.sleep("s", 900))
    with CaptureQueriesContext(connection) as queries:
        operations.cancel([int(job.id)])
    assert len([query for query in queries if "SAVEPOINT" not in query["sql"]]) == 3  # ready, running, delayed


@COMMITTED
@pytest.mark.parametrize("commits", [True, False])
def test_two_sweeps_enqueue_the_job_once(commits):
    operation_sql.DISCARD_DELAYED.rows(ids=[int(start(order).id)])
    enqueued, checked = threading.Event(), threading.Event()

    def first():
        try:
            with transaction.atomic():
                assert compensations.Unsettled().sweep() == 1
                enqueued.set()
                assert checked.wait(30)
                transaction.set_rollback(not commits)
        finally:
            connection.close()

    with ThreadPoolExecutor(1) as pool:
        done = pool.submit(first)
        assert enqueued.wait(30)
        assert compensations.Unsettled().sweep() == 0
        checked.set()
        done.result()
    assert compensations.Unsettled().sweep() == (not commits)
    assert refunds() == [7]
