"""
List, count and enumerate the jobs that match a `JobFilter`.

A search reads the jobs from the highest id down, until it has enough matches or its time runs out. Its cursor is the id
below which to continue.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final
from uuid import UUID

from django_pgbus.operations.reporting.filters import JobFilter
from django_pgbus.operations.reporting.inputs import parse_time
from django_pgbus.operations.reporting.key_masking import masked_jobs
from django_pgbus.operations.reporting.masking import argument_previews
from django_pgbus.operations.reporting.scan import Scan
from django_pgbus.storage.jobs import stats
from django_pgbus.storage.jobs.stats import MAX_JOB_ID, ListedJob
from django_pgbus.storage.queues.stats import Count
from django_pgbus.tasks.results import parsed_id
from django_pgbus.utils.reprs import short_repr

__all__ = ["Count", "Found", "JobFilter", "argument_previews", "count", "find", "matching_ids", "parse_time"]

MAX_LIMIT: Final = 10_000
MAX_SECONDS: Final = 3_600
MAX_COUNTED: Final = 2_000_000
BATCH_SIZE: Final = 1_000
BATCH_SECONDS: Final = 1.0  # the longest that `matching_ids()` keeps a transaction open, apart from its last step


@dataclass(frozen=True, slots=True, kw_only=True)
class Found:
    """
    One page of a search. It can be short or empty although more jobs match: only an empty `cursor` marks the end.

    jobs: highest id first, except that the job whose id is the search text leads the first page. A job's `key` is as
        stored; show the masked name that its `constraints` give for it.
    cursor: pass it to `find()` to continue.
    scanned: how many jobs this call read. If the page is full, some of them may be beyond the cursor.
    covered_to: when the oldest searched job was enqueued; None if the search is complete.
    event: the event whose id is the search text, if any. If the first page is cut short, it ends with the jobs of that
        event that the scan has not reached. A later page lists them again, unless they are passed as `listed`.
    """

    jobs: Sequence[ListedJob]
    cursor: str
    scanned: int
    covered_to: datetime | None
    event: UUID | None = None


def find(
    filter: JobFilter,
    *,
    cursor: str = "",
    limit: int = 50,
    seconds: float = 1.5,
    steps: int | None = None,
    listed: Collection[int] = (),
) -> Found:
    """
    Return up to `limit` matching jobs. Raises ValueError for bad input.

    The search stops after about `seconds`, or after `steps` steps of at most five queries each. It leaves out the ids in
    `listed`, which an earlier page has shown ahead of the scan.
    """
    if isinstance(limit, bool) or not isinstance(limit, int) or not 1 <= limit <= MAX_LIMIT:
        raise ValueError(f"limit must be an integer from 1 to {MAX_LIMIT:,}, got {short_repr(limit)}.")
    _check_limits(seconds, steps)
    start = MAX_JOB_ID if cursor == "" else parsed_id(cursor)
    if start is None:
        raise ValueError(f"cursor must be a positive integer, got {short_repr(cursor)}.")

    scan = Scan(filter, start)
    is_first_page = cursor == ""

    # If the text is a job's id, that job leads the first page, and is left out wherever the scan meets it.
    typed_id = scan.matcher.id if scan.matcher else None
    leading_ids = [typed_id] if is_first_page and typed_id and scan.exact_match() else []
    room = limit - len(leading_ids)

    max_matches = room + 1  # One more match than fits tells whether there is a next page.
    left_out = {*listed} if typed_id is None else {*listed, typed_id}  # The scan may return these as well.
    ids = [id for id in scan.run(max_matches + len(left_out), seconds, steps) if id not in left_out]
    has_more_matches = len(ids) > room
    if is_first_page and len(ids) < room and not scan.complete:
        # The time ran out. If the text is an event's id, an index still finds that event's older jobs.
        ids += [id for id in scan.event_matches(room) if id not in left_out]
    ids = ids[:room]
    jobs = _read_jobs(leading_ids + ids, scan)

    if has_more_matches:  # The scan has gone past the end of the page, so continue from the page's last job.
        next_cursor = str(ids[-1] if ids else start)
        covered_to = jobs[-1].enqueued_at if jobs else scan.covered_to
    elif scan.complete:
        next_cursor = ""
        covered_to = None
    else:
        next_cursor = str(scan.before)
        covered_to = scan.covered_to
    return Found(jobs=jobs, cursor=next_cursor, scanned=scan.scanned, covered_to=covered_to, event=scan.typed_event_id)


def _read_jobs(ids: list[int], scan: Scan) -> list[ListedJob]:
    """Return these jobs in order, with masked keys. Omit those that are gone or have left the scan's states since."""
    if not ids:
        return []
    jobs = {job.id: job for job in stats.jobs(ids, scan.places) if job.state in scan.states}
    return masked_jobs([jobs[id] for id in ids if id in jobs])


def count(filter: JobFilter, *, seconds: float = 1.5, steps: int | None = None) -> Count:
    """Count the matching jobs, with the limits of `find()`. `more` is true if the scan was cut short."""
    _check_limits(seconds, steps)
    scan = Scan(filter)
    ids = scan.run(MAX_COUNTED, seconds, steps)
    return Count(len(ids), more=not scan.complete)


def matching_ids(filter: JobFilter) -> Iterator[list[int]]:
    """
    Yield the ids of all matching jobs, highest first, in batches of at most `BATCH_SIZE`.

    No transaction stays open between batches, so the caller may change or delete the jobs as it goes.
    """
    scan = Scan(filter)
    while not scan.complete:
        if ids := scan.run(BATCH_SIZE, BATCH_SECONDS):
            yield ids


def _check_limits(seconds: object, steps: object) -> None:
    if steps is not None and (isinstance(steps, bool) or not isinstance(steps, int) or steps < 1):
        raise ValueError(f"steps must be a positive integer or None, got {short_repr(steps)}.")
    if not isinstance(seconds, (int, float)) or not 0 <= seconds <= MAX_SECONDS:
        raise ValueError(f"seconds must be a number from 0 to {MAX_SECONDS:,}, got {short_repr(seconds)}.")
