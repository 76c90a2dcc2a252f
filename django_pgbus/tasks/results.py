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

from django_pgbus.compat import AnyTask, AnyTaskResult, TaskError, TaskResult, TaskResultStatus
from django_pgbus.exceptions import InvalidPayload, JobCancelled, JobExpired, WorkerLost
from django_pgbus.storage.formats.document import options_in
from django_pgbus.storage.formats.payload import Payload, decode_leniently, decode_result
from django_pgbus.storage.jobs.outcomes import EXPIRED, Enqueued, FoundJobRow
from django_pgbus.storage.queues import stacks
from django_pgbus.tasks.lookup import task_at
from django_pgbus.tasks.masking import MaskedTaskResult
from django_pgbus.tasks.task import as_stored, missing_task, with_options
from django_pgbus.utils import internals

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
_MAX_BIGINT: Final = 2**63 - 1
_MAX_ID_DIGITS: Final = len(str(_MAX_BIGINT))
When = TypeVar("When", datetime, datetime | None)


def parsed_id(result_id: object) -> int | None:
    """Return a job or batch id as an integer, or None if the value is not a valid id."""
    if isinstance(result_id, bool) or not isinstance(result_id, (str, int)):
        return None
    # Check the size before each conversion, because Python refuses to convert a number with thousands of digits.
    if isinstance(result_id, int) and abs(result_id) > _MAX_BIGINT:
        return None
    text = str(result_id)
    if len(text) > _MAX_ID_DIGITS:
        return None
    if not text.isascii() or not text.isdigit() or text.startswith("0"):
        return None
    number = int(text)
    return number if number <= _MAX_BIGINT else None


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
    result = fresh(task, Enqueued(id=0, enqueued_at=timezone.now()), arguments, backend)
    object.__setattr__(result, "id", str(uuid.uuid4()))  # A TaskResult is frozen.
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
    """
    Return the last error of a job that has ended without success. `reason` is "cancelled", "expired" or "failed".

    `errors` is the job's column of that name, which only "failed" needs.
    """
    if reason == "expired":
        return _task_error(JobExpired())
    if reason != "failed":
        return _task_error(JobCancelled("The job was cancelled."))
    stored_errors = history(errors).errors
    return stored_errors[-1] if stored_errors else _task_error(Exception("The job has no stored error."))


def stored(row: Any, alias: str) -> AnyTaskResult:
    """Return the result for a job's row, as FIND returns it. `alias` names the backend that looked it up."""
    try:
        args, kwargs = decode_leniently(row.payload)
    except InvalidPayload:
        args, kwargs = [], {}
    failures = history(row.errors)
    result = MaskedTaskResult(
        task=stored_task(row, alias),
        id=str(row.id),
        status=_status(row),
        enqueued_at=project_time(row.enqueued_at),
        started_at=project_time(failures.first_started_at or row.started_at),
        last_attempted_at=project_time(row.started_at or failures.last_started_at),
        finished_at=project_time(row.finished_at),
        args=args,
        kwargs=kwargs,
        backend=row.backend,
        errors=failures.errors,
        worker_ids=_workers(row, failures),
    )
    if row.state == "discarded":
        # `note` is empty if the job was cancelled. Otherwise it has the reason, such as expiry or being a duplicate.
        if row.note == EXPIRED:
            result.errors.append(final_error("expired"))
        elif not row.note and not failures.ends_with(stacks.CANCELLED_EXCEPTION):
            # A forced cancellation may have stored this error already, with the place at which it stopped the job.
            result.errors.append(final_error("cancelled"))
    elif row.state == "succeeded":
        internals.require(internals.RETURN_VALUE)
        object.__setattr__(result, "_return_value", decode_result(row.result))
    return result


def stored_task(job: Any, alias: str) -> AnyTask:
    """
    Return the task with the job's stored queue, priority, backend and options, or a placeholder if it cannot be imported.

    If the stored backend is not configured here, `alias` is used instead.
    """
    task = task_at(job.task) or missing_task(job.task)
    task = with_options(task, options_in(job.payload))
    return as_stored(task, job, alias)


