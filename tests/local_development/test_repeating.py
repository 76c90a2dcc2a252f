"""A red run prints a command that repeats the failing process's tests in their order."""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]
TESTS = """
left = []
def test_victim(): assert not left
def test_culprit(): left.append(1)
"""
REVERSES_IN_PARALLEL = """
def pytest_collection_modifyitems(config, items):
    if hasattr(config, "workerinput"):
        items.reverse()
"""


def test_the_printed_command_repeats_a_failure_that_depends_on_the_order(tmp_path):
    def run(*arguments):
        variables = {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "TMPDIR": str(tmp_path)}
        command = [sys.executable, "-m", "pytest", *arguments]
        return subprocess.run(command, cwd=tmp_path, env=os.environ | variables, capture_output=True, text=True)

    (tmp_path / "test_two.py").write_text(TESTS)
    (tmp_path / "conftest.py").write_text(REVERSES_IN_PARALLEL)
    plugins = ("-p", "xdist.plugin", "-p", "tests.repeating")
    assert run(*plugins).returncode == 0
    red = run(*plugins, "-n1")
    [printed] = [line for line in red.stdout.splitlines() if "--in-order" in line]
    again = run(*shlex.split(printed.partition("dev.py test")[2]))
    assert again.returncode == 1
    assert "FAILED test_two.py::test_victim" in again.stdout


def test_the_repeat_file_names_only_what_failed(tmp_path):
    (tmp_path / "test_two.py").write_text("def test_good(): ...\ndef test_bad(): assert False")
    (tmp_path / "test_broken.py").write_text("raise ImportError")
    file = tmp_path / "commands"
    variables = {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "TMPDIR": str(tmp_path)}
    variables["PGBUS_REPEAT_FILE"] = str(file)
    command = [sys.executable, "-m", "pytest", "-p", "xdist.plugin", "-p", "tests.repeating", "-n1"]

    subprocess.run(command, cwd=tmp_path, env=os.environ | variables, capture_output=True)

    assert shlex.split(file.read_text().partition("dev.py test")[2]) == ["test_broken.py", "test_two.py::test_bad"]
