"""Call the commands, the admin and the MCP server in this process, without a socket."""

from __future__ import annotations

import functools
import io
import json
from html.parser import HTMLParser
from typing import Any

import httpx
from asgiref.sync import async_to_sync
from django.conf import settings
from django.contrib.auth import get_user_model
from django.core.asgi import get_asgi_application
from django.core.management import call_command
from django.test import Client

from django_pgbus.observability.mcp.asgi import with_mcp
from tools.benchmarks.calls.jobs import expect


def command(*arguments: str) -> str:
    output = io.StringIO()
    call_command("pgbus", *arguments, stdout=output, stderr=io.StringIO())
    return output.getvalue()


@functools.cache
def browser() -> Client:
    client = Client()
    client.force_login(get_user_model().objects.create_superuser("operator"))
    return client


def page(path: str) -> str:
    response = browser().get(path, follow=True)
    expect(f"the status of {path}", 200, response.status_code)
    return response.text


class Confirmation(HTMLParser):
    """The hidden fields of the form with which a page confirms or continues an action. Empty if it has none."""

    def __init__(self, html: str) -> None:
        super().__init__()
        self.fields: dict[str, Any] = {}
        self._form: dict[str, Any] = {}
        self.feed(html)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        attributes = dict(attrs)
        if tag == "form":
            self._form = {}
        elif tag == "input" and attributes.get("type") == "hidden":
            self._form[str(attributes["name"])] = attributes.get("value", "")
            if attributes["name"] == "post":
                self.fields = self._form


def act_on_all(path: str, action: str) -> None:
    """Select all jobs of a list, confirm the action, and continue it until it has ended."""
    response = browser().post(path, {"action": action, "select_across": 1})
    while fields := Confirmation(response.text).fields:
        response = browser().post(path, fields)


@functools.cache
def _mcp_client() -> httpx.AsyncClient:
    return httpx.AsyncClient(
        transport=httpx.ASGITransport(with_mcp(get_asgi_application())),
        base_url="http://testserver",
        headers={"Authorization": f"Bearer {settings.PGBUS['MCP_TOKEN']}", "Accept": "application/json"},
    )


def mcp_tool(name: str) -> str:
    request = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": name, "arguments": {}}}
    response = async_to_sync(_mcp_client().post)("/pgbus/mcp", json=request)
    return json.dumps(response.raise_for_status().json()["result"]["structuredContent"])
