"""
`on_conflict="keep_last"`: a job that is parked for its key replaces the older jobs of its task that are parked there.

The job that replaces the others is their *successor*. They were committed before it starts, so its run sees what their
callers wrote. Replacing is a separate transaction after the one that parks the successor. It waits for no lock, so after
a race or a crash nothing is replaced and both jobs run.

Only a job that has never started may replace or be replaced. The number of attempts cannot prove that, because a snooze
or a shutdown gives its attempt back. Instead, a job has never started if its delivery number equals `unstarted_delivery`,
a field of its stored rule. Claiming and parking each add 1 to the delivery number:

    event                              delivery  unstarted_delivery
    enqueued                           0         0
    claimed, and parked for its key    2         2  (set by `with_unstarted_mark()`)
    claimed, and started               3         2  (The numbers differ from now on.)
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final, NamedTuple

from django_pgbus.formats import document
from django_pgbus.jobs import constraints
from django_pgbus.jobs.constraints import Constraints
from django_pgbus.jobs.end import end
from django_pgbus.jobs.outcomes import EndedJob, KeyConflict
from django_pgbus.postgres import atomically
from django_pgbus.postgres.after_commit import collect
from django_pgbus.queues.message import Delivery
from django_pgbus.uniqueness import sql
from django_pgbus.uniqueness.policy import KeepLastKey

# How many of a key's parked jobs are looked at, besides the new ones. Usually there is one.
MAX_OLDER_JOBS: Final = 100


class _Waiter(NamedTuple):
    """A parked `keep_last` job that is due, has never started, and belongs to no batch, chain or workflow."""

    id: int
    delivery: int
    task: str
    queue: str
    priority: int
    key: KeepLastKey
    deadline: float  # when the job expires

    def replaces(self, other: _Waiter) -> bool:
        """Return whether this job can run in place of `other`."""
        is_older_duplicate = other.id < self.id and other.task == self.task and other.key.key == self.key.key
        runs_no_later = other.queue == self.queue and other.priority <= self.priority
        expires_no_sooner = other.deadline <= self.deadline
        return is_older_duplicate and runs_no_later and expires_no_sooner


def with_unstarted_mark(job: Delivery, stored: Constraints) -> Constraints:
    """Return a claimed job's constraints for parking, so that a job that has never started can still be replaced."""
    key = stored.get(KeepLastKey)
    # A job counts as never started while its delivery number equals `unstarted_delivery`. The claim has added 1 to the
    # delivery number, and parking will add 1 more. If the two were equal before the claim, keep them equal.
    if key and key.unstarted_delivery == job.delivery - 1:
        renewed = replace(key, unstarted_delivery=job.delivery + 1)
        return stored.changed(lambda rule: renewed if rule is key else rule)
    return stored


def replace_after_commit(parked: Iterable[Delivery]) -> None:
    """
    Let the `keep_last` jobs among these replace older parked jobs, after the commit.

    The caller must then promote the jobs of these keys. Replacing locks the parked jobs, so a promotion that runs at the
    same time skips them, even if their key is free.
    """
    keys = (constraints.readable(job.constraints).get(KeepLastKey) for job in parked)
    collect(_replace_older, [key.key for key in keys if key])


def _replace_older(newly_parked: Counter[str]) -> None:
    """Archive and report the jobs that newer ones replace. `newly_parked` counts the jobs just parked for each key."""
    rows = sql.NEWEST_WAITERS.rows(keys=sorted(newly_parked), limit=MAX_OLDER_JOBS + max(newly_parked.values()))
    successors = _choose_successors([waiter for row in rows if (waiter := _as_waiter(row))])
    if not successors:
        return
    replaced = atomically(partial(_archive, successors))
    for job, successor in successors.items():
        if job.id in replaced:
            KeyConflict(key=job.key.label, holder=successor.id, on_conflict="keep_last").report(job.task)


def _as_waiter(row: Any) -> _Waiter | None:
    """Convert the row of a parked job, or return None if the job may neither replace another nor be replaced."""
    key = constraints.readable(row.constraints).get(KeepLastKey)
    if key is None or key.unstarted_delivery != row.delivery:
        return None  # The job does not use `keep_last`, or may have started before.
    if row.batch_id is not None or document.has_chain(row.payload):
        return None  # A batch, chain or workflow waits for this job's result, and may cancel the job.
    return _Waiter(
        id=row.id,
        delivery=row.delivery,
        task=row.task,
        queue=row.queue,
        priority=row.priority,
        key=key,
        deadline=document.options_in(row.payload).deadline(row.enqueued_at) or math.inf,
    )


def _choose_successors(waiters: Sequence[_Waiter]) -> dict[_Waiter, _Waiter]:
    """Return each job that is to be replaced, with the newest job that can replace it."""
    successors = {}
    kept: list[_Waiter] = []
    for job in sorted(waiters, key=lambda waiter: waiter.id, reverse=True):
        if successor := next((newer for newer in kept if newer.replaces(job)), None):
            successors[job] = successor
        else:
            kept.append(job)
    return successors


def _archive(successors: dict[_Waiter, _Waiter]) -> set[int]:
    """
    Archive the jobs in {job: the newer job that replaces it}, and return the archived ids.

    Both jobs of a pair must still be parked, with unchanged delivery numbers. Otherwise one may have started meanwhile.
    """
    involved = sorted({job.id for pair in successors.items() for job in pair})
    locked = dict(sql.LOCK_WAITERS.tuples(ids=involved))  # {job id: current delivery number}
    notes = {
        job.id: f"Replaced by job {successor.id}."
        for job, successor in successors.items()
        if locked.get(job.id) == job.delivery and locked.get(successor.id) == successor.delivery
    }
    if notes:
        sql.ARCHIVE_REPLACED.count(ids=list(notes), notes=list(notes.values()))
        end(EndedJob(id, "discarded", constrained=True, parked_for=KeepLastKey.waits_for) for id in notes)
    return set(notes)
