"""A mistake raises where it is made, with a short message that says what to write instead."""

from __future__ import annotations

import functools
import uuid

import pytest
from asgiref.sync import async_to_sync
from django.core.exceptions import SynchronousOnlyOperation
from django.db import ProgrammingError, transaction
from django.template import Context, Template

from django_pgbus import Batch, InvalidPayload, Snooze, cancel, enqueue_many, publish, subscribe, task
from django_pgbus.compat import InvalidTask
from django_pgbus.events.handlers import handlers
from django_pgbus.models import Message
from django_pgbus.tasks import calls, hints
from django_pgbus.testing import run_enqueued
from tests.storage import jobs
from tests.support.sessions import execute

pytestmark = pytest.mark.django_db


def with_session(function):
    @functools.wraps(function)
    def wrapper(*args, **kwargs):
        return function("session", *args, **kwargs)

    return wrapper


def with_tenant(function):
    @functools.wraps(function)
    def wrapper(tenant, value):
        return function(value)

    return wrapper


@task
def add(a, b=0, /, *, scale=1):
    return (a + b) * scale


@task(takes_context=True)
def in_context(context, value): ...


@task(sensitive=("token",))
@with_session
def injected(session, token):
    return session


@task
@with_tenant
def consumed(value): ...


@with_session
def handler(session, event): ...


@async_to_sync
async def in_coroutine(call):
    call()


@pytest.mark.parametrize(
    ("target", "args", "kwargs"),
    [
        (add, [], {}),
        (add, [1, 2, 3], {}),
        (add, [], {"a": 1}),
        (add, [1], {"countdown": 10}),
        (in_context, [], {}),
        (in_context, [1, 2], {}),
        (in_context, [1], {"context": 1}),
        (consumed, [1], {}),
    ],
)
def test_a_call_that_cannot_run_is_refused(target, args, kwargs):
    with pytest.raises(TypeError):
        target.enqueue(*args, **kwargs)
    with pytest.raises(TypeError):
        async_to_sync(target.aenqueue)(*args, **kwargs)
    with pytest.raises(InvalidPayload):
        enqueue_many(target, [(args, kwargs)])
    assert not Message.objects.exists()


def test_one_wrong_row_refuses_all():
    with pytest.raises(InvalidPayload) as raised:
        enqueue_many(add, [([1], {}), ([], {})])
    assert raised.value.path.startswith("rows[1]")
    assert not Message.objects.exists()


def test_decorators_may_supply_and_consume_arguments():
    results = [injected.enqueue("hunter2"), consumed.enqueue("acme", 1), in_context.enqueue(value=1)]
    assert "hunter2" not in repr(results)
    with Batch(on_finish=injected):
        pass
    with pytest.raises(InvalidTask):
        Batch(on_finish=consumed)
    run_enqueued()
    assert [result.task.get_result(result.id).status for result in results] == ["SUCCESSFUL"] * 3


def test_a_decorator_may_supply_arguments_to_a_handler():
    subscribe("mistakes.injected")(handler)
    assert handlers.pop(f"{__name__}.handler").target is handler


