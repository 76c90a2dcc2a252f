"""The timeline's rows for the steps of a workflow: one page of them in full, and the others in groups."""

from __future__ import annotations

import json
from datetime import datetime
from typing import Any, Final

from django.contrib.admin.utils import quote
from django.http import HttpRequest
from django.template.defaultfilters import filesizeformat
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString
from django.utils.translation import gettext, ngettext, pgettext_lazy

from django_pgbus.actions.workflows import SEND
from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.timeline.chart import Row
from django_pgbus.admin.timeline.members import batch_rows
from django_pgbus.batches.models import Batch
from django_pgbus.batches.stats import BatchStats
from django_pgbus.queues.models import Archived, DeadLetter
from django_pgbus.reporting.job import PAGE_SIZE, JobSteps, ShownStep
from django_pgbus.reporting.job_status import StatusKind, Text
from django_pgbus.workflows.patience import UNFINISHED_STEP
from django_pgbus.workflows.stats import WAITING_KINDS, StepGroup

MAX_CHILDREN: Final = 10  # dead, unfinished and finished children each, shared among the gathers of a page
STEP_PARAMETER: Final = "step"  # the number of the first step to list
MAX_INLINE_CHARACTERS: Final = 50  # A longer value is collapsed.
STEP_STATES: Final[dict[str, tuple[StatusKind, Text]]] = {
    "done": (StatusKind.READY, pgettext_lazy("state of a workflow step", "done")),
    "waiting": (StatusKind.WAITING, pgettext_lazy("state of a workflow step", "waiting")),
    "timed_out": (StatusKind.WAITING, pgettext_lazy("state of a workflow step", "timed out")),
    "failed": (StatusKind.LOST, pgettext_lazy("state of a workflow step", "failed")),
    "unfinished": (StatusKind.WAITING, pgettext_lazy("state of a workflow step", "not finished")),
}


def step_rows(page: PgbusAdmin, request: HttpRequest, job: Any, until: datetime) -> tuple[list[Row], list[str]]:
    """Return the rows of all the job's steps in order, and the notes above them. Unfinished steps last until `until`."""
    found: JobSteps = job.view.steps
    if not found.steps:
        return [], []
    batches = [step.children.id for step in found.steps if step.children]
    children = batch_rows(page, request, batches, max(MAX_CHILDREN // (len(batches) or 1), 1), job.situation)
    groups: list[StepGroup] = job.view.step_groups(until)
    rows = {group.first: _group_row(group) for group in groups}
    for step in found.steps:
        rows[step.number] = _step_row(page, request, job, step, until)
        rows[step.number].children = children[step.children.id] if step.children else ()
    longest = max(
        [
            (((step.finished_at or until) - step.started_at).total_seconds(), step.number, step.name)
            for step in found.steps
        ]
        + [(group.seconds, group.longest, group.name) for group in groups]
    )
    notes = [_longest(*longest, listed=not groups) if found.total > 1 else "", _pager(found) if groups else ""]
    return [rows[number] for number in sorted(rows)], notes


def awaited_steps(page: PgbusAdmin, request: HttpRequest, job: Any) -> list[dict[str, str]]:
    """Return the steps that the job is suspended in, for the top of its page."""
    return [_waiting(page, request, job, step) for step in job.view.steps.awaited if step.state == "waiting"]


def _longest(seconds: float, number: int, name: str, *, listed: bool = False) -> str:
    step = formatting.link(
        f"#step-{number}" if listed else _step_url(number), f"{number}. {formatting.printable(name)}"
    )
    return format_html(gettext("Longest step: {step} ({age})"), step=step, age=formatting.age(seconds))


def _pager(found: JobSteps) -> str:
    first, last = found.steps[0].number, found.steps[-1].number
    links = []
    if first > 1:
        links += [
            (_step_url(1), gettext("First steps")),
            (_step_url(max(first - PAGE_SIZE, 1)), gettext("Earlier steps")),
        ]
    if last < found.total:
        links += [(_step_url(last + 1), gettext("Later steps")), (f"?#step-{found.total}", gettext("Last steps"))]
    numbers = {"first": first, "last": last, "total": found.total}
    shown = gettext("Steps %(first)s to %(last)s of %(total)s.") % numbers
    return format_html("{} {}", shown, format_html_join(" · ", '<a href="{}">{}</a>', links))


def _step_url(number: int) -> str:
    return f"?{STEP_PARAMETER}={number}#step-{number}"


def _group_row(group: StepGroup) -> Row:
    failed = ngettext("%(failed)s failed", "%(failed)s failed", group.failed) % {"failed": group.failed}
    return Row(
        text=gettext("Steps %(first)s to %(last)s") % {"first": group.first, "last": group.last},
        url=_step_url(group.first),
        start=group.started_at,
        end=group.finished_at,
        kind="lost" if group.failed else "quiet",
        state=failed if group.failed else "",
        detail=_longest(group.seconds, group.longest, group.name),
    )


def _step_row(page: PgbusAdmin, request: HttpRequest, job: Any, step: ShownStep, until: datetime) -> Row:
    state = "unfinished" if step.state == "waiting" and isinstance(job, Archived | DeadLetter) else step.state
    colour, label = STEP_STATES.get(state, (StatusKind.WAITING, state))
    kind = f" ({step.kind})" if step.kind != "step" else " (atomic)" if step.atomic else ""
    return Row(
        text=f"{step.number}. {formatting.printable(step.name)}{kind}",
        anchor=f"step-{step.number}",
        start=step.started_at,
        end=step.finished_at or until,
        waits=step.kind in WAITING_KINDS and state != "failed",
        kind=colour.value,
        state=label,
        detail=_step_detail(page, request, step),
        value=_value(job, step),
    )


def _value(job: Any, step: ShownStep) -> dict[str, Any] | None:
    if step.too_large:
        return {"size": filesizeformat(step.size or 0), "url": _step_url(step.number)}
    if step.value is None or step.kind == "sleep":
        return None
    line = json.dumps(step.value, ensure_ascii=False)
    return {
        "line": formatting.shortened(line, MAX_INLINE_CHARACTERS),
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
