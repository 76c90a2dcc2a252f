"""Invalid arguments get a clear error that does not quote them, before any transaction starts."""

from __future__ import annotations

from typing import Any

import anyio
import pytest
from mcp import Client
from mcp.shared.exceptions import MCPError

from django_pgbus.observability.mcp import server
from tests.observability.mcp.asking import ask, refusal
from tests.support.factories import MessageFactory

IDS: list[Any] = [
    0,
    -1,
    2**63,
    10**400,
    "0",
    "-5",
    "1e3",
    "abc",
    "",
    "\x00",
    "\ud800",
    "٣",
    " 7",
    True,
    1.5,
    None,
    [1],
    {},
]
TEXTS: list[Any] = ["\x00", "a\x00b", "\ud800", "x" * 1_001, 7, None, True, ["a"], {"a": 1}]
LIMITS: list[Any] = [0, -1, 101, 10**30, 1.5, "5", True, None, [], "\x00"]


@pytest.fixture
def nothing_is_asked(monkeypatch: pytest.MonkeyPatch) -> None:
    def no(*args: Any, **options: Any) -> Any:
        raise AssertionError("it was asked")

    monkeypatch.setattr(server, "read_only_connection", no)


@pytest.mark.parametrize("id", IDS, ids=repr)
@pytest.mark.django_db
@pytest.mark.usefixtures("mcp_on_test_connection")
def test_an_invalid_job_id_is_refused(id: Any) -> None:
    for tool in ("pgbus_job", "pgbus_why"):
        text = refusal(tool, id=id)
        assert "id" in text
        assert "Traceback" not in text
        assert "\ud800" not in text


@pytest.mark.parametrize("text", TEXTS, ids=lambda text: repr(text)[:20])
@pytest.mark.parametrize(
    ("tool", "name"),
    [
        ("pgbus_queues", "text"),
        ("pgbus_queue", "name"),
        ("pgbus_jobs", "queue"),
        ("pgbus_jobs", "text"),
        ("pgbus_dead_letters", "queue"),
        ("pgbus_locks", "key"),
        ("pgbus_concurrency", "key"),
        ("pgbus_events", "text"),
        ("pgbus_event", "id"),
        ("pgbus_streams", "text"),
        ("pgbus_stream", "name"),
    ],
)
@pytest.mark.usefixtures("nothing_is_asked")
def test_an_unstorable_string_is_refused(tool: str, name: str, text: Any) -> None:
    assert refusal(tool, **{name: text}).startswith(f"{name}: ")


@pytest.mark.parametrize("limit", LIMITS, ids=repr)
@pytest.mark.parametrize("tool", ["pgbus_jobs", "pgbus_locks", "pgbus_concurrency", "pgbus_workers", "pgbus_streams"])
@pytest.mark.usefixtures("nothing_is_asked")
def test_an_invalid_limit_is_refused(tool: str, limit: Any) -> None:
    assert refusal(tool, limit=limit).startswith("limit: ")


@pytest.mark.django_db
@pytest.mark.usefixtures("mcp_on_test_connection")
@pytest.mark.parametrize("before", [0, -1, "x", "\x00", 2**63, 1.5, [], True], ids=repr)
def test_an_invalid_page_is_refused(before: Any) -> None:
    assert "Invalid `before`" in (text := refusal("pgbus_jobs", before=before)) or text.startswith("before: ")


@pytest.mark.usefixtures("nothing_is_asked")
def test_unknown_arguments_are_refused() -> None:
    assert refusal("pgbus_jobs", state="lost").startswith("state: ")
    assert refusal("pgbus_job", id=1, include_payload="yes").startswith("include_payload: ")
    assert refusal("pgbus_job") == "id: field required."
    text = refusal("pgbus_queue", name="default", hunter2="hunter2")
    assert text == "an argument: there is no such argument; pgbus_queue takes name."


@pytest.mark.ci
def test_an_unknown_tool_is_an_error_of_the_protocol() -> None:
    async def call() -> MCPError:
        async with Client(server.build()) as client:
            with pytest.raises(MCPError, match="Available tools: pgbus_health, pgbus_why") as raised:
                await client.call_tool("pgbus_hunter2", {})
        return raised.value

    error = anyio.run(call)
    assert error.code == -32602
    assert "hunter2" not in error.message


@pytest.mark.django_db
@pytest.mark.usefixtures("mcp_on_test_connection")
def test_a_whole_float_is_an_integer() -> None:
    job, _ = MessageFactory.create_batch(2)
    assert len(ask("pgbus_jobs", limit=1.0)["jobs"]) == 1
    assert ask("pgbus_why", id=float(job.pk))["id"] == job.pk
    assert refusal("pgbus_why", id=2.0**53).startswith("id: ")


@pytest.mark.django_db
@pytest.mark.usefixtures("mcp_on_test_connection")
@pytest.mark.parametrize("id", ["not an id", "0192b3f4", "{}", "'; DROP TABLE pgbus_messages; --"])
def test_an_invalid_event_id_is_refused(id: str) -> None:
    assert refusal("pgbus_event", id=id).startswith("Invalid event id")


@pytest.mark.django_db
@pytest.mark.usefixtures("mcp_on_test_connection")
@pytest.mark.parametrize("text", ["%", "_", "\\", "'", "%s", "{}", "💥", "İ"])
def test_special_characters_in_a_string_are_treated_as_text(text: str) -> None:
    MessageFactory(queue="default")
    for tool in ("pgbus_queues", "pgbus_jobs", "pgbus_events", "pgbus_streams"):
        ask(tool, text=text)
    assert ask("pgbus_locks", key=text)["locks"] == []
    assert ask("pgbus_concurrency", key=text)["keys"] == []
