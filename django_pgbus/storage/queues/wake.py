"""
Notify workers of new jobs, always after the commit.

A producer of jobs calls `after_commit()`, on its own thread. After the commit, two things happen:

1. The jobs' levels are registered in `pgbus_levels`, because workers claim only from the levels in that table.
2. A NOTIFY wakes the workers. For ready jobs it is the JSON list `["ready", queue, priority, suspect, position]`, with
   their lowest queue position. For delayed jobs it is `["due", queue, seconds]`.

A NOTIFY inside the writing transaction would make such commits queue behind one cluster-wide lock. Both steps therefore run
in a robust `on_commit` hook on the pgbus database alias. If the hook fails, the caller's request still succeeds, and workers
find the job with their next poll.

While jobs arrive quickly, workers poll and the producer skips most notifications. `Coalescer` decides which commits need
none.
"""

from __future__ import annotations

import enum
import time
from collections.abc import Callable, Hashable, Iterable
from dataclasses import dataclass
from typing import Any, Final

from django.db import connections, transaction

from django_pgbus import signals
from django_pgbus.conf import database, get_settings
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.postgres.after_commit import CommitHook, shared_hook
from django_pgbus.storage.postgres.listen import Calm, encode
from django_pgbus.storage.queues import level_sql
from django_pgbus.storage.queues.message import Level
from django_pgbus.utils.locking import InterruptSafeLock

# --- Decide which commits a producer sends a notification for -----------------------------------------------
# While jobs are rare, every commit sends a calm notification, and a worker claims once for it. When jobs arrive so fast
# that polling is cheaper, the producer sends a busy notification, which makes workers poll for a little longer than
# `COALESCE_SECONDS`. Only after it has sent one does the producer skip notifications, and only for that long.
#
# All jobs draw their positions from one sequence, so the distance between two of a producer's positions counts the jobs
# of every producer. Many moderately busy producers therefore coalesce like one very busy producer.

# How long a producer skips notifications after it has sent a busy one, which makes workers poll.
COALESCE_SECONDS: Final = 0.050
# The rate is measured with a leaky bucket: each job adds one, and the bucket drains at CALM_JOBS_PER_SECOND. Traffic is
# busy while it holds more than BURST_JOBS. Random arrivals at half that rate almost never get there, while a loop that
# enqueues jobs gets there after about a dozen.
CALM_JOBS_PER_SECOND: Final = 200
BURST_JOBS: Final = 10
# The bucket holds at most this multiple of BURST_JOBS, so that it drains quickly when a burst has ended.
MAX_BURSTS_IN_BUCKET: Final = 1.5
# A producer whose commits are further apart than this sends calm notifications, however busy other producers are. A busy
# one would make workers poll for nothing: the next commit would probably come too late to skip its notification.
MAX_BUSY_GAP_SECONDS: Final = 2 * COALESCE_SECONDS
MAX_KEYS: Final = 10_000  # `Coalescer` starts afresh when it tracks this many levels and streams


class Send(enum.Enum):
    """The notification to send for a commit."""

    NOTHING = enum.auto()
    CALM = enum.auto()  # Workers claim once.
    BUSY = enum.auto()  # Workers poll for a short while, during which the producer skips notifications.


@dataclass(slots=True)
class _Traffic:
    """The recent commits of this process for one key. Times are monotonic."""

    committed_at: float
    position: int  # the lowest position of the latest commit
    bucket: float = 0.0  # a leaky bucket that counts the recent jobs of all producers
    skip_until: float = 0.0  # commits before this time send no notification


