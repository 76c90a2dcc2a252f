"""The list half of the job pages' base class: searching, the shared columns, and finding a job that has moved."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, ClassVar, Final

from django.contrib import admin, messages
from django.contrib.admin.utils import quote, unquote
from django.db.models import Model, Q, QuerySet
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.lists import LinkedValueFilter
from django_pgbus.admin.common.params import clean_parameter
from django_pgbus.admin.jobs.event_copies import (
    EVENT_ORDERING,
    EventCopiesAdmin,
    filter_by_event,
    parse_event_id,
    selects_event_copies,
)
from django_pgbus.admin.jobs.labels import MODELS, TABLES, Cells, arguments_html, progress_bar, topic
from django_pgbus.admin.jobs.search_form import STATE_GROUPS, JobSearch
from django_pgbus.admin.jobs.tabs import tab_of, tabs
from django_pgbus.jobs import operations
from django_pgbus.progress import reporting as progress
from django_pgbus.queues import stats as queue_stats
from django_pgbus.queues.models import Archived, BlockedExecution, DeadLetter, Delayed, Message
from django_pgbus.reporting import external, job_status, keys
from django_pgbus.reporting.formatting import path_html, status_html
from django_pgbus.reporting.job_status import DisplayStatus, SystemSnapshot, Text
from django_pgbus.reporting.masking import Codes, listed_contents
from django_pgbus.tasks.results import parsed_id
from django_pgbus.worker.models import Worker

MAX_SUGGESTED_QUEUES: Final = 100
MOVED_MESSAGES: Final[dict[type[Model], Text]] = {
    Message: _("Job %(id)s is ready or running."),
    Delayed: _("Job %(id)s is delayed."),
    BlockedExecution: _("Job %(id)s is parked, waiting for a concurrency slot or a uniqueness key."),
    Archived: _("Job %(id)s is finished."),
    DeadLetter: _("Job %(id)s is a dead letter."),
}


class BatchFilter(LinkedValueFilter):
    """Show only the jobs of one batch. The batch's page links to this filter."""

    title = _("batch")
    parameter_name = "batch"

    def chosen(self, queryset: QuerySet[Any], value: str) -> QuerySet[Any]:
        """
        Return the batch's jobs.

        The filter compares the batch id with a range instead of using equality, so that only the index on batch ids can
        provide the sort order, which makes PostgreSQL choose that index (see `batches/sql.py`).
        """
        id = parsed_id(value)
        return queryset.none() if id is None else queryset.filter(batch_id__range=(id, id))


