"""
Remember which slots (run times) a schedule has fired, so that a wrong clock neither stops it nor repeats a slot.

The history is a list of periods in which every slot was fired. An outage, a pause or a jump of the clock starts a new
period. After the clock has moved back, the schedule continues at the first slot that is in no period.

The history also lists the schedule's most recent jobs. The `history` column has times in microseconds:

    {"periods": [[first, last], ...], "runs": [[job id, slot, is manual], ...]}
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from itertools import pairwise
from typing import Any, Final, NamedTuple

from django_pgbus.schedules.timing import Timing
from django_pgbus.storage.postgres.values import from_microseconds, microseconds

Period = tuple[datetime, datetime]  # Both ends are included.

# Beyond this many separate periods, a short, old gap is closed, and its slots then count as fired.
MAX_PERIODS: Final = 20
MAX_RUNS: Final = 10
TICK: Final = timedelta(microseconds=1)


class Run(NamedTuple):
    """A job of a schedule. `slot` is its scheduled time or, if it is `manual`, the time of `run_schedule()`."""

    job_id: int
    slot: datetime
    manual: bool = False


def read_runs(history: Any) -> list[Run]:
    """Return the runs in a decoded `history` column, newest first."""
    stored_runs = history.get("runs", ()) if isinstance(history, dict) else ()
    return [Run(id, from_microseconds(slot), manual) for id, slot, manual in stored_runs]


@dataclass(frozen=True, slots=True)
class History:
    """The periods in which a schedule has fired, in ascending order and without overlaps."""

    periods: Sequence[Period] = ()
    runs: Sequence[Run] = ()

    @classmethod
    def of(cls, row: Any) -> History:
        """Return the history in a row of pgbus_schedules."""
        column = json.loads(row.history or "{}")
        periods = [(from_microseconds(first), from_microseconds(last)) for first, last in column.get("periods", ())]
        return cls(_merge_overlapping(periods), read_runs(column))

    def encode(self, *new_runs: Run) -> str:
        """Return the value of the `history` column for a row that gets these new jobs, given oldest first."""
        periods = [[microseconds(first), microseconds(last)] for first, last in self.periods]
        newest_runs = [*reversed(new_runs), *self.runs][:MAX_RUNS]
        runs = [[run.job_id, microseconds(run.slot), run.manual] for run in newest_runs]
        return json.dumps({"periods": periods, "runs": runs})

    def first_unfired(self, timing: Timing, slot: datetime) -> datetime:
        """Return `slot` if it has not been fired, or else the first later slot that has not."""
        for first, last in self.periods:
            if first <= slot <= last:
                slot = timing.next_slot(last)
        return slot

    def latest_period_between(self, next_slot: datetime, now: datetime) -> Period | None:
        """Return the latest fired period that overlaps the due slots, or None. There is one only after a wrong clock."""
        for first, last in reversed(self.periods):
            if first <= now and next_slot <= last:
                return first, last
        return None

    def with_slots(self, timing: Timing, slots: Sequence[datetime]) -> History:
        """Return a history of at most MAX_PERIODS periods in which these slots count as fired. They must be consecutive."""
        if not slots:
            return self
        first, last = slots[0], slots[-1]
        previous_end = max((end for _, end in self.periods if end < first), default=None)
        if previous_end is not None and timing.next_slot(previous_end) >= first:
            first = previous_end  # No slot lies between, so that period continues.
        periods = _merge_overlapping([*self.periods, (first, last)])
        while len(periods) > MAX_PERIODS:
            _close_one_gap(periods, last_fired_slot=last)
        return replace(self, periods=periods)


def _close_one_gap(periods: list[Period], last_fired_slot: datetime) -> None:
    """
    Merge two neighboring periods in the older half of the list, so that the slots between them count as fired.

    The shortest gap is chosen. A long one may be a jump of the clock, whose slots must still fire once it is corrected.
    The gap after `last_fired_slot` stays open, because the schedule continues in it.
    """
    gap_lengths = {}
    for index, ((start, end), (next_start, _)) in enumerate(pairwise(periods[: MAX_PERIODS // 2 + 1])):
        if not start <= last_fired_slot <= end:
            gap_lengths[index] = next_start - end
    index = min(gap_lengths, key=lambda index: gap_lengths[index])
    (start, _), (_, end) = periods[index : index + 2]
    periods[index : index + 2] = [(start, end)]


def _merge_overlapping(periods: Iterable[Period]) -> list[Period]:
    merged_periods: list[Period] = []
    for first, last in sorted(periods):
        if merged_periods:
            previous_first, previous_last = merged_periods[-1]
            if first <= previous_last:
                merged_periods[-1] = (previous_first, max(last, previous_last))
                continue
        merged_periods.append((first, last))
    return merged_periods
