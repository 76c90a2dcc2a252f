"""
The values that the functions of `storage/jobs/` take and return.

- To enqueue, the caller passes a `NewJob`, and gets `Enqueued` or a `Refusal`.
- A run ends in an outcome, which the worker stores: `Success`, `Rescheduled`, `DeadLettered` or `Cancelled`. In these,
  `delivery` is the claimed job, `ran_for` is in seconds, `ended` is a monotonic time, and `error` is the JSON of the entry
  for the job's error history.
- The features then get an `EndedJob`, so that they can release what the job has held.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Final, Literal, Protocol
from uuid import UUID

from django_pgbus import signals
from django_pgbus.compat import AnyTask, AnyTaskResult, BaseTaskBackend
from django_pgbus.exceptions import ConcurrencyLimitExceeded, JobNotUnique
from django_pgbus.storage.formats.payload import Payload
from django_pgbus.storage.jobs.constraints import NO_CONSTRAINTS, Constraints, parse_or_empty
from django_pgbus.storage.queues import wake
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.storage.queues.run_state import FLAG_TO_WORKER, RunState

if TYPE_CHECKING:
    from django_pgbus.storage.releases.needs import Need

# The `reason` of a `DeadLettered` outcome whose job expired before it could start. It is also stored in the `note`
# column of the job's archive row.
EXPIRED: Final = "expired"
# The `reason` and `note` of a job that has raised an exception that its task expects.
EXPECTED: Final = "expected failure"


# Not frozen, for speed: one instance is created per job.
@dataclass(slots=True, repr=False)
class TaskCall:
    """A validated call of a task, and the backend that enqueues it."""

    backend: BaseTaskBackend
    task: AnyTask
    arguments: Payload


# Not frozen, for speed: one instance is created per job.
@dataclass(slots=True, kw_only=True)
class NewJob:
    """A job to enqueue. `payload` holds the encoded arguments, and `due` is either a timestamp or a delay from now."""

    task: str
    payload: str = field(repr=False)
    queue: str
    priority: int = 0
    backend: str = "default"
    due: datetime | timedelta | None = None
    constraints: Constraints = NO_CONSTRAINTS
    batch: int | None = None  # id of the batch that the job is a member of
    id: int | None = None  # set if the job's id was allocated in advance
    call: TaskCall | None = field(default=None, repr=False)  # None if built from stored data or a foreign message
    result: AnyTaskResult | None = field(default=None, repr=False)  # the job's `TaskResult`, once one has been built
    # A retried dead letter keeps its delivery number, errors and enqueue time. Only the `admit` hook stores these.
    delivery: int = 0
    errors: str | None = field(default=None, repr=False)
    enqueued_at: datetime | None = None


# Not frozen, for speed: one instance is created per job.
@dataclass(slots=True)
class Enqueued:
    """The permanent id of an enqueued job, and its enqueue time by the database's clock."""

    id: int
    enqueued_at: datetime
    # False if a debounced call will be merged with an earlier one, or if a batch inserts the job later.
    is_new: bool = True


# Not frozen, for speed: one instance is created per job, and a frozen dataclass takes over twice as long to create.
@dataclass(slots=True)
class Success:
    """A successful run. `result` is the encoded return value."""

    delivery: Delivery
    result: str = field(repr=False)
    ran_for: float
    ended: float


