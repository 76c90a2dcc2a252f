"""Find PostgreSQL, etcd and PgBouncer, and install Patroni into an environment of its own."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from django_pgbus.embedded import EmbeddedPostgresError, find_binaries
from django_pgbus.embedded.binaries import ServerUser
from tests.support import bouncer

PATRONI_VERSION: Final = "4.1.5"
REQUIREMENTS: Final = (f"patroni[etcd3]=={PATRONI_VERSION}", "psycopg[binary]>=3.2")


class SetupError(Exception):
    """A program is missing, or a server did not reach the state that the run needs."""


@dataclass(frozen=True)
class Programs:
    """The programs of a cluster, and the user that runs them if this process is root."""

    postgres: Path  # the folder of the binaries
    patroni: Path
    etcd: Path
    user: ServerUser | None


def find_programs(*, pgbouncer: bool) -> Programs:
    """Return the programs, installing Patroni on first use."""
    if sys.platform != "linux":
        raise SetupError(f"The failover scenario needs Linux, but this is {sys.platform}.")
    if not (etcd := shutil.which("etcd")):
        raise SetupError("etcd is not on PATH. Install it, for example with `apt-get install etcd-server`.")
    if pgbouncer and not bouncer.is_installed():
        raise SetupError("PgBouncer was not found. Run `apt-get install pgbouncer`, or pass `--route direct`.")
    environment = Path.home() / ".cache" / "django-pgbus" / f"patroni-{PATRONI_VERSION}"
    user = ServerUser.needed_for(environment)
    try:
        postgres = find_binaries()
        if user:
            postgres, environment = user.reachable_binaries(postgres), user.reachable_folder(environment)
    except EmbeddedPostgresError as error:
        raise SetupError(str(error)) from error
    patroni = environment / "bin" / "patroni"
    if not _succeeds(user, patroni, "--version"):
        _install_patroni(environment, user)
    return Programs(postgres, patroni, Path(etcd), user)


def identity(user: ServerUser | None) -> dict[str, Any]:
    """Return the keyword arguments that make a subprocess run as the servers' user."""
    return user.identity if user else {}


def _install_patroni(environment: Path, user: ServerUser | None) -> None:
    # Patroni starts PostgreSQL through a second interpreter, and hangs without a message if its user cannot run that.
    candidates = (os.path.realpath(sys.executable), "/usr/bin/python3")
    python = next((path for path in candidates if _succeeds(user, path, "-c", "import ensurepip, ssl")), None)
    if python is None:
        raise SetupError(
            f"Patroni needs a Python with venv that the servers' user can run, but {' and '.join(candidates)} failed. "
            "Run `apt-get install python3-venv`."
        )
    print(f"Installing Patroni {PATRONI_VERSION} into {environment}", file=sys.stderr)
    variables = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    for command in (
        [python, "-m", "venv", "--clear", environment],
        [environment / "bin" / "python", "-m", "pip", "install", "--quiet", *REQUIREMENTS],
    ):
        done = subprocess.run(command, env=variables, umask=0o022, capture_output=True, text=True, check=False)
        if done.returncode:
            raise SetupError(f"Patroni could not be installed:\n{done.stdout}{done.stderr}")


def _succeeds(user: ServerUser | None, *command: str | Path) -> bool:
    try:
        return not subprocess.run(
            command, cwd="/", env={}, capture_output=True, check=False, **identity(user)
        ).returncode
    except OSError:
        return False
