"""A run that has lost its lease ends even if it catches its interrupt, or else the worker warns once."""

from __future__ import annotations

import asyncio
import copy
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from types import SimpleNamespace
from unittest import mock

import pytest
from asgiref.sync import sync_to_async
from django.db import OperationalError

from django_pgbus import concurrency, current_job, limits_concurrency, task, workflows
from django_pgbus.exceptions import TaskSuperseded, TaskTimeout
from django_pgbus.models import EntryException
from django_pgbus.runtime.execution import aborting, timeouts
from django_pgbus.runtime.execution.executor import Executor, Superseded
from django_pgbus.runtime.execution.timeouts import HARD_MARGIN_SECONDS, Aborted, TimeoutWatch
from django_pgbus.storage.queues import leases
from django_pgbus.streams import logs
from django_pgbus.worker.lost_runs import LostRuns
from django_pgbus.worker.pools import child
from tests.support.queueing import COMMITTED, claim_one, holding
from tests.support.ranges import a_group, a_stream, empty_registries
from tests.support.running import a_worker
from tests.support.sessions import execute
from tests.support.waiting import until

pytestmark = COMMITTED

seen = SimpleNamespace(runs=0, is_inside=False, caught=[], may_end=False)


@pytest.fixture(autouse=True)
def _seen():
    vars(seen).update(runs=0, is_inside=False, caught=[], may_end=False)
    yield
    seen.may_end = True


@pytest.fixture
def short_margin(monkeypatch):
    monkeypatch.setattr(timeouts, "HARD_MARGIN_SECONDS", 0.3)


def idle():
    seen.is_inside = True
    while not seen.may_end:
        time.sleep(0.005)


def catch_errors():
    """In the first run, go on after each `Exception`."""
    seen.runs += 1
    if seen.runs > 1:
        return
    try:
        while not seen.may_end:
            try:
                idle()
            except Exception as error:
                seen.caught.append(type(error))
    except BaseException as error:
        seen.caught.append(type(error))
        raise


@limits_concurrency(to=1, key="erp")
@task
def in_thread():
    catch_errors()


@limits_concurrency(to=1, key="erp")
@task
def in_step():
    workflows.step("rows", catch_errors)


@limits_concurrency(to=1, key="erp")
@task(transactional=True)
def in_transaction():
    catch_errors()


async def catch_cancellations(entry=None):
    seen.runs += 1
    if seen.runs > 1:
        return
    seen.is_inside = True
    while True:
        try:
            await asyncio.sleep(60)
        except asyncio.CancelledError as error:
            seen.caught.append(type(error))
            if len(seen.caught) == 2:
                raise


@limits_concurrency(to=1, key="erp")
@task
async def in_coroutine():
    await catch_cancellations()


@limits_concurrency(to=1, key="erp")
@task
def in_returned_coroutine():
    return catch_cancellations()


@limits_concurrency(to=1, key=lambda token: f"erp-{token}")
@task(sensitive=("token",))
def with_secret(token): ...


def in_stream(entry):
    catch_errors()


@pytest.mark.usefixtures("short_margin")
@pytest.mark.parametrize(
    ("declared", "expected"),
    [
        (in_thread, [TaskSuperseded, Aborted]),
        (in_step, [TaskSuperseded, Aborted]),
        (in_transaction, [TaskSuperseded, Aborted]),
        (in_coroutine, [asyncio.CancelledError, asyncio.CancelledError]),
        (in_returned_coroutine, [asyncio.CancelledError, asyncio.CancelledError]),
    ],
    ids=["thread", "step", "transaction", "coroutine", "returned coroutine"],
)
def test_a_released_job_that_catches_its_interrupt_ends(declared, expected):
    job = declared.enqueue()
    with a_worker(beat=0.1):
        until(lambda: seen.is_inside)
        assert concurrency.release("erp", even_running=True) == 1
        until(lambda: len(seen.caught) == 2)
        until(lambda: job.refresh() or job.is_finished)
    assert seen.caught == expected
    assert job.status == "SUCCESSFUL"


