"""
Display event copies in the job pages.

Publishing an event creates one job per subscribed handler, called a copy. Copies appear in the same lists as other
jobs. A copy's page shows the published event and links to the other handlers' copies.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from django.contrib import admin
from django.contrib.admin.exceptions import NotRegistered
from django.contrib.admin.utils import quote
from django.db.models import Model
from django.http import HttpRequest
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import event_copies, formatting
from django_pgbus.admin.common.actions import JobActionAdmin
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.common.formatting import path_html, topic_html
from django_pgbus.admin.jobs import labels as job_labels
from django_pgbus.events import stats
from django_pgbus.events.handlers import handler_at
from django_pgbus.events.models import Subscription
from django_pgbus.events.stats import MAX_COPIES, Copy
from django_pgbus.queues.models import Archived, DeadLetter, Delayed, Message
from django_pgbus.reporting import job_status
from django_pgbus.reporting.job_status import DisplayStatus, SystemSnapshot

TABLES: Final[dict[str, type[Model]]] = {"line": Message, "delayed": Delayed, "dead": DeadLetter, "done": Archived}
# Maps a field of the detail page to the fields shown instead if the job delivers an event. The result has no
# replacement, because a handler's return value is not stored.
EVENT_FIELD_REPLACEMENTS: Final[dict[str, tuple[str, ...]]] = {"enqueued": ("published",), "result_text": ()}


def is_copy(row: Any) -> bool:
    """Return whether the job delivers an event. A row inserted without `publish` may lack its event id or its topic."""
    return row.event_id is not None or row.topic is not None


def standing(copy: Copy, situation: SystemSnapshot) -> DisplayStatus:
    """Return the status of a job that delivers an event, whichever table it is in."""
    if copy.place in {"dead", "done"}:
        return job_labels.ended(copy.state, copy.note if copy.place == "done" else copy.reason, copy.attempts)
    return job_status.describe_job(copy, situation)


def visible(page: PgbusAdmin, request: HttpRequest, copies: Sequence[Copy]) -> list[Copy]:
    """Filter the jobs that deliver an event, keeping those in tables that the user may view."""
    return [copy for copy in copies if page.link(request, TABLES[copy.place])]


def copy_rows(
    page: PgbusAdmin, request: HttpRequest, copies: Sequence[Copy], situation: SystemSnapshot
) -> list[dict[str, Any]]:
    """Return template rows for jobs that deliver events. Links and buttons are included only if the user has permission."""
    handlers = {path: handler_at(path) for path in {copy.task for copy in copies}}
    rows = []
    for copy in copies:
        found = handlers[copy.task]
        status = standing(copy, situation)
        rows.append(
            {
                "job": str(copy.id),
                "url": page.link(request, TABLES[copy.place], "change", quote(copy.id)),
                "topic": topic_html(copy.topic),
                "path": path_html(copy.task),
                "name": formatting.printable(copy.task),
                "importable": found is not None,
                "queue": formatting.printable(copy.queue),
                "event": str(copy.event_id),
                "event_url": page.link(request, Subscription, q=copy.event_id),
                "standing": status,
                "due": _due(copy, found),
                "error": "",
                "published": gettext("%(age)s ago")
                % {"age": formatting.between(copy.enqueued_at, situation.pauses.now)},
                "ended": formatting.clock(copy.ended_at),
                "ran_for": formatting.between(copy.started_at, copy.ended_at),
                "decisions": _action_buttons(page, request, copy),
            }
        )
    return rows


def _due(copy: Copy, handler: Any) -> str:
    """Return when an event's delayed job is due and, for a retry, the number of the next attempt."""
    if copy.due_at is None:
        return ""
    due = gettext("due %(time)s") % {"time": formatting.clock(copy.due_at)}
    if copy.reason != Delayed.Reason.RETRY:
        return due
    text_values = {"attempt": event_copies.next_attempt_label(copy.attempts, handler), "due": due}
    return gettext("%(attempt)s, %(due)s") % text_values


