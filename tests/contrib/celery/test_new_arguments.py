"""A Celery task that rejects a message's arguments waits for a release that accepts them."""

from functools import partial

import pytest
from celery import Task, signals
from celery.app import trace

from django_pgbus.contrib.celery import arguments, declarations, ending
from django_pgbus.models import BlockedExecution, Release
from django_pgbus.runtime.execution import runnable
from django_pgbus.storage.jobs import missing_code
from django_pgbus.storage.releases import call_shapes
from django_pgbus.tasks.declarations import SIGNATURES
from tests.contrib.celery.app import app
from tests.support import stored
from tests.support.running import run_burst

NAME = "changing"


def old(self, user):
    return [user]


def new(self, user, site=None):
    return [user, site]


def takes_any_keyword(self, user, **more):
    return [user]


class Injecting(Task):
    def __call__(self, **kwargs):
        return self.run(user=1, **kwargs)


@pytest.fixture
def deploy():
    def forget():
        app.tasks.pop(NAME, None)
        missing_code.forget()
        runnable.forget()

    def register(function, **options):
        forget()
        app.task(function, name=NAME, bind=True, shared=False, lazy=False, **options)

    yield register
    forget()


@pytest.mark.django_db(transaction=True)
def test_a_new_argument_waits_for_a_new_worker(deploy):
    Release.objects.all().delete()
    deploy(old, autoretry_for=(OSError,))
    with stored.as_worker():
        result = app.send_task(NAME, [1], {"site": 2})
        run_burst()
    assert (BlockedExecution.objects.get().attempts, result.state) == (0, "PENDING")
    deploy(new)
    run_burst()
    assert result.result == [1, 2]


@pytest.mark.django_db(transaction=True)
def test_a_keyword_that_receivers_add_and_remove_does_not_wait(deploy, request):
    def add(body, **named):
        body[1]["request_id"] = 7

    def remove(kwargs, **named):
        del kwargs["request_id"]

    for signal, receiver in ((signals.before_task_publish, add), (signals.task_prerun, remove)):
        signal.connect(receiver, weak=False)
        request.addfinalizer(partial(signal.disconnect, receiver))
    Release.objects.all().delete()
    deploy(old)
    with stored.as_worker():
        accepted, newer = app.tasks[NAME].delay(1), app.send_task(NAME, [1], {"site": 2})
        run_burst()
    assert (accepted.result, newer.state, BlockedExecution.objects.count()) == ([1], "PENDING", 1)


def test_a_workers_release_stores_the_signature(deploy, monkeypatch):
    deploy(new)
    monkeypatch.setattr(declarations, "is_worker", lambda: True)
    terms = SIGNATURES.declared()[NAME].terms
    assert [call_shapes.accepts(terms, shape) for shape in ("1 site", "1 other", "3")] == [True, False, False]


@pytest.mark.parametrize(
    ("options", "kwargs", "may_work"),
    [
        ({}, {}, False),
        ({"typing": False}, {"site": 2}, True),
        ({"base": Injecting}, {}, True),
        ({"base": Injecting}, {"site": 2}, True),
    ],
)
def test_a_call_that_may_work_waits_only_for_a_known_release(deploy, options, kwargs, may_work):
    deploy(old, **options)
    assert arguments.need_of(NAME, [], kwargs).only_if_declared is may_work


def test_each_shape_of_call_and_each_version_gets_its_own_answer(deploy):
    calls = [([1], {}), ([1, 2], {}), ([1], {"site": 2}), ([1], {"user": 2}), ([1], {"a": 2, "b": 3})]
    for function, accepted in [
        (old, [True, False, False, False, False]),
        (new, [True, True, True, False, False]),
        (takes_any_keyword, [True, False, True, False, True]),
    ]:
        deploy(function)
        assert [arguments.need_of(NAME, *call) is None for call in calls * 2] == accepted * 2


@pytest.mark.parametrize(("base", "may_work"), [(Task, False), (Injecting, True)])
def test_the_wrapper_from_an_earlier_run_is_not_a_hook_of_the_project(deploy, monkeypatch, base, may_work):
    monkeypatch.setattr(trace, "task_has_custom", lambda task, name: True)  # as after a worker has optimized the tracer
    deploy(old, base=base)
    ending.prepare(app.tasks[NAME])
    assert arguments.need_of(NAME, [], {"site": 2}).only_if_declared is may_work
