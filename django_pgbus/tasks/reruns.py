"""
Find the reruns of a task's call. For the jobs of event handlers, see `events/reruns.py`.

A rerun is a new job with which an operator runs a finished job again. A job and all its reruns make the same call, which
is known by the id of the job that made it first. If job 7 is rerun as 9, and 9 as 12, all three make call 7. The action
"Run again" uses this to repeat each call only once.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import datetime
from typing import Any

from django.db import Error

from django_pgbus.storage.formats import document
from django_pgbus.storage.jobs import sql
from django_pgbus.storage.jobs.stats import JobDetails
from django_pgbus.storage.postgres import Statement, own_connection
from django_pgbus.storage.postgres.after_commit import in_autocommit


def call_of(job: JobDetails) -> int:
    """Return the id by which the job's call is known, which is its own unless it is a rerun."""
    rerun = document.rerun_in(job.payload)
    return rerun.first if rerun else job.id


def calls_rerun_since(jobs: Sequence[JobDetails], since: datetime, last_id: int) -> set[int]:
    """
    Return the ids of those calls of `jobs` that have been run again since the time `since`.

    `last_id` is the highest job id at that time, or 0 if it is unknown.
    """
    # To save work, the statement reads only the jobs above an id. A rerun always has a higher id than its call's first job.
    oldest_call = min(map(call_of, jobs))
    reruns = _find_reruns(sql.RERUNS_AFTER, jobs, last_id=max(last_id, oldest_call))
    return {rerun.first for rerun in reruns if rerun.at >= since.timestamp()}


def calls_made_by(ids: Sequence[int], jobs: Sequence[JobDetails]) -> set[int]:
    """
    Return the ids of those calls of `jobs` that an earlier finished job, whose id is in `ids`, has made too.

    Say `jobs` has job 12, which makes call 7. The result has 7 if `ids` has job 7 itself, or its rerun 9.
    """
    # No earlier job can have made the call of a job that is not a rerun.
    rerun_jobs = [job for job in jobs if call_of(job) != job.id]
    if not rerun_jobs or not ids:
        return set()
    calls_made_first = {call_of(job) for job in rerun_jobs}.intersection(ids)
    calls_repeated = {rerun.first for rerun in _find_reruns(sql.RERUNS_AMONG, rerun_jobs, ids=list(ids))}
    return calls_made_first | calls_repeated


@contextmanager
def one_request_at_a_time(seen: datetime) -> Iterator[None]:
    """
    Hold a lock during the block, so that the requests from one confirmation page of "Run again" run one after another.

    `seen` is the time at which that page was shown, and identifies it.

    An operator may reload a page while its request is still enqueueing. The second request must wait to see those reruns,
    or it would enqueue them too.
    """
    # With ATOMIC_REQUESTS, the reruns appear only when the request commits, so its own transaction must hold the lock.
    if not in_autocommit():
        sql.LOCK_CONFIRMED_RERUN.execute(seen=seen.isoformat())
        yield
        return

    # Each rerun commits by itself, so a transaction on a second connection holds the lock.
    connection = own_connection.spare_connection("rerun")
    try:
        connection.set_autocommit(False)
        with connection.cursor() as cursor:
            cursor.execute(sql.LOCK_CONFIRMED_RERUN.sent, {"seen": seen.isoformat()})
        yield
        with suppress(Error):  # If the connection was lost, so was the lock.
            connection.rollback()  # A pooler can then reuse the session.
    finally:
        own_connection.close(connection)


def _find_reruns(statement: Statement, jobs: Sequence[JobDetails], **params: Any) -> list[document.StoredRerun]:
    """Run a statement that finds the reruns of the jobs' calls, and return what each one's payload says about it."""
    rows = statement.rows(
        tasks=list({job.task for job in jobs}),
        first_ids=[str(call_of(job)) for job in jobs],
        pattern=document.FIRST_JOB_PATTERN,
        **params,
    )
    return [rerun for row in rows if (rerun := document.rerun_in(row.payload))]
