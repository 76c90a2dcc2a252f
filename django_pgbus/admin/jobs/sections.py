"""The sections of a job's page below its fields: its locks, its timeline, its workflow steps and its chain."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from django.contrib.admin.utils import quote
from django.db.models import OuterRef, Subquery
from django.http import HttpRequest
from django.template.defaultfilters import filesizeformat
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.timezone import is_aware, make_naive
from django.utils.translation import gettext, ngettext, pgettext_lazy
from django.utils.translation import gettext_lazy as _

from django_pgbus.actions.workflows import SEND
from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.jobs import labels as job_labels
from django_pgbus.admin.jobs.labels import TABLES
from django_pgbus.batches.models import Batch
from django_pgbus.batches.stats import BatchStats
from django_pgbus.conf import database
from django_pgbus.jobs.document import options_in
from django_pgbus.jobs.outcomes import EXPIRED
from django_pgbus.limits import secret_keys
from django_pgbus.limits.concurrency.models import Semaphore, Slot
from django_pgbus.limits.uniqueness.models import UniquenessKey
from django_pgbus.queues.models import Archived, BlockedExecution, DeadLetter, Delayed, Message
from django_pgbus.reporting.job import PAGE_SIZE, JobSteps, ShownStep
from django_pgbus.reporting.job_status import StatusKind, Text
from django_pgbus.workflows.patience import UNFINISHED_STEP

# --- The concurrency slots and uniqueness keys that the job holds or waits for ------------------------------

MAX_LISTED_LOCKS: Final = 20  # The most concurrency slots, and the most uniqueness keys, that a job's page lists.
UNTIL_FINISHED: Final = UniquenessKey.Strategy.UNTIL_FINISHED


def lock_rows(page: PgbusAdmin, request: HttpRequest, job: Any) -> list[dict[str, Any]]:
    """Return rows for the locks that a job holds or waits for, limited to the kinds that the user may view."""
    kinds = {"pgbus.view_semaphore": _slots, "pgbus.view_uniquenesskey": _keys}
    return [
        row
        for permission, rows in kinds.items()
        if page.has_all(request, permission)
        for row in rows(page, request, job)
    ]


def _slots(page: PgbusAdmin, request: HttpRequest, job: Any) -> Iterator[dict[str, Any]]:
    """
    Yield a table row for each concurrency slot that the job holds.

    If the job is waiting for a slot, yield a row for each slot of its concurrency key that another job holds.
    """
    waits = isinstance(job, BlockedExecution) and job.waits_for == BlockedExecution.WaitsFor.SEMAPHORE
    # A concurrency slot and the job that holds it each have a lease, which expires unless the worker renews it. Also fetch
    # the job's lease: it expires first, so it reveals an unresponsive worker sooner.
    lease = Message.objects.filter(pk=OuterRef("message_id")).values("leased_until")
    slots = Slot.objects.using(database()).annotate(job_leased_until=Subquery(lease))
    mine = slots.filter(key=job.key).order_by("ordinal") if waits else slots.filter(message_id=job.pk)
    found = list(mine[: MAX_LISTED_LOCKS + 1])
    for slot in found[:MAX_LISTED_LOCKS]:
        text = gettext("Concurrency slot %(number)s") % {"number": formatting.number(slot.ordinal)}
        yield {
            "what": text,
            "key": job_labels.key_name(slot.key, job),
            "key_url": page.link(request, Semaphore, q=job_labels.key_reference(slot.key, job)),
            "holder": str(slot.message_id) if waits else "",
            "holder_url": page.link(request, Message, "change", quote(slot.message_id)) if waits else "",
            "since": formatting.timestamp(slot.taken_at),
            "until": gettext("the dead letter is retried or cancelled")
            if any(stop.job == slot.message_id for stop in job.situation.stopped)
            else _until(slot, job.situation.pauses.now),
        }
    if len(found) > MAX_LISTED_LOCKS:
        yield {
            "what": _("and more"),
            "key_url": page.link(request, Semaphore, q=job_labels.key_reference(job.key, job)),
            "key": job_labels.key_name(job.key, job),
        }


def _until(slot: Any, now: datetime) -> str:
    """Describe until when a concurrency slot is held. If the lease of the job that holds it has expired, say when."""
    if slot.leased_until is None:
        return gettext("reserved until the job runs")
    if slot.job_leased_until is not None and slot.job_leased_until < now:
        text_values = {"time": formatting.clock(slot.job_leased_until), "until": formatting.clock(slot.leased_until)}
        return gettext("unresponsive since %(time)s, held until %(until)s") % text_values
    return gettext("leased until %(time)s") % {"time": formatting.clock(slot.leased_until)}


def _keys(page: PgbusAdmin, request: HttpRequest, job: Any) -> Iterator[dict[str, Any]]:
    """Yield a row for each uniqueness key that the job holds, or for the key that it waits for and who holds that."""
    waits = isinstance(job, BlockedExecution) and job.waits_for == BlockedExecution.WaitsFor.KEY
    keys = UniquenessKey.objects.using(database())
    mine = keys.filter(key=job.key) if waits else keys.filter(message_id=job.pk).exclude(strategy=UNTIL_FINISHED)
    for lock in mine.order_by("key")[:MAX_LISTED_LOCKS]:
        name = job_labels.key_name(lock.key, job)
        if name == lock.key:
            name = formatting.printable(lock.name or lock.key)
        other = waits and lock.strategy != UNTIL_FINISHED
        yield {
            "what": _("Uniqueness key"),
            "key": name,
            "key_url": page.link(request, Semaphore, q=secret_keys.reference(lock.key, name)),
            "holder": (str(lock.message_id) if other else gettext("batch %(id)s") % {"id": lock.message_id})
            if waits
            else "",
            "holder_url": page.link(request, Message, "change", quote(lock.message_id)) if other else "",
            "since": formatting.timestamp(lock.created_at),
            "until": str(lock.get_strategy_display()),
        }


# --- The timeline: past and upcoming steps in chronological order -------------------------------------------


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
    present = PRESENT_STEPS[job._meta.concrete_model](job)
    known = sorted([*_past(job), *present, *_deadline(job)], key=lambda step: step.at)
    return [
        {
            "time": formatting.timestamp(step.at),
            "later": f"+{formatting.between(before.at, step.at)}" if before else "",
            "text": step.text,
            "detail": step.detail,
            "kind": step.kind,
            "ahead": step.at > now,
        }
        for step, before in zip(known, [None, *known], strict=False)
    ]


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
        after = gettext("after %(age)s") % {"age": took} if took else ""
        prefix = " ".join(part for part in (after, _on_worker(job, attempt.worker)) if part)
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


def _ready_or_running(job: Any) -> Iterator[TimelineStep]:
    of_queue = gettext("in queue %(queue)s") % {"queue": formatting.printable(job.queue)}
    yield TimelineStep(at=job.ready_at, text=_("Ready"), detail=of_queue, kind="ready")
    if job.leased_until is None:
        return
    if job.claimed_at is not None:
        yield TimelineStep(at=job.claimed_at, text=_("Claimed"), detail=_on_worker(job, job.worker), kind="running")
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


def _died(job: Any) -> Iterator[TimelineStep]:
    yield from _run(job)
    yield TimelineStep(
        at=job.died_at, text=_("Became a dead letter"), detail=str(job.get_reason_display()), kind="lost"
    )


# For each table, the steps that led to the job's current state, and any known upcoming step.
PRESENT_STEPS: Final = {
    Message: _ready_or_running,
    Delayed: _delayed,
    BlockedExecution: _parked,
    Archived: _finished,
    DeadLetter: _died,
}


def _run(job: Any) -> Iterator[TimelineStep]:
    if job.started_at is not None:
        yield TimelineStep(
            at=job.started_at, text=_("Last run started"), detail=_on_worker(job, job.worker), kind="running"
        )


def _on_worker(job: Any, worker: Any) -> str:
    """Return "on <worker name>", or "" if there is no worker."""
    return gettext("on %(worker)s") % {"worker": formatting.printable(job.situation.name_of(worker))} if worker else ""


def _match_awareness(at: datetime | None, other: datetime) -> datetime | None:
    """Make `at` naive if `other` is, so that they can be compared. Database timestamps are naive without USE_TZ."""
    return at if at is None or is_aware(other) else make_naive(at)


# --- The steps of a workflow and the links of a chain -------------------------------------------------------

STEP_PARAMETER: Final = "step"  # the number of the first step to list
MAX_INLINE_CHARACTERS: Final = 100  # A longer value is collapsed.
STEP_STATES: Final[dict[str, tuple[StatusKind, Text]]] = {
    "done": (StatusKind.READY, pgettext_lazy("state of a workflow step", "done")),
    "waiting": (StatusKind.WAITING, pgettext_lazy("state of a workflow step", "waiting")),
    "timed_out": (StatusKind.WAITING, pgettext_lazy("state of a workflow step", "timed out")),
    "failed": (StatusKind.LOST, pgettext_lazy("state of a workflow step", "failed")),
    "unfinished": (StatusKind.WAITING, pgettext_lazy("state of a workflow step", "not finished")),
}


def steps_context(page: PgbusAdmin, request: HttpRequest, job: Any) -> dict[str, Any]:
    """Return the template context for the job's steps, which is empty if it has none."""
    found: JobSteps = job.view.steps
    if not found.steps:
        return {}
    first, last = found.steps[0].number, found.steps[-1].number
    links = []
    if first > 1:
        links += [
            (gettext("First steps"), _step_url(1)),
            (gettext("Earlier steps"), _step_url(max(first - PAGE_SIZE, 1))),
        ]
    if last < found.total:
        links += [(gettext("Later steps"), _step_url(last + 1)), (gettext("Last steps"), "?#pgbus-steps")]
    numbers = {"first": first, "last": last, "total": found.total}
    return {
        "rows": [_step_row(page, request, job, step) for step in found.steps],
        "awaited": [_waiting(page, request, job, step) for step in found.awaited if step.state == "waiting"],
        "range": gettext("Steps %(first)s to %(last)s of %(total)s.")
        % {name: formatting.number(number) for name, number in numbers.items()},
        "links": links,
    }


