"""
Check that limits are used: a waiting job starts when its limit allows it and a thread can run it.

The checks judge only the time in which a start was certainly possible, and `summary()` says how much time that was. They
read the jobs' own records and their claims, so they do not depend on how a limit is implemented.

Time is judged while all of these hold:

- A job has waited at least `CALL_LAG` for its first run. Jobs that can also wait for a second limit or a uniqueness key
  do not count.
- A live process has fewer jobs than threads for at least `MIN_FREE`. For a rate, it is enough that a thread runs a
  `backlog` job which was enqueued after the waiting job.
- No fault is active. A kill also excludes the next second, and any other fault the next five. Pausing another queue
  excludes nothing.

The default run has so many faults that it judges little. The `limits` scenario judges most of its time.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta
from itertools import pairwise
from typing import Final, NamedTuple

from tools.chaos.causes import KILLS, LATE, LOSSES, SILENCES, STOPS, Causes
from tools.chaos.control_checks import CALL_LAG, PER, RATES
from tools.chaos.records import Move, Records
from tools.chaos.steps import HEARD

THREADS: Final = 4  # of each worker process
MIN_SHARE: Final = 0.9  # of the allowed starts
MIN_STARTS: Final = 20  # Fewer allowed starts are too few for a share.
JUDGED_RATES: Final = ("rate_even", "rate_busy")  # A job of `rate_burst` may be waiting for its slot instead.
MAX_IDLE: Final = HEARD  # of a slot. It is shorter than the time between two sweeps, which would hide a lost promotion.
MIN_FREE: Final = timedelta(seconds=0.5)  # A thread that is free for less time may be between two jobs.
RECOVERY: Final = timedelta(seconds=5)  # to reconnect, or to notice that a queue was resumed
NEVER: Final = timedelta(days=1)  # longer than any run

Span = tuple[datetime, datetime]


class RateUse(NamedTuple):
    """The starts that happened and that were allowed in the judged time."""

    seconds: float
    starts: int
    allowed: int


class SlotUse(NamedTuple):
    """The judged time of a key, and the parts of it in which a slot was free."""

    judged: list[Span]
    idle: list[Span]


def rate_unused(records: Records) -> Iterator[str]:
    """
    Yield each rate limit that started too few jobs in the judged time.

    The allowed starts are those of a limiter that starts a job whenever the spacing has passed and a thread is free or
    takes a newer `backlog` job.
    """
    for kind, use in _Timeline(records).rates().items():
        if use.allowed >= MIN_STARTS and use.starts < MIN_SHARE * use.allowed:
            yield f"{kind}: {use.starts} starts in {use.seconds:.1f} s, expected {MIN_SHARE:.0%} of {use.allowed}"


def slot_idle(records: Records) -> Iterator[str]:
    """
    Yield each time at which a slot stayed free although a job waited for it and a thread was free.

    A slot counts as used from a job's first start to its last end. If a fault hit the job's process, it counts from that
    claim until the job is archived. It also counts as used while its job is queued behind `backlog` or `computing` jobs.
    """
    for key, use in _Timeline(records).slots().items():
        for since, until in use.idle:
            if until - since > MAX_IDLE:
                yield f"{key}: a slot was free for {(until - since).total_seconds():.1f} s from {since}"


def summary(records: Records) -> dict[str, dict[str, float]]:
    """Return how much time was judged, and how well the limits were used then. Slots sum the time of their keys."""
    timeline = _Timeline(records)
    slots = timeline.slots().values()
    idle = [span for use in slots for span in use.idle]
    return {
        **{f"use of {kind}": use._asdict() for kind, use in timeline.rates().items()},
        "use of slots": {
            "seconds": _seconds(span for use in slots for span in use.judged),
            "idle": _seconds(idle),
            "longest idle": max((_seconds([span]) for span in idle), default=0.0),
        },
    }


class _Timeline:
    """When jobs waited, threads were free and faults prevented starts."""

    def __init__(self, records: Records) -> None:
        self.records = records
        self.runs = records.runs_of()
        self.causes = Causes(records.faults, records.runs)
        self.pids = records.worker_pids()
        self.free = _union(self._free_threads())
        self.faults = _union(self._faults())
        self.backlog = [
            (moves[0].at, moves[1].at)
            for id, sent in records.sent.items()
            if sent.kind in {"backlog", "computing"} and len(moves := records.moves[id]) > 1
        ]

    def rates(self) -> dict[str, RateUse]:
        found = {}
        for kind in JUDGED_RATES:
            waits = [self._wait(id) for id, sent in self.records.sent.items() if sent.kind == kind]
            overtaken = [(since, until) for since, until in self._overtaken(waits) if since < until]
            judged = self._judged(waits, _union([*self.free, *overtaken]))
            # A thread that ran the backlog was free only when it took its job.
            chances = sorted([*self.free, *((since, since) for since, _ in overtaken)])
            starts = [run.began for run in self.records.runs if run.kind == kind]
            found[kind] = RateUse(
                seconds=_seconds(judged),
                starts=sum(since <= start <= until for since, until in judged for start in starts),
                allowed=sum(_possible_starts(span, chances, PER / RATES[kind].to) for span in judged),
            )
        return found

    def slots(self) -> dict[str, SlotUse]:
        jobs = defaultdict(set)
        for run in self.records.runs:
            if run.kind == "limited" and run.limited:  # The other kinds may be waiting for a key or a rate instead.
                jobs[run.limited, run.allowed].add(run.id)
        found = {}
        for (key, allowed), ids in jobs.items():
            judged = self._judged([self._wait(id) for id in ids], self.free)
            held = [*map(self._hold, ids), *map(self._behind_backlog, ids)]
            found[key] = SlotUse(judged, _without(judged, _covered(held, allowed)))
        return found

    def _judged(self, waits: list[Span], available: list[Span]) -> list[Span]:
        # A job is recorded before its enqueue commits, and a worker must then wake up and claim it.
        waiting = _union((since + CALL_LAG, until) for since, until in waits)
        return _without(_covered([*waiting, *available], 2), self.faults)

    def _wait(self, id: int) -> Span:
        """Return the time from a job's enqueue to its first start, or to a claim that a fault interrupted."""
        moves = self.records.moves[id]
        starts = [run.began for run in self.runs.get(id, [])]
        end = moves[-1].at if moves[-1].place in {"archive", "dead"} else self._last_record()
        return moves[0].at, min([*starts, *self._interrupted_claims(id), end])

    def _hold(self, id: int) -> Span:
        """Return the time in which a job needed its slot. It keeps the slot between its runs and if its process dies."""
        runs, last = self.runs[id], self.records.moves[id][-1].at
        if claims := self._interrupted_claims(id):
            return min(runs[0].began, *claims), last
        return runs[0].began, runs[-1].ended or last

    def _behind_backlog(self, id: int) -> Span:
        """Return the time in which a job had its slot, but free threads had to take the older backlog first."""
        moves = self.records.moves[id]
        queued, left = next((pair for pair in pairwise(moves) if pair[0].place == "line"), (moves[-1], moves[-1]))
        ahead = [claimed for enqueued, claimed in self.backlog if enqueued < queued.at and not queued.leased]
        return queued.at, min(left.at, max(ahead, default=queued.at))

    def _interrupted_claims(self, id: int) -> list[datetime]:
        names = KILLS | STOPS | LOSSES | SILENCES
        return [
            claim.at
            for claim, after in _leases(self.records.moves[id])
            if after.lapsed
            or claim.worker not in self.pids  # The process may have died before it recorded a run.
            or self.causes.any(names, self.pids[claim.worker], claim.at, after.at)
        ]

    def _last_record(self) -> datetime:
        return max(moves[-1].at for moves in self.records.moves.values() if moves)

    def _free_threads(self) -> Iterator[Span]:
        """Yield the times in which a process had fewer jobs than threads, from its first run until it was ended."""
        busy = defaultdict(list)
        for id, moves in self.records.moves.items():
            rated = id in self.records.sent and self.records.sent[id].kind in JUDGED_RATES
            for claim, after in _leases(moves):
                if claim.suspect:  # It runs in isolation.
                    busy[claim.worker] += [(claim.at, after.at)] * THREADS
                elif not rated:  # A thread that waits for a rate limit is not busy.
                    busy[claim.worker].append((claim.at, after.at))
        first: dict[object, datetime] = {}
        for run in self.records.runs:
            first[run.worker] = min(run.began, first.get(run.worker, run.began))
            if run.kind in JUDGED_RATES:
                busy[run.worker].append((run.began, run.ended or run.began + NEVER))
        ends = self.causes.kills(KILLS | STOPS)
        for worker, since in first.items():
            until = min((at for pid, at, _ in ends if pid == self.pids[worker]), default=since + NEVER)
            free = _without([(since, until)], _covered(busy[worker], THREADS))
            yield from (span for span in free if span[1] - span[0] >= MIN_FREE)

    def _overtaken(self, waits: list[Span]) -> Iterator[Span]:
        """Yield the runs of the backlog that took a thread although an older job of their queue was waiting."""
        for run in self.records.runs:
            if run.kind == "backlog" and run.ended:
                enqueued = self.records.moves[run.id][0].at
                until = max((until for since, until in waits if since + CALL_LAG < enqueued), default=run.began)
                yield run.began, min(run.ended, until)

    def _faults(self) -> Iterator[Span]:
        """Yield the times in which a fault may prevent starts everywhere. Even one frozen process can hold a lock."""
        for _, after, before in self.causes.kills(KILLS):
            yield after, before + LATE
        for fault in self.records.faults:
            if fault.name not in KILLS and not (fault.name == "pause" and fault.detail != "default"):
                yield fault.after, fault.before + RECOVERY