class JobListAdmin(EventCopiesAdmin):
    """The admin page for one job table. The URL of a job that has moved to another table redirects there."""

    heavy: ClassVar[tuple[str, ...]] = ("payload", "errors", "constraints")
    listed_states: ClassVar[tuple[str, ...]] = ()  # The states that this list's search form has selected.
    search_fields = ("id",)  # Makes Django show the search box; get_search_results() does the search.
    search_help_text = _("A job ID, an event ID, or part of a task path or topic")
    sortable_by: ClassVar[tuple[str, ...]] = ("job",)
    list_display_links = ("job",)

    def searches_text(self, term: str) -> bool:
        """Return whether the search term must be matched against task paths and topics, which are not indexed."""
        term = term.strip()
        return bool(term) and parsed_id(term) is None and parse_event_id(term) is None

    def get_ordering(self, request: HttpRequest) -> Any:
        """Return the ordering. A batch's jobs and jobs that deliver events come newest first, to match their indexes."""
        if str(BatchFilter.parameter_name) in request.GET:
            return ("-batch_id", "-id")
        return EVENT_ORDERING if selects_event_copies(request) else super().get_ordering(request)

    def get_search_results(
        self, request: HttpRequest, queryset: QuerySet[Any], search_term: str
    ) -> tuple[QuerySet[Any], bool]:
        """Search by job id, external id or event id, or for a substring of the task path or topic."""
        term = search_term.strip()
        if not term:
            return queryset, False
        if (pk := parsed_id(term)) is not None:
            return queryset.filter(pk=pk), False
        if ids := external.find_jobs(term):
            return queryset.filter(pk__in=ids), False
        if (event := parse_event_id(term)) is not None:
            return filter_by_event(queryset, event), False
        return queryset.filter(Q(task__icontains=term) | Q(topic__icontains=term)), False

    def extend_list_context(self, request: HttpRequest, context: dict[str, Any]) -> None:
        """Add the tabs, the search form and the rows' arguments. Link to a job that was searched for in the wrong table."""
        super().extend_list_context(request, context)
        listed: Any = context["cl"]
        context["pgbus_tabs"] = tabs(self, request, tab_of(self, request))
        rows = listed.result_list
        snapshot = rows[0].situation if rows else job_status.read_snapshot()
        search = self._equivalent_search(request)
        cells = self.cells(request, search)
        contents = listed_contents(rows)
        for row in rows:
            row.cells, row.contents, row.exception = cells, contents[row.pk], contents[row.pk].attempts[0].exception
        if cells.jobs_url:  # Without access to the combined list, the page keeps Django's search box.
            context["pgbus_search"] = self.search_form(request, search, rows, snapshot)
        if not self.searches_text(listed.query):
            context["pgbus_now"] = formatting.clock(snapshot.pauses.now)
        if not listed.result_list and (pk := parsed_id(listed.query.strip())):
            context["pgbus_elsewhere"] = self._moved_notice(request, pk)

    def _equivalent_search(self, request: HttpRequest) -> JobSearch:
        """Return the search of the combined list that comes closest to this list with its filters."""
        chosen = request.GET.get("state") or request.GET.get("outcome") or ""
        values = {name: clean_parameter(request.GET, name) for name in ("q", "queue")}
        values["state"] = chosen if chosen in STATE_GROUPS else ",".join(self.listed_states)
        return JobSearch({name: value for name, value in values.items() if value})

    def visible_places(self, request: HttpRequest) -> list[str]:
        """Return the job tables that the user may view."""
        return [place for place, model in MODELS.items() if self.link(request, model)]

    def cells(self, request: HttpRequest, search: JobSearch) -> Cells:
        """Return the renderer of the cells whose links narrow `search`."""
        return Cells(search=search, jobs_url=self.link(request, Message), workers_url=self.link(request, Worker))

    def search_form(
        self, request: HttpRequest, search: JobSearch, jobs: Sequence[Any], snapshot: SystemSnapshot
    ) -> dict[str, Any]:
        """Return the search form's context. It suggests the tasks and exceptions of `jobs`, and all queues and workers."""
        return search.form(
            self.link(request, Message),
            self.visible_places(request),
            tasks=(job.task for job in jobs),
            queues=queue_stats.names(MAX_SUGGESTED_QUEUES),
            exceptions=(getattr(job, "exception", None) for job in jobs),
            workers=snapshot.workers if self.link(request, Worker) else (),
        )

    @admin.display(description=_("task"))
    def task_and_arguments(self, obj: Any) -> SafeString:
        """Return the task's path as a link that filters by it, and the masked arguments."""
        return format_html("{}{}", _with_notes(obj.cells.task(obj.task), obj), arguments_html(obj.contents.preview))

    @admin.display(description=_("queue"))
    def queue_link(self, obj: Any) -> Any:
        """Return the queue's name as a link that filters by it."""
        return obj.cells.queue(obj.queue)

    @admin.display(description=_("worker"))
    def worker_link(self, obj: Any) -> Any:
        """Return the worker that is running the job, if any."""
        return obj.cells.worker(obj.worker if obj.leased_until else None, obj.situation)

    @admin.display(description=_("ID"), ordering="id")
    def job(self, obj: Any) -> str:
        """Return the id without thousands separators, as it appears in logs."""
        return str(obj.pk)

    @admin.display(description=_("task"))
    def task_path(self, obj: Any) -> SafeString:
        """Return the task's path, with a warning if it cannot be imported, and the topic if the job delivers an event."""
        return _with_notes(path_html(obj.task), obj)

    @admin.display(description=_("state"))
    def state(self, obj: Any) -> SafeString:
        """Return the job's status label, and its progress if it is running and has reported any."""
        if obj.progress is None or self.model is not Message:
            return status_html(obj.standing)
        bar = progress_bar(obj.pk, obj.progress, obj.standing, obj.contents, in_list=True)
        return format_html("{} {}", status_html(obj.standing), bar)

    @admin.display(description=_("enqueued at"))
    def enqueued(self, obj: Any) -> str:
        """Return when the job was first enqueued."""
        return formatting.timestamp(obj.enqueued_at)

    def attach_display_data(self, rows: Sequence[Any]) -> None:
        """Attach to each row its status and its task or handler (None if the import fails), and mask secret keys."""
        codes = Codes()
        situation = job_status.read_snapshot().with_waits(rows)
        loaded = [row for row in rows if "constraints" not in row.get_deferred_fields()]
        masked = keys.masked_constraints((row.pk, row.task, row.constraints) for row in loaded)
        reported = {} if self.model in {Delayed, BlockedExecution} else progress.read(row.pk for row in rows)
        for row in rows:
            row.progress = reported.get(row.pk)
            if row.pk in masked:
                row.constraints = masked[row.pk]
            row.code = codes.of(row.task, row.topic, row.event_id)
            row.situation = situation
            row.standing = self.standing(row)

    def standing(self, row: Any) -> DisplayStatus | None:
        """Return the status of a row. Subclasses override this; None means that no status is shown."""
        return None

    # --- jobs in other tables -----------------------------------------------------------------------------

    def _get_obj_does_not_exist_redirect(
        self, request: HttpRequest, opts: Any, object_id: str
    ) -> HttpResponseRedirect | HttpResponse:
        """Redirect to the job's current page. Jobs move between tables as their state changes."""
        pk = parsed_id(unquote(object_id))
        if pk is not None and (found := self._moved_notice(request, pk)):
            self.message_user(request, found["text"], messages.INFO)
            return HttpResponseRedirect(found["url"])
        missing: HttpResponse = super()._get_obj_does_not_exist_redirect(request, opts, object_id)  # type: ignore[misc]
        return missing

    def current_url(self, request: HttpRequest, pk: Any) -> str:
        """Return the URL of the job's page, which changes with its state, or "" if the user cannot view one."""
        found = operations.find(pk)
        return self.link(request, TABLES[found.state], "change", quote(pk)) if found else ""

    def _moved_notice(self, request: HttpRequest, pk: int) -> dict[str, str]:
        found = operations.find(pk)
        if found is None or TABLES[found.state] is self.model:
            return {}
        url = self.link(request, TABLES[found.state], "change", quote(pk))
        return {"url": url, "text": MOVED_MESSAGES[TABLES[found.state]] % {"id": pk}} if url else {}


def _with_notes(shown: SafeString, obj: Any) -> SafeString:
    if not obj.code.importable:
        shown = format_html('{} <span class="pgbus-mark">{}</span>', shown, _("cannot be imported here"))
    return format_html('{}<br><span class="pgbus-quiet">{}</span>', shown, topic(obj)) if topic(obj) else shown
