"""How `.ci/run` handles failures. It runs in an empty folder, on programs that only record their arguments."""

import os
import re
import shutil
import subprocess
import sys

import pytest

from tests.tiers import PARTS, ROOT, part_of

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason=".ci/run needs Linux.")

PROGRAMS = (
    *(
        f"bin/{name}"
        for name in ("chromium-headless-shell", "xgettext", "pgbouncer", "redis-server", "nginx", "initdb")
    ),
    *(f".venv-nats/{suite}/nats-server" for suite in ("trixie", "sid")),
    *(f".venv-python-{version}/bin/python3" for version in ("3.11", "3.14", "3.15")),
)
PROGRAM = """#!/usr/bin/env bash
echo v2.10.0
echo "$0 $*" >>calls
[[ ! "$0 $*" =~ $FAILING ]] || exit 3
"""


@pytest.fixture
def run(tmp_path):
    (tmp_path / ".ci").mkdir()
    script = shutil.copy(ROOT / ".ci/run", tmp_path / ".ci")
    for name in PROGRAMS:
        program = tmp_path / name
        program.parent.mkdir(parents=True, exist_ok=True)
        program.write_text(PROGRAM)
        program.chmod(0o755)

    def run(*arguments, failing="^$"):
        """Return the exit code, the pytest commands that ran, and the arguments suggested for repeating failures."""
        calls = tmp_path / "calls"
        calls.write_text("")
        variables = {"PATH": f"{tmp_path}/bin:{os.defpath}", "PGBUS_PG15_BIN": f"{tmp_path}/bin", "FAILING": failing}
        done = subprocess.run([script, *arguments], env=variables, capture_output=True, text=True)
        tests = [call for call in calls.read_text().splitlines() if "dev.py test" in call]
        return done.returncode, tests, re.findall(r"^\.ci/run (.*)", done.stdout, re.MULTILINE)

    return run


@pytest.mark.parametrize("options", [[], ["--everything"]])
def test_the_whole_run_is_the_sum_of_the_parts(run, options):
    tests = [call for part in PARTS for call in run(part, *options)[1]]

    assert run(*options) == (0, tests, [])


@pytest.mark.parametrize(
    ("failing", "part"),
    [
        ("dev.py lint", "core"),
        ("dev.py docs", "core"),
        ("3.15/bin/python3 dev.py test", "processes"),
        *((f"--part={part}", part) for part in PARTS),
    ],
)
def test_a_failure_fails_its_part_and_the_whole_run_but_hides_no_step(run, failing, part):
    for arguments in ([], [part]):
        _, tests, _ = run(*arguments)
        assert run(*arguments, failing=failing) == (1, tests, [part])


def test_the_part_that_checks_the_types_of_the_examples_installs_mypy(run, tmp_path):
    run(part_of(ROOT / "tests/docs/test_types.py"))

    before_tests, _, _ = (tmp_path / "calls").read_text().partition("dev.py test")
    assert "dev.py lint" in before_tests


def test_no_test_runs_on_the_wrong_versions(run):
    assert run(failing="tools.versions") == (1, [], list(PARTS))


@pytest.mark.parametrize("arguments", [[], ["features"]])
def test_no_test_runs_after_a_failed_check(run, arguments):
    assert run(*arguments, failing="dev.py check") == (1, [], [])


def test_no_test_runs_after_a_failed_installation(run):
    assert run(failing="3.11/bin/python3 dev.py run -c pass") == (3, [], [])


@pytest.mark.parametrize(("argument", "code"), [("--install", 0), ("unknown", 2)])
def test_arguments_that_run_no_test(run, argument, code):
    assert run(argument) == (code, [], [])
