"""A job of the process pool has a child to itself, and that child's fate is only that job's fate."""

import contextlib
import json
import os
import signal
from pathlib import Path

import pytest

from django_pgbus import cancel, get_progress, workflows
from django_pgbus.storage.queues import stacks
from tests.processes.support import pool_tasks, tasks
from tests.processes.support.harness import (
    alive,
    archived,
    dead,
    execute,
    finished,
    is_archived,
    is_dead,
    job_sessions,
    row,
    runs,
    until,
    value,
)

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]

POOL = "--pool=process"
TIMEOUT = "django_pgbus.exceptions.TaskTimeout"


def result(job):
    return json.loads(archived(finished(job).id)["result"])


def pid_of(name):
    until(lambda: runs(name, "began"))
    return value("SELECT pid FROM process_test_runs WHERE name = %s ORDER BY id DESC LIMIT 1", name)


def parent_of(pid):
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])


def children_of(parent):
    found = []
    for folder in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            found += [int(folder.name)] * (parent_of(folder.name) == parent and alive(int(folder.name)))
    return found


def survivors(folder, name):
    """Return which of a job's child and programs are running."""
    return [pid for pid in map(int, (folder / name).read_text().split()) if alive(pid)]


@pytest.mark.full_start
def test_one_worker_runs_threads_coroutines_and_children(runworker):
    worker = runworker(POOL, "--threads=2")
    [process] = worker.ready()
    large = "x" * 500_000
    child, default = result(pool_tasks.in_child.enqueue()), result(pool_tasks.anywhere.enqueue(large))
    assert child["is_main"]
    assert process not in {child["pid"], default["pid"]}
    assert default["text"] == large
    assert child["patched"] == []
    assert child["oom_score"] > int(Path(f"/proc/{process}/oom_score_adj").read_text())
    for task in (pool_tasks.in_thread, pool_tasks.in_coroutine):
        assert result(task.enqueue()) == {"pid": process, "is_main": False}
    assert result(pool_tasks.has_own_pool.enqueue()) == [1, 2]
    assert all(result(job) != process for job in [pool_tasks.paced.enqueue() for _ in range(25)])
    until(lambda: job_sessions() == 0)
    assert worker.stop() == 0
    assert not alive(child["pid"])


def test_a_group_of_one_is_serial_and_in_order_across_pools(runworker, holding):
    in_turn = [pool_tasks.waits, pool_tasks.waits_in_thread, pool_tasks.waits_in_thread, pool_tasks.waits]
    with holding("1"):
        with holding("0"):
            jobs = [task.enqueue(str(number)) for number, task in enumerate(in_turn)]
            [process] = runworker(POOL, "--queues=default: 1; other: 2").ready()
            assert pid_of("0") != process
            finished(pool_tasks.in_thread.using(queue_name="other").enqueue())
            assert [row(job.id)["delivery"] for job in jobs] == [1, 0, 0, 0]
        assert pid_of("1") == process
        finished(pool_tasks.in_child.using(queue_name="other").enqueue())
        assert [row(job.id)["delivery"] for job in jobs[1:]] == [1, 0, 0]
    finished(jobs[-1])
    assert value("SELECT string_agg(name, '' ORDER BY id) FROM process_test_runs") == "0123"
    assert result(pool_tasks.in_coroutine.enqueue())["pid"] == process


@pytest.mark.full_start
def test_a_task_that_is_imported_late_gets_a_process_with_a_pool(runworker):
    """The module is not an app's `tasks`, so the first process starts without a template."""
    jobs = [pool_tasks.in_child.enqueue(), pool_tasks.anywhere.enqueue()]
    assert runworker("--burst").wait(120) == 0  # Three processes start, one after another.
    assert [(result(job)["is_main"], archived(job.id)["attempts"]) for job in jobs] == [(True, 1), (False, 1)]


