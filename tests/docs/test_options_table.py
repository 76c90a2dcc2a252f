"""The table of options agrees with what each kind of declaration accepts."""

from __future__ import annotations

import dataclasses
import inspect
import re
from unittest import mock
from weakref import WeakSet

import pytest

import django_pgbus as pgbus
from django_pgbus.checks import check_project
from django_pgbus.compat import InvalidTask
from django_pgbus.events.handlers import handlers
from django_pgbus.tasks import lookup, unused_rules
from django_pgbus.tasks.rules import Rule
from django_pgbus.tasks.task import RULE_OPTIONS, PgbusTask
from tests.schedules.rows import no_schedules_in_code
from tests.support.pages import text_of
from tests.support.ranges import empty_registries

DECORATORS = {
    "@limits_concurrency": pgbus.limits_concurrency(to=1),
    "@limits_concurrency(ordered=True)": pgbus.limits_concurrency(to=1, ordered=True),
    "@limits_rate": pgbus.limits_rate(to=1, per=1),
    "@ensures_uniqueness": pgbus.ensures_uniqueness(key="one"),
    "@debounce": pgbus.debounce(key="one", wait=1),
    "@circuit_breaker": pgbus.circuit_breaker(on=OSError),
    "@recurring": pgbus.recurring(every=60, args=[1]),
}
KEYWORDS = {
    "Task": {field.name for field in dataclasses.fields(PgbusTask)}
    - {"func", "overridden", "run_after", *RULE_OPTIONS},
    "Handler": set(inspect.signature(pgbus.subscribe).parameters) - {"patterns"},
    "Stream consumer": set(inspect.signature(pgbus.consume).parameters) - {"stream"},
}
# These make sense for only one kind of declaration, whose own page describes them.
UNLISTED = {"backend", "takes_context", "name", "group", "start", "route_to", "on_dead_letter", "per_tenant"}
# Celery looks for these on a task, although its class has no default for them.
CELERY_EXTRAS = {"queue", "autoretry_for", "dont_autoretry_for", "retry_backoff", "link_error"}


def read_table():
    """Return the text of each cell by its option and its column."""
    lines = [line for line in text_of("reference/options.md").splitlines() if line.startswith("|")]
    (_, *kinds), _, *rows = ([cell.strip() for cell in line.strip("|").split("|")] for line in lines)
    return {
        (option, kind): cell
        for options, *cells in rows
        for option in re.findall(r"`(.+?)`", options)
        for kind, cell in zip(kinds, cells, strict=True)
    }


TABLE = read_table()


@pytest.fixture(autouse=True)
def _nothing_declared(monkeypatch):
    monkeypatch.setattr(unused_rules, "_unused", WeakSet())
    monkeypatch.setattr(lookup, "_is_worker", False)
    with empty_registries(), no_schedules_in_code(), mock.patch.dict(handlers):
        yield


def keywords_of(kind):
    if kind in KEYWORDS:
        return KEYWORDS[kind]
    defaults = vars(pytest.importorskip("celery.app.task").Task)
    return {name for name, value in defaults.items() if not callable(value)} | CELERY_EXTRAS


def declare(kind, name):
    namespace = {"__name__": __name__}
    exec(f"def {name}(message): ...", namespace)
    match kind:
        case "Task":
            return pgbus.task(namespace[name])
        case "Handler":
            return pgbus.subscribe("options.table")(namespace[name])
        case "Stream consumer":
            return pgbus.consume("options", group="table")(namespace[name])
    app = pytest.importorskip("celery").Celery(set_as_current=False, fixups=[])
    return app.task(namespace[name], shared=False)


def works(option, kind):
    if option not in DECORATORS:
        return option in keywords_of(kind)
    name = re.sub(r"\W", "_", kind + option)
    declared = declare(kind, name)
    try:
        decorated = DECORATORS[option](declared)
    except (InvalidTask, pgbus.InvalidHandler, pgbus.InvalidSchedule):
        return False
    with mock.patch.dict(globals(), {name: decorated}):  # The checks look a task up by its path.
        return not any(name in message.msg for message in check_project())


@pytest.mark.parametrize(("option", "kind"), TABLE)
def test_a_cell_says_whether_the_option_works(option, kind):
    cell = TABLE[option, kind]
    assert works(option, kind) == (cell == "yes")
    if cell not in ("yes", "no"):
        assert cell.removeprefix("use ").strip("`") in keywords_of(kind)


def test_every_option_has_a_row():
    rules = {f"@{rule.decorator}" for rule in Rule.__subclasses__()}
    assert {option for option, _ in TABLE} >= set().union(rules, *KEYWORDS.values()) - UNLISTED
