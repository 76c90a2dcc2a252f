"""
The exceptions that pgbus raises.

All errors derive from PgbusError. Most validation errors also derive from ValueError, TypeError or LookupError. Snooze,
TryLater and GiveUp are not errors of pgbus: a task or handler raises them to run again later, or to fail without a retry.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from typing import Any, NamedTuple

from django_pgbus.utils.durations import as_seconds
from django_pgbus.utils.reprs import short_repr


class PgbusError(Exception):
    """The base class of all pgbus errors. It is never raised directly."""


class InvalidPayload(PgbusError, ValueError):
    """
    A task's arguments, or the payload of an event or stream entry, cannot be stored.

    `path` locates the invalid value, as in `kwargs['order']['lines'][3]`. The message never includes the value itself.
    """

    def __init__(self, message: str, *, path: str = "") -> None:
        super().__init__(message)
        self.path = path


class InvalidPayloadType(InvalidPayload, TypeError):
    """The arguments or payload contain a value that is not JSON serializable."""


class InvalidQueue(PgbusError, ValueError):
    """A queue name is invalid."""


class InvalidKey(PgbusError, ValueError):
    """A key, such as a job's uniqueness, concurrency or rate key, cannot be computed or stored."""


class InvalidTopic(PgbusError, ValueError):
    """An event topic or a topic pattern is invalid."""


class InvalidHandler(PgbusError, TypeError):
    """An event handler or stream consumer is declared incorrectly."""


class InvalidStream(PgbusError, ValueError):
    """A stream's name or options are invalid."""


class StreamDoesNotExist(PgbusError, LookupError):
    """The stream has not been created in the database, or has been deleted."""


class ConsumeRefused(PgbusError):
    """A stream cannot be followed on this connection, for example one to a standby server or inside a transaction."""


class BrokerUnavailable(PgbusError):
    """The message broker cannot be used at the moment. `reason` says why, and never includes a credential."""

    def __init__(self, reason: str = "") -> None:
        super().__init__(reason)
        self.reason = reason


class InvalidSchedule(PgbusError, ValueError):
    """A schedule's definition is invalid. `field` names the invalid argument, if there is one."""

    def __init__(self, message: str, *, field: str = "") -> None:
        super().__init__(message)
        self.field = field


class ScheduleDoesNotExist(PgbusError, LookupError):
    """There is no schedule with this name."""


class JobNotUnique(PgbusError):
    """
    The job was not enqueued because its uniqueness key is already held.

    `key` is the uniqueness key, and `holder` is the id of the job or batch that holds it.
    """

    def __init__(self, message: str, *, key: str = "", holder: str = "") -> None:
        super().__init__(message)
        self.key = key
        self.holder = holder


class ConcurrencyLimitExceeded(PgbusError):
    """
    The job was not enqueued because its concurrency limit is reached. Jobs that wait for a slot count too.

    `key` is the concurrency key, and `limit` is the number of jobs allowed at once.
    """

    def __init__(self, message: str, *, key: str = "", limit: int = 0) -> None:
        super().__init__(message)
        self.key = key
        self.limit = limit


class BatchError(PgbusError):
    """A batch was used incorrectly."""


class BatchFinished(BatchError):
    """The batch has finished, so no more jobs can be added to it."""


class BatchDoesNotExist(BatchError):
    """There is no batch with this id. Finished batches are deleted after their retention period."""


class WorkerLost(PgbusError):
    """The worker process exited or stopped sending heartbeats before the attempt finished."""


class TaskTimeout(PgbusError):
    """The task ran longer than its timeout, or did not stop in time after `cancel(force=True)`."""


class JobCancelled(PgbusError):
    """The job was cancelled. `cancel(force=True)` raises this in a sync task."""


class TaskSuperseded(PgbusError):
    """This run lost its lease and another run took over the job. This run's result will not be stored."""


class JobExpired(PgbusError):
    """The job's deadline passed before it could run, or run again. Found in the `errors` of its result."""

    def __init__(self, message: str = "The job expired before it could run, or run again.") -> None:
        super().__init__(message)


class WorkflowError(PgbusError):
    """A workflow function was used incorrectly, or a step's value cannot be stored. The job is not retried."""


class ReceiveTimeout(PgbusError):
    """No message arrived before the timeout of `workflows.receive()`. Unless it is caught, the job is not retried."""


class FailedChild(NamedTuple):
    """
    A child job that did not succeed, as listed in `ChildFailed.failures`.

    position: its index in the calls, or None for a job that a child added to the batch.
    id: the job's id.
    task: the task's import path, or None if the job is missing.
    state: "dead" (a dead letter), "cancelled", "expired", "timed_out" (late for the gather) or "missing" (deleted).
    error: the import path of its last exception's class, if it raised one.
    """

    position: int | None
    id: str
    task: str | None
    state: str
    error: str | None


class ChildFailed(PgbusError):
    """
    A child job of `workflows.gather()` did not succeed. Unless it is caught, the job is not retried.

    `results` has one result per call, with None for a failed child. `failures` has a `FailedChild` for each of those.
    """

    def __init__(self, message: str = "", *, results: Sequence[Any] = (), failures: Sequence[FailedChild] = ()) -> None:
        super().__init__(message)
        self.results = list(results)
        self.failures = list(failures)


class MessageRefused(PgbusError):
    """An inbox could not accept a message from a broker, and kept it as a dead letter."""


class GiveUp(Exception):
    """Raise this in a task or handler to fail without a retry. `reason` is stored as the dead letter's error message."""

    def __init__(self, reason: str = "") -> None:
        super().__init__(reason)
        self.reason = reason


class Snooze(Exception):
    """Raise this to run the job or stream entry again after `delay` (seconds or a timedelta). No attempt is counted."""

    def __init__(self, delay: float | timedelta) -> None:
        seconds = as_seconds(delay)
        if seconds is None or not 0 <= seconds < 1e9:
            raise ValueError(
                f"Snooze expects a non-negative number of seconds or a timedelta, got {short_repr(delay)}."
            )
        super().__init__(f"Snoozed for {seconds:g} s.")
        self.seconds = float(seconds)


class TryLater(Exception):
    """
    Raise this when a service is down or asks you to wait. No attempt is counted.

    In a task or event handler, the job is postponed, as with `Snooze`. If the task has a circuit breaker, it opens. In a
    stream handler, the whole consumer group waits, and then handles the same entries again. Operators see its `reason`.

    The wait lasts for `delay` (seconds or a timedelta, at most a day), or by default a little longer each time.
    `TryLater(60)` is short for `TryLater(delay=60)`. A string is always a reason, even "60".
    """

    MAX_DELAY = 86_400
    # Defaults for a subclass that does not call __init__().
    reason = ""
    seconds: float | None = None

    def __init__(self, reason: str | float | timedelta = "", *, delay: float | timedelta | None = None) -> None:
        super().__init__(reason)
        if delay is None and not isinstance(reason, str) and as_seconds(reason) is not None:
            delay = reason
            reason = ""
        seconds = None if delay is None else as_seconds(delay)
        if delay is not None and (seconds is None or not 0 <= seconds <= self.MAX_DELAY):
            raise ValueError(
                f"TryLater expects a delay of 0 to {self.MAX_DELAY} seconds, as a number or a timedelta, "
                f"got {short_repr(delay)}."
            )
        self.reason = str(reason)
        self.seconds = None if seconds is None else float(seconds)
