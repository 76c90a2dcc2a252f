"""Visit one admin page of each URL pattern."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from tests.support.rows import TASK
from tests.support.scale.pages import MONITORS, Page, every_page
from tests.support.scale.seed import seed

ROWS = 200


@pytest.fixture
def each(admin_user: Any, settings: Any) -> Iterator[Page]:
    """One page of each pattern, over a database that has one of everything."""
    seed(ROWS)
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "SCHEDULABLE_TASKS": [TASK]}
    seen: set[str] = set()
    found = []
    for page in every_page():
        pattern = page.name.split()[0]
        if page.status == 200 and pattern not in seen and not page.name.startswith(MONITORS):
            seen.add(pattern)
            found.append(page)
    assert len(found) > 40
    return iter(found)


def name_of(page: Page) -> str:
    return page.name.split()[0].replace("pgbus_", "").replace("/", "-")


def gathered(pages: Iterator[Page], visit: Callable[[Page], list[str]]) -> dict[str, list[str]]:
    """Return the faults of all pages: whoever mends one wants to know of the others."""
    return {page.name: found for page in pages if (found := visit(page))}
