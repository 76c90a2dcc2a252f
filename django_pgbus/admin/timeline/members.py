"""The timeline's rows for other jobs: the members of a batch, chain or canvas, and the children of a workflow."""

from __future__ import annotations

from collections.abc import Sequence

from django.contrib.admin.utils import quote
from django.http import HttpRequest
from django.utils.translation import gettext, ngettext

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.jobs.labels import MODELS, last_error
from django_pgbus.admin.jobs.search_form import ALL_STATES
from django_pgbus.admin.timeline.chart import Row
from django_pgbus.batches import stats as batch_stats
from django_pgbus.jobs import stats
from django_pgbus.queues.models import DeadLetter, Message
from django_pgbus.reporting.job_status import SystemSnapshot, describe_job
from django_pgbus.reporting.keys import masked_jobs
from django_pgbus.reporting.masking import listed_contents


def job_rows(page: PgbusAdmin, request: HttpRequest, ids: Sequence[int], situation: SystemSnapshot) -> dict[int, Row]:
    """Return a row for each of these jobs that still exists, by id. The number of queries does not depend on `ids`."""
    jobs = masked_jobs(stats.jobs(ids)) if ids else []
    situation = situation.with_waits(jobs)
    # Only users who may view dead letters see their errors.
    errors = listed_contents([job for job in jobs if job.place == stats.DEAD] if page.link(request, DeadLetter) else [])
    rows = {}
    for job in jobs:
        status, due = describe_job(job, situation), formatting.timestamp(situation.due_at(job))
        url = page.link(request, MODELS[job.place], "change", quote(job.id))
        attempts = ngettext("%(number)s attempt", "%(number)s attempts", job.attempts) % {"number": job.attempts}
        if job.place == stats.DEAD:
            attempts = formatting.dead_letter_summary(job.reason, job.attempts)
        details = (
            gettext("Job %(id)s") % {"id": job.id},
            gettext("in queue %(queue)s") % {"queue": formatting.printable(job.queue)},
            due and gettext("due %(time)s") % {"time": due},
            attempts if job.attempts > 1 or job.exception else "",
            last_error(errors[job.id]) if job.id in errors else "",
        )
        rows[job.id] = Row(
            text=formatting.path_html(job.task),
            url=url,
            anchor=f"job-{job.id}",
            queued=job.started_at and job.enqueued_at,
            start=job.started_at or job.enqueued_at,
            end=job.since if job.place in {stats.DONE, stats.DEAD} else situation.pauses.now,
            waits=job.started_at is None,
            kind=status.kind.value,
            state=status.state,
            reason=status.reason if url else "",
            detail=" · ".join(filter(None, details)),
        )
    return rows


def batch_rows(
    page: PgbusAdmin, request: HttpRequest, batches: Sequence[int], most: int, situation: SystemSnapshot
) -> dict[int, list[Row]]:
    """Return, by batch, rows for its first `most` dead, unfinished and finished members, and a link to any others."""
    groups = batch_stats.first_members(batches, most + 1) if batches else []
    jobs = job_rows(page, request, [id for _, ids in groups for id in ids[:most]], situation)
    rows: dict[int, list[Row]] = {batch: [] for batch in batches}
    for batch, ids in groups:
        rows[batch] += [jobs[id] for id in ids if id in jobs]
        if len(ids) > most:
            rows[batch].append(
                Row(text=gettext("and more"), url=page.link(request, Message, batch=batch, state=ALL_STATES))
            )
    return rows
