"""Check the records of a run. This module uses neither pgbus nor a database."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final, NamedTuple

LIMIT: Final = 2
# How many jobs of one key may run at once, by kind of job.
ALLOWED: Final = {"limited": LIMIT, "alone": 1, "unique": 1}


class Job(NamedTuple):
    """A job that the producer enqueued."""

    number: int
    kind: str
    key: str


class Effect(NamedTuple):
    """The row that a job committed in a receiving database. Times are epoch seconds on the server's clock."""

    number: int
    database: str
    began: float
    ended: float


class Fault(NamedTuple):
    """An injected fault. `in_flight` counts the transactions or entries that it interrupted."""

    name: str
    in_flight: int


@dataclass(slots=True, kw_only=True)
class Records:
    """Everything that a run recorded."""

    planned_jobs: int
    planned_faults: list[str]
    committed: list[Job] = field(default_factory=list)
    rolled_back: list[Job] = field(default_factory=list)
    effects: list[Effect] = field(default_factory=list)
    faults: list[Fault] = field(default_factory=list)
    dead_letters: list[str] = field(default_factory=list)
    retried_entries: list[int] = field(default_factory=list)  # stream positions
    backlog: dict[str, int] = field(default_factory=dict)  # what was left at the end, by place
    errors: list[str] = field(default_factory=list)


def check(records: Records) -> dict[str, list[str]]:
    """
    Return the violations of each check.

    - lost: A committed job has no effect. For the kind `unique`, neither job of a key has one.
    - effects: A job took effect more than once.
    - rolled-back: A job from a rolled-back transaction took effect.
    - dead-letters: A database has a dead letter, of a job or of a stream entry.
    - retried-entries: The relay retried an entry separately from its range.
    - split-keys: Jobs with one key ran in both databases.
    - over-the-limit, two-holders: More jobs ran at once than a limit or a uniqueness key allows.
    - lag: At the end, the relay lags, an inbox has unread or unacknowledged messages, or a job is unfinished.
    - faults: A planned fault did not happen, or had nothing in flight.
    - untested: The other checks could have passed without testing anything.
    - errors: A worker exited unexpectedly or ignored SIGTERM, or a recovery took longer than `--patience`.
    """
    runs = Counter(effect.number for effect in records.effects)
    committed = {job.number for job in records.committed}
    by_key = effects_by_key(records)
    peaks = peak_concurrency(records)
    too_many = [(job, peak) for job, peak in peaks.items() if peak > ALLOWED[job[0]]]
    return {
        "lost": [
            f"job {job.number} ({job.kind}, {job.key}) has no effect"
            for job in records.committed
            # The inbox rejects a unique job while another one holds its key, so one effect per key is enough.
            if not runs[job.number] and not (job.kind == "unique" and (job.kind, job.key) in by_key)
        ],
        "effects": [f"job {number} took effect {times} times" for number, times in runs.items() if times > 1],
        "rolled-back": [f"job {number} ran but was never committed" for number in runs if number not in committed],
        "dead-letters": records.dead_letters,
        "retried-entries": [f"entry {position} was retried separately" for position in records.retried_entries],
        "split-keys": [
            f"{key} ran in {' and '.join(sorted(databases))}"
            for (_, key), effects in by_key.items()
            if len(databases := {effect.database for effect in effects}) > 1
        ],
        "over-the-limit": [
            f"{key}: {peak} jobs at once, allowed {LIMIT}" for (kind, key), peak in too_many if kind == "limited"
        ],
        "two-holders": [f"{key}: {peak} jobs at once" for (kind, key), peak in too_many if kind != "limited"],
        "lag": [f"{place}: {number} left" for place, number in records.backlog.items() if number],
        "faults": _missing_faults(records),
        "untested": _untested(records, peaks),
        "errors": records.errors,
    }


def effects_by_key(records: Records) -> dict[tuple[str, str], list[Effect]]:
    """Group the effects of committed jobs by kind and key."""
    jobs = {job.number: job for job in records.committed}
    grouped = defaultdict(list)
    for effect in records.effects:
        if job := jobs.get(effect.number):
            grouped[job.kind, job.key].append(effect)
    return dict(grouped)


def peak_concurrency(records: Records) -> dict[tuple[str, str], int]:
    """Return the most jobs that ran at once for each constrained kind and key, across all databases."""
    return {key: _peak(effects) for key, effects in effects_by_key(records).items() if key[0] in ALLOWED}


def _peak(effects: Iterable[Effect]) -> int:
    running = peak = 0
    # At equal times an end (-1) sorts before a start, so back-to-back runs do not overlap.
    for _, change in sorted(edge for effect in effects for edge in ((effect.began, 1), (effect.ended, -1))):
        running += change
        peak = max(peak, running)
    return peak


def _missing_faults(records: Records) -> list[str]:
    effective = Counter(fault.name for fault in records.faults if fault.in_flight > 0)
    return [
        f"{name} interrupted work {effective[name]} times, expected {planned}"
        for name, planned in Counter(records.planned_faults).items()
        if effective[name] < planned
    ]


def _untested(records: Records, peaks: dict[tuple[str, str], int]) -> list[str]:
    """Return the reasons why the other checks could have passed without testing anything."""
    ran = {effect.number for effect in records.effects}
    conditions = {
        f"{len(records.committed)} of {records.planned_jobs} jobs were committed": (
            len(records.committed) >= records.planned_jobs
        ),
        "no transaction was rolled back": bool(records.rolled_back),
        "fewer than two databases ran jobs": len({effect.database for effect in records.effects}) > 1,
        "no concurrency limit was reached": any(
            peak >= LIMIT for (kind, _), peak in peaks.items() if kind == "limited"
        ),
        "no duplicate was rejected": any(job.kind == "unique" and job.number not in ran for job in records.committed),
    }
    return [reason for reason, holds in conditions.items() if not holds]
