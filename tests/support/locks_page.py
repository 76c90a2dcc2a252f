"""Read the admin's Locks page, and confirm the actions of admin pages."""

from __future__ import annotations

from typing import Any

from django.contrib.admin.models import LogEntry
from django.test import Client
from django.urls import reverse

PAGE = "admin:pgbus_semaphore_changelist"


def page_context(client: Client, **query: Any) -> Any:
    response = client.get(reverse(PAGE, query=query))
    assert response.status_code == 200
    return response.context


def limited(client: Client, **query: Any) -> dict[str, dict[str, Any]]:
    return {row["key"]: row for row in page_context(client, **query)["limited"]["rows"]}


def unique_rows(client: Client, **query: Any) -> dict[str, dict[str, Any]]:
    return {row["key"]: row for row in page_context(client, **query)["unique"]["rows"]}


def address(decision: str, **query: Any) -> str:
    return reverse(f"admin:pgbus_semaphore_{decision}", query=query)


def open_confirmation(client: Client, url: str) -> Any:
    response = client.get(url)
    assert response.status_code == 200
    return response


def confirm(client: Client, url: str) -> Any:
    """Open an action's confirmation page and submit its form, as a browser would."""
    return post_confirmation(client, url, open_confirmation(client, url))


def post_confirmation(client: Client, url: str, confirmation: Any) -> Any:
    hidden = dict(confirmation.context["hidden"]) if "hidden" in confirmation.context else {}
    return client.post(url, {**hidden, "post": "yes"}, follow=True)


def message_texts(response: Any) -> list[str]:
    return [str(message) for message in response.context["messages"]]


def logged() -> list[tuple[str, str, str]]:
    return [
        (entry.content_type.model, entry.object_id, entry.get_change_message())
        for entry in LogEntry.objects.order_by("pk").select_related("content_type")
    ]


def message_levels(response: Any) -> list[str]:
    return [message.level_tag for message in response.context["messages"]]
