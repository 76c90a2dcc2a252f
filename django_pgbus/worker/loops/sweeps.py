"""The list of sweeps (periodic maintenance tasks), which one elected worker process runs."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from django_pgbus.batches import sweeps as batches
from django_pgbus.brokers.inbox import state as inboxes
from django_pgbus.events import sweeps as idempotency
from django_pgbus.insights import sweeps as insights
from django_pgbus.limits import sweeps as tasks
from django_pgbus.limits.concurrency import slots as concurrency
from django_pgbus.limits.rate import tokens as rates
from django_pgbus.progress import store as progress
from django_pgbus.queues import sweeps
from django_pgbus.schedules import sweeps as schedules
from django_pgbus.streams import sweeps as streams
from django_pgbus.worker import sequences, sql
from django_pgbus.workflows import mailbox, waking
from django_pgbus.workflows import sweeps as checkpoints


class Sweep(NamedTuple):
    """A periodic maintenance task. `function` returns the number of rows that it processed."""

    name: str  # appears in logs and in the sweep signals
    interval: float  # seconds
    function: Callable[[], int]
    batch: int = 0  # if a run processes this many rows, the sweep runs again at once; 0 disables that
    # The feature that this maintenance task is for, as a column name of `sql.IN_USE`. The task is skipped while that
    # feature is unused.
    needs: str | None = None


def purge_unresponsive_workers() -> int:
    """Delete workers with no heartbeat for an hour and return how many. Locks: workers (skipping)."""
    return sql.DELETE_UNRESPONSIVE.count(limit=sweeps.MAX_ROWS_PER_SWEEP)


SWEEPS: Final = (
    Sweep("find levels", 60, sweeps.find_levels),
    Sweep("advance sequences", 300, sequences.advance_all),
    Sweep("promote waiting jobs", 5, tasks.PromotionSweep().sweep, tasks.IDS_PER_PAGE, needs="waiting"),
    Sweep("finish batches", 5, tasks.BatchFinisher().sweep, needs="batches"),
    Sweep("wake workflows", 5, waking.wake_missed, waking.SPARE_WAITS, needs="unchecked_waits"),
    Sweep("cancel orphaned children", 60, tasks.ChildCanceller().sweep, needs="batches"),
    Sweep("free orphaned slots", 60, tasks.SlotReaper().reap, needs="slots"),
    Sweep("free orphaned job keys", 60, tasks.KeyReaper().reap, needs="keys"),
    Sweep("free orphaned batch keys", 60, tasks.free_batch_keys, tasks.KEYS_PER_PAGE, needs="keys"),
    # This sweep runs again at once after only half a batch, because it skips the semaphores that are locked or back in use
    # and so may not delete a full batch.
    Sweep("delete unused semaphores", 300, tasks.SemaphoreReaper().forget, concurrency.MAX_ROWS // 2),
    Sweep("delete idle rate keys", 300, rates.delete_idle, rates.MAX_ROWS),
    Sweep("delete unused levels", 3600, sweeps.delete_unused_levels, sweeps.MAX_ROWS_PER_SWEEP),
    Sweep("purge archive", 60, checkpoints.purge_archive, sweeps.MAX_ROWS_PER_SWEEP),
    Sweep("purge orphaned steps", 300, checkpoints.OrphanedSteps().purge, checkpoints.STEPS_PER_STATEMENT),
    Sweep("purge job progress", 300, progress.purge, progress.MAX_ROWS),
    Sweep("purge workflow messages", 60, mailbox.purge_expired, mailbox.MAX_ROWS, needs="expired_messages"),
    Sweep("purge batches", 60, batches.purge_batches, batches.MAX_ROWS),
    Sweep("purge orphaned batch counts", 300, batches.purge_counts, batches.MAX_ROWS),
    Sweep("purge event claims", 60, idempotency.purge_claims, idempotency.MAX_ROWS),
    Sweep("purge orphaned event claims", 300, idempotency.purge_orphaned, idempotency.MAX_ROWS),
    Sweep("merge event counts", 60, idempotency.sum_counts, idempotency.MAX_MERGED_ROWS),
    Sweep("purge event counts", 300, idempotency.purge_counts, idempotency.MAX_ROWS),
    Sweep("roll up new run counts", 60, insights.sum_written, insights.MAX_ROWS),
    Sweep("roll up minute run counts", 300, insights.sum_minutes, insights.MAX_ROWS),
    Sweep("roll up ten-minute run counts", 300, insights.sum_ten_minutes, insights.MAX_ROWS),
    Sweep("purge hourly run counts", 300, insights.purge_hours, insights.MAX_ROWS),
    Sweep("purge run totals", 3600, insights.purge_totals, insights.MAX_ROWS),
    Sweep("create upcoming partitions", 10, streams.make_partitions_ahead, needs="streams"),
    Sweep("record consumer group progress", 60, streams.roll_forward, needs="streams"),
    Sweep("purge failed entries", 300, streams.purge_dead, streams.MAX_DELETE_ROWS, needs="streams"),
    Sweep("drop old partitions", 60, streams.drop_old_partitions, needs="streams"),
    Sweep("trim expired stream entries", 60, streams.trim_tail, streams.MAX_DELETE_ROWS, needs="streams"),
    Sweep("purge inbox message ids", 60, inboxes.purge_ids, inboxes.MAX_ROWS, needs="inbox_messages"),
    Sweep("mark removed schedules", 10, schedules.mark_removed, schedules.MAX_ROWS, needs="schedules_in_code"),
    Sweep("purge removed schedules", 3600, schedules.purge_removed, schedules.MAX_ROWS),
    Sweep("purge jobs of deleted schedules", 3600, schedules.purge_jobs, schedules.MAX_ROWS),
    Sweep("purge schedule versions", 3600, schedules.purge_versions, schedules.MAX_ROWS, needs="schedules_in_code"),
    Sweep("purge dead letters", 300, checkpoints.purge_dead_letters, sweeps.MAX_ROWS_PER_SWEEP),
    Sweep("purge unresponsive workers", 300, purge_unresponsive_workers, sweeps.MAX_ROWS_PER_SWEEP),
)
