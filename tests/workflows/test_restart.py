"""Ending a workflow and enqueueing its successor with restart()."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from io import StringIO
from unittest import mock

import pytest
from django.contrib.admin.models import LogEntry
from django.core.management import call_command
from django.db import connection
from django.urls import reverse

from django_pgbus import (
    Batch,
    InvalidPayload,
    JobNotUnique,
    Limit,
    Unique,
    cancel,
    debounce,
    schedule,
    task,
    workflows,
)
from django_pgbus.models import Batch as BatchRow
from django_pgbus.models import Compensation, DeadLetter, Message
from django_pgbus.storage.formats.document import options_in
from django_pgbus.storage.jobs import end, operations
from django_pgbus.tasks import redriving
from django_pgbus.testing import run_workflow
from django_pgbus.workflows import WorkflowError, advancing
from tests.schedules.support import HOURLY, at, fire
from tests.support import constrained
from tests.support.queueing import COMMITTED
from tests.support.running import a_worker
from tests.support.sessions import execute
from tests.support.waiting import until
from tests.workflows.families import SCRIPT, echo, error_of, run, start, state_of

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("script")]


def cycle(key, number):
    """Restart once, and then wait for a message."""
    if number == 0:
        workflows.on_cancel("undo", (echo, ["undone"]))
        workflows.restart(SCRIPT.get("key", key), number=1)
    return workflows.receive("go", key="go")


@task
def series(key="a", number=0):
    return cycle(key, number)


@task(unique=Unique(key=lambda key, number=0: f"series-{key}"))
def unique_series(key, number=0):
    return cycle(key, number)


@task(limit=Limit(to=1, key=lambda key, number=0: f"limited-series-{key}", on_conflict="discard"))
def limited_series(key, number=0):
    return cycle(key, number)


@debounce(wait=600, key=lambda key, number=0: key)
@task
def debounced_series(key, number=0):
    return cycle(key, number)


@task
async def async_series(key, number=0):
    if number == 0:
        await workflows.arestart(key, number=1)
    return await workflows.areceive("go", key="go")


@task(sensitive=("token",))
def secret_series(token, note=""):
    if not note:
        workflows.restart("new-token", note=f"was {token}")


def successor_of(job):
    job.refresh()
    return job.task.get_result(job.return_value["restarted_as"])


def before_the_end(action):
    """Call `action` between restart() and the transaction that archives the job."""
    complete, actions = end.complete, [action]

    def late(*args):
        while actions:
            actions.pop()()
        return complete(*args)

    return mock.patch.object(end, "complete", late)


@pytest.mark.parametrize("declared", [series, unique_series, limited_series, debounced_series, async_series])
def test_the_successor_continues_the_work(declared):
    successor = successor_of(run_workflow(declared.enqueue("a")))
    assert (successor.args, successor.kwargs) == (["a"], {"number": 1})
    assert list(constrained.keys().values()) == [int(successor.id)] * bool(declared.unique)
    workflows.send("go", "done")
    assert run_workflow(successor).return_value == "done"
    assert execute("SELECT count(*) FROM pgbus_archive") == [(2,)]
    assert not Compensation.objects.exists()


def test_the_successor_keeps_the_options_but_not_the_delay():
    using = series.using(queue_name="other", priority=7, max_attempts=2, expires=600, run_after=timedelta(days=1))
    successor = successor_of(run_workflow(using.enqueue()))
    found = operations.find(int(successor.id))
    options = options_in(found.payload)
    assert (found.queue, found.priority, options.max_attempts) == ("other", 7, 2)
    assert options.deadline(found.enqueued_at) == found.enqueued_at.timestamp() + 600
    assert [step.name for step in workflows.get_steps(successor)] == ["go"]


def test_a_secret_stays_masked_in_another_argument():
    successor = successor_of(run_workflow(secret_series.enqueue("s3cr3t-value")))
    assert successor.kwargs == {"note": "was s3cr3t-value"}
    assert "s3cr3t-value" not in repr(successor)


def test_a_changed_key_frees_the_old_one():
    SCRIPT["key"] = "b"
    successor = successor_of(run_workflow(unique_series.enqueue("a")))
    assert constrained.keys() == {"series-b": int(successor.id)}


def test_a_changed_key_that_is_held_fails_the_attempt():
    SCRIPT["key"] = "b"
    unique_series.enqueue("b", 1)
    job = unique_series.enqueue("a")
    run()
    assert (error_of(job), state_of(job), len(constrained.keys())) == (JobNotUnique, {"delayed"}, 2)


def test_the_successor_waits_if_its_new_key_is_taken_at_the_last_moment():
    SCRIPT["key"] = "b"
    job, rivals = unique_series.enqueue("a"), []
    with before_the_end(lambda: rivals.append(unique_series.using(queue_name="other").enqueue("b", 1))):
        run("default")
    assert state_of(successor_of(job)) == {"parked"}
    cancel(rivals[0])
    workflows.send("go", "done")
    assert run_workflow(successor_of(job)).return_value == "done"


def test_a_cancel_that_comes_after_restart_is_like_any_other():
    with Batch():
        job = unique_series.enqueue("a")
    with before_the_end(lambda: cancel(job)):
        run()
    assert (state_of(job), constrained.keys()) == ({"discarded"}, {})
    assert execute("SELECT result FROM pgbus_archive ORDER BY id") == [(None,), ("undone",)]
    assert BatchRow.objects.filter(finished_at__isnull=False, succeeded=0, failed=1).exists()


@task
def counting(left):
    if left:
        workflows.restart(left - 1)
    workflows.receive("go", key="go")


def long_series():
    """Return the ids of six jobs that have restarted, and of their successor, which waits."""
    counting.enqueue(6)
    run()
    return [id for (id,) in execute("SELECT id FROM pgbus_archive UNION SELECT id FROM pgbus_delayed ORDER BY id")]


@pytest.mark.parametrize("per_statement", [1, 2, 100])
@pytest.mark.parametrize("positions", [[0], [5], [0, 1, 4, 6]])
def test_any_id_cancels_the_series(positions, per_statement):
    ids = long_series()
    with mock.patch.object(advancing, "RESTARTS_PER_STATEMENT", per_statement):
        outcome = operations.cancel([ids[at] for at in positions])
    assert (outcome.settled, outcome.gone, state_of(ids[6])) == ({ids[6]}, set(), {"discarded"})
    assert not cancel(ids[0])


def test_the_command_cancels_the_series():
    ids = long_series()
    call_command("pgbus", "cancel", str(ids[0]), stdout=StringIO())
    assert state_of(ids[6]) == {"discarded"}


def test_the_page_of_a_finished_job_discards_its_series(admin_client):
    ids = long_series()
    pages = [reverse("admin:pgbus_archived_change", args=[id]) for id in (ids[0], ids[6])]
    discard = pages[0].replace("change", "discard")
    assert discard in admin_client.get(pages[0]).content.decode()
    assert (admin_client.get(discard).status_code, state_of(ids[6])) == (200, {"delayed"})
    admin_client.post(discard, {"post": "yes"})
    assert (state_of(ids[6]), LogEntry.objects.get().object_id) == ({"discarded"}, str(ids[0]))
    assert pages[1].replace("change", "discard") not in admin_client.get(pages[1]).content.decode()


def test_a_cancel_follows_a_series_that_restarts_meanwhile():
    job, follow = run_workflow(counting.enqueue(6)), advancing.latest_jobs

    def and_restart(ids):
        found = follow(ids)
        for id in found.values():
            run_workflow(counting.get_result(str(id)))
        return found

    with mock.patch.object(advancing, "latest_jobs", and_restart):
        assert cancel(job)
    assert execute("SELECT count(*), count(*) FILTER (WHERE outcome = 'discarded') FROM pgbus_archive") == [(7, 1)]


def test_another_result_is_not_taken_for_a_restart():
    results = [echo.enqueue(None), echo.enqueue(None)]
    run()
    other = counting.enqueue(0)
    for job, text in zip(results, [f'{{"restarted_as":"{other.id}"}}', r'{"a":"\u0000"}'], strict=True):
        with connection.cursor() as cursor:
            cursor.execute("UPDATE pgbus_archive SET result = %s::json WHERE id = %s", [text, job.id])
        assert not cancel(job)


def test_a_cancelled_job_has_no_successor():
    def body():
        workflows.step("cancel", lambda: cancel(Message.objects.get().id))
        workflows.restart()

    assert state_of(start(body)) == {"discarded"}
    assert execute("SELECT count(*) FROM pgbus_archive") == [(1,)]


def test_a_batch_waits_for_the_successor():
    with Batch():
        series.enqueue()
    run()
    assert BatchRow.objects.get().finished_at is None
    workflows.send("go")
    run()
    assert BatchRow.objects.filter(finished_at__isnull=False, succeeded=2, failed=0).exists()


@pytest.mark.usefixtures("clock")
def test_a_schedule_waits_for_the_successor():
    schedule("series", series, HOURLY, overlap="skip")
    fire(at(1))
    run()
    fire(at(2))
    assert not Message.objects.exists()
    workflows.send("go")
    run()
    fire(at(3))
    assert Message.objects.count() == 1


def test_a_link_is_refused():
    workflows.chain(series.using(max_attempts=1), echo).enqueue()
    run()
    assert error_of(series.get_result(str(DeadLetter.objects.get().id))) is WorkflowError


def test_a_child_is_refused_even_after_a_redrive():
    start([series.using(max_attempts=1)])
    child = series.get_result(str(DeadLetter.objects.get(task=series.module_path).id))
    redriving.redrive([int(child.id)])
    run()
    child.refresh()
    assert [error.exception_class for error in child.errors] == [WorkflowError] * 2


@pytest.mark.parametrize(
    ("body", "error"),
    [
        (lambda: workflows.restart(unknown=1), InvalidPayload),
        (lambda: workflows.restart(object()), InvalidPayload),
        (lambda: workflows.step("outer", workflows.restart), WorkflowError),
    ],
)
def test_a_mistake_ends_nothing(body, error):
    assert issubclass(error_of(start(body)), error)
    assert execute("SELECT count(*) FROM pgbus_archive") == [(0,)]


@COMMITTED
def test_a_competing_enqueue_cannot_take_the_key_between_the_two_jobs():
    job, enqueue_next, freed = unique_series.enqueue("a"), advancing.enqueue_next, threading.Event()

    def compete():
        try:
            assert freed.wait(30)
            return unique_series.enqueue("a", 5)
        finally:
            connection.close()

    def once_the_rival_waits(links):
        if links:
            freed.set()
            until(lambda: execute("SELECT 1 FROM pg_locks WHERE pg_backend_pid() = ANY (pg_blocking_pids(pid))"))
        return enqueue_next(links)

    with ThreadPoolExecutor(1) as pool, mock.patch.object(advancing, "enqueue_next", once_the_rival_waits):
        rival = pool.submit(compete)
        run()
    assert rival.exception().holder == successor_of(job).id


@COMMITTED
@pytest.mark.parametrize("declared", [unique_series, async_series])
def test_a_worker_restarts_a_workflow(declared):
    workflows.send("go", "done")
    job = declared.enqueue("a")
    with a_worker():
        until(lambda: execute("SELECT count(*) FROM pgbus_archive") == [(2,)])
    assert successor_of(job).return_value == "done"
