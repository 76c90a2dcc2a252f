"""The timeline of a job: its own history and steps, among the other jobs of its chain or canvas."""

from __future__ import annotations

from dataclasses import replace
from heapq import merge
from operator import attrgetter
from typing import Any, Final

from django.http import HttpRequest
from django.utils.html import format_html
from django.utils.translation import gettext

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.timeline.chart import Row, chart
from django_pgbus.admin.timeline.history import history_rows
from django_pgbus.admin.timeline.members import job_rows
from django_pgbus.admin.timeline.steps import step_rows
from django_pgbus.conf import database
from django_pgbus.queues.models import DeadLetter
from django_pgbus.queues.stats import Count
from django_pgbus.reporting.external import MAX_MEMBERS
from django_pgbus.reporting.job import MAX_NEIGHBOURS

MAX_ARGUMENT_CHARACTERS: Final = 300


def job_timeline(page: PgbusAdmin, request: HttpRequest, job: Any) -> dict[str, Any]:
    """Return the context of `timeline.html` for a job's page."""
    now = job.situation.pauses.now
    until = getattr(job, "finished_at", None) or getattr(job, "died_at", now)
    steps, notes = step_rows(page, request, job, until)
    own = list(merge(history_rows(job, steps, until), steps, key=attrgetter("start")))
    members, position = (_canvas if job.view.canvas else _chain)(page, request, job)
    if job.pk not in members:
        return chart([*own, *members.values()], now, notes)
    members[job.pk] = replace(members[job.pk], current=True, url="", detail="", children=own)
    return chart(list(members.values()), now, [position, *notes])


def _canvas(page: PgbusAdmin, request: HttpRequest, job: Any) -> tuple[dict[int, Row], str]:
    """Return the rows of the job's neighbours in its Celery canvas and of the first dead members by id, and a note."""
    ids = job.view.canvas
    here = ids.index(job.pk)
    dead = DeadLetter.objects.using(database()).filter(pk__in=ids).order_by("pk").values_list("pk", flat=True)
    shown = [*ids[max(here - MAX_NEIGHBOURS, 0) : here + MAX_NEIGHBOURS + 1], *dead[:MAX_NEIGHBOURS]]
    rows = job_rows(page, request, shown, job.situation)
    numbers = {"shown": len(rows), "total": formatting.count(Count(len(ids), len(ids) >= MAX_MEMBERS))}
    return dict(sorted(rows.items())), gettext("Jobs of this Celery canvas: %(shown)s of %(total)s") % numbers


def _chain(page: PgbusAdmin, request: HttpRequest, job: Any) -> tuple[dict[int, Row], str]:
    """Return the rows of the links around the job by id, and a note on the job's position among them."""
    links, total = job.view.chain()
    stored = job_rows(page, request, [link.id for link in links], job.situation)
    rows = {}
    for link in links:
        absent = gettext("not enqueued") if link.state == "pending" else gettext("finished and since deleted")
        task = formatting.path_html(formatting.shortened(link.task, MAX_ARGUMENT_CHARACTERS))
        text = format_html("{}. {}{}", link.number, task, formatting.shortened(link.arguments, MAX_ARGUMENT_CHARACTERS))
        rows[link.id] = replace(stored[link.id], text=text) if link.id in stored else Row(text=text, state=absent)
    number = next((link.number for link in links if link.id == job.pk), 1)
    return rows, gettext("Chain: link %(number)s of %(total)s") % {"number": number, "total": total}
