"""Running child jobs with gather()."""

from __future__ import annotations

import asyncio
import inspect
import itertools
import threading
import uuid
from datetime import date, timedelta
from unittest import mock

import pytest
from django.db import OperationalError, connection
from django.test.utils import CaptureQueriesContext

from django_pgbus import (
    Batch,
    GiveUp,
    InvalidPayload,
    JobNotUnique,
    Unique,
    cancel,
    current_batch,
    debounce,
    task,
    workflows,
)
from django_pgbus.batches import finish
from django_pgbus.exceptions import ConcurrencyLimitExceeded
from django_pgbus.models import Archived, DeadLetter, Message, StoredStep, WorkflowMessage
from django_pgbus.models import Batch as BatchRow
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.queues.message import Level
from django_pgbus.storage.queues.sweeps import purge_archive
from django_pgbus.tasks import lifecycle
from django_pgbus.testing import run_workflow
from django_pgbus.workflows import ChildFailed, WorkflowError, gathering, history, waking
from django_pgbus.workflows.calls import checked_call
from django_pgbus.workflows.sweeps import ChildCanceller
from tests.support import constrained
from tests.support.queueing import COMMITTED, claim, complete, make_due
from tests.support.running import a_worker
from tests.support.sessions import execute
from tests.support.waiting import until
from tests.workflows.families import (
    SCRIPT,
    adds_a_job,
    children_of,
    echo,
    error_of,
    finished,
    limited_parent,
    parent,
    run,
    start,
    state_of,
    tree,
)

pytestmark = [COMMITTED, pytest.mark.usefixtures("script")]


def echoes(*values):
    return [(echo, [value]) for value in values]


def catching(calls):
    def body():
        try:
            return workflows.gather("all", calls)
        except ChildFailed as error:
            return {"results": error.results, "failures": [list(one) for one in error.failures]}

    return body


def age_everything():
    execute("UPDATE pgbus_archive SET finished_at = finished_at - interval '1000 days'")
    execute("UPDATE pgbus_steps SET started_at = started_at - interval '1001 days'")


def test_results_keep_the_order_and_types_of_the_calls():
    values = [uuid.uuid4(), date(2030, 1, 2)]
    urgent = echo.using(priority=10)
    job = start([(echo, [values[0]]), (urgent, (), {"value": values[1]}), echo, [urgent, [3]]])
    assert state_of(job) == {"delayed"}
    assert [step.value for step in workflows.get_steps(job)] == [None]
    assert finished(job) == [*values, None, 3]
    assert [step.value for step in workflows.get_steps(job)] == [job.return_value]
    assert operations.find(int(job.id)).attempts == 1
    assert not WorkflowMessage.objects.exists()


def test_an_empty_list_does_not_wait():
    job = start([])
    assert (state_of(job), finished(job), BatchRow.objects.count()) == ({"succeeded"}, [], 0)


def test_a_replay_ignores_its_calls():
    job = start(call for call in echoes(1, 2))
    changed = iter(echoes(7, 8, 9))
    SCRIPT["body"] = lambda: workflows.gather("all", changed)
    assert finished(job) == [1, 2]
    assert len(list(changed)) == 3


def test_a_lost_reply_to_the_commit_does_not_duplicate_the_children():
    enqueue = gathering._enqueue

    def lose_the_reply(*args):
        enqueue(*args)
        raise OperationalError

    with mock.patch.object(gathering, "_enqueue", lose_the_reply):
        job = start(echoes(1))
    make_due(int(job.id))
    assert (finished(job), Archived.objects.count()) == ([1], 2)


def test_waking_early_enqueues_nothing():
    job = start(echoes(1))
    lifecycle.run_now([int(job.id)])
    run("default")
    assert (state_of(job), Message.objects.count()) == ({"delayed"}, 1)
    assert finished(job) == [1]


def test_the_parent_finds_a_batch_that_finished_without_a_message():
    job = start(echoes(1))
    with mock.patch("django_pgbus.workflows.mailbox.post"), mock.patch.object(waking, "wake_after_commit"):
        run()
    assert state_of(job) == {"delayed"}
    make_due(int(job.id))
    assert finished(job) == [1]


def test_the_number_of_statements_does_not_depend_on_the_number_of_children():
    def statements(count):
        with CaptureQueriesContext(connection) as queries:
            start([call for _ in range(count) for call in (echo, echo.using(priority=1))])
        return sum("INSERT INTO pgbus_messages" in query["sql"] for query in queries)

    assert statements(200) == statements(1) > 0


