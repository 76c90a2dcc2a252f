"""Helpers that return EXPLAIN output as plain Python values."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import Any

import psycopg
from django.db import connection

from tests.support.statements import numbered

Node = dict[str, Any]  # An EXPLAIN node. The extra key "Above" lists the types of its ancestors.


def explained(sql: str, params: Mapping[str, Any] | None = None, *, analyze: bool = False) -> list[Node]:
    """Return the plan nodes, top down, for a statement with literal parameters. `analyze` also executes it."""
    options = "ANALYZE, BUFFERS, TIMING false, " if analyze else ""
    with psycopg.ClientCursor(connection.connection) as cursor:
        (found,) = cursor.execute(f"EXPLAIN ({options}FORMAT JSON) {sql}", params).fetchone()
    (top,) = json.loads(found) if isinstance(found, str) else found
    return list(_nodes(top["Plan"], ()))


def explained_prepared(sql: str, arguments: str) -> list[Node]:
    """
    Return the plan nodes for a prepared statement. `arguments` is SQL that lists the values in order of first use.
    """
    with psycopg.ClientCursor(connection.connection) as cursor:
        cursor.execute(f"PREPARE planned AS {numbered(sql)}")
        try:
            return explained(f"EXECUTE planned({arguments})" if arguments else "EXECUTE planned")
        finally:
            cursor.execute("DEALLOCATE planned")


def _nodes(node: Node, above: tuple[str, ...]) -> Iterator[Node]:
    yield node | {"Above": above}
    for child in node.get("Plans", ()):
        yield from _nodes(child, (*above, node["Node Type"]))
