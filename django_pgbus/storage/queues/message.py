"""
The values that describe a claimed job: the claim (`Delivery`), its identity (`DeliveryIdentity`) and its source (`Level`).

The consumer makes one `Delivery` for each job that it claims. The worker's threads share that object until the job's
outcome is stored, and tell each other about the run through its fields.

A job in the process pool runs in a child, which has a copy of the `Delivery`. Each field's `metadata` says when its value
is sent between the two processes (see `run_state.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field, fields
from datetime import datetime
from enum import Enum, auto
from operator import attrgetter
from typing import Any, Final, NamedTuple, Protocol
from uuid import UUID

from django_pgbus.storage.postgres.values import numbers
from django_pgbus.storage.queues.run_state import (
    FLAG_TO_CHILD,
    FLAG_TO_WORKER,
    LOCAL,
    OWN_MESSAGE,
    TO_CHILD,
    TO_WORKER,
    WITH_JOB,
    WITH_OUTCOME,
    WITH_OUTCOME_IF_REPLACED,
    register_directions,
)

# Identifies one claim of a job: the job's id, its delivery number (which rises with each claim), and the time of the
# claim in microseconds since 1970. The id and the delivery number alone are not enough: after a failover to a standby
# that lagged behind, the same pair can be issued again. The identity serves as a fencing token.
DeliveryIdentity = tuple[int, int, int]


class Level(NamedTuple):
    """
    The ready jobs that share a queue, a priority and the suspect flag. Workers claim from their levels in order.

    A suspect is a job whose worker process crashed or stopped responding. It is rerun in isolation.
    """

    queue: str
    priority: int
    suspect: bool = False


class Stop(Enum):
    """A reason to stop a run. If several apply, `Delivery.stop` returns the one that is listed first."""

    LEASE_LOST = auto()  # Another worker may have the job.
    CANCELLED = auto()  # The job has a cancel request.
    SHUTDOWN = auto()  # The process is stopping and its grace period is over, so the job is to be requeued.


class StartGate(Protocol):
    """
    Decides when a claimed, rate-limited job may start. `limits/rate/starts.py` implements it.

    A token is a rate limit's permission for one start, which is valid for a short window of time.
    """

    def reserve(self) -> bool:
        """Set a token aside for the job, which may query the database. Return False if none is due soon."""

    def spend(self) -> float | None:
        """
        Try to spend the reserved token, and return what the caller must do.

        - 0: start the job, since the token is spent.
        - A positive number: wait this many seconds until the token is due, and call again.
        - None: do not start the job, since it has no token or the token has expired.
        """

    def refuse(self) -> None:
        """Have the job parked again, because `reserve()` has found no token for it."""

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
    # Whether the report is in the database. In a child of the process pool, whether it was sent to the worker process.
    stored: bool = False


@dataclass(slots=True, eq=False)
class Delivery:
    """One claim of a job by a worker, which signals pass as `delivery`. Their reference lists the fields to read."""

    # `runtime/execution/job_run.py` explains how this object relates to `Invocation`, `JobRun` and `Scope`.
    # Add no field here. `run_state.py` says where new state goes, and explains the directions in `metadata`.
    # The fields keep their names and their order. Any thread of the worker may set `started` and the flags after it.
    # The repr omits the job's arguments and errors, because error trackers send the repr of local variables.

    # The job's queue position, which gives the claim order within its level.
    position: int = field(metadata=WITH_JOB)
    id: int = field(metadata=WITH_JOB)
    level: Level = field(metadata=WITH_JOB)
    # The number of this claim of the job. Only the newest claim can store an outcome.
    delivery: int = field(metadata=WITH_JOB)
    # How many attempts the job has used, including the one that this claim starts.
    attempts: int = field(metadata=TO_WORKER)
    # The dotted path of the task or handler.
    task: str = field(metadata=WITH_JOB)
    # The alias of the job's backend in the TASKS setting.
    backend: str = field(metadata=WITH_JOB)
    # JSON with the job's arguments and options.
    payload: str = field(repr=False, metadata=WITH_OUTCOME_IF_REPLACED)
    # JSON with the errors of the job's earlier runs, if any.
    errors: str | None = field(repr=False, metadata=WITH_JOB)
    enqueued_at: datetime = field(metadata=WITH_JOB)
    # Monotonic time just before the last successful claim or lease renewal was sent. The database has started the lease
    # later than that, so the lease cannot expire before `confirmed_at + lease`.
    confirmed_at: float = field(metadata=TO_CHILD)
    # The time of the claim by the database's clock, in microseconds since 1970.
    claimed_at: int = field(default=0, metadata=WITH_JOB)
    # The lease's length in seconds, counted from `confirmed_at`. With the default, it never expires.
    lease: float = field(default=float("inf"), metadata=WITH_JOB)
    # JSON with the job's uniqueness key and limit; see storage/jobs/constraints.py.
    constraints: str | None = field(default=None, metadata=TO_WORKER)
    # The id of the batch that the job belongs to, if any.
    batch: int | None = field(default=None, metadata=WITH_OUTCOME)
    # The event's id if this job runs an event handler; None for a task, as is `topic`.
    event: UUID | None = field(default=None, metadata=WITH_JOB)
    topic: str | None = field(default=None, metadata=WITH_JOB)
    # Identifies the database server that an event's job was claimed from; None for a task. A failover can lose the record
    # that an event was handled, so the process trusts its cache of handled events only for the same server.
    server: str | None = field(default=None, metadata=WITH_JOB)
    # Monotonic time at which the job became ready, if known.
    ready_at: float | None = field(default=None, metadata=WITH_JOB)
    # The run has started, so a crash counts as an attempt. A suspect counts as started from its claim.
    started: bool = field(default=False, metadata=WITH_OUTCOME)
    # The lease is lost, or was not renewed in time. This stays set after a late renewal, so ask
    # `runtime/execution/aborting.py` whether the run can still store an outcome.
    superseded: bool = field(default=False, metadata=FLAG_TO_CHILD)
    # The job was cancelled through cancel() or by an operator. Public names call a cancellation "discard".
    discard: bool = field(default=False, metadata=FLAG_TO_CHILD | FLAG_TO_WORKER)
    # The job was cancelled with `force=True`, so its sync function is to be interrupted. `discard` is set too.
    interrupt: bool = field(default=False, metadata=FLAG_TO_CHILD)
    # The job's code was told of the cancellation, so returning no longer counts as success.
    cancel_seen: bool = field(default=False, metadata=FLAG_TO_WORKER)
    # The id of the thread that is inside the job's sync function, or 0 while none is. A forced cancellation interrupts
    # that thread.
    thread: int = field(default=0, metadata=LOCAL)
    # The process is stopping and no longer waits for the job, which is to be requeued. The grace period is over, a second
    # signal has cut it short, or the job is stuck or depends on a dead thread.
    hand_back: bool = field(default=False, metadata=FLAG_TO_CHILD)
    # This delivery is over or is being settled, so the heartbeat must not report a lost lease if the job's row is gone.
    ended: bool = field(default=False, metadata=TO_WORKER)
    # The error raised while acquiring the job's concurrency slot or uniqueness key. The job then fails without running.
    not_picked_up: Exception | None = field(default=None, metadata=LOCAL)
    # Monotonic time at which the run started, or 0 until then.
    started_at: float = field(default=0.0, metadata=WITH_OUTCOME)
    # The rate limit token that was claimed together with the job. It is kept here until the `StartGate` below has it.
    rate_token: Any = field(default=None, metadata=LOCAL)
    # The rate limit's gate, which decides when the job may start. It is set when a worker is about to run a rate-limited
    # job, and is None for any other.
    start: StartGate | None = field(default=None, metadata=OWN_MESSAGE)
    # The job would expire before its limits let it start, so it must not run.
    too_late: bool = field(default=False, metadata=WITH_JOB)
    # Monotonic time at which the claim was sent. The first lease renewal copies it here before it overwrites
    # `confirmed_at`. Until then this is infinite, so read it through `held_since`.
    claim_sent_at: float = field(default=float("inf"), metadata=TO_CHILD)
    # What this run last passed to report_progress().
    progress: ProgressReport | None = field(default=None, metadata=OWN_MESSAGE)
    # The process has begun to stop. Running jobs may finish, but a job with steps is to be requeued before its next step.
    draining: bool = field(default=False, metadata=FLAG_TO_CHILD)
    # The job is running and must not run twice, so neither a shutdown nor a lost lease ends this run.
    at_most_once: bool = field(default=False, metadata=FLAG_TO_WORKER)
    # The run has reported its own end to another system, such as a result backend, so `on_end` hooks need not.
    reported: bool = field(default=False, metadata=TO_WORKER)
    # An `on_end` hook has to report this run's success to another system.
    reports_success: bool = field(default=False, metadata=TO_WORKER)
    # What this run knows of the job's steps. None until the job reaches its first step.
    step_state: Any = field(default=None, repr=False, metadata=LOCAL)
    # The exception with which a step, such as sleep(), has ended this run. The executor
    # takes the outcome from here, so it does not matter whether the job's code catches the exception.
    halt: BaseException | None = field(default=None, repr=False, metadata=LOCAL)
    # The job will run again later, but not because this run has failed. Either its function has raised Snooze, or it has
    # suspended after a run in which a step finished and none failed. Set only for jobs with constraints, whose rules
    # may count the run as a success.
    waits_after_work: bool = field(default=False, metadata=WITH_OUTCOME)
    # This run has reached a call of on_cancel(), so the job may have registered jobs that undo its work.
    has_compensations: bool = field(default=False, metadata=FLAG_TO_WORKER)
    # The `NewJob` that follows this job, in a chain or after restart().
    next_link: Any = field(default=None, repr=False, metadata=WITH_OUTCOME)
    # The `JobInfo`, once middleware or current_job() has needed it.
    info: Any = field(default=None, repr=False, metadata=LOCAL)
    # Further state that other modules keep about this run: at most one instance of each subclass of `RunState`.
    states: dict[type, Any] = field(default_factory=dict, repr=False, metadata=WITH_JOB)

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle the fields by position, which is faster than by name. The process pool sends every job to a child."""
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
    def held_since(self) -> float:
        """Return the monotonic time at which the job's claim was sent."""
        # Until the first heartbeat, `confirmed_at` is the time of the claim and `claim_sent_at` is infinite. That heartbeat,
        # in another thread, copies `confirmed_at` to `claim_sent_at` and then moves `confirmed_at` forward. Reading
        # `confirmed_at` first ensures that the lower of the two values is the time of the claim.
        return min(self.confirmed_at, self.claim_sent_at)

    @property
    def token(self) -> DeliveryIdentity:
        """
        Return this delivery's identity: the job's id, the delivery number and the claim time.

        The job's row must still have these values for this worker to renew the lease or store an outcome.
        """
        return identity_of(self)

    @property
    def stop(self) -> Stop | None:
        """
        Return the strongest reason to stop this run, or None.

        A lost lease comes first, because the run can then store nothing, not even a cancellation. A cancellation comes
        before a shutdown, which would requeue the job.

        The reasons are separate flags because threads set them without a lock.
        """
        if self.superseded:
            return Stop.LEASE_LOST
        return self.requested_stop

    @property
    def requested_stop(self) -> Stop | None:
        """Return the strongest reason to stop this run other than its lease, or None."""
        if self.discard:
            return Stop.CANCELLED
        if self.hand_back:
            return Stop.SHUTDOWN
        return None

    def may_be_taken_over(self, now: float) -> bool:
        """Return True if the lease is lost or may have expired by the monotonic time `now`. The job must not start then."""
        if self.superseded:
            return True
        seconds_since_renewal = now - self.confirmed_at
        return seconds_since_renewal > self.lease


register_directions(Delivery)

# Returns the values of a `Delivery` in the order of its constructor's arguments, for pickling.
_fields_of_delivery: Final = attrgetter(*(declared.name for declared in fields(Delivery)))

# The job whose task is running in this context, or None.
current_job: Final[ContextVar[Delivery | None]] = ContextVar("pgbus_current_job", default=None)
# The same for a handler's job. It is separate, because handlers cannot use steps, progress or is_cancelled().
handler_job: Final[ContextVar[Delivery | None]] = ContextVar("pgbus_handler_job", default=None)


def identity_of(delivery: Delivery) -> DeliveryIdentity:
    """Return the values that the job's row must still have for this worker to renew the lease or store an outcome."""
    return delivery.id, delivery.delivery, delivery.claimed_at


def identity_arrays(deliveries: Sequence[Delivery]) -> dict[str, str]:
    """Return the identities of these deliveries (job id, delivery number, claim time) as three SQL array parameters."""
    return {
        "ids": numbers([job.id for job in deliveries]),
        "deliveries": numbers([job.delivery for job in deliveries]),
        "claimed_at": numbers([job.claimed_at for job in deliveries]),
    }
