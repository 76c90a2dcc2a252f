"""The purge action of the queues page: its confirmation, its progress over several requests, and its log entries."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from itertools import islice
from typing import Any, Final

from django.contrib import messages
from django.contrib.admin.models import CHANGE, LogEntry
from django.http import HttpRequest, HttpResponse, HttpResponseNotAllowed, HttpResponseRedirect
from django.utils.html import format_html
from django.utils.translation import gettext, ngettext

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.actions import SEEN_AT_FIELD
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.common.params import parse_timestamp
from django_pgbus.admin.common.progress import ActionProgress
from django_pgbus.concurrency.models import BlockedExecution, Semaphore
from django_pgbus.queues.models import QueueState
from django_pgbus.tasks.control import purging
from django_pgbus.tasks.control.purging import QueueContents

PURGE_PERMISSION: Final = "pgbus.discard_job"
TRANSACTIONS_PER_REQUEST: Final = 10


def handle_purge(admin: PgbusAdmin, request: HttpRequest, queue: str) -> HttpResponse:
    """Show the confirmation page or, once confirmed, discard the next jobs. The caller checks the permissions."""
    if request.method not in {"GET", "HEAD", "POST"}:
        return HttpResponseNotAllowed(["GET", "HEAD", "POST"])
    seen_at, progress = parse_timestamp(request.POST.get(SEEN_AT_FIELD, "")), ActionProgress.of(request.POST)
    if request.POST.get("post") == "yes" and seen_at is not None and progress is not None:
        return _purge_next_part(admin, request, queue, seen_at, progress)
    contents = purging.queue_contents(queue)
    if contents.purgeable:
        return _confirmation_page(admin, request, contents)
    text = gettext("Queue %(queue)s has no ready or delayed jobs.") % {"queue": formatting.printable(queue)}
    admin.message_user(request, text, messages.INFO)
    return _back_to_queues(admin, request, contents)


def _confirmation_page(admin: PgbusAdmin, request: HttpRequest, contents: QueueContents) -> HttpResponse:
    total = contents.purgeable
    per_request = TRANSACTIONS_PER_REQUEST * purging.JOBS_PER_TRANSACTION
    context = {
        "title": gettext("Purge queue %(queue)s?") % {"queue": formatting.printable(contents.queue)},
        "crumb": gettext("Purge"),
        "warning": gettext(
            "The ready and delayed jobs of this queue, including retries, will be discarded and will never run. A batch "
            "counts a discarded member as failed. Running jobs, dead letters and jobs added from now on are not affected."
        ),
        "warning_covers_later_jobs": True,
        "stands": gettext("Now: %(ready)s ready, %(running)s running, %(delayed)s delayed.")
        % {name: formatting.count(getattr(contents, name)) for name in ("ready", "running", "delayed")},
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
        user: Any = request.user
        text = ngettext(
            "Purged %(number)s job (IDs from %(first)s to %(last)s).",
            "Purged %(number)s jobs (IDs from %(first)s to %(last)s).",
            len(ids),
        ) % {"number": formatting.number(len(ids)), "first": ids[0], "last": ids[-1]}
        LogEntry.objects.log_actions(user.pk, [QueueState(queue=queue)], CHANGE, text)

    batches = list(
        islice(purging.purge_queue(queue, seen_at, after=progress.after, record=log), TRANSACTIONS_PER_REQUEST)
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
    contents = purging.queue_contents(queue)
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
