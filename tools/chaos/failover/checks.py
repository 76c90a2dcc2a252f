"""The records of one failover, and the checks on them. Nothing here needs a database."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, Final

BATCH_MEMBERS: Final = ("member 1", "member 2", "member 3")
AT_LEAST_ONCE: Final = "ran"  # Every other effect is transactional, and must happen exactly once.
STEADY_EFFECTS: Final = {
    "plain": ("ran",),
    "transactional": ("committed",),
    "workflow": ("reserved",),
    "limited": ("ran",),
    "unique": ("ran",),
    "batch": (*BATCH_MEMBERS, "finished 3 of 3"),
    "event": ("ran", "committed"),
    "entry": ("ran", "committed"),
    "message": ("received",),
}
STEADY_KINDS: Final = tuple(STEADY_EFFECTS)  # the kinds of orders that the producers place
EFFECTS: Final = {
    **STEADY_EFFECTS,
    "straggler": ("ran",),
    "transactional_straggler": ("committed",),
    "workflow_straggler": ("reserved",),
    "successor": ("ran",),
}
OLD_TIMELINE: Final = 1


@dataclass
class Commit:
    """An order whose commit was acknowledged. Its commit record lies between the two WAL positions."""

    token: str
    kind: str
    jobs: list[int]
    timeline: int
    lsn_before: int
    lsn_after: int | None = None  # None if the server was killed before it could be asked
    at: float = 0.0  # monotonic time


@dataclass
class Order:
    """A business row that exists at the end."""

    token: str
    kind: str
    jobs: list[int]


@dataclass(kw_only=True)
class Records:
    """What one run observed."""

    synchronous: bool
    promotion_lsn: int = 0
    commits: list[Commit] = field(default_factory=list)
    orders: list[Order] = field(default_factory=list)
    effects: Counter[tuple[str, str]] = field(default_factory=Counter)  # by token and name
    results: dict[int, str | None] = field(default_factory=dict)  # of the jobs that succeeded, by id
    failed_once: set[int] = field(default_factory=set)  # finished jobs that have a failed attempt
    contested: set[int] = field(default_factory=set)  # ids under which a lost job and a new job ran at the same time
    leftovers: dict[str, int] = field(default_factory=dict)
    dead_letters: list[str] = field(default_factory=list)
    workers_before: list[int] = field(default_factory=list)  # process ids
    workers_after: list[int] = field(default_factory=list)
    timings: dict[str, float] = field(default_factory=dict)

    def lost(self) -> list[Commit]:
        """Return the acknowledged commits whose business row is gone."""
        surviving = {order.token for order in self.orders}
        return [commit for commit in self.commits if commit.token not in surviving]

    def reissued(self) -> set[int]:
        """Return the ids of lost jobs that a surviving job has too."""
        return {id for commit in self.lost() for id in commit.jobs} & {id for order in self.orders for id in order.jobs}


def _lost(records: Records) -> Iterator[str]:
    for commit in records.lost():
        if records.synchronous or commit.timeline != OLD_TIMELINE:
            yield f"{commit.kind} {commit.token} was acknowledged on timeline {commit.timeline}, but is gone"
        elif commit.lsn_after is not None and commit.lsn_after <= records.promotion_lsn:
            yield f"{commit.kind} {commit.token} is gone, although it was committed before the promotion LSN"


def _promotion_lsn(records: Records) -> Iterator[str]:
    """Verify the WAL positions, since a promotion LSN that is too low would excuse any loss."""
    surviving = {order.token for order in records.orders}
    for commit in records.commits:
        if commit.token in surviving and commit.timeline == OLD_TIMELINE and commit.lsn_before >= records.promotion_lsn:
            yield f"{commit.kind} {commit.token} survived, although it was committed after the promotion LSN"


def _missing_effects(records: Records) -> Iterator[str]:
    for order in records.orders:
        for name in EFFECTS[order.kind]:
            if not records.effects[order.token, name]:
                yield f"{order.kind} {order.token} lacks the effect {name!r}"


def _doubled_effects(records: Records) -> Iterator[str]:
    for (token, name), count in records.effects.items():
        if name != AT_LEAST_ONCE and count > 1:
            yield f"{token} has the effect {name!r} {count} times"


def _orphaned_effects(records: Records) -> Iterator[str]:
    surviving = {order.token for order in records.orders}
    for token, name in records.effects:
        if name != AT_LEAST_ONCE and token not in surviving:
            yield f"{token} has the effect {name!r}, but no business row"


def _wrong_job(records: Records) -> Iterator[str]:
    for order in records.orders:
        for id in order.jobs:
            if (result := records.results.get(id)) != order.token:
                yield f"job {id} ({order.kind}) should have succeeded with {order.token}, but its result is {result}"
            elif id in records.contested and (id in records.failed_once or records.effects[result, AT_LEAST_ONCE] > 1):
                yield f"job {id} failed or ran again after a lost job with the same id had ended"


def _stranded(records: Records) -> Iterator[str]:
    for name, count in records.leftovers.items():
        yield f"{name}: {count}"


def _continued(records: Records) -> Iterator[str]:
    placed = {commit.kind for commit in records.commits if commit.timeline != OLD_TIMELINE}
    for kind in STEADY_KINDS:
        if kind not in placed:
            yield f"no {kind} order was committed on the new primary"


def _workers(records: Records) -> Iterator[str]:
    if records.workers_before != records.workers_after:
        yield f"the worker processes were {records.workers_before}, and are now {records.workers_after}"


def _untested(records: Records) -> Iterator[str]:
    placed = {commit.kind for commit in records.commits if commit.timeline == OLD_TIMELINE}
    for kind in STEADY_KINDS:
        if kind not in placed:
            yield f"no {kind} order was committed on the old primary"
    if records.synchronous:
        return
    if not records.lost():
        yield "no acknowledged commit was lost; raise --lag"
    if not records.reissued():
        yield "no job id was issued again; raise --lag"
    if not records.contested:
        yield "no lost job ran at the same time as a new job with its id"


CHECKS: Final = {
    "lost": _lost,
    "promotion-lsn": _promotion_lsn,
    "missing-effects": _missing_effects,
    "doubled-effects": _doubled_effects,
    "orphaned-effects": _orphaned_effects,
    "wrong-job": _wrong_job,
    "stranded": _stranded,
    "dead-letters": lambda records: records.dead_letters,
    "continued": _continued,
    "workers": _workers,
    "untested": _untested,
}


@dataclass(kw_only=True)
class Report:
    """The results of all runs, with the attributes that the chaos run prints."""

    settings: dict[str, Any]
    faults: Counter[str] = field(default_factory=Counter)
    workload: dict[str, dict[str, int]] = field(default_factory=dict)  # by run
    seen: dict[str, Any] = field(default_factory=dict)  # by run
    wrong: dict[str, list[str]] = field(default_factory=dict)  # by check
    seconds: float = 0.0

    def add(self, run: str, records: Records) -> None:
        """Check the records of a run and add the results."""
        self.faults["kill_primary"] += 1
        self.workload[run] = dict(sorted(Counter(commit.kind for commit in records.commits).items()))
        self.seen[run] = {
            "acknowledged": len(records.commits),
            "acknowledged and lost": len(records.lost()),
            "reissued ids": len(records.reissued()),
            "contested ids": len(records.contested),
            "repeated plain effects": sum(n - 1 for (_, name), n in records.effects.items() if name == AT_LEAST_ONCE),
            **{name: round(seconds, 1) for name, seconds in records.timings.items()},
        }
        for name, check in CHECKS.items():
            self.wrong.setdefault(name, []).extend(f"{run}: {line}" for line in check(records))

    @property
    def checks(self) -> dict[str, int]:
        return {name: len(lines) for name, lines in self.wrong.items()}

    @property
    def red(self) -> list[str]:
        return [name for name, lines in self.wrong.items() if lines]
