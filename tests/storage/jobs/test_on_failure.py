"""`@task(on_failure=...)`. `test_every_way.py` and `tests/guarantees` check it for each way of creating and ending a job."""

from __future__ import annotations

from datetime import timedelta
from decimal import Decimal
from unittest import mock

import pytest
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from django_pgbus import Debounce, GiveUp, Limit, Unique, cancel, enqueue_many, failed_job, task, workflows
from django_pgbus.compat import InvalidTask
from django_pgbus.exceptions import WorkerLost
from django_pgbus.runtime.execution.executor import Executor
from django_pgbus.runtime.execution.timeouts import TimeoutWatch
from django_pgbus.storage.jobs import end, operations
from django_pgbus.storage.queues import requirements
from django_pgbus.tasks.failure_tasks import hooks
from django_pgbus.tasks.redriving import redrive
from django_pgbus.testing import run_enqueued
from tests.support import constrained
from tests.support.queueing import claim_one
from tests.support.sessions import execute

pytestmark = pytest.mark.django_db

SECRET = "s3cr3t-value"
KEY = "on-failure"
calls: list = []


@pytest.fixture(autouse=True)
def _forget_calls():
    yield
    calls.clear()


def key(*args, **kwargs):
    return KEY  # With a literal, the system checks of other tests would report the conflict that these tasks need.


@task(queue_name="cleanup")
def note(value, token=None):
    calls.append((value, token, failed_job()))


@task(on_failure=note, max_attempts=2, sensitive=("token",))
def export(value, token=None):
    raise ValueError(f"{token} was refused")


@task(on_failure=note, unique=Unique(key=key, strategy="while_executing", on_conflict="discard"))
def alone(value):
    pass


@task(on_failure=note, debounce=Debounce(wait=60, key=key))
def debounced(value):
    raise GiveUp


@task(limit=Limit(to=1, key=key, on_conflict="raise"))
def note_anything(*args, **kwargs):
    calls.append(constrained.slots())


@task(on_failure=note_anything.using(run_after=timedelta(minutes=1)), sensitive=("token",))
def upload(value, token):
    raise GiveUp


@task(on_failure=export)
def nested(value):
    raise GiveUp


@task(limit=Limit(to=1, key=key))
def without(value):
    return value


def drain(queues=None):
    return run_enqueued(queues, include_delayed=True, raise_failures=False)


def reasons():
    drain()
    return [job.reason for *_, job in calls]


@pytest.mark.parametrize("value", [Decimal("1.50"), {"context": 'é"\\', "n": [0.1, 2**62]}])
def test_it_gets_the_arguments_and_the_cause_even_after_the_job_is_deleted(value):
    result = export.enqueue(value, token=SECRET)
    drain("default")
    execute("DELETE FROM pgbus_dead_letters")
    [follower] = drain()
    [(*arguments, job)] = calls
    assert arguments == [value, SECRET]
    assert (job.id, job.path, job.reason) == (result.id, export.module_path, "failed")
    assert job.error.exception_class is ValueError
    assert SECRET not in repr(follower) + job.error.traceback


@task
def note_after_restart(value):
    if value:
        workflows.restart(value - 1)
    calls.append((failed_job(),))


@task(on_failure=note_after_restart)
def gives_up(value):
    raise GiveUp


def test_it_still_knows_the_cause_after_a_restart():
    gives_up.enqueue(2)
    assert reasons() == ["failed"]


def test_elsewhere_there_is_no_failed_job():
    note.call(1)
    note.enqueue(2)
    drain()
    assert calls == [(1, None, None), (2, None, None)]


def test_it_has_its_own_delay_and_rules_and_masks_secrets_under_other_names():
    operations.cancel([int(upload.enqueue(1, SECRET).id), int(upload.enqueue(2, token=SECRET).id)])
    assert run_enqueued() == []
    assert SECRET not in repr(drain())
    assert [len(slots) for slots in calls] == [1, 1]


def test_it_can_have_an_on_failure_task_itself():
    nested.enqueue(1)
    drain()
    assert [job.path for *_, job in calls] == [export.module_path]


