"""The tabs above the job list: one for all states, and one tab per state with its job count."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Final

from django.db.models import Model
from django.http import HttpRequest
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.limits import PageTimeoutError, bounded
from django_pgbus.admin.errors.entry import Error
from django_pgbus.admin.jobs.search_form import FINISHED, OUTCOMES, JobSearch
from django_pgbus.jobs import stats
from django_pgbus.queues.models import Archived, BlockedExecution, DeadLetter, Delayed, Message
from django_pgbus.reporting.job_status import Text

QUICK_TIMEOUT_MS: Final = 2_000  # If counting the jobs takes longer, the tabs are shown without counts.
ALL: Final = "all"
OF_ONE_STATE: Final = ("state", "reason", "waits_for", "key", "error_group")  # the filters that a tab does not keep
TABS: Final[tuple[tuple[str, Text, type[Model], dict[str, str]], ...]] = (
    (ALL, _("All"), Message, {}),
    ("ready", _("Ready"), Message, {"state": "ready"}),
    ("running", _("Running"), Message, {"state": "running"}),
    ("delayed", _("Delayed"), Delayed, {"state": "delayed"}),
    ("retrying", _("Retrying"), Delayed, {"state": "delayed", "reason": "retry"}),
    ("parked", _("Parked"), BlockedExecution, {"state": "parked"}),
    ("dead", _("Dead"), DeadLetter, {"state": "dead"}),
    ("errors", _("Errors"), Error, {}),
    ("finished", _("Finished"), Archived, {"state": "finished"}),
)


def tabs(
    page: Any, request: HttpRequest, current: str, all_url: str = "", search: JobSearch | None = None
) -> list[dict[str, Any]]:
    """
    Return the tabs that the user may view. `current` names the active tab.

    The list itself passes its URL and its search. Tabs that keep a search have no counts, which are those of all jobs.
    """
    kept = {name: value for name, value in search.values.items() if name not in OF_ONE_STATE} if search else {}
    counts = None
    if not kept:
        with suppress(PageTimeoutError), bounded(QUICK_TIMEOUT_MS):
            counts = stats.counts()
    found = [
        (name, label, (name == ALL and all_url) or page.link(request, model, **query), query)
        for name, label, model, query in TABS
    ]
    # Without a search, the first tab omits finished jobs, unless the user may view no others.
    is_all = kept or not any(url for name, _label, url, _query in found if name not in {ALL, FINISHED})
    return [
        {
            "label": _("Unfinished") if name == ALL and not is_all else label,
            "url": page.list_url(JobSearch(query)) + JobSearch(kept).query_string(**query)
            if kept and name != "errors"
            else url,
            "number": "" if counts is None or name in {ALL, "errors"} else formatting.count(getattr(counts, name)),
            "current": name == current,
        }
        for name, label, url, query in found
        if url
    ]


def tab_of(search: JobSearch) -> str:
    """Return the name of the tab that has the search's state and reason, or else its state."""
    asked = {name: search.values[name] for name in ("state", "reason") if name in search.values}
    if asked.setdefault("state", ALL) in OUTCOMES:
        return FINISHED
    return next((name for name, _label, _model, query in TABS if query == asked), asked["state"])
