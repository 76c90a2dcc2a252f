"""
Find the child jobs of `gather()`, and their parents.

The children of one gather form a batch. A child that is redriven (retried as a dead letter) leaves that batch.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from typing import Final, NamedTuple

from django_pgbus.exceptions import WorkflowError
from django_pgbus.storage.jobs.constraints import Constraints, parse_or_empty
from django_pgbus.storage.postgres.values import numbers
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.storage.queues.requirements import ORDERED
from django_pgbus.workflows import children_sql, mailbox

SUCCEEDED: Final = "succeeded"
PENDING: Final = "pending"
DEAD: Final = "dead"
LATE: Final = "timed_out"  # replaces PENDING when the gather times out
# Children can add jobs to their batch. At least this many failures of such jobs are reported.
MAX_OTHER_FAILURES: Final = 1000


class ChildState(NamedTuple):
    """The state of a child. `error` is the path of its last exception's class, and `size` that of its result in bytes."""

    id: int
    state: str  # pending, succeeded, dead, cancelled, expired or missing
    task: str | None
    error: str | None
    size: int


class Parent(NamedTuple):
    """The batch of a job, and the workflow that gathers it. `id` and `state` are None for an ordinary batch."""

    child: int
    batch: int
    id: int | None
    state: str | None  # waiting, dead, moved on (it will not read the child again) or ended


def wake_key(batch: int) -> str:
    """Return the key of the message that wakes the parent when this batch finishes."""
    return mailbox.reserved_key(f"batch:{batch}")


def lock_and_read_cancel_request(job: int) -> bool:
    """Delay cancel requests until the transaction ends, and return whether the job already has one. Locks: messages."""
    return any(requested for (requested,) in children_sql.LOCK_PARENT.tuples(job=job))


def lock_dead(ids: Sequence[int]) -> None:
    """Keep these dead letters from being redriven until the transaction ends. Locks: dead_letters."""
    children_sql.LOCK_DEAD_CHILDREN.tuples(ids=list(ids))


def states(ids: Sequence[int], batch: int) -> dict[int, ChildState]:
    """Return the states of these jobs and of the batch's other failed or unfinished members, by id."""
    rows = children_sql.STATES.tuples(ids=list(ids), batch=batch, limit=len(ids) + MAX_OTHER_FAILURES)
    return {child.id: child for child in map(ChildState._make, rows)}


def states_if_all_succeeded(ids: Sequence[int]) -> dict[int, ChildState] | None:
    """Return the states of these jobs by id, or None unless the archive has a success for each."""
    rows = children_sql.SUCCEEDED_STATES.tuples(ids=list(ids))
    if len(rows) != len(ids):
        return None
    return {child.id: child for child in map(ChildState._make, rows)}


def results(ids: Sequence[int]) -> dict[int, str | None]:
    """Return the encoded results of those of the jobs that succeeded, by id."""
    return dict(children_sql.RESULTS.tuples(ids=list(ids)))


def of_parents(parents: Iterable[int]) -> list[int]:
    """Return the ids of the children whose results these jobs have not stored. Some of them may have ended."""
    return [id for (id,) in children_sql.OF_PARENTS.tuples(parents=sorted(parents))]


def discarded_parents(batches: Sequence[int]) -> list[int]:
    """Return the ids of the discarded jobs whose children form one of these batches."""
    return [id for (id,) in children_sql.DISCARDED_PARENTS.tuples(batches=list(batches))] if batches else []


def late_members(batches: Sequence[int]) -> list[int]:
    """Return the ids of the unfinished jobs in those of the batches whose gather has timed out."""
    return [id for (id,) in children_sql.LATE_MEMBERS.tuples(batches=list(batches))] if batches else []


def abandoned(ids: Sequence[int]) -> dict[int, int]:
    """
    Return {child: ancestor} for the dead letters that no workflow needs, because that ancestor will never read them.

    A parent that is a dead letter itself needs its children, unless it is abandoned too.
    """
    ancestor_of: dict[int, int] = {}
    # Each pass goes up one generation. `dependants` maps each dead letter of that generation to those of `ids` that are
    # abandoned if it is: at first itself, and then its descendants.
    dependants = {id: [id] for id in ids}
    while dependants:
        of_dead_parents: dict[int, list[int]] = {}
        for parent in _parents(dependants):
            if parent.id is None or parent.state == "waiting":
                continue
            if parent.state == DEAD:
                of_dead_parents.setdefault(parent.id, []).extend(dependants[parent.child])
            else:
                ancestor_of |= dict.fromkeys(dependants[parent.child], parent.id)
        dependants = of_dead_parents
    return ancestor_of


def parents_of_ended(ids: Iterable[int]) -> dict[int, int | None]:
    """Return {job: parent} for those of the ended jobs that are in a batch. The parent is None for an ordinary batch."""
    return dict(children_sql.PARENTS_OF_ENDED.tuples(ids=list(ids)))


def refuse_keys_of_ancestors(run: Delivery, jobs: Sequence[tuple[str, Constraints]], *, including_job: bool) -> None:
    """
    Raise WorkflowError if a workflow or batch that waits for `run` holds a uniqueness key or ordered key of a new job.

    `jobs` has the task path and constraints of each new job. gather() passes `including_job`, because `run` itself will
    wait for them, so its own keys count too.
    """
    run_is_ordered = ORDERED in parse_or_empty(run.constraints).requires
    # A waiting workflow releases its ordinary concurrency slot, so only uniqueness keys and ordered keys can block its
    # children. If `run` is ordered, all keys of the new jobs are checked, because its slot also blocks a job that has the
    # same key and is not ordered.
    task_by_lock = {
        (rule.waits_for, rule.key): task
        for task, constraints in jobs
        for rule in constraints.rules
        if rule.is_exclusive or run_is_ordered or ORDERED in rule.requires
    }
    if not task_by_lock:
        return
    rows = children_sql.KEY_HOLDERS.tuples(keys=[key for _, key in task_by_lock])
    lock_by_holder = {holder: (waits_for, key) for waits_for, key, holder in rows if (waits_for, key) in task_by_lock}
    if not lock_by_holder:
        return

    for id in chain([run.id] if including_job else [], _ancestors(run.id)):
        if lock := lock_by_holder.get(id):
            waits_for, _ = lock
            kind = "uniqueness" if waits_for == "key" else "ordered"
            raise WorkflowError(
                f"A child job of {task_by_lock[lock]} needs the {kind} key that job or batch {id} holds while it waits "
                "for that child, so the child could never run. Use a different key for the child."
            )


def _ancestors(job: int) -> Iterator[int]:
    """Yield the ids of the batches and workflows that wait for a job, nearest first, with one query per level."""
    while parents := _parents([job]):
        parent = parents[0]
        yield parent.batch
        if parent.id is None or parent.state != "waiting":
            return
        yield parent.id
        job = parent.id


def _parents(ids: Iterable[int]) -> list[Parent]:
    rows = children_sql.PARENTS.rows(ids=numbers(ids))
    return [Parent(row.child, row.batch_id, row.parent, row.state) for row in rows]
