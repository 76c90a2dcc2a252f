"""A worker's sessions override harmful database-wide settings."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from django.db import connections, transaction

from django_pgbus.runtime.plugins.loops import ConnectedLoop
from tests.support.queueing import COMMITTED
from tests.support.sessions import execute

pytestmark = COMMITTED


class Settings(ConnectedLoop):
    part = "test"
    seen: Any = None

    def work(self) -> float:
        names = ("idle_session_timeout", "default_transaction_isolation", "jit")
        self.seen = {name: execute("SELECT current_setting(%s::text)", [name])[0][0] for name in names}
        return 3600.0


@pytest.fixture
def loop() -> Iterator[Settings]:
    before = connections["default"]
    loop = Settings()
    yield loop
    loop.disconnect()
    connections["default"] = before


@pytest.mark.needs_session("it sets up a session of its own")
def test_harmful_database_settings_are_overridden(loop):
    name = connections["default"].settings_dict["NAME"]
    execute(f'ALTER DATABASE "{name}" SET idle_session_timeout = 700')
    execute(f'ALTER DATABASE "{name}" SET default_transaction_isolation = serializable')
    execute(f'ALTER DATABASE "{name}" SET jit = on')
    try:
        loop.step()
    finally:
        execute(f'ALTER DATABASE "{name}" RESET ALL')
    assert loop.seen == {"idle_session_timeout": "0", "default_transaction_isolation": "read committed", "jit": "off"}


def test_a_session_that_django_reopened_after_a_hook_is_configured_again(loop):
    """A hook's error is logged and nothing else: nobody tells the loop."""
    loop.step()
    ours = loop._connection
    with transaction.atomic():
        transaction.on_commit(lambda: (ours.close(), ours.ensure_connection()), robust=True)
    loop.seen = None
    loop.step()
    assert loop.seen["jit"] == "off"
    assert loop._connection is not ours
