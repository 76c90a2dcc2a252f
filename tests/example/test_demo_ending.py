"""The demo shows every failed check, and gives up only when the workers are stuck."""

from __future__ import annotations

import pytest
from demo.jobs import remaining_steps
from demo.stalls import STALL_TIMEOUT_SECONDS, StallDetector
from demo.table import Summary
from shop import carrier, fulfillment

from django_pgbus.models import Archived
from django_pgbus.testing import run_enqueued
from tests.support.factories import OrderFactory

LATER = STALL_TIMEOUT_SECONDS + 1


@pytest.fixture
def summary():
    summary = Summary(reasons=["an error"])
    summary.add("a detail", 7)
    summary.add_key_figure("orders", 6919, "a claim")
    return summary


def printed(summary, *, full=False):
    return "\n".join(summary.lines(full=full))


def test_only_the_full_table_has_the_details(summary):
    assert "6,919  a claim" in printed(summary)
    for text in ("a detail", "an error"):
        assert text not in printed(summary)
        assert text in printed(summary, full=True)


@pytest.mark.parametrize("full", [False, True])
def test_every_failed_check_is_shown_and_nothing_is_claimed(summary, full):
    for number in range(30):
        summary.require(f"check {number}", 7, 8)
    text = printed(summary, full=full)
    assert all(f"check {number}: 7" in text for number in range(30))
    assert "a claim" not in text
    assert "Everything adds up" not in text


@pytest.mark.parametrize("collection", [list, set, lambda values: dict(enumerate(values))], ids=["list", "set", "dict"])
def test_one_wrong_value_among_many_is_shown(summary, collection):
    summary.require("the totals of all the shop's customers", collection([*range(500), 777]), collection(range(501)))
    text = printed(summary)
    assert "777" in text
    assert "500" in text
    assert max(map(len, text.splitlines())) <= 80


def test_the_demo_gives_up_once_nothing_advances(db):
    stalls = StallDetector("default")
    assert not stalls.is_stalled(2, now=0)
    assert not stalls.is_stalled(1, now=LATER)
    assert not stalls.is_stalled(1, now=1.5 * LATER)
    assert stalls.is_stalled(1, now=2 * LATER)


def test_a_finished_child_job_is_progress(db):
    stalls = StallDetector("default")
    carrier.collect_parcel.enqueue(1, "booking")
    assert not stalls.is_stalled(1, now=0)
    run_enqueued()
    assert not stalls.is_stalled(1, now=LATER)


def test_a_workflow_step_is_progress_although_the_bar_stands_still(db, settings):
    settings.SHOP_GRACE_PERIOD = 3600
    fulfillment.fulfil_order.enqueue(OrderFactory().pk)
    remaining = remaining_steps()
    stalls = StallDetector("default")
    assert not stalls.is_stalled(remaining, now=0)
    run_enqueued()
    assert remaining_steps() == remaining
    assert not Archived.objects.exists()
    assert not stalls.is_stalled(remaining, now=LATER)
