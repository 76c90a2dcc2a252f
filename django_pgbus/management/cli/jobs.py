"""
`pgbus jobs`: list and search jobs in every state.

A search reads pages of jobs until it has enough matches or time runs out. A cursor marks where it stopped, so that the
next call can continue.
"""

from __future__ import annotations

import time
from argparse import ArgumentParser
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from typing import Final

from django_pgbus.management.cli.base import Document, Options, Subcommand, UsageError
from django_pgbus.management.cli.console import Terminal
from django_pgbus.management.cli.layout import align_right, error_line, may_shorten, relative
from django_pgbus.management.cli.locks import note_halts
from django_pgbus.management.cli.options import (
    add_filters,
    add_limit,
    add_scan_options,
    explain_no_match,
    note_time_range,
    read_deadline,
    read_filter,
    read_limit,
    read_text,
)
from django_pgbus.operations.reporting import export, job_status, search
from django_pgbus.operations.reporting.formatting import timestamp
from django_pgbus.operations.reporting.health import count_with_noun
from django_pgbus.operations.reporting.job_status import SystemSnapshot
from django_pgbus.operations.reporting.masking import exception_class
from django_pgbus.operations.reporting.search import JobFilter
from django_pgbus.storage.jobs import stats
from django_pgbus.storage.jobs.stats import JobRow, ListedJob
from django_pgbus.storage.postgres.values import in_pages
from django_pgbus.tasks.lookup import autodiscover

DEFAULT_LIMIT: Final = 20
PAGE_SIZE: Final = 2_000
DELAYED: Final = ("delayed",)


@dataclass(frozen=True, slots=True, kw_only=True)
class _Scan:
    """The result of reading jobs page by page, newest first."""

    matching_jobs: list[ListedJob]
    scanned_count: int
    oldest_enqueued_at: datetime | None
    cursor: str  # "" if no job is left
    has_reached_limit: bool


def _add_arguments(parser: ArgumentParser) -> None:
    add_filters(parser, states=tuple(stats.STATES), default_in_help="all")
    parser.add_argument("--soonest", action="store_true", help="List only delayed jobs, sorted by due time.")
    parser.add_argument("--workflows", action="store_true", help="Only jobs that have started a workflow step.")
    parser.add_argument("--csv", action="store_true", help="Print all matching jobs as CSV, with their last error.")
    add_limit(parser, "jobs", DEFAULT_LIMIT)
    add_scan_options(parser)


def _run(terminal: Terminal, options: Options) -> None:
    limit = read_limit(options)
    deadline = read_deadline(options)
    cursor = read_text(options, "cursor")
    soonest = options["soonest"]
    filter = read_filter(options, allowed_states=DELAYED, default_states=DELAYED) if soonest else read_filter(options)
    filter = replace(filter, kind="workflows" if options["workflows"] else "")
    note_time_range(terminal, filter)
    autodiscover(send_signal=False)  # A stream entry's arguments are masked unless its handler's module is imported.

    if options["csv"]:
        if terminal.as_json or soonest or cursor or options["limit"] != DEFAULT_LIMIT:
            raise UsageError("--csv prints all matching jobs. Remove --json, --soonest, --cursor and --limit.")
        for chunk in export.csv_chunks(filter):
            for line in chunk.splitlines():
                terminal.line(line)
        return

    scan = _scan(terminal, filter, cursor=cursor, limit=limit, deadline=deadline, soonest=soonest)
    snapshot = job_status.read_snapshot().with_details_of(scan.matching_jobs)
    document = {
        "jobs": list(_job_documents(scan.matching_jobs, snapshot)),
        "scanned": scan.scanned_count,
        "covered_to": scan.oldest_enqueued_at,
        "cursor": scan.cursor or None,
    }
    terminal.result(document, partial(_render, snapshot.pauses.now))
    if not terminal.as_json:
        note_halts(terminal, snapshot.halting_jobs(scan.matching_jobs))
        _explain_end_of_scan(terminal, scan, filter)


