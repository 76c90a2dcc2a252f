"""What each move of a job may do to its delivery number and its attempts (the table of transitions), and its lease."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta
from itertools import pairwise
from typing import Final

from tools.chaos.causes import KILLS, LATE, LOSSES, SILENCES, STOPS, Causes
from tools.chaos.records import Move, Records, Run
from tools.chaos.victims import victims

HEARD: Final = timedelta(seconds=2)  # a second, and one for a machine that others use
DEAF: Final = SILENCES | {"delay", "cut", "drop"}  # what was asked before the pause is answered after it


def _steps(records: Records) -> Iterator[tuple[Move, Move]]:
    for moves in records.moves.values():
        yield from pairwise(moves)


def _is_redrive(before: Move, after: Move) -> bool:
    return before.place == "dead" and after.place != "archive"


def _last_inheritances(records: Records) -> dict[int, datetime]:
    """Return when each successor last replaced a job. Until then, it can inherit attempts and a claim."""
    return {successor: max(records.moves[id][-1].at for id in ids) for successor, ids in records.replaced().items()}


def deliveries(records: Records) -> Iterator[str]:
    """Yield each move at which a delivery number fell, rose twice or changed otherwise than the move allows."""
    inherited_at = _last_inheritances(records)
    for before, after in _steps(records):
        risen = after.delivery - before.delivery
        if after.leased and before.at < inherited_at.get(after.id, before.at) and risen >= int(not before.leased):
            continue
        if after.leased:
            allowed = {1}
            if before.leased:
                allowed = set()  # it was not in the line between
        elif before.leased and after.place == "line":
            allowed = {0, 1} if after.lapsed else {1}
        elif before.leased and after.place == "parked":
            allowed = {0, 1}
        elif _is_redrive(before, after):
            allowed = {1}
        else:
            allowed = {0}
        if risen not in allowed:
            yield f"#{after.id}: {_told(before)}, then {_told(after)}"


def attempts(records: Records) -> Iterator[str]:
    """
    Yield each move that counted something that is not an attempt, or lost an attempt.

    The count must restart after a finished step and after a redrive.
    """
    outcomes = {(run.id, run.delivery): run.outcome for run in records.runs}
    outcomes |= dict.fromkeys(victims(records), "failed")
    inherited_at = _last_inheritances(records)
    for before, after in _steps(records):
        counted = after.attempts - before.attempts
        if before.at < inherited_at.get(after.id, before.at) and counted >= int(after.leased and not before.leased):
            continue
        if after.leased:
            allowed = {1}
        elif _is_redrive(before, after):
            allowed = {-before.attempts}
        elif not before.leased:
            allowed = {0}
        elif after.place == "line":
            allowed = {0, -1}
        elif after.place == "parked" or after.reason in {"snoozed", "owned", "skipped"}:
            allowed = {-1}
        elif after.reason == "expired":
            allowed = {0} if outcomes.get((before.id, before.delivery)) == "failed" else {-1}
        elif after.reason == "discarded":
            # A cancelled job gets its attempt back if it was about to be parked or snoozed.
            allowed = {0, -1} if outcomes.get((before.id, before.delivery), "snoozed") == "snoozed" else {0}
        elif after.place == "dead":
            allowed = {0, -1}  # the check comes first: it was claimed, and not run
        else:
            allowed = {0}
        if before.leased and (before.id, before.delivery) in records.finished_steps:
            # A finished step makes its run the first attempt. A job that ends with this run may keep its count.
            restarted = {change + 1 - before.attempts for change in allowed}
            allowed = restarted | allowed if after.place == "archive" else restarted
        if counted not in allowed or after.attempts < 0:
            yield f"#{after.id}: {_told(before)}, then {_told(after)}"


def counted(records: Records) -> Iterator[str]:
    """Yield each attempt that counts as failed and was no failed run, and each failed run that does not count."""
    causes = Causes(records.faults, records.runs)
    ran = {(run.id, run.delivery): run for run in records.runs}
    pids = records.worker_pids()
    killed = victims(records)
    for before, after in _steps(records):
        if not before.leased or before.id not in records.sent or (before.id, before.delivery) in killed:
            continue  # what handlers of events do is counted elsewhere
        run = ran.get((before.id, before.delivery))
        if after.place == "delayed" and after.reason == "retry":
            if run is None and not _never_began(
                records.sent[after.id].kind, pids.get(before.worker), before, after, causes
            ):
                yield f"#{after.id}: delivery {before.delivery} failed without a run; {_told(before)}, {_told(after)}"
            elif run is not None and run.outcome in {"succeeded", "snoozed"} and not _may_fail(run, after, causes):
                yield f"#{after.id}: delivery {before.delivery} {run.outcome}, and counts as failed; {_told(after)}"
        elif (
            run is not None
            and run.outcome == "failed"
            and after.attempts < (1 if (run.id, run.delivery) in records.finished_steps else before.attempts)
            and not after.lapsed
            and not causes.any(KILLS | STOPS | LOSSES, run.pid, run.began, after.at)
        ):
            yield f"#{after.id}: delivery {before.delivery} failed, and does not count; {_told(after)}"


def _never_began(kind: str, pid: int | None, claim: Move, after: Move, causes: Causes) -> bool:
    """Return whether it failed before it ran: its version does not know it, or its transaction could not begin."""
    if kind == "transactional":
        return pid is not None and causes.any(LOSSES | SILENCES, pid, claim.at, after.at)
    return kind == "old_new"


def _may_fail(run: Run, after: Move, causes: Causes) -> bool:
    """It was done, but its transaction was lost with its session."""
    return run.kind == "transactional" and causes.any(LOSSES | SILENCES, run.pid, run.began, after.at)


def lapsed(records: Records) -> Iterator[str]:
    """Yield each lease that expired although no fault affected its process."""
    causes = Causes(records.faults, records.runs)
    pids = records.worker_pids()
    names = KILLS | STOPS | LOSSES | SILENCES
    for before, after in _steps(records):
        if not after.lapsed or not before.leased or (pid := pids.get(before.worker)) is None:
            continue
        if not causes.any(names, pid, before.at - timedelta(seconds=1), after.at):
            happened = causes.told(pid, before.at, after.at)
            yield f"#{after.id}: {_told(before)}, then {_told(after)}; {happened}"


def suspects(records: Records) -> Iterator[str]:
    """
    In a run with process pools, yield each job that was blamed for a crash although its worker process was unharmed.

    A job is blamed if it becomes a suspect, or is requeued without getting its attempt back.
    """
    causes, pids = Causes(records.faults, records.runs), records.worker_pids()
    for before, after in _steps(records) if records.children else ():
        if not before.leased or after.place != "line" or after.leased or (pid := pids.get(before.worker)) is None:
            continue
        is_blamed = after.suspect > before.suspect or after.attempts == before.attempts
        if is_blamed and not causes.any(KILLS | STOPS | LOSSES | SILENCES, pid, before.at - LATE, after.at):
            yield f"#{after.id}: {_told(before)}, then {_told(after)}; {causes.told(pid, before.at, after.at)}"


def paused(records: Records) -> Iterator[str]:
    """Yield each claim from a queue that had been paused for `HEARD`, unless a fault kept the news from its process."""
    causes = Causes(records.faults, records.runs)
    pids = records.worker_pids()
    if not records.pauses:
        return
    for moves in records.moves.values():
        for move in moves:
            if not move.leased:
                continue
            for queue, since, until in records.pauses:
                start = since + HEARD
                if queue == move.queue and start < move.at < until:
                    pid = pids.get(move.worker)
                    if pid is None or not causes.any(DEAF, pid, since, move.at):
                        happened = causes.told(pid, since, move.at) if pid else "a process that ran nothing"
                        yield f"#{move.id} was claimed in {queue}, paused at {since}: {_told(move)}; {happened}"


def _told(move: Move) -> str:
    where = "leased" if move.leased else "lapsed" if move.lapsed else move.place
    reason = f" ({move.reason})" if move.reason else ""
    return f"{where}{reason} at {move.at:%H:%M:%S.%f}, delivery {move.delivery}, attempts {move.attempts}"