class Coalescer:
    """Tracks the traffic per key, such as a queue and priority. Thread-safe. Losing its state only adds notifications."""

    def __init__(self) -> None:
        self._lock = InterruptSafeLock()
        self.traffic: dict[Hashable, _Traffic] = {}

    def decide(self, key: Hashable, position: int, now: float) -> Send:
        """Count a commit whose lowest position is `position`, and return the notification to send for it."""
        with self._lock:
            traffic = self.traffic.get(key)
            if traffic is None:  # This is the first commit for the key, so no rate is known yet.
                if len(self.traffic) >= MAX_KEYS:
                    self.traffic.clear()  # This bounds the memory, and costs only some extra notifications.
                self.traffic[key] = _Traffic(committed_at=now, position=position)
                return Send.CALM

            # All producers share the sequence, so the difference in positions counts all jobs since our last commit.
            # Both differences can be negative, because threads get here in any order. This commit adds at least one job.
            elapsed = max(0.0, now - traffic.committed_at)
            new_jobs = max(1, position - traffic.position)
            traffic.committed_at = now
            traffic.position = position

            bucket = max(0.0, traffic.bucket + new_jobs - elapsed * CALM_JOBS_PER_SECOND)
            traffic.bucket = min(bucket, MAX_BURSTS_IN_BUCKET * BURST_JOBS)

            if now < traffic.skip_until:
                return Send.NOTHING  # Workers are still polling after this process's last busy notification.

            # Making workers poll pays only if this process will probably commit again while they do.
            commits_often = elapsed < MAX_BUSY_GAP_SECONDS
            is_busy = traffic.bucket > BURST_JOBS and commits_often
            return Send.BUSY if is_busy else Send.CALM

    def record_busy(self, key: Hashable, began: float) -> None:
        """
        Start skipping notifications. Call this only once a busy one has been sent, because only then do workers poll.

        `began` is a time from before it was sent, so that the skipping ends before the workers stop polling.
        """
        # The key is missing if the coalescer has started afresh meanwhile. Nothing is skipped then.
        if traffic := self.traffic.get(key):
            traffic.skip_until = began + COALESCE_SECONDS


# --- Notify workers of new jobs, always after the commit ----------------------------------------------------

# A row in `pgbus_levels` tells workers that a queue and priority are in use. A process writes each such row at most
# once in this interval.
LEVEL_CACHE_SECONDS: Final = 60.0
MAX_CACHED_LEVELS: Final = 10_000
# Takes the place of the lowest queue position for a level whose new jobs are all delayed or parked. The level is registered,
# but no notification of ready jobs is sent. Real positions start at 1.
NO_READY_JOBS: Final = 0
# The notification that tells workers to check whether any of their jobs was cancelled.
CANCELLED: Final = ["cancel"]


class _RecentlySent:
    """The NOTIFYs and `pgbus_levels` writes that this process made recently. It only avoids repeats: clearing it is safe."""

    def __init__(self) -> None:
        self.coalescer = Coalescer()
        self.registered_at: dict[Level, float] = {}  # the monotonic time of each level's last write
        self.server: str | None = None  # identifies the database server that ran the last NOTIFY

    def levels_to_register(self, levels: Iterable[Level], now: float) -> list[Level]:
        """Return the levels that this process has not written to `pgbus_levels` in the last `LEVEL_CACHE_SECONDS`."""
        long_ago = -LEVEL_CACHE_SECONDS  # the default for a level that was never written, which makes it due
        return [level for level in levels if now - self.registered_at.get(level, long_ago) >= LEVEL_CACHE_SECONDS]

    def record_registered(self, levels: Iterable[Level], now: float) -> None:
        """Remember that this process has just written these levels to `pgbus_levels`."""
        if len(self.registered_at) > MAX_CACHED_LEVELS:
            self.registered_at.clear()  # This bounds the memory. The forgotten levels are just written again.
        self.registered_at.update((level, now) for level in levels)


_sent = _RecentlySent()


def clear_level_cache() -> None:
    """
    Forget which `pgbus_levels` rows this process has written, so that it writes them again when it next needs them.

    Call this when the rows may have been lost, for example after a failover.
    """
    _sent.registered_at.clear()


