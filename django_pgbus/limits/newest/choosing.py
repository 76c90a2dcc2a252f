"""
Decide which jobs of one `debounce` or `keep_last` key are replaced, and which must wait. The jobs are given by ascending id.

A newer job, the successor, replaces older ones that have not started. The oldest job is normally kept until a worker claims
it, and its successor then takes over that claim. Otherwise each new job would send the key to the back of the queue.
"""

from __future__ import annotations

import math
from collections.abc import Container, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise

from django_pgbus.limits.debounce.policy import BoundDebounce
from django_pgbus.limits.newest.reading import WAITS_FOR, Job
from django_pgbus.storage.formats import document
from django_pgbus.storage.jobs.blocked_executions import Awaited
from django_pgbus.storage.queues import requirements
from django_pgbus.storage.releases.needs import Need


@dataclass(slots=True)
class Merge:
    """A successor and the jobs that it replaces, oldest first."""

    successor: Job
    replaced: list[Job]
    claimed: Job | None = None  # the replaced job whose claim the successor takes over
    debounce: BoundDebounce | None = None  # the successor's rule, with the times of the replaced calls


@dataclass(frozen=True, slots=True, kw_only=True)
class Chooser:
    """
    Chooses the successors among the jobs of one key.

    claimed: the ids of the jobs that this worker has claimed.
    paused: the paused limits that only some of the jobs have.
    locked: the ids of the jobs that may be changed, or None for all.
    keeps_place: False to replace even the oldest job, whose place is then lost.
    """

    claimed: Container[int]
    paused: set[Awaited]
    locked: Container[int] | None = None
    keeps_place: bool = True

    def merges(self, jobs: Sequence[Job]) -> list[Merge]:
        """Return a merge for each job that replaces others."""
        waiting = [job for job in jobs if not job.row.is_running]
        first_claimed = next((job for job in waiting if job.id in self.claimed), None)
        overtaken = {job for job in waiting if first_claimed and self._overtakes(first_claimed, job)}
        waiting = [job for job in waiting if job not in overtaken]

        oldest = _keeper_of_place(waiting, jobs) if self.keeps_place else None
        if oldest and oldest.row.is_leased and oldest.id not in self.claimed:
            return []  # The worker that has claimed it is about to merge them, and needs their locks.

        # Go from the newest job to the oldest. Each is either replaced by a newer job, or kept with a merge of its own.
        merges: list[Merge] = []
        for job in reversed(waiting):
            if not self._can_merge(job):
                candidates = []
            elif job is not oldest:
                candidates = merges
            elif job.id in self.claimed:
                # Only the oldest kept job may take over the claim. A newer one would have to wait for that job anyway.
                candidates = merges[-1:]
            else:
                candidates = []  # It keeps the key's place in the queue until it is claimed.
            merge = next((merge for merge in candidates if self._replaces(merge.successor, job)), None)
            if merge is None:
                merges.append(merge := Merge(job, []))
            else:
                merge.replaced.append(job)
                if job is oldest:
                    merge.claimed = job
            if job is first_claimed:
                merge.replaced += overtaken
        return [_with_debounce_times(merge) for merge in merges if merge.replaced]

    def _can_merge(self, job: Job) -> bool:
        """Return whether the job may replace others and be replaced."""
        row = job.row
        if self.locked is not None and job.id not in self.locked:
            return False
        if row.batch_id is not None or row.has_steps:
            return False  # A batch or workflow waits for its result, or its work would stay half done.
        if job.is_rerun or (row.payload and document.has_chain(row.payload)):
            return False  # An operator repeats an old call, or a chain waits for its result.
        if row.is_suspect or row.is_cancelled:
            return False  # A crash may have used its last attempt, and then its successor would never run.
        if job.rules.get(BoundDebounce) and not job.debounce:
            return False  # Its task is debounced, but this job was enqueued without a debounce.
        if row.waits_for == requirements.WAITS_FOR:
            # The job waits for a newer worker. If it needs project code, this process may lack that too. If it needs only
            # features of pgbus, this process has them, or it could not have read the job's rules.
            return Need.from_key(row.awaited_key) is None
        return bool(row.place != "blocked_executions" or row.waits_for in ("semaphore", "rate", "key", WAITS_FOR))

    def _can_run_instead(self, newer: Job, older: Job) -> bool:
        """Return whether a run of `newer` would do instead of one of `older`, whatever their queues and priorities."""
        if not (older.id < newer.id and self._can_merge(newer) and self._can_merge(older)):
            return False
        if older.attempts and older.options.max_attempts != newer.options.max_attempts:
            return False  # `newer` would inherit the used attempts, which might be all that its own limit allows.
        if newer.debounce:
            return True  # The options of the last call apply.
        # `newer` must not be held back by a pause that `older` is free of, nor expire sooner.
        adds_no_pause = self.paused.isdisjoint(newer.limits - older.limits)
        return adds_no_pause and _deadline(older) <= _deadline(newer)

    def _replaces(self, newer: Job, older: Job) -> bool:
        return (bool(newer.debounce) or not _may_be_slower(newer, older)) and self._can_run_instead(newer, older)

    def _overtakes(self, claimed: Job, older: Job) -> bool:
        """Return whether a claimed job replaces an older one in another queue or of lower priority, instead of waiting."""
        has_place_to_keep = older.attempts or older.row.is_leased or not _may_be_slower(older, claimed)
        return not has_place_to_keep and self._can_run_instead(claimed, older)


