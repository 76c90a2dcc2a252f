"""
The contents of one stream's page: its cards, consumer groups, leases, retention and partitions.

In a row, an empty text or URL makes the template leave out that note, link or button. If a table has a "most", the template
says that only so many rows are listed.

A consumer group has finished the entries up to the position `committed`. `unhandled` counts the entries that it has still
to handle, and `lag` all later positions, including those of rolled-back appends.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final
from urllib.parse import urlencode

from django.http import HttpRequest
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _
from django.utils.translation import gettext_lazy as singular_lazy

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.objects import ObjectActionAdmin
from django_pgbus.admin.streams import entries, failed
from django_pgbus.admin.streams import labels as stream_labels
from django_pgbus.operations.actions.base import Action
from django_pgbus.operations.actions.entries import DISCARD_DEAD, REDRIVE_DEAD
from django_pgbus.operations.actions.groups import OVERRIDE, PAUSE, RESUME
from django_pgbus.operations.actions.rewinding import REWIND
from django_pgbus.operations.reporting import job_status
from django_pgbus.operations.reporting.formatting import path_html
from django_pgbus.operations.reporting.job_status import SystemSnapshot
from django_pgbus.operations.reporting.streams import estimate
from django_pgbus.storage.queues.stats import Count
from django_pgbus.streams import stats
from django_pgbus.streams.consumers import consumer_of
from django_pgbus.streams.stats import (
    GroupState,
    LeaseState,
    PageStart,
    PartitionState,
    Section,
    StreamState,
)

MAX_PARTITIONS_SHOWN: Final = 30
FIRST_POSITION: Final = 1


def stream_context(
    admin: ObjectActionAdmin,
    request: HttpRequest,
    stream: StreamState,
    selected_group: GroupState | None,
    failed_start: PageStart,
) -> dict[str, Any]:
    """Return the context of a stream's page. `selected_group` limits the failed entries and the leases to one group."""
    snapshot = job_status.read_snapshot()
    partitions = stats.partitions(stream)
    retrying_entries = stats.retrying_by_group(group.id for group in stream.groups)
    retrying_jobs = stats.retrying_jobs(stream)
    retrying_by_group = {id: count + retrying_jobs.get(id, Count(0)) for id, count in retrying_entries.items()}
    waiting_by_group = {group.id: _count_waiting(group, retrying_entries[group.id]) for group in stream.groups}
    group_rows = [
        _group_row(admin, request, stream, group, snapshot, retrying_by_group[group.id], waiting_by_group[group.id])
        for group in stream.groups
    ]
    return {
        "title": gettext("Stream %(name)s") % {"name": formatting.printable(stream.name)},
        "crumb": formatting.printable(stream.name),
        "pgbus_now": formatting.timestamp(snapshot.pauses.now),
        "object_url": admin.url("change", stream.id),
        "entries_url": admin.url("entries", stream.id) if _may_read_entries(admin, request, stream) else "",
        "history_url": admin.url("history", stream.id),
        "warnings": list(stream_labels.stream_warnings(stream, snapshot.workers)),
        "cards": _cards(stream, sum(retrying_by_group.values(), Count(0)), sum(waiting_by_group.values(), Count(0))),
        "groups": {
            "rows": group_rows,
            "decides": any(row["decisions"] for row in group_rows),  # Otherwise the template omits the column.
            "most": formatting.number(len(group_rows)) if stream.more_groups else "",
        },
        "chosen": formatting.printable(selected_group.name) if selected_group else "",
        "failed": failed.table_context(admin, request, stream, selected_group, failed_start),
        "leases": _leases_table([selected_group] if selected_group else stream.groups, snapshot),
        "retention": _retention(admin, request, stream, partitions),
        "partitions": _partitions_table(stream, partitions),
    }


def _may_read_entries(admin: ObjectActionAdmin, request: HttpRequest, stream: StreamState) -> bool:
    return stream.has_log and admin.has_all(request, entries.VIEW_PERMISSION)


