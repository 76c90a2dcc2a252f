"""The queues page: job counts and workers per queue, and the pause, resume and purge actions."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from itertools import islice
from typing import Any, Final

from django.contrib import messages
from django.contrib.admin.utils import quote, unquote
from django.core.exceptions import PermissionDenied
from django.db import transaction
from django.http import HttpRequest, HttpResponse, HttpResponseNotAllowed, HttpResponseRedirect
from django.urls import URLPattern
from django.utils.html import format_html
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.actions import SEEN_AT_FIELD
from django_pgbus.admin.common.base import METHODS, PgbusAdmin, SinglePageAdmin, with_statement_timeout
from django_pgbus.admin.common.objects import AdminLog
from django_pgbus.admin.common.params import parse_timestamp
from django_pgbus.admin.common.progress import ActionProgress
from django_pgbus.conf import database
from django_pgbus.exceptions import InvalidQueue
from django_pgbus.jobs import operations
from django_pgbus.jobs.operations import QueueContents
from django_pgbus.limits.concurrency.models import Semaphore
from django_pgbus.queues import stats
from django_pgbus.queues.models import BlockedExecution, DeadLetter, Delayed, Message, QueueState
from django_pgbus.queues.stats import Count, QueueStats
from django_pgbus.reporting.job_status import Text
from django_pgbus.reporting.queues import QueueStatus, QueueView, queue_views
from django_pgbus.worker import stats as worker_stats

PAUSE_PERMISSION: Final = "pgbus.pause_queue"
PURGE_PERMISSION: Final = "pgbus.discard_job"
TRANSACTIONS_PER_REQUEST: Final = 10
# The colour, label and explanation of each status.
STATUS_LABELS: Final[dict[QueueStatus, tuple[str, Text, Text]]] = {
    "paused": ("waiting", _("paused"), ""),
    "no_worker": ("lost", _("no worker"), _("its jobs will wait until a worker serves this queue")),
    "empty_no_worker": ("quiet", _("empty, no worker"), ""),
    "working": ("running", _("working"), ""),
    "idle": ("ready", _("idle"), ""),
}
# Browsers remove "." and ".." from URL paths, so these queue names get a "*" prefix. No queue name contains "*".
DOT_SEGMENTS: Final = {".": "*.", "..": "*.."}


@dataclass(frozen=True, slots=True, kw_only=True)
class QueueAction:
    """The pause action or the resume action. `apply` takes the names of the queue and the user."""

    name: str
    label: Text
    question: Text
    warning: Text
    button: Text
    done: Text
    log: Text
    apply: Callable[[str, str], Any]


PAUSE: Final = QueueAction(
    name="pause",
    label=_("Pause"),
    question=_("Pause queue %(queue)s?"),
    warning=_(
        "Workers will stop taking jobs from this queue within a second. Running jobs will finish. All other "
        "jobs will wait until the queue is resumed."
    ),
    button=_("Pause queue"),
    done=_("Queue %(queue)s is paused."),
    log=_("Paused."),
    apply=operations.pause_queue,
)
RESUME: Final = QueueAction(
    name="resume",
    label=_("Resume"),
    question=_("Resume queue %(queue)s?"),
    warning=_("Workers will start taking jobs from this queue again immediately."),
    button=_("Resume queue"),
    done=_("Queue %(queue)s was resumed."),
    log=_("Resumed."),
    apply=operations.resume_queue,
)


class QueueAdmin(SinglePageAdmin):
    """A single page that lists every known queue, including those without a `QueueState` row."""

    page_template = "queues.html"

    def get_urls(self) -> list[URLPattern]:
        """Return the URLs of the list, the actions and the history. A queue has a database row only once paused."""
        return [
            *super().get_urls(),
            self.route("pause", "<path:object_id>/pause/", partial(self.action_view, action=PAUSE)),
            self.route("resume", "<path:object_id>/resume/", partial(self.action_view, action=RESUME)),
            self.route("purge", "<path:object_id>/purge/", self.purge_view),
            self.route("history", "<path:object_id>/history/", self.history_view),
            self.route("change", "<path:object_id>/change/", self.change_view),
        ]

    def may(self, request: HttpRequest, permission: str) -> bool:
        """Return whether the user may view queues and has this permission."""
        return self.has_view_permission(request) and self.has_all(request, permission)

    def page_context(self, request: HttpRequest) -> dict[str, Any]:
        """Return the context for the list of queues."""
        queues, workers = stats.queues(), worker_stats.workers()
        return {
            "title": _("Queues"),
            "rows": [self._row(request, view) for view in queue_views(queues, workers)],
            "may_pause": self.may(request, PAUSE_PERMISSION),
            "may_purge": self.may(request, PURGE_PERMISSION),
            "most": formatting.number(stats.MAX_QUEUES) if len(queues) >= stats.MAX_QUEUES else "",
        }

    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Redirect to the list of queues. Queues have no detail page, but admin log entries link to this URL."""
        if not self.has_view_permission(request):
            raise PermissionDenied
        return HttpResponseRedirect(self.url("changelist"))

    def get_object(self, request: HttpRequest, object_id: str, from_field: str | None = None) -> Any:
        """Return the `QueueState` for the history view. Django has already unquoted `object_id`."""
        return super().get_object(request, _without_star(object_id), from_field)

    def action_view(self, request: HttpRequest, object_id: str, action: QueueAction) -> HttpResponse:
        """Show the confirmation page, or pause or resume the queue once confirmed."""
        if not self.may(request, PAUSE_PERMISSION):
            raise PermissionDenied
        name, log = _without_star(unquote(object_id)), AdminLog.of(request)
        named = {"queue": formatting.printable(name)}
        queue = next((queue for queue in stats.queues() if queue.name == name), None)
        if queue is None:
            self.message_user(request, gettext("There is no queue %(queue)s.") % named, messages.WARNING)
        elif request.method not in METHODS:
            return HttpResponseNotAllowed(METHODS)
        elif request.POST.get("post") != "yes":
            context = {
                "title": action.question % named,
                "crumb": action.label,
                "warning": action.warning,
                "stands": _counts(queue),
                "button": action.button,
                "back": self.url("changelist"),
            }
            return self.page(request, "confirm.html", context)
        else:
            try:
                with transaction.atomic(using=database()):
                    action.apply(name, log.by)
                    log(QueueState(queue=name), str(action.log))
                self.message_user(request, action.done % named, messages.SUCCESS)
            except InvalidQueue as error:  # An invalid name was inserted into the table manually.
                self.message_user(request, str(error), messages.ERROR)
        return HttpResponseRedirect(self.url("changelist"))

    @with_statement_timeout
    def purge_view(self, request: HttpRequest, object_id: str) -> HttpResponse:
        """Show the confirmation page, or discard the queue's ready and delayed jobs once confirmed."""
        if not self.may(request, PURGE_PERMISSION):
            raise PermissionDenied
        try:
            return handle_purge(self, request, _without_star(unquote(object_id)))
        except InvalidQueue as error:
            self.message_user(request, str(error), messages.ERROR)
            return HttpResponseRedirect(self.url("changelist"))

    def _row(self, request: HttpRequest, view: QueueView) -> dict[str, Any]:
        queue, switch = view.stats, RESUME if view.stats.paused else PAUSE
        return {
            "name": formatting.printable(queue.name),
            **state_of(view),
            "cells": [
                self._cell(request, queue.ready, Message, queue=queue.name, state="ready"),
                {"text": "" if queue.oldest_ready is None else formatting.age(queue.oldest_ready), "url": ""},
                self._cell(request, queue.running, Message, queue=queue.name, state="running"),
                self._cell(request, queue.delayed, Delayed, queue=queue.name),
                self._cell(request, queue.dead, DeadLetter, queue=queue.name),
                {"text": formatting.number(len(view.workers)), "url": ""},
            ],
            "switch": switch.label,
            "switch_url": self.url(switch.name, to_segment(queue.name)) if self.may(request, PAUSE_PERMISSION) else "",
            "purge_url": self.url("purge", to_segment(queue.name)) if queue.ready or queue.delayed else "",
            "history_url": self.url("history", to_segment(queue.name)) if queue.paused else "",
        }

    def _cell(self, request: HttpRequest, count: Count, model: Any, **query: str) -> dict[str, str]:
        return {"text": formatting.count(count), "url": self.link(request, model, **query) if count else ""}


