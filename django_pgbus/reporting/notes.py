"""Describe long jobs and waits that may be intended. They may surprise an operator, but do not affect the health."""

from __future__ import annotations

import shlex
from datetime import timedelta
from typing import Any, Final

from django_pgbus.insights.stats import or_empty, usual_seconds
from django_pgbus.jobs import constraints
from django_pgbus.limits import concurrency_stats
from django_pgbus.limits.concurrency_stats import MAX_HOLDERS, RetryingKey
from django_pgbus.queues import stats as queue_stats
from django_pgbus.reporting import notes_sql
from django_pgbus.reporting.formatting import age, in_two_units, printable, timestamp
from django_pgbus.reporting.masking import exception_class
from django_pgbus.uniqueness.policy import BoundKey

MAX_NOTED_KEYS: Final = 3
MAX_NOTED_JOBS: Final = 10
# A job is noted once it has run for this long, and for this many average runs of its task.
LONG_AFTER: Final = timedelta(minutes=15)
LONG_FACTOR: Final = 10


def long_job_notes() -> list[str]:
    """Return a note for each of the first jobs that run unusually long. Unique jobs come first, as they stop others."""
    jobs = notes_sql.LONG_JOBS.rows(ids=queue_stats.running_ids(), age=LONG_AFTER)
    usual = or_empty(lambda: usual_seconds({job.task for job in jobs})) if jobs else {}
    unusual = [job for job in jobs if job.seconds >= LONG_FACTOR * usual.get(job.task, 0.0)]
    unusual.sort(key=lambda job: not job.holds_key)
    notes = [_long_job_note(job, usual.get(job.task)) for job in unusual[:MAX_NOTED_JOBS]]
    if len(unusual) > MAX_NOTED_JOBS:
        notes.append(f"In total, {len(unusual):,} jobs have been running unusually long.")
    return notes


def _long_job_note(job: Any, usual: float | None) -> str:
    sentences = [f"Job {job.id} of {printable(job.task)} has been running for {in_two_units(int(job.seconds))}."]
    if usual is not None:
        sentences.append(f"The task usually takes {' '.join(age(usual).split())}.")
    if job.holds_key and (key := constraints.readable(job.constraints).get(BoundKey)):
        sentences.append(_fate_of_duplicates(key))
    return " ".join([*sentences, f"Run `pgbus show {job.id}` to see where it is."])


def _fate_of_duplicates(key: BoundKey) -> str:
    if key.on_conflict != "reject":
        return "It is unique, so its duplicates are being dropped."
    if key.is_held_from_enqueue:
        return "It is unique, so its duplicates are being rejected with JobNotUnique."
    return "It is unique, so its duplicates wait for it."


def retry_notes() -> list[str]:
    """Return a note for each of the first keys whose parked jobs wait only for the retries of other jobs."""
    found = concurrency_stats.held_by_retries(MAX_NOTED_KEYS + 1)
    noted = {key.key: key for key in found[:MAX_NOTED_KEYS]}
    holders = notes_sql.HOLDERS_ERRORS.rows(keys=list(noted), limit=MAX_HOLDERS) if noted else ()
    notes = [_retry_note(noted[holder.key], holder) for holder in holders]
    if len(found) > MAX_NOTED_KEYS:
        notes.append("The parked jobs of further keys also wait only for retries.")
    return notes


def _retry_note(key: RetryingKey, holder: Any) -> str:
    """Never advise freeing the slots: a bad job looks like an outage, in which the backlog would use up its attempts."""
    error = exception_class(holder.exception).rpartition(".")[2]
    sentences = [
        f"Jobs are parked for the concurrency key {key.label!r}, whose slots are all held by jobs that wait for a retry.",
        f"Job {holder.id} failed with {error}." if error else "",
        f"The next retry is due at {timestamp(key.next_retry)}.",
        "The key is ordered, so no later job may run first." if key.ordered else "",
        f"If a service is down, run `pgbus pause --key {shlex.quote(key.reference)}` until it is back, so that the jobs "
        "keep their attempts. A circuit breaker on the task does that automatically.",
    ]
    return " ".join(filter(None, sentences))
