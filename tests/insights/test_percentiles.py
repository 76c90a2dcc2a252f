"""Percentiles are within 10 % of the true value, from the worker's count to the page."""

from __future__ import annotations

import math
import random

import pytest
from django.urls import reverse

from django_pgbus.insights import sweeps
from django_pgbus.insights.recording import BOUNDS, RunOutcome, Tally, bucket
from django_pgbus.insights.stats import Window, by_queue, by_task, overall, series, totals
from tests.insights.rows import a_row, rows
from tests.support.factories import TimedDeliveryFactory
from tests.support.sessions import execute

pytestmark = pytest.mark.django_db

MILLISECOND, DAY = 0.001, 86_400


def record(runs, waits, task="t"):
    tally = Tally()
    for ran_for, waited in zip(runs, waits, strict=True):
        tally.add(TimedDeliveryFactory(task=task, waited=waited), RunOutcome.SUCCEEDED, ran_for)
    tally.write()


def merge():
    execute(
        "UPDATE pgbus_run_counts SET bucket = date_trunc('day', now()) - interval '2 days' WHERE resolution = 'raw'"
    )
    for sweep in (sweeps.roll_up_raw_rows, sweeps.roll_up_minutes, sweeps.roll_up_ten_minutes):
        sweep()
    assert rows("raw") == 0


def durations(chance, number):
    """Draw durations that are equal, close together or far apart."""
    middle = chance.uniform(math.log(MILLISECOND), math.log(DAY))
    spread = chance.choice([0, 0.1, 1, 5])
    return [min(max(math.exp(chance.gauss(middle, spread)), MILLISECOND), DAY) for _ in range(number)]


def near(values, q):
    return pytest.approx(sorted(values)[max(1, math.ceil(q * len(values))) - 1], rel=0.1)


@pytest.mark.parametrize("seed", range(25))
def test_every_reader_is_within_ten_percent_before_and_after_merges(seed):
    chance = random.Random(seed)
    runs, waits = [], []
    for is_merged in (True, True, False):
        number = chance.randint(1, 60)
        runs += durations(chance, number)
        waits += durations(chance, number)
        record(runs[-number:], waits[-number:])
        if is_merged:
            merge()
            (point,) = [point for point in series(Window.WEEK) if point.succeeded]
            assert (point.run_p95, point.wait_p95) == (near(runs, 0.95), near(waits, 0.95))

    for found in (overall(Window.WEEK), *by_task(Window.WEEK), *by_queue(Window.WEEK), *totals()):
        for q in (0, 0.5, 0.95, 0.99, 1, chance.random()):
            assert (found.run_percentile(q), found.wait_percentile(q)) == (near(runs, q), near(waits, q))


def test_the_ends_of_the_range_and_the_exported_bounds_are_within_ten_percent():
    for seconds in (MILLISECOND, *BOUNDS, DAY, 7 * DAY):
        record([seconds], [seconds], task=str(seconds))
    for found in totals():
        assert [found.run_percentile(0.5), found.wait_percentile(0.5)] == [near([float(found.task)], 0.5)] * 2


def test_rows_without_a_fine_histogram_still_count():
    a_row(number=10, wait=0.2)
    a_row(number=10, wait=75)
    record([1] * 20, [75] * 20)
    merge()

    found = overall(Window.WEEK)
    assert found.wait[bucket(75)] == 30
    assert 0.1 < found.wait_percentile(0.2) <= 0.25
    assert found.wait_percentile(0.95) == near([75], 0.95)


@pytest.mark.parametrize(("seconds", "unit"), [(0.0014, MILLISECOND), (0.0025, MILLISECOND), (1.099, 1), (2, 1)])
def test_the_page_does_not_round_the_precision_away(admin_client, seconds, unit):
    record([seconds], [seconds])
    (row,) = admin_client.get(reverse("admin:pgbus_runcount_changelist")).context["tasks"]["rows"]
    assert [float(text.split()[0]) * unit for text in row["run"] + row["wait"]] == [near([seconds], 0.5)] * 6
