"""Each chaos check of cancelled, redriven and restarted workflows fails on records of its violation."""

from __future__ import annotations

import pytest

from tests.tools.chaos_records import at
from tools.chaos.orders.checks import PATHS, Entry, Job, Order, OrderRecords, Plan, Series, check

pytestmark = pytest.mark.release

SHIPPED, REFUNDED, LATE, RUNNING, WAITING, DISCARDED = range(6)


def entries(*names):
    return [Entry(name, at(second)) for second, name in enumerate(names)]


def job(outcome, *effects, kind=Job, **fields):
    return kind(id=1, ending=Entry(outcome, at(10)), effects=entries(*effects), **fields)


def succeeded(path, plan, last_child, **fields):
    return job("succeeded", *path, kind=Order, plan=plan, children=[job("succeeded", "pack"), last_child], **fields)


def cancelled(state, path, plan, **fields):
    fields |= {"notes": entries("charge"), "releases": [job("succeeded", "release")]}
    return job("discarded", *path, kind=Order, plan=plan, cancelled_while=state, **fields)


@pytest.fixture
def records():
    """Return correct records in which each situation occurs."""
    redriven = job("succeeded", "pack", redrives=entries("in bulk"))
    orders = [
        succeeded(PATHS[0], Plan(is_async=True, child="dying"), redriven, redrives=entries("by id", "in bulk")),
        succeeded(PATHS[1], Plan(child="abandoned"), job("dead", "pack"), notes=entries("declined", "declined")),
        succeeded(PATHS[0], Plan(child="late"), job("discarded")),
        cancelled("running", ["reserve"], Plan()),
        cancelled("waiting", PATHS[0][:3], Plan(child="endless"), children=[job("discarded"), job("discarded")]),
        cancelled("dead", PATHS[0][:3], Plan()),
    ]
    return OrderRecords(kinds=frozenset({"orders"}), orders=orders, series={"s": Series(3, 2, [0, 1, 2, None])})


def red(records):
    return {name for name, violations in check(records).items() if violations}


def test_correct_records_pass(records):
    assert red(records) == set()


@pytest.mark.parametrize(("kind", "failed"), [("orders", {"orders-untested"}), ("plain", set())])
def test_empty_records_fail_if_the_kind_was_requested(kind, failed):
    assert red(OrderRecords(kinds=frozenset({kind}))) == failed


def change(**fields):
    return lambda order: [setattr(order, name, value) for name, value in fields.items()]


def add(field, name, second):
    return lambda order: getattr(order, field).append(Entry(name, at(second)))


def of_child(violate):
    return lambda order: violate(order.children[-1])


VIOLATIONS = {
    "no bulk redrive": ("orders-untested", SHIPPED, change(redrives=entries("by id"))),
    "no running order cancelled": ("orders-untested", RUNNING, change(cancelled_while="other")),
    "a dead letter is left": ("order-endings", SHIPPED, change(ending=Entry("dead", at(10)))),
    "stranded": ("order-endings", SHIPPED, change(ending=None)),
    "both branches": ("order-paths", REFUNDED, lambda order: order.effects.insert(1, Entry("ship", at(0)))),
    "an effect twice": ("order-paths", RUNNING, add("effects", "reserve", 5)),
    "a missing effect": ("order-paths", SHIPPED, lambda order: order.effects.pop()),
    "a redriven child's effect twice": ("order-paths", SHIPPED, of_child(add("effects", "pack", 5))),
    "a refund without a retry": ("step-attempts", REFUNDED, change(notes=entries("declined"))),
    "a refund without a decline": ("step-attempts", REFUNDED, change(notes=[], interruptions=5)),
    "too many attempts": ("step-attempts", REFUNDED, add("notes", "declined", 5)),
    "only the shorter wait": ("order-waits", SHIPPED, lambda o: o.effects.__setitem__(2, Entry("rested", at(1.3)))),
    "a call after the end": ("steps-after-the-end", RUNNING, add("notes", "charge", 11)),
    "an effect after the end": ("steps-after-the-end", RUNNING, add("effects", "ship", 11)),
    "a child's effect after its end": ("steps-after-the-end", WAITING, of_child(add("effects", "pack", 11))),
    "a child outlives its parent": ("families", WAITING, of_child(change(ending=None))),
    "a child twice": ("families", WAITING, lambda order: order.children.append(job("discarded"))),
    "an unnoticed dead child": ("families", SHIPPED, of_child(change(ending=Entry("dead", at(5))))),
    "an orphan redriven in bulk": ("families", REFUNDED, of_child(add("redrives", "in bulk", 11))),
    "no on_cancel job": ("on-cancel", RUNNING, change(releases=[])),
    "two on_cancel jobs": ("on-cancel", DISCARDED, lambda order: order.releases.append(job("succeeded", "release"))),
    "an on_cancel job without effect": ("on-cancel", RUNNING, change(releases=[job("dead")])),
    "on_cancel after a success": ("on-cancel", LATE, change(releases=[job("succeeded", "release")])),
}


@pytest.mark.parametrize(("name", "position", "violate"), VIOLATIONS.values(), ids=VIOLATIONS)
def test_a_violation_fails_its_check(records, name, position, violate):
    violate(records.orders[position])
    assert red(records) == {name}


def test_an_order_must_not_be_discarded_without_a_cancellation(records):
    records.orders.append(cancelled(None, ["reserve"], Plan()))
    assert red(records) == {"order-endings"}


@pytest.mark.parametrize(
    "turns",
    [[0, 1], [0, 1, 1, 2], [0, 1, 2, 2], [0, None, 1, 2]],
    ids=["stops", "forks", "ends twice", "loses its key"],
)
def test_a_series_takes_each_turn_once(records, turns):
    records.series["s"].turns[:] = turns
    assert red(records) == {"series"}


def test_a_superseded_run_may_call_a_step_after_the_end(records):
    records.orders[RUNNING].interruptions = 1
    add("notes", "charge", 11)(records.orders[RUNNING])
    assert red(records) == set()


def test_a_cancellation_may_precede_the_registration(records):
    change(notes=[], releases=[])(records.orders[RUNNING])
    assert red(records) == set()


def test_an_orphan_may_be_redriven_by_its_id(records):
    add("redrives", "by id", 11)(records.orders[REFUNDED].children[-1])
    assert red(records) == set()
