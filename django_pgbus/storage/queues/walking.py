"""
Let a repair sweep check waiting rows page by page, and rest while nothing changes.

A repair sweep looks for what a crash or a manual change has left behind, which no index can find. Each run of the sweep
reads a few pages, and its `Walk` remembers where the next run goes on. A pass reads all pages once.

    for after in walk.pages(MAX_PAGES):
        keys = ...  # up to PAGE_SIZE sorted keys that are greater than `after`
        walk.move_past(keys, PAGE_SIZE)

A row that needed no repair cannot need one until something is written. The sweep therefore rests once it has checked
every row since PostgreSQL's write counters last changed. These counters lag by some seconds and are only a hint, so a
resting sweep still checks one page in every `RESTING_RUNS_PER_PAGE` runs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final, Generic, TypeVar

from django_pgbus.storage.postgres import sql

Key = TypeVar("Key")

RESTING_RUNS_PER_PAGE: Final = 10
# The tables, without the prefix `pgbus_`, that can hold a job which is not archived.
JOB_TABLES: Final = ("messages", "delayed", "blocked_executions", "dead_letters")


def rows_written(tables: Sequence[str]) -> int | None:
    """Return a number that changes soon after a write to one of these tables, or None if PostgreSQL does not count."""
    written: int | None = sql.ROWS_WRITTEN.row(tables=[f"pgbus_{table}" for table in tables]).written
    return written


class Walk(Generic[Key]):
    """
    The position of a sweep in rows that are sorted by a key.

    After a whole pass without a change, the walk rests: most runs then read no page. A walk whose rows fit on one page
    never rests.

    start: a value that sorts before every key.
    tables: the tables, without the prefix `pgbus_`, in which a write counts as a change.
    watch: returns any other value that the sweep depends on. A new value also counts as a change.
    """

    def __init__(self, start: Key, tables: Sequence[str], watch: Callable[[], object] = lambda: None) -> None:
        self.after = start  # the key after which the next page begins
        self._start = start
        self._tables = tables
        self._read_other_state = watch

        self._has_several_pages = False  # false until a page has shown that the rows do not fit on one
        self._change_indicator: object = None  # the count of writes and the result of `watch`, as last read
        self._passes_before_rest = 0  # how often the walk must reach the last row before it may rest
        self._resting_runs = 0  # counts the runs of the sweep during rests, so that every tenth reads a page

    def pages(self, max_pages: int) -> Iterator[Key]:
        """
        Yield, for each page that this run of the sweep is to read, the key after which the page begins.

        After reading each page, the caller must advance the walk by calling `move_past()` or setting `after`. The run ends
        after `max_pages` pages, or at the last row. While the walk rests, most runs get no page.
        """
        # Rows that fit on one page are always read. Asking whether anything has changed would take a statement too.
        if self._has_several_pages and self._may_rest():
            self._resting_runs += 1
            is_page_due = self._resting_runs % RESTING_RUNS_PER_PAGE == 0
            max_pages = 1 if is_page_due else 0

        for _ in range(max_pages):
            page_start = self.after
            yield page_start  # The caller now reads the page and updates `self.after`.

            was_first_page = page_start == self._start
            was_last_page = self.after == self._start  # The walk wraps around after the last page.
            was_only_page = was_first_page and was_last_page
            self._has_several_pages = not was_only_page
            if was_last_page:
                self._passes_before_rest -= 1
                return

    def move_past(self, keys: Sequence[Key], page_size: int) -> None:
        """Move past a page of sorted keys. A page that is not full is the last, so the next one starts a new pass."""
        is_full_page = len(keys) == page_size
        self.after = keys[-1] if is_full_page else self._start

    def _may_rest(self) -> bool:
        """Return whether every row has been checked since the last change."""
        writes = rows_written(self._tables)
        previous_indicator = self._change_indicator
        self._change_indicator = (writes, self._read_other_state())

        # If PostgreSQL does not count writes, anything may have changed, so the walk never rests.
        may_have_changed = writes is None or self._change_indicator != previous_indicator
        if may_have_changed:
            # A pass that is under way may already be past the changed row. Finish that pass, and then make a whole one.
            is_mid_pass = self.after != self._start
            self._passes_before_rest = 2 if is_mid_pass else 1

        # The count goes below zero, because a resting walk keeps making slow passes.
        return self._passes_before_rest <= 0