MAX_ARGUMENT_CHARACTERS: Final = 300
LINK_STATES: Final = {
    "ready": _("ready"),
    "running": _("running"),
    "delayed": _("delayed"),
    "parked": _("parked"),
    "succeeded": _("succeeded"),
    "discarded": _("discarded"),
    "dead": _("dead letter"),
    "pending": _("not enqueued"),
    "deleted": _("finished and since deleted"),
}


def _step_url(number: int) -> str:
    return f"?{STEP_PARAMETER}={number}#pgbus-steps"


def _step_row(page: PgbusAdmin, request: HttpRequest, job: Any, step: ShownStep) -> dict[str, Any]:
    state = "unfinished" if step.state == "waiting" and isinstance(job, Archived | DeadLetter) else step.state
    colour, label = STEP_STATES.get(state, (StatusKind.WAITING, state))
    row = {
        "number": formatting.number(step.number),
        "name": formatting.printable(step.name),
        "kind": f"{step.kind}, atomic" if step.atomic and step.kind == "step" else step.kind,
        "colour": colour.value,
        "state": label,
        "started": formatting.timestamp(step.started_at),
        "took": formatting.between(step.started_at, step.finished_at),
        "detail": _step_detail(page, request, step),
    }
    if step.too_large:
        return {**row, "size": filesizeformat(step.size or 0), "value_url": _step_url(step.number)}
    if step.size is None or step.kind == "sleep":
        return row
    line = json.dumps(step.value, ensure_ascii=False)
    return {
        **row,
        "value": formatting.shortened(line, MAX_INLINE_CHARACTERS),
        "whole": formatting.pretty(step.value) if len(line) > MAX_INLINE_CHARACTERS else "",
        "open": step.number == job.view.step,
    }


