"""
The basic checks of jobs, and `CHECKS`, which gives each check of jobs its name in the report.

Each check is a pure function of the records. It yields one sentence per violation, which names the jobs and the times.
tests/tools/test_chaos_checks.py shows that the checks can fail.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator
from datetime import datetime
from itertools import pairwise
from typing import Final

from tools.chaos import control_checks, key_order, steps, usage
from tools.chaos.causes import KILLS, LOSSES, STOPS, Causes
from tools.chaos.records import Ending, Move, Records, Run
from tools.chaos.resources import connections_leaked, memory_grown
from tools.chaos.samples import Samples

DIES: Final = frozenset({"always", "poison", "batch_dies"})  # kinds that must become dead letters
FEW: Final = 3  # attempts that they have


def lost(records: Records) -> Iterator[str]:
    """Yield each job that was sent and did not end, or ended twice."""
    for id, sent in records.sent.items():
        endings = records.endings.get(id, [])
        if not endings:
            yield f"#{id} ({sent.kind}) was sent, and is {_last(records.moves.get(id, []))}"
        elif len(endings) > 1:
            yield f"#{id} ({sent.kind}) ended {len(endings)} times: {endings}"


def rolled_back(records: Records) -> Iterator[str]:
    """Yield each job that is there though its enqueue was rolled back."""
    ran = {run.id for run in records.runs}
    for id in sorted(records.undone):
        if id in ran or id in records.endings or id in records.moves:
            yield f"#{id} was rolled back, and {'ran' if id in ran else 'is there'}: {_last(records.moves.get(id, []))}"


def stranded(records: Records) -> Iterator[str]:
    """Yield each job that is still ready, running, delayed or parked at the end."""
    yield from records.left


def held(records: Records) -> Iterator[str]:
    """Yield each slot or key that is still held at the end."""
    yield from records.held


def duplicated(records: Records) -> Iterator[str]:
    """Yield each job that ran twice in one delivery, or ran again without a cause."""
    causes = Causes(records.faults, records.runs)
    for id, runs in records.runs_of().items():
        moves = records.moves.get(id, [])
        for run, following in pairwise(runs):
            if run.delivery == following.delivery and run.delivery is not None:
                yield f"#{id} ({run.kind}) ran twice under delivery {run.delivery}: {_told(run)}, {_told(following)}"
            elif not explained(run, following, moves, causes):
                yield f"#{id} ({run.kind}) {_told(run)}, then again {_told(following)}; {_story(moves)}"


def explained(run: Run, following: Run, moves: list[Move], causes: Causes) -> bool:
    """
    Return whether a failure, snooze, kill, shutdown or expired lease explains why the job ran again.

    A lost connection excuses a second run only for a transactional job.
    """
    if run.outcome in {"failed", "snoozed", "refused"}:
        return True
    if any(move.lapsed and run.delivery in {move.delivery, move.delivery - 1} for move in moves):
        return True  # why, is asked by `lapsed`
    names = KILLS | STOPS | (LOSSES if run.kind == "transactional" else frozenset())
    return causes.any(names, run.pid, run.began, following.began)


def over_the_limit(records: Records) -> Iterator[str]:
    """Yield each time at which more runs were active than a limit allows. `overlaps` defines an active run."""
    yield from records.over_the_limit


def two_holders(records: Records) -> Iterator[str]:
    """Yield each time at which two runs with one uniqueness key were active."""
    yield from records.two_holders


def two_alive(records: Records) -> Iterator[str]:
    """Yield each pair of jobs of one `until_executed` key that were there at once."""
    lives: dict[str, list[tuple[datetime, datetime | None, int]]] = defaultdict(list)
    for id, sent in records.sent.items():
        if (
            sent.key is not None
            and sent.kind not in {"keep_last", "debounced", "ordered"}
            and (moves := records.moves.get(id))
        ):
            ended = next((move.at for move in moves if move.place in {"archive", "dead"}), None)
            lives[sent.key].append((moves[0].at, ended, id))
    cancelled = records.cancelled()
    for key, of_key in lives.items():
        of_key.sort(key=lambda life: life[0])
        for (_, ended, id), (began, _, other) in pairwise(of_key):
            # A new job is parked behind a cancelled one that still runs. `two_holders()` checks their runs.
            if id in cancelled and cancelled[id] <= began:
                continue
            if ended is None or began < ended:
                yield f"{key}: #{other} was enqueued at {began}, #{id} was there until {ended}"


def effects(records: Records) -> Iterator[str]:
    """Yield each transactional job whose effect is not there exactly once."""
    for id, sent in records.sent.items():
        if sent.kind == "transactional" and records.endings.get(id) and records.effects[id] != 1:
            yield f"#{id} had its effect {records.effects[id]} times; {_story(records.moves.get(id, []))}"
    for id in records.effects.keys() - records.sent.keys():
        yield f"#{id} had an effect, and was never sent"


def wrong_endings(records: Records) -> Iterator[str]:
    """
    Yield each job that wrongly succeeded, wrongly became a dead letter, or died after the wrong number of attempts.

    A job may be discarded only if it was cancelled or has a successor, and may expire only if it has a deadline.
    """
    cancelled = records.cancelled()
    for id, sent in records.sent.items():
        for ending in records.endings.get(id, []):
            if (ending.how == "discarded" and id in cancelled) or (ending.how == "expired" and id in records.deadlines):
                continue  # `control_checks` checks the time of these endings.
            if ending.how == "discarded" and id in records.successors:
                continue  # `control_checks` checks whether the job could be replaced.
            if sent.kind in DIES:
                if ending.place != "dead" or not FEW <= ending.attempts <= FEW + 1:
                    yield f"#{id} ({sent.kind}) should have died after {FEW} attempts: {_ended(ending)}"
            elif ending.place != "archive" or ending.how != "succeeded":
                yield f"#{id} ({sent.kind}) should have succeeded: {_ended(ending)}; {_story(records.moves.get(id, []))}"


def unearned(records: Records) -> Iterator[str]:
    """Yield each job that is archived as succeeded though no run of that delivery did, or while it still ran."""
    earned = {(run.id, run.delivery): run.ended for run in records.runs if run.outcome == "succeeded"}
    for id, sent in records.sent.items():
        archived = [move.at for move in records.moves.get(id, []) if move.place == "archive"]
        for ending in records.endings.get(id, []):
            ended = earned.get((id, ending.delivery))
            if ending.how == "succeeded" and (ended is None or any(at < ended for at in archived)):
                until = f"ended at {ended:%H:%M:%S.%f}" if ended else "did not run to its end"
                told = f"#{id} ({sent.kind}) succeeded under delivery {ending.delivery}, which {until}"
                yield f"{told}; {_story(records.moves.get(id, []))}"


def poisoned(records: Records) -> Iterator[str]:
    """Yield each job that killed more processes than its maximum attempts plus one."""
    for id, runs in records.runs_of().items():
        if runs[0].kind == "poison" and len(runs) > FEW + 1:
            yield f"#{id} ran {len(runs)} times: {_story(records.moves.get(id, []))}"


def unbalanced(records: Records) -> Iterator[str]:
    """Yield each batch whose final counts are wrong, or whose callbacks did not occur exactly once."""
    yield from records.batches


CHECKS: Final[dict[str, Callable[[Records], Iterator[str]]]] = {
    "lost": lost,
    "rolled-back": rolled_back,
    "stranded": stranded,
    "held": held,
    "duplicated": duplicated,
    "over-the-limit": over_the_limit,
    "two-holders": two_holders,
    "two-alive": two_alive,
    "effects": effects,
    "endings": wrong_endings,
    "unearned": unearned,
    "poison": poisoned,
    "batches": unbalanced,
    "deliveries": steps.deliveries,
    "attempts": steps.attempts,
    "counted": steps.counted,
    "lapsed": steps.lapsed,
    "suspects": steps.suspects,
    "paused": steps.paused,
    "cancel-ignored": control_checks.cancel_ignored,
    "cancel-late": control_checks.cancel_late,
    "cancel-outcomes": control_checks.cancel_outcomes,
    "unreleased": control_checks.unreleased,
    "batch-failures": control_checks.batch_failures,
    "started-late": control_checks.started_late,
    "expired-early": control_checks.expired_early,
    "over-the-rate": control_checks.over_the_rate,
    "rate-unused": usage.rate_unused,
    "slot-idle": usage.slot_idle,
    "rate-attempts": control_checks.rate_attempts,
    "debounce-early": control_checks.debounce_early,
    "replaced-wrongly": control_checks.replaced_wrongly,
    "replaced-lost": control_checks.replaced_lost,
    "order": key_order.order,
    "halted": key_order.halted,
    "older-after-newer": key_order.older_after_newer,
    "call-lost": key_order.call_lost,
}


def check(records: Records, samples: Samples, *, processes: int) -> dict[str, list[str]]:
    """Return for each check what is wrong."""
    wrong = {name: list(found(records)) for name, found in CHECKS.items()}
    wrong["batch-counts"] = samples.unbalanced
    wrong["connections"] = list(connections_leaked(samples, processes))
    wrong["memory"] = list(memory_grown(samples))
    return wrong


def _told(run: Run) -> str:
    end = f"{run.outcome} at {run.ended:%H:%M:%S.%f}" if run.ended else "no end"
    return f"delivery {run.delivery} of process {run.pid} from {run.began:%H:%M:%S.%f}, {end}"


def _ended(ending: Ending) -> str:
    return f"{ending.place}, {ending.how}, {ending.attempts} attempts, delivery {ending.delivery}"


def _last(moves: list[Move]) -> str:
    return f"{moves[-1].place} since {moves[-1].at}" if moves else "nowhere, and never was"


def _story(moves: list[Move]) -> str:
    """Return a job's last moves, each as its place, delivery/attempts and time."""
    return " > ".join(
        f"{'leased' if move.leased else 'LAPSED' if move.lapsed else move.place}"
        f"{f' {move.reason}' if move.reason else ''} {move.delivery}/{move.attempts} {move.at:%M:%S.%f}"[:-3]
        for move in moves[-8:]
    )
