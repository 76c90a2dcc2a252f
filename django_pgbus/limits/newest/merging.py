"""
Merge debounced calls that no worker has claimed.

The claim of the oldest call would merge them anyway. Doing so earlier keeps the list of delayed jobs short during a long
wait, and lets `cancel()` and the test helpers treat the calls as one job.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from functools import partial
from typing import Final

from django_pgbus.limits.newest import reading, sql
from django_pgbus.limits.newest.choosing import Chooser
from django_pgbus.limits.newest.reading import Key, Page
from django_pgbus.limits.newest.replacing import replace_older
from django_pgbus.storage.jobs import constraints
from django_pgbus.storage.postgres.idle_transactions import atomically

MAX_ROWS_PER_SWEEP: Final = 10_000  # the delayed jobs that one sweep reads
MAX_SWEEP_SECONDS: Final = 1.0
_BEFORE_ALL_HASHES: Final = 1 - 2**63  # The lowest bigint cannot be written as a literal with a cast.


def merge_keys(keys: Collection[Key], *, keeps_place: bool = True, seconds: float = math.inf) -> int:
    """
    Merge the jobs of these debounce keys for about `seconds` at most, and return how many were replaced.

    With `keeps_place`, the oldest job whose debounce is over is spared, so that the key keeps its place in the queue.

    Locks: messages, delayed, semaphore_slots, blocked_executions (all skipping), uniqueness_keys.
    """
    chooser = Chooser(claimed=(), paused=set(), keeps_place=keeps_place)
    replaced_count = 0

    def merge(pages: dict[Key, Page]) -> set[Key]:
        nonlocal replaced_count
        pages = {key: page for key, page in pages.items() if chooser.merges(page.jobs)}
        if not pages:
            return set()
        result = atomically(partial(replace_older, pages, chooser))
        replaced_count += sum(len(merge.replaced) for merge in result.merges)
        return result.keys

    reading.merge_in_pages(keys, merge, seconds)
    return replaced_count


def merge_into_last(stored_constraints: Iterable[str | None]) -> None:
    """Merge all waiting calls with the debounce keys of these jobs, even the oldest, so that one job is left of each."""
    merge_keys(_debounce_keys(stored_constraints), keeps_place=False)


def _debounce_keys(stored_constraints: Iterable[str | None]) -> set[Key]:
    return {key for text in stored_constraints if (key := Key.of("", constraints.parse_or_empty(text)))}


@dataclass
class CallSweep:
    """Merges the calls that are still debouncing. Each sweep continues after the key at which the last one stopped."""

    _after: int = _BEFORE_ALL_HASHES

    def sweep(self) -> int:
        """
        Merge the jobs of the next keys that have several calls, and return how many were replaced.

        Locks: messages, delayed, semaphore_slots, blocked_executions (all skipping), uniqueness_keys.
        """
        rows = sql.WAITING_CALLS.rows(after=self._after, limit=MAX_ROWS_PER_SWEEP)
        has_more = sum(row.jobs for row in rows) == MAX_ROWS_PER_SWEEP
        self._after = rows[-1].hash if has_more else _BEFORE_ALL_HASHES
        keys = _debounce_keys(row.constraints for row in rows if row.calls > 1)
        return merge_keys(keys, seconds=MAX_SWEEP_SECONDS)
