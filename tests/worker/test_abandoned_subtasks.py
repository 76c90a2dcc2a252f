"""A run that raises keeps its key while the asyncio tasks that it has started are alive, for at most a lease."""

from __future__ import annotations

import asyncio
import contextvars
import functools
import threading

import pytest

from django_pgbus import Snooze, ensures_uniqueness, limits_concurrency, publish, signals, subscribe, task, workflows
from django_pgbus.events import subscriptions
from django_pgbus.events.handlers import handlers
from django_pgbus.models import DeadLetter, Subscription
from django_pgbus.runtime.execution import thread_calls
from tests.support.consumer_groups import ALL_STREAMS, COMMITTED_WITH_AUTH, _only_declared_groups, failed
from tests.support.ranges import a_group, a_stream
from tests.support.running import a_worker
from tests.support.waiting import until

__all__ = ["_only_declared_groups"]

pytestmark = [pytest.mark.usefixtures("_only_declared_groups"), *COMMITTED_WITH_AUTH]

LONG_LEASE_SECONDS = 1000


class Scene:
    """A run awaits `form()`, which raises and leaves `push()` running until `may_end` is set."""

    def __init__(self):
        self.form = failed_gather
        self.may_end = threading.Event()
        self.is_pushing = False
        self.subtask = None
        self.pauses = 0
        self.reported = []
        self.was_pushing_at_end = []


async def push():
    scene.is_pushing = True
    try:
        while not scene.may_end.is_set():  # noqa: ASYNC110  (Another thread sets it.)
            await asyncio.sleep(0.01)
    finally:
        scene.is_pushing = False


async def refuse(error=ValueError):
    raise error


async def failed_gather():
    await asyncio.gather(push(), refuse())


async def snoozed_gather():
    await asyncio.gather(push(), refuse(Snooze(3600)))


async def failed_gather_in_a_step():
    await workflows.astep("push", failed_gather)


async def subtask_that_starts_another():
    async def hand_over():
        await asyncio.sleep(0.01)
        scene.subtask = asyncio.create_task(push())

    await asyncio.gather(hand_over(), refuse())


async def detached_subtask():
    scene.subtask = asyncio.create_task(push(), context=contextvars.Context())
    await asyncio.sleep(0)
    await refuse()


scene = Scene()


@pytest.fixture(autouse=True)
def _scene(monkeypatch):
    scene.__init__()
    pause = thread_calls._Run.pause

    async def count_pause(run):
        scene.pauses += 1
        await pause(run)

    def note_report(call, **kwargs):
        scene.reported.append(call)

    def note_end(**kwargs):
        scene.was_pushing_at_end.append(scene.is_pushing)

    monkeypatch.setattr(thread_calls._Run, "pause", count_pause)
    endings = (signals.task_dead_lettered, signals.entry_dead_lettered, signals.task_snoozed)
    signals.call_outlived_job.connect(note_report)
    for signal in endings:
        signal.connect(note_end)
    yield
    signals.call_outlived_job.disconnect(note_report)
    for signal in endings:
        signal.disconnect(note_end)


def plain(function):
    return functools.wraps(function)(lambda: function())


@limits_concurrency(to=1, key="customer")
@task(max_attempts=1)
async def limited():
    await scene.form()


@ensures_uniqueness(key="customer")
@task(max_attempts=1)
async def unique():
    await scene.form()


@limits_concurrency(to=1, key="customer")
@task(max_attempts=1)
@plain
async def decorated():
    await scene.form()


@task(max_attempts=1)
async def without_key():
    await scene.form()


@subscribe("abandoned.paid", max_attempts=1)
@limits_concurrency(to=1, key="customer")
async def handle_event(event):
    await scene.form()


async def handle_entry(entry):
    await scene.form()


def publish_to_limited_handler():
    Subscription.objects.all().delete()  # Another handler's pattern could match too.
    subscriptions.declare([handlers[f"{__name__}.handle_event"]])
    publish("abandoned.paid", {})


def append_for_keyed_handler():
    a_stream(entries=1)
    a_group(handle_entry, key=lambda entry: "customer", max_attempts=1)


def append_for_handler_without_key():
    a_stream(entries=1)
    a_group(handle_entry, max_attempts=1)


WITH_KEY = {
    "limited task": limited.enqueue,
    "unique task": unique.enqueue,
    "limited event handler": publish_to_limited_handler,
    "stream handler": append_for_keyed_handler,
}
EACH_WITH_KEY = pytest.mark.parametrize("send", WITH_KEY.values(), ids=WITH_KEY)


def run_until(condition):
    """Run a worker, let `push()` end once `condition()` holds or the run has ended, and wait for the run's end."""
    with a_worker("default,@events", lease=LONG_LEASE_SECONDS, **ALL_STREAMS):
        try:
            until(lambda: condition() or scene.was_pushing_at_end)
        finally:
            scene.may_end.set()
        until(lambda: scene.was_pushing_at_end and not scene.is_pushing)


def has_waited():
    return scene.pauses > 3


def never():
    return False


@EACH_WITH_KEY
def test_a_failed_run_keeps_its_key_until_its_subtask_ends(send):
    send()
    run_until(has_waited)
    assert (has_waited(), scene.was_pushing_at_end, scene.reported) == (True, [False], [])
    assert DeadLetter.objects.count() + len(failed()) == 1


@pytest.mark.parametrize("form", [snoozed_gather, failed_gather_in_a_step, subtask_that_starts_another])
def test_other_ways_to_leave_a_subtask_keep_the_key_too(form):
    scene.form = form
    limited.enqueue()
    run_until(has_waited)
    assert (has_waited(), scene.was_pushing_at_end) == (True, [False])


@EACH_WITH_KEY
def test_a_subtask_that_never_ends_keeps_the_key_for_one_lease(send, monkeypatch):
    monkeypatch.setattr(
        thread_calls.aborting, "lease_seconds", lambda held: 0.2 if scene.pauses else LONG_LEASE_SECONDS
    )
    send()
    run_until(never)
    assert (scene.was_pushing_at_end, scene.reported) == ([True], ["push()"])


def test_the_subtask_of_a_coroutine_that_a_sync_decorator_returns_ends_with_its_loop():
    decorated.enqueue()
    run_until(never)
    assert (scene.was_pushing_at_end, scene.pauses) == ([False], 0)


@pytest.mark.parametrize(
    ("send", "form"),
    [
        (without_key.enqueue, failed_gather),
        (append_for_handler_without_key, failed_gather),
        (limited.enqueue, refuse),
        (limited.enqueue, detached_subtask),
    ],
    ids=["task without a key", "stream handler without a key", "no subtask", "task outside the job"],
)
def test_a_run_without_a_key_or_without_subtasks_does_not_wait(send, form):
    scene.form = form
    send()
    run_until(never)
    assert (scene.pauses, scene.reported) == (0, [])
