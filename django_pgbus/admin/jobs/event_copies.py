"""
Show event copies in the job pages.

Publishing an event creates one job per subscribed handler, called a copy. Copies appear in the same lists as other
jobs. A copy's page shows the published event and links to the other handlers' copies.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, Final

from django.contrib import admin
from django.contrib.admin.utils import quote
from django.http import HttpRequest
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin, timestamp_field
from django_pgbus.admin.entries import jobs_page
from django_pgbus.admin.jobs import labels as job_labels
from django_pgbus.admin.jobs.actions import JobActionAdmin
from django_pgbus.admin.jobs.search import ALL_STATES, JobSearch
from django_pgbus.events import stats
from django_pgbus.events.models import Subscription
from django_pgbus.events.processed_events import is_rerun
from django_pgbus.events.stats import MAX_COPIES, Copy
from django_pgbus.operations.reporting.awaited_code import need_of
from django_pgbus.operations.reporting.formatting import path_html, topic_html
from django_pgbus.operations.reporting.job_list import load_jobs
from django_pgbus.operations.reporting.job_status import SystemSnapshot
from django_pgbus.operations.reporting.masking import Code, Codes, Contents
from django_pgbus.storage.formats.document import rerun_in
from django_pgbus.storage.jobs.stats import PARKED
from django_pgbus.storage.queues.models import BlockedExecution, Delayed

# The fields that a copy's page shows in place of a task's field. The result has no replacement, because a handler's
# return value is not stored.
EVENT_FIELD_REPLACEMENTS: Final[dict[str, tuple[str, ...]]] = {"enqueued": ("published",), "result_text": ()}


def visible(page: PgbusAdmin, request: HttpRequest, copies: Sequence[Copy]) -> list[Copy]:
    """Filter the jobs that deliver an event, keeping those in tables that the user may view."""
    places = {copy.place for copy in copies}
    visible_places = {place for place in places if page.url_if_permitted(request, job_labels.MODELS[place])}
    return [copy for copy in copies if copy.place in visible_places]


def copy_rows(
    page: PgbusAdmin,
    request: HttpRequest,
    copies: Sequence[Copy],
    snapshot: SystemSnapshot,
    errors: Mapping[int, Contents],
) -> list[dict[str, Any]]:
    """
    Return template rows for jobs that deliver events. Links and buttons are included only if the user has permission.

    A row shows its last error only if `errors` has the masked contents for its job's id.
    """
    codes = Codes()
    key_cells = _key_cells(page, request, copies)
    rows = []
    for copy in copies:
        code = codes.of(copy.task, copy.topic, copy.event_id)
        model = job_labels.MODELS[copy.place]
        table_admin = jobs_page(page, model)  # None if the site has not registered that table
        age = formatting.between(copy.enqueued_at, snapshot.pauses.now)
        rows.append(
            {
                "job": str(copy.id),
                "url": page.url_if_permitted(request, model, "change", quote(copy.id)),
                "topic": topic_html(copy.topic),
                "path": path_html(copy.task),
                "name": formatting.printable(copy.task),
                "importable": code.importable,
                "queue": formatting.printable(copy.queue),
                "event_id": copy.event_id,
                "event": str(copy.event_id),
                "event_url": page.url_if_permitted(request, Subscription, q=copy.event_id),
                "standing": job_labels.standing(copy, snapshot),
                "due": _due(copy, code),
                "error": job_labels.last_error(errors[copy.id]) if copy.id in errors else "",
                "published": gettext("%(age)s ago") % {"age": age},
                "ended": formatting.timestamp(copy.ended_at),
                "ran_for": formatting.between(copy.started_at, copy.ended_at),
                "decisions": table_admin.buttons(request, copy.id, copy) if table_admin else [],
                **key_cells.get(copy.id, {}),
            }
        )
    return rows


def _key_cells(page: PgbusAdmin, request: HttpRequest, copies: Sequence[Copy]) -> dict[int, dict[str, str]]:
    """Return, by job id, the masked name of the key that a parked job waits for, and the list of that key's jobs."""
    # The key of a job that waits for newer code is internal.
    ids = [copy.id for copy in copies if copy.key and not need_of(copy.waits_for, copy.key)]
    list_url = partial(page.url_if_permitted, request, BlockedExecution)
    return {
        job.id: {
            "key": formatting.shortened(job_labels.key_name(job.key, job), job_labels.MAX_KEY_CHARACTERS),
            "key_url": list_url(waits_for=job.waits_for, key=job_labels.key_reference(job.key, job)),
        }
        for job in load_jobs(ids, [PARKED])
        if job.key
    }


def link_to_the_rest(page: PgbusAdmin, request: HttpRequest, copies: Sequence[Copy], shown: int) -> dict[str, Any]:
    """
    Return what a table of one event's jobs says if the event has more than were read: their list, newest first.

    `copies` are the jobs that were read, including those that the user may not view. The table has `shown` of them.
    """
    if len(copies) <= MAX_COPIES:
        return {}
    for model in job_labels.MODELS.values():  # The list is open to a user who may view any job table.
        table_admin: Any = jobs_page(page, model)  # Its class is defined in a module that imports this one.
        if table_admin and page.url_if_permitted(request, model):
            search = JobSearch({"event": str(copies[0].event_id), "state": ALL_STATES})
            link = {"label": _("Jobs"), "url": table_admin.list_url() + search.query_string()}
            return {"most": formatting.number(shown), "lists": [link]}
    return {}


