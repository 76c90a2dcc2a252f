"""A coroutine that has returned keeps its success, although its process exits before its call in a thread has ended."""

from __future__ import annotations

import pytest

from django_pgbus import Stream, publish
from tests.processes.support.harness import alive, count, execute, runs, until
from tests.processes.support.returning import tasks
from tests.processes.support.stream_state import _nothing_is_remembered as _nothing_is_remembered
from tests.settings import WORKER_APPS

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]

RETURNING = {"INSTALLED_APPS": [*WORKER_APPS, "tests.processes.support.returning"]}
NAMES = ("coroutine", "decorated", "event", "entry")


@pytest.mark.parametrize("ending", ["replaced", "stopped"])
def test_each_kind_of_work_with_a_key_succeeds_once(runworker, ending):
    margin = 0.5 if ending == "replaced" else 600
    options = ("--threads=2", "--grace=0.5", "--queues=*, @*", "--streams=returning")
    stream = Stream("returning")
    stream.ensure()
    worker = runworker(*options, settings=RETURNING, hard_margin=margin)
    (first,) = worker.ready()
    until(
        lambda: execute(
            "SELECT 1 FROM pgbus_subscriptions WHERE handler LIKE %s", "tests.processes.support.returning.%"
        )
    )
    stream.append({})
    publish("returning", {})
    tasks.coroutine.enqueue()
    tasks.decorated.enqueue()
    until(lambda: all(runs(name) for name in NAMES))
    if ending == "replaced":
        until(lambda: not alive(first))
        worker.ready()
    assert worker.stop() == 0
    assert execute("SELECT outcome FROM pgbus_archive") == [("succeeded",)] * 3
    assert (count("pgbus_stream_leases"), count("pgbus_stream_exceptions")) == (0, 0)
    assert [runs(name) for name in NAMES] == [1] * len(NAMES)
