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

from django_pgbus.admin.common import formatting, payloads
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.jobs.event_copies import is_copy
from django_pgbus.admin.jobs.list_base import TABLES, JobListAdmin
from django_pgbus.batches.models import Batch
from django_pgbus.batches.stats import BatchStats
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.queues.models import Archived, DeadLetter
from django_pgbus.reporting.job_status import StatusKind, Text
from django_pgbus.reporting.masking import Code
from django_pgbus.reporting.steps import PAGE_SIZE, JobSteps, ShownStep, read_steps
from django_pgbus.tasks.masking import MASK
from django_pgbus.tasks.results import parsed_id
from django_pgbus.workflows import links
from django_pgbus.workflows.sql import STORED_LINKS

# --- The workflow parts of a job's page: its steps and what it is waiting for -------------------------------

PARAMETER: Final = "step"  # the number of the first step to list
MAX_INLINE_CHARACTERS: Final = 100  # A longer value is collapsed.
STATES: Final[dict[str, tuple[StatusKind, Text]]] = {
    "done": (StatusKind.READY, pgettext_lazy("state of a workflow step", "done")),
    "waiting": (StatusKind.WAITING, pgettext_lazy("state of a workflow step", "waiting")),
    "timed_out": (StatusKind.WAITING, pgettext_lazy("state of a workflow step", "timed out")),
    "failed": (StatusKind.LOST, pgettext_lazy("state of a workflow step", "failed")),
    "unfinished": (StatusKind.WAITING, pgettext_lazy("state of a workflow step", "not finished")),
}


def steps_of(request: HttpRequest, job: Any) -> JobSteps:
    """Return the page of the job's steps that the request asks for."""
    code = Code("handler" if is_copy(job) else "task", job.found_task)
    return read_steps(job.pk, code, job.payload, start=_start(request))


def steps_context(page: PgbusAdmin, request: HttpRequest, job: Any) -> dict[str, Any]:
    """Return the template context for the job's steps, which is empty if it has none."""
    found: JobSteps = job.steps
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


def _start(request: HttpRequest) -> int | None:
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
        "whole": payloads.pretty(step.value) if len(line) > MAX_INLINE_CHARACTERS else "",
        "open": step.number == _start(request),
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
    url = page.link(request, Batch, "change", quote(batch.id))
    return format_html('<a href="{}">{}</a>', url, text % counts) if url else text % counts


def _waiting(page: PgbusAdmin, request: HttpRequest, step: ShownStep) -> dict[str, str]:
    return {
        "number": formatting.number(step.number),
        "name": formatting.printable(step.name),
        "detail": _detail(page, request, step),
    }


# --- The "Chain" section of a job's page: the links before and after the job --------------------------------

MAX_NEIGHBOURS: Final = 20  # on each side of the job
MAX_ARGUMENT_CHARACTERS: Final = 300
PREVIOUS_RESULT: Final = "…"
LINK_STATES: Final = {
    "ready": _("ready"),
    "running": _("running"),
    "delayed": _("delayed"),
    "parked": _("parked"),
    "succeeded": _("succeeded"),
    "discarded": _("discarded"),
    "dead": _("dead letter"),
}


def chain_context(admin: JobListAdmin, request: HttpRequest, job: Any) -> dict[str, Any] | None:
    """Return the section's heading and rows, or None if the job is not a link or its chain is malformed."""
    try:
        chain = None if is_copy(job) else links.chain_in(job.payload)
    except InvalidPayload:
        return None
    if chain is None:
        return None
    here = chain.position
    stored = {row.id: row for row in STORED_LINKS.rows(ids=list(chain.ids))}
    furthest = max((index for index, id in enumerate(chain.ids) if id in stored), default=here)
    rows = []
    for index in range(max(0, here - MAX_NEIGHBOURS), min(len(chain.ids), here + MAX_NEIGHBOURS + 1)):
        id, link = chain.ids[index], chain.remaining[index - here - 1] if index > here else None
        row = {"number": index + 1, "is_current": index == here, "arguments": _arguments(link) if link else ""}
        if (found := stored.get(id)) is not None and found.state in LINK_STATES:
            url = "" if index == here else admin.link(request, TABLES[found.state], "change", quote(id))
            row |= {"id": str(id), "url": url, "state": LINK_STATES[found.state]}
        else:
            row["state"] = gettext("not enqueued") if index > furthest else gettext("finished and since deleted")
        task = found.task if found else link.task if link else ""
        rows.append(row | {"task": formatting.printable(task, MAX_ARGUMENT_CHARACTERS)})
    numbers = {"number": formatting.number(here + 1), "total": formatting.number(len(chain.ids))}
    return {"title": gettext("Chain: link %(number)s of %(total)s") % numbers, "rows": rows}


def _arguments(link: links.Link) -> str:
    """Return a later link's arguments on one line, with the sensitive ones masked."""
    if (shown := links.masked_arguments(link, None)) is None:
        return MASK
    args = [json.dumps(value, ensure_ascii=False) for value in shown[0]]
    if link.takes_result:
        args[0] = PREVIOUS_RESULT
    kwargs = [f"{name}={json.dumps(value, ensure_ascii=False)}" for name, value in shown[1].items()]
    return formatting.printable(formatting.shortened(f"({', '.join(args + kwargs)})", MAX_ARGUMENT_CHARACTERS))
