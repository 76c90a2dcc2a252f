"""While a C call holds the GIL, the supervisor keeps the leases of healthy jobs and ends runs that are overdue."""

import pytest

from django_pgbus import Stream, publish
from tests.processes.support.busy import tasks
from tests.processes.support.harness import alive, archived, dead, execute, finished, is_dead, runs, until, value
from tests.processes.support.tasks import record
from tests.settings import WORKER_APPS

pytestmark = [
    pytest.mark.usefixtures("_nothing_is_remembered"),
    pytest.mark.processes,
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"]),
]

BUSY = {"INSTALLED_APPS": [*WORKER_APPS, "tests.processes.support.busy"]}
LEASE = 4
MODULE = "tests.processes.support.busy.handlers"
# Whether each kind of lease lasts longer than the last renewal before the C call could have made it.
RENEWED = """
    SELECT bool_and(ends > (SELECT min(at) + make_interval(secs => %s) FROM process_test_runs WHERE name = 'solver'))
           AND count(DISTINCT kind) = 4
           AND NOT EXISTS (SELECT FROM process_test_runs WHERE name = 'solver' AND event = 'ended')
    FROM (
        SELECT 'job', leased_until FROM pgbus_messages
        UNION ALL SELECT 'slot', leased_until FROM pgbus_semaphore_slots
        UNION ALL SELECT 'event', leased_until FROM pgbus_processed_events
        UNION ALL SELECT 'range', until FROM pgbus_stream_leases
    ) AS leases (kind, ends)
"""


def append(name):
    stream = Stream(name)
    stream.ensure()
    stream.append({})


def test_a_busy_process_keeps_its_leases_and_a_runaway_one_is_killed(runworker):
    worker = runworker(
        "--threads=5",
        "--streams=busy",
        "--queues=*, @*",
        settings=BUSY,
        hard_margin=2,
        pgbus={"VISIBILITY_TIMEOUT": LEASE},
    )
    (child,) = worker.ready()
    until(lambda: execute("SELECT 1 FROM pgbus_subscriptions WHERE handler = %s", f"{MODULE}.on_event"))
    publish("busy.happened", {})
    append("busy")
    bystander = tasks.bystander.enqueue()
    until(lambda: runs("event") and runs("entry") and runs("bystander"))
    hasty = tasks.hasty_bystander.enqueue()
    until(lambda: runs("hasty"))
    solver = tasks.solver.enqueue(2 * LEASE)

    until(lambda: value(RENEWED, LEASE + 2))
    finished(solver)
    finished(bystander)
    until(lambda: is_dead(hasty.id) and runs("event", "ended") and runs("entry", "ended"))
    until(lambda: not execute("SELECT 1 FROM pgbus_messages UNION ALL SELECT 1 FROM pgbus_stream_leases"))
    assert [runs(name, "began") for name in ("solver", "bystander", "event", "entry")] == [1, 1, 1, 1]
    assert archived(solver.id)["delivery"] == 1
    assert alive(child)  # The job with a timeout was overdue only because it had to wait for the GIL.

    runaway = tasks.runaway.enqueue()
    until(lambda: is_dead(runaway.id))
    assert [error["exception"] for error in dead(runaway.id)["errors"]] == ["django_pgbus.exceptions.TaskTimeout"]
    assert not alive(child)
    assert "hold_the_gil" in worker.log


@pytest.mark.release
def test_an_async_job_is_ended_when_its_sync_call_holds_the_gil(runworker):
    runworker("--queues=*", settings=BUSY, hard_margin=0.5)
    job = tasks.async_runaway.enqueue()
    until(lambda: is_dead(job.id))
    assert [error["exception"] for error in dead(job.id)["errors"]] == ["django_pgbus.exceptions.TaskTimeout"]


@pytest.mark.release
def test_a_runaway_stream_handler_is_ended_and_costs_other_jobs_no_attempt(runworker):
    worker = runworker("--streams=stuck", "--queues=*", settings=BUSY, hard_margin=0.5)
    (child,) = worker.ready()
    bystander = tasks.bystander.enqueue()
    until(lambda: runs("bystander"))
    append("stuck")
    until(lambda: runs("runaway handler", "began") == 2)
    assert not alive(child)
    record("solver", "ended")
    assert archived(finished(bystander).id)["attempts"] == 1
