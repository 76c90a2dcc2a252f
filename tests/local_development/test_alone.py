"""A parallel run starts no test beside one that is marked `alone`."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]
# With `--dist each`, both processes run every test. One gets to `test_alone` while the other is still in `test_ordinary`.
TESTS = """
import os, pathlib, time, pytest

def running():
    return list(pathlib.Path().glob("*.running"))

@pytest.fixture(autouse=True)
def announced():
    file = pathlib.Path(f"{os.getpid()}.running")
    file.touch()
    yield
    file.unlink()

def test_ordinary(worker_id):
    pathlib.Path(f"{worker_id}.started").touch()
    while len(list(pathlib.Path().glob("*.started"))) < 2:
        time.sleep(0.01)
    if worker_id == "gw0":
        time.sleep(0.5)

@pytest.mark.alone
def test_alone():
    assert len(running()) == 1
"""


def run_in_two_processes(folder, *arguments):
    (folder / "test_two.py").write_text(TESTS)
    variables = {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "TMPDIR": str(folder)}
    command = [sys.executable, "-m", "pytest", "-p", "xdist.plugin", "-n2", "--dist=each", *arguments]
    return subprocess.run(command, cwd=folder, env=os.environ | variables, capture_output=True, text=True, timeout=90)


def test_ordinary_tests_overlap_and_a_marked_one_does_not(tmp_path):
    done = run_in_two_processes(tmp_path, "-p", "tests.alone")

    assert done.returncode == 0, done.stdout