def test_every_option_of_using_separates_the_children():
    parameters = inspect.signature(echo.using).parameters.values()
    assert {one.name for one in parameters if one.kind is not one.VAR_KEYWORD} <= set(gathering.USING_OPTIONS)
    job = start([echo, echo.using(priority=5), echo])
    assert [operations.find(id).priority for id in children_of(job)] == [0, 5, 0]


@task
async def gathers_twice():
    async with asyncio.TaskGroup() as group:
        both = [group.create_task(workflows.agather(name, echoes(name))) for name in "ab"]
    return [one.result() for one in both]


def test_gather_works_in_async_workflows():
    assert finished(gathers_twice.enqueue()) == [["a"], ["b"]]


def test_a_worker_with_fewer_threads_than_parents_finishes_them():
    jobs = tree.enqueue(3), gathers_twice.enqueue()
    with a_worker(threads=2):
        until(lambda: state_of(*jobs) == {"succeeded"})
    assert [finished(job) for job in jobs] == [[[[1, 1]] * 2] * 2, [["a"], ["b"]]]


def test_a_child_can_be_a_workflow_and_a_parent_a_batch_member():
    with Batch() as batch:
        job = tree.enqueue(2)
    run("default")
    assert (batch.progress().total, batch.progress().finished_at) == (1, None)
    assert finished(job) == [[1, 1], [1, 1]]
    assert batch.progress().succeeded == 1


@pytest.mark.parametrize(
    ("call", "error"),
    [
        (len, TypeError),
        ((), TypeError),
        ((echo, [], {}, 1), TypeError),
        ((echo, "abc"), TypeError),
        ((echo, {"value": 1}), TypeError),
        ((echo, [1], 2), TypeError),
        ((echo, [1, 2]), InvalidPayload),
        ((echo, [object()]), InvalidPayload),
    ],
)
def test_an_invalid_call_is_named(call, error):
    with pytest.raises(error, match=r"calls\[3\]"):
        checked_call(call, "calls[3]")


@pytest.mark.parametrize(
    ("calls", "error"),
    [
        (lambda: None, TypeError),
        (lambda: {echo: [1]}, TypeError),
        (lambda: [echo, (echo, [1, 2])], InvalidPayload),
        (lambda: itertools.repeat(echo), WorkflowError),
    ],
)
def test_invalid_calls_enqueue_nothing(calls, error):
    job = start(lambda: workflows.gather("all", calls()))
    assert issubclass(error_of(job), error)
    assert not Message.objects.exists()


@pytest.mark.parametrize("size", [600, 510], ids=["results", "list"])
def test_oversized_results_can_be_collected_after_raising_the_limit(settings, size):
    before = getattr(settings, "PGBUS", {})
    job = start(echoes(*["x" * size] * 2))
    run("children")
    settings.PGBUS = {**before, "MAX_PAYLOAD_BYTES": 1024}
    run()
    assert (state_of(job), error_of(job)) == ({"dead"}, WorkflowError)
    settings.PGBUS = before
    lifecycle.redrive([int(job.id)])
    assert len(finished(job)) == 2


# --- failures -----------------------------------------------------------------------------------------


def test_child_failed_describes_each_child():
    SCRIPT["broken"] = [2]
    job = start(catching([*echoes(1, 2, 3, 4), (echo.using(expires=0.001), [5])]))
    _, dead, cancelled, deleted, expired = children_of(job)
    cancel(cancelled)
    Message.objects.filter(id=deleted).delete()
    execute("UPDATE pgbus_messages SET enqueued_at = enqueued_at - interval '1 hour'")
    run()
    finish.repair_batches(BatchRow.objects.values_list("id", flat=True))
    assert finished(job) == {
        "results": [1, None, None, None, None],
        "failures": [
            [1, str(dead), echo.module_path, "dead", "django_pgbus.exceptions.GiveUp"],
            [2, str(cancelled), echo.module_path, "cancelled", None],
            [3, str(deleted), None, "missing", None],
            [4, str(expired), echo.module_path, "expired", None],
        ],
    }