def to_segment(name: str) -> str:
    """Return the form of a queue name that is used in admin URLs."""
    return DOT_SEGMENTS.get(name) or str(quote(name))


def _without_star(name: str) -> str:
    return name[1:] if name in DOT_SEGMENTS.values() else name


def state_of(view: QueueView) -> dict[str, Any]:
    """Return a queue's status, its label and detail text, and the `kind` that selects the label's colour."""
    queue, (kind, state, detail) = view.stats, STATUS_LABELS[view.status]
    if queue.paused_until is not None and queue.paused:
        text = gettext("until %(time)s, by %(person)s") if queue.paused_by else gettext("until %(time)s")
        detail = text % {"person": queue.paused_by, "time": formatting.timestamp(queue.paused_until)}
    elif queue.paused:
        detail = formatting.paused_by(queue.paused_by, queue.paused_at)
    return {"status": view.status, "kind": kind, "state": str(state), "detail": str(detail)}


def _counts(queue: QueueStats | QueueContents) -> str:
    return gettext("Now: %(ready)s ready, %(running)s running, %(delayed)s delayed.") % {
        name: formatting.count(getattr(queue, name)) for name in ("ready", "running", "delayed")
    }


# --- Purging: its confirmation, its progress over several requests, and its log entries ---------------------


