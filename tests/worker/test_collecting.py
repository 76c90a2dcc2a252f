"""Which outcomes and reports are collected, and which are passed on at once."""

from __future__ import annotations

import multiprocessing
from types import SimpleNamespace
from unittest import mock

import pytest

from django_pgbus.runtime.execution.executor import Committed, Requeued
from django_pgbus.storage.jobs.outcomes import DeadLettered, Rescheduled, Success
from django_pgbus.storage.queues import start_marks
from django_pgbus.storage.queues.leases import HeldDeliveries
from django_pgbus.storage.queues.message import Level
from django_pgbus.storage.queues.requirements import UNBOUND_RULES
from django_pgbus.worker.loops import completer as module
from django_pgbus.worker.reports import Reporter, ReportReader, Reports
from django_pgbus.worker.supervisor import worker_process as read_pacing
from django_pgbus.worker.supervisor.reported_state import ReportedState
from django_pgbus.worker.supervisor.worker_process import ReadPacing, SupervisedProcess
from tests.support.factories import TimedDeliveryFactory


def job(**fields):
    delivery = TimedDeliveryFactory()
    for name, value in fields.items():
        setattr(delivery, name, value)
    return delivery


def success(ran_for=0.001, **fields):
    return Success(delivery=job(**fields), result="null", ran_for=ran_for, ended=0.0)


class SteppedCompleter(module.Completer):
    """A completer on a simulated clock. It records the size of each write instead of writing."""

    def __init__(self):
        super().__init__(held := HeldDeliveries(), Reporter(None, held), lambda: None)
        self.now, self.writes, self.wakes = 1000.0, [], 0

    def wake(self):
        self.wakes += 1

    def _settle(self, batch):
        self.writes.append(len(batch))

    def after(self, seconds):
        self.now += seconds
        self._write_outcomes()
        return self.writes


@pytest.fixture
def completer(monkeypatch):
    """A completer that has just written an outcome."""
    completer = SteppedCompleter()
    monkeypatch.setattr(module, "time", SimpleNamespace(monotonic=lambda: completer.now))
    completer.put(success())
    assert completer.after(0.004) == [1]
    completer.writes, completer.wakes = [], 0
    return completer


def test_short_successes_share_a_write_and_a_wake_up(completer):
    for outcome in (success(), Committed(delivery=job(), ran_for=0.001), success()):
        completer.put(outcome)
        assert completer.after(0.015) == []
    assert completer.after(0.006) == [3]
    assert completer.wakes == 1


@pytest.mark.parametrize(
    "outcome",
    [
        lambda: success(ran_for=0.2),
        lambda: success(constraints="{}"),
        lambda: success(batch=1),
        lambda: success(discard=True),
        lambda: success(level=Level("default", 0, suspect=True)),
        lambda: Rescheduled(delivery=job(), delay=0.0, cause="failure", error=None, ran_for=0.0, ended=0.0),
        lambda: DeadLettered(delivery=job(), reason="exhausted", error=None, ran_for=0.0, ended=0.0),
        lambda: Requeued(delivery=job(), ran_for=0.0),
    ],
    ids=["long", "constrained", "batch", "cancelled", "suspect", "retry", "dead", "requeued"],
)
def test_an_urgent_outcome_ends_the_collection(completer, outcome):
    completer.put(success())
    completer.put(outcome())
    assert completer.wakes == 2
    assert completer.after(0.004) == [2]


@pytest.mark.parametrize(
    ("fields", "writes"), [({}, []), ({"at_most_once": True}, [1]), ({"reports_success": True}, [1])]
)
def test_a_celery_success_is_collected_only_if_the_task_may_run_again(completer, fields, writes):
    outcome = success(constraints='[["celery"], {}]', **fields)
    start_marks.note(outcome.delivery, is_marked=outcome.delivery.at_most_once)
    completer.put(outcome)
    assert completer.after(0.004) == writes


