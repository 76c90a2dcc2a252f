"""The rules for the runs of a stream's handlers, as pure functions of the records."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from itertools import pairwise
from typing import Final, NamedTuple

LATE: Final = timedelta(seconds=1)  # what a killed process had sent is executed still
THREADS: Final = 4  # of a process, at most: what is routed runs on all of them, any other group on one

Kill = tuple[int, datetime, datetime]  # process, killed after, killed before


class Claimed(NamedTuple):
    """A lease after a claim or a release. `pid` is None for a retry entry, whose holder is not recorded."""

    lease: object
    low: int
    high: int
    pid: int | None
    is_held: bool
    at: datetime


class Tenure(NamedTuple):
    """A period in which one process held a range of positions."""

    low: int
    high: int
    pid: int | None
    began: datetime
    ended: datetime | None


class Ran(NamedTuple):
    """A recorded run."""

    position: int
    key: int
    pid: int
    began: datetime
    ended: datetime | None
    failed: bool

    def __str__(self) -> str:
        how = "failed" if self.failed else f"ended {self.ended:%H:%M:%S.%f}" if self.ended else "no end"
        return f"Ran(position={self.position}, key={self.key}, pid={self.pid} at {self.began}, {how})"


def done_at(
    ends: Sequence[tuple[int, int, datetime]], alone: Iterable[tuple[int, bool, datetime]]
) -> Callable[[int], datetime | None]:
    """Return a function that gives the time at which a position was finished, with its range or as a retry entry."""
    own: dict[int, datetime | None] = {}
    for position, ended, at in alone:
        own[position] = at if ended else None
    highs = [high for high, _, _ in ends]

    def at(position: int) -> datetime | None:
        if position in own:
            return own[position]
        nth = bisect_left(highs, position)
        if nth < len(ends) and ends[nth][1] < position:
            return ends[nth][2]
        return None

    return at


def held_up(group: str, runs: Sequence[Ran], kills: dict[int, list[Kill]]) -> dict[Ran, datetime]:
    """
    Return the runs whose start was recorded only when a fault ended, each with the time at which the fault began.

    A run is timed by the arrival of its INSERT. There is at most one such run per fault and thread, because the handler
    waits for the reply and must notice its lost lease before it starts another.

    A stall can delay the INSERT until another process has taken over. To provoke that, run the chaos test with
    `--kinds streams --only stall --every 1 --stream-pace 0.12`.
    """
    of: dict[int, list[Ran]] = defaultdict(list)
    for run in runs:
        of[run.pid].append(run)
    found: dict[Ran, datetime] = {}
    for pid, mine in of.items():
        for _, after, before in kills[pid]:
            late = [run for run in mine if after + LATE < run.began and abs(run.began - before) <= LATE]
            late.sort(key=lambda run: run.began)
            found |= dict.fromkeys(late[: THREADS if group == "routed" else 1], after)
    return found


def again_after(
    group: str, runs: Sequence[Ran], done: Callable[[int], datetime | None], kills: dict[int, list[Kill]]
) -> list[str]:
    """Return each run that started after its position was finished. A killed process's last INSERT may arrive late."""
    late = held_up(group, runs, kills)
    return [
        f"{group}: {run} after {at}"
        for run in runs
        if (at := done(run.position)) is not None
        and late.get(run, run.began) > at
        and not any(before <= run.began <= before + LATE for _, _, before in kills[run.pid])
    ]


def repeats(group: str, runs: Sequence[Ran], kills: dict[int, list[Kill]]) -> tuple[int, list[str]]:
    """Return the number of repeated runs, and the repeats that no kill or failure explains."""
    of: dict[int, list[Ran]] = defaultdict(list)
    for run in runs:
        of[run.position].append(run)
    again, unexplained, late = 0, [], held_up(group, runs, kills)
    for mine in of.values():
        again += len(mine) - 1
        for run, following in pairwise(mine):
            killed = any(before + LATE >= run.began and after <= following.began for _, after, before in kills[run.pid])
            overtook = run.pid != following.pid and following in late and late[following] <= run.began
            if not (run.failed or killed or overtook):
                unexplained.append(f"{group}: {run} was not killed, and is followed by {following}")
    return again, unexplained


