"""Every signal has a log line, and the line can be written."""

from __future__ import annotations

import logging
import re
from pathlib import Path
from uuid import UUID

import pytest
from django.dispatch import Signal

from django_pgbus import signals
from django_pgbus.compat import task_signals
from django_pgbus.events import log as events_log
from django_pgbus.runtime import log
from tests.support.factories import DeliveryFactory


def test_every_signal_has_a_log_message():
    announced = {value for value in vars(signals).values() if isinstance(value, Signal)}
    assert announced == set(log.RECEIVERS)


EVENT = UUID(int=7)
COPY = DeliveryFactory(task="shop.handlers.audit", id=12, topic="orders.created", event=EVENT, delivery=3, attempts=2)
TASK = DeliveryFactory(task="shop.tasks.pay", id=13, topic=None, event=None, delivery=1, attempts=6)


def said(caplog: pytest.LogCaptureFixture) -> list[tuple[int, str]]:
    return [(record.levelno, record.getMessage()) for record in caplog.records]


def test_a_failure_names_the_event_and_shows_the_masked_traceback(caplog):
    about = f"shop.handlers.audit #12 on orders.created ({EVENT}) (delivery 3, attempt 2)"
    traceback = "Traceback ...\nValueError: ********\n"
    signals.event_failed.send(None, delivery=COPY, exception=ValueError("secret"), delay=5.0, traceback=traceback)
    signals.event_failed.send(None, delivery=COPY, exception=ValueError("secret"), delay=None, traceback=traceback)
    assert said(caplog) == [
        (logging.WARNING, f"{about} failed: ValueError. Next attempt in 5.0 s."),
        (logging.ERROR, f"{about} failed."),
    ]
    assert caplog.text.count(traceback) == 2
    assert "secret" not in caplog.text


@pytest.mark.parametrize("logger", ["django_pgbus", "django.dispatch", task_signals.logger.name])
def test_control_characters_are_escaped_and_no_line_can_be_forged(caplog, logger):
    evil = "\x1b[2J\x9b\u202e\rx\n2030-01-01 10:00:00,000 INFO Worker stopped.\nERROR forged"
    logging.getLogger(logger).error("Job of %s failed.", evil, exc_info=ValueError(evil))
    signals.event_failed.send(None, delivery=COPY, exception=ValueError(), delay=None, traceback=f"ValueError: {evil}")
    assert caplog.text.count(r"\x1b[2J\x9b\u202e\rx") == 3
    assert len(re.findall(r"^(?:ERROR|2030)", caplog.text, re.MULTILINE)) == 2


def test_a_dead_letter_that_did_not_run_logs_its_earlier_attempts(caplog):
    signals.task_dead_lettered.send(None, delivery=TASK, exception=None, reason="exhausted")
    assert said(caplog) == [(logging.ERROR, "shop.tasks.pay #13 (delivery 1, attempt 5) was dead-lettered: exhausted.")]


def test_an_event_without_subscribers_is_a_warning_once_for_each_topic(caplog, monkeypatch):
    caplog.set_level(logging.INFO, "django_pgbus")
    monkeypatch.setattr(events_log, "_warned_topics", set())
    monkeypatch.setattr(events_log, "MAX_WARNED_TOPICS", 2)
    for topic in ("a", "a", "b", "c", "a"):
        signals.event_unrouted.send(None, topic=topic, event_id=EVENT)
    assert [message.split()[3] for _, message in said(caplog)] == ["a", "b"]


def test_only_a_sweep_that_did_something_is_logged(caplog):
    caplog.set_level(logging.DEBUG, "django_pgbus")
    for count in (0, 3):
        signals.sweep_done.send(None, name="purge archive", count=count)
    assert [one["count"] for one in fields(caplog)] == [3]


def test_a_receiver_that_exits_does_not_end_the_sender(caplog):
    def exits(**kwargs):
        raise SystemExit(3)

    signals.sweep_done.connect(exits)
    try:
        assert type(dict(signals.sweep_done.send_robust(None, name="a", count=1))[exits]) is SystemExit
    finally:
        signals.sweep_done.disconnect(exits)
    assert [message for level, message in said(caplog) if level == logging.ERROR] == [
        "Unexpected error in the receiver of a signal; continuing."
    ]


