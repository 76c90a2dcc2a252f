"""A `TaskResult` is built for a run only if a receiver, a log handler or the task uses it."""

from __future__ import annotations

import functools
import logging
from typing import Any
from unittest import mock

import pytest
from _pytest.logging import LogCaptureHandler

from django_pgbus import task
from django_pgbus.compat import TaskResultStatus, task_finished, task_signals, task_started
from django_pgbus.runtime.execution.executor import Executor, JobRun
from django_pgbus.runtime.execution.timeouts import TimeoutWatch
from django_pgbus.storage.jobs.outcomes import Rescheduled, Success
from django_pgbus.tasks import results as running_result
from django_pgbus.tasks.listeners import has_effect
from tests.support.queueing import claim_one

pytestmark = pytest.mark.django_db

asked: list[Any] = []


def ask(exception, result):
    asked.append((result, result.status, [error.exception_class_path for error in result.errors]))
    return 9


@task
def double(number):
    return number * 2


@task(takes_context=True)
def whoami(context):
    return context.task_result.id


@task(max_attempts=3)
def fail():
    raise ValueError("no")


@task(max_attempts=3, backoff=ask)
def fail_and_ask():
    raise ValueError("no")


@pytest.fixture
def made(monkeypatch):
    """How many results were made."""
    results = []

    def making(**values):
        results.append(make(**values))
        return results[-1]

    make = running_result.running
    monkeypatch.setattr(running_result, "running", making)
    return results


@pytest.fixture
def quiet():
    """Django's log line is not written."""
    before = task_signals.logger.level
    task_signals.logger.setLevel(logging.WARNING)
    yield
    task_signals.logger.setLevel(before)


@pytest.fixture
def listen():
    """Connect a receiver that keeps what it is sent."""
    connected = []

    def connect(signal):
        heard: list[Any] = []

        def receive(sender, task_result, **kwargs):
            heard.append((task_result, task_result.status, task_result.started_at, task_result.finished_at))

        signal.connect(receive)
        connected.append((signal, receive))
        return heard

    yield connect
    for signal, receive in connected:
        signal.disconnect(receive)


def run():
    executor = Executor(worker="w", watch=TimeoutWatch())
    prepared = executor.prepare(claim_one())
    assert isinstance(prepared, JobRun)
    return prepared.sync()  # In a context of its own, so that later tests do not seem to run inside this job.


def test_a_run_without_receivers_builds_no_task_result(quiet, made):
    double.enqueue(21)
    outcome = run()
    assert isinstance(outcome, Success)
    assert (outcome.result, made) == ("42", [])


def test_a_task_that_takes_its_context_gets_exactly_one_task_result(quiet, made):
    id = whoami.enqueue().id
    assert run().result == f'"{id}"'
    (result,) = made
    assert (result.status, result.return_value) == (TaskResultStatus.SUCCESSFUL, id)


def test_start_and_finish_receivers_get_the_same_task_result(quiet, made, listen):
    began, ended = listen(task_started), listen(task_finished)
    double.enqueue(21)
    run()
    assert [(heard[0], heard[1]) for heard in began] == [(made[0], TaskResultStatus.RUNNING)]
    assert [(heard[0], heard[1]) for heard in ended] == [(made[0], TaskResultStatus.SUCCESSFUL)]
    assert (made[0].return_value, made[0].worker_ids, made[0].args) == (42, ["w"], [21])


def test_a_finish_receiver_alone_still_gets_the_start_time(quiet, listen):
    ended = listen(task_finished)
    double.enqueue(21)
    run()
    ((_, status, started, finished),) = ended
    assert status == TaskResultStatus.SUCCESSFUL
    assert started <= finished


@pytest.mark.parametrize(("level", "lines"), [(logging.INFO, 2), (logging.WARNING, 0)])
def test_djangos_task_log_lines_are_written_where_logging_is_enabled(caplog, level, lines):
    double.enqueue(21)
    with caplog.at_level(level, logger=task_signals.logger.name):
        run()
    assert len([record for record in caplog.records if "double" in record.getMessage()]) == lines


def test_a_backoff_function_gets_a_task_result_with_the_failure(quiet):
    asked.clear()
    fail_and_ask.enqueue()
    outcome = run()
    assert isinstance(outcome, Rescheduled)
    assert outcome.delay == 9
    ((_, status, errors),) = asked
    assert (status, errors) == (TaskResultStatus.RUNNING, ["builtins.ValueError"])


def test_djangos_own_receivers_do_not_count_as_listeners(quiet, listen):
    assert not has_effect(task_finished, logging.INFO)
    assert has_effect(task_finished, logging.ERROR)
    listen(task_finished)
    assert has_effect(task_finished, logging.INFO)


CALL_HANDLERS = logging.Logger.callHandlers  # before any test has started Sentry, which replaces it for good


@pytest.fixture
def as_by_default(monkeypatch):
    """
    Return what gives Django's logger for tasks the handlers that Django configures, and none of pytest's.

    To be called by the test: pytest adds its own when the fixtures are made. The backport's logger has another parent.
    """

    def configure():
        monkeypatch.setattr(logging.Logger, "callHandlers", CALL_HANDLERS)
        parent = logging.getLogger("django")
        monkeypatch.setattr(parent, "handlers", [h for h in parent.handlers if not isinstance(h, LogCaptureHandler)])
        monkeypatch.setattr(parent, "propagate", False)
        monkeypatch.setattr(task_signals.logger, "parent", parent)
        task_signals.logger.setLevel(logging.INFO)

    before = task_signals.logger.level
    yield configure
    task_signals.logger.setLevel(before)


@pytest.mark.parametrize("debug", [True, False])
def test_a_line_that_djangos_default_logging_drops_is_not_written(as_by_default, settings, debug):
    as_by_default()
    settings.DEBUG = debug
    assert has_effect(task_finished, logging.INFO) is debug
    assert has_effect(task_finished, logging.ERROR)  # mailed to the admins


@pytest.mark.parametrize(("debug", "lines"), [(True, 2), (False, 0)])
def test_a_receiver_does_not_make_django_build_lines_that_it_drops(as_by_default, settings, listen, debug, lines):
    double.enqueue(2)
    as_by_default()
    settings.DEBUG = debug
    listen(task_started)
    listen(task_finished)
    logger = task_signals.logger
    with mock.patch.object(logger, "makeRecord", wraps=logger.makeRecord) as make_record:
        assert isinstance(run(), Success)
    assert make_record.call_count == lines


def test_any_handler_that_might_read_a_line_counts_as_a_listener(as_by_default, settings, monkeypatch):
    as_by_default()
    settings.DEBUG = False
    assert not has_effect(task_finished, logging.INFO)
    with monkeypatch.context() as patched:
        patched.setattr(task_signals.logger, "handlers", [logging.StreamHandler()])
        assert has_effect(task_finished, logging.INFO)
    with monkeypatch.context() as patched:
        patched.setattr(task_signals.logger, "filters", [lambda record: True])
        assert has_effect(task_finished, logging.INFO)
    with monkeypatch.context() as patched:  # as an error tracker does it
        original = logging.Logger.callHandlers
        patched.setattr(logging.Logger, "callHandlers", functools.wraps(original)(lambda *given: original(*given)))
        assert has_effect(task_finished, logging.INFO)
    assert not has_effect(task_finished, logging.INFO)


def test_without_handlers_only_last_resort_log_levels_count(as_by_default, monkeypatch):
    as_by_default()
    monkeypatch.setattr(task_signals.logger, "propagate", False)
    assert not has_effect(task_finished, logging.INFO)
    assert has_effect(task_finished, logging.ERROR)
