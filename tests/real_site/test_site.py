"""The workload has the same effects beside the neighbours as alone, and each neighbour still does its own work."""

from __future__ import annotations

import json
import os
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from importlib.util import find_spec

import pytest

from tests.real_site import harness
from tests.real_site.expected import EFFECTS, FAILURES, FAILURES_OF_CRASHES, JOBS_OF_CRASHES

INSTALLED = all(
    map(find_spec, ["ddtrace", "django_structlog", "elasticapm", "newrelic", "opentelemetry.instrumentation"])
)

pytestmark = [
    pytest.mark.processes,
    pytest.mark.timeout(600),
    pytest.mark.needs_session("creates databases of its own"),
    pytest.mark.skipif(
        not INSTALLED and os.environ.get("PGBUS_SITE") != "1",
        reason="Set PGBUS_SITE=1 to install the site's libraries.",
    ),
]

# For each neighbour, a part of the path that it posts to, and what it must have sent there.
REPORTS = {
    "opentelemetry": (
        "/v1/traces",
        [b"start/<name>/", b"shop_effect", b"run/tests.real_site", b"process tests.real_site"],
    ),
    "newrelic": ("method=metric_data", [b"urls:start"]),
    "datadog": ("/v0.", [b"django.request", b"shop_effect", b"celery.run"]),
    "elastic": ("/intake/v2/events", [b"celery_record", b"/broken/"]),
}

# A crash loses the spans that its child holds, so the crashes have a child of their own. Each child is soon recycled.
RECYCLED_CHILDREN = ("--queues=crashes: 1; *, @*, !crashes: 3", "--streams=*", "--max-jobs=8")


@pytest.fixture(scope="module")
def template(tmp_path_factory):
    with harness.migrated_database(tmp_path_factory.mktemp("migrate")) as name:
        yield name


@pytest.fixture(scope="module")
def alone(template, tmp_path_factory):
    return harness.run(tmp_path_factory.mktemp("alone"), template, ())


def failure_of(event):
    if "exception" not in event:
        return str(event.get("logentry") or event.get("message"))
    error = event["exception"]["values"][-1]
    return error["value"] if error["type"] == "ValueError" else error["type"]


def missing_spans(outcome):
    """Return the attempts of tasks that have no span."""
    attempts = Counter()
    for _, task, count in outcome.jobs:
        if task.startswith("tests.real_site") and "crash" not in task and ".on_order" not in task:
            attempts[f"process {task}"] += count
    return attempts - outcome.collector.span_names()


# One test makes all the assertions, because each xdist worker would otherwise run the site again.
@pytest.mark.parametrize(
    ("neighbours", "pools"),
    [
        pytest.param(harness.NEIGHBOURS, ("thread",), id="all, on threads"),
        pytest.param(harness.NEIGHBOURS, ("thread", "process"), id="all", marks=pytest.mark.release),
        pytest.param(harness.NEIGHBOURS, ("",), id="all, default pools", marks=pytest.mark.release),
        *(
            pytest.param((name,), ("thread", "process"), id=name, marks=pytest.mark.release)
            for name in harness.NEIGHBOURS
        ),
    ],
)
def test_neighbours_change_nothing(neighbours, pools, alone, template, tmp_path_factory):
    assert alone.effects == harness.in_order(EFFECTS)

    def run(pool, folder):
        return harness.run(folder, template, neighbours, pool=pool, options=RECYCLED_CHILDREN * (pool == "process"))

    with ThreadPoolExecutor() as threads:  # Each run spends much of its time waiting for the agents.
        outcomes = list(threads.map(run, pools, [tmp_path_factory.mktemp(pool or "default") for pool in pools]))

    for pool, beside in zip(pools, outcomes, strict=True):
        has_crashes = pool == "process"
        assert beside.effects == alone.effects
        assert sorted(beside.jobs) == sorted(alone.jobs + JOBS_OF_CRASHES * has_crashes)
        if "sentry" in neighbours:
            failures = FAILURES + FAILURES_OF_CRASHES * has_crashes
            assert sorted(map(failure_of, beside.collector.sentry_events())) == sorted(failures)
        if "opentelemetry" in neighbours:
            assert missing_spans(beside) == {}
        for path, texts in (REPORTS[name] for name in neighbours if name in REPORTS):
            received = beside.collector.received(path)
            assert [text for text in texts if text not in received] == [], path
        if "structlog" in neighbours:
            assert "request_finished" in beside.web_log
            assert "pgbus.W024" not in beside.worker_log  # Its Celery bootstep is built.
            assert "task_succeeded" in beside.worker_log


@pytest.mark.release
@pytest.mark.parametrize("options", [{}, {"pool": True}], ids=["direct", "psycopg pool"])
def test_more_children_than_the_connection_limit_allows_cost_no_job_an_attempt(options, alone, template, tmp_path):
    with harness.limited_role(10) as login:
        limited = harness.run(
            tmp_path,
            template,
            (),
            pool="process",
            options=["--threads=8"],
            worker_database=login | {"OPTIONS": options},
        )

    # A run that waits too long for a connection is repeated without using an attempt, and so are its effects.
    assert {
        name: [*map(json.loads, dict.fromkeys(map(json.dumps, values)))] for name, values in limited.effects.items()
    } == alone.effects
    assert sorted(limited.jobs) == sorted(alone.jobs + JOBS_OF_CRASHES)