def _keeper_of_place(waiting: Sequence[Job], jobs: Sequence[Job]) -> Job | None:
    """Return the oldest of the `waiting` jobs that is due, if it keeps the key's place in the queue."""
    oldest = next((job for job in waiting if not job.is_debouncing), None)
    # Its successor would wait for the key's running job too, so such a job has no place to keep.
    awaits_running_job = oldest and oldest.row.waits_for == "key" and any(job.row.is_running for job in jobs)
    return None if awaits_running_job else oldest


def _may_be_slower(job: Job, other: Job) -> bool:
    return bool(job.row.queue != other.row.queue or job.row.priority < other.row.priority)


def _deadline(job: Job) -> float:
    """Return the job's deadline as it was enqueued. A successor inherits what the wait for an older job has added."""
    return job.options.first_due(job.row.enqueued_at) + (job.options.expires or math.inf)


def _with_debounce_times(merge: Merge) -> Merge:
    """Work out when a debounced successor is due, and keep it from taking over a claim before then."""
    merge.replaced.sort(key=lambda job: job.id)
    successor = merge.successor
    if successor.debounce:
        merge.debounce = _merged_rule(merge)
        is_postponed = successor.is_debouncing and successor.enqueued_at + merge.debounce.due_in > successor.row.now
        if merge.claimed and (is_postponed or successor.row.queue != merge.claimed.row.queue):
            merge.claimed = None
    return merge


def _merged_rule(merge: Merge) -> BoundDebounce:
    """Return the successor's debounce rule, with the time of the first call and the earliest deadline."""
    calls = [(job, rule) for job in (*merge.replaced, merge.successor) if (rule := job.debounce)]
    deadlines = [job.enqueued_at + rule.at_most for job, rule in calls if rule.at_most is not None]

    for (job, rule), (following, following_rule) in pairwise(calls):
        due = job.enqueued_at + rule.due_in
        if due <= following.enqueued_at - following_rule.waited:
            deadlines.append(due)  # The wait was over before the next call, which therefore does not postpone the run.
        elif job is merge.claimed and job.row.now < due:
            deadlines.append(job.claimed_at)  # An operator or a test has ended the wait.

    last, last_rule = calls[-1]
    first_call_at = min(job.enqueued_at - rule.waited for job, rule in calls)
    return replace(
        last_rule,
        at_most=round(min(deadlines) - last.enqueued_at, 6) if deadlines else None,
        waited=round(last.enqueued_at - first_call_at, 6),
    )


def ahead_of(job: Job, jobs: Sequence[Job]) -> Job | None:
    """Return the job that `job` must wait for: the oldest that waits before it, or else one that runs."""
    # A call that is still debouncing is not due, so it holds back only the calls that should have replaced it.
    older = [
        other
        for other in jobs
        if other.id < job.id and not other.row.is_running and (job.debounce or not other.is_debouncing)
    ]
    # An older workflow of this key may be waiting for the job as its child. If the job waited too, neither would finish.
    may_be_awaited = job.row.batch_id is not None and any(other.row.has_children for other in older)
    if older and not may_be_awaited:
        return older[0]
    return next((other for other in jobs if other.row.is_running and other.id != job.id), None)