@pytest.mark.usefixtures("short_margin")
@pytest.mark.parametrize(
    ("handler", "expected"),
    [(in_stream, [TaskSuperseded, Aborted]), (catch_cancellations, [asyncio.CancelledError] * 2)],
)
def test_a_stream_handler_that_catches_its_interrupt_ends_and_its_entry_does_not_fail(handler, expected, request):
    logs.forget()
    request.addfinalizer(logs.forget)
    with empty_registries():
        a_stream(entries=1)
        a_group(handler)
        with a_worker(beat=0.1, streams=("*",)):
            until(lambda: seen.is_inside)
            execute("UPDATE pgbus_stream_leases SET token = gen_random_uuid()")
            until(lambda: len(seen.caught) == 2)
    assert seen.caught == expected
    assert not EntryException.objects.exists()


def test_a_lost_run_gets_the_margin_to_clean_up_and_never_ends_its_process():
    in_thread.enqueue()
    job = claim_one()
    watch = TimeoutWatch()
    outcomes = []
    run = Executor(worker="w", watch=watch).prepare(job)
    threading.Thread(target=lambda: outcomes.append(run.sync()), daemon=True).start()
    until(lambda: seen.is_inside)
    job.superseded = True
    lost_at = time.monotonic()
    watch.interrupt(lost_at)
    until(lambda: seen.caught)
    watch.interrupt(lost_at + HARD_MARGIN_SECONDS - 1)
    assert watch.next_deadline() == lost_at + HARD_MARGIN_SECONDS
    assert watch.interrupt(lost_at + 100 * HARD_MARGIN_SECONDS) == []
    until(lambda: outcomes)
    assert type(outcomes[0]) is Superseded


def warnings_about(caplog, **state):
    with_secret.enqueue("hunter2")
    job = claim_one()
    for name, value in ({"started": True, "superseded": True} | state).items():
        setattr(job, name, value)
    lost = LostRuns(cancel_coroutine=lambda job: None)
    lost.add(job, 0)
    for now in range(100):
        lost.check(now)
    return job, [one for one in caplog.records if getattr(one, "pgbus", {}).get("signal") == "lost_run_continues"]


def test_a_run_that_nothing_stops_is_reported_once_with_its_masked_key(caplog):
    job, [warning] = warnings_about(caplog)
    assert warning.pgbus["id"] == job.id
    assert "erp-" in warning.getMessage()
    assert "hunter2" not in warning.getMessage()


@pytest.mark.parametrize(
    "state", [{"ended": True}, {"started": False}, {"at_most_once": True}, {"superseded": False}, {"constraints": None}]
)
def test_other_runs_are_not_reported(caplog, state):
    assert warnings_about(caplog, **state)[1] == []


# --- calls in other threads ---------------------------------------------------------------------------------


def query_in_a_loop():
    seen.runs += 1
    if seen.runs > 1:
        return
    try:
        while not seen.may_end:
            with suppress(Exception):
                execute("SELECT 1")
            seen.is_inside = True
            time.sleep(0.01)
    except BaseException as error:
        seen.caught.append(type(error))
        raise


async def await_queries(entry=None):
    await sync_to_async(query_in_a_loop)()


def submit_queries(entry=None):
    with ThreadPoolExecutor() as pool:
        pool.submit(query_in_a_loop).result()


@limits_concurrency(to=1, key="erp")
@task
async def awaits():
    await await_queries()


@limits_concurrency(to=1, key="erp")
@task
def returns_awaitable():
    return await_queries()


@limits_concurrency(to=1, key="erp")
@task
def submits():
    submit_queries()


@pytest.fixture
def _stream():
    logs.forget()
    with empty_registries():
        a_stream(entries=1)
        yield
    logs.forget()


@pytest.mark.usefixtures("short_margin")
@pytest.mark.parametrize("declared", [awaits, returns_awaitable, submits], ids=lambda declared: declared.name)
def test_a_released_job_is_aborted_in_its_other_threads(declared):
    job = declared.enqueue()
    with a_worker(beat=0.1):
        until(lambda: seen.is_inside)
        until(lambda: concurrency.release("erp", even_running=True))
        until(lambda: seen.caught)
        until(lambda: job.refresh() or job.is_finished)
    assert (seen.caught, job.status) == ([Aborted], "SUCCESSFUL")


