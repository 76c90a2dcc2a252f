"""The values that describe a claimed job: the claim (`Delivery`), its identity (`Token`) and its source (`Level`)."""

from __future__ import annotations

from collections.abc import Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field, fields
from datetime import datetime
from enum import Enum, auto
from operator import attrgetter
from typing import Any, Final, NamedTuple, Protocol
from uuid import UUID

from django_pgbus.postgres.values import numbers

# Identifies one claim of a job: the job's id, its delivery number (which rises with each claim), and the time of the
# claim in microseconds since 1970. The id and the delivery number alone are not enough: after a failover to a standby
# that lagged behind, the same pair can be issued again.
Token = tuple[int, int, int]


class Level(NamedTuple):
    """
    The ready jobs that share a queue, a priority and the suspect flag. Workers claim from their levels in order.

    A suspect is a job whose worker process crashed or stopped responding. It is rerun in isolation.
    """

    queue: str
    priority: int
    suspect: bool = False


class Stop(Enum):
    """A reason to stop a run. See `Delivery.stop`."""

    LEASE_LOST = auto()
    CANCELLED = auto()
    SHUTDOWN = auto()


class StartGate(Protocol):
    """Decides when a claimed, rate-limited job may start. A *token* is the permission for one start."""

    def reserve(self) -> bool:
        """Set a token aside for the job, which may query the database. Return False if none is due soon."""

    def spend(self) -> float | None:
        """Spend the token and return 0 if it is due. Return the seconds to wait if it is not, and None if it has expired."""

    def refuse(self) -> None:
        """Have the job parked again, because `reserve()` has failed."""

    def close(self) -> None:
        """Record that the job has ended or will not start here, so that unspent tokens are given back."""


@dataclass(slots=True, eq=False)
class ProgressReport:
    """
    The values from one call of report_progress().

    Each call makes a new object, so that another thread never reads a mix of old and new values.
    """

    done: int
    total: int
    message: str = field(repr=False)
    stored: bool = False


