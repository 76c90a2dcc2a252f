"""List, count and enumerate the jobs that match a `JobFilter`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final
from uuid import UUID

from django_pgbus.jobs import stats
from django_pgbus.jobs.stats import MAX_JOB_ID, ListedJob
from django_pgbus.queues.stats import Count
from django_pgbus.reporting.filters import JobFilter
from django_pgbus.reporting.inputs import parse_time
from django_pgbus.reporting.keys import masked_jobs
from django_pgbus.reporting.masking import argument_previews
from django_pgbus.reporting.scan import Scan

__all__ = ["Count", "Found", "JobFilter", "argument_previews", "count", "find", "matching_ids", "parse_time"]
from django_pgbus.reprs import short_repr
from django_pgbus.tasks.results import parsed_id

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
    covered_to: when the oldest covered job was enqueued; None if the search is complete.
    event: the event whose id is the search text, if any. If the first page is cut short, it ends with the jobs of that
        event that the scan has not reached. A later page lists them again.
    """

    jobs: Sequence[ListedJob]
    cursor: str
    scanned: int
    covered_to: datetime | None
    event: UUID | None = None


def find(
    filter: JobFilter, *, cursor: str = "", limit: int = 50, seconds: float = 1.5, steps: int | None = None
) -> Found:
    """
    Return up to `limit` matching jobs. Raises ValueError for bad input.

    The search stops after about `seconds`, or after `steps` steps of at most five queries each.
    """
    if isinstance(limit, bool) or not isinstance(limit, int) or not 1 <= limit <= MAX_LIMIT:
        raise ValueError(f"limit must be an integer from 1 to {MAX_LIMIT:,}, got {short_repr(limit)}.")
    _check_limits(seconds, steps)
    start = MAX_JOB_ID if cursor == "" else parsed_id(cursor)
    if start is None:
        raise ValueError(f"cursor must be a positive integer, got {short_repr(cursor)}.")
    scan = Scan(filter, start)
    spelled = scan.matcher.id if scan.matcher else None
    first = [spelled] if cursor == "" and spelled and scan.exact_match() else []
    # One more match than fits tells whether there is a next page. The scan may also meet the job with the exact id.
    room = limit - len(first)
    ids = [id for id in scan.run(room + 1 + (spelled is not None), seconds, steps) if id != spelled]
    full = len(ids) > room
    if cursor == "" and len(ids) < room and not scan.complete:
        ids += [id for id in scan.event_matches(room) if id != spelled]
    ids = ids[:room]
    listed = {job.id: job for job in stats.jobs(first + ids, scan.places)} if first or ids else {}
    jobs = masked_jobs([listed[id] for id in first + ids if id in listed and listed[id].state in scan.states])
    if full:
        covered_to = jobs[-1].enqueued_at if jobs else scan.covered_to
        return Found(
            jobs=jobs,
            cursor=str(ids[-1] if ids else start),
            scanned=scan.scanned,
            covered_to=covered_to,
            event=scan.event,
        )
    if scan.complete:
        return Found(jobs=jobs, cursor="", scanned=scan.scanned, covered_to=None, event=scan.event)
    return Found(jobs=jobs, cursor=str(scan.before), scanned=scan.scanned, covered_to=scan.covered_to, event=scan.event)


def count(filter: JobFilter, *, seconds: float = 1.5, steps: int | None = None) -> Count:
    """Count the matching jobs, with the limits of `find()`. `more` is true if the scan was cut short."""
    _check_limits(seconds, steps)
    scan = Scan(filter)
    return Count(len(scan.run(MAX_COUNTED, seconds, steps)), not scan.complete)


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
