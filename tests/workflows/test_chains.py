"""Chains: passing results, options, failures, cancelling, batches and what a chain refuses."""

import contextlib
import time
import uuid
from datetime import UTC, datetime, timedelta

import pytest
from asgiref.sync import async_to_sync
from django.db import OperationalError, connection, transaction
from django.db.transaction import TransactionManagementError
from django.test.utils import CaptureQueriesContext
from django.utils import translation

from django_pgbus import Batch, cancel, workflows
from django_pgbus.compat import InvalidTask, TaskResultDoesNotExist, task_enqueued
from django_pgbus.exceptions import InvalidPayload, JobCancelled, JobNotUnique
from django_pgbus.models import Archived, DeadLetter, Delayed, Message
from django_pgbus.models import Batch as StoredBatch
from django_pgbus.runtime.execution.executor import Executor
from django_pgbus.runtime.execution.timeouts import TimeoutWatch
from django_pgbus.storage.formats.document import context_in, headers_in
from django_pgbus.storage.jobs import end, operations, recover
from django_pgbus.storage.queues.sweeps import purge_archive
from django_pgbus.tasks import lifecycle, tracing
from django_pgbus.testing import run_enqueued
from django_pgbus.workflows import advancing, chain, get_chain, ignore_previous
from django_pgbus.workflows.chains import MAX_LINKS
from tests.support import queueing
from tests.support.running import a_worker, run_burst
from tests.support.sessions import execute
from tests.workflows import chained
from tests.workflows.chained import add, echo, fragile, same

pytestmark = pytest.mark.django_db


@pytest.fixture(autouse=True)
def _reset():
    yield
    chained.calls.clear()
    chained.broken.clear()


def finished(result):
    run_enqueued(raise_failures=False, include_delayed=True)
    result.refresh()
    return result


def run_unsettled():
    """Claim and run the only ready job, and return its outcome without storing it."""
    return Executor(worker="test", watch=TimeoutWatch()).prepare(queueing.claim_one()).sync()


def settle(*outcomes):
    return set(end.complete(outcomes, time.monotonic()))


def test_each_link_gets_the_previous_result_before_its_own_arguments():
    result = chain((add, [], {"more": 5}), (add, [10]), (echo, ["own"], {"key": 1})).enqueue(1, more=2)
    assert (result.status, result.is_finished, Message.objects.count()) == ("READY", False, 1)
    with pytest.raises(ValueError, match="READY"):
        result.return_value  # noqa: B018
    assert finished(result).return_value == [[13, "own"], {"key": 1}]
    assert [str(id) for id in Archived.objects.order_by("id").values_list("id", flat=True)] == list(result.job_ids)


def test_a_link_can_ignore_the_result_and_none_is_passed_on():
    assert finished(chain(add, ignore_previous(chained.nothing), echo).enqueue(1)).return_value == [[None], {}]


def test_chains_nest_and_can_be_enqueued_again():
    twice = chain(add, add)
    results = [chain(twice, twice).enqueue(0), twice.enqueue(10), chain(add).enqueue(20)]
    assert [finished(result).return_value for result in results] == [4, 12, 21]


def test_typed_values_and_lookalike_keys_pass_through():
    value = {"chain": {"ids": [1]}, "id": uuid.uuid4(), "text": 'é"\\\n'}
    at = datetime(2030, 1, 2, tzinfo=UTC)
    result = chain(same, (echo, [at], {"trace": {"a": "b"}})).enqueue(value)
    assert finished(result).return_value == [[value, at], {"trace": {"a": "b"}}]


def test_each_link_has_its_own_options():
    later = add.using(priority=7, run_after=timedelta(hours=1), max_attempts=2, expires=60)
    at = datetime.now(UTC).replace(microsecond=0) + timedelta(days=1)
    result = chain(add.using(max_attempts=9), later, add.using(run_after=at)).enqueue(0)
    run_enqueued()
    result.refresh()
    assert (result.status, result.current.task.max_attempts, result.current.task.expires) == ("RUNNING", 2, 60)
    job = Delayed.objects.get()
    assert (job.priority, job.due_at - job.enqueued_at) == (7, timedelta(hours=1))
    lifecycle.run_now([job.id])
    run_enqueued()
    assert Delayed.objects.get().due_at == at
    assert finished(result).return_value == 3


