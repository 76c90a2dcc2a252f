"""
Read-only statistics about streams, used by the admin, the command line, the metrics and the MCP tools.

A group's progress is read in one snapshot. Counts stop at a limit, at most `MAX_COUNT`, and are then marked as
incomplete. The number of entries in a stream is an estimate. Each function runs a bounded number of queries, however much
data there is.

    stream_states.py    reads streams with their consumer groups
    group_states.py     says how far one group is
    holds.py            finds the leases, failed entries and gaps that hold a group back
    storage.py          describes a stream's partitions, and what retention must keep
    failed_entries.py   lists retry entries and dead letters
    group_alarms.py     finds the groups of all streams that need attention
    bounds.py           has the limits of these queries
"""

from django_pgbus.streams.stats.bounds import MAX_GROUPS, MAX_LISTED, MAX_STREAMS
from django_pgbus.streams.stats.failed_entries import (
    EntryContent,
    FailedEntryDetail,
    FailedEntrySummary,
    ListedEntry,
    PageStart,
    Section,
    content,
    dead_ids,
    exceptions,
    failed,
    payloads,
    retrying_by_group,
    waiting_behind,
)
from django_pgbus.streams.stats.group_alarms import (
    Alarms,
    DeadGroup,
    DeadLetters,
    GroupFailures,
    alarms,
    failures_by_group,
)
from django_pgbus.streams.stats.group_states import GroupBackoff, GroupState, HaltedKeys, HaltReason, KeyFailure
from django_pgbus.streams.stats.holds import HeldByEntry, HeldByGap, HeldByLease, Hold, LeaseState, Writer, leases
from django_pgbus.streams.stats.storage import PartitionState, Pin, handled_again, partitions, pins
from django_pgbus.streams.stats.stream_states import (
    StreamState,
    named,
    overview,
    retrying_jobs,
    stream,
    with_names,
    with_work,
)

__all__ = [
    "MAX_GROUPS",
    "MAX_LISTED",
    "MAX_STREAMS",
    "Alarms",
    "DeadGroup",
    "DeadLetters",
    "EntryContent",
    "FailedEntryDetail",
    "FailedEntrySummary",
    "GroupBackoff",
    "GroupFailures",
    "GroupState",
    "HaltReason",
    "HaltedKeys",
    "HeldByEntry",
    "HeldByGap",
    "HeldByLease",
    "Hold",
    "KeyFailure",
    "LeaseState",
    "ListedEntry",
    "PageStart",
    "PartitionState",
    "Pin",
    "Section",
    "StreamState",
    "Writer",
    "alarms",
    "content",
    "dead_ids",
    "exceptions",
    "failed",
    "failures_by_group",
    "handled_again",
    "leases",
    "named",
    "overview",
    "partitions",
    "payloads",
    "pins",
    "retrying_by_group",
    "retrying_jobs",
    "stream",
    "waiting_behind",
    "with_names",
    "with_work",
]
