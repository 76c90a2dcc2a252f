"""The mutation runner, on a toy project whose package has the same name as the installed one."""

from __future__ import annotations

import pytest

from tools.mutations.catalog import MUTATIONS
from tools.mutations.mutation import Mutation
from tools.mutations.runner import main

pytestmark = pytest.mark.processes

SOURCE = "LIMIT = 2\nUNUSED = 3\n"
TESTS = ("test_toy.py",)


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PYTEST_ADDOPTS", "-p xdist.plugin")
    (tmp_path / "django_pgbus").mkdir()
    (tmp_path / "django_pgbus" / "__init__.py").write_text(SOURCE)
    (tmp_path / "test_toy.py").write_text("from django_pgbus import LIMIT\ndef test_limit(): assert LIMIT == 2\n")
    return tmp_path


def test_only_a_failing_test_counts_as_caught(project, capsys):
    catalog = [
        Mutation("wrong", "LIMIT = 2", "LIMIT = 3", TESTS),
        Mutation("harmless", "UNUSED = 3", "UNUSED = 4", TESTS),
        Mutation("stale", "GONE = 1", "", TESTS),
        Mutation("unimportable", "LIMIT = 2", "LIMIT =", TESTS),
    ]
    assert main([], catalog, project) == 1
    results = [line.split(maxsplit=1) for line in capsys.readouterr().out.splitlines() if line[0].isalpha()]
    assert dict(results) == {
        "wrong": "caught",
        "harmless": "survived",
        "stale": "no longer applies",
        "unimportable": "error",
    }
    assert main(["wrong"], catalog, project) == 0
    assert (project / "django_pgbus" / "__init__.py").read_text() == SOURCE


def test_a_test_that_always_fails_catches_nothing(project):
    (project / "test_toy.py").write_text("def test_broken(): assert False\n")
    assert main([], [Mutation("wrong", "LIMIT = 2", "LIMIT = 3", TESTS)], project) == 1


def test_names_are_unique():
    assert len({mutation.name for mutation in MUTATIONS}) == len(MUTATIONS)
