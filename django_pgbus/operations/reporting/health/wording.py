"""The phrases that the problems of several subjects share. The command line and the MCP server use some of them too."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from django.utils.translation import gettext, override

from django_pgbus.operations.reporting import formatting
from django_pgbus.storage.queues.stats import Count

MAX_LISTED_NAMES: Final = 3
MAX_NAME_CHARACTERS: Final = 200
# No service causes these errors, so waiting for one does not end them.
CODE_ERRORS: Final = frozenset(
    {"ImportError", "ModuleNotFoundError", "NameError", "UnboundLocalError", "SyntaxError", "IndentationError"}
)


def age(seconds: float) -> str:
    """Format a duration in English, using its two largest units."""
    with override(None):
        return formatting.in_two_units(round(max(0.0, seconds)))


def count_with_noun(count: Count | int, noun: str) -> str:
    """Return "1 job", "2,000 jobs" or "10,000+ jobs"."""
    if not isinstance(count, Count):
        count = Count(count)
    return f"{count} {noun}" if count == Count(1) else f"{count} {noun}s"


def list_names(names: Sequence[str], total: int = 0) -> str:
    """Return a list such as "a, b, c and 2 more". Pass `total` if `names` holds only the first of all names."""
    first_names = ", ".join(name[:MAX_NAME_CHARACTERS] for name in names[:MAX_LISTED_NAMES])
    unlisted = (total or len(names)) - MAX_LISTED_NAMES
    if unlisted > 0:
        return gettext("%(names)s and %(number)s more") % {"names": first_names, "number": formatting.number(unlisted)}
    return first_names
