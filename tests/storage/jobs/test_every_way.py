"""
Every task option, through every way of creating a job and every way of ending one.

`tests/guarantees` checks what each ending promises for every kind of work and pool.
"""

from __future__ import annotations

import itertools
import uuid

import pytest
from django.db import connection

from django_pgbus import cancel
from django_pgbus.compat import InvalidTask, task_enqueued
from django_pgbus.exceptions import InvalidSchedule
from django_pgbus.models import Slot
from django_pgbus.runtime.execution import killed
from django_pgbus.storage.jobs import operations, recover
from django_pgbus.tasks.task import TASK_KEYWORDS as TASK_OPTIONS
from django_pgbus.testing import inline, run_enqueued
from tests.brokers.inbox_tasks import inbox_settings
from tests.storage.jobs import option_tasks as tasks
from tests.storage.jobs.option_tasks import OPTIONS
from tests.storage.jobs.ways import REFUSED, WAYS, assert_applies, left_behind, make_ready, purge, result_of, start
from tests.support import queueing
from tests.support.sessions import execute
from tests.support.transports import MEMORY_TRANSPORT

pytestmark = pytest.mark.django_db


# --- ways of creating a job -----------------------------------------------------------------------


# --- ways of ending a job -------------------------------------------------------------------------


def succeed(id):
    make_ready(id)
    run_enqueued()
    assert tasks.depths == [len(connection.atomic_blocks) + 1 + result_of(id).task.transactional]
    return "succeeded"


def fail_and_succeed(id):
    queueing.fail(start(id), delay=60)
    return succeed(id)


def die(id):
    queueing.dead_letter(start(id))
    return "dead"


def discard_dead_letter(id):
    die(id)
    operations.discard_dead([id])
    return "discarded"


def expire(id):
    delivery = start(id)
    queueing.dead_letter(delivery, reason="expired")
    return "discarded"


def time_out(id):
    delivery = start(id)
    execute("UPDATE pgbus_messages SET attempts = 100 WHERE id = %s", [id])
    killed.fail_timed_out(id, delivery.delivery, max_attempts=1, ran_for=1, worker=str(uuid.uuid4()))
    return "dead"


def cancel_waiting(id):
    assert cancel(id)
    return "discarded"


def cancel_snoozed(id):
    queueing.snooze(start(id))
    return cancel_waiting(id)


def cancel_running(id):
    delivery = start(id)
    execute("UPDATE pgbus_messages SET started = true WHERE id = %s", [id])
    assert cancel(id)
    delivery.discard = True
    inline._InlineExecutor().run_and_settle(delivery)
    return "discarded"


def cancel_and_lose_lease(id):
    start(id)
    execute("UPDATE pgbus_messages SET started = true WHERE id = %s", [id])
    assert cancel(id)
    queueing.expire_leases(id)
    recover.requeue_expired([id], 0)
    return "discarded"


ENDINGS = [
    succeed,
    fail_and_succeed,
    die,
    discard_dead_letter,
    expire,
    time_out,
    cancel_waiting,
    cancel_snoozed,
    cancel_running,
    cancel_and_lose_lease,
    purge,
]


# --- the test -------------------------------------------------------------------------------------


def cases():
    """Yield every option and way with all endings, and for the quick tier a third of them with one ending each."""
    for number, (option, way) in enumerate(itertools.product(OPTIONS, WAYS)):
        if way == "restart" and option in {"transactional", "ordered"}:  # Such a task cannot call restart().
            continue
        if option in REFUSED.get(way, ()):
            yield pytest.param(option, way, [], id=f"{option}-{way}-refused")
            continue
        yield pytest.param(option, way, ENDINGS, marks=pytest.mark.ci, id=f"{option}-{way}-all")
        if number % 3 == 0:
            ending = ENDINGS[number // 3 % len(ENDINGS)]
            yield pytest.param(option, way, [ending], id=f"{option}-{way}-{ending.__name__}")


@pytest.fixture
def announced(settings):
    """Configure the inbox, and return the results that `task_enqueued` is sent with."""
    settings.PGBUS = inbox_settings({"TRANSPORT": MEMORY_TRANSPORT}, TASKS=[t.module_path for t in OPTIONS.values()])
    results = []

    def receive(task_result, **kwargs):
        results.append(task_result)

    task_enqueued.connect(receive)
    yield results
    task_enqueued.disconnect(receive)


@pytest.mark.parametrize(("option", "way", "endings"), list(cases()))
def test_an_option_applies_and_leaves_nothing_behind(option, way, endings, announced):
    task = OPTIONS[option]
    if not endings:
        with pytest.raises((InvalidTask, InvalidSchedule)):
            WAYS[way](task)
        assert_nothing_is_left()
        return
    WAYS[way](task)
    ids = [int(result.id) for result in announced if result.task.func is task.func]
    (id,) = ids[1:] if way == "restart" else ids
    assert_applies(task, way, id)
    for ending in endings:
        tasks.depths.clear()
        tasks.failures.clear()
        execute("SAVEPOINT created")  # Not atomic(), inside which a workflow cannot run.
        state = ending(id)
        assert state == operations.find(id).state, ending.__name__
        run_enqueued(raise_failures=False)  # the rest of its chain, its parent and the end of its batch
        assert tasks.failures == ([id] if task.on_failure and state != "succeeded" else []), ending.__name__
        if option == "ordered" and state == "dead":  # It halts its key.
            assert Slot.objects.get().message_id == id
            operations.discard_dead([id])
        assert_nothing_is_left()
        execute("ROLLBACK TO SAVEPOINT created")


def assert_nothing_is_left():
    assert left_behind() == []


def test_every_option_of_a_task_is_covered():
    covered = {name for task in OPTIONS.values() for name in TASK_OPTIONS if getattr(task, name)}
    # `retry_on` is read with `no_retry_on`, and `takes_context` is not stored with a job.
    assert set(TASK_OPTIONS) - covered == {"retry_on", "takes_context"}
