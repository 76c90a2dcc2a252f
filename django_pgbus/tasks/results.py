"""
Build Django's `TaskResult` for a job.

READY covers jobs that are queued, delayed, or waiting for a retry, a concurrency slot or a uniqueness key. FAILED covers
dead letters and discarded jobs. `worker_ids` has one entry per attempt, which is empty if that attempt is no longer
stored. A result can always be built: a task that cannot be imported gets a placeholder, and unreadable
arguments are shown as empty.
"""

from __future__ import annotations

import json
import uuid
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final, TypeVar

from django.conf import settings
from django.utils import timezone

from django_pgbus import internals
from django_pgbus.compat import AnyTask, AnyTaskResult, TaskError, TaskResult, TaskResultStatus
from django_pgbus.exceptions import InvalidPayload, JobCancelled, JobExpired, WorkerLost
from django_pgbus.formats.document import options_in
from django_pgbus.formats.payload import Payload, decode_leniently, decode_result
from django_pgbus.jobs.outcomes import EXPIRED, Enqueued
from django_pgbus.queues import stacks
from django_pgbus.tasks.lookup import task_at
from django_pgbus.tasks.masking import MaskedTaskResult
from django_pgbus.tasks.task import as_stored, missing_task, with_options

STATUS: Final = {
    "ready": TaskResultStatus.READY,
    "delayed": TaskResultStatus.READY,
    "parked": TaskResultStatus.READY,
    "running": TaskResultStatus.RUNNING,
    "succeeded": TaskResultStatus.SUCCESSFUL,
    "discarded": TaskResultStatus.FAILED,
    "dead": TaskResultStatus.FAILED,
}

_WORKER_LOST: Final = f"{WorkerLost.__module__}.{WorkerLost.__qualname__}"
_MAX_ID: Final = 2**63 - 1
When = TypeVar("When", datetime, datetime | None)


def parsed_id(result_id: object) -> int | None:
    """Return a job or batch id as an integer, or None if the value is not a valid id."""
    if isinstance(result_id, bool) or not isinstance(result_id, (str, int)):
        return None
    text = str(result_id) if isinstance(result_id, str) or abs(result_id) <= _MAX_ID else ""
    if not (text.isascii() and text.isdigit() and len(text) <= 19 and text[0] != "0"):
        return None
    number = int(text)
    return number if number <= _MAX_ID else None


def job_id_of(result_or_id: object) -> int | None:
    """
    Return the id of a job that is given as a result or an id, or None if no stored job can have this id.

    Raise TypeError for any other value. The caller must check the backend of a result, because another backend's id could
    match an unrelated job here.
    """
    if isinstance(result_or_id, TaskResult):
        return parsed_id(result_or_id.id)
    if isinstance(result_or_id, bool) or not isinstance(result_or_id, (str, int)):
        message = f"Expected a task result or its id, got {type(result_or_id).__name__}."
        if hasattr(result_or_id, "job_ids"):  # a ChainResult, which is defined in a higher layer
            message += " Use the chain's own cancel(), wait() or await_finished(), or pass one of its job_ids."
        elif result_or_id is None:
            message = "Expected a task result or its id, got None. If there may be no job, check for None first."
        elif isinstance(result_or_id, uuid.UUID):
            message += " A job id is a number: store result.id in a CharField or BigIntegerField, not in a UUIDField."
        elif isinstance(result_or_id, Iterable) and not isinstance(result_or_id, bytes):
            message += " Make one call for each job."
        raise TypeError(message)
    return parsed_id(result_or_id)


def fresh(task: AnyTask, enqueued: Enqueued, arguments: Payload, backend: str) -> AnyTaskResult:
    """Return the result of a job that was just enqueued."""
    return MaskedTaskResult(
        task=task,
        id=str(enqueued.id),
        status=TaskResultStatus.READY,
        enqueued_at=project_time(enqueued.enqueued_at),
        started_at=None,
        last_attempted_at=None,
        finished_at=None,
        args=arguments.args,
        kwargs=arguments.kwargs,
        backend=backend,
        errors=[],
        worker_ids=[],
    )


def dropped(task: AnyTask, arguments: Payload, backend: str, error: Exception) -> AnyTaskResult:
    """Return a FAILED result for a job that `on_conflict` dropped at enqueue. Its id is random and cannot be looked up."""
    result = fresh(task, Enqueued(0, timezone.now()), arguments, backend)
    object.__setattr__(result, "id", str(uuid.uuid4()))
    drop(result, error)
    return result


def drop(result: AnyTaskResult, error: Exception) -> None:
    """Mark the result of a newly enqueued job as FAILED, because the job was not stored after all."""
    result.errors.append(_task_error(error))
    object.__setattr__(result, "status", TaskResultStatus.FAILED)
    object.__setattr__(result, "finished_at", project_time(timezone.now()))


def _task_error(error: Exception) -> TaskError:
    kind = type(error)
    return TaskError(exception_class_path=f"{kind.__module__}.{kind.__qualname__}", traceback=str(error))