def _action_buttons(page: PgbusAdmin, request: HttpRequest, copy: Copy) -> list[dict[str, Any]]:
    try:
        other = page.admin_site.get_model_admin(TABLES[copy.place])
    except NotRegistered:
        return []
    return other.buttons(request, copy.id, copy) if isinstance(other, JobActionAdmin) else []


class EventCopiesAdmin(JobActionAdmin):
    """Add the event's fields to the detail page of a job that delivers an event to a handler."""

    def event_fieldsets(self, found: Sequence[Any], obj: Any) -> list[Any]:
        """Adapt the fieldsets to a job that delivers an event: replace task fields by event fields, and drop the result."""
        once = ("counts_once",) if obj.constraints is not None else ()
        headers = ("headers_text",) if event_copies.headers(obj.payload, obj.found_task) else ()
        event = {"fields": ("topic_text", *once, "event_text", "handler_path", "payload_text", *headers)}
        others = [
            (
                name,
                {
                    **facts,
                    "fields": tuple(
                        one for field in facts["fields"] for one in EVENT_FIELD_REPLACEMENTS.get(field, (field,))
                    ),
                },
            )
            for name, facts in found[1:]
        ]
        return [(_("Event"), event), *others]

    def extend_detail_context(self, request: HttpRequest, context: dict[str, Any]) -> None:
        """Add to the context the jobs that deliver the same event to other handlers."""
        job: Any = context["original"]
        if job.event_id is None:
            return
        copies = stats.copies(job.event_id, MAX_COPIES + 1)
        others = [copy for copy in visible(self, request, copies) if copy.id != job.pk]
        context["pgbus_copies"] = {
            "rows": copy_rows(self, request, others[:MAX_COPIES], job.situation),
            "most": formatting.number(MAX_COPIES) if len(others) > MAX_COPIES else "",
        }

    @admin.display(description=_("topic"))
    def topic_text(self, obj: Any) -> SafeString:
        """Return the topic under which the event was published, or a placeholder."""
        return topic_html(obj.topic)

    @admin.display(description=_("published at"))
    def published(self, obj: Any) -> str:
        """Return when the event was published."""
        return formatting.timestamp(obj.enqueued_at)

    @admin.display(description=_("event"))
    def event_text(self, obj: Any) -> SafeString | str:
        """Return the event id, linked to the event's status on the events page."""
        return obj.event_shown  # type: ignore[no-any-return]

    @admin.display(description=_("handler"))
    def handler_path(self, obj: Any) -> SafeString:
        """Return the handler's path, with a warning if it cannot be imported."""
        shown = path_html(obj.task)
        if obj.found_task is not None:
            return shown
        return format_html('{} <span class="pgbus-mark">{}</span>', shown, _("cannot be imported here"))

    @admin.display(description=_("idempotent"))
    def counts_once(self, obj: Any) -> str:
        """
        Return a text saying that the handler skips duplicate events (is idempotent).

        This field is shown only for such handlers.
        """
        return gettext("yes: once this handler has handled the event, duplicates are skipped")

    @admin.display(description=_("payload"))
    def payload_text(self, obj: Any) -> SafeString:
        """Return the event's payload with sensitive values masked."""
        shown = format_html("<pre>{}</pre>", event_copies.payload(obj.payload, obj.found_task))
        if obj.found_task is not None:
            return shown
        hidden = _("its values are hidden: the handler cannot be imported here")
        return format_html('{}<span class="pgbus-quiet">{}</span>', shown, hidden)

    @admin.display(description=_("headers"))
    def headers_text(self, obj: Any) -> SafeString:
        """Return the event's headers with sensitive values masked."""
        return format_html("<pre>{}</pre>", event_copies.headers(obj.payload, obj.found_task))

    def event_link(self, request: HttpRequest, event: Any) -> SafeString | str:
        """Return the event id, as a link if the user may view the events page. Return "" for None."""
        if event is None:
            return ""
        if not (url := self.link(request, Subscription, q=event)):
            return str(event)
        return format_html('<a href="{}">{}</a>', url, event)
