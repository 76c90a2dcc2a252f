"""
Jobs that another library has sent, and knows by its own id.

A feature for such a library defines `describe(payload)` and `find_jobs(id, limit)` in its `display` module.
"""

from __future__ import annotations

from typing import Any, Final, NamedTuple

from django_pgbus import features
from django_pgbus.postgres.keys import key_problem
from django_pgbus.postgres.values import first_missing
from django_pgbus.tasks.results import parsed_id

MAX_JOBS: Final = 100  # the most jobs that one external id finds


class External(NamedTuple):
    """A job's id in the other library, and the named values to show in place of its arguments, if any."""

    id: str
    shown: dict[str, Any] | None


def describe(payload: str) -> External | None:
    """Return what another library has stored in a payload, or None for a job of pgbus's own."""
    return next(filter(None, (read(payload) for read in features.attributes("display", "describe"))), None)


def find_jobs(id: object) -> list[int]:
    """Return the ids of the jobs with this external id, newest first, using an index. A number is always a job id."""
    if not isinstance(id, str) or parsed_id(id.removeprefix("#")) or key_problem(id) or first_missing(id):
        return []
    return [job for find in features.attributes("display", "find_jobs") for job in find(id, MAX_JOBS)]
