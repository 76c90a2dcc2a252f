"""A receiver or backoff function that exits does not change the outcome of a run."""

from __future__ import annotations

import json

import pytest

from django_pgbus import Snooze, signals, task
from django_pgbus.compat import task_finished, task_started
from django_pgbus.exceptions import TaskTimeout
from django_pgbus.models import Archived
from django_pgbus.runtime.execution.executor import Committed, Executor, JobRun
from django_pgbus.runtime.execution.timeouts import TimeoutWatch
from django_pgbus.storage.jobs.outcomes import DeadLettered, Rescheduled, Success
from tests.support.factories import DeliveryFactory
from tests.support.queueing import COMMITTED, claim_one

asked = []


class Unspeakable(Exception):
    """Cannot be described, and exits when somebody tries."""

    def __str__(self):
        raise SystemExit(7)


class Secret(str):
    """An argument that exits when it is looked for in a traceback."""

    def __repr__(self):
        asked.append("argument")
        raise SystemExit(7)


def exit_now(*args, **kwargs):
    raise SystemExit(7)


def asks(exception, result):
    asked.append("backoff")
    return 9


@task
def succeeds():
    return 1


@task(transactional=True)
def commits():
    return 1


@task(max_attempts=2, backoff=lambda exception, result: 9)
def fails():
    raise ValueError("no")


@task(max_attempts=2, backoff=exit_now)
def fails_and_backs_off_by_exiting():
    raise ValueError("no")


@task(max_attempts=2, backoff=asks)
def unspeakable():
    raise Unspeakable


@task(max_attempts=2, backoff=asks, sensitive=("token",))
def login(token):
    raise ValueError("bad token hunter2")


@task(max_attempts=2)
def snoozes():
    raise Snooze(60)


@task(max_attempts=2, backoff=lambda exception, result: 9)
def ends_late():
    raise TaskTimeout("too late")


@pytest.fixture(autouse=True)
def _fresh():
    asked.clear()


@pytest.fixture
def announced():
    """What `loop_failed` said, as (part, kind of exception)."""
    heard = []

    def hear(*, part, exception, **kwargs):
        heard.append((part, type(exception)))

    signals.loop_failed.connect(hear)
    yield heard
    signals.loop_failed.disconnect(hear)


@pytest.fixture
def exits():
    """Let receivers of a signal exit."""
    connected = []

    def connect(*several):
        for signal in several:
            signal.connect(exit_now)
            connected.append(signal)

    yield connect
    for signal in connected:
        signal.disconnect(exit_now)


RECEIVER = ("receiver of a signal", SystemExit)


def prepared(name, attempts=1, arguments=()):
    delivery = DeliveryFactory(
        attempts=attempts,
        task=f"{__name__}.{name}",
        payload=json.dumps({"args": list(arguments), "kwargs": {}}),
    )
    return Executor(worker="w", watch=TimeoutWatch()).prepare(delivery)


@pytest.mark.parametrize("signal", [task_started, task_finished], ids=["started", "finished"])
def test_a_receiver_that_exits_leaves_a_success_a_success(signal, exits, announced):
    exits(signal)
    outcome = prepared("succeeds").sync()
    assert (type(outcome), outcome.result) == (Success, "1")
    assert announced == [RECEIVER]


@pytest.mark.parametrize("name", ["succeeds", "fails"])
def test_an_async_receiver_that_exits_changes_nothing_either(name, announced):
    async def aexit(**kwargs):
        raise SystemExit(7)

    several = (task_started, task_finished, signals.attempt_failed)
    for signal in several:
        signal.connect(aexit)
    try:
        outcome = prepared(name).sync()
    finally:
        for signal in several:
            signal.disconnect(aexit)
    assert type(outcome) is (Success if name == "succeeds" else Rescheduled)
    assert announced == [RECEIVER, RECEIVER]