def _cards(stream: StreamState, retrying: Count, waiting: Count) -> list[dict[str, Any]]:
    oldest = stream.oldest_seconds
    longest_wait = stream.longest_wait
    partitions_text = ngettext("%(number)s partition", "%(number)s partitions", stream.partitions.number)
    return [
        {"label": _("newest position"), "number": formatting.number(stream.head)},
        {
            "label": _("entries kept (estimate)"),
            "number": formatting.number(formatting.rounded(stream.entries)),
            "note": "" if oldest is None else gettext("oldest %(age)s") % {"age": formatting.age(oldest)},
        },
        {
            "label": _("on disk"),
            "number": stream_labels.size(stream.bytes),
            "note": partitions_text % {"number": formatting.count(stream.partitions)},
        },
        {
            "label": _("unhandled (slowest group)") if len(stream.groups) > 1 else _("unhandled"),
            "number": formatting.count(stream.worst.unhandled) if stream.worst else "0",
            "note": ""
            if longest_wait is None
            else gettext("oldest has waited %(age)s") % {"age": formatting.age(longest_wait)},
        },
        {
            "label": singular_lazy("retrying"),
            "number": formatting.count(retrying),
            "note": _waiting_note(waiting),
            "url": failed.list_url(None, Section.RETRYING) if retrying or waiting else "",
        },
        {
            "label": ngettext("dead letter", "dead letters", stream.dead.number),
            "number": formatting.count(stream.dead),
            "url": failed.list_url(None) if stream.dead else "",
            "alarm": bool(stream.dead),
        },
    ]


# --- Consumer groups ----------------------------------------------------------------------------------------


def _group_row(
    admin: ObjectActionAdmin,
    request: HttpRequest,
    stream: StreamState,
    group: GroupState,
    snapshot: SystemSnapshot,
    retrying: Count,
    waiting: Count,
) -> dict[str, Any]:
    """Return the template row for a consumer group: its status, counts and action buttons."""
    badges = []
    if group.keyed:
        badges.append(gettext("ordered by key"))
    if group.routes:
        badges.append(gettext("routes to queues"))
    repair_command = f"pgbus_doctor --repair-cursor {stream.name}/{group.name}"
    # The entry after `committed` is the next one that the group has to finish. It can exist only if the group has a lag.
    links_to_next_entry = group.unhandled and group.lag and _may_read_entries(admin, request, stream)
    return {
        "name": formatting.printable(group.name),
        "url": f"{admin.url('change', stream.id)}?{urlencode({'group': group.name})}",
        "path": path_html(group.handler),
        "badges": badges,
        "importable": consumer_of(stream.name, group.name, group.handler) is not None,
        "standing": stream_labels.standing(stream, group, snapshot.workers),
        "command": formatting.printable(repair_command) if group.halt_reason else "",
        "holds": list(stream_labels.holds(group, snapshot)),
        "committed": formatting.number(group.committed),
        "claimed": formatting.number(group.claimed) if group.claimed != group.committed else "",
        "unhandled": formatting.count(group.unhandled),
        # Once counting has stopped, only the lag shows how large a backlog is, and whether it shrinks.
        "lag": formatting.number(group.lag) if group.unhandled.more else "",
        "next_url": admin.url("position", stream.id, group.committed + 1) if links_to_next_entry else "",
        "age": formatting.age(group.lag_seconds) if group.unhandled and group.lag_seconds is not None else "",
        "leases": formatting.count(group.leases) if group.leases else "",
        "failed": formatting.count(retrying) if retrying else "",
        "failed_url": failed.list_url(group, Section.RETRYING),
        "waiting": _waiting_note(waiting),
        "dead": formatting.count(group.all_dead) if group.all_dead else "",
        # These select the plural forms.
        "many": {"leases": group.leases.number, "failed": retrying.number, "dead": group.all_dead.number},
        "decisions": [
            {"label": action.label, "url": admin.action_url(action, stream=stream.id, group=group.name)}
            for action in _actions_for(group)
            if admin.may(request, action)
        ],
    }


def _actions_for(group: GroupState) -> list[Action]:
    actions: list[Action] = []
    if group.paused or group.backoff:  # Resuming also ends the wait that a handler has asked for.
        actions.append(RESUME)
    if not group.paused:
        actions.append(PAUSE)
    if group.has_cursor and group.claimed:  # A group that has claimed nothing has nothing to handle again.
        actions.append(REWIND)
    if group.dead:
        actions += [REDRIVE_DEAD, DISCARD_DEAD]
    return actions


def _count_waiting(group: GroupState, retrying: Count) -> Count:
    """
    Count the group's entries that have not failed, but are snoozed or wait for an earlier entry with their key.

    `ready` and `running` count these together with the failed entries that await a retry, so subtract `retrying`.
    """
    retry_entries = group.ready + group.running
    number = retry_entries.number - retrying.number
    if number <= 0 or retrying.more:  # If counting the failed ones has stopped, all the others may have failed too.
        return Count(0)
    return Count(number, retry_entries.more)


def _waiting_note(waiting: Count) -> str:
    text = ngettext("%(number)s entry waits", "%(number)s entries wait", waiting.number)
    return text % {"number": formatting.count(waiting)} if waiting else ""


# --- Leases: the ranges of entries that workers have claimed ------------------------------------------------


