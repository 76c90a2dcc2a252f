"""Workers are killed with -9 while they fire schedules, and each slot is still enqueued exactly once."""

from __future__ import annotations

import contextlib
import os
import signal
import time

import pytest
from django.db import transaction

from django_pgbus import pause_schedule, schedule
from tests.processes.support import tasks
from tests.processes.support.harness import execute, is_drained, until, value
from tests.support import slots

pytestmark = [pytest.mark.processes, pytest.mark.release]

WORKERS = 3
SCHEDULES = 100
KILLS = 12
KILL_EVERY = 5.0
# Holds each firing transaction open between its enqueue and its commit, so that a kill can land there.
SLOW_FIRING = """
    CREATE FUNCTION slow_firing() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        PERFORM pg_sleep(0.2);
        RETURN NULL;
    END $$;
    CREATE TRIGGER slow_firing AFTER UPDATE OF last_job_id ON pgbus_schedules EXECUTE FUNCTION slow_firing();
"""
FIRING = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'"


def kill(worker):
    for pid in [worker.pid, *worker.children()]:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


@pytest.mark.timeout(300)
def test_no_slot_is_doubled_or_missing(server, runworker_there):
    def start():
        return runworker_there("--processes=1", "--threads=2", pgbus={"VISIBILITY_TIMEOUT": 5, "MAX_ATTEMPTS": 100})

    execute(slots.CREATE + SLOW_FIRING)
    workers = [start() for _ in range(WORKERS)]
    for worker in workers:
        worker.ready()
    names = [f"schedule-{number}" for number in range(SCHEDULES)]
    with transaction.atomic():
        for name in names:
            schedule(name, tasks.note, every=1, missed="all", args=[name])

    began = time.monotonic()
    for number in range(1, KILLS + 1):
        time.sleep(max(0.0, began + number * KILL_EVERY - time.monotonic()))
        until(lambda: execute(FIRING))
        kill(workers.pop(0))
        workers.append(start())

    ended_at = value("SELECT clock_timestamp()")
    until(lambda: not execute(slots.BEHIND, ended_at))
    for name in names:
        pause_schedule(name)
    until(is_drained, 80)

    histories = slots.read(execute)
    ids = {job.id for history in histories for job in history.jobs}
    # The ids of rolled-back jobs are never used again.
    print(f"{len(ids)} jobs enqueued, {max(ids) - min(ids) + 1 - len(ids)} rolled back")
    assert {check: lines for check, lines in slots.check(histories, ended_at).items() if lines} == {}
    assert {history.name for history in histories} == set(names)
    assert [history.name for history in histories if history.skips] == []
    assert min(len(history.jobs) for history in histories) >= KILLS * KILL_EVERY - 1
    assert {id for (id,) in execute("SELECT id FROM pgbus_archive WHERE outcome = 'succeeded'")} == ids