@pytest.mark.parametrize(
    ("constraints", "writes"), [(None, [3]), ('[["celery"], {}]', [3]), (f'[["{UNBOUND_RULES}"], {{}}]', [1, 1, 1])]
)
def test_a_backlog_gains_a_new_rule_in_one_write_even_if_its_jobs_arrive_singly(completer, constraints, writes):
    for _ in range(3):
        completer.put(Requeued(delivery=job(constraints=constraints), ran_for=0.0, gained="{}"))
        completer.after(0.02)
    assert completer.writes == writes


def test_the_first_outcome_after_a_quiet_period_is_written_promptly(completer):
    completer.after(module.QUIET_SECONDS)
    completer.put(success())
    assert completer.after(0.004) == [1]


def test_a_process_that_waits_to_exit_writes_promptly(completer):
    completer.process_exits_soon = True
    completer.put(success())
    assert completer.after(0.004) == [1]


def test_outcomes_beyond_one_write_are_not_forgotten(completer):
    for _ in range(module.MAX_OUTCOMES_PER_WRITE + 1):
        completer.put(success())
    completer.after(0.0)
    assert completer.after(0.004) == [module.MAX_OUTCOMES_PER_WRITE, 1]


def test_an_outcome_that_arrives_during_a_write_is_written_next(completer):
    completer.put(success())
    with mock.patch.object(completer, "_settle", side_effect=lambda batch: completer.put(success())):
        completer.after(0.051)
    assert completer.after(0.051) == [1]


def test_the_reporter_wakes_once_for_many_starts_and_reports_started_jobs_until_their_outcomes_are_stored():
    sent, held = [], HeldDeliveries()
    reporter = Reporter(SimpleNamespace(send=sent.append), held)
    running, ended, buffered = job(id=1, started=True), job(id=2, started=True, ended=True), job(id=3)
    held.add([running, ended, buffered])
    with mock.patch.object(reporter, "wake") as wake:
        reporter.started(running)
        reporter.step()
        reporter.started(ended)
        assert wake.call_count == 1
        reporter.step()
        reporter.step()
        reporter.started(running)
        assert wake.call_count == 2
    assert sent == [("started", [1, 2])] * 2


@pytest.mark.parametrize(
    ("beat", "size", "has_had_work", "pause"),
    [
        (10.0, 1000, True, read_pacing.MAX_PAUSE_SECONDS),
        (10.0, 10 * read_pacing.BYTES_PER_READ, True, 0.1),
        (10.0, 1_000_000, True, read_pacing.MIN_PAUSE_SECONDS),
        (1.0, 1000, True, 0.05),
        (10.0, 1000, False, read_pacing.MIN_PAUSE_SECONDS),
    ],
    ids=["trickle", "steady", "drain", "short heartbeat", "starting"],
)
def test_the_supervisor_pauses_longer_the_fewer_reports_arrive(beat, size, has_had_work, pause):
    pacing = ReadPacing(beat, 0.0)
    pacing.on_read(size, 1.0, has_had_work=has_had_work)
    pacing.on_read(0, 1.01, has_had_work=has_had_work)
    assert pacing.paused_until == pytest.approx(1.0 + pause)


def test_during_a_pause_reports_do_not_wake_the_supervisor_but_are_read_when_it_wakes():
    reader, writer = multiprocessing.Pipe(duplex=False)
    with reader, writer:
        child = SupervisedProcess.__new__(SupervisedProcess)
        child.reader, child.reported, child.pacing = ReportReader(reader), ReportedState(), ReadPacing(10.0, 0.0)
        child.process, child._stacks, child.sentinel_fired = mock.Mock(), mock.Mock(closed=True), True
        child.pacing.paused_until = 2.0
        assert (child.descriptors_to_watch(1.0), child.descriptors_to_watch(2.0)) == ([], [reader.fileno()])
        Reporter(Reports(writer), HeldDeliveries()).claimed([job(id=7)])
        child.read_reports(set())
    assert [held.id for held in child.reported.held()] == [7]
