"""A task filter finds a handler's jobs by any of its names and paths."""

from __future__ import annotations

from uuid import uuid4

import pytest
from django.urls import reverse
from django.utils import timezone

from django_pgbus import Stream, consume, subscribe, task
from django_pgbus.events.declarations import HANDLERS
from django_pgbus.models import DeadLetter, Message
from django_pgbus.storage.releases import known
from django_pgbus.storage.releases.kinds import Declaration
from django_pgbus.streams.declarations import GROUPS
from django_pgbus.testing import consume_stream
from tests.support import rows
from tests.support.factories import ArchivedFactory, DeadLetterFactory
from tests.support.ranges import empty_registries
from tests.support.terminal import document, listed, pgbus

pytestmark = pytest.mark.django_db

NAME = "names-audit"
PATH = f"{__name__}.audit"
OLD_NAME = "names-log"
OLD_PATH = "shop.old.log"
ERRORS = [{"exception": "builtins.KeyError"}]


@subscribe("names.#", name=NAME)
def audit(event):
    pass


@subscribe("names.#", name="names-mail")
def mail(event):
    pass


@task
def became_a_task():
    pass


def book(entry):
    raise ValueError("The ledger is closed.")


@pytest.fixture
def deployed(monkeypatch):
    """Return a function that sets what the stored releases declare of one kind, the newest first."""

    def deploy(kind, *declarations):
        now = timezone.now()
        releases = tuple(
            known.Release(str(index), (), {kind.name: declared}, known.State.GONE, now, worked_at=now)
            for index, declared in enumerate(declarations)
        )
        monkeypatch.setattr(known, "view", lambda fresh=False: known.View(releases, now))

    return deploy


@pytest.fixture
def renamed(deployed):
    deployed(HANDLERS, {NAME: handler_at(PATH, first_name=OLD_NAME)}, {OLD_NAME: handler_at(OLD_PATH)})


def handler_at(path, **fields):
    return Declaration("shop", {"path": path, "patterns": ["names.#"], "queue": "@events"}, **fields)


def copy_for(name):
    return rows.event(task=name) | {"event_id": uuid4(), "topic": "names.created"}


def dead_letters(*names):
    return [DeadLetterFactory(**copy_for(name) | {"errors": ERRORS}).id for name in names]


@pytest.mark.usefixtures("renamed")
@pytest.mark.parametrize("text", [NAME, PATH, OLD_NAME, OLD_PATH])
def test_every_name_selects_the_jobs_of_all_names(admin_client, text):
    ids = dead_letters(NAME, OLD_NAME)
    [other_id] = dead_letters("names-mail")
    assert sorted(listed("--task", text)) == ids
    assert {group["task"] for group in document("errors", "--task", text)["groups"]} == {NAME, OLD_NAME}
    for url in ("/admin/pgbus/message/", reverse("admin:pgbus_error_changelist")):
        assert len(admin_client.get(url, {"task": text}).context["rows"]) == 2
    assert document("cancel", "--state", "dead", "--task", text, "--dry-run")["matched"] == 2
    document("retry", "--task", text, "--yes")
    assert [letter.id for letter in DeadLetter.objects.all()] == [other_id]


@pytest.mark.parametrize("text", [NAME, PATH])
def test_a_rerun_includes_the_jobs_from_before_the_handler_had_a_name(text):
    for name in (PATH, NAME, "names-mail"):
        ArchivedFactory(**copy_for(name))
    document("rerun", "--task", text, "--yes")
    assert [job.task for job in Message.objects.all()] == [NAME, NAME]


def test_the_mcp_tools_accept_the_path():
    pytest.importorskip("mcp")
    from django_pgbus.observability.mcp.tools import errors, jobs

    ids = dead_letters(NAME)
    assert [job.id for job in jobs.pgbus_dead_letters(task=PATH).jobs] == ids
    assert errors.pgbus_errors(task=PATH).dead == 1


def test_a_handler_that_became_a_task_does_not_select_the_tasks_jobs(deployed):
    deployed(HANDLERS, {"former": handler_at(became_a_task.module_path)})
    [handlers_id] = dead_letters("former")
    tasks_id = DeadLetterFactory(task=became_a_task.module_path).id
    assert listed("--task", "former") == [handlers_id]
    assert listed("--task", became_a_task.module_path) == [tasks_id]


def test_a_path_that_is_another_handlers_name_selects_only_that_handler(deployed):
    deployed(HANDLERS, {"shop.log": handler_at("shop.moved"), "new": handler_at("shop.log")})
    moved_id, new_id = dead_letters("shop.log", "new")
    assert listed("--task", "shop.log") == listed("--task", "shop.moved") == [moved_id]
    assert listed("--task", "new") == [new_id]


@pytest.mark.parametrize("text", ["names-audti", f"{__name__}.audti", "audti", "shop.audit"])  # codespell:ignore
def test_an_unknown_name_changes_nothing_and_gets_the_nearest_names(text):
    dead_letters(NAME)
    assert "audit'" in pgbus("retry", "--task", text, "--yes").err
    assert DeadLetter.objects.count() == 1


@pytest.mark.parametrize("text", [NAME, PATH])
def test_a_correct_name_without_jobs_gets_no_advice(admin_client, text):
    assert pgbus("jobs", "--task", text).err.strip() == "No matching jobs."
    assert not admin_client.get("/admin/pgbus/message/", {"task": text}).context["task_hint"]


def test_a_stream_handler_is_found_by_its_earlier_path(deployed):
    path = f"{__name__}.book"
    with empty_registries():
        stream = Stream("payments")
        stream.ensure()
        consume(stream, group="books", max_attempts=1)(book)
        stream.append({})
        consume_stream(stream, raise_failures=False)
        deployed(GROUPS, {"payments/books": Declaration("shop", {"handler": OLD_PATH})})
        routed = DeadLetterFactory(task=OLD_PATH, topic="payments/books")
        assert listed("--task", path) == [routed.id]
        assert document("retry", "--stream", "payments", "--task", OLD_PATH, "--dry-run")["matched"] == 1
        for command in (["errors"], ["retry", "--yes"]):
            assert path in pgbus(*command, "--stream", "payments", "--task", path + "s").err
