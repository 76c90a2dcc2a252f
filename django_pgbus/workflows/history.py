"""Read the steps that a job has stored."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from asgiref.sync import sync_to_async
from django.conf import settings
from django.utils import timezone

from django_pgbus.checkpoints import store
from django_pgbus.tasks import results
from django_pgbus.tasks.backend import is_foreign
from django_pgbus.tasks.compat import AnyTaskResult, TaskResult
from django_pgbus.workflows.run import decode


@dataclass(frozen=True, slots=True, kw_only=True)
class Step:
    """
    A step of a workflow that has finished or is waiting. The repr omits the value, which may be sensitive.

    kind: "step", "sleep", "receive" or "gather".
    value: None while the step waits, and if it failed.
    finished_at: None while the workflow waits at this step.
    timed_out: whether a receive ended without a message.
    failed: whether a step's error was stored, or a child of a gather did not succeed.
    """

    name: str
    kind: str
    value: Any = field(repr=False)
    started_at: datetime
    finished_at: datetime | None
    timed_out: bool
    failed: bool


def get_steps(result_or_id: AnyTaskResult | str | int) -> list[Step]:
    """
    Return a job's steps in the order in which they started, or an empty list if the job is unknown.

    A call of step() is listed once its function has returned or its error is stored. Sensitive values are not masked.
    """
    if isinstance(result_or_id, TaskResult) and is_foreign(result_or_id):
        return []
    id = results.job_id_of(result_or_id)
    return [
        Step(
            name=stored.name,
            kind=stored.kind,
            value=decode(stored) if stored.state == store.DONE else None,
            started_at=_project_time(stored.started_at),
            finished_at=stored.finished_at and _project_time(stored.finished_at),
            timed_out=stored.state == store.TIMED_OUT,
            failed=stored.state == store.FAILED,
        )
        for stored in (() if id is None else store.load(id))
    ]


async def aget_steps(result_or_id: AnyTaskResult | str | int) -> list[Step]:
    """See get_steps()."""
    return await sync_to_async(get_steps)(result_or_id)


def _project_time(at: datetime) -> datetime:
    return at if settings.USE_TZ or timezone.is_naive(at) else timezone.make_naive(at)
