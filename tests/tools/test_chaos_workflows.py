"""Each chaos check of workflows and chains fails on records of its violation, and passes on correct records."""

from __future__ import annotations

import pytest

from tests.tools.chaos_records import at
from tools.chaos.workflows.checks import (
    ATOMIC_STEPS,
    CHILD_FAILED,
    STEPS,
    TIMINGS,
    EndedJob,
    Plan,
    StepCall,
    WorkflowRecords,
    check,
)

pytestmark = pytest.mark.release


@pytest.fixture
def records():
    """Return correct records of a chain, of workflows 1 to 4 with each timing, and of workflow 5, which timed out."""
    made = WorkflowRecords(kinds=frozenset({"workflows", "chains"}))
    for id, timing in enumerate((*TIMINGS, "never"), 1):
        delay = {"during": 0.0, "after": 0.5}.get(timing)
        made.plans[id] = Plan(f"m{id}", f"k{id}", timing, delay, sleep=1.0, children=2)
        made.succeeded.add(id)
        made.sent[f"m{id}"] = f"k{id}"
        made.calls += [StepCall(id, name, f"{name}{id}", f"{id}/{name}", 2, at(n)) for n, name in enumerate(STEPS)]
        made.values |= {(id, name): [f"{name}{id}"] for name in STEPS}
        made.values |= {(id, "reply"): [f"m{id}"], (id, "children"): [[[id, 0], [id, 1]]]}
        made.effects += [(id, name, f"{name}{id}") for name in ATOMIC_STEPS]
        made.children += [EndedJob(10 * id + number, [id, number], True) for number in range(2)]
    change_plan(made, 5, timeout=0.2)
    made.values[5, "reply"] = [None]
    del made.sent["m5"]
    made.chains["c"] = 2
    made.links += [EndedJob(8, [["c", 7]], True), EndedJob(7, [["c"]], True)]
    return made


def red(records):
    return {name for name, violations in check(records).items() if violations}


def change_plan(records, id, **changes):
    records.plans[id] = records.plans[id]._replace(**changes)


def call_again(records, delivery, key="1/charge"):
    records.calls.append(StepCall(1, "charge", "again", key, delivery, at(9)))


def test_correct_records_pass(records):
    assert red(records) == set()


@pytest.mark.parametrize(
    ("kind", "failed"), [("workflows", {"workflows-untested"}), ("chains", {"workflows-untested"}), ("plain", set())]
)
def test_empty_records_fail_if_the_kind_was_requested(kind, failed):
    assert red(WorkflowRecords(kinds=frozenset({kind}))) == failed


VIOLATIONS = {
    "a timing is missing": ("workflows-untested", lambda r: change_plan(r, 4, timing="during")),
    "no timeout": ("workflows-untested", lambda r: (r.values.update({(5, "reply"): ["m5"]}), r.sent.update(m5="k5"))),
    "no success": ("workflows-unfinished", lambda r: r.succeeded.remove(1)),
    "a skipped step": ("workflows-unfinished", lambda r: r.values.pop((1, "charge"))),
    "a value that no call returned": ("workflows-unfinished", lambda r: r.values.update({(1, "charge"): ["other"]})),
    "no effect": ("step-effects", lambda r: r.effects.pop()),
    "two effects": ("step-effects", lambda r: r.effects.append((1, "ship", "again"))),
    "another call's effect": ("step-effects", lambda r: r.effects.__setitem__(0, (1, "reserve", "other"))),
    "a call in a later delivery": ("step-repeats", lambda r: call_again(r, 3)),
    "a call in the same delivery": ("step-repeats", lambda r: call_again(r, 2)),
    "two values": ("step-repeats", lambda r: r.values[1, "charge"].append("again")),
    "a changed key": ("step-keys", lambda r: call_again(r, 1, "other")),
    "a shared key": ("step-keys", lambda r: r.calls.__setitem__(0, r.calls[0]._replace(key="2/charge"))),
    "a short sleep": ("woke-early", lambda r: change_plan(r, 1, sleep=1.1)),
    "a lost message": ("messages", lambda r: r.sent.update(lost="k1")),
    "a received message that is still there": ("messages", lambda r: r.unread.append("m1")),
    "an unread rolled-back message": ("messages", lambda r: r.unread.append("rolled-back")),
    "a received rolled-back message": ("messages", lambda r: r.sent.pop("m1")),
    "another key's message": ("messages", lambda r: r.sent.update(m1="k2")),
    "a child twice": ("gathers", lambda r: r.children.append(EndedJob(99, [1, 0], True))),
    "a missing child": ("gathers", lambda r: r.children.pop()),
    "results out of order": ("gathers", lambda r: r.values[1, "children"][0].reverse()),
    "an unnoticed failure": ("gathers", lambda r: change_plan(r, 1, dying_child=0)),
    "a failure without a cause": ("gathers", lambda r: r.values.update({(1, "children"): [CHILD_FAILED]})),
    "a link twice": ("chains", lambda r: r.links.append(EndedJob(9, [["c", 7]], True))),
    "a missing link": ("chains", lambda r: r.links.pop(0)),
    "a dead link": ("chains", lambda r: r.links.__setitem__(0, EndedJob(8, [["c", 7]], False))),
    "a wrong argument": ("chains", lambda r: r.links.__setitem__(0, EndedJob(8, [["c", 6]], True))),
    "a rolled-back chain": ("chains", lambda r: r.links.append(EndedJob(9, [["rolled-back"]], True))),
}


@pytest.mark.parametrize(("name", "violate"), VIOLATIONS.values(), ids=VIOLATIONS)
def test_a_violation_fails_its_check(records, name, violate):
    violate(records)
    assert red(records) == {name}


def test_a_superseded_run_may_call_a_finished_step(records):
    call_again(records, 1)
    assert red(records) == set()


def test_two_workflows_on_one_key_must_not_get_the_same_message(records):
    change_plan(records, 2, key="k1", message="m1")
    del records.sent["m2"]
    records.values[2, "reply"] = ["m1"]
    assert red(records) == {"messages"}


@pytest.mark.parametrize(
    ("changes", "unread", "allowed"),
    [
        ({"timeout": 0.5}, ["m4"], True),
        ({"timeout": 0.5}, [], False),
        ({"timeout": 0.5, "delay": None}, ["m4"], False),
        ({}, ["m4"], False),
    ],
    ids=["raced with the timeout", "lost", "sent before the wait", "no timeout"],
)
def test_only_a_message_that_raced_with_a_timeout_stays_unread(records, changes, unread, allowed):
    change_plan(records, 4, **changes)
    records.values[4, "reply"], records.unread = [None], unread
    assert ("messages" not in red(records)) is allowed
