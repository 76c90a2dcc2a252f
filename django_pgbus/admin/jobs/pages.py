"""The admin pages for ready and running jobs, delayed jobs and finished jobs."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Final

from django.contrib import admin
from django.core.paginator import Page
from django.db.models import Func, QuerySet, TextField
from django.http import HttpRequest
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.text import capfirst
from django.utils.translation import gettext, ngettext, pgettext_lazy
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.limits import BoundedPaginator
from django_pgbus.admin.common.lists import (
    FieldChoiceFilter,
    QueueFilter,
    RunningFilter,
    UnindexedQueueFilter,
    field_filter,
    id_in,
)
from django_pgbus.admin.jobs import labels as job_labels
from django_pgbus.admin.jobs.actions import DISCARD, DISCARD_SERIES, HAND_BACK, RUN_NOW
from django_pgbus.admin.jobs.all_jobs import AllJobsAdmin
from django_pgbus.admin.jobs.base import BaseJobAdmin
from django_pgbus.admin.jobs.event_copies import EventFilter, EventsFilter
from django_pgbus.admin.jobs.list_base import BatchFilter
from django_pgbus.admin.jobs.search_form import FINISHED
from django_pgbus.jobs.outcomes import EXPIRED
from django_pgbus.jobs.stats import discard_reason
from django_pgbus.queues import stats
from django_pgbus.queues.models import Archived, Delayed
from django_pgbus.reporting import job_status
from django_pgbus.reporting.job_status import DisplayStatus, StatusKind

DUE_FIRST_NOTICE: Final = _("Only the jobs that are due first in each queue were searched.")
TASK_FIELDSET: Final[Any] = (_("Task"), {"fields": ("task_path", "arguments")})


class MessageAdmin(AllJobsAdmin):
    """The admin page for ready and running jobs. Without a filter, it lists jobs in all states."""

    job_actions = (HAND_BACK, DISCARD)
    listed_states = ("ready", "running")
    list_display = ("job", "task_and_arguments", "queue_link", "state", "worker_link", "elapsed", "attempts")
    list_filter = (RunningFilter, EventsFilter, EventFilter, BatchFilter, QueueFilter)
    ordering = ("-id",)
    fieldsets = (
        TASK_FIELDSET,
        (_("Queue"), {"fields": ("queue", "priority", "in_line_since", "place", "enqueued")}),
        (
            pgettext_lazy("noun: the execution of a job", "Run"),
            {"fields": ("attempts", "delivery", "worker_now", "claimed", "lease", "suspicion")},
        ),
    )

    def standing(self, row: Any) -> DisplayStatus:
        """Return the status of a ready or running job."""
        return job_status.flag_missing_task(
            job_status.describe_queued(row, row.situation), has_code=row.code.importable
        )

    def get_object(self, request: HttpRequest, object_id: str, from_field: str | None = None) -> Any:
        """Return the job. If it is ready, also attach the number of jobs ahead of it."""
        job = super().get_object(request, object_id, from_field)
        if job is not None:
            waits = job.leased_until is None
            job.ahead = stats.ahead(job.queue, job.priority, job.suspect, job.position) if waits else None
        return job

    @admin.display(description=_("time in state"))
    def elapsed(self, obj: Any) -> str:
        """Return how long the job has been running or, if it is ready, waiting."""
        since = obj.claimed_at if obj.leased_until and obj.claimed_at else obj.ready_at
        return formatting.between(since, obj.situation.pauses.now)

    @admin.display(description=_("suspect"))
    def suspicion(self, obj: Any) -> str:
        """Return whether the job is a suspect: one that was running when its worker process died."""
        return (
            gettext("yes: a worker process exited while running this job, so it runs in isolation")
            if obj.suspect
            else gettext("no")
        )

    @admin.display(description=_("position in queue"))
    def place(self, obj: Any) -> str:
        """Return the number of jobs ahead of this one in its queue."""
        if obj.ahead is None:
            return gettext("claimed by a worker")
        if not obj.ahead:
            return gettext("next in its queue")
        text = ngettext("%(number)s job is ahead of it", "%(number)s jobs are ahead of it", obj.ahead.number)
        return text % {"number": formatting.count(obj.ahead)}

    @admin.display(description=_("ready since"))
    def in_line_since(self, obj: Any) -> str:
        """Return when the job became ready."""
        return job_labels.since(obj.ready_at, obj.situation.pauses.now)

    @admin.display(description=_("worker"))
    def worker_now(self, obj: Any) -> str:
        """Return the worker that currently holds the job."""
        return self.worker_name(obj) if obj.leased_until else self.get_empty_value_display()

    @admin.display(description=_("claimed at"))
    def claimed(self, obj: Any) -> str:
        """Return when the worker claimed the job."""
        return (
            job_labels.since(obj.claimed_at, obj.situation.pauses.now)
            if obj.leased_until
            else self.get_empty_value_display()
        )

    @admin.display(description=_("leased until"))
    def lease(self, obj: Any) -> str:
        """Return when the job's lease expires unless the worker renews it."""
        return formatting.timestamp(obj.leased_until) or self.get_empty_value_display()


