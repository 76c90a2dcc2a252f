"""The tabs above the job list: one for all states, and one tab per state with its job count."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, Final
from urllib.parse import urlencode

from django.db.models import Model
from django.http import HttpRequest
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.limits import PageTimeoutError, statement_timeout
from django_pgbus.admin.errors.entry import Error
from django_pgbus.admin.jobs.search import FINISHED, OUTCOMES, JobSearch
from django_pgbus.operations.reporting.job_status import Text
from django_pgbus.storage.jobs import stats
from django_pgbus.storage.queues.models import Archived, BlockedExecution, DeadLetter, Delayed, Message

QUICK_TIMEOUT_MS: Final = 2_000
ALL: Final = "all"
ERRORS: Final = "errors"
# These filters make sense in only one state, so the link to another tab drops them.
STATE_FILTERS: Final = ("state", "reason", "waits_for", "key", "error_group")


@dataclass(frozen=True, slots=True)
class Tab:
    """A link to the list URL of `model` with the filters `query`. The user needs the permission to view that model."""

    name: str  # For the tab of a state, this is also its field in `stats.counts()`.
    label: Text
    model: type[Model]
    query: dict[str, str] = field(default_factory=dict)


TABS: Final = (
    Tab(ALL, _("All"), Message),
    Tab("ready", _("Ready"), Message, {"state": "ready"}),
    Tab("running", _("Running"), Message, {"state": "running"}),
    Tab("delayed", _("Delayed"), Delayed, {"state": "delayed"}),
    Tab("retrying", _("Retrying"), Delayed, {"state": "delayed", "reason": "retry"}),
    Tab("parked", _("Parked"), BlockedExecution, {"state": "parked"}),
    Tab("dead", _("Dead"), DeadLetter, {"state": "dead"}),
    Tab(ERRORS, _("Errors"), Error),
    Tab(FINISHED, _("Finished"), Archived, {"state": "finished"}),
)


def tabs(
    page: Any, request: HttpRequest, current: str, all_url: str = "", search: JobSearch | None = None
) -> list[dict[str, Any]]:
    """
    Return the tabs that the user may view. `current` names the active tab.

    By default, the tab "All" needs the permission for `Message`. The job list is open to a user who may view any job table,
    so it passes its own URL for that tab as `all_url`. The tabs keep the filters of `search`.
    """
    filters = search.values if search else {}
    kept_filters = {name: value for name, value in filters.items() if name not in STATE_FILTERS}
    counts = None if kept_filters else _counts()  # They count all jobs, so they would not match a filtered tab.

    urls = {tab.name: page.url_if_permitted(request, tab.model, **tab.query) for tab in TABS}
    if all_url:
        urls[ALL] = all_url
    visible_tabs = [tab for tab in TABS if urls[tab.name]]
    # Without a search, the first tab omits finished jobs, unless the user may view no others.
    omits_finished = not kept_filters and any(tab.name not in {ALL, FINISHED} for tab in visible_tabs)

    links = []
    for tab in visible_tabs:
        url = urls[tab.name]
        if kept_filters and tab.name == ERRORS:  # That page refuses a filter that it cannot apply, and links back.
            url += f"?{urlencode(kept_filters)}"
        elif kept_filters:
            url = url.partition("?")[0] + JobSearch(kept_filters).query_string(**tab.query)
        label = _("Unfinished") if tab.name == ALL and omits_finished else tab.label
        links.append({"label": label, "url": url, "number": _number(tab, counts), "current": tab.name == current})
    return links


def _counts() -> stats.JobCounts | None:
    """Return the number of jobs in each state, or None if counting takes too long."""
    try:
        with statement_timeout(QUICK_TIMEOUT_MS):
            return stats.counts()
    except PageTimeoutError:
        return None


def _number(tab: Tab, counts: stats.JobCounts | None) -> str:
    if counts is None or tab.name in {ALL, ERRORS}:
        return ""
    return formatting.count(getattr(counts, tab.name))


def tab_of(search: JobSearch) -> str:
    """
    Return the name of the tab to highlight for a search.

    For example, `state=delayed&reason=retry` is the tab "retrying", and `state=delayed` with any other reason is
    "delayed".
    """
    state = search.values.get("state", ALL)
    if state in OUTCOMES:
        return FINISHED
    for tab in TABS:
        if tab.query == {"state": state, "reason": search.values.get("reason")}:
            return tab.name
    return state
