"""The checks of the mix scenario report each kind of violation, and accept a correct run."""

from __future__ import annotations

from collections import Counter
from datetime import UTC, datetime, timedelta

import pytest

from tools.chaos.mix import checks, key_checks
from tools.chaos.mix.plans import Plan, Variant, limit_key
from tools.chaos.records import Call, Cancel, Ending, Move, Records, Run

pytestmark = pytest.mark.release

NOW = datetime(2026, 1, 1, tzinfo=UTC)


def one_job(how, *, mode="sync", behaviour="succeed", attempts=1, **more):
    plan = Plan(
        variant=Variant(mode, "", "", "").name,
        token="token",
        key="key",
        behaviour=behaviour,
        seconds=0,
        using={},
        previous=None,
        children=[],
    )
    ending = Ending("dead" if how == "exhausted" else "archive", how, attempts, 1, "task")
    return Records(endings={1: [ending]}, **more), checks.Mixed(plans={1: plan})


@pytest.mark.parametrize(
    ("how", "options", "violations"),
    [
        ("succeeded", {}, 0),
        ("succeeded", {"behaviour": "fail"}, 1),
        ("exhausted", {}, 1),
        ("exhausted", {"behaviour": "fail"}, 0),
        ("exhausted", {"behaviour": "fail", "attempts": 9}, 1),
        ("exhausted", {"behaviour": "fail", "cancels": [Cancel(1, True, NOW)]}, 1),
        ("expired", {}, 1),
        ("discarded", {}, 1),
        ("discarded", {"cancels": [Cancel(1, True, NOW)]}, 0),
    ],
)
def test_an_ending_needs_a_cause(how, options, violations):
    assert len(list(checks.endings(*one_job(how, **options)))) == violations


@pytest.mark.parametrize(("cancelled", "violations"), [(2, 0), (3, 1)])
def test_a_link_is_discarded_if_the_link_before_it_was_cancelled_too_late(cancelled, violations):
    records, mixed = one_job("discarded", cancels=[Cancel(cancelled, True, NOW)])
    mixed.links = {1: 2}
    assert len(list(checks.endings(records, mixed))) == violations


@pytest.mark.parametrize(
    ("how", "rows", "violations"), [("succeeded", 1, 0), ("succeeded", 0, 1), ("succeeded", 2, 1), ("discarded", 1, 1)]
)
def test_a_transactional_job_has_one_effect_only_if_it_succeeded(how, rows, violations):
    assert len(list(checks.effects(*one_job(how, mode="transactional", effects=Counter({1: rows}))))) == violations


@pytest.mark.parametrize("exists", [True, False])
@pytest.mark.parametrize("how", ["succeeded", "exhausted"])
def test_a_link_exists_only_after_a_success(how, exists):
    records, mixed = one_job(how, moves={2: []} if exists else {})
    mixed.links = {2: 1}
    assert bool(list(checks.chains(records, mixed))) == (exists != (how == "succeeded"))


@pytest.mark.parametrize(("argument", "violations"), [("last", 0), ("first", 1)])
def test_a_debounced_job_runs_with_its_last_arguments(argument, violations):
    calls = [Call(1, "key", one, NOW, NOW) for one in ("first", "last")]
    run = Run(1, "mix", None, 7, NOW, NOW, "succeeded", argument=argument)
    assert len(list(checks.arguments(*one_job("succeeded", calls=calls, runs=[run])))) == violations


def test_an_empty_run_does_not_pass():
    assert checks.check(Records(), checks.Mixed())["untested"]


def at(seconds):
    return NOW + timedelta(seconds=seconds)


def one_key(*runs, limit="continue", breaker=""):
    """Return the records of runs given as (job, start, outcome, attempts afterwards). Each takes one second."""
    records, mixed = Records(), checks.Mixed()
    for delivery, (id, start, outcome, attempts) in enumerate(runs):
        plan = one_job("succeeded")[1].plans[1]
        plan |= {"variant": Variant("sync", "", limit, "", breaker).name, "key": "0-0", "turn": ("producer", id)}
        mixed.plans[id] = plan
        run = Run(id, "mix", None, 7, at(start), at(start + 1), outcome, delivery, limited=limit_key(plan))
        records.runs.append(run)
        claim = Move(id, "line", delivery, 1, True, False, False, None, None, at(start))
        place = {"succeeded": "archive", "failed": "dead"}.get(outcome, "delayed")
        after = claim._replace(place=place, leased=False, attempts=attempts, at=at(start + 1))
        records.moves.setdefault(id, []).extend([claim, after])
    return records, mixed