def fields(caplog: pytest.LogCaptureFixture) -> list[dict]:
    return [record.pgbus for record in caplog.records]


def test_a_record_has_structured_fields(caplog):
    caplog.set_level(logging.DEBUG, "django_pgbus")
    worker = UUID(int=9)
    job = DeliveryFactory(
        task="shop.tasks.pay", id=13, queue="money", topic=None, event=None, batch=5, delivery=1, attempts=6
    )
    signals.attempt_failed.send(None, delivery=job, exception=ValueError("secret"), delay=5.0)
    signals.task_dead_lettered.send(None, delivery=job, exception=None, reason="exhausted")
    signals.event_published.send(None, topic="orders.created", event_id=EVENT, handlers=3)
    signals.batch_finished.send(None, id=5, total=2, succeeded=1, failed=1)
    signals.entry_failed.send(None, stream="s", group="g", position=4, exception="builtins.ValueError", delay=1.0)
    signals.elected.send(None, worker=worker)
    about = {"task": "shop.tasks.pay", "id": 13, "queue": "money", "batch": 5, "delivery": 1}
    assert fields(caplog) == [
        {"signal": "attempt_failed", **about, "attempt": 6, "delay": 5.0, "exception": "builtins.ValueError"},
        {"signal": "task_dead_lettered", **about, "attempt": 5, "reason": "exhausted"},
        {"signal": "event_published", "topic": "orders.created", "event": str(EVENT), "handlers": 3},
        {"signal": "batch_finished", "batch": 5, "total": 2, "succeeded": 1, "failed": 1},
        {
            "signal": "entry_failed",
            "stream": "s",
            "group": "g",
            "position": 4,
            "delay": 1.0,
            "exception": "builtins.ValueError",
        },
        {"signal": "elected", "worker": str(worker)},
    ]
    assert all(record.funcName.startswith("_") for record in caplog.records), "the place of a line is its own"


def test_no_field_contains_a_key_or_an_exception_message(caplog):
    caplog.set_level(logging.DEBUG, "django_pgbus")
    secret = "hunter2"
    signals.job_not_unique.send(None, task="shop.tasks.pay", key=secret, holder=7, policy="log")
    signals.limit_reached.send(None, task="shop.tasks.pay", key=secret, limit=3)
    signals.event_failed.send(None, delivery=COPY, exception=ValueError(secret), delay=None, traceback=secret)
    signals.sweep_failed.send(None, name="a", exception=ValueError(secret))
    assert secret not in repr(fields(caplog))
    assert fields(caplog)[0] == {"signal": "job_not_unique", "task": "shop.tasks.pay", "holder": 7, "policy": "log"}


def test_every_field_comes_from_a_signal():
    named = Path(signals.__file__).read_text()
    assert [
        name for name in (*log.FIELDS, *log.FIELD_NAMES) if not re.search(rf"Signal\(\)  #.*\b{name}\b", named)
    ] == []


def test_a_nested_log_call_keeps_its_own_fields(caplog):
    def swept(**kwargs):
        signals.elected.send(None, worker="inner")

    signals.sweep_done.connect(swept)
    try:
        signals.sweep_done.send_robust(None, name="a", count=1)
    finally:
        signals.sweep_done.disconnect(swept)
    log.logger.error("of nobody")
    assert fields(caplog)[-1] == {"signal": ""}


@pytest.mark.parametrize("count", [1, 2])
@pytest.mark.parametrize(
    ("signal", "argument", "noun"),
    [
        (signals.subscriptions_declared, "count", "subscription"),
        (signals.leases_released, "count", "job"),
        (signals.event_published, "handlers", "handler"),
    ],
)
def test_a_noun_agrees_with_its_count(caplog, signal, argument, noun, count):
    caplog.set_level(logging.DEBUG, "django_pgbus")
    log.RECEIVERS[signal](event_id=EVENT, topic="orders", **{argument: count})
    assert re.findall(rf"{count} {noun}(s?)", caplog.text) == ["" if count == 1 else "s"]


def test_a_backoff_is_not_blamed_on_the_handler(caplog):
    signals.group_backoff_started.send(None, stream="ledger", group="totals", reason="read-only", delay=1.0)
    assert "read-only" in caplog.text
    assert "TryLater" not in caplog.text
