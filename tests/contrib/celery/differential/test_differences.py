"""Run the same programs on `celery worker` with Redis and on `runworker`, and compare what they record."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections import Counter
from contextlib import ExitStack
from typing import NamedTuple

import celery
import pytest
from django.db import connection

from tests.processes.support.harness import ROOT, subprocess_database_settings
from tests.support.pages import text_of
from tests.support.redis_server import redis_server


class Difference(NamedTuple):
    """The lines that a program records on one side only, and the row of the guide that says so."""

    row: str
    redis: list[str]
    pgbus: list[str]


def run_of(task, value=None):
    """Return the lines of a task that succeeds."""
    signals = [f"signal task_{name} {task}" for name in ("received", "prerun", "success")]
    end = [f"signal task_postrun {task} state=SUCCESS", f"state {task} SUCCESS {value}"]
    return [*signals, "log INFO celery.app.trace", *end]


EXPECTED = {
    "rollback": Difference(
        "Transactions",
        redis=[*run_of("label"), "effect sent before a rollback"],
        pgbus=["state label PENDING None", "log WARNING worker"],
    ),
    "priorities": Difference("Priorities", redis=["effect order 3 6 9"], pgbus=["effect order 9 6 3"]),
    "rate_limit": Difference(
        "`rate_limit`", redis=[*run_of("limited"), "effect limited"], pgbus=["state limited PENDING None"]
    ),
    "killed_worker": Difference(
        "Failures",
        redis=["state hang STARTED dict"],
        pgbus=["state hang FAILURE WorkerLostError", "signal task_failure hang WorkerLostError", "log ERROR worker"],
    ),
    "crash_with_acks_late": Difference("Failures", redis=["log ERROR worker"], pgbus=["log WARNING worker"]),
    "unknown_task": Difference(
        "Failures",
        redis=["state unknown FAILURE NotRegistered", "log ERROR worker"],
        pgbus=["state unknown PENDING None"],
    ),
    "wrong_arguments": Difference(
        "Failures",
        redis=[
            "signal task_received add",
            "signal task_prerun add",
            "signal task_failure add TypeError",
            "log ERROR celery.app.trace",
            "signal task_postrun add state=FAILURE",
            "state add FAILURE TypeError",
        ],
        pgbus=["state add PENDING None"],
    ),
    "large_arguments": Difference(
        "Sizes",
        redis=[*run_of("measure", 2097152), "effect got 2097152"],
        pgbus=["state measure PENDING None", "effect raised InvalidPayload"],
    ),
    "hard_time_limit": Difference("Logging", redis=[], pgbus=["log WARNING worker"]),
    "printing": Difference("Logging", redis=["log WARNING celery.redirected"], pgbus=[]),
    "root_handler": Difference("Logging", redis=[], pgbus=["effect the root handler got WARNING"]),
    "distant_eta": Difference("Signals", redis=["signal task_received add"], pgbus=[]),
    "worker_signals": Difference("Signals", redis=["effect the sender has pool"], pgbus=[]),
}
if celery.VERSION < (5, 7):
    EXPECTED["reject"] = Difference(
        "Failures", redis=["state reject STARTED dict"], pgbus=["state reject FAILURE Reject"]
    )
# Counts are ignored for lines that recur with each attempt or child, and where Celery reports one end twice.
REPEATED = {"unknown_task", "worker_signals", "hard_time_limit"}


def run_both_sides(folder):
    """Return the report of each side."""
    database = subprocess_database_settings(connection.settings_dict, {})
    inherited = {name: text for name, text in os.environ.items() if not name.startswith("CELERY_")}
    inherited |= {"DJANGO_SETTINGS_MODULE": f"{__package__}.settings", "PYTHONPATH": str(ROOT), "C_FORCE_ROOT": "1"}
    with redis_server() as url, ExitStack() as stack:
        sides = {}
        for number, (side, broker) in enumerate({"redis": f"{url}/2", "pgbus": "pgbus://"}.items()):
            given = {"side": side, "broker": broker, "backend": f"{url}/{number}"}
            given |= {"database": database, "folder": str(folder)}
            log = stack.enter_context((folder / f"{side}.log").open("w"))
            command = [sys.executable, "-m", f"{__package__}.side"]
            variables = inherited | {"PGBUS_TEST_SIDE": json.dumps(given)}
            sides[side] = stack.enter_context(
                subprocess.Popen(command, cwd=folder, env=variables, stdout=log, stderr=log)
            )
        for side, process in sides.items():
            assert process.wait() == 0, (folder / f"{side}.log").read_text()[-8000:]
    return [json.loads((folder / f"{side}.json").read_text()) for side in sides]


def differences(redis, pgbus):
    """Return, for each program that differs, the lines that only Redis has and those that only pgbus has."""
    found = {}
    for name in redis | pgbus:
        one, other = (Counter(set(side[name]) if name in REPEATED else side[name]) for side in (redis, pgbus))
        if one != other:
            found[name] = (sorted((one - other).elements()), sorted((other - one).elements()))
    return found


@pytest.mark.release
@pytest.mark.processes
@pytest.mark.django_db(transaction=True)
def test_exactly_the_expected_differences_are_seen(tmp_path):
    redis, pgbus = run_both_sides(tmp_path)
    for side in (redis, pgbus):
        assert (side["unfinished"], side["exit code"]) == ([], 0)
    assert [entry for entry in pgbus["other"] if not entry["line"].startswith(("log INFO", "log WARNING"))] == []
    expected = {name: (sorted(one.redis), sorted(one.pgbus)) for name, one in EXPECTED.items()}
    assert differences(redis["lines"], pgbus["lines"]) == expected


def test_each_row_of_the_guide_is_an_expected_difference():
    section = text_of("guides/coming-from-celery.md").partition("### What differs")[2].partition("\n### ")[0]
    rows = [line.split("|")[1].strip(" *") for line in section.splitlines() if line.startswith("|")][2:]
    assert sorted(rows) == sorted({one.row for one in EXPECTED.values()})
