"""If Celery or Django changes beneath a hook, pgbus falls back or fails clearly, and no task is lost or sent twice."""

from __future__ import annotations

import inspect

import click
import pytest
from celery import Celery
from celery.app import trace
from celery.bin.migrate import migrate
from django.core.exceptions import ImproperlyConfigured
from django.db import connection, transaction

from django_pgbus.contrib.celery import moving, running
from django_pgbus.testing import enqueued, run_enqueued
from tests.contrib.celery.tasks import add
from tests.processes.support.harness import count

pytestmark = pytest.mark.django_db


@pytest.fixture
def change_tracer(monkeypatch):
    """Return a function that replaces a piece of the source of Celery's tracer."""

    def change(old, new):
        source = inspect.getsource(trace.build_tracer)
        assert old in source
        names = {**vars(trace), "unwrap": inspect.unwrap}
        exec(source.replace(old, new), names)
        monkeypatch.setattr(trace, "build_tracer", names["build_tracer"])

    monkeypatch.setattr(running, "_tracer", running._tracer.__wrapped__)  # without its cache
    return change


@pytest.mark.parametrize("name", ["self", "task_type", "options"])
def test_a_send_is_refused_if_send_task_has_renamed_a_variable(monkeypatch, celery_app, name):
    def renamed(names):
        return tuple("renamed" if each == name else each for each in names)

    function = inspect.unwrap(Celery.send_task)
    code = function.__code__
    changed = code.replace(co_varnames=renamed(code.co_varnames), co_cellvars=renamed(code.co_cellvars))
    monkeypatch.setattr(function, "__code__", changed)
    with pytest.raises(ImproperlyConfigured, match=name):
        celery_app.send_task(add.name, (1, 2))
    assert not enqueued()


def test_a_rollback_by_an_unknown_method_only_goes_unreported(monkeypatch, caplog):
    function = inspect.unwrap(connection.savepoint_rollback)
    monkeypatch.setattr(function, "__code__", function.__code__.replace(co_name="renamed"))
    add.delay(1, 1)
    with transaction.atomic():
        dropped = add.delay(2, 2)
        transaction.set_rollback(True)
    assert [job.args[0] for job in enqueued()] == [1]
    assert dropped.id not in caplog.text


def test_a_tracer_that_bypasses_the_wrapper_continues_a_chain_once(change_tracer):
    change_tracer("fun = task if task_has_custom(task, '__call__') else task.run", "fun = unwrap(task.run)")
    result = (add.s(1, 2) | add.s(3) | add.s(4)).delay()
    add.apply_async((1, 2), link=add.s(3))
    run_enqueued()
    assert (result.get(), count("pgbus_archive")) == (10, 5)


def test_a_tracer_that_reports_differently_does_not_lose_a_chain_silently(change_tracer):
    change_tracer("task.backend.mark_as_done(", "task.app.backend.mark_as_done(")
    alone = add.delay(1, 2)
    run_enqueued()
    assert alone.get() == 3
    (add.s(1, 2) | add.s(3)).delay()
    with pytest.raises(ImproperlyConfigured, match="mark_as_done"):
        run_enqueued()
    assert count("pgbus_dead_letters") == 1


@pytest.mark.usefixtures("change_tracer")
def test_a_task_that_cannot_be_wrapped_becomes_a_dead_letter(monkeypatch):
    add.delay(1, 2)
    monkeypatch.delattr(trace, "task_has_custom")
    with pytest.raises(ImproperlyConfigured, match="task_has_custom"):
        run_enqueued()
    assert count("pgbus_dead_letters") == 1


@pytest.mark.parametrize("name", sorted(moving.OPTIONS))
def test_migrate_is_refused_if_it_lacks_an_option(celery_app, name):
    with migrate.make_context("migrate", ["pgbus://", "memory://", "--ack-messages"]) as context:
        del context.params[name]
        with pytest.raises(click.ClickException, match=name), celery_app.connection_for_read() as broker:
            broker.channel()


def test_another_programs_migrate_command_is_left_alone():
    with click.Context(click.Command("migrate", callback=lambda: None)):
        moving.run_and_exit_if_celery_migrate()