@pytest.mark.parametrize("parent_runs_first", [False, True])
def test_redriving_the_children_and_the_parent_continues(parent_runs_first):
    SCRIPT["broken"] = [2]
    job = start(echoes(1, 2))
    run()
    assert (state_of(job), error_of(job)) == ({"dead"}, ChildFailed)
    SCRIPT["broken"] = []
    lifecycle.redrive(DeadLetter.objects.values_list("id", flat=True))
    if parent_runs_first:
        run("default")
        assert state_of(job) == {"delayed"}
        make_due(int(job.id))
    run("children")
    age_everything()
    assert purge_archive() == 0
    assert finished(job) == [1, 2]


def test_a_failure_in_a_task_group_can_be_redriven():
    SCRIPT["broken"] = ["b"]
    job = gathers_twice.using(max_attempts=1).enqueue()
    run()
    assert state_of(job) == {"dead"}
    SCRIPT["broken"] = []
    lifecycle.redrive(DeadLetter.objects.values_list("id", flat=True))
    run("children")
    assert finished(job) == [["a"], ["b"]]


def test_a_caught_failure_replays_although_the_child_was_redriven():
    seen = []

    def body():
        seen.append(catching(echoes(1))())
        workflows.step("refund", lambda: 1 / 0)  # It starts, but is never stored.

    SCRIPT["broken"] = [1]
    job = start(body)
    run()
    SCRIPT["broken"] = []
    lifecycle.redrive(children_of(job))
    run("children")
    make_due(int(job.id))
    run()
    assert seen[0]["failures"]
    assert seen == [seen[0]] * 2


def test_a_redriven_parent_reads_its_children_again_after_a_failed_attempt():
    SCRIPT["broken"] = [1]
    job = start(echoes(1))
    run()
    gathers, SCRIPT["body"], SCRIPT["broken"] = SCRIPT["body"], lambda: 1 / 0, []
    lifecycle.redrive(DeadLetter.objects.values_list("id", flat=True))
    run()
    SCRIPT["body"] = gathers
    make_due(int(job.id))
    assert finished(job) == [1]


def test_reading_a_failure_again_does_not_restart_the_attempts():
    SCRIPT["broken"] = [1]
    job = start(lambda: catching(echoes(1))() / 0, parent.using(max_attempts=2))
    for _ in range(4):
        run()
        make_due(int(job.id))
    assert state_of(job) == {"dead"}


def failing_generator():
    yield echo
    raise KeyError(date(2030, 1, 2))


@pytest.mark.parametrize(
    ("calls", "error"),
    [
        (failing_generator, KeyError),
        (lambda: [(constrained.unique, ["key"])] * 2, JobNotUnique),
        (lambda: echoes(*["x" * 1500] * 2), WorkflowError),
    ],
    ids=["generator", "rejected", "results"],
)
def test_an_error_of_gather_is_replayed_once_the_workflow_has_moved_on(settings, calls, error):
    def body():
        try:
            return workflows.gather("all", SCRIPT["calls"]())
        except error:
            return workflows.receive("read", key="read")

    before = getattr(settings, "PGBUS", {})
    settings.PGBUS, SCRIPT["calls"] = {**before, "MAX_PAYLOAD_BYTES": 2048}, calls
    job = start(body)
    run()
    settings.PGBUS, SCRIPT["calls"] = before, lambda: echoes(1)
    workflows.send("read", "refused")
    assert finished(job) == "refused"
    age_everything()
    assert purge_archive() > 0


def test_a_database_error_in_gather_cannot_be_caught():
    def body():
        try:
            return workflows.gather("all", echoes(1))
        except OperationalError:
            return workflows.step("refund", lambda: "refunded")

    with mock.patch.object(gathering, "_enqueue", side_effect=OperationalError):
        job = start(body)
    make_due(int(job.id))
    assert finished(job) == [1]


def test_a_failure_that_was_replaced_by_another_error_can_be_redriven():
    def body():
        try:
            return workflows.gather("all", echoes(1))
        except ChildFailed:
            raise GiveUp("no labels") from None

    SCRIPT["broken"] = [1]
    job = start(body)
    run()
    SCRIPT["broken"] = []
    lifecycle.redrive([*children_of(job), int(job.id)])
    run("children")
    assert finished(job) == [1]


def test_a_failure_is_final_once_a_later_step_is_stored():
    def body():
        try:
            return workflows.gather("all", echoes(1))
        except ChildFailed:
            workflows.step("refund", lambda: None)
            raise

    SCRIPT["broken"] = [1]
    job = start(body)
    run()
    SCRIPT["broken"] = []
    lifecycle.redrive([*children_of(job), int(job.id)], bulk=False)
    run("children")
    run()
    assert (state_of(job), state_of(*children_of(job))) == ({"dead"}, {"succeeded"})