def handle_purge(admin: PgbusAdmin, request: HttpRequest, queue: str) -> HttpResponse:
    """Show the confirmation page or, once confirmed, discard the next jobs. The caller checks the permissions."""
    if request.method not in METHODS:
        return HttpResponseNotAllowed(METHODS)
    seen_at, progress = parse_timestamp(request.POST.get(SEEN_AT_FIELD, "")), ActionProgress.of(request.POST)
    if request.POST.get("post") == "yes" and seen_at is not None and progress is not None:
        return _purge_next_part(admin, request, queue, seen_at, progress)
    contents = operations.queue_contents(queue)
    if contents.purgeable:
        return _confirmation_page(admin, request, contents)
    text = gettext("Queue %(queue)s has no ready or delayed jobs.") % {"queue": formatting.printable(queue)}
    admin.message_user(request, text, messages.INFO)
    return _back_to_queues(admin, request, contents)


def _confirmation_page(admin: PgbusAdmin, request: HttpRequest, contents: QueueContents) -> HttpResponse:
    total = contents.purgeable
    per_request = TRANSACTIONS_PER_REQUEST * operations.JOBS_PER_TRANSACTION
    context = {
        "title": gettext("Purge queue %(queue)s?") % {"queue": formatting.printable(contents.queue)},
        "crumb": gettext("Purge"),
        "warning": gettext(
            "The ready and delayed jobs of this queue, including retries, will be discarded and will never run. A batch "
            "counts a discarded member as failed. Running jobs, dead letters and jobs added from now on are not affected."
        ),
        "warning_covers_later_jobs": True,
        "stands": _counts(contents),
        "aside": _parked_note(admin, request, contents),
        "part": formatting.number(per_request) if total.number > per_request else "",
        "button": ngettext("Discard %(number)s job", "Discard %(number)s jobs", total.number)
        % {"number": formatting.count(total)},
        "destroys": True,
        "hidden": _hidden(contents.seen_at, ActionProgress(total=total.number, about=total.more)),
        "back": admin.url("changelist"),
    }
    return admin.page(request, "confirm.html", context)


