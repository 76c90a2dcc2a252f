"""What a worker counts of its runs, and when it writes the counts."""

from __future__ import annotations

import uuid

import pytest
from django.db import ProgrammingError

from django_pgbus import signals
from django_pgbus.insights import counting
from django_pgbus.insights.counting import Counter, run_outcome_of
from django_pgbus.insights.recording import Tally
from django_pgbus.insights.stats import Window, by_queue, by_task, overall
from django_pgbus.models import RunCount
from django_pgbus.runtime.execution.executor import Committed, Requeued, Superseded
from django_pgbus.storage.jobs.outcomes import DeadLettered, Rescheduled, Success
from django_pgbus.storage.queues.leases import HeldDeliveries
from django_pgbus.worker.loops.completer import Completer
from django_pgbus.worker.reports import Reporter
from django_pgbus.worker.supervisor.exit_codes import ExitReason
from django_pgbus.worker.supervisor.recovery import DatabaseRepairs, Repair, RepairLoop
from django_pgbus.worker.supervisor.reported_state import HeldJob, TimedOut
from tests.events import sample_handlers
from tests.insights.rows import NUMBERS
from tests.storage import jobs
from tests.support.factories import TimedDeliveryFactory
from tests.support.queueing import COMMITTED, claim, claim_one, put, requeue
from tests.support.running import a_worker, run_burst
from tests.support.sessions import execute
from tests.support.waiting import until

pytestmark = COMMITTED

HOUR = Window.HOUR


@pytest.fixture(autouse=True)
def _fresh():
    jobs.calls.clear()
    jobs.gates.clear()
    jobs.reached.clear()


def numbers(runs):
    return {name: number for name in NUMBERS if (number := getattr(runs, name))}


def test_successes_failures_and_snoozes_are_counted():
    for n in range(3):
        jobs.note.enqueue(n)
    jobs.fails.enqueue()  # three attempts
    jobs.snoozes.enqueue(3600)
    assert run_burst() == 1
    found = overall(HOUR)
    assert numbers(found) == {"succeeded": 3, "failed": 2, "dead": 1, "snoozed": 1}
    assert (found.number, sum(found.run), sum(found.wait)) == (7, 7, 7)
    assert 0 < found.longest <= found.run_seconds
    assert {runs.task: numbers(runs) for runs in by_task(HOUR)} == {
        "tests.storage.jobs.note": {"succeeded": 3},
        "tests.storage.jobs.fails": {"failed": 2, "dead": 1},
        "tests.storage.jobs.snoozes": {"snoozed": 1},
    }
    assert [runs.queue for runs in by_queue(HOUR)] == ["default"]


def test_async_transactional_and_event_runs_are_counted_too():
    jobs.anote.enqueue("a")
    jobs.noop.using(queue_name="default").enqueue()
    sample_handlers.publish_once()
    assert run_burst("*,@*") == 0
    found = {(runs.task, runs.event): numbers(runs) for runs in by_task(HOUR)}
    assert found == {
        ("tests.storage.jobs.anote", False): {"succeeded": 1},
        ("tests.storage.jobs.noop", False): {"succeeded": 1},
        (sample_handlers.ONCE, True): {"succeeded": 1},
    }
    assert sum(overall(HOUR).wait) == 3


def test_a_wait_lasts_from_becoming_ready_to_the_start():
    jobs.note.enqueue(1)
    execute("UPDATE pgbus_messages SET ready_at = statement_timestamp() - interval '100 seconds'")
    run_burst()
    assert 100 <= overall(HOUR).wait_seconds < 130


def test_time_in_the_buffer_is_waiting_too():
    """Claimed is not started: one thread, and what runs in front of it holds it up."""
    (id,) = put()
    delivery = claim_one()
    assert delivery.id == id
    assert 0 <= delivery.confirmed_at - delivery.ready_at < 60
    delivery.started_at = delivery.confirmed_at + 50
    tally = Tally()
    tally.add(delivery, counting.RunOutcome.SUCCEEDED, 0.1)
    tally.write()
    assert 50 <= RunCount.objects.get().wait_seconds < 110


def test_an_idle_worker_writes_no_counts_and_a_busy_one_writes_soon():
    with a_worker(beat=0.05) as worker:
        until(lambda: worker.process._consumer.idle)
        assert not RunCount.objects.exists()
        jobs.note.enqueue(1)
        until(RunCount.objects.exists)
        assert overall(HOUR).succeeded == 1


def test_a_stopping_worker_writes_all_counts():
    with a_worker(beat=10.0):
        for n in range(5):
            jobs.note.enqueue(n)
        until(lambda: len(jobs.calls) == 5)
    assert overall(HOUR).succeeded == 5


def test_a_job_whose_hard_timeout_ended_its_process_counts_too():
    (id,) = put()
    delivery = claim_one()
    repairs = RepairLoop(DatabaseRepairs(), lambda: None)
    repairs.start()
    for _ in range(2):  # The second finds it settled.
        held = [HeldJob(id, delivery.delivery, True, False)]
        repairs.submit(
            Repair(exit_reason=ExitReason.TIMED_OUT, worker=uuid.uuid4(), held=held, timed_out=TimedOut(id, 1, 12.5))
        )
    until(lambda: repairs.idle)
    repairs.finish(10)
    found = overall(HOUR)
    assert numbers(found) == {"dead": 1}
    assert (found.run_seconds, sum(found.wait)) == (12.5, 0)