@pytest.mark.parametrize(
    ("mistake", "error", "remedy"),
    [
        (lambda: add(1), TypeError, "add.enqueue("),
        (lambda: add.delay(1), AttributeError, ".enqueue("),
        (lambda: add.apply_async([1]), AttributeError, ".using("),
        (lambda: add.enqueue(1, countdown=10), TypeError, "run_after"),
        (lambda: task(time_limit=1), TypeError, "timeout"),
        (lambda: task(soft_time_limit=1), TypeError, "timeout"),
        (lambda: task(max_retries=1), TypeError, "max_attempts"),
        (lambda: task(rate_limit="10/s"), TypeError, "limits_rate"),
        (lambda: add.update_state(), AttributeError, "report_progress"),
        (lambda: add.AsyncResult("1"), AttributeError, "get_result"),
        (lambda: task(bind=True), TypeError, "takes_context"),
        (lambda: task(compression="gzip"), TypeError, "JSON"),
        (lambda: add.using(countdown=10), TypeError, "run_after=timedelta"),
        (lambda: add.using(queue="mail"), TypeError, "'queue_name'"),
        (lambda: add.using(task_id="a"), TypeError, "result.id"),
        (lambda: add.using(colour="red"), TypeError, "max_attempts"),
        (lambda: add.run(1), AttributeError, ".call("),
        (lambda: add.si(1), AttributeError, "chain("),
        (lambda: add.request, AttributeError, "current_job()"),
        (lambda: add.max_retries, AttributeError, "max_attempts"),
        (lambda: add.enqueue(1).task_id, AttributeError, ".id"),
        (lambda: in_context.call(1), TypeError, "takes_context"),
        (lambda: async_to_sync(in_context.acall)(value=1), TypeError, "takes_context"),
        (lambda: cancel(None), TypeError, "check for None"),
        (lambda: cancel(["1", "2"]), TypeError, "each job"),
        (lambda: cancel(uuid.UUID(int=8)), TypeError, "UUIDField"),
        (lambda: in_coroutine(lambda: add.enqueue(1)), SynchronousOnlyOperation, "add.aenqueue("),
        (lambda: in_coroutine(lambda: enqueue_many(add, [([1], {})])), SynchronousOnlyOperation, "aenqueue_many("),
    ],
)
def test_the_error_names_the_remedy(mistake, error, remedy):
    with pytest.raises(error) as raised:
        mistake()
    assert remedy in str(raised.value)


def test_a_name_with_a_hint_is_still_missing():
    assert [name for name in hints.TASK_ATTRIBUTES if hasattr(add, name)] == ["name"]
    result = add.enqueue(1)
    assert [name for name in hints.RESULT_ATTRIBUTES if getattr(result, name, "missing") != "missing"] == []


def test_call_accepts_a_stand_in_for_the_context():
    assert in_context.call(None, 1) is None
    assert in_context.call(context=None, value=1) is None


def test_templates_do_not_call_a_task():
    assert Template("{{ task.name }}").render(Context({"task": add})) == "add"


@pytest.mark.parametrize("use", [lambda: add.enqueue(1), lambda: publish("a.b"), lambda: add.get_result("1")])
def test_missing_tables_suggest_migrate(use):
    with pytest.raises(ProgrammingError, match=r"manage\.py migrate"), transaction.atomic():
        execute("SET LOCAL search_path = pg_catalog")
        use()


@pytest.mark.parametrize("huge", ["x" * 1_000_000, [0] * 1_000_000, -(10**5000)], ids=["string", "list", "integer"])
def test_an_error_does_not_echo_a_huge_value(huge):
    for mistake in (
        lambda: task(timeout=huge)(add.func),
        lambda: task(max_attempts=huge)(add.func),
        lambda: add.using(priority=huge),
        lambda: add.enqueue(1, **{"x" * 100_000: 1}),
        lambda: publish("a.b", delay=huge),
        lambda: publish("a.b", event_id=[huge]),
        lambda: Batch(on_conflict=huge),
        lambda: Snooze(huge),
    ):
        with pytest.raises((InvalidTask, TypeError, ValueError)) as raised:
            mistake()
        assert len(str(raised.value)) < 500
        assert "set_int_max_str_digits" not in str(raised.value)


def test_a_proxy_decorator_may_inject_arguments():
    def inner(client, order): ...

    class Proxy:
        """Like wrapt's wrappers, it passes for the inner function."""

        __wrapped__ = staticmethod(inner)
        __class__ = property(lambda self: type(inner))

        def __getattr__(self, name):
            return getattr(inner, name)

        def __call__(self, *args):
            return inner("client", *args)

    assert calls.call_error(inner, 1) is not None
    assert calls.call_error(Proxy(), 1) is None


def test_a_template_reads_a_task_without_calling_it():
    assert Template("{{ task.name }}").render(Context({"task": jobs.noop})) == "noop"