def _possible_starts(span: Span, chances: list[Span], spacing: timedelta) -> int:
    """Count the starts of a limiter that takes every chance, if its previous start was at the beginning of the span."""
    count, due = 0, span[0] + spacing
    for since, until in chances:
        while (start := max(due, since)) <= min(until, span[1]):
            count, due = count + 1, start + spacing
    return count


def _leases(moves: list[Move]) -> Iterator[tuple[Move, Move]]:
    return ((claim, after) for claim, after in pairwise(moves) if claim.leased)


def _covered(spans: Iterable[Span], times: int) -> list[Span]:
    """Return the time that at least `times` of the spans cover, as sorted spans that do not touch."""
    changes: Counter[datetime] = Counter()
    for since, until in spans:
        if since < until:
            changes[since] += 1
            changes[until] -= 1
    edges, depth = [], 0
    for moment, change in sorted(changes.items()):
        if (depth >= times) != (depth + change >= times):
            edges.append(moment)
        depth += change
    return list(zip(edges[::2], edges[1::2], strict=True))


def _union(spans: Iterable[Span]) -> list[Span]:
    return _covered(spans, 1)


def _without(spans: list[Span], holes: list[Span]) -> list[Span]:
    """Return the parts of `spans` outside `holes`. Both must be sorted and must not overlap themselves."""
    if not spans:
        return []
    edges = [spans[0][0], *(edge for hole in holes for edge in hole), spans[-1][1]]
    return _covered([*spans, *zip(edges[::2], edges[1::2], strict=True)], 2)


def _seconds(spans: Iterable[Span]) -> float:
    return round(sum((until - since).total_seconds() for since, until in spans), 2)