class _NotifyWorkersHook(CommitHook):
    """A commit hook that notifies workers. It collects the positions and due times of the jobs that a transaction adds."""

    def __init__(self) -> None:
        self.began = time.monotonic()  # when the transaction added its first job
        self.lowest_positions: dict[Level, int] = {}  # of each level's new ready jobs, or NO_READY_JOBS
        # The monotonic time at which each queue's earliest new delayed job is due. A delay in seconds would be out of
        # date by the end of a long transaction.
        self.due_at: dict[str, float] = {}

    def add_jobs(self, positions: dict[Level, int], due_in: dict[str, float]) -> None:
        """Add new jobs, keeping each level's lowest position of a ready job, and each queue's earliest due time."""
        for level, position in positions.items():
            lowest = self.lowest_positions.get(level, NO_READY_JOBS)
            # NO_READY_JOBS is 0, but must not win as the lowest position. It stays only until the level has a ready job.
            is_lower_ready_job = position != NO_READY_JOBS and position < lowest
            if lowest == NO_READY_JOBS or is_lower_ready_job:
                self.lowest_positions[level] = position

        for queue, seconds in due_in.items():
            due_at = time.monotonic() + seconds
            self.due_at[queue] = min(due_at, self.due_at.get(queue, due_at))

    def run(self) -> None:
        """Record the queues and priorities in `pgbus_levels`, and notify workers."""
        now = time.monotonic()
        due_in = {queue: max(0.0, due_at - now) for queue, due_at in self.due_at.items()}

        # A long transaction always notifies. Workers may have scanned past its jobs' positions before the commit, and the
        # notification makes them look back.
        is_short_transaction = now - self.began < COALESCE_SECONDS
        _register_and_notify(self.lowest_positions, due_in, may_skip=is_short_transaction)


def _register_and_notify(
    lowest_positions: dict[Level, int], due_in: dict[str, float], *, may_skip: bool = True
) -> None:
    """
    Record the levels of a commit in `pgbus_levels`, and notify workers of the jobs that are ready or due soon.

    lowest_positions: the lowest queue position of each level's new ready jobs, or NO_READY_JOBS.
    due_in: the seconds until each queue's earliest new delayed job is due.
    may_skip: whether the notifications of ready jobs may be skipped while workers are polling.
    """
    register_levels(lowest_positions)

    # The level and the position are given twice: for deciding whether to notify, and in the notification itself.
    ready = [
        (level, position, ["ready", *level, position])
        for level, position in lowest_positions.items()
        if position != NO_READY_JOBS
    ]
    due = [["due", queue, seconds] for queue, seconds in due_in.items() if is_due_soon(seconds)]
    is_new_server = notify_of_commit(ready, due, may_skip=may_skip)

    if is_new_server:
        # A failover may have lost the levels that were skipped above as already registered. That cache is now empty.
        register_levels(lowest_positions)


def notify_of_commit(
    added: Iterable[tuple[Hashable, int, list[Any]]], others: Iterable[list[Any]] = (), *, may_skip: bool
) -> bool:
    """
    Send the notifications for one commit, except those that polling workers do not need.

    Return True if sending them has revealed that the database has restarted or failed over.

    added: (key, position, notification) for each queue and priority, or stream, to which the commit added rows.
    others: notifications that are always sent.
    may_skip: whether notifications may be skipped. False for a long transaction: workers may already scan above the
        positions of its rows, and the notification makes them look back.
    """
    now = time.monotonic()
    notifications: list[list[Any]] = []
    busy_keys = []
    for key, position, notification in added:
        send = _sent.coalescer.decide(key, position, now) if may_skip else Send.CALM
        if send is Send.CALM:
            notifications.append(Calm(notification))
        elif send is Send.BUSY:
            notifications.append(notification)  # Any notification that is not marked as calm is a busy one.
            busy_keys.append(key)

    is_new_server = notify([*notifications, *others])

    # Start skipping only now. If the NOTIFY had failed, no worker would be polling for the skipped commits.
    for key in busy_keys:
        _sent.coalescer.record_busy(key, now)
    return is_new_server


def after_commit(levels: dict[Level, int], due: dict[str, float] | None = None) -> None:
    """
    Notify workers after the caller's transaction commits.

    With autocommit off, Django runs no commit hooks, and workers find the jobs by polling instead.

    levels: for each queue and priority, the lowest position of its new jobs. With NO_READY_JOBS (0), the level is only
        recorded in `pgbus_levels`, without a notification.
    due: for each queue, the seconds until its earliest new delayed job is due.
    """
    connection = connections[database()]
    if connection.in_atomic_block:
        # Enqueues in the same transaction share a commit hook, which merges their notifications.
        shared_hook(connection, _NotifyWorkersHook).add_jobs(levels, due or {})
    elif connection.get_autocommit():
        # The jobs are already committed. This is equivalent to on_commit(robust=True), at a third of the cost.
        try:
            _register_and_notify(levels, due or {})
        except Exception as error:
            # The enqueue has succeeded, so only report the error. Workers find the jobs by polling.
            signals.wake_failed.send_robust(sender=None, exception=error)