@pytest.mark.parametrize(
    ("limit", "outcome", "ids", "wrong"),
    [
        ("continue", "snoozed", (1, 1, 2), set()),
        ("continue", "snoozed", (1, 2, 1), {"order"}),
        ("continue", "failed", (1, 2, 1), set()),
        ("halt", "failed", (1, 1, 2), set()),
        ("halt", "failed", (1, 2, 1), {"order", "halted"}),
    ],
)
def test_only_a_dead_letter_that_does_not_halt_may_be_overtaken(limit, outcome, ids, wrong):
    runs = [(ids[0], 0, outcome, 1), (ids[1], 2, "succeeded", 1), (ids[2], 4, "succeeded", 1)]
    found = key_checks.check(*one_key(*runs, limit=limit))
    assert {name for name, lines in found.items() if lines} == {*wrong, "untested-keys"}


@pytest.mark.parametrize(
    ("held", "seconds", "violations"), [(2, 5, 0), (3, 5, 1), (3, 15, 0), (1, 20.5, 0), (1, 25, 1)]
)
def test_a_slot_is_granted_within_the_limit_of_its_time(held, seconds, violations):
    key = "limit-overridden-0-0"
    mixed = checks.Mixed(
        overrides=[checks.Override(key, 3, at(10), at(11)), checks.Override(key, 0, at(20), at(21))],
        grants=[checks.Grant(1, key, held, at(seconds), at(seconds))],
    )
    assert len(list(key_checks.over_the_override(Records(), mixed))) == violations


@pytest.mark.parametrize(("to", "start", "violations"), [(0, 0.5, 0), (0, 5, 1), (1, 5, 0), (0, 11, 0)])
def test_a_paused_rate_allows_only_planned_starts(to, start, violations):
    records = Records(runs=[Run(1, "rate_even", None, 7, at(start), None, None, lag=0.0)])
    overrides = [checks.Override("rate_even", to, NOW, NOW), checks.Override("rate_even", None, at(10), at(10))]
    assert len(list(key_checks.over_the_rate_override(records, checks.Mixed(overrides=overrides)))) == violations


@pytest.mark.parametrize(
    ("opened", "start", "attempts", "wrong"),
    [(0, 3, 0, set()), (0, 1.5, 0, {"probes-overlap"}), (0, 3, 1, {"probe-attempts"}), (5, 1.5, 1, set())],
)
def test_probes_run_alone_and_use_no_attempt(opened, start, attempts, wrong):
    records, mixed = one_key((1, 1, "refused", 0), (2, start, "refused", attempts), limit="", breaker="breaker")
    mixed.open_breakers = [("service-0", at(opened), at(10))]
    assert {name for name, lines in key_checks.check(records, mixed).items() if lines} == {*wrong, "untested-keys"}


@pytest.mark.parametrize(("outages", "violations"), [([(0, 15)], 0), ([(0, 5)], 1), ([(0, 5), (8, 15)], 0), ([], 1)])
def test_a_healthy_job_ends_soon_after_its_service_has_returned(outages, violations):
    records, mixed = one_key((1, 1, "refused", 0), (1, 17, "succeeded", 1), limit="", breaker="breaker")
    mixed.outages = [("service-0", at(since), at(until)) for since, until in outages]
    assert len(list(key_checks.slow_recovery(records, mixed))) == violations


@pytest.mark.parametrize(("runs", "violations"), [(15, 0), (16, 1)])
def test_a_job_that_always_fails_is_not_excused_forever(runs, violations):
    records, mixed = one_key(*[(1, 2 * n, "refused", 0) for n in range(runs)], limit="", breaker="breaker")
    mixed.plans[1]["behaviour"] = "rejected"
    assert len(list(key_checks.excused_forever(records, mixed))) == violations
