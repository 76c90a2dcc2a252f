"""
Stop a plain `pytest` with the command that installs what is missing. This is a pytest plugin.

The check runs on import, because pytest imports the other plugins, which need those packages, before it calls any hook.
"""

from __future__ import annotations

import os
import shlex
import sys
import textwrap
from importlib import metadata

import pytest
from packaging.requirements import Requirement  # pytest depends on it.

import dev

NOT_NAMED_BY_THE_GROUP = ("django-pgbus", "Django", "cronsim", "psycopg-pool")


def is_installed(name: str) -> bool:
    return any(metadata.distributions(name=name))


def missing_packages() -> list[str]:
    requirements = map(Requirement, [*NOT_NAMED_BY_THE_GROUP, *dev.requirements("test")])
    names = dict.fromkeys(one.name for one in requirements if not one.marker or one.marker.evaluate())
    return [name for name in names if not is_installed(name)]


def lacks_postgres() -> bool:
    from django_pgbus.embedded import EmbeddedPostgresError, find_binaries

    if any(map(os.environ.get, ("DATABASE_URL", "PGBUS_EMBEDDED"))):
        return False
    try:
        find_binaries()
    except EmbeddedPostgresError as error:
        if os.environ.get("PGBUS_PG_BIN"):  # No installation would help.
            raise pytest.UsageError(str(error)) from None
        return True
    return False


def remedy() -> str:
    """Suggest pip if it can complete this virtual environment, and otherwise dev.py, which makes its own."""
    if sys.prefix == sys.base_prefix or not is_installed("pip") or lacks_postgres():
        command = shlex.join([sys.executable, os.path.relpath(dev.__file__), "test"])
        return f"This command installs everything into a separate environment, and runs the tests:\n\n    {command}"
    root = os.path.relpath(dev.ROOT)
    install = [sys.executable, "-m", "pip", "install"]
    update_pip = shlex.join([*install, dev.PIP])
    packages = shlex.join([*install, "-e", f"{root}/[pool,orjson]", "--group", f"{root}/pyproject.toml:test"])
    return f"This command installs what is missing:\n\n    {update_pip} && {packages}"


def check() -> None:
    if sys.version_info < dev.OLDEST:
        raise pytest.UsageError("The tests need Python {}.{} or newer.".format(*dev.OLDEST))
    missing = missing_packages()
    if lacks_postgres():
        missing.insert(0, "PostgreSQL")
    if missing:
        names = textwrap.shorten(", ".join(missing), 80, placeholder=" and more", break_on_hyphens=False)
        raise pytest.UsageError(f"The tests need {names}.\n{remedy()}")


check()