@task(queue_name="children", sensitive=["token"], max_attempts=1)
def leaks(token):
    raise ValueError(token)


def test_the_parents_error_omits_the_secrets_of_its_children():
    job = start([(leaks, ["hunter2-" + "secret"])] * (gathering.MAX_FAILURES_IN_MESSAGE + 1))
    run()
    assert error_of(job) is ChildFailed
    assert "hunter2-secret" not in operations.find(int(job.id)).errors


def test_results_outlive_the_archive_retention_until_they_are_stored():
    job = start(echoes(1, 2))
    echo.enqueue()
    run("children")
    age_everything()
    assert purge_archive() == 1
    assert finished(job) == [1, 2]
    assert (purge_archive(), Archived.objects.count()) == (2, 1)


# --- timeouts -----------------------------------------------------------------------------------------


def within_an_hour(calls):
    def body():
        try:
            return workflows.gather("all", calls, timeout=timedelta(hours=1))
        except ChildFailed as error:
            workflows.receive("read", key="read")
            return [error.results, [(one.position, one.state) for one in error.failures]]

    return body


def pass_the_deadline(job):
    execute("UPDATE pgbus_steps SET due_at = now() WHERE due_at IS NOT NULL")
    make_due(int(job.id))


def test_a_timeout_cancels_late_children_and_their_descendants():
    job = start(within_an_hour([(echo.using(queue_name="default"), [1]), (tree, [1]), (echo, [3])]))
    _, late, _ = children_of(job)
    pass_the_deadline(job)
    run("default")
    assert state_of(*children_of(job)[1:], *children_of(late)) == {"discarded"}
    workflows.send("read")
    assert finished(job) == [[1, None, None], [[1, "timed_out"], [2, "timed_out"]]]


def test_the_replay_of_a_timeout_beside_another_thread_does_not_wait_for_the_next_step(monkeypatch):
    monkeypatch.setattr(history, "GRACE_SECONDS", 3600)
    gather_and_receive = within_an_hour(echoes(1))

    def body():
        has_ended = threading.Event()
        threading.Thread(target=has_ended.wait).start()
        try:
            return gather_and_receive()
        finally:
            has_ended.set()

    job = start(body)
    pass_the_deadline(job)
    run("default")
    workflows.send("read")
    assert finished(job) == [[None], [[0, "timed_out"]]]


def test_children_that_ended_in_time_are_not_late():
    job = start(within_an_hour(echoes(1)))
    due = StoredStep.objects.get().due_at
    make_due(int(job.id))
    run("default")
    assert StoredStep.objects.get().due_at == due
    run("children")
    execute("UPDATE pgbus_steps SET due_at = now()")
    assert finished(job) == [1]


def test_a_late_child_that_ignores_the_cancel_changes_nothing():
    job = start(within_an_hour(echoes(1)))
    (running,) = claim(levels=[Level("children", 0, False)])
    pass_the_deadline(job)
    run("default")
    assert Message.objects.get(id=running.id).discard_requested
    assert [step.name for step in workflows.get_steps(job)] == ["all", "read"]
    complete(running)
    workflows.send("read")
    assert finished(job) == [[None], [[0, "timed_out"]]]


@pytest.mark.parametrize("repair", [lambda job: ChildCanceller().sweep(), lambda job: make_due(job) or run("default")])
def test_late_children_are_cancelled_after_a_crash(repair):
    job = start(within_an_hour(echoes(1)))
    pass_the_deadline(job)
    with mock.patch.object(gathering, "_cancel_late", side_effect=OperationalError):
        run("default")
    assert state_of(*children_of(job)) == {"ready"}
    repair(int(job.id))
    assert state_of(*children_of(job)) == {"discarded"}


def test_the_timeout_does_not_cancel_redriven_children():
    SCRIPT["broken"] = [1]
    job = start(lambda: workflows.gather("all", echoes(1), timeout=60))
    run()
    execute("UPDATE pgbus_steps SET due_at = now()")
    SCRIPT["broken"] = []
    lifecycle.redrive(DeadLetter.objects.values_list("id", flat=True))
    run("default")
    make_due(int(job.id))
    run("children")
    assert finished(job) == [1]


@task
async def gathers_briefly():
    return await workflows.agather("all", echoes(1), timeout=0)


