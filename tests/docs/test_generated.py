"""The committed pages that are generated from the code are current."""

from __future__ import annotations

import re

import pytest
from django.db import connection

from tests.support.pages import generator, text_of
from tests.support.stream_rows import a_stream


def test_generated_pages_are_current() -> None:
    generate = generator()
    stale = [name for name in generate.PAGES if text_of(name) != generate.page(name)]
    assert not stale, "run `python3 dev.py run docs/generate.py`"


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
    section = text_of("architecture/tables.md").partition("\n## Triggers\n")[2]
    assert existing
    assert set(re.findall(r"^\| `(.+?)` \| `(.+?)` \| `(.+?)` \|", section, re.MULTILINE)) == existing
