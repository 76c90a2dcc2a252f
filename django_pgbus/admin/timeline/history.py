"""
The timeline's rows for the life of one job: its waits, its attempts and what comes next.

Only failed attempts and the current state are stored, so the waits are inferred from the gaps between those `stored_rows`.
A job's `view.attempts` has the latest failure first.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime
from operator import attrgetter
from typing import Any, Final

from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.jobs import labels as job_labels
from django_pgbus.admin.timeline.chart import Row
from django_pgbus.storage.formats.document import options_in
from django_pgbus.storage.jobs.constraints import texts_for
from django_pgbus.storage.jobs.outcomes import EXPIRED
from django_pgbus.storage.queues.models import Archived, BlockedExecution, DeadLetter, Delayed, Message
from django_pgbus.utils.timezones import aware


def history_rows(job: Any, steps: Sequence[Row], until: datetime) -> list[Row]:
    """
    Return the job's rows in order of time. `until` is when the job ended, or else the current time.

    `steps` are the rows of a workflow's steps. They are not returned, and serve only to tell where a wait ended.
    """
    failures = list(_failures(job))
    rows_of_state = STATE_ROWS[job._meta.concrete_model]
    state_rows = list(rows_of_state(job))
    stored_rows = [*failures, *state_rows, *steps]

    # A job keeps only its latest failures. If earlier ones were dropped, it also ran before the first one that is shown.
    oldest_attempt_number = job.view.attempts[-1].number if job.view.attempts else None
    has_all_failures = (oldest_attempt_number or 1) == 1
    # A run that was interrupted or snoozed leaves no times, so it may lie in any gap between the rows.
    has_unknown_runs = has_all_failures and job.delivery > _known_deliveries(job)

    enqueued = _enqueued(job, has_unknown_runs=has_unknown_runs)
    # Draw the first row as a wait only if nothing can have run between the enqueueing and the next stored row.
    if has_all_failures and not has_unknown_runs:
        enqueued.end = _end_of_wait(aware(job.enqueued_at), stored_rows, until)
        enqueued.waits = True
    # No wait follows the last failure of a dead letter.
    retried_failures = failures[:-1] if isinstance(job, DeadLetter) else failures
    waits = [] if has_unknown_runs else _waits_after(retried_failures, stored_rows, until)
    return sorted([enqueued, *failures, *waits, *state_rows, *_deadline(job)], key=attrgetter("start"))


def _enqueued(job: Any, *, has_unknown_runs: bool) -> Row:
    """Return the first row, with the options that were given for this job alone, such as "timeout=30"."""
    details = []
    if overrides := options_in(job.payload).overrides():
        details.append(", ".join(f"{name}={value:.10g}" for name, value in overrides.items()))
    if has_unknown_runs:
        details.append(gettext("the gaps below may include runs that were interrupted or snoozed"))
    text = _("Published") if job_labels.is_event_copy(job) else _("Enqueued")
    return Row(start=job.enqueued_at, text=text, detail="; ".join(details))


def _waits_after(failures: Sequence[Row], stored_rows: Sequence[Row], until: datetime) -> list[Row]:
    """Return a row for the wait after each failure, unless the next thing followed at once."""
    waits = []
    for failed_at in [failure.end for failure in failures if failure.end]:
        end = _end_of_wait(failed_at, stored_rows, until)
        if end > failed_at:
            waits.append(Row(start=failed_at, end=end, waits=True, text=_("Waiting for the next attempt")))
    return waits


def _end_of_wait(since: datetime, stored_rows: Sequence[Row], until: datetime) -> datetime:
    """Return when a wait ended: at the start of the next stored period, or at `until` if there is none."""
    starts = [row.start for row in stored_rows if row.start and row.end and row.end > since]
    if not starts:
        return aware(until)
    return max(min(starts), since)  # A period may already have been under way.


def _known_deliveries(job: Any) -> int:
    """
    Return the highest delivery number that the job's failures, suspensions and last run explain.

    If `job.delivery` is higher, the job has had runs of which nothing is stored.
    """
    failures = job.view.attempts
    # A crash takes two delivery numbers: that of the run, and one when the supervisor requeues the job.
    crashes = sum(failure.exception.endswith(".WorkerLost") for failure in failures)
    # Any step of a workflow may have suspended it, except those that are known to be a plain `step()`.
    steps = job.view.steps
    suspensions = steps.total - sum(step.kind == "step" for step in steps.steps)
    has_last_run = job.leased_until is not None if isinstance(job, Message) else _has_unfailed_run(job)
    return int(len(failures) + crashes + suspensions + has_last_run)


def _failures(job: Any) -> Iterator[Row]:
    """Yield the failed attempts, oldest first. Any field of their stored records may be missing."""
    for attempt in reversed(job.view.attempts):
        if attempt.failed_at is None:
            continue
        if attempt.number is None:
            text = gettext("An attempt failed")
        else:
            text = gettext("Attempt %(number)s failed") % {"number": formatting.number(attempt.number)}
        details = [_on_worker(job, attempt.worker), formatting.error_summary(attempt.exception, attempt.traceback)]
        yield Row(
            start=attempt.started_at or attempt.failed_at,
            end=attempt.failed_at,
            text=text,
            detail=": ".join(detail for detail in details if detail),
            kind="lost",
        )


def _deadline(job: Any) -> Iterator[Row]:
    """Yield the deadline of a job that can still expire, or has expired."""
    if isinstance(job, DeadLetter) or (isinstance(job, Archived) and job.note != EXPIRED):
        return
    expires_at = options_in(job.payload).expires_at(job.enqueued_at)
    if expires_at is not None:
        detail = gettext("no run starts after this time")
        yield Row(start=expires_at, text=_("Deadline"), detail=detail, kind="waiting")


def _ready_or_running(job: Any) -> Iterator[Row]:
    now = job.snapshot.pauses.now
    is_running = job.leased_until is not None
    ready_until = job.claimed_at if is_running and job.claimed_at else now
    in_queue = gettext("in queue %(queue)s") % {"queue": formatting.printable(job.queue)}
    yield Row(start=job.ready_at, end=ready_until, waits=True, text=_("Ready"), detail=in_queue, kind="ready")
    if not is_running:
        return

    if job.claimed_at is not None:
        yield Row(
            start=job.claimed_at,
            end=min(now, job.leased_until),
            text=_("Claimed"),
            detail=_on_worker(job, job.worker),
            kind="running",
        )
    if job.leased_until < now:
        yield Row(start=job.leased_until, text=_("Lease expired: the worker stopped responding"), kind="lost")
    else:
        yield Row(start=job.leased_until, text=_("Lease expires unless renewed"), kind="running")


def _delayed(job: Any) -> Iterator[Row]:
    # A workflow may wait for children or a message, and not for its due time.
    if job.snapshot.waits_without_timeout(job):
        return
    detail = ""
    if job.reason == Delayed.Reason.RETRY:
        max_attempts = job_labels.attempt_limit(job, job.code)
        text_values = {"attempt": formatting.number(job.attempts + 1), "most": formatting.number(max_attempts)}
        detail = gettext("for attempt %(attempt)s of %(most)s") % text_values
    yield Row(start=job.due_at, text=_("Due"), detail=detail, kind="waiting")


def _parked(job: Any) -> Iterator[Row]:
    yield Row(
        start=job.parked_at,
        end=job.snapshot.pauses.now,
        waits=True,
        text=_("Parked"),
        detail=str(texts_for(job.waits_for).state),
        kind="waiting",
    )
    if job.snapshot.due_at(job):
        yield Row(
            start=job.due_at,
            text=_("Due"),
            detail=gettext("the job then tries to acquire its concurrency slot or uniqueness key"),
            kind="waiting",
        )


def _finished(job: Any) -> Iterator[Row]:
    yield from _last_run(job, job.finished_at)
    note = job_labels.note(job.outcome, job.note)
    if job.outcome == Archived.Outcome.DISCARDED:
        yield Row(start=job.finished_at, text=job_labels.discarded(job.note).state, detail=note, kind="waiting")
    else:
        yield Row(start=job.finished_at, text=str(job.get_outcome_display()), detail=note, kind="ready")


def _died(job: Any) -> Iterator[Row]:
    yield from _last_run(job, job.died_at)
    yield Row(start=job.died_at, text=_("Became a dead letter"), detail=str(job.get_reason_display()), kind="lost")


# For each table, the events that led to the job's current state, and any known upcoming event.
STATE_ROWS: Final = {
    Message: _ready_or_running,
    Delayed: _delayed,
    BlockedExecution: _parked,
    Archived: _finished,
    DeadLetter: _died,
}


def _last_run(job: Any, end: datetime) -> Iterator[Row]:
    """Yield the job's last run, unless it is already shown as a failed attempt."""
    if _has_unfailed_run(job):
        yield Row(
            start=job.started_at,
            end=end,
            text=_("Last run started"),
            detail=_on_worker(job, job.worker),
            kind="running",
        )


def _has_unfailed_run(job: Any) -> bool:
    """Return whether the job has ended with a run that is not among its failed attempts."""
    started_at = getattr(job, "started_at", None)  # Only finished jobs and dead letters have this column.
    if started_at is None:
        return False
    return not any(attempt.failed_at and attempt.failed_at >= aware(started_at) for attempt in job.view.attempts)


def _on_worker(job: Any, worker: Any) -> str:
    """Return "on <worker name>", or "" if there is no worker."""
    return gettext("on %(worker)s") % {"worker": formatting.printable(job.snapshot.name_of(worker))} if worker else ""
