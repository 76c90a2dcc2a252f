"""
Turn the rows of `claim_sql.POLL` into named values.

To need only one round trip, the statement returns several kinds of rows, which share their columns. No other module reads
those rows.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from django_pgbus.queues.message import Level

# The states of a job.
READY: Final = 0
LEASED: Final = 1
LEASE_EXPIRED: Final = 2


class Snapshot(NamedTuple):
    """The state of the database server during a poll."""

    server: str  # changes with a restart, a failover or a restored dump
    xmin: int  # all transactions with lower ids have ended
    xid: int | None  # a transaction id taken after the snapshot, if the poll has asked for one
    last_position: int  # the last queue position that the sequence has issued


class SeenJob(NamedTuple):
    """A job that a poll has read."""

    id: int
    level: Level
    position: int
    state: int  # READY, LEASED or LEASE_EXPIRED


@dataclass(slots=True)
class PollRows:
    """
    The rows of one poll, by kind.

    The poll is given two queue positions for each level. The *floor* is how far claims have advanced. The *base* is the
    position at or below which no new job can appear. They divide the jobs into three lists.
    """

    snapshot: Snapshot
    levels: dict[Level, bool] = field(default_factory=dict)  # whether each level is paused
    paused: set[str] = field(default_factory=set)
    due_in: dict[str, float] = field(default_factory=dict)  # seconds until each queue's next job is due
    has_rate_limited_jobs: bool = False  # some parked job waits for a rate limit
    has_unsupported_jobs: bool = False  # some parked job waits for a worker with newer code
    below_base: list[SeenJob] = field(default_factory=list)  # position <= base; these jobs are looked up by id
    # base < position <= floor, in queue order
    below_floor: defaultdict[Level, list[SeenJob]] = field(default_factory=lambda: defaultdict(list))
    above_floor: list[SeenJob] = field(default_factory=list)  # floor < position


def parse(rows: Sequence[Any]) -> PollRows:
    """Sort the rows by kind, and name their values. The meaning of the column `number` depends on the kind."""
    found = PollRows(next(_snapshot(row) for row in rows if row.kind == "snapshot"))
    for row in rows:
        queue = row.queue_or_server
        match row.kind:
            case "level":
                is_paused = bool(row.number)
                found.levels[Level(queue, row.priority, row.suspect)] = is_paused
            case "paused":
                found.paused.add(queue)
            case "due":  # A queue can have two rows: one for its delayed jobs and one for its parked jobs.
                seconds = row.number
                found.due_in[queue] = min(seconds, found.due_in.get(queue, seconds))
            case "rate":
                found.has_rate_limited_jobs = True
            case "feature":
                found.has_unsupported_jobs = True
            case "below_floor":
                job = _job(row)
                found.below_floor[job.level].append(job)
            case "above_floor":
                found.above_floor.append(_job(row))
            case "below_base":
                found.below_base.append(_job(row))
    return found


def _snapshot(row: Any) -> Snapshot:
    """Read the row that describes the server."""
    return Snapshot(
        server=row.queue_or_server, xmin=row.id_or_xmin, xid=row.position_or_xid, last_position=int(row.number)
    )


def _job(row: Any) -> SeenJob:
    """Read a row that describes a job."""
    level = Level(row.queue_or_server, row.priority, row.suspect)
    return SeenJob(id=row.id_or_xmin, level=level, position=row.position_or_xid, state=int(row.number))
