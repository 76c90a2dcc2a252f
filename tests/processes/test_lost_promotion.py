"""A server crash can lose the promotion of a new job, but neither the job nor a promotion that a worker has acted on."""

from __future__ import annotations

import os
import signal
from contextlib import contextmanager

import pytest
from django.db import transaction

from django_pgbus.limits.sweeps import PromotionSweep
from tests.support.constrained import enqueue, one, run, slots
from tests.support.queueing import complete, state
from tests.support.sessions import execute
from tests.support.waiting import until

pytestmark = [
    pytest.mark.usefixtures("long_server_uptime"),
    pytest.mark.processes,
    pytest.mark.usefixtures("long_server_uptime"),
]

# With these settings, only a commit or the WAL writer writes the WAL.
QUIET = {"autovacuum": "off", "bgwriter_lru_maxpages": "0", "wal_writer_delay": "10s"}


@contextmanager
def crashing(server):
    """Crash the server after the block, so that it loses the commits that no session has flushed."""
    [(wal_writer,)] = until(lambda: execute("SELECT pid FROM pg_stat_activity WHERE wait_event = 'WalWriterMain'"))
    os.kill(wal_writer, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(wal_writer, signal.SIGKILL)
    server.stop()
    server.start()


def test_a_crash_leaves_a_new_job_parked_unless_it_was_claimed(server):
    server.options = {**server.options, **QUIET}
    server.stop("fast")
    server.start()
    with crashing(server):
        with transaction.atomic():
            claimed = enqueue(one, "a")
        run()
    assert (state(claimed), slots()) == ("running", {claimed: 1})

    enqueue(one, "b")  # The first enqueue after a restart may register the queue, which flushes the WAL.
    complete(run())
    with crashing(server):
        with transaction.atomic():
            id = enqueue(one, "b")
        assert state(id) == "ready"
    assert (state(id), slots("b")) == ("parked", {})

    assert PromotionSweep().sweep() == 1
    assert (run().id, slots("b")) == (id, {id: 1})
