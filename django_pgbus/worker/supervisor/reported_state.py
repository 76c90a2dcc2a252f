"""
The supervisor's record of one worker process, built from the reports that the process sends.

The record lets the supervisor renew the leases of a process that is too busy to do so, and requeue the jobs of one that has
crashed. `worker/reports.py` lists the reports.

Whether a job has started is known from two sources. The reports say so with a delay. The scoreboard in shared memory lists
the running jobs without delay, but forgets a job as soon as its run ends.

The record is updated for every job, so it stores plain tuples and ids. `HeldJob` objects are built only on request.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from django_pgbus.worker.reports import ClaimedJob, ClaimReport, ConstraintKind

if TYPE_CHECKING:
    from django_pgbus.streams.consuming.leases import LeaseId

STREAM_HANDLER_ID: Final = 0  # stands for a stream handler where a job id is expected; no job has the id 0


class HeldJob(NamedTuple):
    """A job that the worker process has claimed and not yet finished or requeued."""

    id: int
    delivery: int  # rises with each claim of the job
    started: bool  # the run has begun, and may have ended since
    suspect: bool
    running: bool | None = None  # from the scoreboard alone, and None if that is not reliable
    claimed_at: int | None = None  # tells this claim from earlier claims of the same job; see `DeliveryIdentity`
    constraint: ConstraintKind | None = None

    @property
    def is_marked_but_not_started(self) -> bool:
        """Return whether the claim has written a start mark for a run that never began. A requeue must undo the mark."""
        return self.constraint == "mark" and not self.started


class TimedOut(NamedTuple):
    """The job or stream handler that did not stop after its timeout, so that its worker process had to be ended."""

    id: int  # the job's id, or STREAM_HANDLER_ID
    max_attempts: int | None = None  # None if the task's own limit is not known
    ran_for: float = 0.0  # in seconds
    claimed_at: int | None = None  # tells this claim from earlier claims of the same job

    def is_of(self, held: HeldJob) -> bool:
        """Return whether it was this claim of the job that timed out, and not an earlier claim of the same job."""
        return held.id == self.id and held.claimed_at == self.claimed_at


class ReportedState:
    """The jobs, stream leases and status that one worker process has reported."""

    def __init__(self) -> None:
        # The process's status, which it sends once on starting and then with each heartbeat.
        self.state: dict[str, Any] = {}  # the latest "state" report; see `ProcessStatus.for_supervisor()`
        self.state_report_count = 0

        self._claims: dict[int, tuple[int | None, ClaimedJob]] = {}  # the held jobs, as id: (claimed_at, job)
        self._started_ids: set[int] = set()
        # The ids of the running jobs, as last read from the scoreboard. None if it is unread or not reliable.
        self.ids_on_scoreboard: frozenset[int] | None = None
        self.jobs_ended = 0  # settled or requeued
        self.last_claimed_at = 0  # A claim is reported before its jobs start, so the jobs of a later claim never ran.
        # The leases on stream entries that the process last reported, by consumer group. Some may have ended since.
        self.stream_leases: dict[str, list[LeaseId]] = {}

        # What decides how the supervisor handles the process's exit.
        self.is_recycling = False  # The supervisor then normally starts a replacement before the exit.
        self.announced_exit_code: int | None = None  # tells a deliberate exit from a crash
        self.timed_out: TimedOut | None = None  # `hard_timeouts.py` sets this too, for a process that it kills.
        self.start_error: tuple[str, bool] | None = None  # the exception that ended it; see `exit_codes.StartError`
        self.failure: str | None = None  # why the process cannot run jobs, such as a thread that has died
        # If an event loop has died, one of the async jobs on it may be the cause, so the repair makes them suspects.
        self.job_ids_on_dead_loop: set[int] = set()

        # What the supervisor passes on to later processes. They must not restore an event subscription that an operator
        # has removed since it was stored, and they start with a process pool if a task needs one.
        self.has_stored_subscriptions = False
        self.tasks_needing_pool: set[str] = set()

    def record(self, message: tuple[Any, ...]) -> None:
        """Update this record with one report from the worker process. Unknown kinds of report are ignored."""
        match message:
            case "claimed", report:
                self._on_claimed(report)
            case "started", ids:
                # Ignore jobs that have already ended. Starts are reported with a delay, so this report can arrive last.
                self._started_ids.update(id for id in ids if id in self._claims)
            case "ended", ids:
                self._on_ended(ids)
            case "ranges", leases_by_group:
                self.stream_leases.update(leases_by_group)
            case "timed_out", fields:
                self.timed_out = TimedOut(*fields)
            case "handler_timed_out", _:
                self.timed_out = TimedOut(STREAM_HANDLER_ID)
            case "state", state:
                self.state = state
                self.state_report_count += 1
            case "recycling", _:
                self.is_recycling = True
            case "failing", cause:
                self.failure = cause
            case "suspects", ids:
                self.job_ids_on_dead_loop.update(ids)
            case "leaving", exit_code:
                self.announced_exit_code = exit_code
            case "declared", has_stored:
                self.has_stored_subscriptions = has_stored
            case "process_task", path:
                self.tasks_needing_pool.add(path)
            case "start_error", error:
                self.start_error = error

    @property
    def phase(self) -> str:
        """Return the phase that the process last reported: starting, running, draining or stopping."""
        # A process that has not reported its state yet is still starting.
        phase = str(self.state.get("state", "running")) if self.state_report_count else "starting"

        # A process announces at once that it is recycling or has failed, but its phase arrives only with a heartbeat.
        if (self.is_recycling or self.failure) and phase != "stopping":
            return "draining"
        return phase

    @property
    def has_heartbeat_failed(self) -> bool:
        """Return whether the latest heartbeat did not reach the database. This is False before the first one."""
        return self.state.get("database") is False

    @property
    def running(self) -> list[int]:
        """Return the ids of the held jobs that have started, by either source, oldest claim first."""
        on_scoreboard = self.ids_on_scoreboard or ()
        return [id for id in self._claims if id in self._started_ids or id in on_scoreboard]

    def __len__(self) -> int:
        return len(self._claims)

    @property
    def holds_jobs(self) -> bool:
        """Return whether an exit would leave jobs to requeue. Unlike `held()`, this builds no objects."""
        return bool(self._claims)

    @property
    def has_had_work(self) -> bool:
        """Return whether the process has ever claimed a job or a range of a stream."""
        return bool(self.jobs_ended or self._claims or self.stream_leases)

    def held(self) -> list[HeldJob]:
        """
        Return the jobs that the process has claimed and not yet finished or requeued.

        A job that the scoreboard lists as running counts as started, even if the process has not reported its start.
        """
        on_scoreboard = self.ids_on_scoreboard
        jobs = []
        for claimed_at, (id, delivery, suspect, constraint) in self._claims.values():
            is_running = None if on_scoreboard is None else id in on_scoreboard
            jobs.append(
                HeldJob(
                    id=id,
                    delivery=delivery,
                    started=id in self._started_ids or bool(is_running),
                    suspect=suspect,
                    running=is_running,
                    claimed_at=claimed_at,
                    constraint=constraint,
                )
            )
        return jobs

    def _on_claimed(self, report: ClaimReport) -> None:
        for claimed_at, jobs in report.items():
            self.last_claimed_at = max(self.last_claimed_at, claimed_at or 0)
            for job in jobs:
                id = job[0]  # A `ClaimedJob` is (id, delivery, suspect, constraint).
                self._claims[id] = (claimed_at, job)
                # Say the process lost the lease of a running job, and has claimed the job again. The new claim
                # replaces the old one, and has not started.
                self._started_ids.discard(id)

    def _on_ended(self, ids: list[int]) -> None:
        self.jobs_ended += len(ids)
        self._started_ids.difference_update(ids)
        for id in ids:
            self._claims.pop(id, None)
