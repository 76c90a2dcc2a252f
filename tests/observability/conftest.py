"""Fixtures for the monitoring tests: a client with the metrics token, and users with permissions."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
from django.db import transaction
from django.test import Client
from django.utils import translation

from django_pgbus.observability.mcp.server import STATEMENT_TIMEOUT_MS
from django_pgbus.observability.sql import READ_ONLY_SESSION
from tests.admin.conftest import login as login
from tests.observability.reading import TOKEN

__all__ = ["login"]


@pytest.fixture
def monitor(settings: Any) -> Client:
    """Return a client that sends the metrics token."""
    settings.PGBUS = {"METRICS_TOKEN": TOKEN}
    return Client(headers={"Authorization": f"Bearer {TOKEN}"})


@pytest.fixture
def mcp_on_test_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    """
    Run MCP tools read-only on the test's own connection, for tests of what the tools answer.

    The server opens a connection per call, which is slow and sees only committed rows. `mcp/test_reading.py`,
    `mcp/test_tools.py` and `mcp/test_http.py` test with that connection.
    """

    @contextmanager
    def read_only_connection() -> Iterator[None]:
        with translation.override(None), transaction.atomic():
            READ_ONLY_SESSION.tuples(milliseconds=str(STATEMENT_TIMEOUT_MS))
            yield
            transaction.set_rollback(True)  # also ends the read-only mode

    monkeypatch.setattr("django_pgbus.observability.mcp.server.read_only_connection", read_only_connection)