EVERY_KIND = (chained.async_add, chained.limited_add, chained.atomic_add, chained.paced_add, chained.stepped_add, add)


def test_every_kind_of_task_can_be_a_link():
    assert finished(chain(*EVERY_KIND).enqueue(0)).return_value == 6


@pytest.mark.ci
@queueing.COMMITTED
def test_a_worker_runs_a_chain_while_the_caller_waits():
    with a_worker():
        assert chain(*EVERY_KIND).enqueue(0).wait(30).return_value == 6

        async def from_async_code():
            result = await chain(add, add).aenqueue(0)
            await result.await_finished(30)
            return (await workflows.aget_chain(result.id)).return_value, await result.acancel()

        assert async_to_sync(from_async_code)() == (2, False)


@pytest.mark.ci
@queueing.COMMITTED
def test_a_burst_worker_runs_the_whole_chain():
    result = chain(add, add, add).enqueue(0)
    with pytest.raises(TimeoutError):
        result.wait(0)
    run_burst()
    assert result.wait(0).return_value == 3


def test_waiting_is_refused_inside_a_transaction():
    with pytest.raises(TransactionManagementError):
        chain(add, add).enqueue(0).wait(1)


def test_a_rollback_removes_the_chain():
    with transaction.atomic():
        result = chain(add, add).enqueue(0)
        transaction.set_rollback(True)
    with pytest.raises(TaskResultDoesNotExist):
        result.refresh()


def test_a_chain_is_found_by_any_stored_link():
    result = finished(chain(add, add, add).enqueue(0))
    assert [get_chain(id).return_value for id in result.job_ids] == [3, 3, 3]
    execute("DELETE FROM pgbus_archive WHERE id = %s", [result.id])
    assert finished(result).return_value == 3
    for unknown in (result.id, add.enqueue(1), "nonsense"):
        with pytest.raises(TaskResultDoesNotExist):
            get_chain(unknown)


def test_a_chain_whose_next_job_was_deleted_has_failed():
    result = chain(add, add).enqueue(0)
    settle(run_unsettled())
    execute("DELETE FROM pgbus_messages")
    assert (finished(result).status, result.errors[0].exception_class) == ("FAILED", TaskResultDoesNotExist)


def test_a_dead_letter_stops_the_chain_and_a_redrive_continues_it():
    chained.broken.add("fragile")
    result = finished(chain(add, fragile.using(expires=600), add).enqueue(1))
    assert (result.status, result.current.id, result.errors[0].exception_class) == (
        "FAILED",
        result.job_ids[1],
        ValueError,
    )
    assert not Message.objects.exists()
    chained.broken.clear()
    lifecycle.redrive([DeadLetter.objects.get().id])
    assert finished(result).return_value == 21
    assert chained.calls == [("add", 1), ("add", 20)]


def test_a_link_that_no_longer_imports_becomes_the_dead_letter(monkeypatch):
    result = chain(add, same, add).enqueue(1)
    execute("UPDATE pgbus_messages SET payload = replace(payload::text, 'chained.same', 'chained.renamed')::json")
    assert (finished(result).status, str(DeadLetter.objects.get().id)) == ("FAILED", result.job_ids[1])
    monkeypatch.setattr(chained, "renamed", same, raising=False)
    lifecycle.redrive([DeadLetter.objects.get().id])
    assert finished(result).return_value == 3


@pytest.mark.parametrize("problem", ["too large", "no key", "malformed"])
def test_a_next_link_that_cannot_be_built_dead_letters_the_current_one(problem, settings, monkeypatch):
    settings.PGBUS = {"MAX_PAYLOAD_BYTES": 2000}
    second = (echo, ["y" * 1200]) if problem == "too large" else chained.limited_add
    result = chain(chained.repeat, second).enqueue(1200)
    if problem == "malformed":
        execute("""UPDATE pgbus_messages SET payload = replace(payload::text, '"next"', '"other"')::json""")
    assert (finished(result).status, result.errors[0].exception_class) == ("FAILED", InvalidPayload)
    assert list(DeadLetter.objects.values_list("id", "attempts")) == [(int(result.id), 1)]


