"""A long job shows where it is: what the heartbeat finds and stores, and what a forced cancellation keeps."""

from __future__ import annotations

import asyncio
import gc
import json
import threading
from io import StringIO
from types import SimpleNamespace

import pytest
from asgiref.sync import SyncToAsync, sync_to_async
from django.core.management import call_command
from django.db import connections, transaction
from django.urls import reverse

from django_pgbus import JobCancelled, cancel, signals, task, workflows
from django_pgbus.exceptions import TaskTimeout
from django_pgbus.models import Message
from django_pgbus.runtime.execution import killed, sampling
from django_pgbus.storage.queues import stacks
from django_pgbus.storage.queues.stacks import Frame
from tests.support.markup import ESCAPED, EVIL, harmless
from tests.support.queueing import COMMITTED, claim_one, put, requeue
from tests.support.running import a_worker
from tests.support.sessions import sessions
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = COMMITTED
reads_frames = pytest.mark.skipif(not sampling.CAN_READ_FRAMES, reason="Without the GIL, the place is unknown.")

FRAMES = [Frame(file="shop/tasks.py", line=7, function="charge", in_project=True)]
here = SimpleNamespace()


@pytest.fixture(autouse=True)
def _events():
    here.started, here.finish = threading.Event(), threading.Event()
    yield
    here.finish.set()
    SyncToAsync.single_thread_executor.submit(connections.close_all).result(TIMEOUT_SECONDS)


def hang():
    password = "hunter" + "2"  # noqa: F841
    here.started.set()
    while not here.finish.wait(0.05):
        pass


async def ahang():
    here.started.set()
    while not here.finish.is_set():  # noqa: ASYNC110
        await asyncio.sleep(0.05)


async def block():
    hang()


@task
def in_a_thread():
    hang()


@task
def in_a_step():
    workflows.step("hang", hang)


@task
async def in_a_coroutine():
    await ahang()


@task
async def in_an_async_step():
    await workflows.astep("hang", ahang)


@task
async def in_sync_to_async():
    await sync_to_async(hang)()


@task
async def in_to_thread():
    await asyncio.to_thread(hang)


@task
async def blocks_the_loop():
    hang()


@task
async def blocks_the_loop_in_another_task():
    await asyncio.gather(block())


@task
def returns_a_coroutine():
    return ahang()


@task
def returns_a_coroutine_that_calls_a_thread():
    return sync_to_async(hang)()


@task
def below_a_library():
    # The name of the module makes these frames those of the standard library.
    namespace = {"__name__": "json"}
    source = "def deep(n, call):\n    return deep(n - 1, call) if n else call()"
    exec(compile(source, f"/odd/{'é' * 5000}\udcff.py", "exec"), namespace)
    function = namespace["deep"]
    function.__code__ = function.__code__.replace(co_name="de\x00ep")
    here.started.set()
    function(200, here.finish.wait)


def recorded(worker, result):
    """Make the running job a long one, and return its stack."""
    assert here.started.wait(TIMEOUT_SECONDS)
    (job,) = worker.process._held.all()
    job.started_at -= 3600
    until(lambda: stacks.read(int(result.id)))
    return stacks.read(int(result.id))


def functions(id):
    return [frame.function for frame in stacks.read(int(id)).frames if frame.in_project]


@reads_frames
@pytest.mark.parametrize(
    ("function", "expected"),
    [
        (in_a_thread, ["in_a_thread", "hang"]),
        (in_a_step, ["in_a_step", "hang"]),
        (in_a_coroutine, ["in_a_coroutine", "ahang"]),
        (in_an_async_step, ["in_an_async_step", "ahang"]),
        (in_sync_to_async, ["in_sync_to_async", "hang"]),
        (in_to_thread, ["in_to_thread", "hang"]),
        (blocks_the_loop, ["blocks_the_loop", "hang"]),
        (blocks_the_loop_in_another_task, ["blocks_the_loop_in_another_task", "block", "hang"]),
        (returns_a_coroutine, ["ahang"]),
        (returns_a_coroutine_that_calls_a_thread, ["hang"]),
    ],
    ids=lambda value: getattr(value, "name", ""),
)
def test_a_long_job_shows_where_it_is(function, expected):
    result = function.enqueue()
    with a_worker(beat=0.1) as worker:
        try:
            recorded(worker, result)
            until(lambda: functions(result.id) == expected)
            assert "hunter2" not in json.dumps(Message.objects.get().stack)
        finally:
            here.finish.set()


