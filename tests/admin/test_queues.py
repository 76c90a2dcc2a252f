"""The Queues page: its rows, its numbers, and pausing a queue."""

from __future__ import annotations

from typing import Any
from unittest import mock

import pytest
from django.contrib.admin.models import LogEntry
from django.contrib.admin.utils import quote
from django.test import Client
from django.urls import reverse

from django_pgbus.models import QueueState
from django_pgbus.storage.queues import stats
from tests.admin.conftest import Login
from tests.support import rows
from tests.support.factories import (
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    LevelFactory,
    MessageFactory,
    QueueStateFactory,
    RunningMessageFactory,
    WorkerFactory,
)
from tests.support.markup import listed_ids

pytestmark = [pytest.mark.django_db]
PAGE = "admin:pgbus_queuestate_changelist"


def shown(client: Client) -> dict[str, dict[str, Any]]:
    return {row["name"]: row for row in client.get(reverse(PAGE)).context["rows"]}


def switch(client: Client, which: str, name: str) -> Any:
    path = reverse(f"admin:pgbus_queuestate_{which}", args=[quote(name)])
    return client.post(path, {"post": "yes"}, follow=True)


def test_a_queue_is_listed_if_any_table_names_it(admin_client: Client) -> None:
    LevelFactory(queue="used")
    QueueStateFactory(queue="decided")
    MessageFactory(queue="line")
    DelayedFactory(queue="later")
    DeadLetterFactory(queue="dead")
    assert list(shown(admin_client)) == ["dead", "decided", "later", "line", "used"]


def test_counts_match_the_stats_and_link_to_their_rows(admin_client: Client) -> None:
    worker = WorkerFactory()
    for _ in range(3):
        MessageFactory()
    RunningMessageFactory(worker=worker.id)
    DelayedFactory()
    DeadLetterFactory()
    BlockedExecutionFactory.create_batch(2)
    BlockedExecutionFactory(queue="mail")
    queue, _ = stats.queues()
    cells = shown(admin_client)["default"]["cells"]
    numbers = [str(queue.ready), str(queue.running), str(queue.delayed), str(queue.parked), str(queue.dead)]
    assert [cells[index]["text"] for index in (0, 2, 3, 4, 5)] == numbers == ["3", "1", "1", "2", "1"]
    for index, number in ((0, 3), (2, 1), (3, 1), (4, 2), (5, 1)):
        assert len(listed_ids(admin_client, cells[index]["url"])) == number


def test_each_queue_shows_its_state(admin_client: Client) -> None:
    WorkerFactory(queues="idle,busy,paused: 10")
    for name in ("idle", "empty"):
        LevelFactory(queue=name)
    QueueStateFactory(queue="paused", paused_at=rows.now(), paused_by="anna")
    MessageFactory(queue="busy")
    MessageFactory(queue="stuck")
    assert {name: row["state"] for name, row in shown(admin_client).items()} == {
        "busy": "working",
        "empty": "empty, no worker",
        "idle": "idle",
        "paused": "paused",
        "stuck": "no worker",
    }


@pytest.mark.parametrize("name", ["default", "a/b", "mail.receipts", "100%", "Grüße", "with space", "_5F", "a?b#c"])
def test_a_queue_of_any_name_is_paused_and_resumed(name: str, admin_client: Client, admin_user: Any) -> None:
    MessageFactory(queue=name)
    response = switch(admin_client, "pause", name)
    state = QueueState.objects.get(queue=name)
    assert state.paused_at is not None
    assert state.paused_by == admin_user.username
    assert [str(message) for message in response.context["messages"]] == [f"Queue {name} is paused."]
    assert shown(admin_client)[name]["switch"] == "Resume"
    switch(admin_client, "resume", name)
    assert QueueState.objects.get(queue=name).paused_at is None
    assert [(entry.object_repr, entry.get_change_message()) for entry in LogEntry.objects.order_by("pk")] == [
        (name, "Paused."),
        (name, "Resumed."),
    ]


def test_the_admin_log_escapes_an_override_in_a_name(admin_client: Client) -> None:
    MessageFactory(queue="a\u202eb")
    assert "\u202e" not in admin_client.get(reverse("admin:pgbus_queuestate_pause", args=["a\u202eb"])).text
    switch(admin_client, "pause", "a\u202eb")
    assert [(entry.object_id, entry.object_repr) for entry in LogEntry.objects.all()] == [("a\u202eb", r"a\u202eb")]


def test_the_admin_log_names_the_user_who_paused(admin_user: Any, login: Login) -> None:
    MessageFactory()
    switch(login(is_superuser=True), "pause", "default")
    assert [entry.user.get_username() for entry in LogEntry.objects.all()] == ["anna"]


def test_no_queue_is_paused_if_the_log_entry_fails(admin_client: Client) -> None:
    MessageFactory()
    refused = mock.patch.object(type(LogEntry.objects), "log_actions", side_effect=RuntimeError("no log"))
    with refused, pytest.raises(RuntimeError, match="no log"):
        switch(admin_client, "pause", "default")
    assert not QueueState.objects.exists()


def test_the_pause_confirmation_counts_the_jobs_in_the_queue(admin_client: Client) -> None:
    MessageFactory()
    text = admin_client.get(reverse("admin:pgbus_queuestate_pause", args=["default"])).content.decode()
    assert "Pause queue default?" in text
    assert all(count in text for count in ("1 ready", "0 running", "0 delayed"))
    assert not QueueState.objects.exists()


def test_an_unknown_queue_cannot_be_paused(admin_client: Client) -> None:
    response = switch(admin_client, "pause", "no such queue")
    assert [(one.level_tag, "no such queue" in str(one)) for one in response.context["messages"]] == [("warning", True)]
    assert not QueueState.objects.exists()


def test_an_invalid_queue_name_causes_no_server_error(admin_client: Client) -> None:
    MessageFactory(queue="a;b")
    response = switch(admin_client, "pause", "a;b")
    assert "must not contain ';'" in str(next(iter(response.context["messages"])))
    assert not LogEntry.objects.exists()


def test_its_history_shows_who_paused_it(admin_client: Client) -> None:
    MessageFactory()
    switch(admin_client, "pause", "default")
    path = shown(admin_client)["default"]["history_url"]
    assert "Paused." in admin_client.get(path).content.decode()


def test_without_any_queue_the_page_says_so(admin_client: Client) -> None:
    response = admin_client.get(reverse(PAGE))
    assert response.context["rows"] == []
    assert "No queue" in response.content.decode()