@dataclass(slots=True, eq=False)
class Delivery:
    """
    One claim of a job by this process.

    The field `started` and the flags after it change while the job is held, and any thread of the worker may set them.
    The repr omits the job's arguments and errors, because error trackers send the repr of local variables along with a
    traceback.
    """

    position: int
    id: int
    level: Level
    delivery: int
    attempts: int
    task: str
    backend: str
    payload: str = field(repr=False)
    errors: str | None = field(repr=False)
    enqueued_at: datetime
    confirmed_at: float  # monotonic time just before the last successful claim or lease renewal was sent
    claimed_at: int = 0  # by the database's clock, in microseconds since 1970
    lease: float = float("inf")  # the lease's length in seconds, counted from `confirmed_at`
    constraints: str | None = None  # JSON with the job's uniqueness key and limit; see jobs/constraints.py
    batch: int | None = None  # id of the batch that the job belongs to, if any
    event: UUID | None = None  # the event's id if this job runs an event handler; None for a task, as is `topic`
    topic: str | None = None
    server: str | None = None  # identifies the database server that an event's job was claimed from; None for a task
    ready_at: float | None = None  # monotonic time at which the job became ready, if known
    started: bool = False
    superseded: bool = False  # the lease is lost, so this run can no longer store an outcome
    discard: bool = False  # the job was cancelled, or an operator has asked to discard it
    interrupt: bool = False  # the job was cancelled with `force=True`
    cancel_seen: bool = False  # the job's code was told of the cancellation, so returning no longer counts as success
    thread: int = 0  # the id of the thread that is inside the job's sync function, or 0
    hand_back: bool = False  # the process is stopping, so the job is to be requeued
    ended: bool = False
    # The error raised while acquiring the job's concurrency slot or uniqueness key. The job then fails without running.
    not_picked_up: Exception | None = None
    started_at: float = 0.0
    rate_token: Any = None  # the token that was taken with a rate-limited job, until `start` takes it over
    start: StartGate | None = None  # set for a rate-limited job that a worker is about to run
    too_late: bool = False  # the job would expire before its limits let it start, so it must not run
    claim_sent_at: float = float("inf")  # the original `confirmed_at`, which the first lease renewal saves here
    progress: ProgressReport | None = None  # what this run last passed to report_progress()
    log: Any = field(default=None, repr=False)  # the `joblogs.buffer.Buffer`, once this run has logged something
    draining: bool = False  # the process is stopping, so a workflow is to be requeued before its next step
    has_programs: bool = False  # this run has started a subprocess
    at_most_once: bool = (
        False  # the job is running and would not be run again, so neither a stop nor a lost lease ends it
    )
    is_checked: bool = False  # the claim has made a feature's check before the start; see `hooks.start_marks`
    is_marked: bool = False  # the claim has also recorded the start, which a requeue undoes unless the job has started
    is_repeatable: bool = True  # a failure of this run may be excused, which runs the job again
    connection_wait: float | None = None  # replaces `shortages.WAIT_SECONDS` in all threads of this run
    waited_for: str = ""  # the limit that has made this run wait for a connection; see execution/shortages.py
    reported: bool = False  # the run has reported its own end to another system, so `on_end` hooks need not
    reports_success: bool = False  # an `on_end` hook has to report this run's success to another system
    workflow: Any = field(default=None, repr=False)  # the `WorkflowRun`, once the job has called a workflow function
    is_workflow: bool = False  # the same fact for the worker process, which lacks `workflow` if a child runs the job
    halt: BaseException | None = field(default=None, repr=False)  # why a workflow function has ended this run
    waits_after_work: bool = False  # the job has constraints, and this run did its work and then asked to wait
    error_details: dict[str, Any] | None = None  # what a feature adds to the stored error of this run
    has_compensations: bool = False  # this run has reached a call of on_cancel()
    next_link: Any = field(
        default=None, repr=False
    )  # the `NewJob` that follows this job, in a chain or after restart()
    info: Any = field(default=None, repr=False)  # the `JobInfo`, once middleware or current_job() has needed it
    outlasts_grace: bool = (
        False  # the job is running, and a stopping process waits for it unless a grace period was given
    )
    release_seen_at: datetime | None = None  # tells a child of the process pool about its worker; see releases/known.py

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle the fields by position, which is faster. The process pool sends every job to a child."""
        return Delivery, _fields_of_delivery(self)

    @property
    def queue(self) -> str:
        """Return the name of the job's queue."""
        return self.level.queue

    @property
    def priority(self) -> int:
        """Return the job's priority."""
        return self.level.priority

    @property
    def token(self) -> Token:
        """Return the values that the job's row must still have for this worker to renew the lease or store an outcome."""
        return self.id, self.delivery, self.claimed_at

    @property
    def stop(self) -> Stop | None:
        """
        Return the strongest reason to stop this run, or None.

        A run without a lease can store nothing, not even a cancellation, and a cancelled job must not be requeued. The
        reasons are separate flags because threads set them without a lock.
        """
        if self.superseded:
            return Stop.LEASE_LOST
        if self.discard:
            return Stop.CANCELLED
        return Stop.SHUTDOWN if self.hand_back else None

    def may_be_taken_over(self, now: float) -> bool:
        """Return True if the lease is lost or may have expired. The job must not be started in that case."""
        return self.superseded or now - self.confirmed_at > self.lease


_fields_of_delivery: Final = attrgetter(*(one.name for one in fields(Delivery)))

# The job whose task is running in this context, or None.
current_job: Final[ContextVar[Delivery | None]] = ContextVar("pgbus_current_job", default=None)
# The same for a handler's job. It is separate, because handlers cannot use workflows, progress or is_cancelled().
handler_job: Final[ContextVar[Delivery | None]] = ContextVar("pgbus_handler_job", default=None)


def token_arrays(deliveries: Sequence[Delivery]) -> dict[str, str]:
    """Return the ids, delivery numbers and claim times of these claimed jobs, as three array parameters for a statement."""
    return {
        "ids": numbers([d.id for d in deliveries]),
        "deliveries": numbers([d.delivery for d in deliveries]),
        "claimed_at": numbers([d.claimed_at for d in deliveries]),
    }
