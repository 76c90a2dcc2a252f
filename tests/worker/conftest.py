"""What the tests of `pgbus_doctor` look at."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from django.db import connection


@pytest.fixture
def session_options(monkeypatch: pytest.MonkeyPatch) -> Callable[[str], None]:
    """Return what gives every new session of our alias such options as `-c jit=off`."""

    def give(options: str) -> None:
        connection.ensure_connection()  # ours stays as it is
        monkeypatch.setitem(connection.settings_dict["OPTIONS"], "options", options)

    return give
