"""Describe the search and filters that selected the jobs of a bulk action, for its confirmation page."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.diagnostics.job_status import Text

LABELS: Final[dict[str, Text]] = {
    "q": _("Search"),
    "state": _("State"),
    "task": _("Task"),
    "queue": _("Queue"),
    "exception": _("Exception"),
    "worker": _("Worker"),
    "since": _("From"),
    "until": _("To"),
    "error_group": _("Error group"),
    "key": _("Key"),
}
NOT_FILTERS: Final = frozenset({"o", "p", "all", "e", "_facets", "cursor", "below"})  # sorting and paging


def criteria(values: Mapping[str, Any]) -> list[tuple[Text, str]]:
    """Return a label and a value for each filter in a list's query parameters. Rarer filters keep their parameter name."""
    return [
        (LABELS.get(name) or formatting.printable(name), formatting.printable(value))
        for name, value in values.items()
        if value and name not in NOT_FILTERS
    ]
