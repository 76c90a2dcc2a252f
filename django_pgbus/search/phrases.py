"""Recognize `name=value` in a search text, and JSON that was copied from a job's page."""

from __future__ import annotations

import json
import re
from typing import Any, Final

from django_pgbus.postgres.keys import key_problem

_PAIR: Final = re.compile(r"([\w.-]+) ?= ?([^=].*)", re.DOTALL)


def pairs_in(text: str) -> dict[str, Any]:
    """Return the names and values of `order_id=42` or `"order_id": 42, "user": "ann"`, or {} for any other text."""
    text = text.removesuffix(",")
    if pair := _PAIR.fullmatch(text):
        name, value = pair.groups()
        if len(value) > 1 and value[0] == value[-1] == "'":
            return {name: value[1:-1]}
        decoded = _decoded(value)
        # A number stays as it was typed, because "19.90" may be a stored Decimal.
        return {name: decoded if isinstance(decoded, (str, list, dict)) else value}
    decoded = _decoded(text if text.startswith("{") else f"{{{text}}}")
    return decoded if isinstance(decoded, dict) else {}


def copied_value(text: str) -> str:
    """Return the string or number in a line of a JSON list, such as `"ann",`, or "" for any other text."""
    text = text.removesuffix(",")
    decoded = _decoded(text)
    return decoded if isinstance(decoded, str) else text if isinstance(decoded, (int, float)) else ""


def _decoded(text: str) -> Any:
    """Return the JSON value, or None if `text` is not JSON or the value cannot be sent to PostgreSQL."""
    try:
        value = json.loads(text)
        return None if key_problem(json.dumps(value, ensure_ascii=False)) else value
    except (ValueError, RecursionError):
        return None
