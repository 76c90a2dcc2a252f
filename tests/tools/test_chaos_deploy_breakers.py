"""The deploy's check of breakers can fail, although it excuses a worker that has not yet seen another one start."""

import pytest

from tools.chaos.deploys.changes import NEW, OLD, Code, Subject
from tools.chaos.deploys.checks import Checker
from tools.chaos.deploys.plan import Plan
from tools.chaos.deploys.records import Records, Shift, Step

REMOVED = Subject("breaker", "remove", Code(breaker=1), Code())


@pytest.mark.parametrize(("seconds_since_start", "violations"), [(0.1, 0), (1.9, 0), (2.1, 1)])
def test_newer_code_may_close_a_breaker_only_just_after_a_worker_that_declares_it_has_started(
    seconds_since_start, violations
):
    last_seen_open = 10 + seconds_since_start
    steps = [
        Step("start_old", 9, last_seen_open, {f"shop.tasks.{REMOVED.name}": 5}),
        Step("web_old", 20, 21, {}),
        Step("recover", 30, 31, {}),
    ]
    shifts = [Shift(NEW, True, began=0, ready=1), Shift(OLD, True, began=9, ready=10)]
    plan = Plan(seed=0, subjects=(REMOVED,), steps=(), final=OLD, stops_overnight=False)
    assert len(Checker(plan, Records(steps, shifts, [], [])).breaker_closed()) == violations