def test_a_superseded_run_enqueues_nothing():
    result = chain(add, add).enqueue(0)
    stale = run_unsettled()
    queueing.expire_leases(stale.delivery.id)
    recover.requeue_expired([stale.delivery.id], 0)
    assert settle(stale) == set()
    assert [str(job.id) for job in Message.objects.all()] == [result.id]
    assert finished(result).return_value == 2


@queueing.COMMITTED
def test_storing_a_success_again_after_a_lost_reply_enqueues_once():
    result = chain(add, add).enqueue(0)
    success = run_unsettled()
    assert (settle(success), settle(success)) == ({int(result.id)}, set())
    assert end.settled_before([success.delivery]) == {int(result.id)}
    assert [str(job.id) for job in Message.objects.all()] == [result.job_ids[1]]


@queueing.COMMITTED
def test_the_success_and_the_next_link_are_one_transaction(monkeypatch):
    def fail(jobs, source):
        raise OperationalError

    result = chain(add, add).enqueue(0)
    success = run_unsettled()
    monkeypatch.setattr(advancing.create, "create", fail)
    with pytest.raises(OperationalError):
        settle(success)
    assert queueing.state(int(result.id)) == "running"


@queueing.COMMITTED
def test_plain_jobs_and_last_links_are_settled_by_one_statement():
    for enqueue in (add.enqueue, chain(add).enqueue):
        enqueue(0)
        success = run_unsettled()
        with CaptureQueriesContext(connection) as queries:
            settle(success)
        assert len(queries) == 1


def test_links_of_several_chains_are_stored_together():
    results = [chain(add, add.using(run_after=timedelta(seconds=delay))).enqueue(0) for delay in (0, 60, 0)]
    executor = Executor(worker="test", watch=TimeoutWatch())
    outcomes = [executor.prepare(delivery).sync() for delivery in queueing.claim()]
    cancel(results[2].id)
    settle(*outcomes)
    assert [queueing.state(int(result.job_ids[1])) for result in results] == ["ready", "delayed", "discarded"]


def test_cancel_stops_the_chain_at_its_current_link():
    result = chain(add, add, add).enqueue(0)
    settle(run_unsettled())
    assert result.cancel() is True
    assert (finished(result).status, result.errors[0].exception_class) == ("FAILED", JobCancelled)
    assert (chained.calls, result.cancel()) == ([("add", 0)], False)


def test_a_link_that_succeeds_despite_a_cancel_request_ends_the_chain_and_fails_its_batch():
    with Batch() as batch:
        result = chain(add, add, add).enqueue(0)
    success = run_unsettled()
    assert result.cancel() is True
    settle(success)
    assert (finished(result).status, result.errors[0].exception_class) == ("FAILED", JobCancelled)
    assert chained.calls == [("add", 0)]
    assert StoredBatch.objects.values_list("total", "succeeded", "failed").get(id=batch.id) == (2, 1, 1)


@pytest.mark.parametrize("is_async", [False, True])
def test_a_batch_waits_for_the_whole_chain(is_async):
    batch = Batch(on_success=same)

    async def fill():
        async with batch:
            return await chain(add, add, add).aenqueue(0)

    if is_async:
        result = async_to_sync(fill)()
    else:
        with batch:
            result = chain(add, add, add).enqueue(0)
    assert [one.id for one in run_enqueued()][:-1] == list(result.job_ids)
    assert StoredBatch.objects.values_list("total", "succeeded").get(id=batch.id) == (3, 3)


def test_a_duplicate_first_link_returns_the_chain_that_holds_its_key():
    first, second = (chain(chained.unique_add, add).enqueue(1) for _ in range(2))
    assert second.job_ids == first.job_ids
    chained.unique_add.enqueue(2)
    dropped = chain(chained.unique_add, add).enqueue(2)
    assert (dropped.wait(0).status, dropped.errors[0].exception_class) == ("FAILED", JobNotUnique)


