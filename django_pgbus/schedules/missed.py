"""
Decide which due slots (run times) of a schedule are enqueued and which are skipped as missed. No database access.

After an outage, several slots are due. The policy `missed` then enqueues the "latest" one, "all" of the last `max_missed`,
or with "skip" only one that is still on time.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import lru_cache
from itertools import islice, takewhile
from typing import Any, Final, Literal

from django_pgbus.schedules.timing import Timing

Missed = Literal["latest", "skip", "all"]

ON_TIME: Final = timedelta(seconds=60)  # With missed="skip", a slot still runs if it is at most this late.
# Missed cron run times are counted only up to this number, because each one has to be computed.
MAX_COUNTED_SLOTS: Final = 2000


@dataclass(frozen=True, slots=True, kw_only=True)
class SlotRange:
    """Consecutive run times of a schedule. `count` is None if there are too many to count."""

    first: datetime
    last: datetime
    count: int | None


@dataclass(frozen=True, slots=True, kw_only=True)
class DueSlots:
    """The due run times of one schedule, split into those to enqueue and those missed, and the next run time."""

    to_enqueue: tuple[datetime, ...]
    missed: SlotRange | None
    next_slot: datetime


@lru_cache(maxsize=256)  # Cached, because schedules that are due together often have the same timing.
def due_slots(timing: Timing, first: datetime, now: datetime, missed: Missed, max_missed: int) -> DueSlots:
    """Apply the `missed` policy to the run times from `first` to `now`, both included."""
    max_jobs = max_missed if missed == "all" else 1
    # Fetch one more run time than will be enqueued. The extra one is the last that is skipped.
    recent_slots, total = _most_recent(timing, first, now, limit=max_jobs + 1)
    if missed == "skip" and now - recent_slots[-1] > ON_TIME:
        max_jobs = 0
    split_index = max(0, len(recent_slots) - max_jobs)
    skipped_slots = recent_slots[:split_index]
    slots_to_enqueue = recent_slots[split_index:]
    missed_range = None
    if skipped_slots:
        count = None if total is None else total - len(slots_to_enqueue)
        missed_range = SlotRange(first=first, last=skipped_slots[-1], count=count)
    return DueSlots(to_enqueue=tuple(slots_to_enqueue), missed=missed_range, next_slot=timing.next_slot(now))


def _most_recent(timing: Timing, first: datetime, now: datetime, limit: int) -> tuple[list[datetime], int | None]:
    """Return the last `limit` run times from `first` to `now`, and their total number if that is cheap to compute."""
    if timing.every is not None:
        total = (now - first) // timing.every + 1
        return [first + number * timing.every for number in range(max(0, total - limit), total)], total

    max_listed = MAX_COUNTED_SLOTS + limit

    def due_slots_after(start: datetime) -> list[datetime]:
        return list(islice(takewhile(lambda slot: slot <= now, timing.slots_after(start)), max_listed))

    slots = [first, *due_slots_after(first)]
    if len(slots) <= MAX_COUNTED_SLOTS:
        return slots[-limit:], len(slots)
    # There are too many run times to list, as after a long outage. Bisect for a start from which there are at least
    # `limit`, but so few that the list is not cut off before `now`.
    too_early, too_late = first, now
    while len(slots) >= max_listed:
        middle = too_early + (too_late - too_early) / 2
        later_slots = due_slots_after(middle)
        if len(later_slots) < limit:
            too_late = middle
        else:
            too_early = middle
            slots = later_slots
    return slots[-limit:], None


# --- The record of a schedule's skipped slots (run times) ---------------------------------------------------
# It is stored in the schedule's row, newest first, up to a limit.

Reason = Literal["missed", "overlap", "not_unique", "concurrency_limit"]

MAX_RECORDS: Final = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class Skip:
    """
    Consecutive run times of a schedule that were skipped for the same reason.

    count: None if there were too many to count.
    job_id: the job that was still unfinished, or that held the uniqueness key.
    after_job_id: the schedule's last job at the time. Skips with no job between them are merged.
    """

    first: datetime
    last: datetime
    count: int | None
    reason: Reason
    job_id: int | None = None
    after_job_id: int | None = None


def read_skips(stored: str | list[Any] | None) -> list[Skip]:
    """Return the records in the `skips` column, newest first. Records that this release cannot read are left out."""
    records = json.loads(stored) if isinstance(stored, str) else stored
    skips = []
    for record in records if isinstance(records, list) else ():
        try:
            skips.append(
                Skip(
                    first=datetime.fromisoformat(record["first"]),
                    last=datetime.fromisoformat(record["last"]),
                    count=record["count"],
                    reason=record["reason"],
                    job_id=record.get("job_id"),
                    after_job_id=record.get("after_job_id"),
                )
            )
        except (KeyError, TypeError, ValueError):
            continue
    return skips


def merge_skips(earlier: Iterable[Skip], later: Iterable[Skip]) -> list[Skip]:
    """Combine two lists of skipped runs into one, newest first. `earlier` is newest first, and `later` is oldest first."""
    skips = list(earlier)
    for skip in later:
        if skips and _cause(skips[0]) == _cause(skip):
            previous = skips[0]
            count = None if previous.count is None or skip.count is None else previous.count + skip.count
            skips[0] = replace(previous, last=skip.last, count=count)
        else:
            skips.insert(0, skip)
    return skips


def encode_skips(skips: list[Skip]) -> str:
    """Return the newest records as the value of the `skips` column."""
    return json.dumps(
        [
            {
                "first": skip.first.isoformat(),
                "last": skip.last.isoformat(),
                "count": skip.count,
                "reason": skip.reason,
                "job_id": skip.job_id,
                "after_job_id": skip.after_job_id,
            }
            for skip in skips[:MAX_RECORDS]
        ]
    )


def _cause(skip: Skip) -> tuple[str, int | None, int | None]:
    return skip.reason, skip.job_id, skip.after_job_id
