"""Sample calls of the MCP tools."""

from __future__ import annotations

import uuid
from typing import Any

from django_pgbus.observability.mcp.tools import TOOLS
from tests.admin.conftest import Places

EVENT = uuid.UUID("0192b3f4-0000-7000-8000-0123456789ab")


def questions(places: Places) -> dict[str, dict[str, Any]]:
    """Return for every tool something that it can answer."""
    given = {
        "pgbus_why": {"id": places.parked.pk},
        "pgbus_job": {"id": str(places.dead.pk)},
        "pgbus_queue": {"name": "default"},
        "pgbus_stream": {"name": "ledger"},
        "pgbus_event": {"id": str(EVENT)},
    }
    return {name: given.get(name, {}) for name in TOOLS}
