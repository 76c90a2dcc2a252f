"""The checks of ordered keys, overrides and circuit breakers. Each yields one sentence per violation."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from itertools import pairwise
from typing import Final

from django_pgbus.limits.breakers.policy import EXCUSED_WAITS
from tools.chaos.causes import FREEZES, KILLS, Causes
from tools.chaos.control_checks import PER, RATES
from tools.chaos.key_order import NEVER, began_while_halted, claim_of, halts, leased_runs
from tools.chaos.mix.checks import Mixed, Override
from tools.chaos.mix.plans import LIMIT, LONGEST_WAIT, VARIANTS, Variant, declared_limit, limit_key, service
from tools.chaos.records import Move, Records, Run
from tools.chaos.tasks import FEW

PLANNED_STARTS: Final = timedelta(seconds=1)  # Starts that were planned before a rate was changed still happen.
OPENING: Final = timedelta(seconds=0.5)  # The opening of a breaker is recorded before it commits.
AT_MOST: Final = timedelta(seconds=LONGEST_WAIT)
# Beyond `at_most`: for probes that fail for other reasons, for a killed worker to return, and to run the backlog.
RECOVERY_MARGIN: Final = timedelta(seconds=6)


def _claim(records: Records, run: Run) -> tuple[Move, Move]:
    """Return the move that claimed a run's job, and the move that ended that claim. All jobs with a plan have ended."""
    claim, end = claim_of(records, run)
    assert end is not None
    return claim, end


def _in_turn(records: Records, mixed: Mixed) -> Iterator[tuple[Run, Run]]:
    """Yield each two consecutive runs of the jobs that one producer enqueued under one ordered key."""
    lines: dict[tuple[str, str], list[Run]] = defaultdict(list)
    for run in leased_runs(records, mixed.plans):
        plan = mixed.plans[run.id]
        variant = VARIANTS[plan["variant"]]
        redriven = any(move.place == "dead" and move.at < run.began for move in records.moves[run.id])
        if variant.ordered and "turn" in plan and not (redriven and variant.limit == "continue"):
            lines[limit_key(plan), plan["turn"][0]].append(run)
    for line in lines.values():
        yield from pairwise(line)


def order(records: Records, mixed: Mixed) -> Iterator[str]:
    """
    Yield each run of an ordered job that followed a run of a job that was enqueued later.

    The check compares the recorded runs of jobs from one producer. A redriven job is exempt unless it halted its key.
    """
    for first, second in _in_turn(records, mixed):
        if mixed.plans[first.id]["turn"] > mixed.plans[second.id]["turn"]:
            yield f"{first.limited}: #{second.id} ran at {second.began}, after the later job #{first.id}"


def _halting_keys(mixed: Mixed) -> dict[int, str]:
    return {id: limit_key(plan) for id, plan in mixed.plans.items() if VARIANTS[plan["variant"]].limit == "halt"}


def halted(records: Records, mixed: Mixed) -> Iterator[str]:
    """Yield each run that began while a dead letter had to halt its key."""
    return began_while_halted(records, _halting_keys(mixed))


def _periods(mixed: Mixed, key: str) -> list[tuple[Override, Override]]:
    """Return each override of a key, starting with none, together with the one that replaced it."""
    first, last = (Override(key, None, at, at) for at in (datetime.min.replace(tzinfo=UTC), NEVER))
    return list(pairwise([first, *(one for one in mixed.overrides if one.key == key), last]))


def over_the_override(records: Records, mixed: Mixed) -> Iterator[str]:
    """Yield each slot that was granted beyond every limit that can have applied. A lower limit takes no slot away."""
    for grant in mixed.grants:
        allowed = max(
            declared_limit(grant.key.split("-")[1]) if one.value is None else one.value
            for one, following in _periods(mixed, grant.key)
            if one.at <= grant.at and grant.since <= following.committed
        )
        if grant.held > allowed:
            yield f"{grant.key}: #{grant.id} got slot {grant.held} at {grant.at}, allowed {allowed}"


