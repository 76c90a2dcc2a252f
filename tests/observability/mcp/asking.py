"""Call the MCP tools in the test's process."""

from __future__ import annotations

from typing import Any

from django_pgbus.observability.mcp.server import answer


def ask(tool: str, **given: Any) -> Any:
    """Call a tool, assert that it succeeds, and return its structured result."""
    answered = answer(tool, given)
    assert not answered.is_error, answered.content
    return answered.structured_content


def refusal(tool: str, **given: Any) -> str:
    """Call a tool, assert that it fails, and return its error message."""
    answered = answer(tool, given)
    assert answered.is_error, answered.content
    assert answered.structured_content is None
    (content,) = answered.content
    return str(content.text)
