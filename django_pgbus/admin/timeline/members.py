"""The timeline's rows for other jobs: the members of a batch, chain or canvas, and the children of a workflow."""

from __future__ import annotations

from collections.abc import Sequence

from django.contrib.admin.utils import quote
from django.http import HttpRequest
from django.utils.translation import gettext, ngettext

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.jobs.labels import MODELS, last_error
from django_pgbus.admin.jobs.search import ALL_STATES
from django_pgbus.admin.timeline.chart import Row
from django_pgbus.batches import stats as batch_stats
from django_pgbus.operations.reporting.job_list import load_jobs
from django_pgbus.operations.reporting.job_status import SystemSnapshot, describe_job
from django_pgbus.operations.reporting.masking import Contents, listed_contents
from django_pgbus.storage.jobs import stats
from django_pgbus.storage.jobs.stats import ListedJob
from django_pgbus.storage.queues.models import DeadLetter, Message


def job_rows(page: PgbusAdmin, request: HttpRequest, ids: Sequence[int], snapshot: SystemSnapshot) -> dict[int, Row]:
    """Return a row for each of these jobs that still exists, by id. The number of queries does not depend on `ids`."""
    jobs = load_jobs(ids)
    snapshot = snapshot.with_details_of(jobs)
    # Only users who may view dead letters see their errors.
    dead_letters = (
        [job for job in jobs if job.place == stats.DEAD] if page.url_if_permitted(request, DeadLetter) else []
    )
    dead_contents = listed_contents(dead_letters)

    rows = {}
    for job in jobs:
        status = describe_job(job, snapshot)
        url = page.url_if_permitted(request, MODELS[job.place], "change", quote(job.id))
        has_started = job.started_at is not None
        has_ended = job.place in {stats.DONE, stats.DEAD}
        rows[job.id] = Row(
            text=formatting.path_html(job.task),
            url=url,
            anchor=f"job-{job.id}",
            # A job that has started shows its wait and then its run. Any other job shows only its wait.
            queued=job.enqueued_at if has_started else None,
            start=job.started_at if has_started else job.enqueued_at,
            end=job.since if has_ended else snapshot.pauses.now,
            waits=not has_started,
            kind=status.kind.value,
            state=status.state,
            reason=status.reason if url else "",
            detail=_detail(job, snapshot, dead_contents.get(job.id)),
        )
    return rows


def _detail(job: ListedJob, snapshot: SystemSnapshot, dead_contents: Contents | None) -> str:
    """Return a line such as "Job 7 · in queue mail · 3 attempts". It ends with the error in `dead_contents`, if any."""
    parts = [
        gettext("Job %(id)s") % {"id": job.id},
        gettext("in queue %(queue)s") % {"queue": formatting.printable(job.queue)},
    ]
    if due_at := snapshot.due_at(job):
        parts.append(gettext("due %(time)s") % {"time": formatting.timestamp(due_at)})
    if job.attempts > 1 or job.exception:
        parts.append(_attempts_text(job))
    if dead_contents is not None:
        parts.append(last_error(dead_contents))
    return " · ".join(part for part in parts if part)


def _attempts_text(job: ListedJob) -> str:
    if job.place == stats.DEAD:
        return formatting.dead_letter_summary(job.reason, job.attempts)
    return ngettext("%(number)s attempt", "%(number)s attempts", job.attempts) % {"number": job.attempts}


def batch_rows(
    page: PgbusAdmin, request: HttpRequest, batches: Sequence[int], per_state: int, snapshot: SystemSnapshot
) -> dict[int, list[Row]]:
    """
    Return, by batch, rows for its first dead, unfinished and finished members, and a link to any others.

    `per_state` is the most rows for each of these three groups of a batch.
    """
    # A group is (batch id, job ids), and a batch has up to three. The extra id tells whether a group has more members.
    groups = batch_stats.first_members(batches, per_state + 1) if batches else []
    listed_ids = [id for _batch, ids in groups for id in ids[:per_state]]
    rows_by_job = job_rows(page, request, listed_ids, snapshot)

    rows_by_batch: dict[int, list[Row]] = {batch: [] for batch in batches}
    for batch, ids in groups:
        rows_by_batch[batch] += [rows_by_job[id] for id in ids if id in rows_by_job]
        if len(ids) > per_state:
            members_url = page.url_if_permitted(request, Message, batch=batch, state=ALL_STATES)
            rows_by_batch[batch].append(Row(text=gettext("and more"), url=members_url))
    return rows_by_batch