class DueOrderPaginator(BoundedPaginator):
    """Page through delayed jobs in order of their due time, which is indexed only within each queue."""

    queue: str | None = None
    latest_first = False

    def page(self, number: Any) -> Page[Any]:
        """Return a page, found by merging the first entries of each queue instead of sorting the table."""
        number = self.validate_number(number)
        offset = (number - 1) * self.per_page
        ids = stats.ids_by_due_time(offset, self.per_page, queue=self.queue, latest_first=self.latest_first)
        rows: Any = self.object_list
        found = {row.pk: row for row in rows.filter(id_in(ids)).order_by()}
        return Page([found[id] for id in ids if id in found], number, self)


class DelayedAdmin(BaseJobAdmin):
    """The admin page for jobs that are due at a later time, including retries."""

    job_actions = (RUN_NOW, DISCARD)
    listed_states = ("delayed",)
    list_display = ("job", "task_and_arguments", "queue_link", "state", "due", "attempts")
    list_filter = (
        field_filter("reason", _("reason"), stats.soonest_ids, DUE_FIRST_NOTICE),
        EventsFilter,
        EventFilter,
        BatchFilter,
        QueueFilter,
    )
    ordering = ("due_at",)
    sortable_by = ("job", "due")
    fieldsets = (
        TASK_FIELDSET,
        (_("Delay"), {"fields": ("due", "queue", "priority", "enqueued")}),
        (pgettext_lazy("noun: the execution of a job", "Run"), {"fields": ("attempts", "delivery")}),
    )

    def get_queryset(self, request: HttpRequest) -> QuerySet[Any]:
        """
        Annotate each job with its own limit on attempts, if it has one.

        The limit is read from the record of the job's last error, because lists do not load payloads.
        """
        limit = Func("errors", template="(%(expressions)s -> -1 ->> 'max_attempts')", output_field=TextField())
        rows: QuerySet[Any] = super().get_queryset(request).annotate(own_max_attempts=limit)
        return rows

    def get_paginator(self, request: HttpRequest, queryset: Any, per_page: int, *args: Any, **kwargs: Any) -> Any:
        """Use the index for a list that is sorted by due time. Other filters than the queue leave few rows to sort."""
        first = next(iter(queryset.query.order_by), None)
        if first not in {"due_at", "-due_at"} or any(
            request.GET[name] for name in request.GET.keys() - {"o", "p", "queue"}
        ):
            return super().get_paginator(request, queryset, per_page, *args, **kwargs)
        paginator = DueOrderPaginator(queryset, per_page, *args, **kwargs)
        paginator.queue, paginator.latest_first = request.GET.get("queue"), first == "-due_at"
        return paginator

    def standing(self, row: Any) -> DisplayStatus:
        """Return the status of a delayed job. For a retry, include the next attempt."""
        status = job_status.flag_missing_task(
            job_status.describe_delayed(row, row.situation), has_code=row.code.importable
        )
        if status.kind is StatusKind.WAITING and row.reason == Delayed.Reason.RETRY:
            return replace(status, reason=f"{status.reason} {job_labels.next_attempt(row, row.code)}")
        return status

    @admin.display(description=_("due at"), ordering="due_at")
    def due(self, obj: Any) -> str:
        """Return the job's due time, both as a timestamp and relative to now."""
        if obj.situation.waits_without_timeout(obj):
            return gettext("no timeout")
        return f"{formatting.timestamp(obj.due_at)} ({job_labels.relative(obj.due_at, obj.situation.pauses.now)})"


