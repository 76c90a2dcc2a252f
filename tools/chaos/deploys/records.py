"""What happened during a deploy. Times are seconds by the machine's clock, which PostgreSQL shares."""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from typing import NamedTuple


class Sent(NamedTuple):
    """A job, event or stream entry that a web process committed."""

    subject: str
    number: int
    topic: str | None
    release: str
    reference: str  # the job's id, the event's id or the entry's position
    began: float
    ended: float


class Run(NamedTuple):
    """A call of a task or handler. For a schedule, `number` is the slot."""

    subject: str
    number: int
    attempt: int
    release: str
    argument: str | None
    claimed: float
    began: float
    ended: float
    failed: bool
    share: int  # It matters only under a limit with shares.


class Step(NamedTuple):
    name: str
    began: float
    ended: float
    open_breakers: dict[str, float]  # when each was opened, by key, as of the end of the step


@dataclass
class Shift:
    """The life of one `runworker`. It is registered from `ready` to `stopping`, and may work from `began` to `ended`."""

    release: str
    serves_apart: bool
    began: float
    ready: float = math.inf
    stopping: float = math.inf
    ended: float = math.inf


@dataclass
class Records:
    steps: list[Step] = field(default_factory=list)
    shifts: list[Shift] = field(default_factory=list)
    sent: list[Sent] = field(default_factory=list)
    runs: list[Run] = field(default_factory=list)
    effects: dict[tuple[str, int], int] = field(default_factory=dict)  # committed writes, by subject and number
    dead: list[tuple[str, str]] = field(default_factory=list)  # the task and the job's or event's id
    cancelled: list[tuple[str, str]] = field(default_factory=list)  # those of `dead` that had halted a key
    left: list[str] = field(default_factory=list)  # the jobs that have not ended
    stored: set[tuple[object, ...]] = field(default_factory=set)  # the declarations in the database

    def step(self, name: str) -> Step:
        """Return the step with this name. One that has not happened lies in the infinite future."""
        return next((step for step in self.steps if step.name == name), Step(name, math.inf, math.inf, {}))