@reads_frames
def test_a_deep_stack_with_odd_names_is_bounded_and_keeps_the_projects_line():
    result = below_a_library.enqueue()
    with a_worker(beat=0.1) as worker:
        recorded(worker, result)
        until(lambda: stacks.read(int(result.id)).frames[-1].function == "wait")
        frames = stacks.read(int(result.id)).frames
        here.finish.set()
    assert (frames[0].file, frames[0].function) == ("tests/worker/test_stacks.py", "below_a_library")
    assert len(frames) == sampling.MAX_INNERMOST_FRAMES + 1
    assert max(len(frame.file) for frame in frames) == sampling.MAX_NAME_CHARACTERS


def test_a_short_job_costs_no_frames_and_no_statement(monkeypatch, django_assert_num_queries):
    put()
    job = claim_one()
    job.started, job.started_at = True, job.confirmed_at
    monkeypatch.setattr(sampling, "sys", None)
    with django_assert_num_queries(0):
        stacks.store(sampling.Sampler(lease=3600).sample([job]), "w")


def test_only_a_change_is_written(django_assert_num_queries):
    put()
    job = claim_one()
    with django_assert_num_queries(2):
        for frames in (FRAMES, list(FRAMES), FRAMES * 2):
            stacks.store({job: frames}, "w")
    assert stacks.read(job.id).frames == FRAMES * 2


def test_a_locked_row_is_skipped_and_written_later():
    put()
    job = claim_one()
    with sessions() as heartbeat:
        with transaction.atomic():
            Message.objects.select_for_update().get()
            heartbeat.do(stacks.store, {job: FRAMES}, "w")
            assert stacks.read(job.id) is None
        heartbeat.do(stacks.store, {job: FRAMES}, "w")
    assert stacks.read(job.id).frames == FRAMES


def test_a_stack_belongs_to_one_claim():
    put()
    first = claim_one()
    stacks.store({first: FRAMES}, "w")
    requeue(first)
    assert stacks.read(first.id) is None
    claim_one()
    stacks.store({first: FRAMES * 2}, "w")
    assert stacks.read(first.id) is None


def test_a_failure_costs_no_heartbeat(monkeypatch):
    reported = []

    def note(exception, **kwargs):
        reported.append(exception)

    monkeypatch.setattr(sampling.Sampler, "sample", lambda self, jobs: 1 / 0)
    signals.loop_failed.connect(note)
    result = in_a_thread.enqueue()
    here.finish.set()
    with a_worker(beat=0.1) as worker:
        until(lambda: len(reported) > 1)
        until(lambda: result.refresh() or result.is_finished)
        assert worker.process._heartbeat.alive
    signals.loop_failed.disconnect(note)
    assert result.status == "SUCCESSFUL"


@reads_frames
def test_a_sample_that_blocks_delays_only_the_next_sample(monkeypatch):
    """A finalizer of a job's variable can run, and block, in the thread that drops its frame."""
    samples, unblock = [], threading.Event()

    def blocked(jobs):
        samples.append(jobs)
        unblock.wait(TIMEOUT_SECONDS)
        return dict.fromkeys(jobs, FRAMES)

    monkeypatch.setattr(sampling, "_take_sample", blocked)
    put()
    job = claim_one()
    job.started, job.started_at = True, 0.0
    sampler = sampling.Sampler(lease=0.01)
    assert [sampler.sample([job]), sampler.sample([job])] == [{}, {}]
    assert until(lambda: samples) == [[job]]
    unblock.set()
    until(lambda: sampler.sample([job]) == {job: FRAMES})


@reads_frames
def test_python_3_11_collects_no_garbage_while_it_lists_the_frames(monkeypatch):
    collecting = []
    old_python = SimpleNamespace(
        version_info=(3, 11, 2), _current_frames=lambda: collecting.append(gc.isenabled()) or {}
    )
    monkeypatch.setattr(sampling, "sys", old_python)
    sampling._stacks_by_thread(set())
    assert (collecting, gc.isenabled()) == ([False], True)


