"""Every test module can be imported, and every mutation still finds what it changes. No mutated test runs."""

import os
import re
import subprocess
import sys

import pytest

from tests.architecture.applying_mutations import APPLIED
from tests.tiers import ROOT

STALE = """
from tests.support.mutations import fails_if, without, without_code, without_in_function
from django_pgbus.limits.admission_sql import FUNCTIONS

@fails_if(
    without("CLAIM", "stale clause"),
    without_code("stale " + "line", fault="a stale line is gone"),
    without_in_function(next(iter(FUNCTIONS)), ("stale branch", "")),
    without("CLAIM", "SELECT"),
)
def test_sample(): ...
"""


def apply_mutations(path):
    """Return the exit code and the output. This needs its own process, because test modules declare handlers on import."""
    options = ["-c", "pyproject.toml", "-p", "tests.architecture.applying_mutations", "-p", "no:cacheprovider"]
    done = subprocess.run(
        [sys.executable, "-m", "pytest", *options, "--collect-only", "--assert=plain", "-q", path],
        cwd=ROOT,
        env={**os.environ, "PGBUS_EMBEDDED": "0"},
        capture_output=True,
        text=True,
    )
    return done.returncode, done.stdout + done.stderr


def test_every_mutation_can_be_applied():
    code, output = apply_mutations("tests")

    assert code == pytest.ExitCode.NO_TESTS_COLLECTED, output
    assert int(re.search(rf"{APPLIED} (\d+)", output)[1]) > 0


def test_each_kind_of_stale_mutation_is_named(tmp_path):
    (tmp_path / "test_stale.py").write_text(STALE)

    code, output = apply_mutations(tmp_path / "test_stale.py")

    assert code == pytest.ExitCode.USAGE_ERROR, output
    assert re.findall(r"^ERROR: .*?stale (\w+)", output, re.MULTILINE) == ["clause", "line", "branch"]
