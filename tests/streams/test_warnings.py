"""Likely mistakes with streams and their handlers get a warning."""

from __future__ import annotations

import importlib
import sys
import warnings
from datetime import timedelta
from unittest import mock

import pytest

from django_pgbus import Stream, consume
from django_pgbus.checks import check_project
from django_pgbus.runtime.execution import runnable
from django_pgbus.streams.consumers import consumers
from django_pgbus.testing import consume_stream, deliver_published
from tests.streams.logs import made

pytestmark = pytest.mark.django_db


@pytest.fixture(autouse=True)
def _no_other_groups(declared):
    with mock.patch.dict(consumers, clear=True):
        yield


@pytest.fixture
def load(tmp_path, monkeypatch):
    """Import a module that defines a function named `handle` for each of the given `@consume` arguments."""

    def run(*arguments):
        code = "from django_pgbus import consume\nseen = []\n"
        for nth, given in enumerate(arguments):
            code += f"@consume({given})\ndef handle(entry): seen.append(({nth}, entry.stream))\n"
        (tmp_path / "pasted.py").write_text(code)
        monkeypatch.syspath_prepend(tmp_path)
        return importlib.import_module("pasted")

    yield run
    del sys.modules["pasted"]
    runnable.forget()


def reported(id):
    return sum(one.id == f"pgbus.{id}" and one.is_serious() for one in check_project())


def handle(entry): ...


async def ahandle(entry): ...


@pytest.mark.parametrize("route", [None, "mail"])
def test_handlers_of_one_name_are_reported_and_get_their_own_entries(load, route):
    module = load(*(f"{name!r}, group='g', route_to={route!r}" for name in "ab"))
    assert reported("E042") == 1
    for name in "ab":
        made(name).append()
        consume_stream(name)
    deliver_published()
    assert module.seen == [(0, "a"), (1, "b")]


def test_a_handler_that_replaces_its_namesake_in_one_group_is_reported(load):
    load("'a', group='g'", "'a', group='g'")
    assert reported("E042") == 1


def test_a_reload_or_another_declaration_of_the_same_function_is_not_reported(load):
    module = importlib.reload(load("'a', group='g'"))
    for group in ("g", "other"):
        consume("a", group=group)(module.handle)
    assert reported("E042") == 0


@pytest.mark.parametrize(("retention", "count"), [(90, 1), (0, 0), (3600, 0), (None, 0), (timedelta(seconds=90), 0)])
def test_check_reports_a_retention_that_looks_like_days(retention, count):
    Stream("ledger", retention=retention)
    Stream("ledger")
    assert reported("E043") == count


@pytest.mark.parametrize("handler", [handle, ahandle])
@pytest.mark.parametrize(("action", "count"), [("always", 1), ("error", 1), ("ignore", 0)])
def test_a_failing_key_function_warns_once_and_fails_no_test(handler, action, count):
    made().append_many([{"card": "secret-4242"}] * 3)
    consume("ledger", group="g", key=lambda entry: int(entry.payload["card"]), sensitive=["card"])(handler)
    with warnings.catch_warnings(record=True, action=action, category=RuntimeWarning) as caught:
        assert consume_stream("ledger") == 3
    assert len(caught) == count
    assert all("ValueError" in str(one.message) and "secret-4242" not in str(one.message) for one in caught)


def test_a_key_of_none_gets_no_warning(recwarn):
    made().append()
    consume("ledger", group="g", key=lambda entry: None)(handle)
    assert consume_stream("ledger") == 1
    assert not recwarn
