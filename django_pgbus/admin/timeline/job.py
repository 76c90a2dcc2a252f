"""The timeline of a job: its own history and steps, among the other jobs of its chain or Celery canvas."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime
from heapq import merge
from operator import attrgetter
from typing import Any, Final, NamedTuple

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
from django_pgbus.operations.reporting.external import MAX_SHOWN_CANVAS_JOBS
from django_pgbus.operations.reporting.job import MAX_NEIGHBOURS
from django_pgbus.storage.queues.models import DeadLetter
from django_pgbus.storage.queues.stats import Count

MAX_ARGUMENT_CHARACTERS: Final = 300


class Members(NamedTuple):
    """The part of a chain or a canvas that a job's timeline shows, in the order of display."""

    rows_by_job_id: dict[int, Row]
    note: str  # such as "Chain: link 2 of 5"


def job_timeline(page: PgbusAdmin, request: HttpRequest, job: Any) -> dict[str, Any]:
    """Return the context of `timeline.html` for a job's page."""
    now = job.snapshot.pauses.now
    until = _ended_at(job) or now
    steps, step_notes = step_rows(page, request, job, until)
    own_rows = list(merge(history_rows(job, steps, until), steps, key=attrgetter("start")))

    members = _canvas_members(page, request, job) if job.view.canvas else _chain_members(page, request, job)
    if job.pk not in members.rows_by_job_id:  # Most jobs are in neither, and then there are no members.
        return chart([*own_rows, *members.rows_by_job_id.values()], now, step_notes)
    # The job's own rows go below its row among the members, and make that row's link and summary unnecessary.
    members.rows_by_job_id[job.pk] = replace(
        members.rows_by_job_id[job.pk], current=True, url="", detail="", children=own_rows
    )
    return chart(list(members.rows_by_job_id.values()), now, [members.note, *step_notes])


def _ended_at(job: Any) -> datetime | None:
    """Return when the job finished or became a dead letter. The other tables have neither column."""
    return getattr(job, "finished_at", None) or getattr(job, "died_at", None)


def _canvas_members(page: PgbusAdmin, request: HttpRequest, job: Any) -> Members:
    """Return the job's neighbours in its Celery canvas, and the first dead letters of that canvas wherever they are."""
    ids = job.view.canvas  # at most `MAX_SHOWN_CANVAS_JOBS`, oldest first
    position = ids.index(job.pk)
    neighbour_ids = ids[max(position - MAX_NEIGHBOURS, 0) : position + MAX_NEIGHBOURS + 1]
    dead_ids = DeadLetter.objects.using(database()).filter(pk__in=ids).order_by("pk").values_list("pk", flat=True)
    rows = job_rows(page, request, [*neighbour_ids, *dead_ids[:MAX_NEIGHBOURS]], job.snapshot)

    total = formatting.count(Count(len(ids), more=len(ids) >= MAX_SHOWN_CANVAS_JOBS))
    note = gettext("Jobs of this Celery canvas: %(shown)s of %(total)s") % {"shown": len(rows), "total": total}
    return Members({id: rows[id] for id in sorted(rows)}, note)


def _chain_members(page: PgbusAdmin, request: HttpRequest, job: Any) -> Members:
    """Return the links around the job in its chain, including those that have no job yet or have none any more."""
    links, total = job.view.chain()
    rows_of_jobs = job_rows(page, request, [link.id for link in links], job.snapshot)
    rows = {}
    for link in links:
        task = formatting.path_html(formatting.shortened(link.task, MAX_ARGUMENT_CHARACTERS))
        arguments = formatting.shortened(link.arguments, MAX_ARGUMENT_CHARACTERS)
        text = format_html("{}. {}{}", link.number, task, arguments)
        if link.id in rows_of_jobs:
            rows[link.id] = replace(rows_of_jobs[link.id], text=text)
        elif link.state == "pending":  # The chain has not reached this link.
            rows[link.id] = Row(text=text, state=gettext("not enqueued"))
        else:
            rows[link.id] = Row(text=text, state=gettext("finished and since deleted"))
    number = next((link.number for link in links if link.id == job.pk), 1)
    return Members(rows, gettext("Chain: link %(number)s of %(total)s") % {"number": number, "total": total})
