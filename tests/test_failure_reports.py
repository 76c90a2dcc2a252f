"""A failure is written once, with its class, message and traceback, and a plain sentry_sdk.init() reports it once."""

from __future__ import annotations

import io
import json
import logging
import sys

import pytest
from django.db import connection
from django.utils.log import RequireDebugTrue
from sentry_sdk.integrations.logging import LoggingIntegration

from django_pgbus import Batch, Stream, __version__, publish
from django_pgbus.compat import task_signals
from django_pgbus.testing import deliver_published, run_enqueued
from django_pgbus.worker.config import make_plan
from django_pgbus.worker.console import announce_start, log_to_stderr
from tests.observability import secretive
from tests.observability.secretive import CORE, SECRET
from tests.support.queueing import COMMITTED
from tests.support.running import run_burst
from tests.support.sentry import recording_sentry, sent
from tests.tasks import troubled

pytestmark = [pytest.mark.django_db]

BODY = {"token": SECRET, "in": {"cards": [SECRET]}}


def a_task():
    troubled.raises.enqueue("no post office")
    run_enqueued(include_delayed=True, raise_failures=False)


def a_sensitive_task():
    troubled.signs.enqueue(SECRET)
    run_enqueued(raise_failures=False)


def a_batch_callback():
    with Batch(on_finish=troubled.finishes_badly):
        troubled.returns.enqueue("fine")
    run_enqueued(raise_failures=False)


def an_event_handler():
    secretive.declare()
    publish("secretive.told", BODY)
    deliver_published(raise_failures=False)


def a_stream_handler():
    stream = Stream("secretive")
    stream.ensure()
    stream.append(BODY)
    run_burst(streams=("secretive/dead",))


# What fails: the function that raises, and how many attempts fail. One of them is final.
FAILURES = {
    a_task: ("raises", 2),
    a_sensitive_task: ("signs", 1),
    a_batch_callback: ("finishes_badly", 1),
    an_event_handler: ("quote", 2),
    a_stream_handler: ("quote", 1),
}
KINDS = [pytest.param(fail, marks=[COMMITTED] if fail is a_stream_handler else []) for fail in FAILURES]


def set_up_logging(monkeypatch, how):
    """Return the standard error of a worker. Call it inside the test: pytest adds root handlers for each phase."""
    stderr = io.StringIO()
    monkeypatch.setattr(sys, "stderr", stderr)
    console = logging.StreamHandler(stderr)
    console.addFilter(RequireDebugTrue())
    handlers = {"": [], "django": [console], task_signals.logger.name: [], "django_pgbus": []}
    if how in {"root", "ours"}:
        handlers["" if how == "root" else "django_pgbus"] = [logging.StreamHandler(stderr)]
    for name, own in handlers.items():
        monkeypatch.setattr(logging.getLogger(name), "handlers", own)
    level = logging.getLogger("django_pgbus").level
    log_to_stderr(logging.WARNING)
    logging.getLogger("django_pgbus").setLevel(level)
    return stderr


@pytest.mark.parametrize("how", ["default", "debug", "root", "ours"])
@pytest.mark.parametrize("fail", KINDS)
def test_each_failed_attempt_is_written_once(fail, how, monkeypatch, settings):
    settings.DEBUG = how == "debug"
    with monkeypatch.context() as patch:
        stderr = set_up_logging(patch, how)
        fail()
    function, attempts = FAILURES[fail]
    assert sum(line.startswith("ValueError: ") for line in stderr.getvalue().splitlines()) == attempts
    assert f", in {function}\n" in stderr.getvalue()
    assert CORE not in stderr.getvalue()


@pytest.mark.parametrize("log_events", [False, True])
@pytest.mark.parametrize("fail", KINDS)
def test_sentry_gets_one_event_for_a_final_failure(fail, log_events):
    with recording_sentry(integrations=[LoggingIntegration(event_level=logging.ERROR)] if log_events else []):
        fail()
        (event,) = sent("event")
    error = event["exception"]["values"][-1]
    assert (error["type"], error["stacktrace"]["frames"][-1]["function"]) == ("ValueError", FAILURES[fail][0])
    assert CORE not in json.dumps(event)


def test_the_start_up_line_names_the_database_without_its_password(caplog, monkeypatch):
    caplog.set_level(logging.INFO, "django_pgbus")
    monkeypatch.setitem(connection.settings_dict, "PASSWORD", "hunter2")
    announce_start(make_plan(queues="mail,reports", threads=7))
    (message,) = caplog.messages
    for part in (__version__, connection.settings_dict["NAME"], "mail,reports", "threads 7"):
        assert part in message
    assert "hunter2" not in message
