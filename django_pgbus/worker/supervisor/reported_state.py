"""
The supervisor's record of one worker process, built from the reports that the process sends.

It is updated for every job, so it stores plain tuples and ids. `HeldJob` objects are built only on request.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, NamedTuple

from django_pgbus.worker.reports import ClaimedJob, ClaimReport

STREAM_HANDLER_ID: Final = 0  # stands for a stream handler where a job id is expected; no job has the id 0


class HeldJob(NamedTuple):
    """A job that the worker process has claimed and not yet finished or requeued."""

    id: int
    delivery: int
    started: bool
    suspect: bool
    # Whether the scoreboard (memory shared with the process) lists the job as running. None if the scoreboard is not
    # reliable.
    running: bool | None = None
    claimed_at: int | None = None  # tells this claim from earlier claims of the same job; see `Token`
    # What may have to be renewed along with the job's lease: "slot" for a concurrency slot, or "event" for an
    # idempotent handler's claim on its event. It is "mark" if the claim has also recorded the job's start.
    constraint: str | None = None

    @property
    def unstarted(self) -> bool:
        """Return whether the job's claim has recorded a start that has not happened."""
        return self.constraint == "mark" and not self.started


class TimedOut(NamedTuple):
    """The job or stream handler that did not stop after its timeout, so that its worker process had to be ended."""

    id: int  # the job's id, or STREAM_HANDLER_ID
    max_attempts: int | None = None
    ran_for: float = 0.0
    claimed_at: int | None = None

    def is_of(self, held: HeldJob) -> bool:
        """Return whether it was this claim of the job (`held`) that timed out, and not an earlier claim of the same job."""
        return held.id == self.id and held.claimed_at == self.claimed_at


class ReportedState:
    """The jobs, stream leases and status that one worker process has reported."""

    def __init__(self) -> None:
        self.state: dict[str, Any] = {}
        self.states = 0
        self.done = 0
        self.last_claimed_at = 0  # the time of the latest claim that was reported
        self.timed_out: TimedOut | None = None
        self.leaving: int | None = None
        self.is_recycling = False  # the process only finishes its running jobs, and has asked to be replaced
        self.start_error: tuple[str, bool] | None = None  # the exception that ended the process; see exit_codes.py
        self.failure: str | None = None  # why the process cannot run jobs
        self.suspects: set[int] = set()  # the ids of the jobs that were running on an event loop when it died
        self.declared = False  # the process has written its event subscriptions
        self.process_tasks: set[str] = set()  # the tasks for which the process lacked a process pool
        self.ran: frozenset[int] | None = None  # the running job ids, as last read from shared memory
        # The leases on stream entries that the process last reported, by consumer group. Some may have ended since.
        self.ranges: dict[str, list[Any]] = {}
        self._claims: dict[int, tuple[int | None, ClaimedJob]] = {}  # job id: (claimed_at, job)
        self._started: set[int] = set()
        self._handlers: dict[str, Callable[[Any], None]] = {
            "claimed": self._on_claimed,
            "started": self._on_started,
            "ended": self._on_ended,
            "ranges": self.ranges.update,
            "timed_out": self._on_timed_out,
            "handler_timed_out": self._on_handler_timed_out,
            "state": self._on_state,
            "recycling": self._on_recycling,
            "failing": self._on_failing,
            "suspects": self.suspects.update,
            "leaving": self._on_leaving,
            "declared": self._on_declared,
            "process_task": self.process_tasks.add,
            "start_error": self._on_start_error,
        }

    def enter(self, message: tuple[Any, ...]) -> None:
        """Update this record with one report from the worker process. Unknown kinds of report are ignored."""
        kind, content = message
        if handler := self._handlers.get(kind):
            handler(content)

    @property
    def phase(self) -> str:
        """Return the phase that the process last reported: starting, running, draining or stopping."""
        phase = str(self.state.get("state", "running")) if self.states else "starting"
        return "draining" if (self.is_recycling or self.failure) and phase != "stopping" else phase

    @property
    def running(self) -> list[int]:
        """Return the ids of the jobs that have started, oldest claim first."""
        return [id for id in self._claims if id in self._started or id in (self.ran or ())]

    def __len__(self) -> int:
        return len(self._claims)

    def held(self) -> list[HeldJob]:
        """
        Return the jobs that the process has claimed and not yet finished or requeued.

        A job that shared memory lists as running counts as started, even if the process has not reported its start.
        """
        ran = self.ran
        return [
            HeldJob(
                id=id,
                delivery=delivery,
                started=id in self._started or (ran is not None and id in ran),
                suspect=suspect,
                running=None if ran is None else id in ran,
                claimed_at=claimed_at,
                constraint=constraint,
            )
            for claimed_at, (id, delivery, suspect, constraint) in self._claims.values()
        ]

    def _on_claimed(self, report: ClaimReport) -> None:
        for claimed_at, jobs in report.items():
            self.last_claimed_at = max(self.last_claimed_at, claimed_at or 0)
            for job in jobs:
                id = job[0]
                self._claims[id] = (claimed_at, job)
                self._started.discard(id)

    def _on_started(self, ids: list[int]) -> None:
        # Ignore jobs that have already ended. The process reports starts with a delay, so that report can arrive last.
        self._started.update(id for id in ids if id in self._claims)

    def _on_ended(self, ids: list[int]) -> None:
        self.done += len(ids)
        self._started.difference_update(ids)
        for id in ids:
            self._claims.pop(id, None)

    def _on_timed_out(self, fields: tuple[Any, ...]) -> None:
        self.timed_out = TimedOut(*fields)

    def _on_handler_timed_out(self, _: object) -> None:
        self.timed_out = TimedOut(STREAM_HANDLER_ID)

    def _on_state(self, state: dict[str, Any]) -> None:
        self.state = state
        self.states += 1

    def _on_start_error(self, error: tuple[str, bool]) -> None:
        self.start_error = error

    def _on_recycling(self, _: object) -> None:
        self.is_recycling = True

    def _on_failing(self, cause: str) -> None:
        self.failure = cause

    def _on_leaving(self, code: int) -> None:
        self.leaving = code

    def _on_declared(self, done: bool) -> None:  # noqa: FBT001
        self.declared = done
