"""The package patches only what its table lists, only where jobs run, and in a way that other libraries can share."""

from __future__ import annotations

import ast
import asyncio
import contextvars
import re
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

import pytest

from django_pgbus.conf import PATCH_GROUPS, problems
from django_pgbus.runtime.execution import awaiting, threads
from django_pgbus.runtime.patches import HOOKS, ON_OBJECTS, PATCHES
from django_pgbus.storage.queues.message import current_job
from tests.architecture import foreign
from tests.support.factories import DeliveryFactory
from tests.support.waiting import until

LISTED = [line for line in Path(__file__).with_name("foreign_names.txt").read_text().splitlines() if line[0] != "#"]
HOOKED = [line for line in Path(__file__).with_name("foreign_hooks.txt").read_text().splitlines() if line[0] != "#"]


def run(*arguments):
    command = [sys.executable, "-m", "tests.architecture.patched_process", *arguments]
    done = subprocess.run(command, cwd=foreign.PACKAGE.parent, capture_output=True, text=True, timeout=100)
    assert done.returncode == 0, done.stderr


def test_the_list_of_foreign_names_is_complete():
    trees = foreign.parse_package()
    found = {
        *(f"replaces {patch.owner} {name}" for patch in PATCHES for name in patch.names.split()),
        *(f"replaces-on-objects {module} {name}" for name, module, _ in ON_OBJECTS),
        *(f"uses {line}" for line in foreign.private_names(trees)),
    }
    assert found == set(LISTED)
    assert foreign.assignments(trees) == {
        "worker/django_setup.py settings.*",  # A worker process receives its supervisor's settings.
        "worker/django_setup.py settings.PGBUS",
        "runtime/isolation/debugging.py sys.breakpointhook",  # a public hook, which Python offers to be assigned
    }


def test_the_search_finds_new_patches_and_private_names():
    source = """
import time
from asyncio import _a
time.sleep = print
setattr(time, "time", print)
class Ours:
    def _own(self, other):
        return self._own, other._b, getattr(other, "_c"), vars(other)["_d"]
"""
    trees = {"new.py": ast.parse(source)}
    assert foreign.assignments(trees) == {"new.py time.sleep", "new.py time.*"}
    assert foreign.private_names(trees) == {f"new.py _{letter}" for letter in "abcd"}


def test_the_list_of_hooks_is_complete():
    assert foreign.hooks(foreign.parse_package()) == set(HOOKED)


def test_the_search_sees_each_hook_of_the_manual():
    documented = {f"{module.replace('.', '/')}.py" for hook in HOOKS for module in hook.modules.split()}
    assert documented <= {line.split()[1] for line in HOOKED}


@pytest.mark.parametrize(
    ("source", "kinds"),
    [
        ("from inspect import currentframe as here", {"frames"}),
        ("import inspect as i; i.stack()", {"frames"}),
        ("frame.f_locals", {"locals"}),
        ("getattr(code, 'co_names')", {"bytecode"}),
        ("from dis import get_instructions", {"bytecode"}),
        ("task.backend = proxy", {"replaces"}),
        ("type(task).retry = lambda: None", {"replaces"}),
        ("def ours(): setattr(task, 'retry', ours)", {"replaces"}),
        ("handler.filters += [ours]", {"replaces"}),
        ("handler.addFilter(ours)", {"logging"}),
        ("handler.filters.append(ours)", {"logging"}),
        ("from psycopg import waiting", {"psycopg"}),
        ("from psycopg import errors; errors.error_from_result", {"psycopg"}),
        ("from psycopg import errors; errors.DataError; self.run = lambda: None; job.attempts = 1", set()),
    ],
)
def test_the_search_finds_new_hooks(source, kinds):
    assert {line.split()[0] for line in foreign.hooks({"new.py": ast.parse(source)})} == kinds


def test_imports_patch_nothing_and_a_worker_patches_only_what_the_table_lists():
    run("imports")


@pytest.mark.parametrize(
    "order", ["neighbour,pgbus,neighbour", "sentry,subclass,pgbus", "pgbus,sentry", "proxies,pgbus,proxies"]
)
def test_a_jobs_threads_work_whoever_wraps_first(order):
    run("threads", *order.split(","))


@pytest.mark.parametrize("kind", ["proxy", "function", "subclass"])
def test_every_patch_survives_stand_ins_before_and_after_it(kind):
    run("table", kind)


@pytest.mark.parametrize("moment", ["early", "late"])
def test_a_log_library_is_patched_once_the_project_imports_it(moment):
    run("log_libraries", moment)


def test_a_log_library_without_the_patched_name_causes_only_a_warning():
    run("changed_log_libraries")