def over_the_rate_override(records: Records, mixed: Mixed) -> Iterator[str]:
    """Yield each period in which more jobs started than the override of their rate allowed."""
    causes = Causes(records.faults)
    for key in RATES:
        for one, following in _periods(mixed, key):
            if one.value is None:
                continue
            since, until = one.committed + PLANNED_STARTS, following.at
            started = [
                run.id
                for run in records.runs
                if run.kind == key and since < run.began - timedelta(seconds=run.lag or 0) and run.began < until
                if run.lag is not None and not causes.any(FREEZES, run.pid, one.at, run.began)
            ]
            if started and len(started) > one.value * ((until - since) // PER + 1):
                yield f"{key}: {started} started between {since} and {until}, allowed {one.value} in {PER}"


def _probes(records: Records, mixed: Mixed) -> Iterator[list[Run]]:
    """Yield the runs of the jobs that were claimed and began while their breaker was open, for each such period."""
    runs = [run for run in leased_runs(records, mixed.plans) if VARIANTS[mixed.plans[run.id]["variant"]].breaker]
    for key, since, until in mixed.open_breakers:
        yield [
            run
            for run in runs
            if service(mixed.plans[run.id]) == key
            and since + OPENING < _claim(records, run)[0].at
            and run.began < until
        ]


def probes_overlap(records: Records, mixed: Mixed) -> Iterator[str]:
    """Yield each probe that began while another of its breaker was running, and was not overdue."""
    for probes in _probes(records, mixed):
        for first, second in pairwise(probes):
            claim, after = _claim(records, first)
            if second.began < min(first.ended or NEVER, after.at, claim.at + AT_MOST):
                yield f"#{second.id} began at {second.began}, while the probe #{first.id} was running"


def probe_attempts(records: Records, mixed: Mixed) -> Iterator[str]:
    """Yield each failed probe that used an attempt, unless its excuse had run out or its process was lost."""
    causes = Causes(records.faults, records.runs)
    for probes in _probes(records, mixed):
        for run in probes:
            claim, after = _claim(records, run)
            if run.outcome != "refused" or after.attempts < claim.attempts or after.reason == "discarded":
                continue
            if sum(other.began < run.began for other in _refusals(records, run.id)) >= EXCUSED_WAITS:
                continue
            if not after.lapsed and not causes.any(KILLS, run.pid, run.began, after.at):
                yield f"#{run.id} failed as a probe at {run.began}, which counted as attempt {after.attempts}"


def _refusals(records: Records, id: int) -> list[Run]:
    return [run for run in records.runs if run.id == id and run.outcome == "refused"]


def _recoveries(records: Records, mixed: Mixed) -> Iterator[tuple[int, datetime, datetime]]:
    """
    Yield each healthy job that only its breaker can hold up, with a time from which its service worked, and its end.

    A job is left out if it was cancelled or lost its process, and a time if the next outage followed too soon.
    """
    plain = {Variant(mode, "", "", "", "breaker").name for mode in ("sync", "async", "transactional")}
    cancelled = records.cancelled()
    for id, plan in mixed.plans.items():
        moves = records.moves[id]
        if plan["variant"] not in plain or plan["behaviour"] != "succeed" or plan["children"] or plan["using"]:
            continue
        if id in cancelled or moves[0].place == "delayed" or any(move.lapsed or move.suspect for move in moves):
            continue
        outages = [(since, until) for key, since, until in mixed.outages if key == service(plan)]
        for start in [moves[0].at, *(until for _, until in outages if moves[0].at < until < moves[-1].at)]:
            if not any(since < start + AT_MOST + RECOVERY_MARGIN and start < until for since, until in outages):
                yield id, start, moves[-1].at


def slow_recovery(records: Records, mixed: Mixed) -> Iterator[str]:
    """
    Yield each healthy job that had not ended `at_most` and a margin after its enqueue or its service's return.

    A rejected job looks healthy until it has failed, so the first failure of each adds one wait.
    """
    rejected = {id: plan for id, plan in mixed.plans.items() if plan["behaviour"] == "rejected"}
    firsts = [
        (service(plan), min((run.began for run in _refusals(records, id)), default=NEVER))
        for id, plan in rejected.items()
    ]
    for id, start, ended in _recoveries(records, mixed):
        waits = 1 + sum(key == service(mixed.plans[id]) and start < at < ended for key, at in firsts)
        if ended > start + waits * AT_MOST + RECOVERY_MARGIN:
            yield f"#{id} ended {(ended - start).total_seconds():.1f} s after {start}, although its service worked"


def excused_forever(records: Records, mixed: Mixed) -> Iterator[str]:
    """Yield each job that always fails and has stored more failures than its excuse and its attempts allow."""
    for id, plan in mixed.plans.items():
        if plan["behaviour"] == "rejected" and (id, "retry") not in mixed.actions:
            stored = sum(_claim(records, run)[1].place != "line" for run in _refusals(records, id))
            if stored > EXCUSED_WAITS + FEW:
                yield f"#{id} failed {stored} times, allowed {EXCUSED_WAITS + FEW}"


def situations(records: Records, mixed: Mixed) -> dict[str, int]:
    """Count the situations without which these checks would pass untested."""
    pairs = list(_in_turn(records, mixed))
    probes = [run for period in _probes(records, mixed) for run in period]
    paused = [one.key for one in mixed.overrides if one.value == 0]
    return {
        "ordered successors": sum(first.id != second.id for first, second in pairs),
        "ordered repeats": sum(first.id == second.id for first, second in pairs),
        "halts": len(list(halts(records, _halting_keys(mixed)))),
        "paused limits": sum(key not in RATES for key in paused),
        "paused rates": sum(key in RATES for key in paused),
        "slots above the declared limit": sum(grant.held > LIMIT for grant in mixed.grants),
        "failed probes": sum(run.outcome == "refused" for run in probes),
        "jobs that outlasted an outage": sum(
            start > records.moves[id][0].at for id, start, _ in _recoveries(records, mixed)
        ),
        "rejected dead letters": sum(
            plan["behaviour"] == "rejected" and any(move.place == "dead" for move in records.moves[id])
            for id, plan in mixed.plans.items()
        ),
    }


def untested(records: Records, mixed: Mixed) -> Iterator[str]:
    """Yield each situation that never occurred."""
    for name, count in situations(records, mixed).items():
        if not count:
            yield f"the run had no {name}"


CHECKS: Final[dict[str, Callable[[Records, Mixed], Iterator[str]]]] = {
    "order": order,
    "halted": halted,
    "over-the-override": over_the_override,
    "over-the-rate-override": over_the_rate_override,
    "probes-overlap": probes_overlap,
    "probe-attempts": probe_attempts,
    "slow-recovery": slow_recovery,
    "excused-forever": excused_forever,
    "untested-keys": untested,
}


def check(records: Records, mixed: Mixed) -> dict[str, list[str]]:
    """Return the violations by check."""
    return {name: list(find(records, mixed)) for name, find in CHECKS.items()}
