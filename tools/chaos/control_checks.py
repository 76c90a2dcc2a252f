"""
The checks for cancelled, expiring, rate-limited, debounced and replaced jobs. Each yields one sentence per violation.

All times come from the database's clock.

A start is recorded slightly after it happens, so `started_late` and `over_the_rate` treat it as a range, which
`_earliest_start` defines. They fail only if every time in the range is a violation.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from datetime import datetime, timedelta
from itertools import pairwise
from typing import Final, NamedTuple

from tools.chaos.causes import FREEZES, KILLS, LOSSES, RESTARTS, STOPS, Causes
from tools.chaos.key_order import NEVER
from tools.chaos.records import Move, Records, Run
from tools.chaos.steps import DEAF, HEARD
from tools.chaos.victims import victims


class Rate(NamedTuple):
    """A rate limit with the period `PER`."""

    to: int
    burst: int


PER: Final = timedelta(seconds=2)
RATES: Final = {  # by kind
    "rate_even": Rate(to=5, burst=1),
    "rate_burst": Rate(to=5, burst=3),
    "rate_busy": Rate(to=20, burst=1),
}
WINDOWS: Final = (1, 10)  # in periods. The longer one shows an excess that is smaller than the uncertainty of a start.
WAIT: Final = timedelta(seconds=1)  # of the debounced task
AT_MOST: Final = timedelta(seconds=2)
RETRY_DELAY: Final = timedelta(seconds=0.2)  # also of a snooze
# The time allowed from the worker's last check of a token or deadline to the task's first line, on a busy machine.
CALL_LAG: Final = timedelta(seconds=0.25)
# A worker counts the time since it sent its claim, so it overestimates a job's age by the claim's way to the database.
CLAIM_LAG: Final = timedelta(seconds=0.08)


def cancel_ignored(records: Records) -> Iterator[str]:
    """Yield each job that was claimed or retried after its cancellation, or started although it was waiting then."""
    causes, runs = Causes(records.faults), records.runs_of()
    for id, at in records.cancelled().items():
        moves = records.moves.get(id, [])
        for move in moves:
            if move.at > at and move.place != "archive":
                yield f"#{id} was cancelled at {at}, but was {'claimed' if move.leased else move.place} at {move.at}"
        before = [move for move in moves if move.at <= at and move.place != "archive"]
        if not before or before[-1].leased:
            continue
        for run in runs.get(id, []):
            # A frozen process can still start a job that was taken from it before the cancellation.
            claim = _claim(records, run)
            stale = claim is not None and claim.at < at and causes.any(FREEZES | RESTARTS, run.pid, claim.at, at)
            if run.began > at and not stale:
                yield f"#{id} was cancelled at {at} while it waited, but started at {run.began}"


def cancel_late(records: Records) -> Iterator[str]:
    """Yield each run that continued for too long after its cancellation, although its process could have learned of it."""
    causes, cancelled = Causes(records.faults), records.cancelled()
    for run in records.runs:
        if (at := cancelled.get(run.id)) is None or run.ended is None:
            continue
        if run.ended > max(at, run.began) + HEARD and not causes.any(DEAF | LOSSES, run.pid, run.began, run.ended):
            yield f"#{run.id} was cancelled at {at}, but ran until {run.ended}; {causes.told(run.pid, at, run.ended)}"


def cancel_outcomes(records: Records) -> Iterator[str]:
    """Yield each refused cancellation of a live job, and each run that saw a cancellation that did not take effect."""
    for cancel in records.cancels:
        moves = records.moves.get(cancel.id, [])
        if not cancel.accepted and not any(m.place in {"archive", "dead"} and m.at <= cancel.at for m in moves):
            yield f"#{cancel.id} had not ended at {cancel.at}, but cancel() returned False"
    for run in records.runs:
        endings = [ending.how for ending in records.endings.get(run.id, [])]
        if run.outcome == "cancelled" and endings != ["discarded"]:
            yield f"#{run.id} saw its cancellation at {run.ended}, but ended as {endings}"


def unreleased(records: Records) -> Iterator[str]:
    """Yield each slot or key that outlived the transaction that discarded its job, or delayed a releasing job."""
    yield from records.unreleased


def batch_failures(records: Records) -> Iterator[str]:
    """Yield each batch whose failure count differs from its number of dead, cancelled and expired jobs."""
    failed = Counter(
        sent.batch
        for id, sent in records.sent.items()
        if any(ending.how != "succeeded" for ending in records.endings.get(id, []))
    )
    for batch, counted in records.failed_in_batch.items():
        if counted != failed[batch]:
            yield f"batch {batch} counts {counted} failed jobs, expected {failed[batch]}"


def started_late(records: Records) -> Iterator[str]:
    """Yield each run that started after its job's deadline."""
    causes = Causes(records.faults)
    for run in records.runs:
        if (deadline := records.deadlines.get(run.id)) and _earliest_start(records, run, causes) > deadline.latest:
            yield f"#{run.id} had the deadline {deadline.latest}, but started at {run.began} (lag {run.lag})"


def expired_early(records: Records) -> Iterator[str]:
    """Yield each job that expired before its deadline, unless its retry or snooze would have been due after it."""
    ran, killed = {(run.id, run.delivery): run for run in records.runs}, victims(records)
    for id, deadline in records.deadlines.items():
        for move in records.moves.get(id, []):
            if move.reason != "expired":
                continue
            run = ran.get((id, move.delivery))
            was_killed = (id, move.delivery) in killed
            if run is not None and run.outcome not in {"failed", "snoozed"} and not was_killed:
                yield f"#{id} expired at {move.at}, although its run had started and neither failed nor snoozed"
            elif move.at + CLAIM_LAG + (RETRY_DELAY if run or was_killed else timedelta()) < deadline.earliest:
                yield f"#{id} had the deadline {deadline.earliest}, but expired at {move.at}"


