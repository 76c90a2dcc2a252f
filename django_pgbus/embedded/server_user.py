"""Choose the user that runs the server under root, and find paths which that user can reach."""

from __future__ import annotations

import contextlib
import hashlib
import os
import pwd
import subprocess
from pathlib import Path
from typing import Any, Self

from django_pgbus.embedded.binaries import copy_wheel
from django_pgbus.embedded.errors import EmbeddedPostgresError

NOBODY_UID = 65534


class ServerUser:
    """
    The unprivileged user that runs the server when this process is root, because PostgreSQL refuses to run as root.

    No account is created, and existing folders keep their permissions. Binaries that this user cannot reach are copied.
    """

    def __init__(self, uid: int, gid: int) -> None:
        self.uid = uid
        self.gid = gid

    @classmethod
    def needed_for(cls, folder: Path) -> Self | None:
        """
        Return the user to run the server as, or None if this process is not root.

        The first choice is the owner of the existing data, then the account `postgres`, then the account `nobody`.
        """
        if os.geteuid() != 0:
            return None
        for place in (folder / "cluster", folder):
            with contextlib.suppress(FileNotFoundError, NotADirectoryError):
                if (owner := place.stat()).st_uid != 0:
                    return cls(owner.st_uid, owner.st_gid)
        for name in ("postgres", "nobody"):
            with contextlib.suppress(KeyError):
                user = pwd.getpwnam(name)
                return cls(user.pw_uid, user.pw_gid)
        return cls(NOBODY_UID, NOBODY_UID)

    @property
    def identity(self) -> dict[str, Any]:
        """Return the keyword arguments that make a subprocess run as this user."""
        return {"user": self.uid, "group": self.gid, "extra_groups": []}

    def reachable_binaries(self, binaries: Path) -> Path:
        """Return `binaries`, or a copy if this user cannot run them, as in a virtualenv below /root."""
        if self._can_run(str(binaries / "initdb"), "--version"):
            return binaries
        wheel = binaries.parents[1]
        content = hashlib.sha256((binaries / "postgres").read_bytes()).hexdigest()[:12]
        copy = self._root_folder() / f"pg-{content}"  # one copy for all virtualenvs with this wheel
        if not copy.exists():
            copy_wheel(wheel, binaries.parent, copy)
        found = copy / wheel.name / binaries.parent.name / "bin"
        if not self._can_run(str(found / "initdb"), "--version"):
            raise EmbeddedPostgresError(
                f"PostgreSQL refuses to run as root, and {user_name(self.uid)} cannot run {binaries}: "
                "start this as another user, or set DATABASE_URL."
            )
        return found

    def reachable_folder(self, folder: Path) -> Path:
        """Return `folder`, or a substitute in `PGBUS_ROOT_DIR` if this user cannot enter it."""
        parent = next(place for place in folder.parents if place.exists())
        if self._can_run("/bin/sh", "-c", 'cd "$1"', "sh", str(folder if folder.exists() else parent)):
            return folder
        return self._root_folder() / f"data-{short_hash(str(folder))}"

    def _root_folder(self) -> Path:
        place = Path(os.environ.get("PGBUS_ROOT_DIR", "/var/tmp/pgbus-root"))  # noqa: S108  (its owner is checked)
        with contextlib.suppress(FileExistsError):
            place.mkdir(parents=True)
            place.chmod(0o755)  # Override the umask.
        if place.is_symlink() or place.stat().st_uid != 0:
            raise EmbeddedPostgresError(f"{place} belongs to {user_name(place.stat().st_uid)}; set PGBUS_ROOT_DIR.")
        return place

    def _can_run(self, *command: str) -> bool:
        null = subprocess.DEVNULL
        with contextlib.suppress(OSError):
            done = subprocess.run(command, stdin=null, stdout=null, stderr=null, cwd="/", check=False, **self.identity)
            return bool(done.returncode == 0)
        return False


def short_hash(text: str) -> str:
    """Return a short hash of a string, for use in a folder name."""
    return hashlib.sha256(text.encode()).hexdigest()[:12]


def user_name(uid: int) -> str:
    """Return the name of a user for an error message, even if the uid has no account."""
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return f"user {uid}"
