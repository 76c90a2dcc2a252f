"""Read the unfinished jobs of `debounce` and `keep_last` keys, without locking them."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from django_pgbus.concurrency import share_ids
from django_pgbus.concurrency.policy import BoundLimit
from django_pgbus.limits.debounce.policy import BoundDebounce
from django_pgbus.limits.newest import sql
from django_pgbus.storage.formats import document
from django_pgbus.storage.formats.document import JobOptions
from django_pgbus.storage.jobs import blocked_executions, constraints
from django_pgbus.storage.jobs.blocked_executions import Awaited
from django_pgbus.storage.jobs.constraints import Constraints
from django_pgbus.storage.postgres.values import in_pages, numbers, texts
from django_pgbus.uniqueness.policy import BoundKey, keeping_last, while_executing

MAX_ROWS: Final = 2000  # the most jobs that are read, and so replaced, at a time
# A key's first page is short, so that jobs which cannot merge are not read again and again. Pages grow while jobs merge.
FIRST_PAGE_SIZE: Final = 8
PAGE_GROWTH: Final = 8
PAGE_SIZE: Final = 500  # the most jobs in one page
MAX_PARKED_ROWS: Final = 10_000  # the parked jobs among which one statement looks for the tasks that share keys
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
    def claimed_at(self) -> float:
        """Return the time of a leased job's claim, in seconds since 1970."""
        return float(self.row.claimed_at / 1e6)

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
        """Return the job's concurrency key, rate key and share, each as the kind and key of its override."""
        limits = {(rule.waits_for, rule.key) for rule in self.rules.rules if rule.waits_for in ("semaphore", "rate")}
        if (limit := self.rules.get(BoundLimit)) and limit.share:
            limits.add(share_ids.override_row(limit.key, "each", limit.share))
        return limits


@dataclass(slots=True)
class Page:
    """The oldest unfinished jobs of a key, by ascending id, and its dead letters that no job has superseded yet."""

    size: int  # the most jobs that it can have
    jobs: list[Job] = field(default_factory=list)
    died_at: dict[int, float] = field(default_factory=dict)  # by the id of each dead letter

    @property
    def is_full(self) -> bool:
        """Return whether the key may have more jobs."""
        return len(self.jobs) >= self.size

    @property
    def can_grow(self) -> bool:
        """Return whether a longer page may show more jobs."""
        return self.is_full and self.size < PAGE_SIZE

    @property
    def is_too_short(self) -> bool:
        """Return whether a longer page may show more dead letters, or a child that its workflow must let go first."""
        may_hide_child = self.is_full and any(job.row.has_children for job in self.jobs)
        return self.size < PAGE_SIZE and (may_hide_child or len(self.died_at) >= self.size)


def pages_of(keys: Iterable[Key], size: int = FIRST_PAGE_SIZE) -> Iterator[dict[Key, Page]]:
    """Yield the first page of each key, for as many keys at a time as one statement may read."""
    size = min(size, PAGE_SIZE)
    for some_keys in in_pages(sorted(keys), MAX_ROWS // size):
        pages = _read(some_keys, size)
        too_short = {key for key, page in pages.items() if page.is_too_short}
        yield {key: page for key, page in pages.items() if key not in too_short}
        yield from pages_of(too_short, PAGE_SIZE)


def pages_with_parked(awaited_keys: Sequence[str]) -> Iterator[Page]:
    """Yield the first page of each key that has a job parked behind an older one, for one of `awaited_keys`."""
    rows_per_key = min(blocked_executions.MAX_ROWS, MAX_PARKED_ROWS // len(awaited_keys))
    parked = sql.PARKED_TASKS.rows(waits_for=WAITS_FOR, keys=texts(awaited_keys), limit=rows_per_key)
    keys = {key for row in parked if (key := Key.of(row.task, constraints.parse_or_empty(row.constraints)))}
    for pages in pages_of(keys):
        yield from pages.values()


def merge_in_pages(keys: Iterable[Key], merge: Callable[[dict[Key, Page]], set[Key]], seconds: float) -> set[Key]:
    """
    Pass the keys' pages to `merge`, which returns the keys that it has changed. Return the keys that are unfinished.

    Each key gets one short page, whatever the time. Until `seconds` are over, a few keys at a time are then finished.
    """
    deadline = time.monotonic() + seconds
    unfinished = [(list(keys), FIRST_PAGE_SIZE)]
    while unfinished:
        some_keys, size = unfinished.pop()
        next_size = min(size * PAGE_GROWTH, PAGE_SIZE)
        # Later calls arrive all the time, so a key is merged again only if its page was full.
        with_more = [key for pages in pages_of(some_keys, size) for key in merge(pages) if pages[key].is_full]
        unfinished += [(list(part), next_size) for part in in_pages(with_more, MAX_ROWS // next_size)]
        if time.monotonic() >= deadline:
            break
    return {key for some_keys, _ in unfinished for key in some_keys}


def _read(keys: Sequence[Key], size: int) -> dict[Key, Page]:
    pages = {key: Page(size) for key in keys}
    rows = sql.JOBS_OF_KEYS.rows(
        tasks=texts([key.task for key in keys]), keys=texts([json.dumps(key.key) for key in keys]), limit=size
    )
    for row in sorted(rows, key=lambda row: row.id):
        key = keys[row.nth - 1]  # SQL counts from 1.
        rules = constraints.parse_or_empty(row.constraints)
        if Key.of(row.task, rules) != key:
            continue  # Two keys have the same hash, or only a newer worker can read the job.
        if row.place == "dead_letters":
            pages[key].died_at[row.id] = row.died_at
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
    return set(
        sql.PAUSED_LIMITS.tuples(kinds=list({kind for kind, _ in differing}), keys=[key for _, key in differing])
    )


def superseded(dead_ids: Sequence[int]) -> dict[int, int]:
    """Return {id: id of a newer job} for the dead letters after which a newer job of their key has gone ahead."""
    return dict(sql.SUPERSEDED.tuples(ids=numbers(dead_ids)))
