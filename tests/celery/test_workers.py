"""Celery tasks in real worker processes: time limits, crashes, shutdown and the worker's signals."""

from __future__ import annotations

import os
import signal
import subprocess
import time

import pytest
from celery import chord
from celery.exceptions import TimeLimitExceeded, WorkerLostError

from django_pgbus import cancel
from django_pgbus.jobs import create, operations
from django_pgbus.worker.supervisor.supervisor import SHUTDOWN_MARGIN_SECONDS
from tests.celery import control_tasks
from tests.celery import run_tasks as tasks
from tests.celery.conftest import PGBUS
from tests.celery.tasks import add
from tests.celery.test_running import job_of
from tests.processes.conftest import runworker_there, server  # noqa: F401
from tests.processes.harness import DRAINING, alive, runs, until, value
from tests.settings import CELERY_APPS, WORKER_APPS

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True)]


def ended(result):
    until(result.ready)
    return result.result


def test_limits_and_termination_interrupt_only_their_own_thread(celery_worker, holding):
    worker = celery_worker("--threads=10")
    with holding("joins"):
        other = tasks.joins.delay(allowed=True)
        soft = [tasks.survives_soft_limit.apply_async((how,), soft_time_limit=0.5) for how in (False, True, "atomic")]
        hard = tasks.swallows.apply_async(
            ("hard",), soft_time_limit=0.5, time_limit=1.5, link_error=tasks.record_error.s()
        )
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


@pytest.mark.slow
def test_a_process_with_a_stuck_task_lets_the_others_finish(celery_worker, holding):
    worker = celery_worker("--threads=2", hard_margin=0.2, logs_drain=True)
    with holding("other"):
        other = tasks.holds.delay("other")
        until(lambda: runs("other"))
        stuck = tasks.blocks.apply_async(time_limit=0.5)
        worker.until_logged(DRAINING)
    assert isinstance(ended(stuck), TimeLimitExceeded)
    assert (other.state, runs("other", "began"), runs("blocks")) == ("SUCCESS", 1, 1)


def test_the_hard_limit_ends_a_task_that_holds_the_gil(celery_worker):
    (child,) = celery_worker(hard_margin=0.2).ready()
    result = tasks.holds_the_gil.apply_async(link_error=tasks.record_error.s())
    until(lambda: not alive(child) and job_of(result).state != "running")
    operations.run_now([job_of(result).id])
    assert isinstance(ended(result), TimeLimitExceeded)
    until(lambda: runs("errback", "TimeLimitExceeded"))
    assert (runs("gil"), job_of(result).state) == (1, "dead")


def test_a_task_that_is_not_acknowledged_on_timeout_runs_again(celery_worker):
    celery_worker()
    result = tasks.times_out_once.delay()
    until(lambda: job_of(result).errors)
    operations.run_now([job_of(result).id])
    assert ended(result) == "again"


@pytest.mark.slow
def test_a_task_survives_a_database_restart_that_outlasts_its_lease(server, runworker_there, tmp_path):  # noqa: F811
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


@pytest.mark.parametrize("supervisor_too", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_only_tasks_with_acks_late_run_again_after_a_crash(celery_worker, holding, supervisor_too):
    options = {"pgbus": {"VISIBILITY_TIMEOUT": 3} if supervisor_too else {}, "keeps_buffer": True}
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
        until(lambda: not alive(child))
    if supervisor_too:
        celery_worker(**options)
    assert isinstance(ended(once), WorkerLostError)
    assert (ended(waiting), ended(late), late.state) == (2, None, "SUCCESS")
    assert (runs("once", "began"), runs("late", "began"), job_of(once).state) == (1, 2, "dead")
    until(lambda: runs("errback", "WorkerLostError"))
    create.redrive([job_of(once).id])
    until(lambda: runs("once", "ended"))


def test_a_worker_sends_its_signals_keeps_connections_and_waits_for_its_tasks(celery_worker, holding, tmp_path):
    worker = celery_worker("--threads=1", "--grace=0", logs_drain=True)
    assert ended(tasks.session.delay()) == ended(tasks.session.delay())
    assert worker.log.count("a line of the task logger") == 2
    with holding("long"):
        result = tasks.holds.delay("long")
        until(lambda: runs("long"))
        worker.drain()
    assert (worker.wait(), result.state) == (0, "SUCCESS")
    assert (tmp_path / "signals").read_text().split() == tasks.WORKER_SIGNALS


@pytest.mark.slow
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
