"""
Remember which slots (run times) a schedule has fired, so that a wrong clock neither stops it nor repeats a slot.

The history is a list of periods in which every slot was fired. An outage, a pause or a jump of the clock starts a new
period. After the clock has moved back, the schedule continues at the first slot that is in no period.

The history also lists the schedule's most recent jobs.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple

from django_pgbus.postgres.values import from_microseconds, microseconds
from django_pgbus.schedules.missed import read_skips
from django_pgbus.schedules.timing import Timing

Period = tuple[datetime, datetime]  # Both ends are included.

MAX_PERIODS: Final = 20
MAX_RUNS: Final = 10
TICK: Final = timedelta(microseconds=1)


class Run(NamedTuple):
    """A job of a schedule. `slot` is its scheduled time or, if it is `manual`, the time of `run_schedule()`."""

    job_id: int
    slot: datetime
    manual: bool = False


def read_runs(history: Any, last_job_id: int | None, last_slot: datetime | None) -> list[Run]:
    """Return the runs in a decoded `history` column, newest first. A worker of 0.2.0 stores only the last job."""
    stored = history.get("runs", ()) if isinstance(history, dict) else ()
    runs = [Run(id, from_microseconds(slot), manual) for id, slot, manual in stored]
    if last_job_id and last_slot and last_job_id not in [run.job_id for run in runs]:
        runs.insert(0, Run(last_job_id, last_slot))
    return runs


@dataclass(frozen=True, slots=True)
class History:
    """The periods in which a schedule has fired, in ascending order and without overlaps."""

    periods: Sequence[Period] = ()
    runs: Sequence[Run] = ()

    @classmethod
    def of(cls, row: Any) -> History:
        """Return the history in a row of pgbus_schedules, including what workers of 0.2.0 have fired since it was stored."""
        stored = json.loads(row.history or "{}")
        periods = [(from_microseconds(first), from_microseconds(last)) for first, last in stored.get("periods", ())]
        if row.last_slot is not None and row.last_job_id != stored.get("last_job_id"):
            # Those workers store only the last slot. Assume that they fired all earlier ones that they did not miss.
            last = min(from_microseconds(row.last_slot), from_microseconds(row.next_slot) - TICK)
            starts = [from_microseconds(row.created_at), *(end for _, end in periods)]
            first = max((start for start in starts if start <= last), default=last)
            for skip in reversed(read_skips(row.skips)):
                if skip.reason == "missed" and first <= skip.first and skip.last < last:
                    periods.append((first, max(first, skip.first - TICK)))
                    first = skip.last + TICK
            periods.append((first, last))
        last_slot = None if row.last_slot is None else from_microseconds(row.last_slot)
        return cls(_united(periods), read_runs(stored, row.last_job_id, last_slot))

    def encode(self, *new: Run) -> str:
        """Return the value of the `history` column for a row that gets these new jobs, given oldest first."""
        periods = [[microseconds(first), microseconds(last)] for first, last in self.periods]
        runs = [[id, microseconds(slot), manual] for id, slot, manual in [*reversed(new), *self.runs][:MAX_RUNS]]
        return json.dumps({"periods": periods, "last_job_id": runs[0][0] if runs else None, "runs": runs})

    def next_slot(self, timing: Timing, slot: datetime) -> datetime:
        """Return `slot` if it has not been fired, or else the first later slot that has not."""
        for first, last in self.periods:
            if first <= slot <= last:
                slot = timing.next_slot(last)
        return slot

    def last_passed(self, slot: datetime, now: datetime) -> Period | None:
        """Return the latest period that has slots from `slot` to `now`. There is one only after a wrong clock."""
        return next(((first, last) for first, last in reversed(self.periods) if first <= now and slot <= last), None)

    def with_slots(self, timing: Timing, slots: Sequence[datetime]) -> History:
        """Return the history with these consecutive slots added."""
        if not slots:
            return self
        first, last = slots[0], slots[-1]
        previous = max((end for _, end in self.periods if end < first), default=None)
        if previous is not None and timing.next_slot(previous) >= first:
            first = previous
        periods = _united([*self.periods, (first, last)])
        while len(periods) > MAX_PERIODS:
            # Close the shortest gap in the older half, but not the one in which the schedule continues. A long gap may be a
            # jump of the clock that is still to be corrected.
            older = [index for index in range(MAX_PERIODS // 2) if not periods[index][0] <= last <= periods[index][1]]
            index = min(older, key=lambda index: periods[index + 1][0] - periods[index][1])
            periods[index : index + 2] = [(periods[index][0], periods[index + 1][1])]
        return replace(self, periods=periods)


def _united(periods: Iterable[Period]) -> list[Period]:
    united: list[Period] = []
    for first, last in sorted(periods):
        if united and first <= united[-1][1]:
            united[-1] = (united[-1][0], max(last, united[-1][1]))
        else:
            united.append((first, last))
    return united
