"""A failure is written once, with its class, message and traceback. ADMINS and a plain sentry_sdk.init() get it once."""

from __future__ import annotations

import io
import json
import logging
import sys
from logging.handlers import SMTPHandler

import django
import pytest
from django.db import connection
from django.utils.log import AdminEmailHandler, RequireDebugFalse, RequireDebugTrue
from django.views.debug import ExceptionReporter
from sentry_sdk.integrations.logging import LoggingIntegration

from django_pgbus import Batch, Stream, __version__, publish, run_command, signals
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


def mail_handler(handler_class=AdminEmailHandler, **options):
    handler = handler_class(**options)
    handler.setLevel(logging.ERROR)
    return handler


@pytest.fixture
def admin_mails(settings, mailoutbox):
    settings.ADMINS = ["ops@example.com"] if django.VERSION >= (6, 0) else [("Ops", "ops@example.com")]
    if django.VERSION >= (6, 1):
        settings.MAILERS = {"default": {"BACKEND": "django.core.mail.backends.locmem.EmailBackend"}}
    return mailoutbox


def set_up_logging(monkeypatch, how):
    """Return the standard error of a worker. Call it inside the test: pytest adds root handlers for each phase."""
    stderr = io.StringIO()
    monkeypatch.setattr(sys, "stderr", stderr)
    console = logging.StreamHandler(stderr)
    console.addFilter(RequireDebugTrue())
    mail_admins = mail_handler()
    mail_admins.addFilter(RequireDebugFalse())
    handlers = {"": [], "django": [console, mail_admins], task_signals.logger.name: [], "django_pgbus": []}
    if how in {"root", "ours"}:
        handlers["" if how == "root" else "django_pgbus"] = [logging.StreamHandler(stderr)]
    if how == "guide":  # the LOGGING of the monitoring guide
        handlers["django_pgbus"] = [logging.StreamHandler(stderr), mail_handler()]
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


@pytest.mark.parametrize("how", ["default", "debug", "guide"])
@pytest.mark.parametrize("fail", KINDS)
def test_a_call_of_logging_info_repeats_no_line(fail, how, monkeypatch, settings):
    settings.DEBUG = how == "debug"
    with monkeypatch.context() as patch:
        stderr = set_up_logging(patch, how)
        logging.info("This gives the root logger a handler.")  # noqa: LOG015
        fail()
    lines = stderr.getvalue().splitlines()
    assert sum("dead-lettered" in line for line in lines) == 1
    assert not any(":django_pgbus:" in line for line in lines)  # The root handler's format has no time.

    # The backport's line about a task is not mailed, so the line of pgbus needs the traceback too.
    only_pgbus_mails = how == "guide" and django.VERSION < (6, 0)
    if not only_pgbus_mails:
        assert sum(line.startswith("ValueError: ") for line in lines) == FAILURES[fail][1]


def test_a_call_of_logging_info_repeats_no_line_of_a_command(monkeypatch, caplog):
    caplog.set_level(logging.INFO, "django_pgbus.commands")
    with monkeypatch.context() as patch:
        stderr = set_up_logging(patch, "default")
        logging.info("This gives the root logger a handler.")  # noqa: LOG015
        run_command("check")
    assert stderr.getvalue().count("System check identified") == 1


def test_a_root_handler_from_the_settings_gets_every_line(monkeypatch):
    with monkeypatch.context() as patch:
        stderr = set_up_logging(patch, "ours")
        as_json = logging.StreamHandler(stderr)
        as_json.name = "json"
        logging.root.addHandler(as_json)
        a_sensitive_task()
    assert stderr.getvalue().count("dead-lettered") == 2


@pytest.mark.parametrize("debug", [False, True])
@pytest.mark.parametrize("fail", KINDS)
def test_admins_get_one_mail_for_each_final_failure(fail, debug, monkeypatch, settings, admin_mails):
    settings.DEBUG = debug
    with monkeypatch.context() as patch:
        set_up_logging(patch, "guide")
        fail()
    (mail,) = admin_mails
    assert f"in {FAILURES[fail][0]}" in mail.body
    assert CORE not in mail.body


