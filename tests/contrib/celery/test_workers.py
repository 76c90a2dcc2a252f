"""Celery tasks in real worker processes: time limits, crashes, shutdown and the worker's signals."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import time
from contextlib import closing
from http.client import HTTPConnection

import pytest
from celery import Task, chord
from celery.exceptions import TimeLimitExceeded, WorkerLostError

from django_pgbus import cancel
from django_pgbus.operations.reporting.health import health_report
from django_pgbus.runtime.joblogs.reading import logs_of
from django_pgbus.storage.jobs import operations
from django_pgbus.tasks import redriving
from django_pgbus.worker.supervisor.supervisor import SHUTDOWN_MARGIN_SECONDS
from tests.contrib.celery import control_tasks
from tests.contrib.celery import run_tasks as tasks
from tests.contrib.celery.conftest import PGBUS
from tests.contrib.celery.running import ended, job_of
from tests.contrib.celery.tasks import add
from tests.processes.support.harness import DRAINING, alive, archived, finished, runs, until, value
from tests.settings import CELERY_APPS, WORKER_APPS

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True)]
THREADS = {"CELERY_WORKER_POOL": "threads"}


def sent_signals(folder):
    """Return the name and the pid of each worker signal that has been sent."""
    return [(name, int(pid)) for name, pid in map(str.split, (folder / "signals").read_text().splitlines())]


def senders(folder, name):
    return [pid for sent, pid in sent_signals(folder) if sent == name]


@pytest.mark.parametrize("pool", ["thread", "process"])
def test_limits_and_termination_interrupt_only_their_own_task(celery_worker, holding, tmp_path, pool):
    worker = celery_worker("--threads=10", *(["--pool=thread"] if pool == "thread" else []))
    with holding("joins"):
        other = tasks.joins.delay(allowed=True)
        soft = [tasks.survives_soft_limit.apply_async((how,), soft_time_limit=2) for how in (False, True, "atomic")]
        hard = tasks.swallows.apply_async(("hard",), soft_time_limit=2, time_limit=4, link_error=tasks.record_error.s())
        terminated = tasks.swallows.delay("terminated")
        until(lambda: runs("terminated") and runs("joins"))
        assert ended(tasks.joins.delay(allowed=False)) == "refused"
        cancel(str(job_of(terminated).id), force=True)
        assert list(map(ended, soft)) == ["caught"] * 3
        assert isinstance(ended(hard), TimeLimitExceeded)
        ended(terminated)
    assert (terminated.state, runs("terminated"), job_of(hard).state) == ("REVOKED", 1, "dead")
    assert (runs("hard"), runs("hard", "SoftTimeLimitExceeded")) == (2, 1)
    until(lambda: runs("errback", "TimeLimitExceeded"))
    assert (ended(other), other.state) == (None, "SUCCESS")
    assert ended(tasks.sleeps_as_a_method.delay()) is None
    assert ended(chord(add.s(n, n) for n in range(30))(tasks.total.s())) == 870
    assert worker.stop() == 0
    interrupted = value("SELECT pid FROM process_test_runs WHERE name = 'terminated'")
    assert interrupted in senders(tmp_path, "worker_process_shutdown")


@pytest.mark.release
def test_a_process_with_a_stuck_task_lets_the_others_finish(celery_worker, holding):
    worker = celery_worker("--threads=2", settings=THREADS, hard_margin=0.2, logs_drain=True)
    with holding("other"):
        other = tasks.holds.delay("other")
        until(lambda: runs("other"))
        stuck = tasks.blocks.apply_async(time_limit=0.5)
        worker.until_logged(DRAINING)
    assert isinstance(ended(stuck), TimeLimitExceeded)
    assert (other.state, runs("other", "began"), runs("blocks")) == ("SUCCESS", 1, 1)


def test_the_hard_limit_ends_a_task_that_holds_the_gil(celery_worker):
    (child,) = celery_worker(settings=THREADS, hard_margin=0.2).ready()
    result = tasks.holds_the_gil.apply_async(link_error=tasks.record_error.s())
    until(lambda: not alive(child) and job_of(result).state != "running")
    assert isinstance(ended(result), TimeLimitExceeded)
    until(lambda: runs("errback", "TimeLimitExceeded"))
    assert (runs("gil"), job_of(result).state) == (1, "dead")


def test_a_task_that_is_not_acknowledged_on_timeout_runs_again(celery_worker):
    celery_worker()
    result = tasks.times_out_once.delay()
    until(lambda: job_of(result).errors)
    operations.run_now([job_of(result).id])
    assert ended(result) == "again"


@pytest.mark.release
def test_a_task_survives_a_database_restart_that_outlasts_its_lease(server, runworker_there, tmp_path):
    apps = {"INSTALLED_APPS": [*WORKER_APPS, *CELERY_APPS]}
    runworker_there(pgbus=PGBUS | {"VISIBILITY_TIMEOUT": 3}, settings=apps)
    result = control_tasks.hold.delay(str(file := tmp_path / "running"))
    until(file.exists)
    server.stop()
    time.sleep(5)  # the length of the outage
    server.start()
    until(lambda: value("SELECT bool_or(leased_until > now()) FROM pgbus_messages"))
    file.unlink()
    assert ended(result) == "done"


@pytest.mark.parametrize("pool", ["threads", "prefork"])
@pytest.mark.parametrize("supervisor_too", [False, pytest.param(True, marks=pytest.mark.release)])
def test_only_tasks_with_acks_late_run_again_after_a_crash(celery_worker, holding, supervisor_too, pool):
    options = {"pgbus": {"VISIBILITY_TIMEOUT": 3} if supervisor_too else {}, "keeps_buffer": True}
    options["settings"] = {"CELERY_WORKER_POOL": pool}
    worker = celery_worker("--threads=2", **options)
    (child,) = worker.ready()
    with holding("once", "late"):
        once = tasks.holds.apply_async(("once",), link_error=tasks.record_error.s())
        late = tasks.holds_late.delay("late")
        until(lambda: runs("once") and runs("late"))
        waiting = add.delay(1, 1)
        if supervisor_too:
            worker.send(signal.SIGKILL)
        os.kill(child, signal.SIGKILL)
        runner = value("SELECT pid FROM process_test_runs WHERE name = 'once'")  # It outlives its parent for a moment.
        until(lambda: not alive(child) and not alive(runner))
    if supervisor_too:
        celery_worker(**options)
    assert isinstance(ended(once), WorkerLostError)
    assert (ended(waiting), ended(late), late.state) == (2, None, "SUCCESS")
    assert (runs("once", "began"), runs("late", "began"), job_of(once).state) == (1, 2, "dead")
    until(lambda: runs("errback", "WorkerLostError"))
    redriving.redrive([job_of(once).id])
    until(lambda: runs("once", "ended"))


@pytest.mark.parametrize(
    ("retries", "rejects", "expected_runs"), [(False, False, 1), (False, True, 5), (True, False, 2), (True, True, 2)]
)
def test_a_task_with_acks_late_that_always_loses_its_child_fails_once(celery_worker, retries, rejects, expected_runs):
    if retries and not hasattr(Task, "retry_on_worker_lost"):
        pytest.skip("The setting needs Celery 5.7.")
    options = {"CELERY_TASK_RETRY_ON_WORKER_LOST": retries, "CELERY_TASK_REJECT_ON_WORKER_LOST": rejects}
    celery_worker(settings=options | {"CELERY_WORKER_POOL": "prefork"}, pgbus={"BACKOFF_BASE": 0.01})
    result = tasks.loses_its_child.apply_async(link_error=tasks.record_error.s())
    assert isinstance(ended(result), WorkerLostError)
    until(lambda: runs("errback", "WorkerLostError"))
    assert (runs("lost", "began"), runs("errback", "WorkerLostError")) == (expected_runs, 1)
    assert value("SELECT count(*) FROM pgbus_dead_letters") == (2 if retries else 1)
    assert not runs("on_failure", "called")  # Celery calls it only in the child.


@pytest.mark.parametrize("pool", ["threads", "prefork"])
@pytest.mark.full_start
def test_a_worker_sends_its_signals_keeps_connections_and_waits_for_its_tasks(celery_worker, holding, tmp_path, pool):
    worker = celery_worker("--threads=1", "--grace=0", settings={"CELERY_WORKER_POOL": pool}, logs_drain=True)
    (process,), where = worker.ready(), ended(tasks.surroundings.delay())
    assert (where["is_patched"], where["is_main"]) == (pool == "threads", pool == "prefork")
    assert (where["pid"] == process) == (pool == "threads")
    assert ended(tasks.session.delay()) == ended(tasks.session.delay())
    assert worker.log.count("a line of the task logger") == 2
    with holding("long"):
        result = tasks.holds.delay("long")
        until(lambda: runs("long"))
        worker.drain()
    assert (worker.wait(), result.state) == (0, "SUCCESS")
    assert "acks_late" in worker.log.partition("Stopping (drain)")[2]
    sent = sent_signals(tmp_path)
    expected = [(name, where["pid"] if "_process_" in name else process) for name in tasks.WORKER_SIGNALS]
    if pool == "prefork":  # The child starts while its parent goes on.
        expected[5:7] = [("worker_before_create_process", process), *sorted(expected[5:7])]
        sent[6:8] = sorted(sent[6:8])
    assert sent == expected


def test_a_child_is_replaced_at_celerys_limit_without_its_worker_process(celery_worker, tmp_path):
    (tmp_path / "exits slowly").touch()
    worker = celery_worker(settings={"CELERY_WORKER_CONCURRENCY": 2, "CELERY_WORKER_MAX_TASKS_PER_CHILD": 1})
    (process,) = worker.ready()
    seen = [ended(result) for result in [tasks.surroundings.delay() for _ in range(6)]]
    assert len({one["pid"] for one in seen}) == len({one["random"] for one in seen}) == 6
    assert {one["index"] for one in seen} == {0, 1}
    assert all(one["has_index_alone"] for one in seen)
    assert archived(finished(tasks.native_sleep_is_patched.enqueue()).id)["result"] == "false"
    assert (worker.stop(), senders(tmp_path, "worker_init")) == (0, [process])
    started, stopped = (sorted(senders(tmp_path, f"worker_process_{name}")) for name in ("init", "shutdown"))
    assert started == stopped
    assert {one["pid"] for one in seen} <= set(started)


def test_a_child_that_is_being_forked_at_a_stop_runs_its_shutdown_hooks(celery_worker, tmp_path):
    worker = celery_worker(settings={"CELERY_WORKER_CONCURRENCY": 2, "CELERY_WORKER_MAX_TASKS_PER_CHILD": 1})
    worker.ready()
    until(lambda: len(senders(tmp_path, "worker_process_init")) == 2)
    (flag := tmp_path / "forks slowly").touch()
    add.delay(1, 2)
    until((tmp_path / "is forking").exists)
    worker.send(signal.SIGTERM)
    until(lambda: len(senders(tmp_path, "worker_process_shutdown")) == 2)  # The pool has stopped its idle child.
    flag.unlink()
    assert worker.wait() == 0
    stopped = senders(tmp_path, "worker_process_shutdown")
    assert len(stopped) == 3
    assert set(stopped) == set(senders(tmp_path, "worker_process_init"))


@pytest.mark.full_start
def test_a_worker_whose_children_cannot_start_shows_that_until_one_does(celery_worker, tmp_path):
    def not_ready():
        with closing(HTTPConnection("127.0.0.1", port, timeout=10)) as probe:
            probe.request("GET", "/ready")
            return probe.getresponse().status != 200

    def is_reported():
        return "throttled_workers" in {problem.code for problem in health_report().problems}

    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    (flag := tmp_path / "cannot start").touch()
    celery_worker("--threads=1", f"--health-port=127.0.0.1:{port}", pgbus={"BEAT_INTERVAL": 0.2}).ready()
    result = add.delay(1, 2)
    until(lambda: is_reported() and not_ready())
    flag.unlink()
    assert ended(result) == 3
    until(lambda: not is_reported() and not not_ready())


def test_a_task_that_waits_for_a_child_to_start_outlasts_recycling_but_not_a_stop(celery_worker, tmp_path):
    """Otherwise no task would ever run if a child needs longer to start than its worker process lives."""
    (flag := tmp_path / "starts slowly").touch()
    result = add.delay(1, 2)
    worker = celery_worker("--threads=1", "--grace=600")
    until(lambda: job_of(result).state == "running")
    worker.send(signal.SIGTERM)
    until(lambda: job_of(result).state != "running")
    flag.unlink()
    assert worker.wait() == 0
    flag.touch()
    requeued = value("SELECT delivery FROM pgbus_messages")
    celery_worker("--threads=1", "--max-memory=1M")
    until(lambda: len(senders(tmp_path, "worker_init")) == 3)
    flag.unlink()
    assert ended(result) == 3
    assert archived(finished(job_of(result)).id)["delivery"] == requeued + 1


@pytest.mark.parametrize("options", [["--processes=2"], ["--pool=thread", "--max-jobs=1"]])
@pytest.mark.full_start
def test_a_worker_is_ready_and_shuts_down_once(celery_worker, tmp_path, options):
    results = [add.delay(n, n) for n in range(2)]
    assert celery_worker("--burst", "--threads=1", *options).wait() == 0
    assert [result.result for result in results] == [0, 2]
    names = [name for name, _ in sent_signals(tmp_path)]
    once = ["worker_ready", "worker_shutting_down", "worker_shutdown"]
    assert ([name for name in names if name in once], names[-1]) == (once, "worker_shutdown")
    assert names.count("worker_init") > 1


@pytest.mark.release
def test_the_supervisor_waits_for_a_task_until_the_second_signal(celery_worker, holding):
    worker = celery_worker("--grace=0", logs_drain=True)
    with holding("long"):
        result = tasks.holds.delay("long")
        until(lambda: runs("long"))
        worker.drain()
        with pytest.raises(subprocess.TimeoutExpired):
            worker.process.wait(SHUTDOWN_MARGIN_SECONDS + 2)
        worker.stop()
    celery_worker()
    assert isinstance(ended(result), WorkerLostError)
    assert runs("long") == 1


def test_a_failed_task_keeps_its_log_without_hidden_arguments(celery_worker):
    celery_worker("--threads=1")
    result = tasks.logs_and_fails.apply_async(
        ("hunter2-hunter2",), argsrepr="hidden", link_error=tasks.record_error.s()
    )
    [log] = until(lambda: logs_of(job_of(result).id))
    assert log.head.endswith("run_tasks: with ********")