def test_a_job_without_attempts_left_counts_as_dead_without_a_run():
    jobs.exits.enqueue(1)
    execute("UPDATE pgbus_messages SET attempts = 1")
    run_burst()
    found = overall(HOUR)
    assert (numbers(found), sum(found.run)) == ({"dead": 1}, 0)


def outcome(kind, **fields):
    return kind(delivery=TimedDeliveryFactory(), ran_for=0.1, **fields)


ENDED = {"error": None, "ended": 0.0}


@pytest.mark.parametrize(
    ("one", "name"),
    [
        (outcome(Success, result="null", ended=0.0), "SUCCEEDED"),
        (outcome(Committed), "SUCCEEDED"),
        (outcome(Rescheduled, cause="failure", delay=1.0, **ENDED), "FAILED"),
        (outcome(Rescheduled, cause="snooze", delay=1.0, **ENDED), "SNOOZED"),
        (outcome(Rescheduled, cause="shortage", delay=1.0, error='{"shortages": 1}', ended=0.0), "SNOOZED"),
        (outcome(Rescheduled, cause="excused_failure", delay=1.0, **ENDED), "FAILED"),
        (outcome(DeadLettered, reason="exhausted", **ENDED), "DEAD"),
        (outcome(Superseded), "SUPERSEDED"),
        (outcome(Requeued), "HANDED_BACK"),
    ],
    ids=lambda value: value if isinstance(value, str) else type(value).__name__,
)
def test_each_outcome_is_counted_in_its_column(one, name):
    assert run_outcome_of(one).name == name


@pytest.fixture
def clock(monkeypatch):
    class FakeTime:
        now = 5000.0

        def monotonic(self):
            return self.now

    fake = FakeTime()
    monkeypatch.setattr(counting, "time", fake)
    return fake


def no_such_table(tally):
    raise ProgrammingError("no such table")


def count_one(counter):
    counter.count([outcome(Success, result="null", ended=0.0)], {})


def test_counts_are_written_a_second_after_a_pause_and_then_every_two_seconds(clock):
    counter = Counter(10.0)
    assert counter.write_if_due() == float("inf")
    count_one(counter)
    assert counter.write_if_due() == 1.0
    clock.now += 1.0
    counter.write_if_due()
    assert (RunCount.objects.count(), counter.has_unwritten) == (1, False)
    count_one(counter)
    assert counter.write_if_due() == 2.0
    clock.now += 1.5
    count_one(counter)
    assert counter.write_if_due() == 0.5
    clock.now += 0.5
    counter.write_if_due()
    assert (RunCount.objects.count(), counter.has_unwritten) == (2, False)


def test_an_urgent_flush_writes_at_once_and_tries_once(clock, monkeypatch):
    counter = Counter(10.0)
    count_one(counter)
    counter.flush_requested = True
    with monkeypatch.context() as patched:
        patched.setattr(Tally, "write", no_such_table)
        counter.write_if_due()
    assert (counter.flush_requested, counter.has_unwritten) == (False, True)
    counter.flush_requested = True
    counter.write_if_due()
    assert (counter.has_unwritten, overall(HOUR).succeeded) == (False, 1)


def test_a_write_error_is_reported_keeps_the_counts_and_is_retried_after_a_minute(clock, monkeypatch):
    said = []

    def note(part, exception, **kwargs):
        said.append((part, str(exception)))

    signals.loop_failed.connect(note)
    counter = Counter(10.0)
    count_one(counter)
    clock.now += 1
    with monkeypatch.context() as patched:
        patched.setattr(Tally, "write", no_such_table)
        counter.write_if_due()
    signals.loop_failed.disconnect(note)
    assert said == [("counting of runs", "no such table")]
    clock.now += 59
    assert counter.write_if_due() == 1.0
    clock.now += 1
    counter.write_if_due()
    assert overall(HOUR).succeeded == 1


def test_a_worker_continues_without_the_counts_table():
    """A release whose migration has not run yet."""
    execute("ALTER TABLE pgbus_run_counts RENAME TO pgbus_run_counts_later")
    try:
        jobs.note.enqueue(1)
        assert run_burst() == 0
    finally:
        execute("ALTER TABLE pgbus_run_counts_later RENAME TO pgbus_run_counts")
    assert jobs.calls == [1]


def settled(*deliveries):
    """Let a completer that is to end write that they succeeded."""
    completer = Completer(held := HeldDeliveries(), Reporter(None, held), lambda: None)
    for delivery in deliveries:
        completer.put(Success(delivery=delivery, result="null", ran_for=0.1, ended=0.0))
    completer._counter.flush_requested = True
    while completer:
        completer.work()


def test_two_deliveries_of_a_job_that_end_together_count_one_success():
    put()
    old = claim_one()
    requeue(old)
    settled(old, claim_one())
    assert numbers(overall(HOUR)) == {"succeeded": 1, "superseded": 1}


def test_a_process_that_ends_counts_all_its_batches(monkeypatch):
    monkeypatch.setattr("django_pgbus.worker.loops.completer.MAX_OUTCOMES_PER_WRITE", 2)
    for _ in range(3):
        put()
    settled(*claim())
    assert numbers(overall(HOUR)) == {"succeeded": 3}
