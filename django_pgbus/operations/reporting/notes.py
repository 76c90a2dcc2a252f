"""Describe long jobs and waits that may be intended. They may surprise an operator, but do not affect the health."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta
from statistics import mode
from typing import Any, Final

from django_pgbus.insights.stats import empty_if_unreadable, usual_seconds
from django_pgbus.limits import concurrency_stats
from django_pgbus.limits.concurrency_stats import MAX_HOLDERS, KeyStats, RetryingKey
from django_pgbus.limits.newest import stats as newest_stats
from django_pgbus.operations.reporting import notes_sql, shares
from django_pgbus.operations.reporting.formatting import age, in_two_units, printable, timestamp
from django_pgbus.operations.reporting.health.wording import CODE_ERRORS
from django_pgbus.operations.reporting.keys import masked_concurrency_keys
from django_pgbus.operations.reporting.masking import exception_class
from django_pgbus.storage.jobs import constraints
from django_pgbus.storage.queues import stats as queue_stats
from django_pgbus.storage.queues.stats import Count
from django_pgbus.uniqueness.policy import BoundKey

MAX_NOTED_KEYS: Final = 3
MAX_EXAMINED_KEYS: Final = 1_000
MAX_NOTED_JOBS: Final = 10
LONG_AFTER: Final = timedelta(minutes=15)
LONG_AFTER_AVERAGE_RUNS: Final = 10


@dataclass(frozen=True, slots=True)
class LongJob:
    """A job that has been running for unusually long."""

    id: int
    task: str
    topic: str | None
    seconds: float
    average_seconds_of_task: float | None
    unique_key: BoundKey | None


def long_jobs() -> list[LongJob]:
    """
    Return the jobs that have run for `LONG_AFTER`, and for many times their task's average, longest first.

    Jobs that hold a uniqueness key come before the rest, because they keep their duplicates from running.
    """
    rows = notes_sql.LONG_JOBS.rows(age=LONG_AFTER, **queue_stats.running_params())
    if not rows:
        return []

    # A task without statistics has no average, so each of its jobs counts as unusual after `LONG_AFTER`.
    average_seconds = empty_if_unreadable(lambda: usual_seconds({row.task for row in rows}))
    unusual_rows = [row for row in rows if row.seconds >= LONG_AFTER_AVERAGE_RUNS * average_seconds.get(row.task, 0.0)]
    unusual_rows.sort(key=lambda row: not row.holds_key)
    return [
        LongJob(
            id=row.id,
            task=row.task,
            topic=row.topic,
            seconds=row.seconds,
            average_seconds_of_task=average_seconds.get(row.task),
            unique_key=_held_unique_key(row),
        )
        for row in unusual_rows
    ]


def _held_unique_key(row: Any) -> BoundKey | None:
    # The job's constraints still name its key after an operator has taken the key away.
    return constraints.parse_or_empty(row.constraints).get(BoundKey) if row.holds_key else None


def long_job_notes() -> list[str]:
    """Return a note for each of the first jobs that run unusually long."""
    jobs = long_jobs()
    notes = [_long_job_note(job) for job in jobs[:MAX_NOTED_JOBS]]
    if len(jobs) > MAX_NOTED_JOBS:
        notes.append(f"In total, {len(jobs):,} jobs have been running unusually long.")
    return notes


def _long_job_note(job: LongJob) -> str:
    sentences = [f"Job {job.id} of {printable(job.task)} has been running for {in_two_units(int(job.seconds))}."]
    if job.average_seconds_of_task is not None:
        # `age()` has non-breaking spaces, and a note needs plain ones.
        usual_time = " ".join(age(job.average_seconds_of_task).split())
        sentences.append(f"The task usually takes {usual_time}.")
    if job.unique_key:
        sentences.append(_fate_of_duplicates(job.unique_key))
    sentences.append(f"Run `pgbus show {job.id}` to see where it is.")
    return " ".join(sentences)


def _fate_of_duplicates(key: BoundKey) -> str:
    if key.on_conflict != "reject":
        return "It is unique, so its duplicates are being dropped."
    if key.is_held_from_enqueue:
        return "It is unique, so its duplicates are being rejected with JobNotUnique."
    # The key is held only while a job runs, so a duplicate is enqueued and then parked.
    return "It is unique, so its duplicates wait for it."


def workflow_wait_notes() -> list[str]:
    """Return a note for each of the first jobs that wait for an older workflow of their key, which is not running."""
    waits = empty_if_unreadable(lambda: {"waits": newest_stats.waits_for_workflows(MAX_EXAMINED_KEYS)}).get("waits", [])
    notes = [
        f"Job {wait.job} of {printable(wait.task)} waits for job {wait.workflow}, an older workflow with the same key "
        f"that is sleeping or waiting. Run `pgbus show {wait.workflow}` to see for what."
        for wait in waits[:MAX_NOTED_KEYS]
    ]
    if len(waits) > MAX_NOTED_KEYS:
        notes.append(f"In total, at least {len(waits):,} keys have a job that waits for an older workflow.")
    return notes


@dataclass(frozen=True, slots=True)
class KeyHeldByRetries:
    """A key whose slots are all held by jobs that wait for a retry. `job` has their commonest `error`."""

    key: RetryingKey
    job: int
    error: str
    queues: frozenset[str]  # those of the holders, unless they are paused
    has_tasks: bool  # False if only event handlers have failed with `error`


def concurrency_notes() -> list[str]:
    """Return notes on the concurrency keys whose parked jobs wait for retries, or take turns by share."""
    keys = concurrency_stats.notable_keys(MAX_EXAMINED_KEYS)
    return _retry_notes(keys.held_by_retries) + _share_notes(keys.with_shares)


def _share_notes(keys: Sequence[str]) -> list[str]:
    if not keys:
        return []
    notes = [_note_on_shares(key) for key in masked_concurrency_keys(keys[:MAX_NOTED_KEYS])]
    if len(keys) > MAX_NOTED_KEYS:
        notes.append(f"In total, at least {len(keys):,} keys with shares have parked jobs. `pgbus locks` lists them.")
    return notes


def _note_on_shares(key: KeyStats) -> str:
    cap = f", at most {key.each:,} each" if key.each else ""
    note = f"Jobs are parked for the concurrency key {key.label!r}, whose shares take turns{cap}."
    if holders := shares.list_shares(key):
        note += f" They hold {key.slots} of {key.limit} slots: {holders}."
    return note


def _retry_notes(keys: Sequence[RetryingKey]) -> list[str]:
    """Return advice for the keys whose parked jobs wait only for retries. Many keys with a like cause share one note."""
    held_keys = _keys_held_by_retries(keys)
    by_broken_code = [held for held in held_keys if held.error in CODE_ERRORS]
    by_other_errors = [held for held in held_keys if held.error not in CODE_ERRORS]

    notes = []
    for similar_keys in (by_broken_code, by_other_errors):
        if len(similar_keys) > MAX_NOTED_KEYS:
            notes.append(_note_on_many_keys(similar_keys))
        else:
            notes += [_note_on_key(held) for held in similar_keys]
    return notes


def _keys_held_by_retries(retrying_keys: Sequence[RetryingKey]) -> list[KeyHeldByRetries]:
    keys = {key.key: key for key in retrying_keys}
    if not keys:
        return []

    paused_queues = {queue.name for queue in queue_stats.queues() if queue.paused}
    rows = notes_sql.HOLDERS_ERRORS.rows(keys=list(keys), limit=MAX_HOLDERS)
    return [
        KeyHeldByRetries(
            keys[row.key], row.id, exception_class(row.exception).rpartition(".")[2], queues, row.has_tasks
        )
        for row in rows
        if (queues := frozenset(row.queues).difference(paused_queues))
    ]


def _note_on_key(held: KeyHeldByRetries) -> str:
    key = held.key
    sentences = [
        f"Jobs are parked for the concurrency key {key.label!r}, whose slots are all held by jobs that wait for a retry."
    ]
    if held.error:
        sentences.append(f"Job {held.job} failed with {held.error}.")
    sentences.append(f"The next retry is due at {timestamp(key.next_retry)}.")
    if key.ordered:
        sentences.append("The key is ordered, so no later job may run first.")
    sentences += _advice(held.error, f"`pgbus pause --key {shlex.quote(key.reference)}`", [held])
    return " ".join(sentences)


def _note_on_many_keys(held_keys: Sequence[KeyHeldByRetries]) -> str:
    count = Count(len(held_keys), more=len(held_keys) == MAX_EXAMINED_KEYS)
    sentences = [
        f"Jobs are parked for {count} concurrency keys, whose slots are all held by jobs that wait for a retry."
    ]
    error = mode(held.error for held in held_keys)
    if error:
        job = next(held.job for held in held_keys if held.error == error)
        sentences.append(f"The commonest error is {error}, as in job {job}.")

    queues = sorted({queue for held in held_keys for queue in held.queues})
    commands = " and ".join(f"`pgbus pause {shlex.quote(queue)}`" for queue in queues)
    sentences += _advice(error, commands, held_keys)
    sentences.append("Pausing a queue also holds up its other jobs.")
    return " ".join(sentences)


def _advice(error: str, pause: str, held_keys: Sequence[KeyHeldByRetries]) -> list[str]:
    if error in CODE_ERRORS:
        return [
            "The fault is in the code or its installation.",
            f"Run {pause} until a fix is deployed, so that the jobs keep their attempts.",
        ]

    sentences = [f"If a service is down, run {pause} until it is back, so that the jobs keep their attempts."]
    if any(held.has_tasks for held in held_keys):  # An event handler cannot have a circuit breaker.
        sentences.append("A circuit breaker on the task does that automatically.")
    can_release = not all(held.key.ordered for held in held_keys)
    # In an outage, the parked jobs would take the freed slots, fail too, and use up their attempts.
    suggests_outage = "Connect" in error or "Timeout" in error
    if can_release and not suggests_outage:
        sentences.append(
            'If only a few jobs fail, declare the limit with on_retry="release", so that the healthy ones run meanwhile.'
        )
        sentences.append("If they belong to one customer, declare share_by instead, so that customers take turns.")
    return sentences
