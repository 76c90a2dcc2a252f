"""
The table of failed entries on a stream's page, and the page of one failed entry.

The table is paged, and has three sections in this order: dead letters, entries that are retrying, and entries that have not
failed but wait, because they are snoozed or follow another entry with their key.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final
from urllib.parse import urlencode

from django.http import HttpRequest
from django.utils.translation import gettext, ngettext, pgettext
from django.utils.translation import gettext_lazy as _
from django.utils.translation import gettext_lazy as singular_lazy

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.objects import ObjectActionAdmin
from django_pgbus.admin.streams import entries
from django_pgbus.operations.actions.entries import (
    ALL_GROUPS,
    DISCARD,
    REDRIVE,
    REDRIVE_DEAD,
    SelectionAction,
    only_waits,
)
from django_pgbus.operations.reporting.formatting import MAX_CHARACTERS, error_summary, path_html, pretty
from django_pgbus.operations.reporting.inputs import parse_position
from django_pgbus.operations.reporting.job_status import StatusKind, Text
from django_pgbus.operations.reporting.masking import MAX_PREVIEWED_BYTES, exception_class
from django_pgbus.operations.reporting.streams import MAX_KEY_LENGTH, masked_entry
from django_pgbus.storage.queues.models import DeadLetter, Delayed
from django_pgbus.storage.queues.stats import Count
from django_pgbus.streams import stats
from django_pgbus.streams.browsing import dead_by_error
from django_pgbus.streams.consumers import consumer_of
from django_pgbus.streams.stats import (
    EntryContent,
    FailedEntryDetail,
    FailedEntrySummary,
    GroupState,
    ListedEntry,
    PageStart,
    Section,
    StreamState,
)
from django_pgbus.tasks.masking import MASK

FAILED_PER_PAGE: Final = 20
MAX_LINKS_TO_OTHER_ERRORS: Final = 10
MAX_WAITING_AFTER_FAILED: Final = 3
ENTRY_LABELS: Final[dict[str, tuple[StatusKind, Text]]] = {
    "dead": (StatusKind.LOST, singular_lazy("dead letter")),
    "running": (StatusKind.RUNNING, singular_lazy("running")),
    "ready": (StatusKind.WAITING, singular_lazy("retrying")),
}


# --- Paging -------------------------------------------------------------------------------------------------


def list_url(group: GroupState | None, *start: int) -> str:
    """
    Return a link to the table, relative to the stream's page, such as "?group=billing&from=1-4711-3#failed".

    `start` has the leading fields of a `PageStart`: the section, the position and the group's id.
    """
    query = {"group": group.name if group else "", "from": "-".join(map(str, start))}
    return f"?{urlencode({name: value for name, value in query.items() if value})}#failed"


def parse_start(text: str) -> PageStart:
    """Parse the `from` that `list_url()` has written. An invalid text stands for the beginning."""
    numbers = []
    for part in text.split("-", maxsplit=2):
        number = parse_position(part)
        if number is None:
            return PageStart()
        numbers.append(number)
    start = PageStart(*numbers)
    return start if start.section <= Section.WAITING else PageStart()


def _has_earlier_page(start: PageStart, groups: Sequence[GroupState]) -> bool:
    if start == PageStart(Section.RETRYING):  # Only dead letters precede the beginning of this section.
        return any(group.dead for group in groups)
    return start != PageStart()


def _page_size(failed_entries: Sequence[ListedEntry], start: PageStart) -> int:
    """
    Return how many of the entries to show.

    Many entries can wait behind one that has failed, so a page that starts with failures shows only a few of them.
    """
    if start.section == Section.WAITING:
        return FAILED_PER_PAGE
    failures = sum(entry.section != Section.WAITING for entry in failed_entries)
    return min(FAILED_PER_PAGE, failures + MAX_WAITING_AFTER_FAILED)


# --- The table ----------------------------------------------------------------------------------------------


def table_context(
    admin: ObjectActionAdmin,
    request: HttpRequest,
    stream: StreamState,
    selected_group: GroupState | None,
    start: PageStart,
) -> dict[str, Any]:
    """Return one page of the failed entries of one group or of all, with the actions that the user may run."""
    groups = [selected_group] if selected_group else stream.groups
    failed_entries = stats.exceptions((group.id for group in groups), FAILED_PER_PAGE + 1, start)
    page_size = _page_size(failed_entries, start)
    page_entries = failed_entries[:page_size]
    next_url = ""
    if len(failed_entries) > page_size:
        next_entry = failed_entries[page_size]
        next_url = list_url(selected_group, next_entry.section, next_entry.position, next_entry.group_id)

    labels = {REDRIVE: _("Retry selected"), DISCARD: _("Discard selected")}
    buttons = [
        {"label": label, "url": admin.url(action.name)}
        for action, label in labels.items()
        if admin.may(request, action)
    ]
    retry_all_url = ""
    if any(group.dead for group in groups) and admin.may(request, REDRIVE_DEAD):
        scope = {"group": selected_group.name} if selected_group else ALL_GROUPS
        retry_all_url = admin.action_url(REDRIVE_DEAD, stream=stream.id, **scope)

    rows = _masked_rows(admin, stream, page_entries)
    return {
        "rows": rows,
        "errors": _rows_by_error(page_entries, rows, groups, selected_group),
        "retry_all_url": retry_all_url,
        "first_url": list_url(selected_group) if _has_earlier_page(start, groups) else "",
        "next_url": next_url,
        "stream": stream.id,
        "decisions": buttons,
        "routed": [_routed_note(admin, request, stream, group) for group in groups if group.routes],
    }


def _routed_note(
    admin: ObjectActionAdmin, request: HttpRequest, stream: StreamState, group: GroupState
) -> dict[str, Any]:
    """Return the links to the failed jobs of a group with `route_to`. A list that the user may not view has no URL."""
    jobs = {"task": f"{stream.name}/{group.name}"}
    dead_url = admin.url_if_permitted(request, DeadLetter, state="dead", **jobs)
    retrying_url = admin.url_if_permitted(request, Delayed, state="delayed", reason=Delayed.Reason.RETRY, **jobs)
    dead_text = ngettext("%(number)s dead letter", "%(number)s dead letters", group.dead_jobs.number)

    links = []
    if group.dead_jobs:
        links.append({"label": dead_text % {"number": formatting.count(group.dead_jobs)}, "url": dead_url})
    elif dead_url:  # Only the newest dead letters were counted.
        links.append({"label": gettext("Dead letters"), "url": dead_url})
    if retrying_url:
        links.append({"label": gettext("Retrying"), "url": retrying_url})
    return {"name": formatting.printable(group.name), "links": links}


def _masked_rows(
    admin: ObjectActionAdmin, stream: StreamState, page_entries: Sequence[ListedEntry]
) -> list[dict[str, Any]]:
    """Return a row for each entry, with sensitive values masked in its key and its error."""
    groups_by_id = {group.id: group for group in stream.groups}
    sensitive_keys = entries.Masking.of(stream).sensitive if page_entries else ()
    # The rows show no payloads, but only the payloads tell which values are sensitive.
    ids_to_load = [entry.id for entry in page_entries if sensitive_keys or entry.key]
    payloads = stats.payloads(stream.id, ids_to_load, MAX_PREVIEWED_BYTES) if stream.has_log else {}
    waiting_behind = stats.waiting_behind(page_entries)

    rows = []
    for entry in page_entries:
        group = groups_by_id[entry.group_id]
        consumer = consumer_of(stream.name, group.name, group.handler)
        masked, _payload = masked_entry(entry, consumer, payloads.get(entry.id), sensitive_keys)
        row = {
            **_summary(masked, waiting_behind.get(entry.id)),
            "id": str(entry.id),
            "url": admin.url("entry", stream.id, entry.id),
            "group": formatting.printable(group.name),
            "error": error_summary(masked.exception, masked.traceback),
            "key": "" if masked.key is None else formatting.shortened(masked.key, MAX_KEY_LENGTH),
        }
        rows.append(row)
    return rows


def _rows_by_error(
    page_entries: Sequence[ListedEntry],
    rows: Sequence[dict[str, Any]],
    groups: Sequence[GroupState],
    selected_group: GroupState | None,
) -> list[dict[str, Any]]:
    """
    Put a page's rows under a heading for each section and class of error.

    Return a {"title", "url", "rows"} for each heading. One whose rows are on another page has only the URL of that page.
    """
    rows_by_heading: dict[tuple[int, str], list[dict[str, Any]]] = {}
    for entry, row in zip(page_entries, rows, strict=True):
        exception = "" if entry.section == Section.WAITING else entry.exception
        rows_by_heading.setdefault((entry.section, exception), []).append(row)
    dead_by_exception = dead_by_error(group.id for group in groups if group.dead)

    # An error whose dead letters are all on other pages gets a link to them, so that a frequent error cannot hide it.
    headings: list[dict[str, Any]] = []
    on_other_pages = [exception for exception in dead_by_exception if (Section.DEAD, exception) not in rows_by_heading]
    for exception in on_other_pages[:MAX_LINKS_TO_OTHER_ERRORS]:
        dead = dead_by_exception[exception]
        url = list_url(selected_group, Section.DEAD, dead.position)
        headings.append({"title": _heading(Section.DEAD, exception, dead.number), "url": url, "rows": []})

    for (section, exception), its_rows in rows_by_heading.items():
        # Only the heading of dead letters shows this count, which covers all pages.
        if exception in dead_by_exception:
            dead_count = dead_by_exception[exception].number
        else:  # Counting has stopped before it reached this error.
            dead_count = Count(len(its_rows), more=True)
        headings.append({"title": _heading(section, exception, dead_count), "url": "", "rows": its_rows})
    return headings


def _heading(section: int, exception: str, dead_count: Count) -> str:
    if section == Section.WAITING:
        return gettext("Waiting entries")
    class_name = exception_class(exception).rpartition(".")[2]
    error = formatting.shortened(class_name, MAX_KEY_LENGTH) or gettext("Unknown error")
    if section == Section.RETRYING:
        return gettext("%(error)s: retrying") % {"error": error}
    text = ngettext("%(error)s: %(number)s dead letter", "%(error)s: %(number)s dead letters", dead_count.number)
    return text % {"error": error, "number": formatting.count(dead_count)}


# --- One entry ----------------------------------------------------------------------------------------------


def entry_context(
    admin: ObjectActionAdmin, request: HttpRequest, stream: StreamState, entry: FailedEntryDetail
) -> dict[str, Any]:
    """Return the context of a failed entry's page."""
    position = formatting.number(entry.position)
    title = gettext("Entry %(position)s of group %(group)s")
    return {
        "title": title % {"position": position, "group": formatting.printable(entry.group)},
        "crumb": gettext("Entry %(position)s") % {"position": position},
        "stream_name": formatting.printable(stream.name),
        "object_url": admin.url("change", stream.id),
        "decisions": [
            {"label": action.label, "url": admin.action_url(action, stream=stream.id, entry=entry.id, **query)}
            for action, query in _applicable_actions(entry)
            if admin.may(request, action)
        ],
        **_masked_details(stream, entry, shows_payload=admin.has_all(request, entries.VIEW_PERMISSION)),
    }


