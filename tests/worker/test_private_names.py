"""If a library drops a private name, pgbus refuses, or falls back and warns. `test_isolation.py` covers connections."""

from __future__ import annotations

import asyncio
import builtins
import pkgutil
import subprocess
import sys
import threading
import time
from multiprocessing import forkserver, resource_tracker

import pytest
from django.core.exceptions import ImproperlyConfigured
from django.core.management import CommandError, call_command

from django_pgbus import workflows
from django_pgbus.runtime.execution import programs
from django_pgbus.utils import internals
from django_pgbus.worker import run
from django_pgbus.workflows import activity, failures, patience, steps
from tests.support.queueing import COMMITTED
from tests.workflows.scripted import ascripted, run_to_end, scripted


@pytest.fixture(autouse=True)
def _check_again():
    forget_checks()
    yield
    forget_checks()


def forget_checks():
    internals._exists.cache_clear()
    internals._exists_or_warn.cache_clear()


@pytest.fixture
def warnings(monkeypatch):
    logged = []
    monkeypatch.setattr(internals.logger, "warning", lambda message, *args, **kwargs: logged.append(message))
    return logged


def hide(monkeypatch, name, *modules):
    """Hide an attribute from these modules. Its library still needs it."""

    def read(owner, attribute, *default):
        return builtins.getattr(owner, "gone" if attribute == name else attribute, *default)

    for module in modules:
        monkeypatch.setattr(module, "getattr", read, raising=False)
        monkeypatch.setattr(module, "hasattr", lambda owner, one: read(owner, one, ...) is not ..., raising=False)


@pytest.mark.parametrize("loop", ["asyncio", "pure Python"])
def test_this_version_has_every_name(monkeypatch, warnings, loop):
    async def check():
        if loop == "pure Python":  # as with nest_asyncio
            current_task = getattr(asyncio.tasks, "_py_current_task", asyncio.current_task)
            monkeypatch.setattr(asyncio, "current_task", current_task)
            return await asyncio.tasks._PyTask(in_task())
        return await in_task()

    async def in_task():
        return internals.has(*internals.ASYNCIO)

    assert asyncio.run(check())
    assert internals.has(*internals.REQUIRED_BY_WORKER, *internals.SHARED_SERVERS)
    assert not warnings


@pytest.mark.django_db
@pytest.mark.parametrize("name", ["_return_value", "_lock", "_handlerList"])
def test_a_worker_refuses_to_start(monkeypatch, name):
    hide(monkeypatch, name, pkgutil)
    monkeypatch.setattr(run, "preloaded", lambda plan: pytest.fail("The worker has started."))
    with pytest.raises(CommandError, match=name):
        call_command("runworker", "--burst", "--skip-checks")


@COMMITTED
def test_a_result_is_refused_rather_than_returned_without_its_value(monkeypatch):
    job = run_to_end(lambda: 7)
    forget_checks()
    hide(monkeypatch, "_return_value", pkgutil)
    with pytest.raises(ImproperlyConfigured):
        scripted.get_result(job.id)


@pytest.mark.ci
@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
@pytest.mark.parametrize(
    ("server", "name"), [(forkserver._forkserver, "_forkserver_pid"), (resource_tracker._resource_tracker, "_pid")]
)
def test_a_process_that_may_be_a_shared_server_is_not_taken_for_the_jobs(monkeypatch, warnings, server, name):
    since = time.monotonic() - 1
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE), monkeypatch.context() as patched:
        patched.delattr(server, name)
        assert programs.started_by_thread(threading.get_native_id(), since) == []
    assert [name in message for message in warnings] == [True]


def test_a_hidden_initializer_is_reported_once(monkeypatch, warnings):
    hidden = internals.INITIALIZER._replace(read_from_instance=lambda: object()._initializer)
    assert not internals.has(hidden)
    assert not internals.has(hidden)
    assert len(warnings) == 1


@COMMITTED
@pytest.mark.ci
@pytest.mark.parametrize("name", ["_fut_waiter", "_children", "_callbacks", "_log_traceback", "_must_cancel"])
def test_an_async_workflow_warns_and_runs_each_step_once(monkeypatch, warnings, name):
    async def work():
        calls.append("work")
        return 1

    async def fail():
        calls.append("fail")
        raise ValueError

    async def workflow():
        branches = workflows.astep("work", work), workflows.astep("fail", fail)
        value, error = await asyncio.gather(*branches, return_exceptions=True)
        await asyncio.gather(asyncio.shield(workflows.asleep("nap", 3600)))
        return [value, type(error).__name__]

    calls = []
    hide(monkeypatch, name, internals, activity, failures, steps)
    monkeypatch.setattr(patience, "SECONDS", (0.05,))
    assert run_to_end(workflow, ascripted).return_value == [1, "ValueError"]
    assert sorted(calls) == ["fail", "work"]
    assert [name in message for message in warnings] == [True]