def test_it_follows_a_failed_redrive_but_not_the_deletion_of_a_dead_letter():
    id = int(export.enqueue(1).id)
    drain()
    redrive([id])
    assert reasons() == ["failed"] * 2
    operations.discard_dead([id])
    assert reasons() == ["failed"] * 2


def test_it_is_enqueued_once_however_often_the_job_is_cancelled():
    result = export.enqueue(1)
    cancel(result)
    cancel(result)
    operations.cancel_queued([int(result.id)])
    assert reasons() == ["cancelled"]


def test_it_is_rolled_back_with_the_ending():
    result = export.enqueue(1)
    with transaction.atomic():
        cancel(result)
        assert execute("SELECT task FROM pgbus_messages") == [(note.module_path,)]
        transaction.set_rollback(True)
    assert reasons() == ["failed"]


def test_merged_calls_share_one():
    debounced.enqueue(1)
    debounced.enqueue(2)
    drain()
    assert [value for value, *_ in calls] == [2]


def test_a_dropped_duplicate_gets_none():
    enqueue_many(alone, [([1], {}), ([2], {})])
    assert len(constrained.claim_and_pick_up(worker=requirements.UNREGISTERED_WORKER).dropped) == 1
    assert drain("cleanup") == []


def test_a_job_from_before_the_option_gains_it():
    export.enqueue(1)
    execute("UPDATE pgbus_messages SET constraints = NULL")
    assert reasons() == ["failed"]


def test_a_job_that_gains_the_option_keeps_its_place():
    export.using(max_attempts=1).enqueue(1)
    execute("UPDATE pgbus_messages SET constraints = NULL")
    export.using(max_attempts=1).enqueue(2)
    drain()
    assert [value for value, *_ in calls] == [1, 2]


def test_a_job_gains_the_option_although_its_child_has_crashed():
    export.using(max_attempts=1).enqueue(1)
    execute("UPDATE pgbus_messages SET constraints = NULL")
    executor = Executor(worker="w", watch=TimeoutWatch())
    end.dead_letter([executor.outcome_after_child_ended(claim_one(), WorkerLost())], 0)
    assert reasons() == ["failed"]


def test_a_damaged_payload_does_not_keep_the_job_from_ending():
    result = export.enqueue(1)
    execute("UPDATE pgbus_messages SET payload = '7'")
    assert cancel(result)
    assert reasons() == []


def test_other_jobs_cost_no_statement():
    def count():
        with CaptureQueriesContext(connection) as queries:
            cancel(without.enqueue(1))
        return len(queries)

    count()
    with mock.patch.object(hooks, "on_end", return_value=None):
        before = count()
    assert count() == before


def plain(a, b=1): ...
def renamed(x, b=1): ...
def swapped(b=1, a=1): ...
def no_default(a, b): ...
def fewer(a): ...
def more(a, b=1, c=2): ...
def stars(*args, **kwargs): ...
def with_context(context, a, b=1): ...


def declared(function, **options):
    """Declare a task without leaving it in the registries."""
    with (
        mock.patch("django_pgbus.tasks.task.task_modules", {}),
        mock.patch("django_pgbus.tasks.task.default_pool_paths", set()),
    ):
        return task(takes_context=function is with_context, **options)(function)


@pytest.mark.parametrize(
    ("own", "other"), [(plain, more), (plain, stars), (plain, with_context), (with_context, plain)]
)
def test_a_signature_fits(own, other):
    assert declared(own, on_failure=declared(other)).on_failure.func is other


@pytest.mark.parametrize(
    ("own", "other"), [(plain, renamed), (plain, swapped), (plain, no_default), (plain, fewer), (stars, swapped)]
)
def test_a_signature_that_does_not_fit_is_refused(own, other):
    follower = declared(other)
    with pytest.raises(InvalidTask):
        declared(own, on_failure=follower)


def test_other_values_are_refused():
    for value in (plain, "shop.tasks.note", note_anything.using(run_after=timezone.now())):
        with pytest.raises(InvalidTask):
            declared(plain, on_failure=value)
