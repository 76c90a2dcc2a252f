"""The tabs above the job lists: "All", and one tab per state with its job count."""

from __future__ import annotations

from typing import Any, Final

from django.contrib.admin import ModelAdmin
from django.db.models import Model
from django.http import HttpRequest
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.limits import PageTimeoutError, bounded
from django_pgbus.admin.errors.entry import Error
from django_pgbus.jobs import stats
from django_pgbus.queues.models import Archived, BlockedExecution, DeadLetter, Delayed, Message
from django_pgbus.reporting.job_status import Text

QUICK_TIMEOUT_MS: Final = 2_000  # If counting the jobs takes longer, the tabs are shown without counts.
ALL: Final = "all"
TABS: Final[tuple[tuple[str, Text, type[Model], dict[str, str]], ...]] = (
    (ALL, _("All"), Message, {}),
    ("ready", _("Ready"), Message, {"state": "ready"}),
    ("running", _("Running"), Message, {"state": "running"}),
    ("delayed", _("Delayed"), Delayed, {}),
    ("retrying", _("Retrying"), Delayed, {"reason": "retry"}),
    ("parked", _("Parked"), BlockedExecution, {}),
    ("dead", _("Dead"), DeadLetter, {}),
    ("errors", _("Errors"), Error, {}),
    ("finished", _("Finished"), Archived, {}),
)


def tabs(page: Any, request: HttpRequest, current: str) -> list[dict[str, Any]]:
    """Return the tabs that the user may view. `current` is the name of the active tab."""
    try:
        with bounded(QUICK_TIMEOUT_MS):
            counts = stats.counts()
    except PageTimeoutError:
        counts = None
    found = [(name, label, page.link(request, model, **query)) for name, label, model, query in TABS]
    return [
        {
            "label": label,
            "url": url,
            "number": "" if counts is None or name in {ALL, "errors"} else formatting.count(getattr(counts, name)),
            "current": name == current,
        }
        for name, label, url in found
        if url
    ]


def tab_of(page: ModelAdmin[Any], request: HttpRequest) -> str:
    """Return the name of the tab that matches the page's model and filters, or "" if none does."""
    asked = {name: request.GET.get(name) for name in ("state", "reason")}
    for name, _label, model, query in TABS[1:]:
        if page.model is model and {key: value for key, value in asked.items() if value} == query:
            return name
    return ""