def _applicable_actions(entry: FailedEntryDetail) -> list[tuple[SelectionAction, dict[str, int]]]:
    """Return the actions that apply to an entry, each with its further query parameters."""
    if only_waits(entry):
        return [(DISCARD, {"waiting": 1})]
    return [(action, {}) for action in (REDRIVE, DISCARD) if action.change.applies_to(entry)]


def _masked_details(stream: StreamState, entry: FailedEntryDetail, *, shows_payload: bool) -> dict[str, Any]:
    """Return a failed entry's details, with sensitive values masked in its key, payload and traceback."""
    masking = entries.Masking.of(stream)
    consumer = consumer_of(stream.name, entry.group, entry.handler)
    content = stats.content(stream.id, entry) if stream.has_log else EntryContent(payload=None, appended_at=None)
    entry, masked_payload = masked_entry(entry, consumer, content.payload, masking.sensitive)
    payload = None
    # The payload is None if the stream no longer stores the entry.
    if shows_payload and content.payload is not None:
        payload = pretty(MASK if masking.hidden_because else masked_payload)
    traceback = formatting.printable(entry.traceback, MAX_CHARACTERS)
    return {
        **_summary(entry, stats.waiting_behind([entry]).get(entry.id)),
        "path": path_html(entry.handler),
        "importable": consumer is not None,
        "key": None if entry.key is None else formatting.printable(entry.key),
        "appended": formatting.timestamp(content.appended_at),
        "since": formatting.timestamp(entry.created_at),
        "failed_at": formatting.timestamp(entry.failed_at),
        "shows_payload": shows_payload,
        "payload": payload,
        "hidden_because": masking.hidden_because,
        "error": error_summary(entry.exception, traceback),
        "exception": formatting.printable(entry.exception),
        "traceback": traceback,
    }


