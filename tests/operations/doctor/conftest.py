"""Fixtures for the tests of `pgbus_doctor`."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from django.db import connection

from tests.support.consumer_groups import _only_declared_groups

__all__ = ["_only_declared_groups"]


@pytest.fixture
def session_options(monkeypatch: pytest.MonkeyPatch) -> Callable[[str], None]:
    """Return a function that sets options such as `-c jit=off` for new connections of the default alias."""

    def give(options: str) -> None:
        connection.ensure_connection()  # Connect first, so that the test's connection is unaffected.
        monkeypatch.setitem(connection.settings_dict["OPTIONS"], "options", options)

    return give