def _scan(terminal: Terminal, filter: JobFilter, *, cursor: str, limit: int, deadline: float, soonest: bool) -> _Scan:
    """
    Read pages until `limit` jobs match, no job is left, or the monotonic `deadline` has passed.

    With `soonest`, keep the jobs that are due first. Any page may hold those, so the limit does not end the scan.
    """
    jobs: list[ListedJob] = []
    scanned = 0
    while True:
        page_size = PAGE_SIZE if soonest else min(limit - len(jobs), PAGE_SIZE)
        try:
            page = search.find(filter, cursor=cursor, limit=page_size)
        except ValueError as error:  # The user's cursor may be invalid.
            raise UsageError(str(error)) from error
        cursor = page.cursor
        scanned += page.scanned

        listed_ids = {job.id for job in jobs}  # The jobs of an event can be on two pages.
        jobs += [job for job in page.jobs if job.id not in listed_ids]
        if soonest:
            jobs = sorted(jobs, key=lambda job: (job.due_at, job.id))[:limit]

        has_reached_limit = len(jobs) >= limit and not soonest
        if not cursor or has_reached_limit or time.monotonic() >= deadline:
            return _Scan(
                matching_jobs=jobs,
                scanned_count=scanned,
                oldest_enqueued_at=page.covered_to,
                cursor=cursor,
                has_reached_limit=has_reached_limit,
            )
        terminal.progress(f"Read {count_with_noun(scanned, 'job')}.")


def _explain_end_of_scan(terminal: Terminal, scan: _Scan, filter: JobFilter) -> None:
    """Say why the list may be incomplete or is empty. A scan has a cursor only if unread jobs remain."""
    if scan.cursor and scan.has_reached_limit:
        terminal.note(f"More jobs may match. Raise --limit, or continue with --cursor={scan.cursor}")
    elif scan.cursor:
        jobs_read = count_with_noun(scan.scanned_count, "job")
        back_to = f", back to {timestamp(scan.oldest_enqueued_at)}" if scan.oldest_enqueued_at else ""
        terminal.note(f"Time ran out after {jobs_read}{back_to}. Continue with --cursor={scan.cursor}")
    elif not scan.matching_jobs:
        explain_no_match(terminal, filter)


def _job_documents(jobs: Sequence[ListedJob], snapshot: SystemSnapshot) -> Iterator[Document]:
    """Yield each job's document. The arguments are read for one page of jobs at a time."""
    for page in in_pages(jobs, stats.MAX_PAGE_SIZE):
        previews = search.argument_previews(page)
        for job in page:
            exception = job.exception and exception_class(job.exception)
            yield {**common_fields(job, snapshot), "arguments": previews.get(job.id, ""), "exception": exception}


def common_fields(job: JobRow, snapshot: SystemSnapshot) -> Document:
    """Return the fields that `jobs` and `show` have in common."""
    status = job_status.describe_job(job, snapshot)
    return {
        "id": job.id,
        "task": job.task,
        "queue": job.queue,
        "state": job.state,
        "status": str(status.state),
        "reason": str(status.reason),
        "priority": job.priority,
        "attempts": job.attempts,
        "enqueued_at": job.enqueued_at,
        "since": job.since,
        "due_at": snapshot.due_at(job),
        "worker": snapshot.worker_of(job) or None,
        "batch": job.batch_id,
        "topic": job.topic,
        "event_id": job.event_id,
    }


def _render(now: datetime, terminal: Terminal, document: Document) -> None:
    if document["jobs"]:
        terminal.table([_table_row(job, now) for job in document["jobs"]])


def _table_row(job: Document, now: datetime) -> dict[str, object]:
    when = job["due_at"] or job["since"] or job["enqueued_at"]
    return {
        align_right("id"): job["id"],
        "status": job["status"],
        may_shorten("task"): job["task"],
        "queue": job["queue"],
        "when": relative(when, now),
        "error": error_line(job["exception"]),
        may_shorten("arguments"): job["arguments"],
    }


JOBS: Final = Subcommand(name="jobs", help="List or search jobs, newest first.", add_arguments=_add_arguments, run=_run)
