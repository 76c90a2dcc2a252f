"""The stuck orders of `demo --serve`."""

from __future__ import annotations

from unittest import mock

from demo import stuck_orders

from django_pgbus import signals
from django_pgbus.worker import inventory
from django_pgbus.worker.config import make_plan


def test_workers_exclude_the_annex_without_a_warning(db):
    plan = make_plan(excluded=stuck_orders.ANNEX).process
    with mock.patch.object(signals.queue_unused, "send_robust") as warn:
        inventory.report_unused_queues(plan)
        assert warn.call_count == 1
        stuck_orders.reserve_annex()
        inventory.report_unused_queues(plan)
        assert warn.call_count == 1
