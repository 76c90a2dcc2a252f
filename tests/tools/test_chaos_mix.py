"""The checks of the mix scenario report each kind of violation, and accept a correct run."""

from __future__ import annotations

from collections import Counter
from datetime import UTC, datetime

import pytest

from tools.chaos.mix import checks
from tools.chaos.mix.plans import Plan, Variant
from tools.chaos.records import Call, Cancel, Ending, Records, Run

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
