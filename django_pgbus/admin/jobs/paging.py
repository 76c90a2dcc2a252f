"""
Read one page of the job list, in one of three ways.

- Without a search, the newest jobs are loaded by id. The next page is `?below=ID`.
- If an index serves the search, as for `?state=dead`, its jobs come in a more useful order. The next page is `?p=2`.
- Any other search scans the jobs, newest first, until the page is full or its time is up. The next page is `?cursor=ID`.
  Its first page may also show older jobs that an index has found. `&listed=ID,ID` keeps later pages from repeating them.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from time import monotonic
from typing import Any, Final, TypedDict
from uuid import UUID

from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.limits import PageTimeoutError, statement_timeout
from django_pgbus.admin.jobs.search import InvalidSearchError, JobSearch
from django_pgbus.admin.jobs.tabs import QUICK_TIMEOUT_MS
from django_pgbus.operations.reporting.filters import JobFilter
from django_pgbus.operations.reporting.job_list import count_matches, load_jobs, ordered_ids
from django_pgbus.operations.reporting.job_status import Text
from django_pgbus.operations.reporting.search import Found, find
from django_pgbus.storage.jobs import stats
from django_pgbus.storage.jobs.stats import KeyUsers, ListedJob
from django_pgbus.storage.queues.stats import MAX_COUNT, Count
from django_pgbus.tasks.results import parsed_id

TABLE_LABELS: Final[dict[str, Text]] = {
    stats.MESSAGES: _("ready and running jobs"),
    stats.DELAYED: _("delayed jobs"),
    stats.PARKED: _("parked jobs"),
    stats.DEAD: _("dead letters"),
}
PER_PAGE: Final = 50
PER_TABLE_TIMEOUT_MS: Final = 1_000
MIN_SCAN_SECONDS: Final = 0.2  # A scan gets this long even if the page's deadline has passed.
SCAN_STEPS: Final = 30  # Limits the number of queries, however fast the steps are.
MAX_LISTED_AHEAD: Final = 4 * PER_PAGE  # the jobs of an event, and those that hold or wait for a key
COUNT_SECONDS: Final = 0.15  # The list counts matches only briefly, and shows "N+" if that is not enough.


class Note(TypedDict):
    """A sentence above the list. It is a link unless `url` is empty."""

    text: Text
    url: str


@dataclass(slots=True, kw_only=True)
class JobPage:
    """One page of jobs, and what the list says about it."""

    jobs: Sequence[ListedJob] = ()
    number: int = 1  # Only the pages of an ordered list are numbered.
    filter: JobFilter | None = None  # None if no search has run
    search_error: str = ""
    total_matches: Count | None = None  # None if they were not counted
    order_text: Text = ""  # empty if the newest job is first
    next_parameters: dict[str, Any] = field(default_factory=dict)  # such as {"p": 2}; empty on the last page
    is_scan_cut_short: bool = False
    coverage_text: str = ""  # says how far the search got, or that more jobs may match
    notes: list[Note] = field(default_factory=list)
    searched_event_id: UUID | None = None  # set if the search text is the id of an event
    searched_key_users: KeyUsers = field(default_factory=KeyUsers)  # who holds or waits for the text as a key


def newest_page(places: Sequence[str], below: int) -> JobPage:
    """Return the newest jobs below an id. If one of the tables `places` is too slow, name it and show the others."""
    page = JobPage()
    limit = PER_PAGE + 1  # The extra id tells whether there is a next page.
    try:
        with statement_timeout(QUICK_TIMEOUT_MS):
            ids = stats.newest(places, limit, below)
    except PageTimeoutError:  # Query the tables one by one, so that only the slow ones are missing.
        ids = []
        for place in places:
            try:
                with statement_timeout(PER_TABLE_TIMEOUT_MS):
                    ids = sorted({*ids, *stats.newest([place], limit, below)}, reverse=True)
            except PageTimeoutError:
                text = gettext("Not shown because the query took too long: %(place)s.") % {"place": TABLE_LABELS[place]}
                page.notes.append(Note(text=text, url=""))

    page.jobs = load_jobs(ids[:PER_PAGE], places)
    if len(ids) > PER_PAGE:
        page.next_parameters = {"below": ids[PER_PAGE - 1]}
    return page


def ordered_page(search: JobSearch, filter: JobFilter, page_number: int) -> JobPage | None:
    """Return a page in the order that suits the jobs' state, or None if no index gives one for this search."""
    last_offset = MAX_COUNT - PER_PAGE  # Only the first `MAX_COUNT` jobs can be paged through.
    offset = min((page_number - 1) * PER_PAGE, last_offset)
    state = search.values.get("state", "")
    other_filters = search.values.keys() - {"state"}
    ordered = ordered_ids(filter, state, other_filters, offset=offset, limit=PER_PAGE + 1)
    if ordered is None:
        return None

    matches = count_matches(filter, COUNT_SECONDS, at_least=len(ordered.ids))
    if offset and not ordered.ids:  # The page is past the end, so show the last one.
        last_page = math.ceil(matches.number / PER_PAGE)
        # Jobs may have changed between the two queries. If the count says that this page should have some, go to page 1.
        return ordered_page(search, filter, last_page if 0 < matches.number <= offset else 1)

    place = stats.STATES[filter.states[0]]  # An order covers only one table.
    jobs_by_id = {job.id: job for job in load_jobs(ordered.ids, [place])}
    # A job may have left the table since its id was read.
    jobs = [jobs_by_id[id] for id in ordered.ids[:PER_PAGE] if id in jobs_by_id]
    page = JobPage(jobs=jobs, number=page_number, filter=filter, order_text=ordered.description, total_matches=matches)

    has_more_ids = len(ordered.ids) > PER_PAGE
    if has_more_ids and offset < last_offset:
        page.next_parameters = {"p": page_number + 1}
    # There is no next page to link to, but the ids or the count show that further jobs match, or may do so.
    elif has_more_ids or matches.more or matches.number > offset + len(ordered.ids):
        page.coverage_text = gettext("More jobs may match. Add a filter, or download the list to get them all.")
    return page


