"""Read-only status of the worker processes: their health and the queues that they serve."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from enum import StrEnum
from functools import lru_cache
from typing import Final
from uuid import UUID

from django_pgbus.execution.shortages import Shortage
from django_pgbus.worker import sql
from django_pgbus.worker.config import QueueGroupSpec, parse_queues

MAX_WORKERS: Final = 1_000


class Health(StrEnum):
    """The health of a worker process. If several values apply, the first one listed is used."""

    SILENT = "silent"  # no heartbeat for the duration of a lease: dead, hung or cut off from the database
    DRAINING = "draining"  # asked to stop, and finishing its running jobs
    DEAF = "deaf"  # receives no notifications, so it finds new jobs only by polling
    BEATING = "beating"


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkerStats:
    """The current status of a worker process. `lease` and `silent_for` (time since its last heartbeat) are in seconds."""

    id: UUID
    supervisor: UUID | None
    name: str
    host: str
    pid: int
    version: str
    queues: str
    streams: str
    capacity: int
    running: int
    superseded: int
    state: str
    listening: bool | None
    lease: float
    started_at: datetime
    beat_at: datetime
    silent_for: float
    dispatcher: bool
    vacant_for: float | None = None  # the seconds since the last dispatcher's term ended; negative until then
    features: Sequence[str] = ()
    suffix: str = ""
    shortage: Shortage | None = None  # why a running worker claims fewer jobs, or delays some

    @property
    def label(self) -> str:
        """Return the name to show. If workers share a name, it ends in the process id, or else in the start of `id`."""
        return self.name + self.suffix

    @property
    def health(self) -> Health:
        """Return the most serious `Health` value that applies to the worker."""
        if self.silent_for > self.lease:
            return Health.SILENT
        if self.state in {"draining", "stopping"}:
            return Health.DRAINING
        return Health.DEAF if self.listening is False else Health.BEATING

    @property
    def takes_jobs(self) -> bool:
        """Return whether the worker is claiming new jobs."""
        return self.health in {Health.BEATING, Health.DEAF}

    def serves(self, queue: str) -> bool:
        """Return whether the worker is configured to serve `queue`."""
        groups = _parse_groups(self.queues)
        return groups is None or any(group.serves(queue) for group in groups)

    def runs(self, group: str) -> bool:
        """Return whether the worker is responsive and runs the consumer group STREAM/GROUP, even if it is draining."""
        # A name may contain a comma, so the list cannot be split.
        return self.health is not Health.SILENT and f", {group}, " in f", {self.streams}, "


def workers() -> list[WorkerStats]:
    """Return the worker processes, sorted by name. Unresponsive workers stay listed for an hour."""
    found = [WorkerStats(**row._asdict()) for row in sql.WORKERS.rows(most=MAX_WORKERS)]
    # A running worker that has a shortage stores that shortage in the `state` column.
    found = [
        replace(one, state="running", shortage=Shortage(one.state)) if one.state in set(Shortage) else one
        for one in found
    ]
    return _with_unique_labels(found)


def _with_unique_labels(found: list[WorkerStats]) -> list[WorkerStats]:
    """Give the workers that share a name a suffix: the process id or, if they share that too, the start of `id`."""
    by_name = Counter(one.name for one in found)
    by_name_and_pid = Counter((one.name, one.pid) for one in found)
    labelled = []
    for worker in found:
        if by_name[worker.name] == 1:
            labelled.append(worker)
        elif by_name_and_pid[worker.name, worker.pid] == 1:
            labelled.append(replace(worker, suffix=f":{worker.pid}"))
        else:
            labelled.append(replace(worker, suffix=f":{worker.id.hex[:8]}"))
    return labelled


def serving(queue: str, among: Iterable[WorkerStats]) -> list[WorkerStats]:
    """Return those of the given workers that are currently claiming jobs from `queue`."""
    return [worker for worker in among if worker.takes_jobs and worker.serves(queue)]


def is_consumed(group: str, among: Iterable[WorkerStats]) -> bool:
    """Return whether one of the given workers is claiming entries for a consumer group, given as STREAM/GROUP."""
    return any(worker.takes_jobs and worker.runs(group) for worker in among)


@lru_cache(maxsize=256)
def _parse_groups(queues: str) -> tuple[QueueGroupSpec, ...] | None:
    if not queues:  # The worker only consumes streams.
        return ()
    try:
        return parse_queues(queues, threads=1)
    # The worker's queue list cannot be parsed, because another pgbus release wrote it. Assume that the worker serves
    # every queue, to avoid false warnings.
    except ValueError:
        return None