def test_a_receivers_error_during_a_final_failure_gets_its_own_mail(monkeypatch, admin_mails):
    def broken(**kwargs):
        raise LookupError

    signals.task_dead_lettered.connect(broken)
    try:
        with monkeypatch.context() as patch:
            set_up_logging(patch, "guide")
            a_task()
    finally:
        signals.task_dead_lettered.disconnect(broken)
    assert ["LookupError" in mail.body for mail in admin_mails] == [False, True]


def test_a_mail_handler_of_another_class_gets_the_failure_too(monkeypatch, admin_mails):
    posts = []

    class Chat(AdminEmailHandler):
        def send_mail(self, subject, message, *args, **kwargs):
            posts.append(message)

    with monkeypatch.context() as patch:
        set_up_logging(patch, "guide")
        logging.getLogger("django_pgbus").addHandler(mail_handler(Chat))
        a_task()
    assert (len(admin_mails), len(posts)) == (1, 1)
    assert "in raises" in posts[0]


class Channel(AdminEmailHandler):
    """A project's handler that posts to a chat."""

    stream = "alerts"  # the chat's word for a channel, and not a file

    def __init__(self):
        super().__init__()
        self.posts = []

    def send_mail(self, subject, message, *args, **kwargs):
        self.posts.append(message)


@pytest.mark.parametrize("logger", ["django_pgbus", ""], ids=["ours", "root"])
@pytest.mark.parametrize("fail", KINDS)
def test_each_instance_of_a_subclass_gets_a_final_failure_once(fail, logger, monkeypatch, admin_mails):
    channels = [mail_handler(Channel), mail_handler(Channel)]
    with monkeypatch.context() as patch:
        set_up_logging(patch, "default")
        logging.getLogger(logger).handlers.extend(channels)
        fail()
    for channel in channels:
        (post,) = channel.posts
        assert f"in {FAILURES[fail][0]}" in post


@pytest.mark.parametrize("fail", KINDS)
def test_an_smtp_handler_gets_a_final_failure_once(fail, monkeypatch, admin_mails):
    handler = mail_handler(SMTPHandler, mailhost="127.0.0.1", fromaddr="", toaddrs=[], subject="")
    mails = []
    handler.emit = lambda record: mails.append(handler.format(record))
    with monkeypatch.context() as patch:
        set_up_logging(patch, "default")
        logging.getLogger().addHandler(handler)
        fail()
    (mail,) = mails
    assert f"in {FAILURES[fail][0]}" in mail


class Reporter(ExceptionReporter):
    pass


@pytest.mark.parametrize(
    ("options", "formatter"),
    [({"include_html": True}, None), ({"reporter_class": f"{__name__}.Reporter"}, None), ({}, logging.Formatter())],
    ids=["include_html", "reporter_class", "formatter"],
)
def test_a_mail_handler_with_other_options_sends_its_own_mail(options, formatter, monkeypatch, admin_mails):
    handler = mail_handler(**options)
    handler.setFormatter(formatter)
    with monkeypatch.context() as patch:
        set_up_logging(patch, "guide")
        logging.getLogger("django_pgbus").addHandler(handler)
        a_task()
    assert ["in raises" in mail.body for mail in admin_mails] == [True, True]


@pytest.mark.parametrize("passes", [False, True])
def test_equal_mail_handlers_send_one_mail_whatever_the_filter_of_the_first_says(passes, monkeypatch, admin_mails):
    filtered = mail_handler()
    filtered.addFilter(lambda record: passes)
    with monkeypatch.context() as patch:
        set_up_logging(patch, "guide")
        logging.getLogger("django_pgbus").handlers.insert(0, filtered)
        an_event_handler()
    assert len(admin_mails) == 1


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
