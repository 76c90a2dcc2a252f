"""When the scheduler loop works, and how long it sleeps."""

from __future__ import annotations

from unittest import mock

import pytest

from django_pgbus import pause_schedule, schedule
from django_pgbus.runtime.plugins.loops import ConnectedLoop
from django_pgbus.schedules.loop import Scheduler
from tests.schedules.support import plain
from tests.support.running import a_plan


def test_stale_heartbeat_does_not_undo_a_notification():
    scheduler = Scheduler(a_plan(), [])
    with mock.patch.object(ConnectedLoop, "step") as work:
        scheduler.schedules_changed()
        for _ in range(2):
            scheduler.table_has_rows(has_rows=False)
            scheduler.step()
            assert work.call_count == 1


@pytest.mark.django_db
def test_idle_scheduler_runs_one_statement_per_poll(django_assert_num_queries):
    schedule("one", plain, every=60)
    pause_schedule("one")
    with django_assert_num_queries(1):
        assert Scheduler(a_plan(poll=2.0), []).work() == 2.0