def test_agather_times_out():
    job = gathers_briefly.enqueue()
    run("default")
    assert error_of(job) is ChildFailed


@pytest.mark.parametrize(("timeout", "error"), [("1h", TypeError), (float("nan"), ValueError)])
def test_an_invalid_timeout_is_refused(timeout, error):
    with pytest.raises(error):
        workflows.gather("all", [], timeout=timeout)


# --- children with options ----------------------------------------------------------------------------


def test_the_parent_waits_for_jobs_that_children_add_to_the_batch():
    SCRIPT["broken"] = [1]
    job = start([(adds_a_job, [1])])
    run("children", "default")
    assert state_of(job) == {"delayed"}
    run()
    assert error_of(job) is ChildFailed
    lifecycle.redrive(DeadLetter.objects.values_list("id", flat=True))
    run("added")
    run()
    assert state_of(job) == {"dead"}
    SCRIPT["broken"] = []
    lifecycle.redrive(DeadLetter.objects.values_list("id", flat=True))
    run("added")
    assert finished(job) == ["added"]


@pytest.mark.parametrize(
    ("child", "error"),
    [
        (constrained.unique, JobNotUnique),
        (constrained.unique_or_none, JobNotUnique),
        (constrained.one_or_none, ConcurrencyLimitExceeded),
    ],
    ids=["reject", "discard", "limit"],
)
def test_a_rejected_child_enqueues_nothing(child, error):
    job = start([echo, (child, ["key"]), (child, ["key"])])
    # Two children can never have one slot, so a retry would not help.
    assert (state_of(job), error_of(job)) == ({"dead" if error is ConcurrencyLimitExceeded else "delayed"}, error)
    assert (Message.objects.count(), Archived.objects.count(), BatchRow.objects.count()) == (0, 0, 0)


@task(unique=Unique(key=lambda key: key))
def unique_parent(key):
    return SCRIPT["body"]()


def test_a_parent_can_share_its_concurrency_key():
    assert finished(start([(constrained.one, ["key"])] * 2, limited_parent, "key")) == [None, None]


@pytest.mark.parametrize(("key", "state"), [("key", "dead"), ("other", "delayed")])
def test_a_rejected_child_is_retried_unless_its_parent_holds_the_slot(key, state):
    constrained.one_or_none.using(queue_name="children").enqueue("other")
    job = start([(constrained.one_or_none, [key])], limited_parent, "key")
    assert error_of(job) is ConcurrencyLimitExceeded
    assert (state_of(job) == {"dead"}) is (state == "dead")


def test_a_child_cannot_wait_for_its_parents_uniqueness_key():
    assert error_of(start([(constrained.alone, ["key"])], unique_parent, "key")) is WorkflowError


@task
def middle(key):
    return workflows.gather("leaves", [(constrained.alone, [key])])


@task
def adds_a_keyed_job(key):
    with current_batch():
        constrained.alone.enqueue(key)


@pytest.mark.parametrize("child", [middle, adds_a_keyed_job])
@pytest.mark.parametrize("holder", ["job", "batch", "stranger"])
def test_a_descendant_cannot_wait_for_an_ancestors_uniqueness_key(child, holder):
    SCRIPT["body"] = lambda: workflows.gather("all", [(child, ["key"])])
    if holder == "stranger":
        constrained.unique.using(queue_name="other").enqueue("key")
    with Batch(key="key" if holder == "batch" else None):
        job = unique_parent.enqueue("key" if holder == "job" else "another")
    run("default")
    if holder == "stranger":
        assert not DeadLetter.objects.exists()
    else:
        assert error_of(child.get_result(str(*children_of(job)))) is WorkflowError


@debounce(wait=timedelta(hours=1), key=lambda value: "same")
@task
def debounced(value):
    return value


def test_children_are_not_debounced():
    assert finished(start([(debounced, [1]), (debounced, [2])])) == [1, 2]


@task
def sleeps_for_a_day():
    workflows.sleep("pause", timedelta(days=1))


@task
def waits_for_an_hour():
    try:
        return workflows.gather("all", [(echo, [1]), sleeps_for_a_day], timeout=3600)
    except ChildFailed as error:
        return [error.results, [one.state for one in error.failures]]


def test_run_workflow_can_skip_to_the_timeout():
    result = run_workflow(waits_for_an_hour.enqueue(), time_out=["all"])
    assert result.return_value == [[1, None], ["timed_out"]]