def _leases_table(groups: Sequence[GroupState], snapshot: SystemSnapshot) -> dict[str, Any]:
    group_names = {group.id: group.name for group in groups}
    leases = stats.leases(group_names.keys(), stats.MAX_LISTED + 1)
    rows = [_lease_row(lease, group_names[lease.group_id], snapshot) for lease in leases]
    return formatting.first_rows(rows, stats.MAX_LISTED)


def _lease_row(lease: LeaseState, group_name: str, snapshot: SystemSnapshot) -> dict[str, Any]:
    kind, state = _lease_label(lease)
    bounds = {"low": formatting.number(lease.low), "high": formatting.number(lease.high)}
    return {
        "range": gettext("after %(low)s up to %(high)s") % bounds,
        "group": formatting.printable(group_name),
        "worker": formatting.printable(snapshot.name_of(lease.worker)),
        "claimed": formatting.timestamp(lease.claimed_at),
        "kind": kind,
        "state": state % {"time": formatting.timestamp(lease.until)},
        "reclaims": formatting.number(lease.reclaims) if lease.reclaims > 0 else "",
    }


def _lease_label(lease: LeaseState) -> tuple[str, str]:
    """Return the colour of a lease's state, and its text with a placeholder for the time."""
    if lease.handed_back:
        return "waiting", gettext("handed back %(time)s")
    if lease.expired:
        return "lost", gettext("expired %(time)s")
    return "running", gettext("valid until %(time)s")


# --- Retention and partitions -------------------------------------------------------------------------------


def _retention(
    admin: ObjectActionAdmin, request: HttpRequest, stream: StreamState, partitions: Sequence[PartitionState]
) -> dict[str, Any]:
    """Return how long entries are kept, the groups that delay their deletion, and the button to delete them anyway."""
    # Without retention nothing expires, but an earlier override can still be withdrawn.
    offers_override = (stream.retention is not None or stream.drops_unhandled) and admin.may(request, OVERRIDE)
    override_label = _("Keep unhandled entries") if stream.drops_unhandled else _("Drop unhandled entries on expiry")
    return {
        "rule": _retention_rule(stream),
        "pins": [
            {
                "group": formatting.printable(pin.group),
                "committed": formatting.number(pin.committed),
                # A group can be behind the retention period before a whole partition has expired. It then keeps no
                # entries from being deleted yet.
                "entries": estimate(pin.entries) if pin.partitions else "",
                "partitions": formatting.number(pin.partitions),
            }
            for pin in stats.pins(stream, partitions)
        ],
        "override_url": admin.action_url(OVERRIDE, stream=stream.id) if offers_override else "",
        "override": override_label,
    }


def _retention_rule(stream: StreamState) -> str:
    if stream.retention is None:
        return gettext("All entries are kept because this stream has no retention period.")
    if stream.drops_unhandled:
        text = gettext("Entries are dropped after %(age)s, even if some groups have not handled them.")
    else:
        text = gettext("Entries are kept for at least %(age)s, and until every group has handled them.")
    return text % {"age": formatting.age(stream.retention.total_seconds())}


def _partitions_table(stream: StreamState, partitions: Sequence[PartitionState]) -> dict[str, Any]:
    """Return the table of the stream's partitions. If there are too many, it lists the oldest and the newest."""
    is_cut_off = len(partitions) > MAX_PARTITIONS_SHOWN
    half = MAX_PARTITIONS_SHOWN // 2
    listed_partitions = [*partitions[:half], *partitions[-half:]] if is_cut_off else partitions
    return {
        "rows": [_partition_row(partition, stream.head) for partition in listed_partitions],
        "most": formatting.number(len(listed_partitions)) if is_cut_off else "",
        "all": f"{formatting.number(len(partitions))}{'+' if stream.partitions.more else ''}",
    }


def _partition_row(partition: PartitionState, head: int) -> dict[str, Any]:
    """Return a partition's row, with the first and last position that it can hold. A DEFAULT partition has no bounds."""
    lower = partition.lower
    upper = partition.upper  # exclusive
    newest_position = max(FIRST_POSITION, head)  # The head of a new stream is 0.
    return {
        "name": partition.name,
        "lower": "" if lower is None else formatting.number(max(FIRST_POSITION, lower)),
        "upper": "" if upper is None else formatting.number(upper - 1),
        "entries": estimate(partition.entries),
        "size": stream_labels.size(partition.bytes),
        "newest": "" if partition.newest_seconds is None else formatting.age(partition.newest_seconds),
        "is_current": lower is not None and upper is not None and lower <= newest_position < upper,
    }