def test_a_child_that_dies_fails_only_its_job_and_names_the_reason(runworker, holding, tmp_path):
    worker = runworker(POOL, "--threads=2")
    processes = worker.ready()
    with holding("neighbour"):
        neighbour = pool_tasks.waits.enqueue("neighbour")
        pid_of("neighbour")
        for how, reason in {"segfault": "killed by SIGSEGV", "exit": "code 3", "memory": "MiB"}.items():
            job = pool_tasks.dies.enqueue(how, how)
            until(lambda: is_dead(job.id))  # noqa: B023
            errors = dead(job.id)["errors"]
            assert [error["exception"] for error in errors] == ["django_pgbus.exceptions.WorkerLost"] * 2
            assert reason in errors[0]["traceback"]
            assert survivors(tmp_path, how) == []
        committed = finished(pool_tasks.dies_after_commit.enqueue("committed"))
        assert not row(neighbour.id)["suspect"]
    assert archived(finished(neighbour).id)["delivery"] == 1
    assert worker.children() == processes
    assert worker.stop() == 0
    assert (archived(committed.id)["attempts"], runs("committed")) == (1, 1)
    assert "dies_after_commit" not in worker.log


def test_a_timeout_reaches_any_blocking_call_and_ends_the_jobs_programs(runworker, tmp_path):
    worker = runworker(POOL, "--threads=4", hard_margin=3.0)
    processes = worker.ready()
    jobs = {how: pool_tasks.blocks.using(timeout=3).enqueue(how, how) for how in pool_tasks.BLOCKS}
    for how, job in jobs.items():
        until(lambda: is_dead(job.id))  # noqa: B023
        assert [error["exception"] for error in dead(job.id)["errors"]] == [TIMEOUT], how
        assert survivors(tmp_path, how) == [], how
    killed = [how for how in jobs if not (tmp_path / f"{how} cleaned up").exists()]
    assert killed == ["swallows", "holds the GIL"]
    until(lambda: not execute("SELECT 1 FROM pg_stat_activity WHERE query = 'SELECT pg_sleep(600)'"))
    assert worker.children() == processes


def test_progress_comes_back_and_a_cancellation_arrives(runworker, tmp_path):
    worker = runworker(POOL, "--threads=3", hard_margin=1.0)
    processes = worker.ready()
    willing = pool_tasks.reports_until_cancelled.enqueue("hunter2-hunter2")
    forced = {how: pool_tasks.blocks.enqueue(how, how) for how in ("socket", "swallows")}
    progress = until(lambda: get_progress(willing.id))
    assert progress.done == 1
    assert "hunter2" not in progress.message
    cancel(willing.id)
    for how, job in forced.items():
        pid_of(how)
        cancel(job.id, force=True)
        finished(job)
        assert survivors(tmp_path, how) == []
    finished(willing)
    assert execute("SELECT DISTINCT outcome FROM pgbus_archive") == [("discarded",)]
    assert worker.children() == processes


def test_the_place_of_a_long_job_in_a_child_is_unknown(runworker):
    runworker(POOL, "--threads=2", pgbus={"VISIBILITY_TIMEOUT": 3})
    job = pool_tasks.blocks.enqueue("socket", "socket")
    assert until(lambda: stacks.read(int(job.id))).frames == []
    cancel(job.id, force=True)
    finished(job)


def test_a_workflow_with_steps_in_threads_retries_waits_and_goes_on(runworker):
    runworker(POOL, "--threads=1")
    job = pool_tasks.has_steps.enqueue("flow")
    until(lambda: execute("SELECT 1 FROM pgbus_delayed WHERE id = %s AND delivery > 1", int(job.id)))
    workflows.send("flow", 4)
    assert result(job) == 7
    assert runs("flow", "step") == 2


@pytest.mark.needs_session("the test counts the sessions of jobs")
@pytest.mark.parametrize("count", [1, 2], ids=["serial", "siblings"])
def test_idle_children_and_threads_give_up_their_connections_at_a_connection_limit(runworker, count):
    persistent = {"CONN_MAX_AGE": None, "OPTIONS": {"pool": False}}
    runworker(POOL, f"--queues=default: {count}; other: 2", database_more=persistent).ready()
    child = result(pool_tasks.waits.enqueue("child"))
    finished(pool_tasks.waits_in_thread.enqueue("thread"))
    until(lambda: job_sessions() == 2)

    finished(pool_tasks.meets_connection_limit.enqueue())
    until(lambda: not alive(child) and job_sessions() == 0)
    assert result(pool_tasks.waits.enqueue("later")) != child


