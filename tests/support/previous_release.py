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


def unpack(release, folder):
    """Put the package of a release, taken from the repository's history, into `folder`, and return that."""
    commit = RELEASES[release]
    archive = subprocess.run(["git", "archive", commit, "django_pgbus"], cwd=ROOT, capture_output=True)
    if archive.returncode:
        raise LookupError(f"Needs a clone that contains commit {commit}: {archive.stderr.decode()}")
    folder.mkdir(exist_ok=True)
    subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
    # This hides the entry points of the installed version, which name modules that the release lacks.
    (metadata := folder / f"django_pgbus-{release}.dist-info").mkdir(exist_ok=True)
    (metadata / "METADATA").write_text(f"Name: django-pgbus\nVersion: {release}\n")
    return folder.resolve()


@pytest.fixture
def released(tmp_path):
    """Return a folder with the package of the previous release."""
    try:
        return unpack(PREVIOUS, tmp_path)
    except LookupError as error:
        if not has_full_history():
            pytest.skip(str(error))
        raise


@pytest.fixture
def database():
    with empty_database(configured_server()) as database:
        yield database
