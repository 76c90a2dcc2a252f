"""The timeline on a job's detail page: past and upcoming steps in chronological order."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from django.utils.timezone import is_aware, make_naive
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.jobs import labels as job_labels
from django_pgbus.jobs.document import options_in
from django_pgbus.jobs.outcomes import EXPIRED
from django_pgbus.queues.models import Archived, BlockedExecution, DeadLetter, Delayed, Message
from django_pgbus.reporting.job_status import Text


@dataclass(frozen=True, slots=True, kw_only=True)
class TimelineStep:
    """One past or upcoming step of a job. `kind` selects the colour, as it does for status labels."""

    at: datetime
    text: Text
    detail: str = ""
    kind: str = "quiet"


def timeline(job: Any) -> list[dict[str, Any]]:
    """Return template rows for the job's steps in order, each with the time since the previous step."""
    now: datetime = job.situation.pauses.now
    known = sorted([*_past(job), *_present(job), *_deadline(job)], key=lambda step: step.at)
    shown = []
    for step, before in zip(known, [None, *known], strict=False):
        shown.append(
            {
                "time": formatting.timestamp(step.at),
                "later": f"+{formatting.between(before.at, step.at)}" if before else "",
                "text": step.text,
                "detail": step.detail,
                "kind": step.kind,
                "ahead": step.at > now,
            }
        )
    return shown


def _past(job: Any) -> Iterator[TimelineStep]:
    options = ", ".join(f"{name}={value:.10g}" for name, value in options_in(job.payload).overrides().items())
    began = _("Published") if job_labels.is_event_copy(job) else _("Enqueued")
    yield TimelineStep(at=job.enqueued_at, text=began, detail=options)
    for attempt in job.view.attempts:
        if (failed_at := _match_awareness(attempt.failed_at, job.enqueued_at)) is None:
            continue
        number = "" if attempt.number is None else formatting.number(attempt.number)
        text = gettext("Attempt %(number)s failed") % {"number": number} if number else gettext("An attempt failed")
        took = formatting.between(attempt.started_at, attempt.failed_at)
        summary = formatting.error_summary(attempt.exception, attempt.traceback)
        worker = job.situation.name_of(attempt.worker) if attempt.worker else ""
        after = gettext("after %(age)s") % {"age": took} if took else ""
        on = gettext("on %(worker)s") % {"worker": formatting.printable(worker)} if worker else ""
        prefix = " ".join(part for part in (after, on) if part)
        detail = ": ".join(part for part in (prefix, summary) if part)
        yield TimelineStep(at=failed_at, text=text, detail=detail, kind="lost")


def _deadline(job: Any) -> Iterator[TimelineStep]:
    """Yield the deadline of a job that can still expire, or has expired."""
    if isinstance(job, DeadLetter) or (isinstance(job, Archived) and job.note != EXPIRED):
        return
    if (at := options_in(job.payload).expires_at(job.enqueued_at)) is not None:
        yield TimelineStep(
            at=at if is_aware(job.enqueued_at) else make_naive(at),
            text=_("Deadline"),
            detail=gettext("no run starts after this time"),
            kind="waiting",
        )


def _present(job: Any) -> Iterator[TimelineStep]:
    """Yield the steps that led to the job's current state, and any known upcoming step."""
    if isinstance(job, Message):
        yield from _ready_or_running(job)
    elif isinstance(job, Delayed):
        yield from _delayed(job)
    elif isinstance(job, BlockedExecution):
        yield from _parked(job)
    elif isinstance(job, Archived):
        yield from _finished(job)
    elif isinstance(job, DeadLetter):
        yield from _run(job)
        yield TimelineStep(
            at=job.died_at, text=_("Became a dead letter"), detail=str(job.get_reason_display()), kind="lost"
        )


def _ready_or_running(job: Any) -> Iterator[TimelineStep]:
    of_queue = gettext("in queue %(queue)s") % {"queue": formatting.printable(job.queue)}
    yield TimelineStep(at=job.ready_at, text=_("Ready"), detail=of_queue, kind="ready")
    if job.leased_until is None:
        return
    if job.claimed_at is not None:
        yield TimelineStep(at=job.claimed_at, text=_("Claimed"), detail=_on_worker(job), kind="running")
    if job.leased_until < job.situation.pauses.now:
        yield TimelineStep(at=job.leased_until, text=_("Lease expired: the worker stopped responding"), kind="lost")
    else:
        yield TimelineStep(at=job.leased_until, text=_("Lease expires unless renewed"), kind="running")


def _delayed(job: Any) -> Iterator[TimelineStep]:
    if job.situation.waits_without_timeout(job):
        return
    detail = ""
    if job.reason == Delayed.Reason.RETRY:
        most = job_labels.attempt_limit(job, job.code)
        text_values = {"attempt": formatting.number(job.attempts + 1), "most": formatting.number(most)}
        detail = gettext("for attempt %(attempt)s of %(most)s") % text_values
    yield TimelineStep(at=job.due_at, text=_("Due"), detail=detail, kind="waiting")


def _parked(job: Any) -> Iterator[TimelineStep]:
    key = job_labels.key(job)
    yield TimelineStep(
        at=job.parked_at, text=_("Parked"), detail=gettext("waiting for key %(key)s") % {"key": key}, kind="waiting"
    )
    if job.due_at is not None and not job.situation.waits_without_timeout(job):
        yield TimelineStep(
            at=job.due_at,
            text=_("Due"),
            detail=gettext("the job then tries to acquire its concurrency slot or uniqueness key"),
            kind="waiting",
        )


def _finished(job: Any) -> Iterator[TimelineStep]:
    yield from _run(job)
    note = job_labels.note(job.outcome, job.note)
    if job.outcome == Archived.Outcome.DISCARDED:
        yield TimelineStep(at=job.finished_at, text=job_labels.discarded(job.note).state, detail=note, kind="waiting")
    else:
        yield TimelineStep(at=job.finished_at, text=str(job.get_outcome_display()), detail=note, kind="ready")


def _run(job: Any) -> Iterator[TimelineStep]:
    if job.started_at is not None:
        yield TimelineStep(at=job.started_at, text=_("Last run started"), detail=_on_worker(job), kind="running")


def _on_worker(job: Any) -> str:
    """Return "on <worker name>", or "" if the job has no worker."""
    if not job.worker:
        return ""
    return gettext("on %(worker)s") % {"worker": formatting.printable(job.situation.name_of(job.worker))}


def _match_awareness(at: datetime | None, other: datetime) -> datetime | None:
    """Make `at` naive if `other` is, so that they can be compared. Database timestamps are naive without USE_TZ."""
    return at if at is None or is_aware(other) else make_naive(at)
