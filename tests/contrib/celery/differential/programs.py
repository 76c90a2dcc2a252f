"""
The programs that run on both sides.

A program is a generator. It yields each condition that it has to wait for, so that all programs run at the same time.
"""

from __future__ import annotations

import asyncio
import uuid
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal

from celery import chain, chord, group
from django.db import connection, transaction

from tests.contrib.celery.differential import journal, tasks
from tests.contrib.celery.differential.app import app
from tests.contrib.celery.differential.journal import effect
from tests.contrib.celery.differential.tasks import add, errback, fail, hang, label, total

EARLY = {}  # These begin before the first worker, which has one child.
PROGRAMS = {}  # These begin when the second worker has replaced it.
MEBIBYTE = 1 << 20


def early(function):
    EARLY[function.__name__] = function
    return function


def program(function):
    PROGRAMS[function.__name__] = function
    return function


def recorded(start, times=1):
    """Return the condition that this program has recorded lines that begin with `start`."""
    return lambda seen: sum(line.startswith(start) for line in seen) >= times


def ended(result):
    return lambda seen: result.ready()


def parked(result):
    def holds(seen):
        with connection.cursor() as cursor:
            cursor.execute("SELECT 1 FROM pgbus_blocked_executions WHERE strpos(payload::text, %s) > 0", [result.id])
            return cursor.fetchone() is not None

    return holds


def active(result):
    return lambda seen: result.id in str(app.control.inspect(limit=1, timeout=60).active())


def outcome(result):
    """Wait for a result, and record what its caller sees."""
    yield ended(result)
    value = result.get(propagate=False)
    effect("got", type(value).__name__ if isinstance(value, BaseException) else value)


def outcome_of_crash(result):
    """
    Tell a task to end its process once the worker lists it as active, and record what its caller sees.

    If a child exits before Celery's pool has read its acknowledgement, the pool gives the task to another child.
    """
    yield recorded("effect waiting to exit")
    yield active(result)
    (journal.FOLDER / f"exit {result.id}").touch()
    yield from outcome(result)


def on_either_side(name, condition):
    """Return a condition for what happens on one side only. The other side waits for as long as that takes."""

    def holds(seen):
        if condition(seen):
            (journal.FOLDER / name).touch()
        return (journal.FOLDER / name).exists()

    return holds


# --- Interruptions, which come first because they take longest ----------------------------------------------


@program
def revoke():
    id = str(uuid.uuid4())
    app.control.revoke(id, reply=True, limit=1, timeout=60)
    yield from outcome(add.apply_async([1, 2], task_id=id))


@program
def terminate():
    result = hang.delay()
    yield recorded("effect hanging")
    yield active(result)
    result.revoke(terminate=True)
    yield recorded("signal task_revoked")


@program
def soft_time_limit():
    yield from outcome(hang.apply_async(soft_time_limit=2))


@program
def caught_soft_time_limit():
    yield from outcome(hang.apply_async(kwargs={"catches": True}, soft_time_limit=2))


@program
def hard_time_limit():
    yield from outcome(hang.apply_async(time_limit=2, link_error=errback.s()))
    yield recorded("effect errback")


@program
def crash():
    yield from outcome_of_crash(tasks.crash.apply_async(link_error=errback.s()))
    yield recorded("effect errback")


@program
def crash_with_acks_late():
    yield from outcome_of_crash(tasks.crash_once.delay())


# --- One task -----------------------------------------------------------------------------------------------


@program
def success():
    yield from outcome(add.delay(1, y=2))


@program
def request():
    yield from outcome(tasks.describe.apply_async(headers={"tenant": "a"}, time_limit=90, soft_time_limit=60))


@program
def routes():
    yield from outcome(tasks.routed.delay())


@program
def ignored_result():
    tasks.unstored.delay()
    yield recorded("signal task_postrun")


@program
def failure():
    yield from outcome(fail.delay())


@program
def expected_failure():
    yield from outcome(tasks.throw.delay())


@program
def late_failure():
    yield from outcome(tasks.fail_late.delay())


@program
def wrong_arguments():
    result = app.send_task("add", [1])
    yield parked(result) if app.conf.broker_url == "pgbus://" else ended(result)


@program
def unstorable_result():
    yield from outcome(tasks.return_object.delay())


@program
def ignore():
    tasks.ignore.delay()
    yield recorded("signal task_postrun")


@program
def reject():
    tasks.reject.delay(requeue=False)
    yield recorded("signal task_postrun")


@program
def reject_and_requeue():
    result = tasks.reject.delay(requeue=True)
    yield lambda seen: result.successful()


@program
def subtask():
    tasks.spawn.delay()
    yield recorded("signal task_postrun", 2)


@program
def waiting_in_a_task():
    yield from outcome(tasks.wait_for_subtask.delay())
    yield recorded("signal task_postrun", 2)


@program
def task_logging():
    yield from outcome(tasks.log.delay())


# --- Retries ------------------------------------------------------------------------------------------------


