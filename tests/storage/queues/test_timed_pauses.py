"""Pauses of a queue that end by themselves."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest
from asgiref.sync import async_to_sync

from django_pgbus import apause_queue, aresume_queue, pause_queue, resume_queue, task
from django_pgbus.limits import promoting
from django_pgbus.models import QueueState
from django_pgbus.operations.doctor.checklist import diagnose
from django_pgbus.storage.queues import stats
from django_pgbus.testing import run_enqueued
from tests.support import constrained
from tests.support.queueing import COMMITTED, complete, state
from tests.support.running import a_worker, run_burst
from tests.support.sessions import execute, sessions
from tests.support.waiting import until

HOUR = timedelta(hours=1)


@task
def nothing(): ...


def pass_time(hours):
    execute("UPDATE pgbus_queue_states SET paused_until = paused_until - make_interval(hours => %s)", [hours])


def pause():
    return stats.pauses().queues.get("default")


@pytest.mark.django_db
class TestTimedPause:
    @pytest.mark.parametrize("until", [lambda: HOUR, lambda: datetime.now(UTC) + HOUR], ids=["timedelta", "datetime"])
    def test_a_timed_pause_ends_by_itself(self, until):
        result = nothing.enqueue()
        pause_queue("default", until=until())
        assert run_enqueued() == []
        (queue,) = stats.queues()
        assert queue.paused
        assert (queue.paused_at, queue.paused_until) == (pause().at, pause().until)
        assert abs(pause().until - pause().at - HOUR) < timedelta(minutes=1)
        pass_time(2)
        (queue,) = stats.queues()
        assert (pause(), queue.paused, queue.paused_by, queue.paused_until) == (None, False, "", None)
        assert [ran.id for ran in run_enqueued()] == [result.id]
        assert resume_queue("default") is False

    @pytest.mark.parametrize("order", [(None, HOUR), (HOUR, None)])
    def test_a_manual_pause_never_ends(self, order):
        for end in order:
            pause_queue("default", "code" if end else "ann", until=end)
        pass_time(2)
        assert (pause().by, pause().until) == ("ann", None)

    def test_a_pause_whose_start_was_overwritten_never_ends(self):
        pause_queue("default", until=HOUR)
        execute("UPDATE pgbus_queue_states SET paused_at = statement_timestamp()")
        assert pause().until is None
        pass_time(2)
        assert pause() is not None

    @pytest.mark.parametrize("order", [(HOUR, 3 * HOUR), (3 * HOUR, HOUR)])
    def test_the_later_end_wins(self, order):
        pause_queue("default", until=order[0])
        began = pause().at
        pause_queue("default", until=order[1])
        pass_time(2)
        assert pause().at == began
        pass_time(2)
        assert pause() is None

    def test_a_queue_can_be_paused_again_after_a_pause_has_ended(self):
        pause_queue("default", "ann", until=HOUR)
        began = pause().at
        pass_time(2)
        pause_queue("default", "bob", until=HOUR)
        assert pause().at > began
        assert pause().by == "bob"

    def test_resuming_ends_a_timed_pause_early(self):
        async_to_sync(apause_queue)("default", until=HOUR)
        assert async_to_sync(aresume_queue)("default") is True
        assert pause() is None

    @pytest.mark.parametrize("end", [timedelta(0), timedelta.min, datetime(2000, 1, 1, tzinfo=UTC)])
    def test_a_time_in_the_past_changes_nothing(self, end):
        pause_queue("default", until=end)
        assert not QueueState.objects.exists()

    @pytest.mark.parametrize(
        ("end", "error"),
        [(60, TypeError), (datetime.now(UTC).replace(tzinfo=None), ValueError), (timedelta(days=367), ValueError)],
        ids=["number", "naive", "too far"],
    )
    def test_an_invalid_end_time_is_refused(self, end, error, django_assert_num_queries):
        with django_assert_num_queries(0), pytest.raises(error):
            pause_queue("default", until=end)

    def test_the_doctor_reports_a_timed_pause_only_while_it_lasts(self):
        nothing.enqueue()
        pause_queue("default", until=HOUR)
        (paused,) = diagnose("queues")
        assert paused.grade == "warn"
        assert f"{pause().until:%Y-%m-%d %H:%M:%S}" in paused.text
        pass_time(2)
        assert [finding.grade for finding in diagnose("queues")] == ["fail"]  # No worker serves it.


class TestCommitted:
    pytestmark = COMMITTED

    def test_a_worker_claims_only_after_the_pause_ends(self):
        id = int(nothing.enqueue().id)
        pause_queue("default", until=HOUR)
        run_burst()
        assert state(id) == "ready"
        with a_worker(poll=0.02) as worker:
            until(lambda: "default" in worker.process._consumer._finder.levels.paused_queues)
            pass_time(2)
            until(lambda: state(id) == "succeeded")

    def test_a_timed_pause_does_not_shorten_a_concurrent_manual_pause(self):
        with sessions(2) as (operator, code):
            operator.open()
            operator.do(pause_queue, "default", "ann")
            timed = code.begin(pause_queue, "default", until=HOUR)
            code.wait_until_blocked()
            operator.commit()
            timed.result()
        pass_time(2)
        assert pause().by == "ann"

    def test_parked_jobs_are_promoted_only_after_the_pause_ends(self):
        constrained.enqueue(constrained.one, "key")
        waiting = constrained.enqueue(constrained.one, "key")
        running = constrained.run()
        pause_queue("default", until=HOUR)
        complete(running)
        promoting.promote_parked(["key"], [])
        assert state(waiting) == "parked"
        pass_time(2)
        promoting.promote_parked(["key"], [])
        assert state(waiting) == "ready"
