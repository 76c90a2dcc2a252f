"""Rolling up run statistics loses no run and counts none twice."""

from __future__ import annotations

import random

import pytest

from django_pgbus.insights import sweeps
from django_pgbus.insights.recording import RunOutcome
from django_pgbus.insights.stats import totals
from django_pgbus.models import RunCount
from tests.insights.rows import NUMBERS, a_row, in_spans, in_totals, rows, write
from tests.support.sessions import execute

pytestmark = [pytest.mark.django_db]

SUMS = [sweeps.roll_up_raw_rows, sweeps.roll_up_minutes, sweeps.roll_up_ten_minutes]
FROM = {sweeps.roll_up_raw_rows: "raw", sweeps.roll_up_minutes: "minute", sweeps.roll_up_ten_minutes: "ten_minutes"}
TO = {sweeps.roll_up_raw_rows: "minute", sweeps.roll_up_minutes: "ten_minutes", sweeps.roll_up_ten_minutes: "hour"}
SPANS = {"minute": 60, "ten_minutes": 600, "hour": 3600}


def scattered(resolution, number=200, seed=1, days=9):
    """Write rows of five pairs over many days."""
    rng = random.Random(seed)
    for _ in range(number):
        a_row(
            f"{rng.uniform(0, days * 86_400)} seconds",
            resolution,
            task=rng.choice(["a", "b"]),
            queue=rng.choice(["default", "mail"]),
            event=rng.random() < 0.1,
            run=rng.choice([0.001, 0.3, 8, 4000]),
            wait=rng.choice([0.001, 0.3, 8, 4000]),
            number=rng.randrange(1, 9),
            **{name: rng.randrange(5) for name in NUMBERS},
        )


@pytest.mark.parametrize("sweep", SUMS, ids=lambda sweep: sweep.__name__)
@pytest.mark.parametrize("limit", [7, sweeps.MAX_ROWS])
def test_rolling_up_preserves_the_sums(sweep, limit, monkeypatch):
    monkeypatch.setattr(sweeps, "MAX_ROWS", limit)
    scattered(FROM[sweep])
    spans, all_time = in_spans(), in_totals()
    while (number := sweep()) == limit:
        assert (in_spans(), in_totals()) == (spans, all_time if sweep is sweeps.roll_up_raw_rows else in_totals())
    assert number < limit
    assert in_spans() == spans
    if sweep is sweeps.roll_up_raw_rows:
        assert in_totals() == all_time
    assert rows(TO[sweep])


@pytest.mark.parametrize("sweep", SUMS, ids=lambda sweep: sweep.__name__)
def test_a_rolled_up_row_starts_with_its_span_and_holds_its_runs(sweep):
    scattered(FROM[sweep])
    spans = execute(
        "SELECT bucket, floor(extract(epoch FROM bucket)), sum(succeeded) FROM pgbus_run_counts"
        " WHERE resolution = %s GROUP BY bucket",
        [FROM[sweep]],
    )
    sweep()
    length = SPANS[TO[sweep]]
    expected = {}
    left = set(execute("SELECT bucket FROM pgbus_run_counts WHERE resolution = %s", [FROM[sweep]]))
    for at, seconds, succeeded in spans:
        if (at,) not in left:
            begin = int(seconds) // length * length
            expected[begin] = expected.get(begin, 0) + succeeded
    found = execute(
        "SELECT extract(epoch FROM bucket)::int, sum(succeeded) FROM pgbus_run_counts WHERE resolution = %s GROUP BY 1",
        [TO[sweep]],
    )
    assert dict(found) == expected


def test_rolling_up_leaves_one_row_per_span_task_and_queue():
    scattered("raw", days=1)
    sweeps.roll_up_raw_rows()
    (most,) = execute(
        "SELECT max(number) FROM (SELECT count(*) AS number FROM pgbus_run_counts WHERE resolution IN ('minute', 'total')"
        " GROUP BY resolution, queue, task, event, CASE resolution WHEN 'minute' THEN bucket END) AS kind"
    )
    assert most == (1,)


@pytest.mark.parametrize(
    ("sweep", "younger", "older"),
    [
        (sweeps.roll_up_raw_rows, "55 seconds", "2 minutes"),
        (sweeps.roll_up_minutes, "2 hours", "2 hours 11 minutes"),
        (sweeps.roll_up_ten_minutes, "26 hours", "27 hours 1 minute"),
    ],
    ids=lambda value: getattr(value, "__name__", value),
)
def test_only_spans_that_ended_long_enough_ago_are_rolled_up(sweep, younger, older):
    a_row(younger, FROM[sweep])
    assert (sweep(), rows(FROM[sweep])) == (0, 1)
    a_row(older, FROM[sweep])
    assert (sweep(), rows(FROM[sweep]), rows(TO[sweep])) == (1, 1, 1)


@pytest.mark.parametrize(
    ("sweep", "resolution", "younger", "older"),
    [
        (sweeps.purge_hours, "hour", "191 hours", "193 hours"),
        (sweeps.purge_totals, "total", "365 days", "367 days"),
    ],
    ids=lambda value: getattr(value, "__name__", value),
)
def test_only_old_rows_are_deleted(sweep, resolution, younger, older, monkeypatch):
    monkeypatch.setattr(sweeps, "MAX_ROWS", 2)
    for one in ("raw", "minute", "ten_minutes", "hour", "total"):
        a_row(younger, one)
        if one != resolution:
            a_row(older, one)
    for _ in range(3):
        a_row(older, resolution)
    assert [sweep(), sweep(), sweep()] == [2, 1, 0]
    assert RunCount.objects.count() == 9
    assert rows(resolution) == 1


def test_totals_are_one_row_per_task_and_queue_with_its_last_run_time():
    for ago in ("3 hours", "2 hours", "1 hour"):
        a_row(ago)
    assert sweeps.roll_up_raw_rows() == 3
    a_row("30 minutes")
    (last,) = RunCount.objects.filter(resolution="raw").values_list("bucket", flat=True)
    assert sweeps.roll_up_raw_rows() == 1
    total = RunCount.objects.get(resolution="total")
    assert (total.succeeded, total.bucket) == (4, last)


def test_totals_of_other_tasks_are_unchanged():
    a_row("1 hour", "total", task="other")
    (before,) = RunCount.objects.values_list("pk", flat=True)
    a_row("1 hour")
    sweeps.roll_up_raw_rows()
    assert RunCount.objects.filter(pk=before, task="other").exists()
    assert rows("total") == 2


def test_totals_never_decrease_between_sweeps():
    """A scrape of the metrics reads them at any time: a number that goes down is a restart to who reads it."""
    rng, expected, last = random.Random(3), 0, {}
    for _ in range(150):
        match rng.randrange(4):
            case 0:
                expected += write("a", "b")
            case 1:
                expected += write("a", verdict=RunOutcome.FAILED, ran_for=3.0)
            case 2:
                # Time goes by.
                execute(
                    "UPDATE pgbus_run_counts SET bucket = bucket - %s::interval WHERE resolution <> 'total'",
                    [rng.choice(["1 minute", "3 hours", "2 days"])],
                )
            case _:
                rng.choice([*SUMS, sweeps.purge_hours, sweeps.purge_totals])()
        now = {(runs.task, runs.queue): runs for runs in totals()}
        for pair, before in last.items():
            for name in (*NUMBERS, "longest", "run", "wait"):
                assert getattr(now[pair], name) >= getattr(before, name), name
            assert now[pair].run_seconds >= before.run_seconds - 1e-6
        assert sum(runs.number for runs in now.values()) == expected
        last = now
    assert expected > 20
