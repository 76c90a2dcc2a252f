"""
The checks that the jobs of a key run in their order. Each yields one sentence per violation.

They ignore a run that began after its job had been taken from its process, as happens to a process that was frozen.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from datetime import UTC, datetime
from itertools import pairwise
from typing import Final

from tools.chaos.records import Call, Move, Records, Run

NEVER: Final = datetime.max.replace(tzinfo=UTC)


def claim_of(records: Records, run: Run) -> tuple[Move, Move | None]:
    """Return the move that claimed a run's job, and the move that ended that claim, if one did."""
    moves = records.moves[run.id]
    claim = next(move for move in moves if move.leased and move.delivery == run.delivery)
    later = moves[moves.index(claim) + 1 :]
    return claim, next((move for move in later if not move.leased or move.delivery != run.delivery), None)


def leased_runs(records: Records, ids: Collection[int]) -> list[Run]:
    """Return the runs of these jobs by their start, except those that began after their claim had ended."""
    runs = [run for run in records.runs if run.id in ids and run.delivery is not None]
    leased = [run for run in runs if (end := claim_of(records, run)[1]) is None or end.at >= run.began]
    return sorted(leased, key=lambda run: run.began)


def halts(records: Records, ids: Collection[int]) -> Iterator[tuple[int, datetime, datetime]]:
    """Yield each time that one of these jobs was a dead letter, with the start and the end of that time."""
    for id in ids:
        moves = records.moves.get(id, [])
        for index, move in enumerate(moves):
            if move.place == "dead":
                yield id, move.at, moves[index + 1].at if index + 1 < len(moves) else NEVER


def began_while_halted(records: Records, keys: Mapping[int, str]) -> Iterator[str]:
    """Yield each run that began while its key had a dead letter. `keys` has the key of each job that halts."""
    runs = leased_runs(records, keys)
    for id, since, until in halts(records, keys):
        for run in runs:
            if keys[run.id] == keys[id] and since < run.began < until:
                yield f"{keys[id]}: #{run.id} began at {run.began}, while #{id} was a dead letter"


def ordered_keys(records: Records) -> dict[int, str]:
    """Return the key of each job of the kind `ordered`."""
    return {id: sent.key for id, sent in records.sent.items() if sent.kind == "ordered" and sent.key}


def halted(records: Records) -> Iterator[str]:
    """Yield each run of an ordered job that began while its key had a dead letter."""
    return began_while_halted(records, ordered_keys(records))


def order(records: Records) -> Iterator[str]:
    """Yield each run of an ordered job that followed a run of a later one. A key has one producer, so ids give the order."""
    keys = ordered_keys(records)
    lines: dict[str, list[Run]] = defaultdict(list)
    for run in leased_runs(records, keys):
        lines[keys[run.id]].append(run)
    for key, line in lines.items():
        for first, second in pairwise(line):
            if second.id < first.id:
                yield f"{key}: #{second.id} ran at {second.began}, after the later job #{first.id}"


def _runs_of_calls(records: Records) -> dict[str, list[tuple[Run, Call]]]:
    """Return the runs of each key with `debounce` or `keep_last`, each with the call whose argument it got."""
    calls = {call.argument: call for call in records.calls}
    found = defaultdict(list)
    for run in leased_runs(records, {call.id for call in records.calls}):
        if call := calls.get(run.argument or ""):
            found[call.key].append((run, call))
    return found


def older_after_newer(records: Records) -> Iterator[str]:
    """Yield each run of a call that began after a run of a newer call of its key. `two-holders` finds their overlaps."""
    for key, line in _runs_of_calls(records).items():
        newest: tuple[Run, Call] | None = None
        for run, call in line:
            if newest and call.precedes(newest[1]):
                yield f"{key}: #{run.id} ran with the call of {call.at} at {run.began}, after the newer #{newest[0].id}"
            if newest is None or (call.since, call.at) > (newest[1].since, newest[1].at):
                newest = run, call


def call_lost(records: Records) -> Iterator[str]:
    """Yield each call after which no run of its key began and succeeded, except with the argument of an older call."""
    lines = _runs_of_calls(records)
    for call in records.calls:
        succeeded = (ran for run, ran in lines.get(call.key, []) if run.began > call.at and run.outcome == "succeeded")
        if all(ran.precedes(call) for ran in succeeded):
            yield f"{call.key}: neither #{call.id}, called at {call.at}, nor a newer call succeeded afterwards"


def situations(records: Records) -> dict[str, int]:
    """Count the situations without which these checks would pass untested."""
    runs = [pair for line in _runs_of_calls(records).values() for pair in pairwise(line)]
    return {
        "halts of ordered keys": len(list(halts(records, ordered_keys(records)))),
        "failed runs that a newer call followed": sum(
            run.outcome == "failed" and call.precedes(following) for (run, call), (_, following) in runs
        ),
    }
