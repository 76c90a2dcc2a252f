"""
How many jobs a queue group claims before it has threads for them.

To save statements, a group prefetches: it claims more jobs than it has free threads, as many as its average run time allows.
They wait in the thread pool's buffer. If slow jobs keep them from starting, the buffer is stale, and they are requeued for
other workers, at their old positions.
"""

import time
from typing import Final

from django_pgbus.storage.queues.claimer import Claimed
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.worker.config import QueueGroupSpec
from django_pgbus.worker.pools.threads import ThreadPool
from django_pgbus.worker.shared_memory import MAX_BUFFERED_JOBS

# The buffer holds about this many seconds of work per thread.
BUFFER_SECONDS: Final = 0.1
# Buffered jobs are requeued if none of them has started for this long.
BUFFER_STALE_SECONDS: Final = 0.25
# Jobs count as short if their average run time is below this. Waking a thread for such a job costs more than running
# the job.
SHORT_JOB_SECONDS: Final = 0.0005
# While rate-limited jobs are due, jobs that take longer than this are claimed only for free threads. A token then goes to a
# process that can use it on time.
LONG_JOB_SECONDS: Final = 0.03
MIN_AVERAGE_SECONDS: Final = 1e-6  # `buffer_size()` must not divide by 0.
LATEST_RUN_WEIGHT: Final = 0.05
# A claim sends the names of the tasks that it may prefetch for children to the database, so their number is limited.
MAX_PREFETCH_TASKS: Final = 50


class Prefetch:
    """Sizes the buffer of one thread pool by the run times of its jobs, and empties it when it goes stale."""

    def __init__(self, spec: QueueGroupSpec, threads: ThreadPool) -> None:
        self._spec = spec
        self._threads = threads
        self.expects_rate_limited_job = False  # `RatePacer` sets this.
        self._average_run_seconds = 0.0
        self._has_measured_a_run = False
        # A group that `--queues` gives a count of 1 promises to start its jobs in order. It does not prefetch, because a
        # shutdown moves the buffered jobs to the end of their queue.
        self._is_on = spec.prefetches

        self._taken_at_last_check = 0
        self._empty_or_moving_at = self._refilled_at = time.monotonic()
        self._jobs_taken_when_stale: int | None = None

    def buffer_size(self) -> int:
        """Return how many claimed jobs may wait for a thread: `BUFFER_SECONDS` of work for each, or 0 not to prefetch."""
        if not self._has_measured_a_run or not self._is_on:
            return 0

        is_still_stale = self._threads.jobs_taken == self._jobs_taken_when_stale
        # Behind long jobs, a rate-limited job would miss its token, which another process could use.
        would_waste_token = self.expects_rate_limited_job and self._average_run_seconds > LONG_JOB_SECONDS
        if is_still_stale or would_waste_token:
            return 0

        seconds_of_work = self._spec.threads * BUFFER_SECONDS
        seconds_per_job = max(self._average_run_seconds, MIN_AVERAGE_SECONDS)
        return min(MAX_BUFFERED_JOBS, int(seconds_of_work / seconds_per_job))

    def buffered_seconds(self) -> float:
        """Return how long the jobs that wait for a thread are expected to keep all threads busy."""
        return self._threads.jobs_without_thread * self._average_run_seconds / self._spec.threads

    @property
    def jobs_are_short(self) -> bool:
        """Whether waking a thread for a job is expected to cost more than running the job."""
        return self._has_measured_a_run and self._average_run_seconds < SHORT_JOB_SECONDS

    def turn_off(self) -> None:
        """Claim only for free threads from now on. Any thread may call this."""
        self._is_on = False

    def after_claim(self, claimed: Claimed) -> None:
        """Take note of a claim from the queues, even an empty one. Only `ChildPrefetch` needs this."""

    def before_put(self) -> None:
        """Start to measure the wait anew if jobs are about to enter an empty buffer."""
        if not self._threads.buffered:
            self._refilled_at = time.monotonic()

    def resume(self) -> None:
        """Prefetch again after a stale buffer, because an async job starts, which the thread pool does not count."""
        self._jobs_taken_when_stale = None

    def after_run(self, seconds: float) -> None:
        """Add a run to the moving average of the run times. Any thread may call this."""
        # The first run counts in full, or the average would stay near 0 and far too many jobs would be prefetched.
        if self._has_measured_a_run:
            self._average_run_seconds += (seconds - self._average_run_seconds) * LATEST_RUN_WEIGHT
        else:
            self._average_run_seconds += seconds
        self._has_measured_a_run = True

    def take_stale(self) -> list[Delivery]:
        """If slow jobs have kept the buffered jobs from starting, remove and return those, and buffer fewer from now on."""
        now = time.monotonic()
        if self._threads.jobs_taken != self._taken_at_last_check or not self._threads.buffered:
            self._taken_at_last_check = self._threads.jobs_taken
            self._empty_or_moving_at = now
            return []

        # Measure the wait from the last job start or the last refill of the buffer, whichever is later. Otherwise newly
        # claimed jobs would be requeued and reclaimed in a tight loop.
        waiting_since = max(self._empty_or_moving_at, self._refilled_at)
        if now - waiting_since < BUFFER_STALE_SECONDS:
            return []

        # The running jobs take at least as long as no job has started. Until one does, more jobs would go stale too.
        self._average_run_seconds = max(self._average_run_seconds, now - self._empty_or_moving_at)
        self._jobs_taken_when_stale = self._taken_at_last_check
        return self._threads.remove_buffered()


class ChildPrefetch(Prefetch):
    """
    Prefetches for the process pool, and only the jobs of tasks that the group has run lately.

    Any other job stays in its queue until a child is free, and so do the jobs behind it. Prefetching those too would be
    faster, but could leave another worker idle. Buffered jobs are requeued only if none of them starts for a while, so slow
    jobs that end at different times would keep them waiting here.
    """

    # The tasks whose jobs may be prefetched, newest first. It has no lock: if two threads add a task at once, one addition
    # is lost, and that task's next run repeats it.
    tasks: tuple[str, ...] = ()
    _claims_find_prefetchable_jobs = False

    def allow(self, task: str) -> None:
        """Let later claims prefetch this task's jobs."""
        if task not in self.tasks:
            self.tasks = (task, *self.tasks)[:MAX_PREFETCH_TASKS]

    def after_claim(self, claimed: Claimed) -> None:
        """Decide from a claim's jobs whether to prefetch. An empty queue shows nothing, and leaves that as it is."""
        if claimed.ran_out_of_children:
            # The claim stopped at a job that needs a free child. Claims for the buffer would stop there too, and return
            # nothing.
            self._claims_find_prefetchable_jobs = False
        elif claimed.deliveries:
            # Take these jobs as a sample of the queue, and prefetch only if all of them could have waited in the buffer.
            self._claims_find_prefetchable_jobs = all(job.task in self.tasks for job in claimed.deliveries)

    def buffer_size(self) -> int:
        """Return how many claimed jobs may wait for a child, or 0 if none should be prefetched now."""
        if not self._claims_find_prefetchable_jobs:
            return 0
        # A single child keeps the order of its jobs. A buffered job would lose its place at a shutdown.
        if self._spec.threads == 1:
            return 0
        # A claim of rate-limited jobs cannot tell which of them may be prefetched, so it takes one for each free child.
        if self.expects_rate_limited_job:
            return 0

        # Children go on working during a claim, so topping up the buffer would take one small claim after another. Refill
        # it only once it is half empty.
        size = super().buffer_size()
        return size if self._threads.buffered * 2 <= size else 0
