"""What the tests of the stream pages share: their starting state, and ways to read a page."""

from __future__ import annotations

from html import unescape
from typing import Any

import pytest
from django.test import Client
from django.urls import reverse

from django_pgbus.models import StreamLog
from tests.support.factories import WorkerFactory


@pytest.fixture(autouse=True)
def nothing_declared() -> None:
    """Begin without the streams that `post_migrate` may have made of what is loaded, and with somebody who works."""
    StreamLog.objects.all().delete()
    WorkerFactory(streams="ledger/totals, ledger/audit, ledger/mail")


def listed(client: Client, **query: Any) -> Any:
    response = client.get(reverse("admin:pgbus_streamlog_changelist", query=query))
    assert response.status_code == 200
    return response.context


def address(stream: StreamLog, page: str = "change", **query: Any) -> str:
    return reverse(f"admin:pgbus_streamlog_{page}", args=[stream.pk], query=query)


def shown(client: Client, stream: StreamLog, **query: Any) -> Any:
    response = client.get(address(stream, **query))
    assert response.status_code == 200
    return response.context


def text(client: Client, path: str) -> str:
    return unescape(" ".join(client.get(path).content.decode().split()))


def decision(name: str, stream: StreamLog, **query: Any) -> str:
    return reverse(f"admin:pgbus_streamlog_{name}", query={"stream": stream.pk, **query})
