"""
Jobs that another library has sent, and knows by its own id.

A feature for such a library defines `describe(payload)`, `find_jobs(id, limit)`, `canvas_jobs(ids, limit)`,
`result_of(job)` and `follow(given)` in its `display` module.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Any, Final, NamedTuple, Protocol

from django_pgbus import features
from django_pgbus.postgres.keys import key_problem
from django_pgbus.postgres.values import first_missing
from django_pgbus.tasks.results import parsed_id

MAX_JOBS: Final = 100  # the most jobs that one external id finds
MAX_CANVAS_JOBS: Final = 10_000  # the most jobs of a canvas that are searched, or checked for a failure
MAX_MEMBERS: Final = 1_000  # the most that a job's page shows


class External(NamedTuple):
    """A job's id in the other library, and the named values to show in place of its arguments, if any."""

    id: str
    shown: dict[str, Any] | None
    canvases: Sequence[str] = ()  # the ids of the chains and groups that it is part of


class Result(NamedTuple):
    """A job's return value as unmasked JSON, or else a sentence that says why there is none to show."""

    stored: str | None
    note: str = ""


class Reading(NamedTuple):
    """What is known about one task of another library. `status` is in pgbus's terms, and `state` in the library's."""

    status: str
    state: str
    job_id: int | None = None
    done: int | None = None
    total: int | None = None
    percent: int | None = None
    message: str = ""
    info: Any = None  # what the running task has reported
    value: Any = None


class Source(Protocol):
    """Where another library keeps its results. It is hashable."""

    def read(self, ids: Collection[str]) -> dict[str, Reading]:
        """Return the readings of the ids that are known."""

    def read_unsent(self, ids: Collection[str]) -> dict[str, Reading]:
        """Return the readings of those unknown ids that may still be sent."""


class Followed(NamedTuple):
    """The tasks behind a result of another library. Those in `last` produce its value."""

    source: Source
    ids: tuple[str, ...]
    last: tuple[str, ...]
    is_group: bool = False  # The value is a list.
    is_expected: bool = True  # An unknown task may still be sent.


def follow(given: object) -> Followed | None:
    """Return the tasks behind another library's id or result, or None if no library knows it. This runs no query."""
    return next(filter(None, (read(given) for read in features.attributes("display", "follow"))), None)


def read(followed: Collection[Followed]) -> dict[Source, dict[str, Reading]]:
    """Read all the tasks, asking each source for its ids together."""
    ids: dict[Source, set[str]] = {}
    for followed_tasks in followed:
        ids.setdefault(followed_tasks.source, set()).update(
            id for id in followed_tasks.ids if not (key_problem(id) or first_missing(id))
        )
    found = {source: source.read(own) if own else {} for source, own in ids.items()}
    unknown: dict[Source, set[str]] = {}
    for followed_tasks in followed:
        if followed_tasks.is_expected and found[followed_tasks.source].keys().isdisjoint(followed_tasks.ids):
            unknown.setdefault(followed_tasks.source, set()).update(
                ids[followed_tasks.source].intersection(followed_tasks.last[:1])
            )
    for source, own in unknown.items():
        found[source] |= source.read_unsent(own)
    return found


def describe(payload: str) -> External | None:
    """Return what another library has stored in a payload, or None for a job of pgbus's own."""
    return next(filter(None, (read(payload) for read in features.attributes("display", "describe"))), None)


def result_of(job: Any) -> Result:
    """Return a finished job's result, from the other library if that stores it."""
    found = (read(job) for read in features.attributes("display", "result_of"))
    return next(filter(None, found), Result(job.result))


def find_jobs(id: object) -> list[int]:
    """Return the ids of the jobs with this external id, newest first, using an index. A number is always a job id."""
    if not _is_external(id):
        return []
    return [job for find in features.attributes("display", "find_jobs") for job in find(id, MAX_JOBS)]


def canvas_jobs(*ids: object) -> list[int]:
    """Return the ids of the jobs in the chains and groups with these external ids, newest first, using an index."""
    valid = list(filter(_is_external, ids))
    finders = features.attributes("display", "canvas_jobs") if valid else ()
    return [job for find in finders for job in find(valid, MAX_CANVAS_JOBS)]


def _is_external(id: object) -> bool:
    return isinstance(id, str) and not (parsed_id(id.removeprefix("#")) or key_problem(id) or first_missing(id))
