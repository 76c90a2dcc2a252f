"""
Stopped keys: keys whose jobs do not start, however many slots or tokens are free.

A feature reports its own by defining `stopped_keys()` in its `stats` module, with the signature of the function here. The
Locks page, the status of a job, the command line and the MCP tools show them all alike.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from django_pgbus.limits.secret_keys import ListedKey


@dataclass(frozen=True, slots=True, kw_only=True)
class StoppedKey(ListedKey):
    """
    A key that is halted, paused or otherwise stopped.

    waits_for: the `waits_for` value of the jobs that are parked for the key.
    cause: an identifier for scripts, such as "halted".
    state: the translated status of those jobs, in a few words.
    reason: translated sentences that fit both the key and one of its jobs. `%(job)s` and `%(time)s` are filled in.
    job: the job that stops the key, if any.
    until: when the key will next let a job start by itself, if ever.
    resume: ends the stop in the caller's transaction, and returns whether it did. None if an operator cannot do that.
    """

    waits_for: str
    cause: str
    state: Any
    reason: Any
    job: int | None = None
    until: datetime | None = None
    resume: Callable[[], bool] | None = None


def stopped_keys(keys: Sequence[str] | None, limit: int) -> list[StoppedKey]:
    """Return up to `limit` halted and paused keys. `keys` restricts them to these stored keys."""
    return []
