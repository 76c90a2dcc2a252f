"""
Let a purge continue where it stopped.

A purge is a sweep that deletes old rows in batches, oldest first. The index entries of deleted rows stay until the next
vacuum. A purge that began each batch at the oldest entry would pass over all of them again, and over every row that it
must keep. It therefore saves in a `Bookmark` how far it has come.

A purge has caught up when a batch has fewer rows than its limit.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from django_pgbus.storage.postgres import Statement

# After catching up this many times, the purge starts at the oldest row again, to find the rows that were locked,
# uncommitted or still needed when it passed them.
RUNS_PER_RESTART: Final = 10


class ResumePoint(NamedTuple):
    """Where one purge statement continues."""

    after: float = -math.inf  # the sort key that it has reached; the default starts at the oldest row
    times_caught_up: int = 0  # since it last started at the oldest row


@dataclass
class Bookmark:
    """Where the statements of one sweep continue. The dispatcher keeps it between the runs of the sweep."""

    resume_points: dict[Statement, ResumePoint] = field(default_factory=dict)

    def has_caught_up_once(self, statement: Statement) -> bool:
        """
        Return whether a statement has caught up exactly once since it started at the oldest row.

        A sweep asks this after a short batch, to do costly extra work only once in each pass over the table.
        """
        return self.resume_points.get(statement, ResumePoint()).times_caught_up == 1


def next_batch(statement: Statement, bookmark: Bookmark | None, *, limit: int, **params: Any) -> list[Any]:
    """
    Run a purge statement from the bookmark, or from the oldest row if there is none, and return its rows.

    The statement must:

    - Skip the rows whose sort key is below the parameter `after`. A timestamp key is given in seconds since 1970.
    - Return each row's sort key in the column `reached`.
    - Hide its limit from the planner, as `LIMIT (SELECT limit)`. Otherwise a planner without statistics would expect fewer
      matches than the limit, and read and sort all expired rows for each batch.
    """
    resume_points = {} if bookmark is None else bookmark.resume_points

    # Take the resume point out. Unless a new one is saved below, the next batch starts at the oldest row.
    after, times_caught_up = resume_points.pop(statement, ResumePoint())
    rows = statement.rows(after=after, limit=limit, **params)

    has_caught_up = len(rows) < limit
    if has_caught_up:
        times_caught_up += 1

    must_restart = times_caught_up >= RUNS_PER_RESTART
    if not must_restart:
        reached = max((row.reached for row in rows), default=after)
        resume_points[statement] = ResumePoint(reached, times_caught_up)
    return rows
