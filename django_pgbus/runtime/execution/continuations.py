"""
Tell whether a job that has caught its timeout has passed its work on, and so may succeed.

It has if it stored a continuation: a job of its own task whose enqueue began after the timeout. Only the database knows
whether that enqueue was rolled back, so it is asked when the function returns.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import field

from asgiref.sync import sync_to_async
from django.db import Error, connections

from django_pgbus.conf import database
from django_pgbus.runtime.execution import threads
from django_pgbus.runtime.execution.aborting import LeasedWork
from django_pgbus.storage.jobs.constraints import parse_or_empty
from django_pgbus.storage.jobs.outcomes import AdmissionResult, Enqueued, FoundJobRow, NewJob
from django_pgbus.storage.jobs.sql import FIND
from django_pgbus.storage.postgres.cleanup import atomic_depth, is_left_open
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.storage.queues.run_state import LOCAL, RunState
from django_pgbus.tasks import create
from django_pgbus.tasks.lookup import task_at


class _Continuations(RunState):
    """Only a run that has timed out has this state."""

    timed_out_at: float = field(metadata=LOCAL)  # monotonic
    ids: list[int] = field(default_factory=list, metadata=LOCAL)


def note_timeout(work: LeasedWork) -> None:
    """Count the continuations that the run enqueues from now on. Call this before the run can notice its timeout."""
    if isinstance(work, Delivery):
        _Continuations(time.monotonic()).attach_to(work)


def transaction_depth() -> int:
    """Return the number of this thread's open `atomic()` blocks. A transaction without any counts as one."""
    connection = connections[database()]
    return atomic_depth(connection) or int(is_left_open(connection))


def has_stored_one(work: LeasedWork, depth_at_start: int) -> bool:
    """Call this in the function's thread, whose connection sees what a transactional job has not committed yet."""
    if not isinstance(work, Delivery):
        return False
    # The worker rolls back a transaction that the function has left open.
    return transaction_depth() <= depth_at_start and _is_any_stored(work)


async def ahas_stored_one(job: Delivery) -> bool:
    """Do the same as `has_stored_one()` in the thread that `aenqueue()` uses."""
    return bool(_ids(job)) and await sync_to_async(_is_any_stored)(job)


def _is_any_stored(job: Delivery) -> bool:
    try:
        rows = (FIND.row(id=id) for id in reversed(_ids(job)))
        return any(row is not None and not _may_be_dropped(row, job) for row in rows)
    except Error:  # Repeating the work is better than losing it.
        return False


def _ids(job: Delivery) -> list[int]:
    state = _Continuations.find(job)
    return [] if state is None else state.ids


def _may_be_dropped(continuation: FoundJobRow, running: Delivery) -> bool:
    if continuation.state == "discarded":
        return True
    # A worker can claim a job that is due while the running one still holds their uniqueness key.
    key = parse_or_empty(continuation.constraints).exclusive
    held_key = parse_or_empty(running.constraints).exclusive
    if key is None or held_key is None or continuation.state == "delayed":
        return False
    return key.drops_at_claim and key.key == held_key.key


def _note_enqueue(jobs: Sequence[NewJob], outcomes: Sequence[AdmissionResult], began_at: float) -> None:
    running = threads.calling_job()
    state = None if running is None else _Continuations.find(running)
    if running is None or state is None or began_at < state.timed_out_at:
        return

    task = task_at(running.task)  # The job may be stored under an alias of its task.
    path = task.module_path if task else running.task
    accepted = zip(jobs, outcomes, strict=True)
    ids = [outcome.id for job, outcome in accepted if job.task == path and isinstance(outcome, Enqueued)]
    state.ids += ids[-1:]  # The jobs of one enqueue are committed together.


create.observers.append(_note_enqueue)