@pytest.mark.parametrize("in_coroutine", [False, True])
def test_python_3_11_collects_no_garbage_while_it_fetches_a_frame(monkeypatch, in_coroutine):
    """The collector must be running again before a frame is dropped, because a finalizer can block."""
    collecting = []

    class Fetched:
        """Stands for a frame, or for a coroutine."""

        f_globals, f_code, f_lineno, cr_await = globals(), hang.__code__, 1, None

        @property
        def f_back(self):
            collecting.append(("fetched", gc.isenabled()))

        @property
        def cr_frame(self):
            collecting.append(("fetched", gc.isenabled()))
            return Fetched()

        def __del__(self):
            collecting.append(("dropped", gc.isenabled()))

    coroutine = Fetched()
    old_python = SimpleNamespace(version_info=(3, 11, 2), _current_frames=lambda: {1: Fetched(), 2: Fetched()})
    monkeypatch.setattr(sampling, "sys", old_python)
    monkeypatch.setattr(sampling, "CoroutineType", Fetched)
    if in_coroutine:
        calls = sampling._stack_of_coroutine(SimpleNamespace(get_coro=lambda: coroutine))
    else:
        calls = sampling._stacks_by_thread({1})[1]
    assert [call.code for call in calls] == [hang.__code__]
    assert set(collecting) == {("fetched", False), ("dropped", True)}


@reads_frames
def test_a_sample_that_fails_is_reported_and_the_next_one_is_taken(monkeypatch):
    reported = []
    monkeypatch.setattr(signals, "report_error", lambda part, error: reported.append(error))
    monkeypatch.setattr(sampling, "_take_sample", lambda jobs: dict.fromkeys(jobs, FRAMES) if reported else 1 / 0)
    put()
    job = claim_one()
    job.started, job.started_at = True, 0.0
    sampler = sampling.Sampler(lease=0.01)
    until(lambda: sampler.sample([job]) == {job: FRAMES})
    assert [type(error) for error in reported] == [ZeroDivisionError]


@reads_frames
@pytest.mark.parametrize("force", [True, False])
def test_a_forced_cancellation_keeps_the_frames(force):
    result = (in_a_thread if force else in_a_coroutine).enqueue()
    with a_worker(beat=0.1) as worker:
        recorded(worker, result)
        cancel(result, force=force)
        until(lambda: result.refresh() or result.is_finished)
    (error,) = result.errors
    assert (error.exception_class, "hang" in error.traceback) == (JobCancelled, force)


@pytest.mark.parametrize("force", [True, False])
def test_a_killed_job_keeps_its_frames_and_names_the_cause(force):
    result = in_a_thread.enqueue()
    job = claim_one()
    stacks.store({job: FRAMES}, "w")
    if force:
        cancel(result, force=True)
    killed.fail_timed_out(job.id, job.delivery, max_attempts=1, ran_for=1, worker="w")
    result.refresh()
    error = result.errors[0]
    assert (error.exception_class, "shop/tasks.py" in error.traceback) == (TaskTimeout, True)
    assert ("time limit" in error.traceback) is not force


@pytest.mark.django_db
def test_the_page_and_the_command_show_the_frames_as_text(admin_client):
    in_a_thread.enqueue()
    job = claim_one()
    stacks.store({job: [Frame(file="a\x1b[2J.py", line=1234, function=EVIL, in_project=True)]}, "w")
    page = harmless(admin_client, reverse("admin:pgbus_message_change", args=[job.id]))
    assert ("line 1234, in " in page, ESCAPED in page) == (True, True)
    call_command("pgbus", "show", str(job.id), stdout=(text := StringIO()))
    assert (f"line 1234, in {EVIL}" in text.getvalue(), "\x1b" in text.getvalue()) == (True, False)
    call_command("pgbus", "show", str(job.id), "--json", stdout=(text := StringIO()))
    assert json.loads(text.getvalue())["stack"]["frames"][0]["line"] == 1234


def test_the_mcp_tools_show_the_frames():
    pytest.importorskip("mcp")
    from django_pgbus.observability.mcp.tools import jobs, why

    in_a_thread.enqueue()
    job = claim_one()
    assert jobs.pgbus_job(job.id).stack is None
    stacks.store({job: FRAMES}, "w")
    assert jobs.pgbus_job(job.id).stack.frames == FRAMES
    assert "shop/tasks.py" in repr(why.pgbus_why(job.id))