def _summary(entry: FailedEntrySummary, later_with_same_key: Count | None) -> dict[str, Any]:
    """Return what the table and the entry's page both show."""
    kind, state = ENTRY_LABELS.get(entry.status, (StatusKind.WAITING, entry.status))
    if entry.halts_key:
        state = _("dead letter, halts its key")
    elif entry.snoozed:
        state = pgettext("stream entry", "snoozed")
    elif entry.status == "ready" and not _was_tried(entry):
        state = singular_lazy("waiting") if entry.key is None else _("waiting for an earlier entry with the same key")
    return {
        "kind": kind.value,
        "state": state,
        "when": _time_note(entry),
        "behind": formatting.count(later_with_same_key) if later_with_same_key else "",
        "position": formatting.number(entry.position),
        "attempts": formatting.number(entry.attempts),
    }


def _was_tried(entry: FailedEntrySummary) -> bool:
    return bool(entry.attempts or entry.failed_at)


def _time_note(entry: FailedEntrySummary) -> str:
    """Return when the entry became a dead letter, when its lease expires, or when its retry is due."""
    if entry.status == "dead":
        return gettext("failed %(time)s") % {"time": formatting.timestamp(entry.failed_at)} if entry.failed_at else ""
    if entry.status == "running":
        return gettext("leased until %(time)s") % {"time": formatting.timestamp(entry.until)} if entry.until else ""
    if _was_tried(entry) or entry.snoozed:
        return gettext("due %(time)s") % {"time": formatting.timestamp(entry.due_at)}
    return ""  # The entry waits for an earlier one, so it has no due time.
