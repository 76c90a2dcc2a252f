"""The rate limit of one job: how it is stored among the job's constraints, and which limit applies to it now."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any

from django_pgbus.limits.rate.policy import Rate, validation_error
from django_pgbus.postgres.keys import key_problem
from django_pgbus.tasks.lookup import find_task


@dataclass(frozen=True, slots=True, kw_only=True)
class BoundRate:
    """The rate key of one job, with the limit that was declared at enqueue. `per` is in seconds."""

    key: str
    name: str
    to: int
    per: float
    burst: int

    @property
    def declared(self) -> Rate:
        """Return the limit as it was declared when the job was enqueued."""
        return Rate(to=self.to, per=self.per, burst=self.burst)


def parse(part: Any) -> BoundRate:
    """Parse the "rate" member of a job's stored constraints. Raise ValueError if it is invalid."""
    match part:
        case {"key": str(key), "name": str(name), "to": int(to), "per": int() | float() as per, "burst": int(burst)}:
            bound = BoundRate(key=key, name=name, to=to, per=per, burst=burst)
            if key_problem(key) is None and validation_error(bound.declared) is None:
                return bound
    raise ValueError("The job's stored rate limit has a missing or invalid field.")


def current(path: str, bound: BoundRate) -> Rate | None:
    """Return the limit that the task declares in this process, or the stored limit if the task cannot be imported."""
    try:
        task = find_task(path)
    except KeyboardInterrupt:
        raise
    except BaseException:  # Importing runs the project's code, which may even raise SystemExit.
        return bound.declared
    rate: Rate | None = getattr(task, "rate", None)
    return rate


def of_parked(path: str, constraints: str) -> tuple[str, Rate | None]:
    """Return the display name of the rate limit key that a job waits for, and the job's current rate limit."""
    try:
        bound = parse(json.loads(constraints)["rate"])
    except Exception:  # The column is invalid, for example after a manual edit. The job will fail without running.
        return "", None
    return bound.name, current(path, bound)
