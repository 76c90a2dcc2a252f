"""Every failure is reported, even if it has secrets or a log handler, filter or receiver is broken."""

from __future__ import annotations

import logging
import traceback
import uuid
from functools import partial

import pytest
from asgiref.sync import async_to_sync, sync_to_async
from django.utils.log import AdminEmailHandler

from django_pgbus import TaskTimeout, publish, signals, task
from django_pgbus.compat import task_finished, task_signals
from django_pgbus.events import subscriptions
from django_pgbus.runtime.execution.failures import rewritten_copy
from django_pgbus.signals import report_error
from django_pgbus.testing import deliver_published, run_enqueued
from tests.events.examples import tells_secrets  # noqa: F401
from tests.support.consumer_groups import COMMITTED_WITH_AUTH, _only_declared_groups, run_consumer_groups  # noqa: F401
from tests.support.ranges import a_group, a_stream

pytestmark = [pytest.mark.usefixtures("_only_declared_groups"), *COMMITTED_WITH_AUTH]

SECRET = uuid.uuid4().hex  # A mail quotes source lines, so the secret must not be in one.
OURS, DJANGOS, DISPATCH = logging.getLogger("django_pgbus"), task_signals.logger, logging.getLogger("django.dispatch")


class Mail(AdminEmailHandler):
    def __init__(self):
        super().__init__(include_html=True)
        self.setLevel(logging.ERROR)
        self.sent = []

    def send_mail(self, subject, message, html_message, **kwargs):  # Django 5.2 also passes fail_silently.
        self.sent.append(subject + message + html_message)


class Kept(logging.Handler):
    def __init__(self):
        super().__init__(logging.ERROR)
        self.records = []

    def emit(self, record):
        self.records.append(record)


class Broken(Kept):
    def __init__(self, error):
        super().__init__()
        self.error = error

    def emit(self, record):
        raise self.error


@pytest.fixture
def log_to(monkeypatch):
    def replace(logger, *new):
        monkeypatch.setattr(logger, "handlers", list(new))
        monkeypatch.setattr(logger, "propagate", False)
        return new[-1]

    return replace


def refuse(value):
    try:
        raise KeyError(value)
    except KeyError as error:
        raise ExceptionGroup("refused", [ValueError(value)]) from error


@task(max_attempts=1, sensitive=("token",))
def signs_in(token):
    refuse(token)


def consumes(entry):
    refuse(entry.payload["token"])


def fail_a_task():
    signs_in.enqueue(SECRET)
    return run_enqueued(raise_failures=False)[0]


def fail_a_handler():
    subscriptions.declare()
    publish("examples.secret", {"token": SECRET})
    deliver_published(raise_failures=False)


def fail_a_consumer():
    a_stream().append({"token": SECRET})
    a_group(consumes, max_attempts=1, sensitive=["token"])
    run_consumer_groups()


@pytest.mark.parametrize(
    ("fail", "logger", "function"),
    [
        (fail_a_task, DJANGOS, "signs_in"),
        (fail_a_task, OURS, "signs_in"),
        (fail_a_handler, OURS, "tells_secrets"),
        (fail_a_consumer, OURS, "consumes"),
    ],
)
def test_a_failure_with_a_secret_is_mailed_without_it(fail, logger, function, log_to):
    mail = log_to(logger, Mail())
    fail()
    assert any(f"in {function}" in each for each in mail.sent)
    assert SECRET not in "".join(mail.sent)


def test_a_masked_copy_has_the_lines_of_the_original():
    with pytest.raises(ExceptionGroup) as caught:
        refuse(SECRET)
    original, copy = map(traceback.TracebackException.from_exception, (caught.value, rewritten_copy(caught.value, str)))
    assert list(map(tuple, copy.stack)) == list(map(tuple, original.stack))


@pytest.mark.parametrize("logger", [OURS, DJANGOS], ids=["ours", "Django's"])
@pytest.mark.parametrize("broken", ["handler", "exit", "filter of a handler", "filter of the logger"])
def test_a_broken_handler_or_filter_is_reported_and_costs_no_record(logger, broken, log_to, monkeypatch, capsys):
    first = Broken((SystemExit if broken == "exit" else OSError)("out of paper"))
    if broken == "filter of a handler":
        first.addFilter(first.emit)
    elif broken == "filter of the logger":
        monkeypatch.setattr(logger, "filters", [first.emit, *logger.filters])
        first = Kept()
    last = log_to(logger, first, Kept())
    assert fail_a_task().status == "FAILED"
    written = capsys.readouterr().err
    assert (len(last.records), "out of paper" in written, "signs_in" in written) == (1, True, True)
    assert SECRET not in written