def scanned_page(
    search: JobSearch, filter: JobFilter, cursor: str, listed: Collection[int], deadline: float
) -> JobPage:
    """Return the page of matches that starts at `cursor`, which is empty for the first. `deadline` is a monotonic time."""
    seconds = max(deadline - monotonic(), MIN_SCAN_SECONDS)
    try:
        scan = find(filter, cursor=cursor, limit=PER_PAGE, seconds=seconds, steps=SCAN_STEPS, listed=listed)
    except ValueError as error:  # The cursor is malformed.
        raise InvalidSearchError(gettext("The link to this page is not valid. Search again.")) from error

    is_first_page = not cursor
    is_last_page = not scan.cursor
    page = JobPage(jobs=scan.jobs, filter=filter, searched_event_id=scan.event)
    if not is_last_page:
        page.next_parameters = {"cursor": scan.cursor}
        page.is_scan_cut_short = len(scan.jobs) < PER_PAGE

    if page.is_scan_cut_short:
        page.coverage_text = _coverage_text(scan)
        if is_first_page:  # Show "N+". A later page does not know how many matches the earlier ones had.
            page.total_matches = Count(len(scan.jobs), more=True)
        return page

    # Say that nothing was missed, except on a single page of filtered jobs, which needs no such remark.
    if is_last_page and (search.text or not is_first_page):
        page.coverage_text = gettext("The search is complete: no older job matches.")
    if is_first_page and is_last_page:
        page.total_matches = Count(len(scan.jobs))
    else:
        seconds_left = max(deadline - monotonic(), 0)
        page.total_matches = count_matches(filter, min(seconds_left, COUNT_SECONDS), at_least=len(scan.jobs))
    return page


def listed_ids(parameter: str) -> set[int]:
    """Return the ids in the parameter `listed`, ignoring whatever is not an id."""
    return {id for id in map(parsed_id, parameter.split(",")[:MAX_LISTED_AHEAD]) if id is not None}


def pass_on_listed(page: JobPage, listed: Collection[int]) -> None:
    """Tell the next page which jobs this page or, with `listed`, earlier ones have shown ahead of the scan."""
    cursor = int(page.next_parameters.get("cursor", 0))
    if ids := sorted(id for id in {*listed, *(job.id for job in page.jobs)} if id < cursor):
        page.next_parameters["listed"] = ",".join(map(str, ids))


def _coverage_text(scan: Found) -> str:
    if scan.covered_to is None:
        return gettext("The search reached its limit before it had covered all jobs.")
    text = gettext("The search reached its limit. It covered the jobs enqueued since %(time)s (rows read: %(number)s).")
    return text % {"time": formatting.timestamp(scan.covered_to), "number": formatting.number(scan.scanned)}