def _step_detail(page: PgbusAdmin, request: HttpRequest, step: ShownStep) -> SafeString | str:
    """Return the end of a sleep, the key and timeout of a receive, or the progress of a gather."""
    time = {"time": formatting.timestamp(step.due_at)}
    if step.name == UNFINISHED_STEP:
        text = gettext(
            "The job was suspended while an asyncio task outside its steps was unfinished, so it runs again by "
            "%(time)s. Move that work into a step, or end the task before the wait."
        )
        return text % time
    if step.kind == "sleep" and step.due_at:
        return gettext("until %(time)s") % time
    if step.kind == "receive":
        timeout = gettext("timeout at %(time)s") % time if step.due_at else gettext("no timeout")
        key = format_html('<code class="pgbus-key">{}</code>', formatting.printable(step.key))
        return format_html("{} {}, {}", gettext("message key"), key, timeout)
    return "" if step.children is None else _children(page, request, step.children)


def _children(page: PgbusAdmin, request: HttpRequest, batch: BatchStats) -> SafeString | str:
    counts = {name: formatting.count(getattr(batch, name)) for name in ("done", "total", "failed")}
    text = ngettext("%(done)s of %(total)s child ended", "%(done)s of %(total)s children ended", batch.total.number)
    if batch.failed.number:
        text += ", " + ngettext("%(failed)s failed", "%(failed)s failed", batch.failed.number)
    return formatting.link(page.link(request, Batch, "change", quote(batch.id)), text % counts)


def _waiting(page: PgbusAdmin, request: HttpRequest, job: Any, step: ShownStep) -> dict[str, str]:
    may_send = step.kind == "receive" and page.has_all(request, *SEND.permissions)
    return {
        "send_url": page.link(request, type(job), "send", job.pk, step=step.number) if may_send else "",
        "number": formatting.number(step.number),
        "name": formatting.printable(step.name),
        "detail": _step_detail(page, request, step),
    }


def chain_context(admin: PgbusAdmin, request: HttpRequest, job: Any) -> dict[str, Any] | None:
    """Return the section's heading and rows, or None if the job is not a link or its chain is malformed."""
    links, total = job.view.chain()
    if not links:
        return None
    here = next((link for link in links if link.id == job.pk), links[0])
    rows = [
        {
            "number": link.number,
            "is_current": link is here,
            "id": str(link.id) if link.state in TABLES else None,
            "url": admin.link(request, TABLES[link.state], "change", quote(link.id))
            if link.state in TABLES and link is not here
            else "",
            "state": LINK_STATES.get(link.state, link.state),
            "task": formatting.printable(link.task, MAX_ARGUMENT_CHARACTERS),
            "arguments": formatting.shortened(link.arguments, MAX_ARGUMENT_CHARACTERS),
        }
        for link in links
    ]
    numbers = {"number": formatting.number(here.number), "total": formatting.number(total)}
    return {"title": gettext("Chain: link %(number)s of %(total)s") % numbers, "rows": rows}
