"""The list of sweeps (periodic maintenance tasks), which one elected worker process runs."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from django_pgbus.batches import sweeps as batches
from django_pgbus.concurrency import sweeps as concurrency
from django_pgbus.idempotency import sweeps as idempotency
from django_pgbus.insights import sweeps as insights
from django_pgbus.queues import sweeps
from django_pgbus.schedules import sweeps as schedules
from django_pgbus.streams import sweeps as streams
from django_pgbus.tasks import sweeps as tasks
from django_pgbus.worker import sequences, sql


class Sweep(NamedTuple):
    """A periodic maintenance task. `function` returns the number of rows that it processed."""

    name: str  # appears in logs and in the sweep signals
    interval: float  # seconds
    function: Callable[[], int]
    batch: int = 0  # if a run processes this many rows, the sweep runs again at once; 0 disables that
    needs: str | None = None  # a column of `sql.IN_USE`; the sweep is skipped while that feature is unused


def purge_unresponsive_workers() -> int:
    """Delete workers with no heartbeat for an hour and return how many. Locks: workers (skipping)."""
    return sql.FORGET_SILENT.count(limit=sweeps.BATCH)


SWEEPS: Final = (
    Sweep("find levels", 60, sweeps.find_levels),
    Sweep("advance sequences", 300, sequences.advance_all),
    Sweep("let go on what waits", 5, tasks.GoOn().sweep, tasks.BATCH, needs="waiting"),
    Sweep("finish batches", 5, tasks.BatchEnder().sweep, needs="batches"),
    Sweep("free slots of jobs that are nowhere", 60, tasks.SlotReaper().reap, needs="slots"),
    Sweep("free keys of jobs that are nowhere", 60, tasks.KeyReaper().reap, needs="keys"),
    Sweep("free keys of batches that are nowhere", 60, tasks.free_batch_keys, tasks.KEYS, needs="keys"),
    # This sweep runs again at once after only half a batch, because it skips the semaphores that are locked or back in use
    # and so may not delete a full batch.
    Sweep("forget unused semaphores", 300, tasks.SemaphoreForgetter().forget, concurrency.BATCH // 2),
    Sweep("forget unused levels", 3600, sweeps.forget_levels, sweeps.BATCH),
    Sweep("purge archive", 60, sweeps.purge_archive, sweeps.BATCH),
    Sweep("purge batches", 60, batches.purge_batches, batches.BATCH),
    Sweep("purge counts of batches that are nowhere", 300, batches.purge_counts, batches.BATCH),
    Sweep("purge claims of events", 60, idempotency.purge_claims, idempotency.BATCH),
    Sweep("purge claims whose jobs are nowhere", 300, idempotency.purge_deserted, idempotency.BATCH),
    Sweep("sum counts of events", 60, idempotency.sum_counts, idempotency.ROWS),
    Sweep("purge counts of events", 300, idempotency.purge_counts, idempotency.BATCH),
    Sweep("sum counts of runs", 60, insights.sum_written, insights.BATCH),
    Sweep("sum minutes of runs", 300, insights.sum_minutes, insights.BATCH),
    Sweep("sum ten minutes of runs", 300, insights.sum_ten_minutes, insights.BATCH),
    Sweep("purge hours of runs", 300, insights.purge_hours, insights.BATCH),
    Sweep("purge totals of runs", 3600, insights.purge_totals, insights.BATCH),
    Sweep("make partitions ahead", 10, streams.make_partitions_ahead, needs="streams"),
    Sweep("write how far groups are", 60, streams.roll_forward, needs="streams"),
    Sweep("purge failed entries", 300, streams.purge_dead, streams.BATCH, needs="streams"),
    Sweep("drop old partitions", 60, streams.drop_old_partitions, needs="streams"),
    Sweep("trim short logs", 60, streams.trim_tail, streams.BATCH, needs="streams"),
    Sweep("mark removed schedules", 10, schedules.mark_removed, schedules.BATCH, needs="schedules_in_code"),
    Sweep("purge removed schedules", 3600, schedules.purge_removed, schedules.BATCH),
    Sweep("purge schedule versions", 3600, schedules.purge_versions, schedules.BATCH, needs="schedules_in_code"),
    Sweep("purge dead letters", 300, sweeps.purge_dead_letters, sweeps.BATCH),
    Sweep("forget silent workers", 300, purge_unresponsive_workers, sweeps.BATCH),
)
