"""What the Errors page shows besides the groups of failed jobs: open circuit breakers, and the failed entries of streams."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final, NamedTuple

from django.http import HttpRequest
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.concurrency.models import Semaphore
from django_pgbus.operations.reporting import breakers
from django_pgbus.operations.reporting.filters import JobFilter
from django_pgbus.operations.reporting.job_status import Text
from django_pgbus.storage.queues.models import BlockedExecution
from django_pgbus.storage.queues.stats import Count
from django_pgbus.streams import stats as stream_stats
from django_pgbus.streams.models import StreamLog

MAX_CONSUMER_GROUPS: Final = 5


def exception_name(path: str) -> str:
    """Return the class name in an exception's dotted path, or a placeholder if the path is empty."""
    return formatting.printable(path.rpartition(".")[2]) or gettext("No error recorded")


def breakers_context(page: PgbusAdmin, request: HttpRequest, filter: JobFilter) -> dict[str, Any]:
    """
    Return the template context for the open circuit breakers.

    The result is {} for a user who may not view parked jobs, because a breaker shows the key and the error of such
    jobs.
    """
    if not page.url_if_permitted(request, BlockedExecution):
        return {}
    open_breakers = breakers.shown_beside_errors(filter)
    locks_url = page.url_if_permitted(request, Semaphore)
    rows = [
        {
            "key": formatting.printable(breaker.label),
            "key_url": f"{locks_url}#stopped" if locks_url else "",
            "exception": formatting.printable(breaker.exception),
            "name": exception_name(breaker.exception),
            "message": formatting.printable(breaker.message),
            "task": formatting.path_html(breaker.task),
            "count": formatting.count(breaker.parked),
            "first": formatting.timestamp(breaker.opened_at),
            "sample": str(breaker.job or ""),
            "sample_url": page.url_if_permitted(request, BlockedExecution, "change", breaker.job)
            if breaker.job
            else None,
        }
        for breaker in open_breakers.listed
    ]
    total = open_breakers.total
    text = ngettext("%(number)s circuit breaker is open.", "%(number)s circuit breakers are open.", total.number)
    return {"breakers": rows, "breakers_total": text % {"number": formatting.count(total)}}


class FailedEntries(NamedTuple):
    """The number of a consumer group's entries that are dead, or of those that are retrying."""

    consumer_group: Any  # with `stream`, `stream_id` and its name as `group`
    entries: Count


def stream_notes(page: PgbusAdmin, request: HttpRequest) -> list[dict[str, Any]]:
    """Return links to the failed entries of streams. They are not jobs, so the page's filters do not apply."""
    if not page.url_if_permitted(request, StreamLog):
        return []
    groups = stream_stats.failures_by_group()
    notes = []
    if dead := [FailedEntries(group, group.dead) for group in groups if group.dead]:
        notes.append(_stream_note(page, request, _("Dead letters in streams:"), dead, url_suffix="#failed"))
    if retrying := [FailedEntries(group, group.retrying) for group in groups if group.retrying]:
        suffix = f"&from={stream_stats.Section.RETRYING}#failed"  # Start the stream's list at the retrying entries.
        notes.append(_stream_note(page, request, _("Retrying entries in streams:"), retrying, url_suffix=suffix))
    return notes


def _stream_note(
    page: PgbusAdmin, request: HttpRequest, label: Text, failures: Sequence[FailedEntries], *, url_suffix: str
) -> dict[str, Any]:
    """Link to the consumer groups with the most failed entries and, if there are others, to the list of streams."""
    largest_first = sorted(failures, key=lambda failure: -failure.entries.number)
    links = [
        {
            "name": formatting.printable(f"{group.stream}/{group.group}"),
            "count": formatting.count(entries),
            "url": page.url_if_permitted(request, StreamLog, "change", group.stream_id, group=group.group) + url_suffix,
        }
        for group, entries in largest_first[:MAX_CONSUMER_GROUPS]
    ]
    streams_url = page.url_if_permitted(request, StreamLog) if len(failures) > MAX_CONSUMER_GROUPS else ""
    return {"label": label, "groups": links, "streams_url": streams_url}