@pytest.mark.parametrize(
    ("process", "groups"), [*(("worker", [group]) for group in PATCH_GROUPS), ("child", PATCH_GROUPS)]
)
def test_only_the_disabled_groups_are_left_out(process, groups, monkeypatch):
    monkeypatch.setenv("PYTHON_THREAD_INHERIT_CONTEXT", "0")
    run("disabled", process, *groups)


def test_the_setting_the_table_and_the_page_name_the_same_groups():
    page = (foreign.PACKAGE.parent / "docs/reference/patches.md").read_text()
    section = page.partition("## Disabling patches")[2].partition("\n## ")[0]
    assert tuple(re.findall(r"^- `(\w+)`:", section, re.MULTILINE)) == PATCH_GROUPS
    assert {patch.group for patch in PATCHES} == {None, *PATCH_GROUPS}


def test_the_patches_that_separate_tenants_and_order_the_errors_of_steps_are_in_no_group():
    needed = {"runtime.execution.threads:submit", "runtime.execution.threads:read_future"}
    assert needed <= {patch.replace for patch in PATCHES if patch.group is None}


@pytest.mark.parametrize("value", ["sockets", ["sockets"], [["logging"]], [None], True, None])
def test_a_bad_list_of_groups_is_refused(value):
    ((message, _),) = problems({"DISABLED_PATCHES": value})
    assert all(name in message for name in ("DISABLED_PATCHES", *PATCH_GROUPS))


@pytest.mark.parametrize("inherits", [False, True])
def test_threads_stay_patched_while_they_inherit_a_context(inherits, monkeypatch):
    monkeypatch.setattr("django_pgbus.conf.sys", mock.Mock(**{"flags.thread_inherit_context": inherits}))
    assert any(problems({"DISABLED_PATCHES": ["threads"]})) == inherits
    assert not any(problems({"DISABLED_PATCHES": ["processes", "logging"]}))


def test_datadogs_plugin_is_not_loaded():
    assert "ddtrace" not in sys.modules


def test_a_thread_that_no_patch_tracks_counts_only_if_it_started_during_the_job(settings, monkeypatch):
    """A workflow's replay must wait for a step in such a thread, but not for a monitoring agent's thread."""
    # Free-threaded Python sets this flag by default, and the package then refuses the setting.
    monkeypatch.setattr("django_pgbus.conf.sys", mock.Mock(**{"flags.thread_inherit_context": False}))
    settings.PGBUS = {"DISABLED_PATCHES": "threads, logging"}
    job, finish = DeliveryFactory(), threading.Event()
    agent, own = (threading.Thread(target=finish.wait) for _ in range(2))
    agent.start()
    threads.job_began(job)
    try:
        before = threads.has_threads(job)
        own.start()
        assert (before, threads.has_threads(job)) == (False, True)
    finally:
        finish.set()
        threads.job_ended(job)


@pytest.mark.parametrize("way", ["thread", "executor"])
def test_a_job_has_threads_until_their_work_is_finished(way):
    """A workflow's replay waits for a step that such a thread may still call. An executor's idle thread can call none."""
    threads.install()
    job, finish = DeliveryFactory(), threading.Event()
    threads.job_began(job)
    reset_token = current_job.set(job)
    with ThreadPoolExecutor(1) as executor:
        try:
            if way == "thread":
                work = threading.Thread(target=finish.wait)
                work.start()
            else:
                work = executor.submit(finish.wait)
            assert threads.has_threads(job)
            finish.set()
            until(lambda: not threads.has_threads(job))
        finally:
            finish.set()
            current_job.reset(reset_token)
            threads.job_ended(job)


@pytest.mark.parametrize("has_factory", [False, True])
def test_subtasks_are_traced_to_their_job_and_the_projects_task_factory_still_creates_them(has_factory):
    """Python 3.11 hides a task's context, so the package sets a task factory of its own there."""

    class ProjectTask(asyncio.Task):
        pass

    async def job():
        return asyncio.current_task(), [
            asyncio.create_task(asyncio.sleep(0)),
            asyncio.create_task(asyncio.sleep(0), context=contextvars.copy_context()),
            asyncio.create_task(asyncio.sleep(0), context=contextvars.Context()),
        ]

    async def run_two_jobs():
        if has_factory:
            asyncio.get_running_loop().set_task_factory(lambda loop, coro, **kw: ProjectTask(coro, loop=loop, **kw))
        return await asyncio.gather(*(awaiting.await_with_steps(DeliveryFactory(), job()) for _ in range(2)))

    for main, subtasks in asyncio.run(run_two_jobs()):
        assert [awaiting.main_task_of(subtask) for subtask in subtasks] == [main, main, None]
        assert {type(subtask) for subtask in subtasks} == {ProjectTask if has_factory else asyncio.Task}