def over_the_rate(records: Records) -> Iterator[str]:
    """
    Yield each window that contains too many starts, wherever each start lay within its possible range.

    One period may contain `to + burst - 1` starts, and ten periods ten times as many.
    """
    causes = Causes(records.faults)
    for kind, rate in RATES.items():
        starts = sorted((_earliest_start(records, r, causes), r.began, r.id) for r in records.runs if r.kind == kind)
        for periods in WINDOWS:
            allowed, window = periods * (rate.to + rate.burst - 1), periods * PER
            for index, (since, _, _) in enumerate(starts):
                inside = [id for _, began, id in starts[index:] if began < since + window]
                if len(inside) > allowed:
                    yield f"{kind}: {len(inside)} starts in {window} from {since}, allowed {allowed}: {inside}"


def rate_attempts(records: Records) -> Iterator[str]:
    """Yield each claim of a rate-limited job that cost an attempt without a run, unless its process or child was lost."""
    causes = Causes(records.faults, records.runs)
    # A child can be killed after its job has started, but before the job has recorded its run.
    ran = {(run.id, run.delivery) for run in records.runs} | victims(records)
    pids = records.worker_pids()
    for id, sent in records.sent.items():
        if sent.kind not in RATES:
            continue
        for claim, after in pairwise(records.moves.get(id, [])):
            if not claim.leased or (id, claim.delivery) in ran or after.attempts < claim.attempts or after.lapsed:
                continue
            pid = pids.get(claim.worker)  # None if the process died before it recorded any run
            if after.place != "line" or (pid is not None and not causes.any(KILLS | STOPS, pid, claim.at, after.at)):
                yield f"#{id}: delivery {claim.delivery} did not run, but counts as attempt {after.attempts}"


def debounce_early(records: Records) -> Iterator[str]:
    """
    Yield each debounced job that started before `wait` had passed since its call, or `at_most` since one that it replaced.

    A replaced call whose own wait was over before the next call also makes the job due.
    """
    runs, replaced = records.runs_of(), records.replaced()
    calls = {call.id: call for call in records.calls if records.sent[call.id].kind == "debounced"}
    for id in calls.keys() & runs.keys():
        merged = [id]
        for job in merged:  # The list grows, because a replaced job may have replaced others.
            merged += replaced.get(job, [])
        burst = [calls[job] for job in sorted(merged) if job in calls]
        dues = [calls[id].since + WAIT, *(call.since + AT_MOST for call in burst)]
        dues += [one.since + WAIT for one, later in pairwise(burst) if one.since + WAIT <= (later.committed or NEVER)]
        if runs[id][0].began < min(dues):
            yield f"#{id} was due at {min(dues)} or later, but started at {runs[id][0].began}"


def replaced_wrongly(records: Records) -> Iterator[str]:
    """Yield each replaced job that had to be kept, or whose successor is no newer job of its key or lacks its attempts."""
    ran = {(run.id, run.delivery) for run in records.runs}
    for id, successor in records.successors.items():
        sent = records.sent.get(id)
        *_, before, archived = records.moves[id]
        if sent is None or sent.kind not in {"keep_last", "debounced"}:
            yield f"#{id} was replaced, but its task has neither keep_last nor debounce"
        elif sent.batch is not None:
            yield f"#{id} was replaced, but belongs to batch {sent.batch}"
        elif before.leased and (id, before.delivery) in ran:
            yield f"#{id} was replaced at {archived.at}, but ran under that claim"
        elif successor <= id or successor not in records.sent or records.sent[successor].key != sent.key:
            yield f"#{id} was replaced by #{successor}, which is not a newer job of {sent.key}"
        elif all(move.attempts < archived.attempts for move in records.moves[successor]):
            yield f"#{id} was replaced by #{successor}, which did not inherit its {archived.attempts} attempts"


def replaced_lost(records: Records) -> Iterator[str]:
    """Yield each replaced job whose successor neither started a successful run afterwards nor was replaced in turn."""
    runs = records.runs_of()
    for id, successor in records.successors.items():
        at = records.moves[id][-1].at
        ran = any(run.outcome == "succeeded" and run.began > at for run in runs.get(successor, []))
        if not ran and successor not in records.successors:
            yield f"#{id} was replaced by #{successor} at {at}, but no later run of that job succeeded"


def _claim(records: Records, run: Run) -> Move | None:
    return next((move for move in records.moves.get(run.id, []) if move.leased and move.delivery == run.delivery), None)


def _earliest_start(records: Records, run: Run, causes: Causes) -> datetime:
    """
    Return the earliest time at which the worker can have decided to start the run. The latest is `run.began`.

    The range reaches back from the record by the time that the task measured for writing it, plus `CALL_LAG`, but never
    past the claim. It begins at the claim if the process was stopped or starved, or died before it stored the
    measurement.
    """
    claim = _claim(records, run)
    claimed = run.began if claim is None else claim.at
    if run.lag is None or causes.any(FREEZES, run.pid, claimed, run.began):
        return claimed
    return max(claimed, run.began - timedelta(seconds=run.lag) - CALL_LAG)