def test_a_lost_template_or_idle_child_costs_no_job(runworker, holding):
    worker = runworker(POOL, "--threads=2")
    [process] = worker.ready()
    with holding("running"):
        running = pool_tasks.waits.enqueue("running")
        child = pid_of("running")
        idle = result(pool_tasks.waits.enqueue("first"))
        os.kill(idle, signal.SIGKILL)
        until(lambda: not alive(idle))
        assert archived(finished(pool_tasks.waits.enqueue("second")).id)["attempts"] == 1
        os.kill(parent_of(child), signal.SIGKILL)
        later = pool_tasks.waits.enqueue("later")
    assert result(running) == child
    until(lambda: not alive(process))
    assert [archived(finished(job).id)["attempts"] for job in (later, pool_tasks.waits.enqueue("last"))] == [1, 1]


@pytest.mark.parametrize("with_supervisor", [False, True])
@pytest.mark.full_start
def test_children_never_outlive_their_worker(runworker, tmp_path, with_supervisor):
    worker = runworker(POOL, "--threads=1")
    [process] = worker.ready()
    pool_tasks.blocks.enqueue("busy", "holds the GIL")
    template = parent_of(pid_of("busy"))
    if with_supervisor:
        worker.send(signal.SIGKILL)
    os.kill(process, signal.SIGKILL)
    until(lambda: not survivors(tmp_path, "busy") and not alive(template))


def test_a_stop_signal_to_every_process_lets_a_job_finish_or_requeues_it(runworker, holding):
    worker = runworker(POOL, "--threads=2", "--grace=2", logs_drain=True)
    [process] = worker.ready()
    with holding("long"):
        with holding("short"):
            short, long = pool_tasks.waits.enqueue("short"), pool_tasks.waits.enqueue("long")
            children = [pid_of("short"), pid_of("long")]
            for pid in (*children, parent_of(children[0]), process):
                os.kill(pid, signal.SIGTERM)
            worker.drain()
        assert worker.wait() == 0
    assert is_archived(short.id)
    assert (row(long.id)["attempts"], row(long.id)["leased_until"]) == (0, None)
    assert not any(map(alive, children))


def test_the_limits_on_jobs_and_memory_apply_to_each_child(runworker):
    worker = runworker(POOL, "--threads=1", "--max-jobs=2", "--max-memory=400M")
    processes = worker.ready()
    pids = [result(pool_tasks.grows.enqueue(megabytes)) for megabytes in (0, 0, 400, 0, 0, 0)]
    assert [pids.index(pid) for pid in pids] == [0, 0, 2, 3, 3, 5]
    assert worker.children() == processes


def test_a_full_process_pool_does_not_hold_up_thread_jobs_of_its_queue(runworker, holding):
    worker = runworker(POOL, "--threads=2")
    worker.ready()
    with holding("first"):
        waiting = [pool_tasks.waits.enqueue("first") for _ in range(20)]
        pid_of("first")
        finished(pool_tasks.in_thread.enqueue())
        finished(tasks.anothing.enqueue())
    assert {archived(finished(job).id)["attempts"] for job in waiting} == {1}


@pytest.mark.full_start
def test_children_are_spawned_where_a_fork_is_unsafe(runworker):
    worker = runworker(POOL, "--threads=1", pgbus={"POOL_START_METHOD": "spawn"})
    [process] = worker.ready()
    child = result(pool_tasks.in_child.enqueue())
    assert (child["is_main"], parent_of(child["pid"])) == (True, process)
    job = pool_tasks.dies.using(max_attempts=1).enqueue("crash", "segfault")
    until(lambda: is_dead(job.id))
    assert "SIGSEGV" in dead(job.id)["errors"][0]["traceback"]
    assert worker.stop() == 0


def test_a_child_that_dies_before_its_first_job_delays_no_job(runworker):
    worker = runworker(POOL, "--threads=1")
    [process] = worker.ready()
    [template] = until(lambda: children_of(process))
    [unused] = until(lambda: children_of(template))
    os.kill(unused, signal.SIGKILL)
    until(lambda: not alive(unused))
    assert archived(finished(pool_tasks.in_child.enqueue()).id)["delivery"] == 1


def test_a_child_keeps_no_spare_connections_and_none_of_its_jobs_threads(runworker):
    pytest.importorskip("psycopg_pool")
    pool = {"min_size": 10, "conninfo": ""}  # A child keeps a pool that may supply the login.
    runworker(POOL, "--threads=1", database_more={"OPTIONS": {"pool": pool}}, pgbus={"IDLE_CONNECTION_TIMEOUT": 1})
    assert result(pool_tasks.uses_connections.enqueue()) == 1
    assert runs("pooled") == 2
    until(lambda: job_sessions() == 0)
