"""The filters and the text search of the MCP job tools."""

from __future__ import annotations

from datetime import timedelta

import pytest

from tests.observability.mcp.asking import ask, refusal
from tests.support import rows
from tests.support.factories import DeadLetterFactory
from tests.support.queueing import COMMITTED

pytestmark = COMMITTED


def ids(tool, **given):
    return [job["id"] for job in ask(tool, **given)["jobs"]]


@pytest.mark.parametrize("tool", ["pgbus_jobs", "pgbus_dead_letters"])
def test_filters_are_exact(tool):
    old = DeadLetterFactory(
        task="a.send", died_at=rows.now() - timedelta(days=1), errors=[rows.error(exception="a.Bad")]
    )
    new = DeadLetterFactory(task="a.send_more")
    assert ids(tool, text="SEND") == [new.pk, old.pk]
    for given in ({"task": "a.send"}, {"exception": "Bad"}, {"until": "1h"}, {"worker": str(old.worker)}):
        assert ids(tool, **given) == [old.pk]
    assert ids(tool, since="1h") == [new.pk]


@pytest.mark.parametrize("tool", ["pgbus_jobs", "pgbus_dead_letters"])
def test_arguments_are_searched_only_if_the_server_allows_payloads(tool, settings):
    made = DeadLetterFactory(task="tests.admin.tasks.charge", payload=rows.payload("order-x", "hunter2"))
    assert refusal(tool, search="order-x") == refusal(tool, search="order-y")
    assert ids(tool, text="order-x") == []
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "MCP_PAYLOADS": True}
    assert ids(tool, search="order-x") == [made.pk]
    assert ask(tool, search="hunter2") == ask(tool, search="hunter3")


def test_invalid_filters_are_refused_without_repeating_them():
    for name in ("since", "until", "worker"):
        message = refusal("pgbus_jobs", **{name: "xyzzy"})
        assert name in message
        assert "xyzzy" not in message
    assert "since" in refusal("pgbus_jobs", since="1h", until="2h")
