"""
Measure how much work needs a worker now, for autoscalers.

With no worker alive, nothing makes due jobs ready, requeues abandoned jobs or fires schedules, so the number of ready
jobs alone would stay at zero forever.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from django_pgbus.limits.concurrency_stats import with_capped_shares
from django_pgbus.observability import sql
from django_pgbus.runtime.plugins.families import Metric, Readings, Section
from django_pgbus.storage.postgres.shared_reads import read_once
from django_pgbus.storage.queues import stats as queue_stats
from django_pgbus.storage.queues.stats import MAX_COUNT, MAX_QUEUES, Count

# Work of schedules and rate limits counts as demand this many seconds before it is due. A worker then has time to start
# before a schedule with `missed="skip"` drops its slot. Nor is a worker stopped during the short wait between two jobs
# of a rate limit.
AHEAD_SECONDS: Final = 60.0
MAX_KEYS: Final = 1_000  # for each kind of wait: rate limits, concurrency limits, uniqueness keys, breakers
ROW_BUDGET: Final = 10_000  # parked jobs, divided among the keys of one kind


@dataclass(frozen=True, slots=True, kw_only=True)
class Demand:
    """The work that needs a worker. `claimed` includes the jobs that a dead worker has abandoned."""

    ready: Count
    claimed: Count
    due: Count
    parked: Count
    schedules: Count

    @property
    def total(self) -> Count:
        """Return the one number on which an autoscaler acts."""
        return self.ready + self.claimed + self.due + self.parked + self.schedules


def measure() -> Demand:
    """Return the current demand. Call this in one snapshot, so that a job that moves between tables is counted once."""
    queues = read_once(queue_stats.queues)
    unpaused_queues = [queue for queue in queues if not queue.paused]
    paused_names = {queue.name for queue in queues if queue.paused}

    # A job that was enqueued for later is delayed or, if it has a limit, may be parked until it is due. Count both.
    due_counts = sql.DUE.row(ahead=AHEAD_SECONDS, most=MAX_QUEUES, limit=MAX_COUNT)
    due_jobs = Count.capped(due_counts.parked)
    for name, delays in read_once(queue_stats.delays).items():
        if name not in paused_names:
            due_jobs += delays.due

    return Demand(
        ready=sum((queue.ready for queue in unpaused_queues), Count(0)),
        claimed=sum((queue.running for queue in queues), Count(0)),  # A pause does not stop a running job.
        due=due_jobs,
        parked=_count_startable_parked_jobs(),
        schedules=Count.capped(due_counts.schedules),
    )


def _count_startable_parked_jobs() -> Count:
    """
    Count the parked jobs that a worker could start.

    A rate limit key counts with as many jobs as it will soon let start. Any other key counts as one job if it is free.
    """
    total = Count(0)
    # There is one row for each kind of wait. The one key beyond `MAX_KEYS` shows whether there are more.
    for row in sql.STARTABLE.rows(after="", limit=MAX_KEYS + 1, budget=ROW_BUDGET, ahead=AHEAD_SECONDS):
        number = row.number - len(with_capped_shares(row.with_shares or ()))
        if row.keys > MAX_KEYS:
            # A key that was not read may have a job that can start, so keep one worker.
            total += Count(max(1, number), more=True)
        else:
            total += Count(number)
    return total


DEMAND: Final = Metric(
    "pgbus_worker_demand",
    "Work that needs a worker now: ready, due, running and abandoned jobs, parked jobs that can start, and due "
    "schedules. If it is 0, no job needs a worker.",
    bounded=True,
)


def read(readings: Readings) -> None:
    """Add the demand to a scrape of the metrics."""
    readings.set(DEMAND, measure().total)


SECTION: Final = Section(name="demand", title="Autoscaling", metrics=(DEMAND,), read=read)
