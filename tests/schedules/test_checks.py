"""The system checks of schedules."""

import pytest
from django.core.checks import ERROR, WARNING

from django_pgbus import checks, recurring
from django_pgbus.compat import Task
from django_pgbus.schedules import registry
from tests.schedules.rows import no_schedules_in_code
from tests.storage.jobs import noop

TASKS_API = Task.__module__.removesuffix(".base")


class OtherBackend:
    def __init__(self, alias, params):
        pass


@pytest.fixture(autouse=True)
def empty_registry():
    with no_schedules_in_code():
        yield


def reported():
    found = [message for message in checks.check_project() if message.id in {"pgbus.E026", "pgbus.E027", "pgbus.W014"}]
    assert all(message.level == (WARNING if message.id == "pgbus.W014" else ERROR) for message in found)
    return [message.id for message in found]


@pytest.mark.parametrize(
    ("backend", "expected"),
    [
        ("django_pgbus.PgbusBackend", []),
        (f"{TASKS_API}.backends.immediate.ImmediateBackend", []),
        (f"{TASKS_API}.backends.dummy.DummyBackend", []),
        (f"{__name__}.OtherBackend", ["pgbus.E026"]),
        ("no.such.Backend", ["pgbus.E026"]),
    ],
)
def test_a_recurring_task_needs_a_suitable_backend(settings, backend, expected):
    recurring(every=60)(noop)
    settings.TASKS = {"default": {"BACKEND": backend}}
    assert reported() == expected


def test_a_recurring_task_must_be_importable_at_its_path(monkeypatch):
    recurring(every=60)(noop)
    monkeypatch.setattr("tests.storage.jobs.noop", noop.func)
    assert reported() == ["pgbus.E027"]


@pytest.mark.parametrize("name", ["SCHEDULABLE_TASKS", "ENQUEUEABLE_TASKS"])
def test_the_allow_lists_of_the_admin_must_name_tasks(name, settings):
    paths = [noop.module_path, "tests.storage.jobs.gone", "tests.storage.jobs.calls", "tests.admin.exits.on_import"]
    settings.PGBUS = {name: paths}
    assert reported() == ["pgbus.W014"] * 3


def test_the_checks_do_not_discover_schedules(monkeypatch):
    monkeypatch.setattr(registry, "autodiscover", lambda **kwargs: pytest.fail("The checks imported tasks modules."))
    assert reported() == []