@program
def retry():
    yield from outcome(tasks.retry.delay(2))


@program
def too_many_retries():
    yield from outcome(tasks.retry.delay(3))


@program
def retry_with_other_arguments():
    yield from outcome(tasks.retry_with.delay("old"))


@program
def autoretry():
    yield from outcome(tasks.autoretry.delay())


# --- Sending ------------------------------------------------------------------------------------------------


@program
def json_types():
    values = [Decimal("1.50"), uuid.UUID(int=1), date(2026, 1, 2), datetime(2026, 1, 2, tzinfo=UTC), (1, 2), {1: 2}]
    yield from outcome(tasks.show.delay([*values, b"bytes", 1e100, 2**70, {"b": 1, "a": 2}]))


@program
def values_that_postgresql_refuses():
    yield from outcome(tasks.show.delay(["\0", float("nan")]))


@program
def pickle():
    yield from outcome(tasks.show.apply_async([{1}], serializer="pickle"))


@program
def compression():
    yield from outcome(tasks.measure.apply_async(["x" * 2 * MEBIBYTE], compression="zlib"))


@program
def uuid_as_id():
    try:
        tasks.retry.apply_async([1], task_id=uuid.uuid4())
    except TypeError:  # The Redis result backend of Celery 5.3 takes only strings.
        effect("refused")
    else:
        yield recorded("effect after_return")


@program
def coroutine():
    async def send():
        return add.delay(1, 2)

    yield from outcome(asyncio.run(send()))


@program
def commit():
    with transaction.atomic():
        result = add.delay(1, 2)
    yield from outcome(result)


@program
def eta():
    due = datetime.now(UTC) + timedelta(seconds=1)
    yield from outcome(tasks.is_due.apply_async([due.timestamp()], eta=due))


@program
def expires():
    yield from outcome(add.apply_async([1, 2], expires=datetime.now(UTC)))


# --- The canvas ---------------------------------------------------------------------------------------------


@program
def link():
    add.apply_async([1, 2], link=add.s(4))
    yield recorded("signal task_postrun", 2)


@program
def errbacks():
    fail.apply_async(link_error=[errback.s(), label.si("the errback task")])
    yield recorded("signal task_postrun", 2)


@program
def chain_of_tasks():
    yield from outcome(chain(add.s(1, 2), add.s(3), add.si(5, 6))())


@program
def failing_chain():
    result = chain(add.s(1, 2), fail.s(), add.s(3)).on_error(errback.s())()
    yield ended(result)
    effect(result.state)


@program
def group_of_tasks():
    yield from outcome(group(add.s(n, n) for n in range(3))())


@program
def chord_of_tasks():
    yield from outcome(chord([add.s(1, 1), add.s(2, 2) | add.s(3)])(total.s()))


@program
def failing_chord():
    body = total.s().on_error(errback.s())
    effect("frozen", id=body.freeze().id)  # The body is never sent, so the journal would not know its id.
    yield from outcome(chord([add.s(1, 1), fail.s()])(body))


@program
def replace():
    yield from outcome((tasks.replace.s(with_group=False) | add.s(4))())


@program
def replace_with_group():
    yield from outcome((tasks.replace.s(with_group=True) | total.s())())


@program
def large_result_in_a_chain():
    yield from outcome((tasks.produce.s(2 * MEBIBYTE) | tasks.measure.s())())


# --- The rows of the guide's table --------------------------------------------------------------------------


@program
def rollback():
    with transaction.atomic():
        result = label.delay("sent before a rollback")
        transaction.set_rollback(True)
    yield on_either_side("rollback", ended(result))
    yield from outcome(add.delay(1, 2))


@program
def large_arguments():
    try:
        result = tasks.measure.delay("x" * 2 * MEBIBYTE)
    except Exception as error:
        effect("raised", type(error).__name__)
    else:
        yield from outcome(result)


@program
def unknown_task():
    app.send_task("unknown")
    yield recorded("signal task_unknown")


@program
def root_handler():
    yield from outcome(tasks.audit.delay())


@program
def printing():
    yield from outcome(tasks.prints.delay())


@program
def distant_eta():
    add.apply_async([1, 2], countdown=3600)
    yield on_either_side("distant_eta", recorded("signal task_received"))


@early
def priorities(workers):
    results = [label.apply_async([priority], priority=priority) for priority in (3, 9, 6)]
    yield lambda seen: all(result.ready() for result in results)
    order = [line.split()[1] for line in (yield recorded("effect", 3)) if line.startswith("effect")]
    effect("order", *order)


@early
def rate_limit(workers):
    yield ended(tasks.limited.delay())
    yield lambda seen: workers.is_replaced()
    yield on_either_side("rate_limit", ended(tasks.limited.delay()))


@early
def killed_worker(workers):
    yield lambda seen: workers.has_finished(4)  # the tasks of the two programs above
    result = hang.delay()
    yield recorded("effect hanging")
    workers.replace()
    yield on_either_side("killed_worker", ended(result))
