"""Read the unfinished jobs of `debounce` and `keep_last` keys, without locking them."""

from __future__ import annotations

import json
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from django_pgbus.formats import document
from django_pgbus.formats.document import JobOptions
from django_pgbus.jobs import constraints
from django_pgbus.jobs.blocked_executions import Awaited
from django_pgbus.jobs.constraints import Constraints
from django_pgbus.limits.debounce.policy import BoundDebounce
from django_pgbus.limits.newest import sql
from django_pgbus.postgres.values import numbers, texts
from django_pgbus.uniqueness.policy import BoundKey, keeping_last, while_executing

PAGE_SIZE: Final = 500  # how many jobs of one key are read, and so replaced, at a time
WAITS_FOR: Final = BoundDebounce.waits_for  # what a job waits for while it is parked behind an older job of its key


class Key(NamedTuple):
    """Identifies the jobs that replace each other. `task` is empty for a debounce key, which includes its task."""

    task: str
    key: str

    @classmethod
    def of(cls, task: str, rules: Constraints) -> Key | None:
        """Return a job's key, or None if it has neither rule. With both, the debounce key counts."""
        if debounce := rules.get(BoundDebounce):
            return cls("", debounce.key)
        unique = keeping_last(rules)
        return cls(task, unique.key) if unique else None


def key_while_running(rules: Constraints) -> BoundKey | None:
    """Return the uniqueness key that a job holds during a run. A debounced job without one holds its debounce key."""
    if unique := while_executing(rules):
        return unique
    if debounce := rules.get(BoundDebounce):
        return BoundKey(key=debounce.key, name="", strategy="while_executing", on_conflict="reject")
    return None


@dataclass(slots=True, eq=False)
class Job:
    """An unfinished job. `row` is from JOBS_OF_KEYS."""

    row: Any = field(repr=False)
    id: int
    rules: Constraints
    options: JobOptions

    @property
    def attempts(self) -> int:
        """Return the attempts that the job has used, without the one that a claim has counted in advance."""
        return int(self.row.attempts - self.row.is_leased)

    @property
    def enqueued_at(self) -> float:
        """Return the time of the enqueue, in seconds since 1970."""
        return float(self.row.enqueued_at.timestamp())

    @property
    def debounce(self) -> BoundDebounce | None:
        """Return the job's debounce rule, or None if its enqueue was not debounced, as for a batch's member or a rerun."""
        rule = self.rules.get(BoundDebounce)
        return rule if rule and rule.wait is not None and not self.is_rerun else None

    @property
    def is_rerun(self) -> bool:
        """Return whether an operator has enqueued the job to repeat an old call, whose rules it has copied."""
        return bool(self.row.payload and document.rerun_in(self.row.payload))

    @property
    def is_debouncing(self) -> bool:
        """Return whether the job is a debounced call that is still delayed, waiting for further calls."""
        return bool(self.row.place == "delayed" and self.row.waits_for == "debounced")

    @property
    def limits(self) -> set[Awaited]:
        """Return the job's concurrency key and rate key."""
        return {(rule.waits_for, rule.key) for rule in self.rules.rules if rule.waits_for in ("semaphore", "rate")}


@dataclass(slots=True)
class Page:
    """The oldest unfinished jobs of a key, by ascending id, and its dead letters that no job has superseded yet."""

    jobs: list[Job] = field(default_factory=list)
    dead_ids: list[int] = field(default_factory=list)

    @property
    def is_full(self) -> bool:
        """Return whether the key may have more jobs."""
        return len(self.jobs) >= PAGE_SIZE


def pages_of(keys: Sequence[Key]) -> dict[Key, Page]:
    """Return a page for each key, with one statement."""
    pages = {key: Page() for key in keys}
    rows = sql.JOBS_OF_KEYS.rows(
        tasks=texts([key.task for key in keys]), keys=texts([json.dumps(key.key) for key in keys]), limit=PAGE_SIZE
    )
    for row in sorted(rows, key=lambda row: row.id):
        key = keys[row.nth - 1]  # SQL counts from 1.
        rules = constraints.parse_or_empty(row.constraints)
        if Key.of(row.task, rules) != key:
            continue  # Two keys have the same hash, or only a newer worker can read the job.
        if row.place == "dead_letters":
            pages[key].dead_ids.append(row.id)
        else:
            pages[key].jobs.append(Job(row, row.id, rules, document.options_in(row.payload)))
    return pages


def paused_limits(pages: Collection[Page]) -> set[Awaited]:
    """
    Return the paused limits that some jobs of a key have and others lack. If all have the same, this runs no SQL.

    Under `keep_last`, a job that a pause holds back must not replace one that could run.
    """
    differing: set[Awaited] = set()
    for page in pages:
        for job in page.jobs[1:]:
            differing |= job.limits ^ page.jobs[0].limits
    if not differing:
        return set()
    return set(sql.PAUSED_LIMITS.tuples(keys=sorted(key for _, key in differing)))


def superseded(dead_ids: Sequence[int]) -> dict[int, int]:
    """Return {id: id of a newer job} for the dead letters after which a newer job of their key has gone ahead."""
    return dict(sql.SUPERSEDED.tuples(ids=numbers(dead_ids)))
