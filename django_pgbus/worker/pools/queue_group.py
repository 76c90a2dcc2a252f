"""
A running queue group: its thread pool, its coroutine pool and the number of jobs to claim for them.

If the process has a process pool, each group has a sibling that serves the same queues with it. See `child_group.py`.
The exception is a group with a count of 1, which `serial_group.py` describes.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Collection
from functools import lru_cache, partial
from itertools import groupby
from typing import Final

from asgiref.sync import sync_to_async

from django_pgbus.conf import PROCESS, THREAD
from django_pgbus.execution.awaiting import await_uncancelled
from django_pgbus.execution.executor import START_RETRY_SECONDS, Executor, JobRun, Outcome, Requeued
from django_pgbus.execution.runnable import Runnable, known, load
from django_pgbus.queues.claimer import Children, Claimed, Pool
from django_pgbus.queues.message import Delivery, Level
from django_pgbus.signals import call_safely
from django_pgbus.worker import config
from django_pgbus.worker.pools.coroutines import CoroutinePool
from django_pgbus.worker.pools.threads import ThreadPool
from django_pgbus.worker.pools.throttle import Throttle
from django_pgbus.worker.shared_memory import COROUTINES_PER_THREAD, MAX_BUFFERED_JOBS, Scoreboard, coroutine_cells

# Jobs are claimed in advance and wait in a buffer. The buffer holds about this many seconds of work per thread.
BUFFER_SECONDS: Final = 0.1
BUFFER_STALE_SECONDS: Final = 0.25  # buffered jobs are requeued if none has started for this long
# Jobs count as short if their average run time is below this. Waking a thread for such a job costs more than running
# the job.
SHORT_JOB_SECONDS: Final = 0.0005
# While rate-limited jobs are due, jobs that take longer than this are claimed only for free threads. A token then goes to a
# process that can use it on time.
LONG_JOB_SECONDS: Final = 0.03
MAX_CACHED_RANKS: Final = 10_000
AVERAGE_WEIGHT: Final = 0.05  # weight of the latest run in the moving average of run times


class QueueGroup:
    """Runs the jobs of one `;`-separated part of `--queues`. The worker claims at most `capacity()` jobs for it."""

    has_children = False  # whether all its jobs run in children

    def __init__(
        self,
        spec: config.QueueGroupSpec,
        executor: Executor,
        on_outcome: Callable[[Outcome], None],
        on_started: Callable[[Delivery], None],
        on_capacity: Callable[[], None],
        name: str,
        scoreboard: Scoreboard | None = None,
        first: int = 0,
        throttle: Throttle | None = None,
    ) -> None:
        """`first` is the index of this group's first cell in `scoreboard`, the shared array of running jobs' ids."""
        scoreboard = scoreboard or Scoreboard.private([spec.threads])
        self.spec = spec
        self._rank = lru_cache(MAX_CACHED_RANKS)(spec.rank)  # Every claim looks up the rank of each queue.
        self._ranks: list[list[Level]] = []  # each set of levels that take turns, in claim order
        # The leads above 0, by rank and priority. They include levels whose jobs all wait for rate limits.
        self._leads: dict[tuple[int | None, int], dict[Level, int]] = {}
        self.suspect_levels: list[Level] = []
        self._executor = executor
        self._on_outcome = on_outcome
        self._on_started = on_started
        self._on_capacity = on_capacity
        # Moving average of the jobs' run time. No job is claimed ahead until one run has been measured.
        self._average_seconds = 0.0
        self._measured = False
        self.threads = ThreadPool(
            spec.threads, self._run, name, scoreboard.writer(first, spec.threads), self._on_thread_idle
        )
        self.coroutines = CoroutinePool(
            self._arun,
            name,
            coroutine_cells(spec.threads),
            scoreboard.writer(first + spec.threads, coroutine_cells(spec.threads)),
            scoreboard.disable,
            self._fail,
        )
        self._last_taken = 0  # the value of `threads.taken` that was last seen
        self._moved_at = time.monotonic()  # when the buffer was last seen to be empty or to have started a job
        self._filled_at = time.monotonic()  # when the buffer last went from empty to filled
        self._stale_after: int | None = None  # the value of `threads.taken` when the buffer last went stale
        self._wants_more = False
        self._backoff_until = 0.0
        self.is_pacing = False  # a job of this group's queues waits for a rate limit and is due soon
        self._throttle = throttle or Throttle()
        self._throttle.groups.append(self)
        self.default_pool = THREAD  # for the sync jobs whose task does not choose
        self.sibling: QueueGroup | None = None
        # Called instead of running a job that needs the process pool, if there is no sibling. None runs it in a thread.
        self.on_missing_pool: Callable[[Delivery], None] | None = None
        self._own_tasks: set[str] = set()  # the tasks that are known to run in this group and not in its sibling
        # By task, if known. The groups of a process share it with their claimer.
        self.needs_child: dict[str, bool] = {}

    @property
    def pool(self) -> Pool:
        """Return the pool that this group claims for."""
        return Pool.CHILDREN if self.has_children else Pool.THREADS

    def serves(self, queue: str) -> bool:
        """Return whether this group serves `queue`."""
        return self._rank(queue) is not None

    def accepts(self, task: str) -> bool:
        """Return whether to claim a task's jobs for this group: they are not known to belong to its sibling."""
        return self.sibling is None or self.needs_child.get(task, self.has_children) == self.has_children

    def offer_children(self, reserved: int) -> Children | None:
        """Describe this group's children for a claim, if it has any. It has yet to get `reserved` claimed jobs."""
        return None

    def after_claim(self, claimed: Claimed) -> None:
        """Take note of a claim from the queues, even an empty one. Only a group with children needs this."""

    def set_levels(self, levels: dict[Level, bool]) -> None:
        """Select and order the levels (queue and priority) to claim from. `levels` maps each to whether it is paused."""
        ranks = {q: p for q in {level.queue for level in levels} if (p := self.spec.rank(q)) is not None}
        served = sorted(
            (level for level, paused in levels.items() if not paused and level.queue in ranks),
            key=lambda level: (ranks[level.queue], -level.priority, level.queue),
        )
        self.suspect_levels = [level for level in served if level.suspect]
        self._ranks = [
            list(equals)
            for _, equals in groupby(
                (level for level in served if not level.suspect), lambda level: (ranks[level.queue], level.priority)
            )
        ]

    def levels(self, among: Collection[Level] | None = None) -> list[Level]:
        """
        Return the levels (queue and priority) to claim from, in order. `among` narrows the choice.

        Among queues with the same `--queues` pattern and priority, the one that has supplied the fewest jobs goes first.
        Jobs are counted instead of claims, because the size of a claim varies.
        """
        ranks = self._ranks if among is None else [[one for one in rank if one in among] for rank in self._ranks]
        return [level for rank in ranks for level in (sorted(rank, key=self.lead) if len(rank) > 1 else rank)]

    def lead(self, level: Level) -> int:
        """Return the number of jobs by which a level is ahead of the queue that was served last."""
        return self._leads.get((self._rank(level.queue), level.priority), {}).get(level, 0)

    def on_claimed(self, deliveries: list[Delivery]) -> None:
        """Count the claimed jobs towards their queues' turns."""
        supplied: dict[tuple[int | None, int], dict[Level, int]] = {}
        for level, count in Counter(delivery.level for delivery in deliveries).items():
            if not level.suspect:
                supplied.setdefault((self._rank(level.queue), level.priority), {})[level] = count
        for rank, counts in supplied.items():
            leads = self._leads.get(rank, {})
            # The claim has emptied the queues with a smaller lead. A lead is never negative, so an idle queue cannot save up
            # turns and hold up the others later.
            reached = max(leads.get(level, 0) for level in counts)
            self._leads[rank] = {
                level: lead
                for level in leads | counts
                if (lead := leads.get(level, 0) + counts.get(level, 0) - reached) > 0
            }

    def capacity(self) -> int:
        """Return how many jobs to claim now."""
        if time.monotonic() < self._backoff_until:
            return 0
        capacity = self._current_capacity()
        if capacity <= 0 and not self._wants_more:
            self._wants_more = True
            # Check again. A job that ended just before the group was marked as full did not call on_capacity, so nothing
            # else would notice the free thread.
            capacity = self._current_capacity()
        if capacity > 0:
            self._wants_more = False
        return max(0, capacity)

    def room(self) -> int:
        """Return how many more jobs this group can take. Unlike `capacity()`, this may be called in any thread."""
        return 0 if time.monotonic() < self._backoff_until else self._current_capacity()

    @property
    def is_throttled(self) -> bool:
        """Return whether the groups of this process share a limit."""
        return self._throttle.shortage is not None

    def free_threads(self) -> int:
        """Return how many more jobs could start at once. Any thread may call this."""
        return min(self.room(), self.spec.threads - self.threads.busy - self.threads.unassigned)

    def buffered_seconds(self) -> float:
        """Return how long the jobs that wait for a thread are expected to keep all threads busy."""
        return self.threads.unassigned * self._average_seconds / self.spec.threads

    def _current_capacity(self) -> int:
        capacity = self.spec.threads - self.threads.busy + self.buffer_size() - self.threads.buffered
        if pending := self.coroutines.pending:
            capacity = min(capacity, self._max_coroutines - pending)
        if self.sibling is not None and self.sibling.threads.buffered > MAX_BUFFERED_JOBS:
            return 0  # This group keeps passing jobs on, because a Celery task and a native one share a name.
        room = self._throttle.room(self)
        return capacity if room is None else min(capacity, room)

    @property
    def _max_coroutines(self) -> int:
        return self.spec.threads * COROUTINES_PER_THREAD

    def _is_worth_claiming(self) -> bool:
        """Return whether to claim more jobs: the buffer of waiting jobs and the pool of async jobs are at most half full."""
        return self.threads.buffered * 2 <= self.buffer_size() and self.coroutines.pending * 2 <= self._max_coroutines

    def buffer_size(self) -> int:
        """Return how many claimed jobs may wait for a thread."""
        if not (self._measured and self.spec.prefetches):
            return 0
        if self.threads.taken == self._stale_after:  # No job has started since, so more jobs would go stale too.
            return 0
        if self.is_pacing and self._average_seconds > LONG_JOB_SECONDS:
            return 0
        work = self.spec.threads * BUFFER_SECONDS
        return min(MAX_BUFFERED_JOBS, int(work / max(self._average_seconds, 1e-6)))

    def put(self, deliveries: list[Delivery], *, wake_each: bool = False) -> None:
        """
        Pass jobs to the pools. A task that has not been imported yet goes to a thread first, even if it is async.

        Short jobs share a thread unless `wake_each` is set, which a caller that never calls `wake_if_stalled()` must do.
        """
        to_threads = []
        for delivery in deliveries:
            try:
                runnable = known(delivery)
            except BaseException:
                # `Executor.prepare` meets the same error in a thread, and fails only this job with it.
                runnable = None
            if runnable is not None and runnable.is_async:
                self._stale_after = None  # This job starts without a thread, so `threads.taken` does not count it.
                self._prepare(delivery)
            else:
                to_threads.append(delivery)
        if to_threads:
            if not self.threads.buffered:
                self._filled_at = time.monotonic()
            short_jobs = self._measured and self._average_seconds < SHORT_JOB_SECONDS and not wake_each
            self.threads.put(to_threads, short_jobs=short_jobs)

    def put_first(self, delivery: Delivery) -> None:
        """Pass a rate-limited job that may now start to a thread, ahead of the waiting jobs, even if the job is async."""
        if not self.threads.buffered:
            self._filled_at = time.monotonic()
        self.threads.put_first(delivery)

    def wake_if_stalled(self) -> bool:
        """Wake one more thread if none of the waiting jobs has started. Return whether to call this again soon."""
        return self.threads.wake_if_stalled() or bool(self.threads.unassigned)

    def take_stale(self) -> list[Delivery]:
        """If slow jobs have kept the buffered jobs from starting, remove and return those, and buffer fewer from now on."""
        now = time.monotonic()
        has_moved = self.threads.taken != self._last_taken or not self.threads.buffered
        if has_moved:
            self._last_taken = self.threads.taken
            self._moved_at = now
            return []
        # Measure the wait from the last job start or the last refill of the buffer, whichever is later. Otherwise newly
        # claimed jobs would be requeued and reclaimed in a tight loop.
        if now - max(self._moved_at, self._filled_at) < BUFFER_STALE_SECONDS:
            return []
        self._shrink_buffer(stalled_for=now - self._moved_at)
        return self.threads.take_back()

    def _shrink_buffer(self, stalled_for: float) -> None:
        """Make `buffer_size()` return 0 until the next job starts, and then expect jobs as slow as the running ones."""
        self._average_seconds = max(self._average_seconds, stalled_for)
        self._stale_after = self._last_taken

    def close_idle_connections(self) -> None:
        """Close the database connections that no job is using."""
        self.threads.wake_idle()

    @property
    def running(self) -> int:
        """Return the number of running jobs."""
        return self.threads.busy + self.coroutines.pending

    @property
    def empty(self) -> bool:
        """Return whether no job is running or buffered."""
        return not self.threads.buffered and not self.running

    # --- called in the pools' threads -------------------------------------------------------------------

    def _run(self, delivery: Delivery) -> None:
        try:
            if self.sibling is not None:  # Until now, the job has counted both as buffered and as a busy thread.
                self._notify_if_capacity()
            if delivery.task not in self._own_tasks and self._pass_on(delivery):
                return
            if delivery.start is not None and not delivery.start.reserve():
                delivery.start.refuse()
                return
        except BaseException as error:
            self._fail(JobRun.unprepared(self._executor, delivery), error)
            return
        self.execute(delivery)

    def execute(self, delivery: Delivery) -> None:
        """Run a job of this group from one of its threads, and report the outcome."""
        run = self._prepare(delivery)
        if run is not None:
            self._ended(run.sync())

    def _pass_on(self, delivery: Delivery) -> bool:
        """Load a job's function. If the job belongs to the other kind of group, pass it on and return True."""
        if self.sibling is None and self.on_missing_pool is None:
            return False
        try:
            runnable = load(delivery)
        except BaseException:  # `Executor.prepare` meets the same error, and fails the job with it.
            return False
        self.needs_child.setdefault(delivery.task, needs_child := self._needs_child(runnable))
        if needs_child == self.has_children:
            self._own_tasks.add(delivery.task)
            return False
        if self.sibling is not None:
            self.sibling.put([delivery], wake_each=True)
        elif self.on_missing_pool is not None:
            self.on_missing_pool(delivery)
            self._ended(Requeued(delivery=delivery, ran_for=0.0))
        return True

    def _needs_child(self, runnable: Runnable) -> bool:
        return not runnable.is_async and (runnable.policy.pool or self.default_pool) == PROCESS

    async def _arun(self, run: JobRun) -> None:
        try:
            outcome = await self._executor.arun(run)
        except BaseException as error:
            decide = partial(self._executor.outcome_after_internal_error, run, error)
            try:
                outcome = await await_uncancelled(sync_to_async(decide)())  # Receivers may query the database.
            except BaseException:  # No thread is available.
                outcome = decide()
        self._ended(outcome)

    def _fail(self, run: JobRun, error: BaseException) -> None:
        """End a run that the worker's own code has failed to start."""
        self._ended(self._executor.outcome_after_internal_error(run, error))

    def _prepare(self, delivery: Delivery) -> JobRun | None:
        """
        Prepare a sync job and return the prepared run.

        If the job is async, start it and return None. If the job cannot run, report its outcome and return None.
        """
        is_admitted = self._throttle.budget is None or self._throttle.admits(self)
        prepared = self._executor.prepare(delivery) if is_admitted else Requeued(delivery=delivery, ran_for=0.0)
        if not isinstance(prepared, JobRun):
            self._ended(prepared)
            return None
        try:
            self._on_started(delivery)
            if not prepared.runnable.is_async:
                return prepared
            if (outcome := self._start_async(prepared)) is None:
                return None
        except BaseException as error:
            outcome = self._executor.outcome_after_internal_error(prepared, error)
        self._ended(outcome)
        return None

    def _start_async(self, run: JobRun) -> Outcome | None:
        """Start an async job. If the event loop cannot be started, return an outcome that reschedules the job."""
        try:
            self.coroutines.put(run.delivery, run)
        except Exception as error:
            return self._back_off(run, "start of the event loop", error)
        return None

    def _back_off(self, run: JobRun, part: str, error: Exception) -> Outcome:
        """Stop claiming for a while. Otherwise this process would reschedule jobs that other workers could run."""
        self._backoff_until = time.monotonic() + START_RETRY_SECONDS
        return self._executor.snooze_unstarted(run, part, error)

    def _ended(self, outcome: Outcome, busy_for: float | None = None) -> None:
        """Report an outcome. `busy_for` is how long the job has occupied its thread, if that differs from its run time."""
        ran_for = outcome.ran_for if busy_for is None else busy_for
        self._average_seconds += ((ran_for - self._average_seconds) * AVERAGE_WEIGHT) if self._measured else ran_for
        self._measured = True
        outcome.delivery.ended = True
        if outcome.delivery.start is not None:
            call_safely("return of rate tokens", outcome.delivery.start.close)
        self._on_outcome(outcome)
        if outcome.delivery.level.suspect:
            # This job was a suspect (it was running during an earlier crash). Suspects run one at a time, so the next
            # one may now be claimed.
            self._on_capacity()
        self._notify_if_capacity()

    def _on_thread_idle(self, is_last: bool) -> None:  # noqa: FBT001
        # A throttled group claims only for idle threads, and no fast poll looks after a full group that has a sibling.
        if is_last or self.sibling is not None or self._throttle.shortage:
            self._notify_if_capacity()

    def _notify_if_capacity(self) -> None:
        """Call `on_capacity` if the group was full and no longer is. A thread counts as busy until it goes idle."""
        if self._wants_more and self._is_worth_claiming() and (self.sibling is None or self._current_capacity() > 0):
            self._wants_more = False
            self._on_capacity()