def _status(row: FoundJobRow) -> TaskResultStatus:
    if row.state in STATUS:
        return STATUS[row.state]
    # A newer release may have added the state.
    return TaskResultStatus.READY if row.finished_at is None else TaskResultStatus.FAILED


def _workers(row: FoundJobRow, failures: History) -> list[str]:
    """Return the worker of each attempt. The history has those of failed attempts, and the row has the latest one."""
    if not row.attempts:
        return []
    if row.state in {"running", "succeeded"}:
        is_latest_in_history = False
    else:  # A discarded job, for example, may or may not have failed in its latest attempt.
        is_latest_in_history = bool(failures.entries) and failures.entries[-1].get("attempt") == row.attempts
    if row.worker and not is_latest_in_history:
        return [*failures.workers(row.attempts - 1), str(row.worker)]
    return failures.workers(row.attempts)


def project_time(at: When) -> When:
    """Return a timestamp in the project's convention: naive and in the current time zone if USE_TZ is False."""
    if at is None or settings.USE_TZ or timezone.is_naive(at):
        return at
    return timezone.make_naive(at)


# --- A job's earlier failures, and the `TaskResult` of a running job ----------------------------------------


@dataclass(frozen=True, slots=True)
class History:
    """
    The failed runs that are stored with a job, oldest first. At most ten are kept.

    An entry looks like this:

        {"exception": "builtins.ValueError", "traceback": "...", "worker": "0b9e...", "attempt": 2,
         "started_at": "2026-01-01T09:00:00+00:00", "failed_at": "2026-01-01T09:00:03+00:00"}
    """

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
            TaskError(
                exception_class_path=str(entry.get("exception") or ""), traceback=str(entry.get("traceback") or "")
            )
            for entry in self.entries
        ]

    def ends_with(self, exception: str) -> bool:
        """Return whether the latest error has the class with this path."""
        return bool(self.entries) and self.entries[-1].get("exception") == exception

    def of_attempts(self) -> History:
        """Return the history without the runs that used no attempt."""
        return History([entry for entry in self.entries if used_attempt(entry)])

    def crashes(self, attempts: int) -> History:
        """
        Return the stored attempts in which the job's worker was lost. `attempts` is the job's current count of attempts.

        Only that many of the latest entries are considered. Older ones are from before a redrive, or before the job's
        latest step, which both restart the count.
        """
        if attempts <= 0:
            return History()
        latest_entries = self.of_attempts().entries[-attempts:]
        return History([entry for entry in latest_entries if entry.get("exception") == _WORKER_LOST])

    def workers(self, attempts: int) -> list[str]:
        """Return one worker id per attempt, with an empty string for attempts that are no longer stored."""
        if attempts <= 0:
            return []
        worker_ids = [str(entry.get("worker") or "") for entry in self.entries[-attempts:]]
        return [""] * (attempts - len(worker_ids)) + worker_ids


def used_attempt(entry: dict[str, Any]) -> bool:
    """Return whether the run of a stored error was counted, which it is unless it got an uncounted retry."""
    # "excused" marks a retry that a feature has granted, and "shortages" one for a lack of connections or disk space.
    return not (entry.get("excused") or entry.get("shortages"))


def history(errors: str | None) -> History:
    """Parse a job's `errors` column. Entries in an unknown format are skipped."""
    entries = json.loads(errors) if errors else None
    if not isinstance(entries, list):
        return History([])
    return History([entry for entry in entries if isinstance(entry, dict)])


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
    failures = history(errors)
    return MaskedTaskResult(
        task=task,
        id=str(id),
        status=TaskResultStatus.RUNNING,
        enqueued_at=enqueued_at,
        started_at=failures.first_started_at or now,
        last_attempted_at=now,
        finished_at=None,
        args=args,
        kwargs=kwargs,
        backend=backend,
        errors=failures.errors,
        worker_ids=[*failures.workers(attempts - 1), worker],
    )
