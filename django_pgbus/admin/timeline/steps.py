"""
The timeline's rows for the steps of a workflow: one page of them in full, and the others in groups.

`?step=51` shows the page that begins with that step, and its value at any size. By default, the last steps are shown.
`until` is when the job ended, or else the current time.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from datetime import datetime
from typing import Any, Final, NamedTuple

from django.contrib.admin.utils import quote
from django.http import HttpRequest
from django.template.defaultfilters import filesizeformat
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString
from django.utils.translation import gettext, ngettext, pgettext_lazy

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.timeline.chart import Row
from django_pgbus.admin.timeline.members import batch_rows
from django_pgbus.batches.models import Batch
from django_pgbus.batches.stats import BatchStats
from django_pgbus.operations.actions.workflows import SEND
from django_pgbus.operations.reporting.job import PAGE_SIZE, JobSteps, ShownStep
from django_pgbus.operations.reporting.job_status import StatusKind, Text
from django_pgbus.storage.queues.models import Archived, DeadLetter
from django_pgbus.workflows.patience import UNFINISHED_STEP
from django_pgbus.workflows.stats import WAITING_KINDS, StepGroup

# A page lists this many dead children, and as many unfinished and finished ones. Its gathers share that number.
MAX_CHILDREN: Final = 10
STEP_PARAMETER: Final = "step"
MAX_INLINE_CHARACTERS: Final = 50
STEP_STATES: Final[dict[str, tuple[StatusKind, Text]]] = {
    "done": (StatusKind.READY, pgettext_lazy("state of a workflow step", "done")),
    "waiting": (StatusKind.WAITING, pgettext_lazy("state of a workflow step", "waiting")),
    "timed_out": (StatusKind.WAITING, pgettext_lazy("state of a workflow step", "timed out")),
    "failed": (StatusKind.LOST, pgettext_lazy("state of a workflow step", "failed")),
    "unfinished": (StatusKind.WAITING, pgettext_lazy("state of a workflow step", "not finished")),
}


class StepDuration(NamedTuple):
    """How long a step took. Tuples of this class compare by their duration first."""

    seconds: float
    number: int
    name: str


def step_rows(page: PgbusAdmin, request: HttpRequest, job: Any, until: datetime) -> tuple[list[Row], list[str]]:
    """Return the rows of all the job's steps in order, and the notes above them. Unfinished steps last until `until`."""
    step_page: JobSteps = job.view.steps
    if not step_page.steps:
        return [], []
    children_by_batch = _children_rows(page, request, job, step_page.steps)
    groups: list[StepGroup] = job.view.step_groups(until)

    rows_by_number = {group.first: _group_row(group) for group in groups}
    for step in step_page.steps:
        row = _step_row(page, request, job, step, until)
        if step.children:
            row.children = children_by_batch[step.children.id]
        rows_by_number[step.number] = row

    notes = []
    if step_page.total > 1:
        durations = [_duration(step, until) for step in step_page.steps] + [_longest_in(group) for group in groups]
        notes.append(_longest_text(max(durations), is_only_page=not groups))
    if groups:
        notes.append(_pager(step_page))
    return [rows_by_number[number] for number in sorted(rows_by_number)], notes


def awaited_steps(page: PgbusAdmin, request: HttpRequest, job: Any) -> list[dict[str, str]]:
    """Return the steps that the job is suspended in, for the top of its page."""
    return [_awaited_step(page, request, job, step) for step in job.view.steps.awaited if step.state == "waiting"]


def _awaited_step(page: PgbusAdmin, request: HttpRequest, job: Any, step: ShownStep) -> dict[str, str]:
    may_send_message = step.kind == "receive" and page.has_all(request, *SEND.permissions)
    return {
        "send_url": page.url_if_permitted(request, type(job), "send", job.pk, step=step.number)
        if may_send_message
        else "",
        "number": formatting.number(step.number),
        "name": formatting.printable(step.name),
        "detail": _step_detail(page, request, step),
    }


