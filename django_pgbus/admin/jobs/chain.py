"""The "Chain" section of a job's page: the links before and after the job."""

from __future__ import annotations

import json
from typing import Any, Final

from django.contrib.admin.utils import quote
from django.http import HttpRequest
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.jobs.event_copies import is_copy
from django_pgbus.admin.jobs.list_base import TABLES, JobListAdmin
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.tasks.chaining import links
from django_pgbus.tasks.chaining.sql import STORED_LINKS
from django_pgbus.tasks.masking import MASK

MAX_NEIGHBOURS: Final = 20  # on each side of the job
MAX_ARGUMENT_CHARACTERS: Final = 300
PREVIOUS_RESULT: Final = "…"
STATES: Final = {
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
        if (found := stored.get(id)) is not None and found.state in STATES:
            url = "" if index == here else admin.link(request, TABLES[found.state], "change", quote(id))
            row |= {"id": str(id), "url": url, "state": STATES[found.state]}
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