class OutcomeFilter(FieldChoiceFilter):
    """Filter finished jobs by outcome. Cancelled and expired jobs are two kinds of discarded jobs."""

    title = _("outcome")
    parameter_name = "outcome"

    def lookups(self, request: HttpRequest, model_admin: Any) -> Iterator[tuple[str, Any]]:
        """Return the stored outcomes, and the two that the list derives from a job's note."""
        yield from super().lookups(request, model_admin)
        yield "cancelled", capfirst(gettext("cancelled"))
        yield "expired", capfirst(gettext("expired"))

    def chosen(self, queryset: QuerySet[Any], value: str) -> QuerySet[Any]:
        """Return the jobs with this outcome. The notes are those that `discard_reason()` reads."""
        notes = {"cancelled": "", "expired": EXPIRED}
        if value in notes:
            return queryset.filter(outcome=Archived.Outcome.DISCARDED, note=notes[value])
        return super().chosen(queryset, value)


class ArchivedAdmin(BaseJobAdmin):
    """The admin page for finished jobs: succeeded, skipped or discarded."""

    heavy = ("payload", "errors", "constraints", "result")
    may_hold_locks = False
    detail_actions = (DISCARD_SERIES,)
    reach = "finished_at"
    listed_states = (FINISHED,)
    list_display = ("job", "task_and_arguments", "queue_link", "state", "ran_for", "attempts", "finished")
    list_filter = (OutcomeFilter, EventsFilter, EventFilter, BatchFilter, UnindexedQueueFilter)
    ordering = ("-finished_at",)
    sortable_by = ("job", "finished")
    fieldsets = (
        TASK_FIELDSET,
        (_("Outcome"), {"fields": ("result_text", "note_text", "finished", "ran_for")}),
        (
            pgettext_lazy("noun: the execution of a job", "Run"),
            {"fields": ("queue", "priority", "attempts", "delivery", "worker_name", "started", "enqueued")},
        ),
    )

    def standing(self, row: Any) -> DisplayStatus:
        """Return the job's outcome as a status."""
        if discard_reason(row.outcome, row.note) == "other":
            return job_status.describe_finished(row.outcome, _("The job was discarded and will not run again."))
        if row.outcome != Archived.Outcome.SUCCEEDED:
            return job_labels.ended(row.outcome, row.note, row.attempts)
        took = formatting.between(row.started_at, row.finished_at)
        reason = gettext("Its last run took %(age)s.") % {"age": took} if took else ""
        return job_status.describe_finished(row.outcome, reason)

    @admin.display(description=_("ran for"))
    def ran_for(self, obj: Any) -> str:
        """Return how long the job's last run took."""
        return formatting.between(obj.started_at, obj.finished_at) or self.get_empty_value_display()

    @admin.display(description=_("finished at"), ordering="finished_at")
    def finished(self, obj: Any) -> str:
        """Return when the job finished."""
        return formatting.timestamp(obj.finished_at)

    @admin.display(description=_("note"))
    def note_text(self, obj: Any) -> str:
        """Return the note stored with the finished job. For a skipped job, explain why it was skipped."""
        return job_labels.note(obj.outcome, obj.note) or self.get_empty_value_display()

    @admin.display(description=_("result"))
    def result_text(self, obj: Any) -> SafeString | str:
        """Return the task's return value, with the values of sensitive arguments removed."""
        if obj.outcome != Archived.Outcome.SUCCEEDED:
            return self.get_empty_value_display()
        return format_html("<pre>{}</pre>", "" if obj.result is None else formatting.pretty(obj.view.result))