def test_task_enqueued_is_sent_for_each_link_and_a_failing_receiver_is_ignored():
    seen = []

    def receiver(task_result, **kwargs):
        seen.append((task_result.id, task_result.args))
        if len(seen) > 1:
            raise SystemExit

    task_enqueued.connect(receiver)
    try:
        result = finished(chain(add, add).enqueue(0))
    finally:
        task_enqueued.disconnect(receiver)
    assert (seen, result.return_value) == (list(zip(result.job_ids, [[0], [1]], strict=True)), 2)


def test_middleware_context_and_trace_headers_pass_on(settings):
    settings.PGBUS = {"MIDDLEWARE": ["django_pgbus.middleware.LanguageMiddleware"]}
    sent = []

    @contextlib.contextmanager
    def sends(trace):
        trace.headers["span"] = str(len(sent))
        yield
        sent.append(trace.id)

    hook = tracing.Hook(sends=sends)
    tracing.register(hook)
    try:
        with translation.override("de"):
            result = chain(add, add, add).enqueue(0)
        settle(run_unsettled())
    finally:
        tracing.unregister(hook)
    run_enqueued()
    payloads = [operations.find(int(id)).payload for id in result.job_ids]
    assert sent == list(result.job_ids[:2])
    assert [headers_in(one)["span"] for one in payloads] == ["0", "1", "1"]
    assert [context_in(one) for one in payloads] == [{"language": "de"}] * 3


@pytest.mark.parametrize(
    ("links", "error"),
    [
        ([], ValueError),
        ([add] * (MAX_LINKS + 1), ValueError),
        ([add, print], TypeError),
        ([add, chained.nothing], InvalidPayload),
        ([add, ignore_previous(add)], InvalidPayload),
        ([add, (add, [object()])], InvalidPayload),
        ([add, chained.unique_add], InvalidTask),
        ([add, chain(chained.unique_add)], InvalidTask),
        ([add, chained.limited_or_error], InvalidTask),
        ([chained.debounced, add], InvalidTask),
    ],
)
def test_invalid_chains_are_refused_when_they_are_built(links, error):
    with pytest.raises(error):
        chain(*links)


def test_invalid_arguments_are_refused_before_any_sql(settings, django_assert_num_queries):
    settings.PGBUS = {"MAX_PAYLOAD_BYTES": 2000}
    with django_assert_num_queries(0):
        with pytest.raises(InvalidPayload):
            chain(add, add).enqueue()
        with pytest.raises(InvalidPayload):
            chain(add, *[(echo, ["x" * 1200])] * 2).enqueue(1)


def test_a_chain_of_the_greatest_length_advances():
    result = chain(*[add] * MAX_LINKS).enqueue(0)
    settle(run_unsettled())
    assert get_chain(result.id).current.id == result.job_ids[1]


@pytest.mark.parametrize("backend", ["immediate.ImmediateBackend", "dummy.DummyBackend"])
def test_other_backends_are_refused(backend, settings):
    built = chain(add, add)
    settings.TASKS = {"default": {"BACKEND": f"{InvalidTask.__module__.rpartition('.')[0]}.backends.{backend}"}}
    for refused in (lambda: built.enqueue(0), lambda: chain(add, add)):
        with pytest.raises(InvalidTask, match="PgbusBackend"):
            refused()


@pytest.mark.parametrize("state", ["delayed", "dead", "succeeded"])
def test_the_id_works_for_as_long_as_a_link_is_kept(state):
    def age(ids):
        Archived.objects.filter(id__in=ids).update(finished_at=datetime(2000, 1, 1, tzinfo=UTC))
        return purge_archive()

    result = chain(echo, echo, echo.using(run_after=timedelta(days=14))).enqueue(1)
    run_enqueued()
    if state != "delayed":
        lifecycle.run_now([int(result.job_ids[2])])
        (queueing.dead_letter if state == "dead" else queueing.complete)(queueing.claim_one())
    assert operations.find(int(result.job_ids[2])).state == state
    assert age(result.job_ids[:2]) == 1
    assert get_chain(result.id).current.id == result.job_ids[2]
    cancel(result.job_ids[2])
    lifecycle.discard_dead([int(result.job_ids[2])])
    assert age(result.job_ids) == 2
