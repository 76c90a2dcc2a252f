"""A worker warns when a job's own key ends its loop, in either pool."""

from __future__ import annotations

import pytest

from tests.processes.support.harness import finished
from tests.processes.support.polling_tasks import dropped_at_claim, dropped_at_enqueue

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]


@pytest.mark.parametrize("pool", ["thread", "process"])
def test_each_dropped_successor_is_logged_once(runworker, pool):
    polls = (dropped_at_enqueue, dropped_at_claim)
    worker = runworker("--threads=2", f"--pool={pool}")
    for poll in polls:
        finished(poll.enqueue())
    worker.stop()
    warnings = [line for line in worker.log.splitlines() if "Snooze" in line]
    assert [sum(poll.module_path in line for line in warnings) for poll in polls] == [1, 1]
