"""A run that has lost its lease ends even if it catches its interrupt, or else the worker warns once."""

from __future__ import annotations

import asyncio
import threading
import time
from types import SimpleNamespace

import pytest

from django_pgbus import concurrency, limits_concurrency, task, workflows
from django_pgbus.exceptions import TaskSuperseded
from django_pgbus.execution import timeouts
from django_pgbus.execution.executor import Executor, Superseded
from django_pgbus.execution.timeouts import HARD_MARGIN_SECONDS, Aborted, TimeoutWatch
from django_pgbus.models import EntryException
from django_pgbus.streams import logs
from django_pgbus.worker.lost_runs import LostRuns
from tests.support.following import a_group, a_stream, empty_registries
from tests.support.queueing import COMMITTED, claim_one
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