def insert_and_notify(insert: Statement, /, **params: Any) -> Any:
    """
    Insert at most one job and, if it is ready, notify workers after the commit. Return the statement's row.

    `insert` takes `queue` and `priority`, and returns the job's `position`, which is NULL unless the job is ready.
    """
    row = insert.row(**params)
    # A statement that has inserted nothing may return no row at all.
    if row is not None and row.position is not None:
        after_commit({Level(params["queue"], params["priority"]): row.position})
    return row


def register_levels(levels: Iterable[Level]) -> None:
    """Record queues and priorities in `pgbus_levels` so that workers claim from them. Skip those recorded recently."""
    now = time.monotonic()
    unregistered = _sent.levels_to_register(levels, now)
    if not unregistered:
        return

    write_levels(unregistered)
    # Inside a transaction (as in a TestCase) the rows may be rolled back, so do not cache them.
    if not connections[database()].in_atomic_block:
        _sent.record_registered(unregistered, now)


def write_levels(levels: Iterable[Level]) -> int:
    """
    Record in `pgbus_levels` that these queues and priorities have jobs, so that workers poll them.

    An existing row is rewritten only if it is over ten minutes old. Return the number of rows written. Locks: levels.
    """
    levels = list(levels)
    return level_sql.REGISTER_LEVELS.execute(
        queues=[queue for queue, _, _ in levels],
        priorities=[priority for _, priority, _ in levels],
        suspects=[suspect for _, _, suspect in levels],
    )


def notify(notifications: list[list[Any]]) -> bool:
    """
    Send notifications to all workers. A notification holds names and numbers, never a job's arguments.

    Return True if the database has restarted or failed over since the last call. The new server may lack `pgbus_levels`
    rows that this process wrote, so the process forgets that it wrote them.
    """
    if not notifications:
        return False

    if len(notifications) == 1:  # This is the usual case, and its statement is quicker to plan.
        rows = level_sql.NOTIFY_ONE.tuples(note=encode(notifications[0]))
    else:
        rows = level_sql.NOTIFY.tuples(notes=[encode(notification) for notification in notifications])

    _set_config_result, _pg_notify_result, server = rows[0]
    return _is_new_server(server)


def _is_new_server(server: str) -> bool:
    """Record which server has run a NOTIFY. If it has changed, clear the cache of levels and return True."""
    previous_server = _sent.server  # None before this process's first NOTIFY
    _sent.server = server

    has_changed = previous_server is not None and previous_server != server
    if has_changed:
        clear_level_cache()
    return has_changed


def wake_for(rows: Iterable[tuple[str, int, bool, int]]) -> None:
    """
    Notify workers of committed jobs, given as (queue, priority, suspect, position), and update `pgbus_levels`.

    This is for jobs that were moved into their queues, such as delayed jobs that are due. Unlike `after_commit()`, it never
    skips a notification, and always sends a calm one, for which a worker claims once.
    """
    lowest_positions: dict[Level, int] = {}
    for queue, priority, suspect, position in rows:
        level = Level(queue, priority, suspect)
        lowest_positions[level] = min(position, lowest_positions.get(level, position))

    register_levels(lowest_positions)
    is_new_server = notify([Calm(["ready", *level, position]) for level, position in lowest_positions.items()])

    if is_new_server:
        # A failover may have lost the levels that were skipped above as already registered.
        register_levels(lowest_positions)


def is_due_soon(seconds: float) -> bool:
    """Return True if a job is due so soon that workers need a notification, because their next poll could be too late."""
    # Each poll tells a worker when its next job is due, so a job that is at least two polls away is seen in time.
    return seconds < get_settings().POLL_INTERVAL * 2


def wake_after_commit(rows: Iterable[tuple[str, int, bool, int]]) -> None:
    """Call `wake_for` after the caller's transaction commits, or now if there is no transaction."""
    rows = list(rows)
    if rows:
        once_committed(lambda: wake_for(rows))


def once_committed(call: Callable[[], object]) -> None:
    """Run `call` after the caller's transaction commits. Do nothing with autocommit off, where Django runs no hooks."""
    connection = connections[database()]
    if connection.in_atomic_block or connection.get_autocommit():
        transaction.on_commit(call, using=connection.alias, robust=True)
