"""Store and read the stack of a long job, which shows where it is. `execution/sampling.py` finds the frames."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from datetime import datetime
from typing import Final

from django_pgbus.queues import lease_sql
from django_pgbus.queues.message import Delivery, token_arrays
from django_pgbus.queues.run_state import LOCAL, RunState

CANCELLED: Final = "django_pgbus.exceptions.JobCancelled"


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
    """The frames that this process has last stored for a run, and the id of its worker."""

    frames: Sequence[Frame] = field(default=(), metadata=LOCAL)
    worker: str = field(default="", metadata=LOCAL)


def store(found: Mapping[Delivery, Sequence[Frame]], worker: str) -> None:
    """
    Store the frames of the jobs that have moved. A job whose row is locked is left for the next call.

    Locks: messages.
    """
    moved = [job for job in found if (stored := StoredStack.find(job)) is None or stored.frames != found[job]]
    if not moved:
        return
    documents = [json.dumps([asdict(frame) for frame in found[job]], ensure_ascii=False) for job in moved]
    written = {id for (id,) in lease_sql.STORE_STACKS.tuples(**token_arrays(moved), frames=documents)}
    for job in moved:
        if job.id in written:
            StoredStack(frames=found[job], worker=worker).attach_to(job)


def read(id: int) -> Stack | None:
    """Return the stack of a job's current run, or None if the job is not running or its worker has stored none."""
    if (row := lease_sql.STACK.row(id=id)) is None:
        return None
    return Stack(frames=[Frame(**frame) for frame in json.loads(row.frames)], since=row.since)


def as_traceback(frames: Sequence[Frame], last_line: str) -> str:
    """Return the text of an error that shows where its job was."""
    heading = ["Last seen at (most recent call last):"] if frames else []
    return "\n".join([*heading, *(f"  {frame}" for frame in frames), last_line])


def error_of_cancelled(job: Delivery) -> str | None:
    """Return the entry for the error history that keeps the frames of a job that was cancelled by force, if it has any."""
    stored = StoredStack.find(job)
    if not (job.interrupt and stored and stored.frames):
        return None
    traceback = as_traceback(stored.frames, "The job was cancelled by force.")
    return json.dumps(
        {"exception": CANCELLED, "traceback": traceback, "worker": stored.worker, "attempt": job.attempts}
    )
