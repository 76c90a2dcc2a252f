"""The timeline's rows for the life of one job: its waits, its attempts and what comes next."""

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
from django_pgbus.formats.document import options_in
from django_pgbus.jobs.constraints import texts_for
from django_pgbus.jobs.outcomes import EXPIRED
from django_pgbus.queues.models import Archived, BlockedExecution, DeadLetter, Delayed, Message
from django_pgbus.reporting.formatting import aware


def history_rows(job: Any, steps: Sequence[Row], until: datetime) -> list[Row]:
    """Return the job's rows in order of time. `until` is when the job ended, or else the current time."""
    failures, present = list(_failures(job)), list(PRESENT_ROWS[job._meta.concrete_model](job))
    spans = [(row.start, row.end) for row in (*failures, *present, *steps) if row.start and row.end]

    def wait_end(since: datetime) -> datetime:
        """Return when a wait ended. Waits are not stored, so each lasts until the next thing that is."""
        return min((max(start, since) for start, end in spans if end > since), default=aware(until))

    # A job keeps only its latest failures. The time before them was not all spent waiting.
    has_first_attempt = not job.view.attempts or (job.view.attempts[-1].number or 1) == 1
    # A run that was interrupted or snoozed leaves no times, so it may lie in any gap between the rows.
    has_unknown_runs = has_first_attempt and job.delivery > _known_deliveries(job)
    complete = has_first_attempt and not has_unknown_runs
    overrides = ", ".join(f"{name}={value:.10g}" for name, value in options_in(job.payload).overrides().items())
    gaps = gettext("the gaps below may include runs that were interrupted or snoozed") if has_unknown_runs else ""
    began = Row(
        start=job.enqueued_at,
        end=wait_end(aware(job.enqueued_at)) if complete else None,
        waits=complete,
        text=_("Published") if job_labels.is_event_copy(job) else _("Enqueued"),
        detail="; ".join(filter(None, (overrides, gaps))),
    )
    retried = failures[:-1] if isinstance(job, DeadLetter) else failures
    waits = [
        Row(start=row.end, end=end, waits=True, text=_("Waiting for the next attempt"))
        for row in retried
        if row.end and not has_unknown_runs and (end := wait_end(row.end)) > row.end
    ]
    return sorted([began, *failures, *waits, *present, *_deadline(job)], key=attrgetter("start"))


def _known_deliveries(job: Any) -> int:
    """Return the highest delivery number that the job's failures, suspensions and last run explain."""
    attempts, steps = job.view.attempts, job.view.steps
    # The supervisor uses another number when it requeues the job of a crashed process.
    crashes = sum(attempt.exception.endswith(".WorkerLost") for attempt in attempts)
    suspensions = steps.total - sum(step.kind == "step" for step in steps.steps)
    has_last_run = job.leased_until is not None if isinstance(job, Message) else _has_unfailed_run(job)
    return int(len(attempts) + crashes + suspensions + has_last_run)


def _failures(job: Any) -> Iterator[Row]:
    for attempt in reversed(job.view.attempts):
        if attempt.failed_at is None:
            continue
        number = "" if attempt.number is None else formatting.number(attempt.number)
        text = gettext("Attempt %(number)s failed") % {"number": number} if number else gettext("An attempt failed")
        summary = formatting.error_summary(attempt.exception, attempt.traceback)
        detail = ": ".join(filter(None, (_on_worker(job, attempt.worker), summary)))
        yield Row(
            start=attempt.started_at or attempt.failed_at, end=attempt.failed_at, text=text, detail=detail, kind="lost"
        )


def _deadline(job: Any) -> Iterator[Row]:
    """Yield the deadline of a job that can still expire, or has expired."""
    if isinstance(job, DeadLetter) or (isinstance(job, Archived) and job.note != EXPIRED):
        return
    if (at := options_in(job.payload).expires_at(job.enqueued_at)) is not None:
        yield Row(
            start=at,
            text=_("Deadline"),
            detail=gettext("no run starts after this time"),
            kind="waiting",
        )


def _ready_or_running(job: Any) -> Iterator[Row]:
    of_queue = gettext("in queue %(queue)s") % {"queue": formatting.printable(job.queue)}
    now = job.situation.pauses.now
    claimed_at = job.claimed_at if job.leased_until else None
    yield Row(start=job.ready_at, end=claimed_at or now, waits=True, text=_("Ready"), detail=of_queue, kind="ready")
    if job.leased_until is None:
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
    if job.situation.waits_without_timeout(job):
        return
    detail = ""
    if job.reason == Delayed.Reason.RETRY:
        most = job_labels.attempt_limit(job, job.code)
        text_values = {"attempt": formatting.number(job.attempts + 1), "most": formatting.number(most)}
        detail = gettext("for attempt %(attempt)s of %(most)s") % text_values
    yield Row(start=job.due_at, text=_("Due"), detail=detail, kind="waiting")


def _parked(job: Any) -> Iterator[Row]:
    yield Row(
        start=job.parked_at,
        end=job.situation.pauses.now,
        waits=True,
        text=_("Parked"),
        detail=str(texts_for(job.waits_for).state),
        kind="waiting",
    )
    if job.due_at is not None and not job.situation.waits_without_timeout(job):
        yield Row(
            start=job.due_at,
            text=_("Due"),
            detail=gettext("the job then tries to acquire its concurrency slot or uniqueness key"),
            kind="waiting",
        )


def _finished(job: Any) -> Iterator[Row]:
    yield from _run(job, job.finished_at)
    note = job_labels.note(job.outcome, job.note)
    if job.outcome == Archived.Outcome.DISCARDED:
        yield Row(start=job.finished_at, text=job_labels.discarded(job.note).state, detail=note, kind="waiting")
    else:
        yield Row(start=job.finished_at, text=str(job.get_outcome_display()), detail=note, kind="ready")


def _died(job: Any) -> Iterator[Row]:
    yield from _run(job, job.died_at)
    yield Row(start=job.died_at, text=_("Became a dead letter"), detail=str(job.get_reason_display()), kind="lost")


# For each table, the events that led to the job's current state, and any known upcoming event.
PRESENT_ROWS: Final = {
    Message: _ready_or_running,
    Delayed: _delayed,
    BlockedExecution: _parked,
    Archived: _finished,
    DeadLetter: _died,
}


def _run(job: Any, end: datetime) -> Iterator[Row]:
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
    if getattr(job, "started_at", None) is None:
        return False
    return not any(attempt.failed_at and attempt.failed_at >= aware(job.started_at) for attempt in job.view.attempts)


def _on_worker(job: Any, worker: Any) -> str:
    """Return "on <worker name>", or "" if there is no worker."""
    return gettext("on %(worker)s") % {"worker": formatting.printable(job.situation.name_of(worker))} if worker else ""
