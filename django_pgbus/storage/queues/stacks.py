"""
Store and read the call stack of a long job, so that an operator can see which line of code it is in.

Once a job has run for a lease period, `runtime/execution/sampling.py` finds its frames at each heartbeat, and the heartbeat
thread stores them in the job's row. If the job is then killed or cancelled by force, there may be no traceback that shows
where it hung, so its error history gets the last stored frames.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from datetime import datetime
from typing import Final

from django_pgbus.storage.queues import lease_sql
from django_pgbus.storage.queues.message import Delivery, identity_arrays
from django_pgbus.storage.queues.run_state import LOCAL, RunState

# The exception class that the error history names for a job that was cancelled by force.
CANCELLED_EXCEPTION: Final = "django_pgbus.exceptions.JobCancelled"


@dataclass(frozen=True, slots=True, kw_only=True)
class Frame:
    """One call in a job's stack. `in_project` is false for the code of Python and of libraries."""

    file: str
    line: int
    function: str
    in_project: bool

    def __str__(self) -> str:
        return f'File "{self.file}", line {self.line}, in {self.function}'


@dataclass(frozen=True, slots=True, kw_only=True)
class Stack:
    """
    Where a long job is: the innermost calls and the last ones in the project's code, with the most recent call last.

    `frames` is empty if the place is unknown, as in a child of the process pool. `since` is when the worker first saw
    these frames. The worker looks again at each heartbeat.
    """

    frames: list[Frame]
    since: datetime


class StoredStack(RunState):
    """
    The frames that this process has last stored for a run, and the id of its worker.

    They save a write while the stack stays the same, and go into the job's error if it is cancelled by force.
    """

    frames: Sequence[Frame] = field(default=(), metadata=LOCAL)
    worker: str = field(default="", metadata=LOCAL)


def store(frames_by_job: Mapping[Delivery, Sequence[Frame]], worker: str) -> None:
    """
    Store the frames of the running jobs whose stacks have changed. The heartbeat thread calls this.

    Locks: messages.
    """
    changed_jobs = [job for job, frames in frames_by_job.items() if not _is_stored(job, frames)]
    if not changed_jobs:
        return

    documents = [_as_json(frames_by_job[job]) for job in changed_jobs]
    written_ids = {id for (id,) in lease_sql.STORE_STACKS.tuples(**identity_arrays(changed_jobs), frames=documents)}

    # The statement skips a job whose row is locked. Remember only what it has written, so that the next call tries again.
    for job in changed_jobs:
        if job.id in written_ids:
            StoredStack(frames=frames_by_job[job], worker=worker).attach_to(job)


def _is_stored(job: Delivery, frames: Sequence[Frame]) -> bool:
    """Return whether these are the frames that this process has last stored for the job."""
    stored = StoredStack.find(job)
    return stored is not None and stored.frames == frames


def _as_json(frames: Sequence[Frame]) -> str:
    return json.dumps([asdict(frame) for frame in frames], ensure_ascii=False)


def read(id: int) -> Stack | None:
    """Return the stack of a job's current run, or None if the job is not running or its worker has stored none."""
    row = lease_sql.STACK.row(id=id)
    if row is None:
        return None
    return Stack(frames=[Frame(**frame) for frame in json.loads(row.frames)], since=row.since)


def as_traceback(frames: Sequence[Frame], last_line: str) -> str:
    """Return text in the form of a traceback: the frames, if there are any, and then the error's message, `last_line`."""
    heading = ["Last seen at (most recent call last):"] if frames else []
    return "\n".join([*heading, *(f"  {frame}" for frame in frames), last_line])


def error_of_cancelled(job: Delivery) -> str | None:
    """
    Return the JSON entry for the error history that shows where a job was when it was cancelled by force.

    Return None if the cancellation was not forced, or if no frames were stored, as for a short job.
    """
    was_forced = job.interrupt
    if not was_forced:
        return None

    stored = StoredStack.find(job)
    if stored is None or not stored.frames:
        return None

    traceback = as_traceback(stored.frames, "The job was cancelled by force.")
    return json.dumps(
        {"exception": CANCELLED_EXCEPTION, "traceback": traceback, "worker": stored.worker, "attempt": job.attempts}
    )
