"""Behaviour that Celery's own integration tests rely on: canvases, replacement, message properties and log records."""

from __future__ import annotations

import logging

import pytest
from celery import chord, signals
from celery.exceptions import ChordError

from django_pgbus.testing import run_enqueued
from tests.contrib.celery import run_tasks as tasks
from tests.contrib.celery.running import listen, run_all, seen  # noqa: F401
from tests.contrib.celery.tasks import add

pytestmark = pytest.mark.django_db


@add.app.task
def logged(x, y):
    """Only one test runs this, because Celery reads the log level when a task first runs."""


def test_log_records_carry_their_data_for_custom_handlers(caplog):
    result = logged.apply_async((1, 2), argsrepr="(hidden)")
    with caplog.at_level(logging.INFO, "celery"):
        run_enqueued()
    records = [record for record in caplog.records if record.name.startswith("celery.")]
    assert [(record.name, record.data["id"], record.data["args"]) for record in records] == [
        ("celery.worker.strategy", result.id, "(hidden)"),
        ("celery.app.trace", result.id, "(hidden)"),
    ]


def test_task_received_sees_stamps_and_the_depth_of_replacement(listen):  # noqa: F811
    received = listen(signals.task_received)
    signature = tasks.replaced.s()
    signature.stamp(batch="b")
    result = signature.delay()
    run_all()
    first, *_, last = (call["request"] for call in received)
    assert (first.id, first.replaced_task_nesting, first.stamps["batch"]) in [(result.id, 0, b) for b in ("b", ["b"])]
    assert (last.id, last.replaced_task_nesting, result.get()) == (result.id, 1, 6)


def test_message_properties_reach_the_request(listen):  # noqa: F811
    received = listen(signals.task_received)
    add.apply_async((1, 2), app_id="shop")
    run_enqueued()
    assert [call["request"].request_dict["properties"]["app_id"] for call in received] == ["shop"]


def test_a_chain_that_is_sent_twice_runs_twice_under_the_same_ids(listen):  # noqa: F811
    ended = listen(signals.task_postrun)
    canvas = add.s(1, 1) | add.s(1)
    last = canvas.freeze()
    canvas.delay()
    canvas.delay()
    run_all()
    assert sorted(call["task_id"] for call in ended) == sorted([last.id, last.parent.id] * 2)


def test_a_failed_header_calls_the_errback_once_and_skips_the_body(listen):  # noqa: F811
    received = listen(signals.task_received)
    result = chord([add.s(1, 1), add.s(1, "x")], tasks.total.s().on_error(tasks.errback.s())).delay()
    run_all()
    assert (result.state, type(result.result)) == ("FAILURE", ChordError)
    assert tasks.seen == ["ChordError"]
    assert [call["request"].name for call in received] == [add.name] * 2
