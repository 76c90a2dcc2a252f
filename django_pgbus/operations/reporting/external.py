"""
Show and find jobs that another task library, such as Celery, has sent through pgbus and knows by its own id.

A feature for such a library defines `describe(payload)`, `find_jobs(id, limit)`, `canvas_jobs(ids, limit)`,
`result_of(job)`, `follow(given)` and `is_sent(constraints)` in its `display` module. A canvas is Celery's word for a
chain or a group of tasks.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Sequence
from typing import Any, Final, NamedTuple, Protocol

from django_pgbus import features
from django_pgbus.storage.postgres.keys import key_problem
from django_pgbus.storage.postgres.values import first_unstorable
from django_pgbus.tasks.results import parsed_id

MAX_JOBS_PER_ID: Final = 100
MAX_CANVAS_JOBS: Final = 10_000
MAX_SHOWN_CANVAS_JOBS: Final = 1_000


class External(NamedTuple):
    """A job's id in the other library, and what that library wants shown instead of the payload's arguments."""

    id: str
    shown_arguments: dict[str, Any] | None
    canvas_ids: Sequence[str] = ()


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
    is_group: bool = False  # A group's value is a list, even if it has only one task.
    may_be_sent_later: bool = True  # A chain sends each task only when the previous one has succeeded.


def follow(given: object) -> Followed | None:
    """Return the tasks behind another library's id or result, or None if no library knows it. This runs no query."""
    followed: Followed | None = _first_answer("follow", given)
    return followed


def read(followed: Collection[Followed]) -> dict[Source, dict[str, Reading]]:
    """Return what each source knows about these tasks, by id. Each source is asked for all its ids together."""
    ids_by_source: dict[Source, set[str]] = defaultdict(set)
    for tasks in followed:
        ids_by_source[tasks.source].update(filter(_is_storable, tasks.ids))
    readings = {source: source.read(ids) if ids else {} for source, ids in ids_by_source.items()}

    # If a source knows none of a result's tasks, they may belong to a chain that has not reached them yet. Ask whether the
    # task that produces the value is still to be sent, to tell such a result from an unknown one.
    unsent_by_source: dict[Source, set[str]] = defaultdict(set)
    for tasks in followed:
        if tasks.may_be_sent_later and readings[tasks.source].keys().isdisjoint(tasks.ids):
            unsent_by_source[tasks.source] |= ids_by_source[tasks.source].intersection(tasks.last[:1])
    for source, ids in unsent_by_source.items():
        readings[source] |= source.read_unsent(ids)
    return readings


def describe(payload: str) -> External | None:
    """Return what another library has stored in a payload, or None for a job of pgbus's own."""
    description: External | None = _first_answer("describe", payload)
    return description


def is_sent(constraints: str | None) -> bool:
    """Return whether another library has sent the job with these stored constraints. This needs no payload."""
    return bool(_first_answer("is_sent", constraints))


def result_of(job: Any) -> Result:
    """Return a finished job's result, from the other library if that stores it."""
    return _first_answer("result_of", job) or Result(job.result)


def find_jobs(id: object) -> list[int]:
    """Return the ids of the jobs with this external id, newest first, using an index. A number is always a job id."""
    if not _is_external(id):
        return []
    return [job for find in features.attributes("display", "find_jobs") for job in find(id, MAX_JOBS_PER_ID)]


def canvas_jobs(*ids: object) -> list[int]:
    """Return the ids of the jobs in the chains and groups with these external ids, newest first, using an index."""
    external_ids = list(filter(_is_external, ids))
    if not external_ids:
        return []
    return [
        job for find in features.attributes("display", "canvas_jobs") for job in find(external_ids, MAX_CANVAS_JOBS)
    ]


def _first_answer(function_name: str, argument: object) -> Any:
    """Call this function of each feature's `display` module until one recognizes the argument. Return None if none does."""
    for function in features.attributes("display", function_name):
        if answer := function(argument):
            return answer
    return None


def _is_external(id: object) -> bool:
    """Return whether this can be another library's id. "42" and "#42" are ids of pgbus's own."""
    return isinstance(id, str) and not parsed_id(id.removeprefix("#")) and _is_storable(id)


def _is_storable(id: str) -> bool:
    """Return whether PostgreSQL, with the database's encoding, accepts the id as a parameter."""
    return not key_problem(id) and not first_unstorable(id)
