"""The server ends the transactions of a frozen worker, but none of a worker whose code is only slow."""

from __future__ import annotations

import signal

import pytest

from django_pgbus import Stream, workflows
from tests.processes.support.harness import (
    archived,
    count,
    execute,
    finished,
    is_archived,
    runs,
    session_members,
    signal_if_there,
    until,
    value,
)
from tests.processes.support.stalling import tasks
from tests.settings import WORKER_APPS

pytestmark = [
    pytest.mark.usefixtures("_nothing_is_remembered"),
    pytest.mark.processes,
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"]),
]

APPS = {"INSTALLED_APPS": [*WORKER_APPS, "tests.processes.support.stalling"]}
PGBUS = {"VISIBILITY_TIMEOUT": tasks.LEASE, "POLL_INTERVAL": 0.2}
POOL = ("--pool=process", "--threads=1")
SERVER_BINDING = {"OPTIONS": {"server_side_binding": True}}
BACKEND_STATE = "SELECT state FROM pg_stat_activity WHERE pid = %s"


@pytest.fixture(autouse=True)
def _streams(_nothing_is_remembered, transactional_db):
    for name in ("keyed", "routed", "atomic"):
        Stream(name).ensure()


def append_to(stream):
    return lambda: Stream(stream).append(1)


@pytest.mark.parametrize(
    ("send", "table", "options", "database"),
    [
        pytest.param(append_to("keyed"), "pgbus_stream_keys", (), {}, id="keyed claim"),
        pytest.param(append_to("routed"), "pgbus_stream_routed", (), {}, id="routing"),
        pytest.param(tasks.unique.enqueue, "pgbus_archive", (), {}, id="completer"),
        pytest.param(append_to("atomic"), "process_test_runs", (), {}, id="transactional handler"),
        pytest.param(tasks.limited.enqueue, "process_test_runs", (), {}, id="transactional job"),
        pytest.param(tasks.limited.enqueue, "process_test_runs", POOL, {}, id="transactional job in a child"),
        pytest.param(tasks.plain.enqueue, "process_test_runs", (), SERVER_BINDING, id="server-side binding"),
        pytest.param(tasks.steps.enqueue, "process_test_runs", (), {}, id="atomic step"),
        pytest.param(tasks.receives.enqueue, "pgbus_workflow_messages", (), {}, id="receive"),
        pytest.param(tasks.enqueues.enqueue, "pgbus_uniqueness_keys", (), {}, id="enqueue in a job"),
    ],
)
def test_the_server_ends_the_transaction_of_a_frozen_worker(runworker, tmp_path, send, table, options, database):
    worker = runworker(*options, pgbus=PGBUS, settings={**APPS, "FREEZES_WITH": table}, database_more=database)
    worker.ready()
    (tmp_path / "armed").touch()
    send()
    try:
        until((tmp_path / tasks.FROZEN).exists)
        backend = int((tmp_path / tasks.FROZEN).read_text())
        until(lambda: not execute(BACKEND_STATE, backend))
        assert worker.children()  # A process that has died would have closed its connections.
    finally:
        for pid in session_members(worker.pid):
            signal_if_there(pid, signal.SIGKILL)
    assert count("process_test_runs") == 0


@pytest.mark.parametrize("options", [(), POOL], ids=["thread", "child"])
def test_a_long_task_and_a_slow_receiver_after_its_outcome_keep_their_transaction(runworker, options):
    own_limit = value("SHOW idle_in_transaction_session_timeout")
    runworker(*options, pgbus=PGBUS, settings=APPS)
    chain = workflows.chain(tasks.long, tasks.successor).enqueue()
    first, second = chain.job_ids
    until(lambda: is_archived(second))

    assert archived(first) == {"delivery": 1, "attempts": 1, "result": f'"{own_limit}"'}
    assert (runs("long"), runs("receiver in our transaction")) == (1, 1)


def test_a_job_uses_no_attempt_if_a_c_call_has_cost_it_a_transaction(runworker):
    runworker(pgbus={"VISIBILITY_TIMEOUT": 2 * tasks.LEASE}, settings=APPS)
    job = finished(tasks.enqueues_a_chain.enqueue())
    assert archived(job.id) == {"delivery": 2, "attempts": 1, "result": "null"}


@pytest.mark.parametrize("stream", ["keyed", "routed"])
def test_a_key_or_routing_function_may_take_longer_than_a_lease(runworker, stream):
    worker = runworker(pgbus=PGBUS, settings=APPS)
    Stream(stream).append_many(["slow", "quick"])
    until(lambda: runs("entry", "ran") == 2)

    assert worker.stop() == 0
    assert (runs("function"), runs("entry", "ran")) == (1, 2)


def test_a_range_that_is_taken_over_keeps_its_lease_during_a_slow_key_function(runworker, holding):
    first = runworker(pgbus=PGBUS, settings=APPS)
    with holding("handler"):
        Stream("keyed").append("slow")
        until(lambda: runs("entry", "began"))
        first.end()
    runworker(pgbus=PGBUS, settings=APPS)
    until(lambda: runs("entry", "ran"))

    assert runs("function") == 2


def test_a_receiver_may_stay_in_its_own_transaction_for_longer_than_a_lease(runworker, tmp_path):
    (tmp_path / "slow receiver").touch()
    runworker(pgbus=PGBUS, settings=APPS)
    Stream("keyed").append(1)
    until(lambda: runs("receiver in its own transaction") == 2)
