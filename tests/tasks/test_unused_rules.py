"""A rule on anything but a task fails the system checks, except for a concurrency limit on an event handler."""

from __future__ import annotations

import functools
from unittest import mock
from weakref import WeakSet

import pytest
from django.core.checks import ERROR

from django_pgbus import (
    circuit_breaker,
    consume,
    debounce,
    ensures_uniqueness,
    limits_concurrency,
    limits_rate,
    subscribe,
    task,
)
from django_pgbus.checks import check_project
from django_pgbus.events.handlers import handlers
from django_pgbus.tasks import checks, lookup, unused_rules
from django_pgbus.worker import stages
from tests.support.ranges import empty_registries

RULES = {
    "limit": limits_concurrency(to=1),
    "rate": limits_rate(to=1, per=1),
    "unique": ensures_uniqueness(),
    "debounce": debounce(wait=1),
    "breaker": circuit_breaker(on=OSError),
}
KINDS = {
    "function": lambda function: function,
    "event handler": lambda function: subscribe("unused.rule")(function),
    "stream handler": lambda function: consume("unused", group="rule")(function),
}


@pytest.fixture(autouse=True)
def fresh_process(monkeypatch):
    monkeypatch.setattr(unused_rules, "_unused", WeakSet())
    monkeypatch.setattr(lookup, "_is_worker", False)
    with empty_registries(), mock.patch.dict(handlers):
        yield


def function(parameters=""):
    namespace = {"__name__": __name__}
    exec(f"def made({parameters}): ...", namespace)
    return namespace["made"]


def reported():
    return [(one.id, one.level) for one in check_project() if f"{__name__}.made" in one.msg]


@pytest.mark.parametrize("is_above", [True, False])
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("rule", RULES)
def test_a_rule_that_no_task_uses_is_reported(rule, kind, is_above):
    inner, outer = (KINDS[kind], RULES[rule]) if is_above else (RULES[rule], KINDS[kind])
    declared = outer(inner(function("message")))
    is_used = (rule, kind) == ("limit", "event handler")
    assert reported() == ([] if is_used else [("pgbus.E038", ERROR)]), declared


def test_the_error_stops_a_worker():
    declared = RULES["rate"](function())
    with lookup.as_worker():
        assert reported() == [("pgbus.E038", ERROR)], declared


def test_a_rule_below_a_wrapper_and_task_is_used():
    inner = RULES["unique"](function())
    task(functools.wraps(inner)(function()))
    assert not reported()


def test_a_function_may_become_a_task_in_a_module_that_is_not_imported_yet(monkeypatch):
    declared = RULES["unique"](function())
    monkeypatch.setattr(checks, "autodiscover", lambda modules, send_signal: task(declared))
    assert not reported()


@pytest.mark.parametrize("silenced", [[], ["pgbus.E038"]])
def test_a_starting_worker_logs_an_unused_rule(caplog, monkeypatch, settings, silenced):
    declared = RULES["limit"](function())
    settings.SILENCED_SYSTEM_CHECKS = silenced
    monkeypatch.setattr(stages.Current, "entered", set())
    stages.enter(stages.READY, "worker")
    levels = [record.levelno for record in caplog.records if declared.__name__ in record.getMessage()]
    assert levels == ([] if silenced else [ERROR])
