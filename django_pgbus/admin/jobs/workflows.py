"""The workflow and chain sections of a job's page."""

from __future__ import annotations

import json
from typing import Any, Final

from django.contrib.admin.utils import quote
from django.http import HttpRequest
from django.template.defaultfilters import filesizeformat
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.translation import gettext, ngettext, pgettext_lazy
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.jobs.labels import TABLES
from django_pgbus.admin.jobs.list_base import JobListAdmin
from django_pgbus.batches.models import Batch
from django_pgbus.batches.stats import BatchStats
from django_pgbus.queues.models import Archived, DeadLetter
from django_pgbus.reporting.job import PAGE_SIZE, JobSteps, ShownStep
from django_pgbus.reporting.job_status import StatusKind, Text
from django_pgbus.tasks.results import parsed_id

PARAMETER: Final = "step"  # the number of the first step to list
MAX_INLINE_CHARACTERS: Final = 100  # A longer value is collapsed.
STATES: Final[dict[str, tuple[StatusKind, Text]]] = {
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
        links += [(gettext("First steps"), _url(1)), (gettext("Earlier steps"), _url(max(first - PAGE_SIZE, 1)))]
    if last < found.total:
        links += [(gettext("Later steps"), _url(last + 1)), (gettext("Last steps"), "?#pgbus-steps")]
    numbers = {"first": first, "last": last, "total": found.total}
    return {
        "rows": [_row(page, request, job, step) for step in found.steps],
        "waiting": found.waiting and found.waiting.state == "waiting" and _waiting(page, request, found.waiting),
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


def first_step(request: HttpRequest) -> int | None:
    """Return the number of the first step that the request asks for, if any."""
    return parsed_id(request.GET.get(PARAMETER, ""))


def _url(number: int) -> str:
    return f"?{PARAMETER}={number}#pgbus-steps"


def _row(page: PgbusAdmin, request: HttpRequest, job: Any, step: ShownStep) -> dict[str, Any]:
    state = "unfinished" if step.state == "waiting" and isinstance(job, Archived | DeadLetter) else step.state
    colour, label = STATES.get(state, (StatusKind.WAITING, state))
    row = {
        "number": formatting.number(step.number),
        "name": formatting.printable(step.name),
        "kind": f"{step.kind}, atomic" if step.atomic and step.kind == "step" else step.kind,
        "colour": colour.value,
        "state": label,
        "started": formatting.timestamp(step.started_at),
        "took": formatting.between(step.started_at, step.finished_at),
        "detail": _detail(page, request, step),
    }
    if step.too_large:
        return {**row, "size": filesizeformat(step.size or 0), "value_url": _url(step.number)}
    if step.size is None or step.kind == "sleep":
        return row
    line = json.dumps(step.value, ensure_ascii=False)
    return {
        **row,
        "value": formatting.shortened(line, MAX_INLINE_CHARACTERS),
        "whole": formatting.pretty(step.value) if len(line) > MAX_INLINE_CHARACTERS else "",
        "open": step.number == job.view.step,
    }


def _detail(page: PgbusAdmin, request: HttpRequest, step: ShownStep) -> SafeString | str:
    """Return the end of a sleep, the key and timeout of a receive, or the progress of a gather."""
    time = {"time": formatting.timestamp(step.due_at)}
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


def _waiting(page: PgbusAdmin, request: HttpRequest, step: ShownStep) -> dict[str, str]:
    return {
        "number": formatting.number(step.number),
        "name": formatting.printable(step.name),
        "detail": _detail(page, request, step),
    }


def chain_context(admin: JobListAdmin, request: HttpRequest, job: Any) -> dict[str, Any] | None:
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
