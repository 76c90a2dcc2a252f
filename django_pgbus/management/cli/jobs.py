"""`pgbus jobs`: list and search jobs in every state."""

from __future__ import annotations

import time
from argparse import ArgumentParser
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial
from itertools import chain
from typing import Final

from django_pgbus.jobs import stats
from django_pgbus.jobs.stats import JobRow, ListedJob
from django_pgbus.management.cli import console
from django_pgbus.management.cli import options as shared
from django_pgbus.management.cli.base import Document, Options, Subcommand, UsageError
from django_pgbus.management.cli.console import Terminal
from django_pgbus.reporting import export, job_status, search
from django_pgbus.reporting.formatting import timestamp
from django_pgbus.reporting.health import count_with_noun
from django_pgbus.reporting.job_status import SystemSnapshot
from django_pgbus.reporting.masking import exception_class
from django_pgbus.tasks.lookup import autodiscover

DEFAULT_LIMIT: Final = 20
PAGE_SIZE: Final = 2_000
DELAYED: Final = ("delayed",)


def _declare(parser: ArgumentParser) -> None:
    shared.add_filters(parser, states=tuple(stats.STATES), default="all")
    parser.add_argument("--soonest", action="store_true", help="List only delayed jobs, sorted by due time.")
    parser.add_argument("--workflows", action="store_true", help="Only jobs that have started a workflow step.")
    parser.add_argument("--csv", action="store_true", help="Print all matching jobs as CSV, with their last error.")
    shared.add_limit(parser, "jobs", DEFAULT_LIMIT)
    shared.add_scan_options(parser)


def _run(terminal: Terminal, options: Options) -> None:
    limit, deadline, cursor = shared.limit(options), shared.deadline(options), shared.string(options, "cursor")
    soonest = options["soonest"]
    filter = shared.job_filter(options, allowed=DELAYED, default=DELAYED) if soonest else shared.job_filter(options)
    filter = replace(filter, kind="workflows" if options["workflows"] else "")
    autodiscover(send_signal=False)  # The entries of a consumer whose module is not imported would be masked.
    if options["csv"]:
        if terminal.as_json or soonest or cursor or options["limit"] != DEFAULT_LIMIT:
            raise UsageError("--csv prints all matching jobs. Remove --json, --soonest, --cursor and --limit.")
        for line in chain.from_iterable(map(str.splitlines, export.csv_chunks(filter))):
            terminal.line(line)
        return
    jobs: list[ListedJob] = []
    scanned = 0
    while True:
        try:
            found = search.find(
                filter, cursor=cursor, limit=PAGE_SIZE if soonest else min(limit - len(jobs), PAGE_SIZE)
            )
        except ValueError as error:
            raise UsageError(str(error)) from error
        listed = {job.id for job in jobs}  # The jobs of an event can be on two pages.
        jobs += [job for job in found.jobs if job.id not in listed]
        if soonest:  # The search runs in id order, so any page may hold the job that is due first.
            jobs = sorted(jobs, key=lambda job: (job.due_at, job.id))[:limit]
        cursor, scanned, full = found.cursor, scanned + found.scanned, len(jobs) >= limit and not soonest
        if not cursor or full or time.monotonic() >= deadline:
            break
        terminal.progress(f"Read {count_with_noun(scanned, 'job')}.")
    snapshot = job_status.read_snapshot().with_waits(jobs)
    document = {
        "jobs": list(_described(jobs, snapshot)),
        "scanned": scanned,
        "covered_to": found.covered_to,
        "cursor": cursor or None,
    }
    terminal.result(document, partial(_render, snapshot.pauses.now))
    if terminal.as_json:
        return
    if cursor and full:
        terminal.note(f"More jobs may match. Raise --limit, or continue with --cursor={cursor}")
    elif cursor:
        back_to = f", back to {timestamp(found.covered_to)}" if found.covered_to else ""
        terminal.note(f"Time ran out after {count_with_noun(scanned, 'job')}{back_to}. Continue with --cursor={cursor}")
    elif not jobs:
        shared.explain_no_match(terminal, filter)


def _described(jobs: Sequence[ListedJob], snapshot: SystemSnapshot) -> Iterator[Document]:
    for start in range(0, len(jobs), stats.MAX_PAGE_SIZE):
        page = jobs[start : start + stats.MAX_PAGE_SIZE]
        previews = search.argument_previews(page)
        for job in page:
            exception = job.exception and exception_class(job.exception)
            yield {**summary(job, snapshot), "arguments": previews.get(job.id, ""), "exception": exception}


def summary(job: JobRow, snapshot: SystemSnapshot) -> Document:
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
        terminal.table(
            (">id", "status", "~task", "queue", "when", "error", "~arguments"),
            (
                (
                    *(job[field] for field in ("id", "status", "task", "queue")),
                    console.relative(job["due_at"] or job["since"] or job["enqueued_at"], now),
                    console.error_line(job["exception"]),
                    job["arguments"],
                )
                for job in document["jobs"]
            ),
        )


JOBS: Final = Subcommand(name="jobs", help="List or search jobs, newest first.", declare=_declare, run=_run)