@dataclass(frozen=True, slots=True, kw_only=True)
class AwaitedStep:
    """
    What a suspended job waits for.

    step: the name of the step at which it is suspended.
    key: the key of the messages that wake it, if any.
    also: further (step, key) pairs, if it waits at several steps at once.
    """

    step: str
    key: str | None = field(default=None, repr=False)
    also: tuple[tuple[str, str | None], ...] = field(default=(), repr=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class Rescheduled:
    """A run whose job runs again after `delay` seconds."""

    delivery: Delivery
    delay: float
    # A shortage is trouble of the worker or the database. A failure is excused if a feature grants an uncounted retry.
    cause: Literal["failure", "excused_failure", "shortage", "snooze"]
    error: str | None  # None if the run has not failed
    ran_for: float
    ended: float
    wait: AwaitedStep | None = None  # set if the job is suspended
    # If the job has asked for a retry with another payload, queue or priority, this has them.
    replacement: NewJob | None = None
    # What the database ran out of, if that caused the failure. It is not the job's fault, so it uses no attempt.
    shortage: str = ""
    need: Need | None = None  # the code that this worker lacks; the job is then parked for `delay` seconds at most

    @property
    def uses_attempt(self) -> bool:
        """Return whether the run counts towards `max_attempts`."""
        return self.cause == "failure"

    @property
    def reason(self) -> str:
        """Return the reason that is stored with the job."""
        return "retry" if self.uses_attempt else "snoozed"

    @property
    def counts_as_snooze(self) -> bool:
        """Return whether statistics and traces count the run as snoozed, and not as failed."""
        return self.cause in {"snooze", "shortage"}


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadLettered:
    """
    A job to dead-letter. `not_run` is True if this attempt never started, so that it must not be counted.

    The job is archived as discarded instead if it has `EXPIRED`, or if its task lists the exception as `EXPECTED`.
    """

    delivery: Delivery
    reason: str  # such as "exhausted", "gave_up", `EXPIRED` or `EXPECTED`
    error: str | None
    ran_for: float
    ended: float
    not_run: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class BareOutcome:
    """The base of the outcomes that have no result and no error to store."""

    delivery: Delivery
    ran_for: float


class Cancelled(BareOutcome):
    """A run that stopped, or never started, because its job was cancelled."""


StoredOutcome = Success | Rescheduled | DeadLettered | Cancelled
# A job that is "waiting" will run again: only its run has ended.
EndState = Literal["succeeded", "dead", "discarded", "skipped", "waiting"]


def is_limited_event(delivery: Delivery) -> bool:
    """Return whether the job runs an event handler under a concurrency limit."""
    return delivery.event is not None and bool(parse_or_empty(delivery.constraints).rules)


@dataclass(slots=True)
class EndedJob:
    """What the features learn about a job that has ended, or whose run has ended. See `end.end`."""

    id: int
    state: EndState
    batch: int | None = None  # the batch that has yet to count this job
    constrained: bool = False  # whether the job may hold something to release, such as a slot or the claim on its event
    rules: str | None = None  # the stored constraints of a job that has ended outside a run, if they were read
    event: UUID | None = None  # the id of the event, if the job runs an event handler
    is_limited_event: bool = False  # whether the job runs a handler with a concurrency limit, and so may hold a slot
    delivery: int = 0  # the job's last delivery number, which is needed to release its claim on `event`
    is_parent: bool = False  # whether the job may have child jobs that `end()` must cancel
    has_compensations: bool = False  # whether the job may have registered jobs with on_cancel()
    force: bool = False  # whether the job was cancelled with `force=True`
    # The `waits_for` value of a parked job, or "" if it is unknown or the job was not parked. A job that was still waiting
    # for its slot or its uniqueness key has no slot to free, which saves a statement.
    parked_for: str = ""
    outcome: StoredOutcome | None = None  # set if a worker is storing the outcome of a run
    # True if the job was requeued before it ran, although its claim has recorded its start.
    undo_start_mark: bool = False
    has_failure_task: bool = False  # whether the job was stored with an `on_failure` task

    @property
    def will_run_again(self) -> bool:
        """Return whether only a run has ended, and not the job."""
        return self.state == "waiting"

    @classmethod
    def from_row(cls, row: DiscardedRow) -> EndedJob:
        """Return the job that a statement has archived as discarded."""
        return cls(
            row.id,
            "discarded",
            batch=row.batch_id,
            constrained=row.constrained,
            rules=getattr(row, "rules", None),
            event=row.event_id,
            is_limited_event=row.is_limited_event,
            delivery=row.delivery,
            # DISCARD_CLAIMED lacks this column. A running job's children were cancelled with its cancel request.
            is_parent=getattr(row, "is_parent", False),
            has_compensations=row.has_compensations,
            has_failure_task=row.has_failure_task,
        )

    @classmethod
    def from_outcome(cls, outcome: StoredOutcome, state: EndState) -> EndedJob:
        """Return the job whose outcome has been stored."""
        delivery = outcome.delivery
        # A job that expires is treated as cancelled, because an earlier run may have left children and compensations.
        # The children of a running job that was really cancelled were cancelled with its cancel request.
        expired_parent = is_expired_parent(outcome)
        return cls(
            delivery.id,
            state,
            batch=delivery.batch,
            constrained=delivery.constraints is not None,
            event=delivery.event,
            is_limited_event=is_limited_event(delivery),
            delivery=delivery.delivery,
            is_parent=expired_parent,
            has_compensations=expired_parent or delivery.has_compensations,
            outcome=outcome,
            has_failure_task=parse_or_empty(delivery.constraints).on_failure is not None,
        )


class ChildJobs(RunState):
    """Whether a run may have enqueued child jobs."""

    may_exist: bool = field(default=False, metadata=FLAG_TO_WORKER)


def is_expired_parent(outcome: StoredOutcome) -> bool:
    """Return whether the job has expired and may have children. It can have them only if it has run."""
    delivery = outcome.delivery
    has_expired = type(outcome) is DeadLettered and outcome.reason == EXPIRED

    # An earlier run may have enqueued children. If this is the first run, `ChildJobs` knows whether it may have.
    was_claimed_before = delivery.delivery > 1
    return has_expired and (was_claimed_before or ChildJobs.of(delivery).may_exist)


@dataclass(slots=True, kw_only=True)
class HeldMessage:
    """The supervisor's record of a job that one of its worker processes has claimed."""

    id: int
    delivery: int  # the delivery number
    # When the worker claimed the job, if known. It tells claims apart if a failover has reused a delivery number.
    claimed_at: int | None = None
    started: bool = False  # whether the supervisor has learned that the run began
    suspect: bool = False  # whether the job was claimed as a suspect of an earlier crash
    running: bool | None = None  # whether the job was running when the process exited; None if unknown
    started_at: float = 0.0
    # True if the run certainly never began. `started=False` is weaker: the run may have begun without the supervisor
    # learning of it.
    never_ran: bool = False

    @property
    def may_have_been_running(self) -> bool:
        """Return True unless the job is known to have been waiting or finished when the process exited."""
        return self.running is None or self.running


@dataclass(frozen=True, slots=True, kw_only=True)
class Refusal:
    """
    The result of enqueuing a job that its uniqueness key or concurrency limit has rejected.

    key: the key as it may be shown, with any secret masked.
    secret_key: the unmasked key, for the exception's `key` attribute. If it is empty, `key` is used.
    on_conflict: the task's option that chooses between raising an error and dropping the job.
    """

    key: str
    secret_key: str = field(default="", repr=False, compare=False)
    on_conflict: str = field(default="reject", compare=False)

    @property
    def raises(self) -> bool:
        """Return whether the caller must raise `error()`. Otherwise it drops the job, and `report()` sends a signal."""
        # The option's value for raising is "reject" for a uniqueness key, and "raise" for a concurrency limit.
        return self.on_conflict in {"reject", "raise"}

    def error(self, what: str) -> JobNotUnique | ConcurrencyLimitExceeded:
        """Return the error for the caller. `what` is the task's path, or other words for what was rejected."""
        raise NotImplementedError

    def report(self, task: str) -> None:
        """Send the signal for a job that was dropped."""
        raise NotImplementedError


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyConflict(Refusal):
    """
    A job was rejected because its uniqueness key is held.

    `holder` is the id of the job or batch that holds the key, or None if the holder finished before it could be read.
    """

    holder: int | None

    def error(self, what: str, verb: str = "enqueued") -> JobNotUnique:
        """Return the error, whose message begins "`what` was not `verb`" and names the holder of the key."""
        if self.holder is None:
            holder = ""
            who_holds = "a series of short-lived jobs held"
        else:
            holder = str(self.holder)
            who_holds = f"job or batch {holder} holds"

        message = f"{what} was not {verb}: {who_holds} the key {self.key[:200]!r}."
        return JobNotUnique(message, key=self.secret_key or self.key, holder=holder)

    def report(self, task: str) -> None:
        """Send `job_not_unique`."""
        signals.job_not_unique.send_robust(
            sender=None, task=task, key=self.key, holder=self.holder, policy=self.on_conflict
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class LimitReached(Refusal):
    """A job was rejected because `to` jobs, the limit, already hold or wait for a slot of its concurrency key."""

    to: int

    def error(self, what: str) -> ConcurrencyLimitExceeded:
        """Return the error, which names the limit."""
        return ConcurrencyLimitExceeded(
            f"{what} was not enqueued: the key {self.key[:200]!r} is at its limit of {self.to} running or waiting jobs.",
            key=self.secret_key or self.key,
            limit=self.to,
        )

    def report(self, task: str) -> None:
        """Send `limit_reached`."""
        signals.limit_reached.send_robust(sender=None, task=task, key=self.key, limit=self.to)


AdmissionResult = Enqueued | Refusal


@dataclass(slots=True, kw_only=True)
class PickedUp:
    """
    The result of acquiring the locks that claimed jobs need before they run. Only the jobs in `taken` may run.

    The locks are concurrency slots, uniqueness keys, and the claims that let an idempotent handler process an event once.

    parked: moved to the parked jobs, to wait for a slot or key.
    dropped: discarded because another job holds the uniqueness key.
    lost: no longer leased to this process.
    contested: blocked for now, usually by another transaction's lock. The worker tries again later.
    skipped: archived because another job has handled the same event or is handling it.
    waiting: rescheduled because an earlier delivery of the same event may still be running.
    replaced: archived in favour of a newer job, or leased again as one of `successors`.
    successors: newer jobs that have taken over claims. The caller must treat them as newly claimed. Each is also in one of
        the other lists.
    """

    taken: list[Delivery] = field(default_factory=list)
    parked: list[Delivery] = field(default_factory=list)
    dropped: list[Delivery] = field(default_factory=list)
    lost: list[Delivery] = field(default_factory=list)
    contested: list[Delivery] = field(default_factory=list)
    skipped: list[Delivery] = field(default_factory=list)
    waiting: list[Delivery] = field(default_factory=list)
    replaced: list[Delivery] = field(default_factory=list)
    successors: list[Delivery] = field(default_factory=list)

    @property
    def gone(self) -> list[Delivery]:
        """Return the jobs that this process no longer has leased. It still has those in `taken` and `contested`."""
        return [*self.parked, *self.dropped, *self.lost, *self.skipped, *self.waiting, *self.replaced]

    def remaining(self, deliveries: Iterable[Delivery]) -> list[Delivery]:
        """Return those of the jobs that are neither gone nor contested."""
        held_back = {*self.gone, *self.contested}
        return [delivery for delivery in deliveries if delivery not in held_back]

    def add(self, other: PickedUp) -> None:
        """Append the jobs of another `PickedUp` to the lists of this one."""
        for field_name in self.__slots__:  # Every field is a list of jobs.
            getattr(self, field_name).extend(getattr(other, field_name))


@dataclass(frozen=True, slots=True, kw_only=True)
class Redriven:
    """
    The result of retrying dead letters.

    ids: the jobs that were enqueued again.
    refused: for each job that remains a dead letter, the uniqueness key or limit that rejected it.
    members: {job id: batch id} for retried jobs that were in a batch. The batch still counts them as failed.
    skipped: {job id: workflow's id} for children that remain dead letters because that workflow has ended or moved on.
    """

    ids: list[int]
    refused: dict[int, Refusal]
    members: dict[int, int] = field(default_factory=dict)
    skipped: dict[int, int] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class Discarded:
    """
    The result of cancelling jobs.

    settled: jobs that were archived as discarded.
    marked: running jobs, which only got a cancel request.
    gone: jobs that had already finished or do not exist.
    """

    settled: frozenset[int]
    marked: frozenset[int]
    gone: frozenset[int]


@dataclass(frozen=True, slots=True, kw_only=True)
class RunNow:
    """
    The result of running jobs ahead of their due time.

    in_line: jobs that are now ready.
    parked: jobs that are now due, but need a slot or a uniqueness key first.
    left: jobs that were not waiting for a due time, and are unchanged.
    """

    in_line: frozenset[int]
    parked: frozenset[int]
    left: frozenset[int]


# --- Types for the rows that the transitions' statements return ---------------------------------------------
# `Statement.rows()` returns named tuples. These protocols declare their columns for the type checker and cost nothing at
# run time. Keep them in step with the statements that their docstrings name.


class ReadyRow(Protocol):
    """A job that has just become ready, as returned by RUN_NOW, REDRIVE, REQUEUE_EXPIRED and PROMOTE."""

    id: int
    queue: str
    priority: int
    suspect: bool
    position: int


class RequeuedRow(ReadyRow, Protocol):
    """A claimed job that was put back in its queue, as returned by REQUEUE."""

    constrained: bool  # whether the job has constraints, and so may hold a slot or a key
    event_id: UUID | None
    is_limited_event: bool


class DiscardedRow(Protocol):
    """A job that was archived as discarded, as returned by DISCARD_READY, DISCARD_DELAYED and DISCARD_CLAIMED."""

    id: int
    delivery: int
    constrained: bool  # whether the job has constraints, and so may hold a slot or a key
    batch_id: int | None
    event_id: UUID | None
    is_limited_event: bool
    is_parent: bool  # whether the job has child jobs; not returned by DISCARD_CLAIMED
    has_compensations: bool  # whether the job may have registered jobs with on_cancel()
    has_failure_task: bool  # whether the job was stored with an `on_failure` task


class LeaseStateRow(Protocol):
    """The state of a job's lease, as returned by LEASE_STATES."""

    id: int
    delivery: int
    started: bool  # whether the current run counts as started, and so uses an attempt if the job is requeued
    leased: bool  # False if the job is ready
    lease_expired: bool | None  # whether the lease has expired; may be None if there is no lease
    attempts: int  # including the current run, and only since the job's last finished step


class StoredJobRow(Protocol):
    """The columns that all job tables share, as returned by LOCK_DEAD. JSON columns are not decoded."""

    id: int
    queue: str
    priority: int
    task: str
    backend: str
    payload: str
    delivery: int
    errors: str | None
    constraints: str | None
    enqueued_at: datetime
    batch_id: int | None
    event_id: UUID | None
    topic: str | None


class FoundJobRow(StoredJobRow, Protocol):
    """A job and its state, from whichever table holds it, as returned by FIND."""

    state: str  # ready, running, delayed, parked, succeeded, discarded, skipped or dead
    attempts: int
    started_at: datetime | None
    finished_at: datetime | None
    result: str | None
    worker: UUID | None
    discard_requested: bool  # whether the job is running and has a cancel request
    note: str  # depends on `state`: why the job is delayed or dead, what it waits for, or the note archived with it


def notify_ready(rows: Iterable[ReadyRow]) -> None:
    """Notify workers of these jobs after the caller's transaction commits."""
    wake.wake_after_commit((row.queue, row.priority, row.suspect, row.position) for row in rows)


@dataclass(frozen=True, slots=True)
class UncountedRetry:
    """A feature's decision that a failure uses no attempt. The job is due again after `delay` seconds."""

    delay: float = 0.0
