"""The code of the previous release, and a database to share with it."""

from __future__ import annotations

import subprocess

import pytest

from django_pgbus import __version__
from tests.compatibility.database import RELEASES, ROOT, configured_server, empty_database

PREVIOUS = [release for release in RELEASES if release != __version__][-1]


def has_full_history():
    is_shallow = ["git", "rev-parse", "--is-shallow-repository"]
    return (ROOT / ".git").exists() and subprocess.check_output(is_shallow, cwd=ROOT, text=True).strip() == "false"


@pytest.fixture
def released(tmp_path):
    """Return a folder with the package of the previous release, taken from the repository's history."""
    commit = RELEASES[PREVIOUS]
    archive = subprocess.run(["git", "archive", commit, "django_pgbus"], cwd=ROOT, capture_output=True)
    if archive.returncode and not has_full_history():
        pytest.skip(f"Needs a clone that contains commit {commit}: {archive.stderr.decode()}")
    assert archive.returncode == 0, archive.stderr.decode()
    subprocess.run(["tar", "-x", "-C", tmp_path], input=archive.stdout, check=True)
    # This hides the entry points of the installed version, which name modules that the release lacks.
    (metadata := tmp_path / f"django_pgbus-{PREVIOUS}.dist-info").mkdir()
    (metadata / "METADATA").write_text(f"Name: django-pgbus\nVersion: {PREVIOUS}\n")
    return tmp_path.resolve()


@pytest.fixture
def database():
    with empty_database(configured_server()) as database:
        yield database
