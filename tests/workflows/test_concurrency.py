"""Steps and waits in several asyncio tasks or threads take the same path in every run."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import itertools
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor, as_completed
from unittest import mock

import pytest
from asgiref.sync import sync_to_async
from django.db import connections

from django_pgbus import Snooze, TryLater, workflows
from django_pgbus.storage.queues.message import current_job
from django_pgbus.testing import run_enqueued, run_workflow
from django_pgbus.workflows import history, mailbox, patience, scheduling, store
from tests.support.queueing import make_due
from tests.support.sessions import execute
from tests.support.waiting import TIMEOUT_SECONDS
from tests.workflows.scripted import (
    ascripted,
    effects,
    error_classes,
    run_to_end,
    running,
    scripted,
    stored,
    write_effect,
)

pytestmark = pytest.mark.django_db
in_threads = pytest.mark.django_db(transaction=True)


def fails_once(error=ConnectionError):
    return mock.Mock(side_effect=[error, "done"])


async def in_task_group(*calls):
    async with asyncio.TaskGroup() as group:
        for call in calls:
            group.create_task(call)


async def first_of_wait(*calls):
    tasks = [asyncio.create_task(call) for call in calls]
    await asyncio.wait(tasks)
    return [task.result() for task in tasks]


async def until(condition):
    while not condition():  # noqa: ASYNC110
        await asyncio.sleep(0.001)


def submit(pool, function, *args):
    def call():
        try:
            return function(*args)
        finally:
            connections.close_all()

    return pool.submit(contextvars.copy_context().run, call)  # Only a worker passes the job to threads by itself.


@pytest.mark.parametrize("error", [Snooze(1), TryLater(delay=1)], ids=["Snooze", "TryLater"])
def test_no_step_starts_after_a_step_has_postponed_the_job(error):
    ship = fails_once(error)

    def workflow():
        try:
            return workflows.step("ship", ship)
        except Exception:
            workflows.step("refund", write_effect)

    assert (run_to_end(workflow).return_value, effects()) == ("done", [])


async def postponing_beside_waits(func, *names):
    """Run `func` as a step once the waits with these names are stored."""

    async def ship():
        await until(lambda: current_job.get().step_state.known_steps.keys() >= set(names))
        return func()

    return await workflows.astep("ship", ship)


@pytest.mark.parametrize("error", [Snooze(1), TryLater(delay=1)], ids=["Snooze", "TryLater"])
def test_a_wait_that_is_cancelled_because_a_sibling_postponed_the_job_continues(error):
    ship = fails_once(error)

    async def workflow():
        group = in_task_group(workflows.asleep("inner", 60), postponing_beside_waits(ship, "inner", "outer"))
        outcomes = await asyncio.gather(group, workflows.asleep("outer", 60), return_exceptions=True)
        return [repr(one) for one in outcomes]

    assert (run_to_end(workflow, ascripted).return_value, ship.call_count) == (["None", "None"], 2)


@pytest.mark.parametrize("error", [Snooze(1), TryLater(delay=1)], ids=["Snooze", "TryLater"])
def test_a_step_that_postponed_the_job_runs_again_before_a_concurrent_wait_ends(error):
    ship = fails_once(error)

    async def ask():
        await postponing_beside_waits(ship, "reply")
        await workflows.asend("reply", "shipped")

    async def workflow():
        reply = workflows.areceive("reply", key="reply", timeout=None)
        return (await asyncio.gather(reply, ask(), return_exceptions=True))[0]

    with running(workflow):
        result = run_workflow(ascripted.enqueue())

    assert (result.status, ship.call_count) == ("SUCCESSFUL", 2)
    assert result.return_value == "shipped"


@pytest.mark.parametrize("together", [asyncio.gather, in_task_group, first_of_wait])
def test_caught_errors_of_other_tasks_are_final(together):
    funcs = {"a": fails_once(), "b": fails_once()}

    async def workflow():
        try:
            await together(*(workflows.astep(name, func) for name, func in funcs.items()))
        except Exception:
            await workflows.astep("refund", write_effect)
            await workflows.asleep("nap", 60)
            return "refunded"

    assert run_to_end(workflow, ascripted).return_value == "refunded"
    assert max(func.call_count for func in funcs.values()) == 1


@pytest.mark.parametrize("together", [asyncio.gather, in_task_group])
def test_an_uncaught_error_is_retried_although_a_sibling_goes_on(together):
    charge = fails_once()

    async def sibling():
        for name in "xyz":
            await workflows.astep(name, lambda name=name: write_effect(name))

    async def workflow():
        await together(workflows.astep("charge", charge), sibling())

    result = run_to_end(workflow, ascripted)

    assert (result.status, charge.call_count, effects()) == ("SUCCESSFUL", 2, ["x", "y", "z"])


@pytest.mark.parametrize("fails", [False, True])
def test_a_run_stores_its_steps_in_flight_before_it_ends(fails):
    calls, ending = [], mock.Mock(side_effect=[ValueError, None] if fails else None)

    async def slow():
        calls.append("slow")
        await until(lambda: current_job.get().step_state.has_ended)

    async def workflow():
        left_behind = asyncio.create_task(workflows.astep("slow", slow))
        await until(lambda: calls)
        ending(left_behind)

    result = run_to_end(workflow, ascripted)

    assert (result.status, list(stored(result)), calls) == ("SUCCESSFUL", ["slow"], ["slow"])


def test_a_step_that_timed_out_is_not_run_again():
    calls, limits = [], []

    async def charge():
        calls.append("charge")
        limits[0].reschedule(0)
        await asyncio.Event().wait()

    async def workflow():
        try:
            async with asyncio.timeout(0.05 if limits else None) as limit:
                limits.append(limit)
                await workflows.astep("charge", charge)
        except TimeoutError:
            await workflows.asleep("nap", 60)
            return limit.expired()

    assert (run_to_end(workflow, ascripted).return_value, calls) == (True, ["charge"])


def test_a_replay_does_not_sit_through_a_timeout(monkeypatch):
    # Left to itself, the replay would give up at once, and its timeout would not have expired.
    monkeypatch.setattr(scheduling, "CANCEL_GRACE_SECONDS", 2 - 3600)
    limits = []

    async def charge():
        current_job.get().started_at -= 3600
        limits[0].reschedule(0)
        await asyncio.Event().wait()

    async def workflow():
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(3600) as limit:
                limits.append(limit)
                await workflows.astep("charge", charge)
        await workflows.asleep("nap", 60)

    run_to_end(workflow, ascripted)

    assert [limit.expired() for limit in limits] == [True, True]


@pytest.mark.parametrize(("in_gather", "expected"), [(False, "charged"), (True, "late")])
def test_a_sync_step_that_outlasts_its_timeout_has_one_outcome(in_gather, expected):
    outcomes = []

    async def workflow():
        loop, expired = asyncio.get_running_loop(), threading.Event()

        def charge():
            loop.call_soon_threadsafe(limit.reschedule, 0)
            loop.call_soon_threadsafe(loop.call_later, 0.01, expired.set)
            assert expired.wait(TIMEOUT_SECONDS)
            return write_effect("charged")

        try:
            async with asyncio.timeout(0.2 if outcomes else None) as limit:
                step = workflows.astep("charge", charge)
                outcomes.append(await (asyncio.gather(step) if in_gather else step))
        except TimeoutError:
            outcomes.append("late")
        await workflows.asleep("nap", 60)

    run_to_end(workflow, ascripted)

    assert (outcomes, effects()) == ([expected, expected], ["charged"])


def test_concurrent_waits_begin_together_and_are_not_collected_early():
    seen = []

    async def workflow():
        waits = [workflows.areceive(key, key=key, timeout=60 * n, default="none") for n, key in enumerate("ab", 1)]
        seen.append(await asyncio.gather(*waits, return_exceptions=True))

    job = ascripted.enqueue()
    with running(workflow):
        run_workflow(job)
        assert [step.state for step in store.load(int(job.id))] == ["waiting", "waiting"]
        workflows.send("b", 2)
        run_workflow(job)
        assert (stored(job), seen) == ({"a": None, "b": 2}, [])
        run_workflow(job, time_out=True)

    assert (seen, job.attempts) == ([["none", 2]], 1)


@pytest.mark.parametrize("cancels_loser", [False, True])
def test_a_race_of_waits_keeps_its_winner(cancels_loser):
    winners = []

    async def workflow():
        waits = [asyncio.create_task(workflows.areceive(key, key=key)) for key in "ab"]
        done, pending = await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        winners.append([task.result() for task in done])
        if cancels_loser:
            pending.pop().cancel()
        await workflows.areceive("end", key="end")

    job = ascripted.enqueue()
    with running(workflow):
        for key in ("b", "a", "end"):
            run_workflow(job)
            workflows.send(key, key)
        run_workflow(job)

    assert (job.status, {tuple(one) for one in winners}) == ("SUCCESSFUL", {("b",)})
    assert stored(job)["a"] == (None if cancels_loser else "a")


def test_a_wait_lets_a_busy_sibling_reach_its_step():
    async def ask():
        await workflows.astep("first", int)
        await asyncio.sleep(0.05)
        await workflows.astep("ask", lambda: workflows.send("answer", 42), atomic=True)

    async def workflow():
        return await asyncio.gather(workflows.areceive("answer", key="answer"), ask())

    with running(workflow):
        assert run_workflow(ascripted.enqueue()).return_value == [42, None]


def test_a_job_that_catches_its_cancellation_at_a_wait_is_suspended():
    async def workflow():
        wait = asyncio.create_task(workflows.asleep("nap", 60))
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.wait([wait])
        await asyncio.wait([wait])
        await workflows.astep("later", write_effect)

    job = ascripted.enqueue()
    with running(workflow):
        run_enqueued()

    assert (list(stored(job)), effects()) == (["nap"], [])


@in_threads
def test_caught_errors_of_threads_are_final():
    funcs = {"a": fails_once(), "b": fails_once()}

    def workflow():
        with ThreadPoolExecutor() as pool:
            futures = [submit(pool, workflows.step, name, func) for name, func in funcs.items()]
        try:
            return [future.result() for future in futures]
        except ConnectionError:
            workflows.sleep("nap", 60)
            return "refunded"

    assert (run_to_end(workflow).return_value, [func.call_count for func in funcs.values()]) == ("refunded", [1, 1])


@in_threads
def test_an_uncaught_error_of_a_thread_is_retried_although_a_sibling_goes_on(monkeypatch):
    monkeypatch.setattr(history, "GRACE_SECONDS", 0.05)  # In the retry, "other" can only begin after "charge".
    charge = fails_once()

    def workflow():
        was_read = threading.Event()
        with ThreadPoolExecutor() as pool:
            submit(pool, lambda: was_read.wait(TIMEOUT_SECONDS) and workflows.step("other", write_effect))
            try:
                return submit(pool, workflows.step, "charge", charge).result()
            finally:
                was_read.set()

    assert (run_to_end(workflow).return_value, effects()) == ("done", ["effect"])


@in_threads
def test_a_run_waits_for_the_steps_of_its_threads():
    started, pool = threading.Event(), ThreadPoolExecutor()

    def slow(run):
        started.set()
        while not run.has_ended:
            threading.Event().wait(0.001)

    def workflow():
        workflows.step("first", int)
        run = current_job.get().step_state
        submit(pool, workflows.step, "slow", lambda: slow(run))
        assert started.wait(TIMEOUT_SECONDS)

    with pool:
        assert list(stored(run_to_end(workflow, scripted))) == ["first", "slow"]


def test_a_step_that_missed_a_soft_deadline_misses_it_in_the_replay():
    in_time = []

    async def workflow():
        quote = asyncio.create_task(workflows.astep("quote", lambda: until(lambda: effects_seen)))
        done, _ = await asyncio.wait([quote], timeout=0.1)
        in_time.append(bool(done))
        await workflows.astep(f"charge {bool(done)}", lambda: effects_seen.append("charge"))
        await quote
        await workflows.asleep("nap", 60)

    effects_seen = []
    run_to_end(workflow, ascripted)

    assert (in_time, effects_seen) == ([False, False], ["charge"])


def test_a_race_keeps_a_winner_that_awaits_other_work_first():
    winners = []

    async def first():
        await asyncio.sleep(0.1)
        return await workflows.astep("a", lambda: "a")

    async def workflow():
        arms = [asyncio.create_task(one) for one in (first(), workflows.astep("b", lambda: until(lambda: winners)))]
        done, _ = await asyncio.wait(arms, return_when=asyncio.FIRST_COMPLETED)
        winners.append([task.result() for task in done])
        await asyncio.gather(*arms)
        await workflows.asleep("nap", 60)

    run_to_end(workflow, ascripted)

    assert winners == [["a"], ["a"]]


@in_threads
def test_a_race_of_threads_keeps_its_winner():
    booked, winners = threading.Event(), []

    def workflow():
        with ThreadPoolExecutor() as pool:
            slow = submit(pool, workflows.step, "a", lambda: booked.wait(TIMEOUT_SECONDS) and "a")
            fast = submit(pool, lambda: threading.Event().wait(0.1) or workflows.step("b", lambda: "b"))
            winners.append(next(as_completed([slow, fast])).result())
            workflows.step(f"book {winners[-1]}", booked.set)
        workflows.sleep("nap", 60)

    run_to_end(workflow)

    assert winners == ["b", "b"]


@pytest.mark.parametrize("beside", ["nothing", "steps", "work"])
def test_a_replay_skips_a_step_that_was_removed(beside, monkeypatch):
    # Only other work can make the replay wait for the missing step.
    monkeypatch.setattr(history, "GRACE_SECONDS", 0.05 if beside == "work" else 3600)
    names = ["removed"]
    if beside == "work":
        monkeypatch.setattr("django_pgbus.workflows.run.hash_of_code", mock.Mock(side_effect=["old", "new"]))

    async def workflow():
        work = asyncio.create_task(until(lambda: beside != "work"))
        if names:
            await workflows.astep(names.pop(), int)
        await workflows.astep("kept", write_effect)
        work.cancel()
        await asyncio.gather(*(workflows.astep(name, int) for name in ("ab" if beside == "steps" else "")))
        await workflows.asleep("nap", 60)

    assert (run_to_end(workflow, ascripted).status, effects()) == ("SUCCESSFUL", ["effect"])


def test_a_slow_replay_fails_its_attempt_instead_of_changing_the_winner(monkeypatch):
    monkeypatch.setattr(history, "GRACE_SECONDS", 0)
    delays = [0, 3600, 0]

    async def north():
        await asyncio.sleep(delays.pop(0))
        return await workflows.astep("north", lambda: "north")

    async def workflow():
        monkeypatch.setattr(patience, "SECONDS", (0.05 if delays[0] else 3600,))
        south = workflows.astep("south", lambda: until(lambda: len(current_job.get().step_state.known_steps) > 1))
        arms = [asyncio.create_task(one) for one in (north(), south)]
        done, _ = await asyncio.wait(arms, return_when=asyncio.FIRST_COMPLETED)
        await workflows.astep(f"book {(winner := done.pop().result())}", lambda: write_effect(str(winner)))
        await asyncio.gather(*arms)
        await workflows.asleep("nap", 60)

    result = run_to_end(workflow, ascripted)

    assert (result.status, error_classes(result), effects()) == ("SUCCESSFUL", [TimeoutError], ["north"])


@in_threads
def test_a_slow_replay_of_threads_keeps_its_winner(monkeypatch):
    monkeypatch.setattr(history, "GRACE_SECONDS", 0)
    booked, winners = threading.Event(), []

    def workflow():
        with ThreadPoolExecutor() as pool:
            loser = submit(pool, workflows.step, "a", lambda: booked.wait(TIMEOUT_SECONDS) and "a")
            winner = submit(pool, lambda: time.sleep(0.3 * len(winners)) or workflows.step("b", lambda: "b"))
            winners.append(next(as_completed([loser, winner])).result())
            workflows.step(f"book {winners[-1]}", booked.set)
        workflows.sleep("nap", 60)

    run_to_end(workflow)

    assert winners == ["b", "b"]


def test_a_slow_replay_waits_for_the_cancellation_of_a_step(monkeypatch):
    monkeypatch.setattr(scheduling, "CANCEL_GRACE_SECONDS", 0.1)
    started, cancelled = [], []

    async def workflow():
        step = asyncio.create_task(workflows.astep("slow", lambda: started.append(1) or asyncio.sleep(3600)))
        await (asyncio.sleep(0.5) if cancelled else until(lambda: started))
        step.cancel()
        await asyncio.wait([step])
        cancelled.append(step.cancelled())
        await workflows.asleep("nap", 60)

    run_to_end(workflow, ascripted)

    assert cancelled == [True, True]


@contextlib.asynccontextmanager
async def keep_alive(seconds=3600):
    task = asyncio.create_task(asyncio.sleep(seconds))
    try:
        yield
    finally:
        task.cancel()


@pytest.mark.parametrize("background", [0, 3600], ids=["alone", "keep-alive"])
@pytest.mark.parametrize(
    ("cancelled", "error"),
    [("step", ConnectionError()), ("finished step", Snooze(1)), ("wait", ConnectionError())],
    ids=["step", "finished step", "wait"],
)
def test_a_cancellation_is_dropped_if_the_error_that_caused_it_does_not_recur(
    cancelled, error, background, monkeypatch
):
    monkeypatch.setattr(scheduling, "CANCEL_GRACE_SECONDS", 0)
    monkeypatch.setattr(history, "GRACE_SECONDS", 0.5)
    monkeypatch.setattr(patience, "SECONDS", (0.05,))
    errors, started, is_cancelled = [error], [], threading.Event()

    def finishes():
        started.append(True)
        return is_cancelled.wait(TIMEOUT_SECONDS)

    async def hangs():
        started.append(True)
        await until(lambda: len(started) > 1)

    async def work():
        if cancelled == "wait":
            await workflows.asleep("first", 60)
        else:
            await workflows.astep("first", hangs if cancelled == "step" else finishes)
        await workflows.astep("second", write_effect)

    async def fail():
        if errors:
            await until(lambda: started or current_job.get().step_state.known_steps)
            asyncio.get_running_loop().call_later(0.01, is_cancelled.set)
            raise errors.pop()

    @keep_alive(background)
    async def workflow():
        try:
            await in_task_group(work(), fail())
        finally:
            await workflows.astep("close", int)

    result = run_to_end(workflow, ascripted)

    assert (result.status, effects()) == ("SUCCESSFUL", ["effect"])
    assert TimeoutError not in error_classes(result)
    assert len(started) == {"step": 2, "finished step": 1, "wait": 0}[cancelled]


@pytest.mark.parametrize("source", ["step", "code"])
def test_a_slow_replay_waits_for_the_error_that_cancelled_a_step(source, monkeypatch):
    monkeypatch.setattr(scheduling, "CANCEL_GRACE_SECONDS", 0.02)
    started, delays = [], [0, 0.4, 0]

    async def fail():
        await until(lambda: started)
        try:
            if source == "step":
                await workflows.astep("check", mock.Mock(side_effect=ValueError))
            raise ValueError
        finally:
            await asyncio.sleep(delays.pop(0))

    async def workflow():
        # However short the patience is, a stored error is certain to recur.
        monkeypatch.setattr(patience, "SECONDS", (0.01 if source == "step" and delays[0] else 3600,))
        try:
            await in_task_group(workflows.astep("slow", lambda: started.append(1) or asyncio.sleep(3600)), fail())
        except ExceptionGroup:
            await workflows.asleep("nap", 60)

    assert (run_to_end(workflow, ascripted).status, started) == ("SUCCESSFUL", [1])


@pytest.mark.parametrize("background", [0, 3600], ids=["alone", "keep-alive"])
def test_a_replay_may_take_a_lock_in_another_order(background, monkeypatch):
    monkeypatch.setattr(history, "GRACE_SECONDS", 0)
    monkeypatch.setattr(patience, "SECONDS", (0.05 if background else 3600,))
    names = ["a", "b"]

    @keep_alive(background)
    async def workflow():
        lock = asyncio.Lock()

        async def locked(name):
            async with lock:
                await workflows.astep(name, lambda: write_effect(name))

        await asyncio.gather(*map(locked, names))
        names.reverse()
        await workflows.asleep("nap", 60)

    assert (error_classes(run_to_end(workflow, ascripted)), effects()) == ([], ["a", "b"])


def test_the_hash_of_a_workflow_covers_the_modules_with_steps_that_it_imports(tmp_path, monkeypatch):
    files = {"hashed_task": "import hashed_steps, hashed_other", "hashed_steps": "# workflows", "hashed_other": ""}
    for name, source in files.items():
        (tmp_path / f"{name}.py").write_text(source)
    monkeypatch.syspath_prepend(tmp_path)
    with mock.patch.dict(sys.modules):
        __import__("hashed_task")
        hashes = [history.hash_of_code.__wrapped__("hashed_task")]
        for name, source in files.items():
            (tmp_path / f"{name}.py").write_text(f"{source}  # changed")
            hashes.append(history.hash_of_code.__wrapped__("hashed_task"))

    assert [before != after for before, after in itertools.pairwise(hashes)] == [True, True, False]


def test_a_sync_replay_does_not_wait_for_a_step_that_was_removed(monkeypatch):
    monkeypatch.setattr(history, "GRACE_SECONDS", 3600)
    names = ["removed"]

    def workflow():
        if names:
            workflows.step(names.pop(), int)
        workflows.sleep("nap", 60)

    assert run_to_end(workflow).status == "SUCCESSFUL"


def test_long_work_beside_a_wait_is_not_cancelled(monkeypatch):
    clock = mock.Mock(wraps=time)
    monkeypatch.setattr(scheduling, "time", clock)

    async def ask():
        await asyncio.sleep(0.1)
        clock.monotonic = lambda: time.monotonic() + patience.SECONDS[0] / 2
        await asyncio.sleep(0.05)
        await workflows.astep("ask", lambda: workflows.send("answer", 42), atomic=True)

    async def workflow():
        return (await asyncio.gather(workflows.areceive("answer", key="answer"), ask()))[0]

    with running(workflow):
        assert run_workflow(ascripted.enqueue()).return_value == 42


def in_executor(function):
    return asyncio.get_running_loop().run_in_executor(None, function)


WAYS_TO_AWAIT_A_THREAD = {
    "sync_to_async": lambda function: sync_to_async(function, thread_sensitive=False)(),
    "to_thread": asyncio.to_thread,
    "shield": lambda function: asyncio.shield(in_executor(function)),
    "gather": lambda function: asyncio.gather(in_executor(function)),
    "nested": lambda function: asyncio.shield(asyncio.gather(asyncio.shield(in_executor(function)))),
    "wait": lambda function: asyncio.wait([in_executor(function)]),
    "wait_for": lambda function: asyncio.wait_for(in_executor(function), TIMEOUT_SECONDS),
    "as_completed": lambda function: next(asyncio.as_completed([in_executor(function)])),
}


def answer_after(work):
    """Run a job that waits for a message, and sends it in another task once `work()` is done. Return the result."""

    async def ask():
        await until(lambda: "answer" in current_job.get().step_state.known_steps)
        await work()
        await workflows.astep("ask", lambda: workflows.send("answer", 42), atomic=True)

    async def workflow():
        return (await asyncio.gather(workflows.areceive("answer", key="answer"), ask()))[0]

    with running(workflow):
        return run_workflow(ascripted.enqueue())


@pytest.mark.parametrize("way", WAYS_TO_AWAIT_A_THREAD)
def test_a_task_that_awaits_a_thread_beside_a_wait_is_not_cancelled(way, monkeypatch):
    monkeypatch.setattr(patience, "BLOCKED_IN_TEST_SECONDS", TIMEOUT_SECONDS)
    result = answer_after(lambda: WAYS_TO_AWAIT_A_THREAD[way](lambda: time.sleep(10 * scheduling.POLL_SECONDS)))

    assert result.status == "SUCCESSFUL"


@pytest.mark.parametrize("together", [asyncio.gather, in_task_group, first_of_wait])
def test_a_task_whose_subtask_has_just_ended_beside_a_wait_is_not_cancelled(together):
    async def work():
        # Each task ends in another iteration of the event loop, so one ends just before the scheduler looks.
        deadline = time.monotonic() + 20 * scheduling.POLL_SECONDS
        while time.monotonic() < deadline:
            await together(asyncio.sleep(0))

    assert answer_after(work).status == "SUCCESSFUL"


def test_a_job_that_is_suspended_with_an_unfinished_task_runs_again_with_backoff(monkeypatch):
    monkeypatch.setattr(patience, "BLOCKED_IN_TEST_SECONDS", 0)
    is_free, delays = [], []

    async def ask():
        async with asyncio.Semaphore(len(is_free)):  # Another job holds it.
            await workflows.astep("ask", lambda: workflows.send("answer", 42), atomic=True)

    async def workflow():
        return (await asyncio.gather(workflows.areceive("answer", key="answer"), ask()))[0]

    job = ascripted.enqueue()
    with running(workflow):
        for _ in range(2):
            run_workflow(job)
            assert set(stored(job)) == {"answer", patience.UNFINISHED_STEP}
            delays += execute("SELECT extract(epoch FROM due_at - now())::float8 FROM pgbus_delayed")[0]
            make_due(int(job.id))
        is_free.append(True)
        monkeypatch.setattr(patience, "BLOCKED_IN_TEST_SECONDS", TIMEOUT_SECONDS)
        run_workflow(job)

    assert 0 < delays[0] < delays[1] < 3600
    assert (job.return_value, job.attempts, set(stored(job))) == (42, 1, {"answer", "ask"})


def test_a_task_that_a_step_started_is_work_only_while_the_workflow_awaits_it():
    tasks = []

    async def connect():
        tasks.extend(asyncio.create_task(asyncio.sleep(seconds)) for seconds in (3600, 0.2))

    async def ask():
        await workflows.astep("connect", connect)
        await tasks[1]
        await workflows.astep("ask", int)

    async def workflow():
        await asyncio.gather(workflows.areceive("answer", key="answer"), ask())

    with running(workflow):
        assert set(stored(run_workflow(ascripted.enqueue()))) == {"answer", "connect", "ask"}


def test_a_shielded_wait_suspends_the_job():
    async def workflow():
        await asyncio.shield(workflows.asleep("nap", 3600))

    assert run_to_end(workflow, ascripted).status == "SUCCESSFUL"


def test_a_message_ends_a_wait_while_a_sibling_works():
    async def work():
        await workflows.astep("send", lambda: workflows.send("stop", 1), atomic=True)
        await workflows.astep("long", lambda: asyncio.sleep(TIMEOUT_SECONDS))

    async def workflow():
        stop, working = asyncio.create_task(workflows.areceive("stop", key="stop")), asyncio.create_task(work())
        done, _ = await asyncio.wait([stop, working], return_when=asyncio.FIRST_COMPLETED)
        working.cancel()
        return done == {stop}

    assert run_to_end(workflow, ascripted).return_value is True


@pytest.mark.parametrize("is_in_time", [True, False])
def test_a_late_run_ends_its_waits_in_the_order_in_which_they_became_ready(is_in_time):
    async def pay():
        await workflows.areceive("paid", key="paid")
        return await workflows.astep("ship", lambda: asyncio.sleep(0.05, "shipped"))

    async def workflow():
        arms = [asyncio.create_task(one) for one in (workflows.asleep("deadline", 60), pay())]
        done, pending = await asyncio.wait(arms, return_when=asyncio.FIRST_COMPLETED)
        for task in pending:
            task.cancel()
        return [task.result() for task in done]

    job = ascripted.enqueue()
    with running(workflow):
        run_enqueued()
        workflows.send("paid", 1)
        execute("UPDATE pgbus_workflow_messages SET sent_at = now() - %s * interval '1 hour'", [3 if is_in_time else 1])
        execute("UPDATE pgbus_steps SET due_at = now() - interval '2 hours' WHERE name = 'deadline'")
        run_workflow(job)

    assert (job.return_value, mailbox.take("paid")) == ((["shipped"], None) if is_in_time else ([None], "1"))


@in_threads
def test_catching_a_stored_error_of_a_thread_makes_the_errors_of_its_siblings_final():
    charge = fails_once()

    def workflow():
        with ThreadPoolExecutor() as pool:
            futures = [
                submit(pool, lambda: workflows.receive("answer", key="answer", timeout=0)),
                submit(pool, workflows.step, "charge", charge),
            ]
        try:
            return [future.result() for future in futures]
        except Exception:
            workflows.sleep("nap", 60)

    assert (run_to_end(workflow).status, charge.call_count) == ("SUCCESSFUL", 1)


@in_threads
def test_catching_any_error_of_a_thread_makes_the_errors_of_its_siblings_final():
    charge = fails_once()

    def workflow():
        with ThreadPoolExecutor() as pool:
            futures = [submit(pool, int, "not a number"), submit(pool, workflows.step, "charge", charge)]
        try:
            return [future.result() for future in futures]
        except ValueError:
            workflows.sleep("nap", 60)

    assert (run_to_end(workflow).status, charge.call_count) == ("SUCCESSFUL", 1)


@in_threads
def test_an_error_that_is_read_before_the_first_step_also_makes_the_errors_of_its_siblings_final():
    charge = fails_once()

    def workflow():
        was_read = threading.Event()

        def charge_later():
            assert was_read.wait(TIMEOUT_SECONDS)
            return workflows.step("charge", charge)

        try:
            with ThreadPoolExecutor() as pool:
                futures = [submit(pool, int, "not a number"), submit(pool, charge_later)]
                try:
                    return [future.result() for future in futures]
                finally:
                    was_read.set()
        except ValueError:
            workflows.sleep("nap", 60)

    assert (run_to_end(workflow).status, charge.call_count) == ("SUCCESSFUL", 1)