def test_a_timeout_that_arrives_in_a_log_handler_still_interrupts_the_job(log_to):
    log_to(OURS, Broken(TaskTimeout()))
    with pytest.raises(TaskTimeout):
        OURS.error("Anything.")


def raises(error, **kwargs):
    raise error


async def araises(error, **kwargs):
    raise error


@pytest.mark.parametrize("signal", [task_finished, signals.task_dead_lettered], ids=["Django's", "ours"])
@pytest.mark.parametrize("function", [raises, araises])
@pytest.mark.parametrize("kind", [OSError, SystemExit])
def test_a_broken_receiver_is_logged_and_the_others_are_called(signal, function, kind, log_to):
    async def aheard(**kwargs):
        heard.append("async")

    log_to(DISPATCH, logging.NullHandler())  # as with Django's default logging, without DEBUG and ADMINS
    log, error, heard = log_to(OURS, Kept()), kind("pager down"), []
    receivers = [partial(function, error), lambda **kwargs: heard.append("sync"), aheard]
    for receiver in receivers:
        signal.connect(receiver)
    try:
        fail_a_task()
    finally:
        for receiver in receivers:
            signal.disconnect(receiver)
    assert heard == ["sync", "async"]
    assert [str(record.exc_info[1]) for record in log.records if record.exc_info].count("pager down") == 1


@pytest.mark.parametrize("awaited", [False, True])
def test_a_receiver_error_is_logged_once_and_without_the_exception_being_handled(awaited, log_to):
    log = log_to(DISPATCH, log_to(OURS, Kept()))
    signal, error = signals.Signal(), OSError()
    signal.connect(receiver := partial(raises, error))
    try:
        refuse(SECRET)
    except ExceptionGroup:
        responses = (async_to_sync(signal.asend_robust) if awaited else signal.send_robust)(None)
    assert responses == [(receiver, error)]
    (record,) = log.records
    assert SECRET not in logging.Formatter().format(record)


def quotes(exception, **kwargs):
    raise OSError(repr(exception)) from exception


@pytest.mark.parametrize("receiver", [quotes, sync_to_async(quotes)], ids=["sync", "async"])
def test_a_receiver_error_is_mailed_without_the_secret(receiver, log_to):
    mail = log_to(DISPATCH, log_to(OURS, Mail()))
    signals.task_dead_lettered.connect(receiver)
    try:
        fail_a_task()
    finally:
        signals.task_dead_lettered.disconnect(receiver)
    assert any("in quotes" in each for each in mail.sent)
    assert SECRET not in "".join(mail.sent)


class NoAttributesError(Exception):
    def __getattr__(self, name):
        raise KeyError(name)


class NoCauseError(Exception):
    __cause__ = property(lambda self: {}[self.args[0]])


@task(max_attempts=1, sensitive=("token",))
def fails_oddly(kind, token):
    raise globals()[kind](token)


@pytest.mark.parametrize("kind", [NoAttributesError, NoCauseError])
def test_a_failure_that_cannot_be_described_is_reported_without_the_secret(kind, log_to, capsys):
    def hear(signal, **kwargs):
        heard.append(signal)

    mail, heard, expected = (
        log_to(DJANGOS, log_to(OURS, Mail())),
        [],
        [signals.attempt_failed, signals.task_dead_lettered],
    )
    for signal in expected:
        signal.connect(hear)
    try:
        fails_oddly.enqueue(kind.__name__, SECRET)
        run_enqueued(raise_failures=False)
    finally:
        for signal in expected:
            signal.disconnect(hear)
    assert heard == [signals.task_dead_lettered]
    assert any(kind.__name__ in each for each in mail.sent)
    assert SECRET not in "".join(mail.sent) + capsys.readouterr().err


def test_an_error_that_escapes_from_loop_failed_is_written_to_stderr(capsys):
    signals.loop_failed.connect(receiver := partial(raises, GeneratorExit("out of paper")))
    try:
        report_error("test", ValueError())
    finally:
        signals.loop_failed.disconnect(receiver)
    assert "out of paper" in capsys.readouterr().err