@pytest.mark.usefixtures("short_margin", "_stream")
@pytest.mark.parametrize("handler", [await_queries, submit_queries])
def test_a_lost_stream_handler_is_aborted_in_its_other_threads(handler):
    a_group(handler)
    with a_worker(beat=0.1, streams=("*",)):
        until(lambda: seen.is_inside)
        execute("UPDATE pgbus_stream_leases SET token = gen_random_uuid()")
        until(lambda: seen.caught)
    assert seen.caught == [Aborted]
    assert not EntryException.objects.exists()


# --- leases that are only overdue ---------------------------------------------------------------------------


@task(timeout=3600)
def timed():
    catch_errors()


@task
def two_steps():
    workflows.step("first", idle)
    return workflows.step("second", lambda: current_job().attempt)


@contextmanager
def outage():
    """Fail the heartbeats until the worker finds its leases overdue. They stay renewable, as after a restart."""
    overdue = threading.Event()

    def fail(held, lease):
        execute("UPDATE pgbus_messages SET leased_until = now() + interval '1 hour'")
        execute("UPDATE pgbus_stream_leases SET until = now() + interval '1 hour'")
        if seen.caught or any(job.superseded for job in held.all()):
            overdue.set()
        raise OperationalError

    until(lambda: seen.is_inside)
    with mock.patch.object(leases, "renew", fail):
        until(overdue.is_set)
        yield


def an_overdue_job(declared):
    declared.enqueue()
    job = claim_one()
    leases.LeaseDoubt.of(job).was_overdue = True
    job.lease = 30.0
    job.confirmed_at -= 60
    job.started = job.superseded = True
    return job


@pytest.mark.parametrize("in_child", [False, True])
@pytest.mark.parametrize(
    ("declared", "then", "expected"),
    [
        (in_thread, "renewed", TaskTimeout),
        (in_thread, "unknown", Aborted),
        (timed, "unknown", TaskTimeout),
        (timed, "gone", Aborted),
    ],
)
def test_an_overdue_run_is_aborted_or_else_keeps_its_timeout(declared, then, expected, in_child):
    job = an_overdue_job(declared)
    running = copy.deepcopy(job) if in_child else job
    watch, now = TimeoutWatch(), time.monotonic()
    with mock.patch.object(timeouts.interrupts, "send") as send:
        watch.arm(running, 100)
        watch.interrupt(now)
        if then == "gone":
            execute("DELETE FROM pgbus_messages")
        if then != "unknown":
            leases.renew(holding(job), 30)
        child.update(running, child.fields_for_child(job))
        watch.interrupt(now + 99)
        watch.interrupt(now + 105)
        watch.disarm()
    assert [call.args[1] for call in send.call_args_list] == [TaskSuperseded, expected]


def test_a_coroutine_whose_lease_was_renewed_is_cancelled_again_only_after_a_real_loss():
    job, cancelled = an_overdue_job(in_coroutine), []
    lost = LostRuns(cancelled.append)
    lost.add(job, 0)
    leases.renew(holding(job), 30)
    lost.check(100)
    assert cancelled == []
    execute("DELETE FROM pgbus_messages")
    leases.renew(holding(job), 30)
    lost.check(200)
    assert cancelled == [job]


@pytest.mark.ci
def test_a_workflow_whose_lease_was_renewed_takes_its_next_step():
    job = two_steps.enqueue()
    with a_worker(beat=0.1, lease=1.0):
        with outage():
            pass
        with mock.patch.object(leases, "renew", wraps=leases.renew) as renew:
            until(lambda: renew.call_count > 1)
        seen.may_end = True
        until(lambda: job.refresh() or job.is_finished)
    assert job.return_value == 1


@pytest.mark.ci
@pytest.mark.usefixtures("short_margin", "_stream")
@pytest.mark.parametrize("handler", [in_stream, catch_cancellations])
@pytest.mark.parametrize("key", [None, lambda entry: "a"], ids=["no key", "key"])
def test_an_outage_aborts_a_stream_handler_only_if_it_has_a_key(handler, key):
    a_group(handler, key=key)
    with a_worker(beat=0.1, lease=1.0, streams=("*",)):
        with outage(), mock.patch.object(aborting, "must_abort", wraps=aborting.must_abort) as asked:
            until(lambda: len(seen.caught) == 2 or (key is None and asked.call_count > 1))
            assert len(seen.caught) == (2 if key else 1)
        execute("UPDATE pgbus_stream_leases SET token = gen_random_uuid()")
        until(lambda: len(seen.caught) >= 2)
