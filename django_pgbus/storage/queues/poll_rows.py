"""
Turn the rows of `claim_sql.POLL` into named values, for the `Claimer` that sent the poll.

To need only one round trip, the statement returns several kinds of rows, which share their columns. A name such as
`id_or_xmin` gives a column's two meanings: the second holds in the one row that describes the server, and the first in all
others. No other module reads those rows.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from django_pgbus.storage.queues.message import Level

# The states of a job in its queue. The statement returns them in the column `number`.
READY: Final = 0  # It has no lease, and can be claimed.
LEASED: Final = 1  # A worker has claimed it.
LEASE_EXPIRED: Final = 2  # Its worker has not renewed the lease in time, so it must be requeued.


class Snapshot(NamedTuple):
    """The state of the database server during a poll."""

    server: str  # changes with a restart, a failover or a restored dump
    xmin: int  # all transactions with lower ids have ended
    # A transaction id taken after the snapshot. It is None unless the poll saves its floors, which can become the
    # bases once a later `xmin` has reached this id.
    xid: int | None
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

    Each level has two queue positions, which divide its jobs into three lists. The floor is how far claims have advanced.
    The base is the position at or below which no new job can appear.
    """

    snapshot: Snapshot
    levels: dict[Level, bool] = field(default_factory=dict)  # each level in use: whether its queue is paused
    paused: set[str] = field(default_factory=set)  # the names of all paused queues
    due_in: dict[str, float] = field(default_factory=dict)  # seconds until each queue's next job is due
    has_rate_limited_jobs: bool = False  # some parked job waits for a rate limit
    has_unsupported_jobs: bool = False  # some parked job waits for a worker with newer code

    # position <= base: the jobs that the poll has looked up by id, because they were leased when the base passed them.
    below_base: list[SeenJob] = field(default_factory=list)
    # base < position <= floor: each level's jobs in queue order, up to a row limit. Only a rescan reads them.
    below_floor: defaultdict[Level, list[SeenJob]] = field(default_factory=lambda: defaultdict(list))
    # floor < position: each level's first ready job, the expired leases, and the job at which the scan hit its row limit.
    # Only a rescan reads them.
    above_floor: list[SeenJob] = field(default_factory=list)


def parse(rows: Sequence[Any]) -> PollRows:
    """Sort the rows by kind, and name their values. The meaning of the column `number` depends on the kind."""
    snapshot_row = next(row for row in rows if row.kind == "snapshot")  # Every poll returns exactly one.
    poll = PollRows(_read_snapshot(snapshot_row))

    for row in rows:
        queue = row.queue_or_server
        match row.kind:
            case "level":
                is_paused = bool(row.number)
                poll.levels[Level(queue, row.priority, row.suspect)] = is_paused
            case "paused":
                poll.paused.add(queue)
            case "due":  # A queue can have two rows: one for its delayed jobs and one for its parked jobs.
                seconds = row.number
                poll.due_in[queue] = min(seconds, poll.due_in.get(queue, seconds))
            case "rate":
                poll.has_rate_limited_jobs = True
            case "feature":
                poll.has_unsupported_jobs = True
            case "below_floor":
                job = _read_job(row)
                poll.below_floor[job.level].append(job)
            case "above_floor":
                poll.above_floor.append(_read_job(row))
            case "below_base":
                poll.below_base.append(_read_job(row))
    return poll


def _read_snapshot(row: Any) -> Snapshot:
    """Read the row that describes the server."""
    return Snapshot(
        server=row.queue_or_server, xmin=row.id_or_xmin, xid=row.position_or_xid, last_position=int(row.number)
    )


def _read_job(row: Any) -> SeenJob:
    """Read a row that describes a job."""
    level = Level(row.queue_or_server, row.priority, row.suspect)
    return SeenJob(id=row.id_or_xmin, level=level, position=row.position_or_xid, state=int(row.number))