@COMMITTED
def test_a_receiver_that_exits_leaves_a_committed_run_done(exits, announced):
    commits.enqueue()
    exits(task_finished)
    assert type(Executor(worker="w", watch=TimeoutWatch()).prepare(claim_one()).sync()) is Committed
    assert Archived.objects.get().result == "1"
    assert announced == [RECEIVER]


@pytest.mark.parametrize(
    ("name", "signal", "delay"),
    [
        ("fails", signals.attempt_failed, 9.0),
        ("snoozes", signals.task_snoozed, 60.0),
        ("ends_late", signals.task_timed_out, 9.0),
    ],
    ids=["failed", "snoozed", "timed out"],
)
def test_a_receiver_that_exits_leaves_a_rescheduled_job_rescheduled(name, signal, delay, exits, announced):
    exits(signal)
    outcome = prepared(name).sync()
    assert (type(outcome), outcome.delay) == (Rescheduled, delay)
    assert announced == [RECEIVER]


def test_receivers_that_exit_leave_a_dead_letter_a_dead_letter(exits, announced):
    exits(task_finished, signals.task_dead_lettered)
    outcome = prepared("fails", attempts=2).sync()
    assert (type(outcome), outcome.reason) == (DeadLettered, "exhausted")
    assert "ValueError: no" in outcome.error
    assert announced == [RECEIVER, RECEIVER]


def test_a_receiver_that_exits_leaves_an_unrunnable_job_a_dead_letter(exits, announced):
    exits(signals.task_dead_lettered)
    outcome = prepared("fails", attempts=3)
    assert (type(outcome), outcome.not_run) == (DeadLettered, True)
    assert announced == [RECEIVER]


def test_a_receiver_that_exits_while_another_exit_is_reported_changes_nothing(exits):
    exits(task_finished, signals.loop_failed)
    assert type(prepared("succeeds").sync()) is Success


def test_a_backoff_that_exits_is_broken_and_the_default_applies(exits, announced):
    outcome = prepared("fails_and_backs_off_by_exiting").sync()
    assert (type(outcome), outcome.reason) == (Rescheduled, "retry")
    assert 4.25 <= outcome.delay <= 5.75
    assert announced == []
    exits(signals.backoff_broken)
    outcome = prepared("fails_and_backs_off_by_exiting").sync()
    assert 4.25 <= outcome.delay <= 5.75
    assert "ValueError: no" in outcome.error
    assert announced == [RECEIVER]


def test_an_exception_that_exits_when_it_is_described_is_a_failed_attempt():
    outcome = prepared("unspeakable").sync()
    assert (type(outcome), outcome.delay) == (Rescheduled, 9.0)
    assert "Unspeakable" in outcome.error


@pytest.mark.parametrize(
    ("attempts", "expected"), [(1, Rescheduled), (2, DeadLettered)], ids=["attempts left", "used up"]
)
def test_a_failure_that_cannot_be_described_is_a_plain_failed_attempt(attempts, expected, announced):
    run = prepared("login", attempts, ["hunter2"])
    run.invocation.args = [Secret("hunter2")]
    outcome = run.sync()
    assert type(outcome) is expected
    assert json.loads(outcome.error)["exception"] == "builtins.ValueError"
    assert "hunter2" not in outcome.error
    assert asked == ["argument"]
    # The error is a masked copy, because its context is the exception with the secret.
    assert [(part, kind.__name__) for part, kind in announced] == [("handling of a failed attempt", "SystemExit")]


@pytest.mark.parametrize(
    ("attempts", "expected"), [(1, Rescheduled), (2, DeadLettered)], ids=["attempts left", "used up"]
)
def test_a_run_that_ends_without_an_outcome_is_a_failed_attempt(attempts, expected, announced, monkeypatch):
    run = prepared("unspeakable", attempts)
    assert isinstance(run, JobRun)
    monkeypatch.setattr(type(run.runnable), "enter", exit_now)
    assert type(run.sync()) is expected
    assert not asked
    assert announced == [("end of a run", SystemExit)]