def out_of_order(runs: Sequence[Ran], discarded: Mapping[int, datetime]) -> list[str]:
    """
    Return each entry that first started before the previous entry of its key had succeeded or was discarded.

    A dead letter must therefore halt its key. `discarded` has the time of each discard, by position.
    """
    first: dict[int, Ran] = {}
    through = dict(discarded)
    for run in runs:
        first.setdefault(run.position, run)
        if run.ended and not run.failed:
            # A frozen run may end after the run that has taken over from it.
            through[run.position] = min(run.ended, through.get(run.position, run.ended))
    wrong = []
    last: dict[int, int] = {}
    for position in sorted(first):
        run = first[position]
        before = last.get(run.key)
        if before is not None and not (before in through and through[before] <= run.began):
            earlier = ", ".join(str(one) for one in runs if one.position == before)
            wrong.append(f"{run} began before {before} was through at {through.get(before)}: {earlier}")
        last[run.key] = position
    return wrong


def tenures(claims: Iterable[Claimed]) -> list[Tenure]:
    """Return who held which positions, and when. The claims of each lease must be in order."""
    found: list[Tenure] = []
    current: dict[object, Claimed] = {}
    for claim in claims:
        if (before := current.pop(claim.lease, None)) is not None:
            found.append(Tenure(before.low, before.high, before.pid, before.at, claim.at))
        if claim.is_held:
            current[claim.lease] = claim
    return found + [Tenure(one.low, one.high, one.pid, one.at, None) for one in current.values()]


def together(runs: Iterable[Ran], kills: dict[int, list[Kill]], held: Iterable[Tenure]) -> list[str]:
    """
    Return each run that started while another of its key was active, or whose process never held its entry.

    A run is active until it ends, its process is killed or its process loses the lease.
    """
    ordered = list(runs)
    tenure = _tenure_of(ordered, held)
    until_of: dict[int, tuple[datetime, Ran]] = {}
    wrong = []
    for run in ordered:
        if (mine := tenure(run)) is None:
            wrong.append(f"{run} began, and its process never held that entry")
            continue
        lost = mine.ended or datetime.max.replace(tzinfo=run.began.tzinfo)
        killed = min((after for _, after, before in kills[run.pid] if before >= run.began), default=None)
        end = min(lost, run.ended or killed or (lost if mine.ended else run.began))
        if end <= run.began:
            continue  # It was fenced out before it began.
        if run.key in until_of and run.began < until_of[run.key][0]:
            wrong.append(f"{run} began beside {until_of[run.key][1]}, which had its lease until {until_of[run.key][0]}")
        if run.key not in until_of or until_of[run.key][0] < end:
            until_of[run.key] = (end, run)
    return wrong


def _tenure_of(runs: Sequence[Ran], held: Iterable[Tenure]) -> Callable[[Ran], Tenure | None]:
    """
    Return a function that gives a run's tenure: the last one of its process that covers its position.

    The holder of a retry entry is not recorded. If two processes ran one, the process that had it in a range before is
    treated as superseded, because it may have been frozen.
    """
    positions = sorted({run.position for run in runs})
    covering: dict[int, list[Tenure]] = defaultdict(list)
    for one in sorted(held, key=lambda one: one.began):
        for position in positions[bisect_right(positions, one.low) : bisect_right(positions, one.high)]:
            covering[position].append(one)
    found = [[one for one in covering[run.position] if _may_be_of(one, run)] for run in runs]
    ran_alone: dict[Tenure, set[int]] = defaultdict(set)
    for run, mine in zip(runs, found, strict=True):
        if mine and mine[-1].pid is None:
            ran_alone[mine[-1]].add(run.pid)

    def tenure(run: Ran) -> Tenure | None:
        mine = [one for one in covering[run.position] if _may_be_of(one, run)]
        own = [one for one in mine if one.pid is not None]
        if own and mine[-1].pid is None and len(ran_alone[mine[-1]]) > 1:
            return own[-1]
        return mine[-1] if mine else None

    return tenure


def _may_be_of(tenure: Tenure, run: Ran) -> bool:
    return tenure.pid in {None, run.pid} and tenure.began <= run.began


def claimed_twice(ranges: Iterable[tuple[str, int, int]]) -> list[str]:
    """Return each pair of claimed ranges of one group that overlap."""
    return [
        f"{group}: both {low + 1} to {high} and {below + 1} to {above} were claimed"
        for (group, low, high), (other, below, above) in pairwise(sorted(ranges))
        if group == other and below < high
    ]
