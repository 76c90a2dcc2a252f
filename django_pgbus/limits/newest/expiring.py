"""
Keep the wait for an older job of the same key from using up a job's `expires`.

A job that is parked behind an older one stores that as `waits_behind`, and has no deadline meanwhile. So no sweep can expire
it, however the older job ends. Its next claim stores when the wait was over, as `expires_from`.

A job may also wait unseen, for the thread or the slot that the older job uses. Its claim finds that run among the jobs that
have ended last.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from django_pgbus.limits.newest import sql
from django_pgbus.limits.newest.reading import WAITS_FOR, Job, Key, Page
from django_pgbus.storage.formats import document
from django_pgbus.storage.jobs import constraints
from django_pgbus.storage.postgres.values import texts
from django_pgbus.storage.queues.message import Delivery

MAX_ENDED_JOBS: Final = 1000  # how far a claim looks into the archive, both before and after its own time


class Run(NamedTuple):
    """The last run of a job that has ended. Times are in seconds since 1970."""

    ended_at: float
    id: int
    began_at: float  # 0 if the job may have begun earlier than this run


def ended_runs(jobs: Mapping[Job, Key], pages: Mapping[Key, Page]) -> dict[Key, list[Run]]:
    """Return the runs that these claimed jobs may have waited for, by key and in the order of their ends."""
    keys = set(jobs.values())
    runs = defaultdict(list, {key: [Run(at, id, 0.0) for id, at in pages[key].died_at.items()] for key in keys})
    rows = sql.ENDED_RUNS.rows(
        tasks=texts([key.task for key in keys]),
        keys=texts([json.dumps(key.key) for key in keys]),
        since=min(job.options.counts_from(job.row.enqueued_at) for job in jobs),
        claimed_at=min(job.claimed_at for job in jobs),
        limit=MAX_ENDED_JOBS,
    )
    for row in rows:
        if key := Key.of(row.task, constraints.parse_or_empty(row.constraints)):
            runs[key].append(Run(row.ended_at, row.id, row.began_at))
    return {key: sorted(runs[key]) for key in keys}


def payload_at_claim(job: Job, ahead: Job | None, runs: Sequence[Run]) -> str:
    """Return the payload of a claimed job with `expires`, given the job that it must wait for and its key's ended runs."""
    expires = job.options.expires or 0.0
    counts_from = _counts_from(job, runs)
    for run in runs:
        if run.id < job.id and run.began_at < counts_from + expires:
            counts_from = max(counts_from, run.ended_at)

    waits_behind = ahead.id if ahead and _began_before(ahead, counts_from + expires) else None
    is_postponed = counts_from > job.options.counts_from(job.row.enqueued_at)
    expires_from = counts_from if is_postponed else job.options.expires_from
    if (expires_from, waits_behind) == (job.options.expires_from, job.options.waits_behind):
        return str(job.row.payload)
    return document.with_job_options(job.row.payload, expires_from=expires_from, waits_behind=waits_behind)


def payload_far_behind(delivery: Delivery, oldest: Job) -> str | None:
    """Return the new payload of a claimed job that waits behind a whole page of older ones, or None to keep it."""
    deadline = document.options_in(delivery.payload).deadline(delivery.enqueued_at)
    if deadline is None or not _began_before(oldest, deadline):
        return None
    return document.with_job_options(delivery.payload, waits_behind=oldest.id)


def inherited_options(successor: Job, replaced: Sequence[Job], claimed: Job | None) -> dict[str, float | None]:
    """Return the options that change for a successor, which may take over the claim of one of the jobs that it replaces."""
    if successor.options.expires is None:
        return {}
    ends_of_waits = [job.options.expires_from for job in (successor, *replaced) if job.options.expires_from]
    # The successor takes the job's place, so the job's wait in a queue or for a limit counts, but its backoff does not.
    if claimed and (claimed.options.waits_behind or _has_run(claimed)):
        ends_of_waits.append(claimed.row.ready_at)

    options: dict[str, float | None] = {"expires_from": max(ends_of_waits)} if ends_of_waits else {}
    if claimed and successor.options.waits_behind:
        options["waits_behind"] = None
    return options


def _counts_from(claimed: Job, runs: Sequence[Run]) -> float:
    """Return from when a claimed job's `expires` counts."""
    stored = claimed.options.counts_from(claimed.row.enqueued_at)
    if not claimed.options.waits_behind:
        return stored
    # The job's return to its queue can be much later than the older job's end, if that queue was paused.
    older_job_ended_at = (run.ended_at for run in runs if run.id == claimed.options.waits_behind)
    return max(stored, next(older_job_ended_at, float(claimed.row.ready_at)))


def _began_before(older: Job, deadline: float) -> bool:
    """Return whether the older job may be the reason why a newer one misses its deadline."""
    began_at = older.claimed_at if older.row.is_leased else older.row.now
    return _has_run(older) or bool(began_at < deadline)


def _has_run(job: Job) -> bool:
    """Return whether the job is known to have had a run before its present claim or wait."""
    if job.attempts or job.row.has_steps or job.row.is_suspect or job.row.waits_for == "snoozed":
        return True
    # A snooze leaves no trace but the delivery number, which parking for a limit raises too.
    has_limit = any(rule.waits_for not in ("key", WAITS_FOR) for rule in job.rules.rules)
    return bool(job.row.is_leased and job.row.delivery > 1 and not has_limit)


def store(payloads: Mapping[int, str]) -> None:
    """Store the new payloads of claimed jobs, by id. A job that another transaction has locked is skipped."""
    if payloads:
        sql.SET_PAYLOADS.execute(ids=list(payloads), payloads=texts(list(payloads.values())))
