"""
List the retry entries and dead letters of consumer groups, and read their payloads.

Streams and groups are given by their ids.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from enum import IntEnum
from typing import NamedTuple

from django_pgbus.storage.queues.stats import MAX_COUNT, Count
from django_pgbus.streams import stats_sql
from django_pgbus.streams.stats.bounds import MAX_LISTED, MAX_SCANNED_PER_GROUP


class Section(IntEnum):
    """The parts of the list of failed entries, in their order."""

    DEAD = 0
    RETRYING = 1  # Their handler has failed, and will be called again.
    WAITING = 2  # They have not failed, but are snoozed or wait for an earlier entry with their key.


class PageStart(NamedTuple):
    """
    Where a page starts in the list of failed entries, which is ordered by section, position and group id.

    Unlike an offset, it stays valid when entries are removed. The default is the start of the list.
    """

    section: int = Section.DEAD
    position: int = 0
    group: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class FailedEntrySummary:
    """A retry entry or dead letter, without its payload."""

    id: int
    group_id: int
    position: int
    status: str  # "ready", "running" or "dead"
    attempts: int
    due_at: datetime  # when it may run next
    until: datetime | None  # when its lease expires, if a worker has claimed it
    failed_at: datetime | None
    key: str | None
    exception: str  # the path of the last error's class
    traceback: str
    due: bool  # whether `due_at` has passed
    halts_key: bool  # whether it is a dead letter for which the later entries of its key wait

    @property
    def snoozed(self) -> bool:
        """Return whether the entry has not failed, but waits for the time that its handler asked for."""
        return self.status == "ready" and self.attempts == 0 and not self.due


@dataclass(frozen=True, slots=True, kw_only=True)
class ListedEntry(FailedEntrySummary):
    """A retry entry or dead letter, with the `Section` that lists it."""

    section: int


@dataclass(frozen=True, slots=True, kw_only=True)
class FailedEntryDetail(FailedEntrySummary):
    """One retry entry or dead letter, with its group's name, but without its payload."""

    group: str
    handler: str
    created_at: datetime
    has_failed: bool  # False if the entry only waits or snoozes.


@dataclass(frozen=True, slots=True, kw_only=True)
class EntryContent:
    """The payload and timestamp of a failed entry. `payload` is None if it is no longer stored anywhere."""

    payload: str | None
    appended_at: datetime | None


def exceptions(groups: Iterable[int], limit: int = MAX_LISTED, start: PageStart | None = None) -> list[ListedEntry]:
    """Return the dead letters and retry entries of these groups from `start` on, ordered by section and position."""
    start = start or PageStart()
    rows = stats_sql.RETRY_ENTRIES.rows(
        groups=list(groups),
        max_rows=limit,
        start_section=start.section,
        start_position=start.position,
        start_group=start.group,
    )
    return [ListedEntry(**row._asdict()) for row in rows]


def retrying_by_group(groups: Iterable[int]) -> dict[int, Count]:
    """Return how many entries of each group have failed and will be retried."""
    rows = stats_sql.COUNT_RETRYING.rows(groups=list(groups), max_scanned=MAX_SCANNED_PER_GROUP, limit=MAX_COUNT)
    return {row.id: Count.capped(row.number, MAX_COUNT) for row in rows}


def waiting_behind(entries: Iterable[FailedEntrySummary]) -> dict[int, Count]:
    """Return how many later entries with the same key wait behind each of these, by its id. Zeros are left out."""
    ids = [entry.id for entry in entries if _makes_others_wait(entry)]
    rows = stats_sql.COUNT_BEHIND.rows(ids=ids, limit=MAX_COUNT)
    return {row.id: Count.capped(row.number, MAX_COUNT) for row in rows if row.number}


def _makes_others_wait(entry: FailedEntrySummary) -> bool:
    """Return whether the entry halts its key, retries or is snoozed, unlike one that itself only waits for its key."""
    if entry.status == "dead":
        return entry.halts_key

    # Retrying a dead letter resets `attempts`, but leaves `failed_at`.
    was_tried = entry.attempts != 0 or entry.failed_at is not None
    return was_tried or entry.snoozed


def payloads(stream: int, ids: Iterable[int], max_bytes: int) -> dict[int, str | None]:
    """Return the payloads of failed entries by id. One that is gone or too large is None."""
    return dict(stats_sql.PAYLOADS.of(stream).tuples(ids=list(ids), max_bytes=max_bytes))


def failed(stream: int, ids: Iterable[int], limit: int = MAX_COUNT) -> list[FailedEntryDetail]:
    """Return the retry entries and dead letters with these ids that still exist in this stream."""
    rows = stats_sql.SELECTED_ENTRIES.rows(stream=stream, ids=list(ids), max_rows=limit)
    return [FailedEntryDetail(**row._asdict()) for row in rows]


def content(stream: int, entry: FailedEntryDetail) -> EntryContent:
    """Return the payload and timestamp of a failed entry."""
    row = stats_sql.CONTENT.of(stream).row(id=entry.id, position=entry.position)
    return EntryContent(payload=None, appended_at=None) if row is None else EntryContent(**row._asdict())


def dead_ids(group: int, seen: datetime, limit: int = MAX_COUNT) -> list[int]:
    """
    Return the ids of up to `limit` entries of a group that had become dead letters by the time `seen`.

    That is when an operator loaded the page, so an action on "all" dead letters leaves out those that came later.
    """
    return [row.id for row in stats_sql.DEAD.rows(group=group, seen=seen, max_rows=limit)]
