"""Receive the messages of an inbox, once or in its loop."""

from __future__ import annotations

import threading
from contextlib import contextmanager

from django_pgbus.brokers.config import get_config
from django_pgbus.brokers.inbox import receiving
from django_pgbus.brokers.inbox.loop import InboxLoop
from django_pgbus.brokers.transports import get_transport
from django_pgbus.worker.config import make_plan
from tests.support.waiting import until


def receive(timeout=0.0):
    """Fetch, store and acknowledge one batch of the default inbox, without a worker."""
    config, broker = get_config().inboxes["default"], get_transport()
    batch = receiving.store(config, broker.fetch(config.subscription, receiving.BATCH_SIZE, timeout))
    broker.acknowledge(batch.stored)
    return batch


@contextmanager
def running():
    loop = InboxLoop(make_plan(burst=True).process, lambda: None)
    threading.Thread(target=loop.run, name="pgbus-inbox").start()
    try:
        yield loop
        loop.drain()
        until(lambda: loop.drained)
    finally:
        loop.stop()
        until(lambda: not any(thread.name.startswith("pgbus-inbox") for thread in threading.enumerate()))


def signals_logged(caplog):
    return [record.pgbus["signal"] for record in caplog.records if hasattr(record, "pgbus")]
