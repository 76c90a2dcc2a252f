"""Run the storm, limits, mix and pool scenarios of the chaos test, and check that they tested something."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.processes, pytest.mark.release, pytest.mark.alone, pytest.mark.timeout(600)]

PROGRAM = Path(__file__).parents[2] / "tools/chaos/run.py"


def run(scenario):
    seed = os.environ.get("PGBUS_TEST_SEED", "1")
    command = [sys.executable, PROGRAM, "--scenario", scenario, "--minutes=0.5", "--settle=180", "--seed", seed]
    done = subprocess.run([*command, "--json"], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return json.loads(done.stdout.splitlines()[-1])


def test_limits_events_and_streams_survive_a_kill_every_second():
    result = run("storm")
    assert result["faults"]["kill_child"] >= 18
    assert result["faults"]["restart"] >= 1
    assert result["seen"]["limits that were reached"] > 0
    assert result["seen"]["batches"] > 0
    assert result["workload"]["events"]["published"] > 0
    assert result["workload"]["streams"]["sent"] > 30 * 20
    assert result["workload"]["streams"]["alone"] > 0
    assert result["workload"]["streams"]["dead"] > 0


def test_limits_hold_and_are_used_on_busy_workers():
    result = run("limits")
    assert result["faults"]["kill_child"] > 0
    assert result["workload"]["backlog"]["runs"] > 0
    assert result["workload"]["computing"]["runs"] > 0
    assert result["seen"]["limits that were reached"] == 4
    assert result["seen"]["shares that reached their cap"] > 0
    assert result["seen"]["waits for a breaker"] > 0
    assert result["workload"]["events"]["published"] > 0
    assert result["seen"]["use of rate_busy"]["allowed"] >= 100
    assert result["seen"]["use of slots"]["seconds"] >= 10


def test_any_mix_of_options_ends_each_job_once():
    result = run("mix")
    assert result["faults"]["kill_child"] > 0
    assert result["seen"]["combinations of options"] > 30


def test_a_killed_child_of_the_process_pool_affects_only_its_job():
    result = run("pool")
    assert min(result["faults"][name] for name in ("kill_template", "kill_child", "kill_worker")) > 0
    assert result["seen"]["jobs of killed children"] > 0
    assert result["seen"]["ended with their worker process"] > 0
