"""Choosing the pool of a job, and the number of children."""

import os

import pytest

from django_pgbus import conf, task
from django_pgbus.compat import InvalidTask
from django_pgbus.testing import run_enqueued
from django_pgbus.worker import config
from django_pgbus.worker.cpus import usable_cpus
from tests.processes.support import pool_tasks


def sync_function(): ...


async def async_function(): ...


@pytest.mark.parametrize(
    ("function", "pool"), [(sync_function, "processes"), (sync_function, ["process"]), (async_function, "process")]
)
def test_a_task_refuses_a_pool_that_it_cannot_use(function, pool):
    with pytest.raises(InvalidTask):
        task(pool=pool)(function)


def test_the_option_overrides_the_setting(settings):
    assert config.make_plan().process.pool == "thread"
    settings.PGBUS = {"POOL": "process"}
    assert [config.make_plan(pool=pool).process.pool for pool in (None, "thread")] == ["process", "thread"]
    assert list(conf.problems({"POOL": "prefork"}))
    assert list(conf.problems({"POOL_START_METHOD": "forkserver"}))


@pytest.mark.parametrize(
    ("declared", "options", "children"),
    [
        ({}, {}, [6]),
        ({}, {"processes": 2}, [3]),
        ({}, {"threads": 4}, [4]),
        ({"THREADS": 10}, {}, [10]),
        ({}, {"queues": "mail: 2; default"}, [2, 6]),
    ],
)
def test_the_cpus_size_the_pool_unless_a_number_is_given(declared, options, children, settings, monkeypatch):
    monkeypatch.setattr(config, "usable_cpus", lambda: 6)
    settings.PGBUS = declared
    assert [group.children for group in config.make_plan(**options).process.queue_groups] == children


@pytest.mark.parametrize(
    ("cgroup", "files", "cpus"),
    [
        ("0::/", {"cpu.max": "max 100000"}, 8),
        ("0::/", {"cpu.max": "50000 100000"}, 1),
        ("0::/pod/app", {"pod/cpu.max": "250000 100000", "pod/app/cpu.max": "max 100000"}, 3),
        (
            "4:cpu,cpuacct:/host/path",
            {"cpu,cpuacct/cpu.cfs_quota_us": "200000", "cpu,cpuacct/cpu.cfs_period_us": "100000"},
            2,
        ),
        ("4:cpu:/", {"cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "100000"}, 8),
    ],
)
def test_a_containers_quota_limits_the_cpus(cgroup, files, cpus, tmp_path, monkeypatch):
    monkeypatch.setattr(os, "sched_getaffinity", lambda pid: range(8), raising=False)
    for name, text in {"proc/self/cgroup": cgroup, **{f"sys/fs/cgroup/{name}": files[name] for name in files}}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    assert usable_cpus(tmp_path) == cpus


@pytest.mark.django_db
def test_run_enqueued_runs_a_process_job_inline():
    result = pool_tasks.grows.enqueue(0)
    run_enqueued()
    result.refresh()
    assert result.return_value == os.getpid()
