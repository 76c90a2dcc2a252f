"""List the open circuit breakers, with the failures that opened them."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, Final

from django_pgbus.limits.breakers import sql as breakers_sql
from django_pgbus.limits.breakers.policy import EXCUSED_WAITS, BoundBreaker
from django_pgbus.limits.concurrency_stats import waiters
from django_pgbus.operations.reporting.filters import JobFilter
from django_pgbus.operations.reporting.key_masking import key_names_of_jobs
from django_pgbus.operations.reporting.masking import Codes, Contents, exception_class, stored_attempts
from django_pgbus.operations.reporting.task_names import stored_names
from django_pgbus.operations.reporting.tracebacks import message_in
from django_pgbus.storage.jobs.sql import FIND
from django_pgbus.storage.queues.stats import Count
from django_pgbus.tasks.secret_keys import ListedKey

MAX_READ: Final = 1000
MAX_LISTED: Final = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class OpenBreaker(ListedKey):
    """A circuit breaker that has been open for `seconds`."""

    opened_at: datetime
    seconds: float

    # The failure that opened it. These are None or empty if the row has no `cause`.
    job: int | None
    task: str
    queue: str
    exception: str

    excused_for: float | None  # Once its waits add up to so many seconds, a failing job uses attempts again.
    parked: Count = field(default_factory=lambda: Count(0))
    # That job's masked error message. Only `shown_beside_errors()` reads it, and TryLater stores none.
    message: str = field(default="", repr=False)


@dataclass(frozen=True, slots=True)
class OpenBreakers:
    """The `MAX_LISTED` breakers that have been open longest, and the number of all."""

    listed: Sequence[OpenBreaker]
    total: Count


def outages() -> OpenBreakers:
    """Return the open breakers that are a problem, with masked keys. If there is none, this is one query."""
    return _summarize(breakers_sql.OUTAGES.rows(limit=MAX_READ))


def open_breakers(filter: JobFilter | None = None) -> OpenBreakers:
    """Return the open breakers whose failures match the filter, with masked keys. If none is open, this is one query."""
    return _summarize(breakers_sql.OPEN.rows(keys=None, limit=MAX_READ), filter)


def _summarize(rows: Sequence[Any], filter: JobFilter | None = None) -> OpenBreakers:
    task_names = stored_names(filter.task) if filter else []  # A renamed handler has several.
    breakers = [_open_breaker(row) for row in rows]
    if filter is not None:
        breakers = [breaker for breaker in breakers if _matches(breaker, filter, task_names)]

    oldest_breakers = sorted(breakers, key=lambda breaker: breaker.opened_at)[:MAX_LISTED]
    total = Count(len(breakers), more=len(rows) == MAX_READ)
    return OpenBreakers(_with_parked_jobs_and_masked_names(oldest_breakers), total)


def _open_breaker(row: Any) -> OpenBreaker:
    cause = json.loads(row.cause or "{}")
    # `at_most` is the breaker's longest wait. A job's failures use no attempt until its waits add up to a multiple of that.
    excused_for = None if row.at_most is None else EXCUSED_WAITS * row.at_most
    return OpenBreaker(
        key=row.key,
        name=row.name,
        opened_at=row.opened_at,
        seconds=row.seconds,
        job=cause.get("job"),
        task=cause.get("task", ""),
        queue=cause.get("queue", ""),
        exception=exception_class(cause.get("exception")),
        excused_for=excused_for,
    )


def _with_parked_jobs_and_masked_names(breakers: Sequence[OpenBreaker]) -> list[OpenBreaker]:
    if not breakers:
        return []

    # A key's name may contain a secret, which only the arguments of its jobs reveal. So collect the job that opened each
    # breaker, and one that is parked behind it.
    job_ids = [breaker.job for breaker in breakers if breaker.job]
    parked_by_key = {}
    waiting = waiters([(BoundBreaker.waits_for, breaker.key) for breaker in breakers])
    for (_waits_for, key), (count, parked_job_id) in waiting.items():
        parked_by_key[key] = count
        job_ids.append(parked_job_id)

    masked_names = key_names_of_jobs(job_ids)
    return [
        replace(
            breaker, name=masked_names.get(breaker.key, breaker.name), parked=parked_by_key.get(breaker.key, Count(0))
        )
        for breaker in breakers
    ]


def shown_beside_errors(filter: JobFilter) -> OpenBreakers:
    """
    Return the open breakers to show beside the error groups of a filter, with their messages.

    Error groups contain only dead and delayed jobs. The jobs behind a breaker also wait for a retry, but they are parked,
    so the groups alone would not show that they fail.
    """
    excludes_retrying_jobs = bool(filter.states) and "delayed" not in filter.states
    # A breaker belongs to no error group, and records no worker.
    if filter.error_group or filter.worker or excludes_retrying_jobs:
        return OpenBreakers([], Count(0))

    breakers = open_breakers(filter)
    codes = Codes()
    with_messages = [replace(breaker, message=_message(breaker, codes)) for breaker in breakers.listed]
    return OpenBreakers(with_messages, breakers.total)


def _matches(breaker: OpenBreaker, filter: JobFilter, task_names: Sequence[str]) -> bool:
    """Return whether a breaker matches. It is failing now, so it matches any `since`."""
    class_name = breaker.exception.rpartition(".")[2]
    return (
        (not task_names or breaker.task in task_names)
        and (not filter.queue or filter.queue == breaker.queue)
        and (not filter.exception or filter.exception in {breaker.exception, class_name})
        and (filter.until is None or breaker.opened_at.timestamp() < filter.until.timestamp())
    )


def _message(breaker: OpenBreaker, codes: Codes) -> str:
    """Return the message of the opening job's latest error of that class, masked as in an error group."""
    job = None if breaker.job is None else FIND.row(id=breaker.job)
    if job is None:
        return ""

    attempts = [attempt for attempt in stored_attempts(job.errors) if attempt.get("exception") == breaker.exception]
    if not attempts:
        return ""

    contents = Contents(codes.of(job.task, job.topic, job.event_id), job.payload)
    masked_traceback = contents.mask_text(str(attempts[-1].get("traceback") or ""))
    return message_in(masked_traceback, breaker.exception)
