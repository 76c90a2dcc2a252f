"""Schedules in the chaos run. Those in code are in `scheduled/`; producers create and edit the others."""

from __future__ import annotations

import time
from collections.abc import Callable
from datetime import datetime
from typing import Any, Final

from django_pgbus import pause_schedule, schedule
from tests.processes.support.harness import execute
from tests.support import slots
from tools.chaos import tasks
from tools.chaos.recording import patiently

APP: Final = "tools.chaos.scheduled"
IN_CODE: Final = frozenset({"code-all", "code-latest", "code-cron", "code-old", "code-new"})
AT_RUN_TIME: Final[dict[str, dict[str, Any]]] = {
    "run-all": {"every": 1, "missed": "all", "max_missed": 1000},
    "run-all-3s": {"every": 3, "missed": "all", "max_missed": 1000},
    "run-bounded": {"every": 1, "missed": "all", "max_missed": 2},
    "run-latest": {"every": 1},
    "run-no-overlap": {"every": 1, "missed": "all", "overlap": "skip"},
}
# With this, the checks of all other jobs cover scheduled jobs too.
NOTE_AS_SENT: Final = "INSERT INTO chaos_sent (id, kind) SELECT id, 'scheduled' FROM slot_jobs"


def save(name: str, seconds: float) -> None:
    """Create a run-time schedule or change its arguments. Its timing stays, so it must keep every slot."""
    policies = AT_RUN_TIME[name]
    if policies.get("overlap") == "skip":
        seconds += 1.0  # Longer than the interval, so that slots overlap.
    schedule(name, tasks.scheduled, args=[name, seconds], **policies)


class Schedules:
    """The schedules of one run."""

    def __init__(self, *, enabled: bool) -> None:
        execute(slots.CREATE)
        self._expected = IN_CODE if enabled else frozenset()
        self._ended_at: datetime | None = None
        self._histories: list[slots.History] = []

    def end(self, patience: float, revive: Callable[[], object]) -> None:
        """Wait until each schedule has caught up with this moment, then pause it so that the queues can drain."""
        ((self._ended_at,),) = patiently("SELECT clock_timestamp()")
        deadline = time.monotonic() + patience
        while patiently(slots.BEHIND, self._ended_at) and time.monotonic() < deadline:
            revive()
            time.sleep(0.1)
        for (name,) in execute("SELECT name FROM pgbus_schedules"):
            pause_schedule(name)
        execute(NOTE_AS_SENT)

    def check(self) -> dict[str, list[str]]:
        """Return the violations by check."""
        assert self._ended_at is not None
        self._histories = slots.read(execute)
        wrong = slots.check(self._histories, self._ended_at)
        absent = self._expected - {history.name for history in self._histories}
        wrong["slots-missing"] += [f"{name}: declared in code, but not in the table" for name in sorted(absent)]
        return wrong

    def workload(self) -> dict[str, int]:
        """Return the numbers of schedules and slots."""
        histories = self._histories
        return {
            "in code": sum(history.name in IN_CODE for history in histories),
            "made at run time": sum(history.name in AT_RUN_TIME for history in histories),
            "enqueued": sum(len(history.jobs) for history in histories),
            "caught up": sum(job.at - job.slot > one.every for one in histories for job in one.jobs),
            "skipped": sum(history.is_skipped(slot) for history in histories for slot in history.slots()),
        }