def _due(copy: Copy, code: Code) -> str:
    """Return when an event's delayed job is due and, for a retry, the number of the next attempt."""
    if copy.due_at is None:
        return ""
    due = gettext("due %(time)s") % {"time": formatting.timestamp(copy.due_at)}
    if copy.reason != Delayed.Reason.RETRY:
        return due

    number = formatting.number(copy.attempts + 1)
    if code.max_attempts:
        text = ngettext("attempt %(number)s of %(most)s", "attempt %(number)s of %(most)s", code.max_attempts)
        attempt = text % {"number": number, "most": formatting.number(code.max_attempts)}
    else:
        attempt = gettext("attempt %(number)s") % {"number": number}
    return gettext("%(attempt)s, %(due)s") % {"attempt": attempt, "due": due}


def _event_part(job: Any, name: str) -> Any:
    """Return the masked "payload" or "headers" of an event or a stream entry."""
    document = job.view.document  # {"payload": ..., "headers": ...}, or only the mask if the contents are hidden
    return document.get(name) if isinstance(document, dict) else document


def _event_fields(job: Any) -> tuple[str, ...]:
    """Return the fields that describe a job's event and its handler."""
    fields = ["rerun_text", "topic_text"] if rerun_in(job.payload) else ["topic_text"]
    # A rerun is marked as idempotent even if its handler is not.
    if job.view.constraints.idempotent and not is_rerun(job.constraints):
        fields.append("counts_once")
    if job.view.external_id:
        fields.append("external_id")
    fields += ["event_text", "handler_path", "payload_text"]
    # If the contents are masked as a whole, the headers would show only the mask.
    if _event_part(job, "headers") and not job.view.hidden:
        fields.append("headers_text")
    return tuple(fields)


class EventCopiesAdmin(JobActionAdmin):
    """Add the event's fields to the detail page of a job that delivers an event to a handler."""

    published = timestamp_field("enqueued_at", _("published at"))

    def event_fieldsets(self, task_fieldsets: Sequence[Any], obj: Any) -> list[Any]:
        """Adapt the fieldsets to a job that delivers an event: replace task fields by event fields, and drop the result."""
        fieldsets = [(_("Event"), {"fields": _event_fields(obj)})]
        for title, options in task_fieldsets[1:]:  # The first describes the task's call, and the event takes its place.
            fields: list[str] = []
            for field in options["fields"]:
                fields.extend(EVENT_FIELD_REPLACEMENTS.get(field, (field,)))
            fieldsets.append((title, {**options, "fields": tuple(fields)}))
        return fieldsets

    def extend_detail_context(self, request: HttpRequest, context: dict[str, Any]) -> None:
        """Add the jobs that deliver the same event to other handlers. One more is read to tell whether the list is cut."""
        job: Any = context["original"]
        if job.event_id is None:
            return
        copies = stats.copies(job.event_id, MAX_COPIES + 1)
        other_copies = [copy for copy in visible(self, request, copies) if copy.id != job.pk]
        rows = copy_rows(self, request, other_copies, job.snapshot, errors={})
        table = formatting.first_rows(rows, MAX_COPIES)
        context["pgbus_copies"] = table | link_to_the_rest(self, request, copies, len(table["rows"]))

    @admin.display(description=_("topic"))
    def topic_text(self, obj: Any) -> SafeString:
        """Return the topic under which the event was published, or a placeholder."""
        return topic_html(obj.topic)

    @admin.display(description=_("event"))
    def event_text(self, obj: Any) -> SafeString | str:
        """Return the event id, linked to the event's status on the events page."""
        return formatting.link(obj.event_url, obj.event_id or "")

    @admin.display(description=_("handler"))
    def handler_path(self, obj: Any) -> SafeString:
        """Return the handler's path, with a warning if it cannot be imported."""
        path = path_html(obj.task)
        if obj.code.importable:
            return path
        return format_html('{} <span class="pgbus-mark">{}</span>', path, _("cannot be imported here"))

    @admin.display(description=_("idempotent"))
    def counts_once(self, obj: Any) -> str:
        """Always say yes, because `_event_fields()` adds this field only for an idempotent handler."""
        return gettext("yes: once this handler has handled the event, duplicates are skipped")

    @admin.display(description=_("payload"))
    def payload_text(self, obj: Any) -> SafeString:
        """Return the event's payload with sensitive values masked."""
        if obj.code.is_payload_forbidden:
            reason = _("hidden: you do not have permission to view the entries of streams")
            return format_html('<span class="pgbus-quiet">{}</span>', reason)
        payload = format_html("<pre>{}</pre>", formatting.pretty(_event_part(obj, "payload")))
        if obj.code.importable:
            return payload
        note = _("its values are hidden: the handler cannot be imported here")
        return format_html('{}<span class="pgbus-quiet">{}</span>', payload, note)

    @admin.display(description=_("headers"))
    def headers_text(self, obj: Any) -> SafeString:
        """Return the event's headers with sensitive values masked."""
        return format_html("<pre>{}</pre>", formatting.pretty(_event_part(obj, "headers")))