def final_error(reason: str, errors: str | None = None) -> TaskError:
    """Return the last error of a job that was "cancelled", has "expired", or has "failed" with these stored errors."""
    if reason != "failed":
        return _task_error(JobExpired() if reason == "expired" else JobCancelled("The job was cancelled."))
    return next(reversed(history(errors).errors), _task_error(Exception("The job has no stored error.")))


def stored(found: Any, alias: str) -> AnyTaskResult:
    """Return the result for a row from `operations.find`. `alias` names the backend that looked it up."""
    try:
        args, kwargs = decode_leniently(found.payload)
    except InvalidPayload:
        args, kwargs = [], {}
    past = history(found.errors)
    result = MaskedTaskResult(
        task=stored_task(found, alias),
        id=str(found.id),
        status=_status(found),
        enqueued_at=project_time(found.enqueued_at),
        started_at=project_time(past.first_started_at or found.started_at),
        last_attempted_at=project_time(found.started_at or past.last_started_at),
        finished_at=project_time(found.finished_at),
        args=args,
        kwargs=kwargs,
        backend=found.backend,
        errors=past.errors,
        worker_ids=_workers(found, past),
    )
    if found.state == "discarded" and found.note == EXPIRED:
        result.errors.append(final_error("expired"))
    # A job that was discarded for another reason, such as being a duplicate, has that reason in `note`.
    # A forced cancellation may have stored its own error, which says where the job was.
    if found.state == "discarded" and not found.note and not past.ends_with(stacks.CANCELLED_EXCEPTION):
        result.errors.append(final_error("cancelled"))
    if found.state == "succeeded":
        internals.require(internals.RETURN_VALUE)
        object.__setattr__(result, "_return_value", decode_result(found.result))
    return result


def stored_task(found: Any, alias: str) -> AnyTask:
    """
    Return the task with the job's stored queue, priority, backend and options, or a placeholder if it cannot be imported.

    If the stored backend is not configured here, `alias` is used instead.
    """
    task = task_at(found.task) or missing_task(found.task)
    return as_stored(with_options(task, options_in(found.payload)), found, alias)


def _status(found: Any) -> TaskResultStatus:
    """Return the status of a row. An unknown state, from a newer release, counts as FAILED if the job has ended."""
    unknown = TaskResultStatus.READY if found.finished_at is None else TaskResultStatus.FAILED
    return STATUS.get(found.state, unknown)


def _workers(found: Any, past: History) -> list[str]:
    if not found.attempts:
        return []
    # Check whether the error history already lists the latest attempt. It never lists a running or successful one, but
    # may list one after which the job was discarded.
    recorded = past.entries and past.entries[-1].get("attempt") == found.attempts
    if found.worker and (found.state in {"running", "succeeded"} or not recorded):
        return [*past.workers(found.attempts - 1), str(found.worker)]
    return past.workers(found.attempts)


def project_time(at: When) -> When:
    """Return a timestamp in the project's convention: naive and in the current time zone if USE_TZ is False."""
    if at is None or settings.USE_TZ or timezone.is_naive(at):
        return at
    return timezone.make_naive(at)


# --- Build the `TaskResult` of a running job, including its earlier failures --------------------------------


@dataclass(frozen=True, slots=True)
class History:
    """The failed attempts that are stored with a job. At most ten are kept; see `fragments.errors_with()`."""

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
    def last_failed_at(self) -> datetime | None:
        """Return when the latest failed attempt ended."""
        return _parse_timestamp(self.entries[-1].get("failed_at")) if self.entries else None

    @property
    def errors(self) -> list[TaskError]:
        """Return the failures as Django's `TaskError` objects."""
        return [
            TaskError(exception_class_path=str(e.get("exception") or ""), traceback=str(e.get("traceback") or ""))
            for e in self.entries
        ]

    def ends_with(self, exception: str) -> bool:
        """Return whether the latest error has the class with this path."""
        return bool(self.entries) and self.entries[-1].get("exception") == exception

    def of_attempts(self) -> History:
        """Return the history without the runs that used no attempt."""
        return History([entry for entry in self.entries if used_attempt(entry)])

    def crashes(self, attempts: int) -> History:
        """
        Return the crashes among the job's `attempts` used attempts, as far as they are still stored.

        Older entries are from before a redrive, or before a workflow's latest step. Both restart the count of attempts.
        """
        counted = self.of_attempts().entries[-attempts:] if attempts > 0 else []
        return History([entry for entry in counted if entry.get("exception") == _WORKER_LOST])

    def workers(self, attempts: int) -> list[str]:
        """Return one worker id per attempt, with an empty string for attempts that are no longer stored."""
        known = [str(entry.get("worker") or "") for entry in self.entries][-attempts:] if attempts > 0 else []
        return [""] * (attempts - len(known)) + known


def used_attempt(entry: dict[str, Any]) -> bool:
    """Return whether the run of a stored error was counted, which it is unless it got an uncounted retry."""
    return not (entry.get("excused") or entry.get("shortages"))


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
