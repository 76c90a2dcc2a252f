"""The committed pages that are generated from the code are current."""

from __future__ import annotations

import re

import pytest
from django.db import connection

from django_pgbus.observability.mcp.tools import TOOLS
from tests.support.pages import generator, text_of
from tests.support.stream_rows import a_stream


def test_generated_pages_are_current() -> None:
    generate = generator()
    stale = [name for name in generate.PAGES if text_of(name) != generate.page(name)]
    assert not stale, "run `python3 dev.py run docs/generate.py`"


def test_a_hook_without_an_implementer_stops_the_generation(monkeypatch: pytest.MonkeyPatch) -> None:
    hooks = generator().hooks
    monkeypatch.delitem(hooks.modules()["limits.hooks"].imports, "admit")
    with pytest.raises(ValueError, match=r"hooks\.admit"):
        hooks.page()


def fields_in(schema):
    """Yield the name of each field of a JSON schema, at any depth."""
    if isinstance(schema, dict):
        yield from schema.get("properties", ())
        yield from fields_in(list(schema.values()))
    elif isinstance(schema, list):
        for part in schema:
            yield from fields_in(part)


def test_the_nested_fields_that_the_mcp_page_lists_by_hand_exist() -> None:
    listing = text_of("reference/mcp.md").partition("Their fields include:")[2]
    listed = set(re.findall(r"`(\w+)`", listing))
    assert listed
    assert listed <= set(fields_in([tool.output_schema for tool in TOOLS.values()]))


@pytest.mark.django_db
def test_the_tables_page_lists_the_triggers_of_the_database() -> None:
    a_stream()
    with connection.cursor() as cursor:
        cursor.execute(
            """
            SELECT tgname, relname, substring(pg_get_triggerdef(pg_trigger.oid) FROM ' ((?:BEFORE|AFTER) .*) ON ')
            FROM pg_trigger JOIN pg_class ON pg_class.oid = coalesce(pg_partition_root(tgrelid), tgrelid)
            WHERE NOT tgisinternal AND starts_with(relname, 'pgbus_')
            """
        )
        existing = {(name, re.sub(r"\d+$", "<id>", table), event) for name, table, event in cursor.fetchall()}
    section = text_of("architecture/tables.md").partition("\n# Triggers\n")[2]
    assert existing
    assert set(re.findall(r"^\| `(.+?)` \| `(.+?)` \| `(.+?)` \|", section, re.MULTILINE)) == existing
