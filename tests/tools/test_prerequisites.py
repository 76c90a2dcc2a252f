"""The suite explains a missing package, skips what its role may not do, and finds its files in the sdist."""

from __future__ import annotations

import subprocess
import sys
import tomllib

import pytest

from tests.support.privileges import skip_unless_superuser
from tests.support.sessions import execute
from tests.tiers import ROOT

PYTEST_WITHOUT = """
import sys, pytest
from importlib import metadata
package, module = sys.argv[1:]
sys.modules[module] = None
find = metadata.distributions
metadata.distributions = lambda **query: (found for found in find(**query) if found.name != package)
sys.exit(pytest.main(["--collect-only", "tests/test_conf.py"]))
"""


@pytest.mark.parametrize(
    ("package", "module"),
    [("hypothesis", "hypothesis"), ("pytest-django", "pytest_django"), ("django-environ", "environ")],
)
def test_pytest_names_a_missing_package_and_prints_one_command(package, module):
    command = [sys.executable, "-c", PYTEST_WITHOUT, package, module]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == pytest.ExitCode.USAGE_ERROR, done.stderr
    assert package in done.stderr
    assert sum(sys.executable in line for line in done.stderr.splitlines()) == 1
    assert "Traceback" not in done.stderr


@pytest.mark.django_db
def test_only_an_ordinary_role_skips_tests():
    def skips():
        try:
            skip_unless_superuser(to="test")
        except pytest.skip.Exception:
            return True
        return False

    if execute("SELECT 1 FROM pg_roles WHERE rolname = current_user AND rolsuper"):
        assert not skips()
        execute("SET LOCAL ROLE pg_monitor")
    assert skips()


@pytest.mark.skipif(not (ROOT / ".git").exists(), reason="Needs a clone.")
def test_the_sdist_omits_only_the_settings_of_editors_and_hooks():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    patterns = project["tool"]["hatch"]["build"]["targets"]["sdist"]["include"]
    included = {path.name for pattern in patterns for path in ROOT.glob(pattern.lstrip("/"))}
    always_included = {"pyproject.toml", ".gitignore"}
    tracked = subprocess.check_output(["git", "ls-tree", "--name-only", "HEAD"], cwd=ROOT, text=True).splitlines()
    assert set(tracked) - included - always_included <= {".editorconfig", ".pre-commit-config.yaml"}
