"""Build the `TaskResult` of a running job, including its earlier failures."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from django_pgbus.tasks.compat import AnyTask, AnyTaskResult, TaskError, TaskResultStatus
from django_pgbus.tasks.masking import MaskedTaskResult


@dataclass(frozen=True, slots=True)
class History:
    """The failed attempts that are stored with a job. Only the latest ten are kept."""

    entries: list[dict[str, Any]] = field(default_factory=list)

    @property
    def first_started_at(self) -> datetime | None:
        """Return when the oldest stored attempt began."""
        return _parse_timestamp(self.entries[0].get("started_at")) if self.entries else None

    @property
    def last_started_at(self) -> datetime | None:
        """Return when the latest failed attempt began."""
        return _parse_timestamp(self.entries[-1].get("started_at")) if self.entries else None

    @property
    def errors(self) -> list[TaskError]:
        """Return the failures as Django's `TaskError` objects."""
        return [
            TaskError(exception_class_path=str(e.get("exception") or ""), traceback=str(e.get("traceback") or ""))
            for e in self.entries
        ]

    def workers(self, attempts: int) -> list[str]:
        """Return one worker id per attempt, with an empty string for attempts that are no longer stored."""
        known = [str(entry.get("worker") or "") for entry in self.entries][-attempts:] if attempts > 0 else []
        return [""] * (attempts - len(known)) + known


def history(errors: str | None) -> History:
    """Parse a job's `errors` column. Entries in an unknown format are skipped."""
    entries = json.loads(errors) if errors else None
    return History([entry for entry in entries if isinstance(entry, dict)] if isinstance(entries, list) else [])


def _parse_timestamp(text: Any) -> datetime | None:
    try:
        return datetime.fromisoformat(text)
    except (TypeError, ValueError):
        return None


def running(
    *,
    task: AnyTask,
    id: int,
    backend: str,
    enqueued_at: datetime,
    now: datetime,
    args: list[Any],
    kwargs: dict[str, Any],
    errors: str | None,
    attempts: int,
    worker: str,
) -> AnyTaskResult:
    """Return the TaskResult for an attempt that starts now. `attempts` includes this attempt."""
    past = history(errors)
    return MaskedTaskResult(
        task=task,
        id=str(id),
        status=TaskResultStatus.RUNNING,
        enqueued_at=enqueued_at,
        started_at=past.first_started_at or now,
        last_attempted_at=now,
        finished_at=None,
        args=args,
        kwargs=kwargs,
        backend=backend,
        errors=past.errors,
        worker_ids=[*past.workers(attempts - 1), worker],
    )