def _children_rows(
    page: PgbusAdmin, request: HttpRequest, job: Any, steps: Sequence[ShownStep]
) -> dict[int, list[Row]]:
    """Return the rows of the first children of each gather, by the id of its batch."""
    batch_ids = [step.children.id for step in steps if step.children]
    if not batch_ids:
        return {}
    per_gather = max(MAX_CHILDREN // len(batch_ids), 1)
    return batch_rows(page, request, batch_ids, per_state=per_gather, snapshot=job.snapshot)


def _duration(step: ShownStep, until: datetime) -> StepDuration:
    end = step.finished_at or until
    return StepDuration((end - step.started_at).total_seconds(), step.number, step.name)


def _longest_in(group: StepGroup) -> StepDuration:
    return StepDuration(seconds=group.seconds, number=group.longest, name=group.name)


def _longest_text(step: StepDuration, *, is_only_page: bool = False) -> str:
    """Return a sentence that links to the step: by its anchor if all steps are on this page, and else by its own page."""
    url = f"#step-{step.number}" if is_only_page else _step_url(step.number)
    link = formatting.link(url, f"{step.number}. {formatting.printable(step.name)}")
    return format_html(gettext("Longest step: {step} ({age})"), step=link, age=formatting.age(step.seconds))


def _pager(step_page: JobSteps) -> str:
    first = step_page.steps[0].number
    last = step_page.steps[-1].number
    total = step_page.total
    links = []
    if first > 1:
        links.append((_step_url(1), gettext("First steps")))
        links.append((_step_url(max(first - PAGE_SIZE, 1)), gettext("Earlier steps")))
    if last < total:
        links.append((_step_url(last + 1), gettext("Later steps")))
        links.append((f"?#step-{total}", gettext("Last steps")))
    position = gettext("Steps %(first)s to %(last)s of %(total)s.") % {"first": first, "last": last, "total": total}
    return format_html("{} {}", position, format_html_join(" · ", '<a href="{}">{}</a>', links))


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
        detail=_longest_text(_longest_in(group)),
    )


def _step_row(page: PgbusAdmin, request: HttpRequest, job: Any, step: ShownStep, until: datetime) -> Row:
    state = step.state
    if state == "waiting" and isinstance(job, Archived | DeadLetter):  # The job has ended, so nothing waits any more.
        state = "unfinished"
    colour, label = STEP_STATES.get(state, (StatusKind.WAITING, state))
    return Row(
        text=_step_title(step),
        anchor=f"step-{step.number}",
        start=step.started_at,
        end=step.finished_at or until,
        waits=step.kind in WAITING_KINDS and state != "failed",
        kind=colour.value,
        state=label,
        detail=_step_detail(page, request, step),
        value=_value(job, step),
    )


def _step_title(step: ShownStep) -> str:
    title = f"{step.number}. {formatting.printable(step.name)}"
    if step.kind != "step":
        return f"{title} ({step.kind})"
    return f"{title} (atomic)" if step.atomic else title


def _value(job: Any, step: ShownStep) -> dict[str, Any] | None:
    """
    Return a step's value as one line that can be expanded or, if it was too large to load, as a link that loads it.

    The result is None if there is no value to show. "whole" is empty if "line" already has all of the value.
    """
    if step.too_large:
        return {"size": filesizeformat(step.size or 0), "url": _step_url(step.number)}
    if step.value is None or step.kind == "sleep":
        return None
    line = json.dumps(step.value, ensure_ascii=False)
    return {
        "line": formatting.shortened(line, MAX_INLINE_CHARACTERS),
        "whole": formatting.pretty(step.value) if len(line) > MAX_INLINE_CHARACTERS else "",
        "open": step.number == job.view.step,  # The step that `?step=` names is expanded.
    }


def _step_detail(page: PgbusAdmin, request: HttpRequest, step: ShownStep) -> SafeString | str:
    """Return the end of a sleep, the key and timeout of a receive, or the progress of a gather."""
    due = formatting.timestamp(step.due_at)
    if step.name == UNFINISHED_STEP:  # pgbus itself adds this step to the workflow.
        text = gettext(
            "The job was suspended while an asyncio task outside its steps was unfinished, so it runs again by "
            "%(time)s. Move that work into a step, or end the task before the wait."
        )
        return text % {"time": due}
    if step.kind == "sleep" and step.due_at:
        return gettext("until %(time)s") % {"time": due}
    if step.kind == "receive":
        timeout = gettext("timeout at %(time)s") % {"time": due} if step.due_at else gettext("no timeout")
        key = format_html('<code class="pgbus-key">{}</code>', formatting.printable(step.key))
        return format_html("{} {}, {}", gettext("message key"), key, timeout)
    return "" if step.children is None else _gather_progress(page, request, step.children)


def _gather_progress(page: PgbusAdmin, request: HttpRequest, batch: BatchStats) -> SafeString | str:
    """Return a text such as "3 of 5 children ended, 1 failed", linked to the batch."""
    text = ngettext("%(done)s of %(total)s child ended", "%(done)s of %(total)s children ended", batch.total.number)
    if batch.failed.number:
        text += ", " + ngettext("%(failed)s failed", "%(failed)s failed", batch.failed.number)
    counts = {
        "done": formatting.count(batch.done),
        "total": formatting.count(batch.total),
        "failed": formatting.count(batch.failed),
    }
    return formatting.link(page.url_if_permitted(request, Batch, "change", quote(batch.id)), text % counts)
