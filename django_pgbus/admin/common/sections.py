"""
Load the sections of a page so that one failing or slow section does not prevent the others from being shown.

Sections share one transaction, to keep the number of statements low. A failure ends that transaction, and the remaining
sections are loaded in a new one.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from django.db import DatabaseError

from django_pgbus.admin.common.limits import PageTimeoutError, bounded

# The timeout for each SQL statement of a section. It is short because a page has many sections and refreshes often.
STATEMENT_TIMEOUT_MS: Final = 2_000

logger = logging.getLogger("django_pgbus")


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadedSections:
    """
    The results of loading a page's sections.

    `parts` maps each loaded section to its result. `unread` maps each failed section to whether it timed out.
    """

    parts: Mapping[str, Any]
    unread: Mapping[str, bool]

    def get(self, name: str) -> Any:
        """Return a section's result, or None if it was not requested or failed to load."""
        return self.parts.get(name)


def read(parts: Mapping[str, Callable[[], Any]]) -> LoadedSections:
    """Call each section's loader, and return the results and the failures."""
    found: dict[str, Any] = {}
    unread: dict[str, bool] = {}
    left = list(parts)
    while left:
        before = len(left)
        name = left[0]
        try:
            with bounded(STATEMENT_TIMEOUT_MS):
                while left:
                    name = left.pop(0)
                    found[name] = parts[name]()
        except Exception as error:
            found.pop(name, None)
            unread[name] = isinstance(error, PageTimeoutError)
            if not isinstance(error, (PageTimeoutError, DatabaseError)):  # Any other error is a bug in pgbus.
                logger.exception("Failed to load the admin page section %r.", name)
            if len(left) == before:  # BEGIN failed, so the database is unreachable. Skip the remaining sections.
                unread.update(dict.fromkeys(left, False))
                break
    return LoadedSections(parts=found, unread=unread)
