"""A problem that needs an operator's attention, and how serious each kind of problem is."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import KW_ONLY, dataclass
from typing import Final
from urllib.parse import urlencode

from django_pgbus.operations.reporting.health.wording import list_names

# With one of these problems, jobs wait and no worker can be expected to run them. The health status is then STALLED.
STALLING_CODES: Final = frozenset({"jobs_without_workers", "overdue_jobs", "idle_workers"})
# These problems are listed first, and the overview shows them in red.
SERIOUS: Final = STALLING_CODES | {
    "no_workers",
    "unserved_queue",
    "unresponsive_workers",
    "likely_rename",
    "recent_dead_letters",
    "failing_schedules",
    "late_schedules",
    "halted_keys",
    "halted_entry_keys",
    "open_breaker",
    "halted_groups",
    "stalled_group",
    "unserved_inbox",
    "failing_inbox",
    "dropped_messages",
}


@dataclass(frozen=True, slots=True)
class Problem:
    """Something that needs attention. It reads "Subject: Cause. Action.", in the active language."""

    code: str  # such as "unserved_queue"
    subject: str  # such as "Queue mail"
    cause: str
    action: str
    page: str  # the name of the model whose admin page deals with it, or "database" for that section of the overview
    query: str = ""  # appended to that page's URL, such as "?state=late" or "#stopped"
    _: KW_ONLY
    retry: str = ""  # appended to the page's URL instead, to reach the confirmation of a retry
    where: str = ""  # the affected object, such as "mail", for the doctor's JSON

    @classmethod
    def about(
        cls, names: Sequence[str], *, code: str, cause: str, action: str, page: str, query: str = "", retry: str = ""
    ) -> Problem:
        """Return a problem whose subject is a list of names."""
        return cls(code, list_names(names), cause, action, page=page, query=query, retry=retry, where=names[0])

    @property
    def text(self) -> str:
        """Return the line that a health report lists as one of its reasons."""
        return f"{self.subject}: {self.cause} {self.action}".rstrip()


def search_query(text: str) -> str:
    """Return the query string that searches an admin page for `text`."""
    # A name can contain a lone surrogate, on which `urlencode()` would fail.
    return "?" + urlencode({"q": text.encode("utf-8", "replace")})
