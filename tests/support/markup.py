"""Helpers for checking that admin pages escape untrusted text."""

from __future__ import annotations

import re
from collections.abc import Collection
from html.parser import HTMLParser
from typing import Any

from django.test import Client

EVIL = '"><script>alert(1)</script><img src=x onerror=alert(2)> {{ 7|add:"7" }} \'; --'
ESCAPED = "&lt;script&gt;alert(1)&lt;/script&gt;"


class Tags(HTMLParser):
    """An HTML parser that collects inline code, event handler attributes and images."""

    def __init__(self) -> None:
        super().__init__()
        self.inline: list[str] = []
        self.events: list[str] = []
        self.images: list[str | None] = []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        if tag == "img" and not (dict(attrs)["src"] or "").startswith("/static/admin/"):
            self.images.append(dict(attrs)["src"])
        self.events += [name for name, _ in attrs if name.startswith("on") or name == "style"]
        self.events += [f"{name}={value}" for name, value in attrs if (value or "").startswith("javascript:")]
        if tag == "style" or (tag == "script" and not dict(attrs).get("src")):
            self.inline.append(tag)


def harmless(client: Client, path: str, *, data: dict[str, Any] | None = None, status: Collection[int] = (200,)) -> str:
    """Request a page, assert that it contains no injected markup, and return its HTML."""
    response = client.post(path, data) if data else client.get(path, follow=True)
    assert response.status_code in status, path
    text = response.content.decode()
    seen = Tags()
    seen.feed(text)
    assert not seen.inline, path
    assert not seen.events, path
    assert not seen.images, path
    assert "alert(1)</script>" not in text, path
    return text


def outcomes(response: Any) -> list[tuple[str, int | None]]:
    """Return the level of each message on a page, and the first number in it, which is a count or an id."""
    found = [(one.level_tag, re.search(r"\d+", str(one))) for one in response.context["messages"]]
    return [(level, int(number[0]) if number else None) for level, number in found]


def listed_ids(client: Client, path: str, **query: Any) -> list[int]:
    """Return the ids of the jobs in the list that this URL leads to."""
    return [int(row["id"]) for row in client.get(path, query, follow=True).context["rows"]]