def _purge_next_part(
    admin: PgbusAdmin, request: HttpRequest, queue: str, seen_at: datetime, progress: ActionProgress
) -> HttpResponse:
    def log(ids: Sequence[int]) -> None:
        text = ngettext(
            "Purged %(number)s job (IDs from %(first)s to %(last)s).",
            "Purged %(number)s jobs (IDs from %(first)s to %(last)s).",
            len(ids),
        ) % {"number": formatting.number(len(ids)), "first": ids[0], "last": ids[-1]}
        AdminLog.of(request)(QueueState(queue=queue), text)

    batches = list(
        islice(operations.purge_queue(queue, seen_at, after=progress.after, record=log), TRANSACTIONS_PER_REQUEST)
    )
    for batch in batches:
        progress = progress.advance(batch.found, len(batch.discarded), over=False)
    if len(batches) < TRANSACTIONS_PER_REQUEST:
        return _finish(admin, request, queue, progress.done)
    if progress.about:  # The total is a lower bound, so it must not fall behind the jobs already processed.
        progress = replace(progress, total=max(progress.total, progress.processed))
    context = {
        "title": gettext("Purging queue %(queue)s") % {"queue": formatting.printable(queue)},
        "crumb": gettext("Purge"),
        "progress": progress,
        "seen": seen_at.isoformat(),
        "hidden": _hidden(seen_at, progress),
        "back": admin.url("changelist"),
    }
    return admin.page(request, "progress.html", context)


def _finish(admin: PgbusAdmin, request: HttpRequest, queue: str, done: int) -> HttpResponse:
    text = ngettext(
        "Purged queue %(queue)s: %(number)s job was discarded.",
        "Purged queue %(queue)s: %(number)s jobs were discarded.",
        done,
    )
    values = {"queue": formatting.printable(queue), "number": formatting.number(done)}
    admin.message_user(request, text % values, messages.SUCCESS)
    contents = operations.queue_contents(queue)
    if left := contents.purgeable:
        text = ngettext(
            "%(number)s job was added or changed its state after you confirmed, and is still in the queue.",
            "%(number)s jobs were added or changed their state after you confirmed, and are still in the queue.",
            left.number,
        )
        admin.message_user(request, text % {"number": formatting.count(left)}, messages.INFO)
    return _back_to_queues(admin, request, contents)


def _back_to_queues(admin: PgbusAdmin, request: HttpRequest, contents: QueueContents) -> HttpResponse:
    if note := _parked_note(admin, request, contents):
        admin.message_user(request, note, messages.WARNING)
    return HttpResponseRedirect(admin.url("changelist"))


def _parked_note(admin: PgbusAdmin, request: HttpRequest, contents: QueueContents) -> str:
    """Return how many parked jobs a purge leaves and where to discard them, or "" if there are none."""
    parked = contents.parked
    if not admin.link(request, BlockedExecution) or (parked.more and not parked.number):
        # The user may not see the number, or it is unknown.
        text = gettext("A purge does not discard parked jobs. Discard them by key on the Locks page.")
    elif parked:
        text = ngettext(
            "%(number)s parked job remains in this queue and can still run. Discard it by key on the Locks page.",
            "%(number)s parked jobs remain in this queue and can still run. Discard them by key on the Locks page.",
            parked.number,
        ) % {"number": formatting.count(parked)}
    else:
        return ""
    url = admin.link(request, Semaphore)
    return format_html('{} <a href="{}">{}</a>', text, url, gettext("Open the Locks page")) if url else text


def _hidden(seen_at: datetime, progress: ActionProgress) -> list[tuple[str, Any]]:
    return [(SEEN_AT_FIELD, seen_at.isoformat()), *progress.hidden()]
