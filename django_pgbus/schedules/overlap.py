"""
Track the jobs of schedules with overlap="skip" in pgbus_schedule_jobs. The caller has locked the schedules.

A row stays while one of its jobs is unfinished, or is a dead letter and could be redriven.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from django_pgbus.postgres import values
from django_pgbus.schedules import sql
from django_pgbus.schedules.store import StoredSchedule

MAX_FAILED: Final = 1000  # The dead letters of one schedule that count again after a redrive.
MAX_ROWS: Final = 2 * MAX_FAILED  # The rows of one schedule that one check reads.
MAX_SEARCHED: Final = 1000  # The jobs per table that are searched for untracked jobs of one schedule.


def unfinished_jobs(schedules: Sequence[StoredSchedule]) -> dict[int, int]:
    """Return the id of an unfinished job by the id of each schedule that has one. Locks: schedule_jobs."""
    if not (ids := [one.id for one in schedules if one.definition.overlap == "skip" and one.last_job_id]):
        return {}
    sql.ADOPT_JOBS.count(ids=ids, limit=MAX_SEARCHED)
    return dict(sql.UNFINISHED_JOBS.tuples(ids=ids, limit=MAX_ROWS, max_failed=MAX_FAILED))


def track(jobs: Sequence[tuple[StoredSchedule, int]]) -> None:
    """Record the id of each new job for its schedule. Call `unfinished_jobs()` first, to keep track of earlier jobs."""
    if tracked := [(stored.id, id) for stored, id in jobs if stored.definition.overlap == "skip"]:
        schedule_ids, job_ids = zip(*tracked, strict=True)
        sql.TRACK_JOBS.count(schedule_ids=values.numbers(schedule_ids), job_ids=values.numbers(job_ids))
