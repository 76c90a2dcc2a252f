"""Create, start, join and stop the server for one folder."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Self
from urllib.parse import quote

from django_pgbus.embedded.binaries import (
    EmbeddedPostgresError,
    ServerUser,
    find_binaries,
    numbers_in,
    short_hash,
    user_name,
)

with contextlib.suppress(ImportError):  # Windows lacks it, and EmbeddedPostgres() refuses to run there.
    import fcntl

PORT = "5432"  # part of the socket's name; no TCP port is opened
# Systems limit a socket's path to 103-107 bytes, of which the socket's file name takes 18.
MAX_SOCKET_FOLDER_BYTES = 85
WATCHER_SCRIPT = str(Path(__file__).with_name("__main__.py"))


class EmbeddedPostgres:
    """
    A PostgreSQL server that keeps its data in `folder`.

    With `keep=False`, the folder is deleted after the server stops. Under root, the server's user may be unable to reach
    the folder (below /root, for example). A folder in `PGBUS_ROOT_DIR` (default /var/tmp/pgbus-root) is then used
    instead, and the `folder` attribute holds its path.
    """

    def __init__(self, folder: str | Path, *, keep: bool = True) -> None:
        if not hasattr(os, "geteuid"):
            raise EmbeddedPostgresError(
                "EmbeddedPostgres needs Linux or macOS, so on Windows install PostgreSQL instead."
            )
        self.folder = Path(folder).resolve()
        self.keep = keep
        self._server_user = ServerUser.needed_for(self.folder)
        if self._server_user:
            self.folder = self._server_user.reachable_folder(self.folder)
            self._server_user = ServerUser.needed_for(self.folder)
        self.binaries = self._recorded_binaries() or find_binaries()
        if self._server_user:
            self.binaries = self._server_user.reachable_binaries(self.binaries)
        self._users_file: int | None = None

    @property
    def cluster(self) -> Path:
        """Return PostgreSQL's data directory."""
        return self.folder / "cluster"

    @property
    def socket_folder(self) -> Path:
        """Return the socket's folder: the data directory, or a folder in /tmp if that path is too long for a socket."""
        if len(os.fsencode(self.cluster)) <= MAX_SOCKET_FOLDER_BYTES:
            return self.cluster
        return Path("/tmp") / f"pgbus-{short_hash(str(self.cluster))}"  # noqa: S108  (its owner is checked)

    @property
    def dsn(self) -> dict[str, Any]:
        """Return the keyword arguments of `psycopg.connect`."""
        return {"host": str(self.socket_folder), "port": PORT, "user": "postgres", "dbname": "postgres"}

    def url(self, name: str = "postgres") -> str:
        """Return the connection URL, for `DATABASE_URL` or psql."""
        return f"postgresql://postgres@/{name}?host={quote(str(self.socket_folder), safe='/')}"

    def database(self, name: str = "postgres", **more: Any) -> dict[str, Any]:
        """Return an entry of Django's `DATABASES`."""
        return {
            "ENGINE": "django.db.backends.postgresql",
            "HOST": str(self.socket_folder),
            "PORT": PORT,
            "USER": "postgres",
            "NAME": name,
            **more,
        }

    def start(self, **settings: str) -> Self:
        """
        Start the server, or join it if it is running. It keeps running at least until this process exits.

        `settings` are postgresql.conf parameters. They are ignored if the server is already running.
        """
        with self._locked():
            self._check_version()
            self._register_as_user()  # This comes first, so that the watcher also cleans up after an interrupted start.
            if not self.answers():
                if not self.cluster.exists():
                    self._create_cluster()
                self._launch(settings)
        return self

    def stop(self, mode: str = "fast") -> None:
        """Stop the server, even if other processes use it. `mode` is a shutdown mode of pg_ctl."""
        self._tool("pg_ctl", "stop", "-D", str(self.cluster), "-w", "-m", mode)

    def answers(self) -> bool:
        """Return whether the server accepts connections. The pid file is not reliable, since it can outlive the server."""
        return self._tool("pg_isready", "-q", "-h", str(self.socket_folder), "-p", PORT, "-t", "3").returncode == 0

    # -- the folder -------------------------------------------------------------------------------

    def _recorded_binaries(self) -> Path | None:
        """Return the folder of the binaries that created the data, or None if they are gone or PGBUS_PG_BIN is set."""
        with contextlib.suppress(OSError):
            programs = Path((self.folder / "programs").read_text())
            if "PGBUS_PG_BIN" not in os.environ and (programs / "initdb").is_file():
                return programs
        return None

    def _ensure_folder(self) -> None:
        try:
            self.folder.mkdir(parents=True)
        except FileExistsError:
            self._check_ownership()
        except PermissionError as error:
            raise EmbeddedPostgresError(f"{self.folder} cannot be created: {error.strerror}.") from error
        else:
            self.folder.chmod(0o755)  # Root's umask could otherwise lock the server's user out of the new folder.

    def _check_ownership(self) -> None:
        if os.geteuid() == 0:
            return
        for path in (self.folder, self.cluster, *(self.folder / name for name in ("lock", "users", "keeper"))):
            if path.exists() and (owner := path.stat().st_uid) != os.geteuid():
                raise EmbeddedPostgresError(
                    f"{path} belongs to {user_name(owner)}, you are {user_name(os.geteuid())}: it was made by a run as "
                    f"another user (root, probably). Delete {self.folder} as that user, or set DATABASE_URL."
                )

    def _open(self, name: str) -> int:
        file = os.open(self.folder / name, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        if os.geteuid() == 0:  # Do not leave root-owned files in another user's folder.
            owner = self.folder.stat()
            os.fchown(file, owner.st_uid, owner.st_gid)
        return file

    @contextlib.contextmanager
    def _locked(self) -> Iterator[None]:
        file = self._open_and_lock()
        try:
            yield
        finally:
            os.close(file)

    def _open_and_lock(self) -> int:
        while True:
            self._ensure_folder()
            with contextlib.suppress(FileNotFoundError):  # Retry if the folder was deleted while waiting for the lock.
                file = self._open("lock")
                fcntl.flock(file, fcntl.LOCK_EX)
                if os.path.samestat(os.fstat(file), os.stat(self.folder / "lock")):
                    return file

    # -- starting ---------------------------------------------------------------------------------

    def _check_version(self) -> None:
        try:
            data_version = (self.cluster / "PG_VERSION").read_text().strip()
        except FileNotFoundError:
            return
        binary_version = numbers_in(self._tool("postgres", "--version").stdout)[0]
        if data_version != str(binary_version):
            raise EmbeddedPostgresError(
                f"{self.folder} was made by PostgreSQL {data_version}, but the programs in {self.binaries} are "
                f"PostgreSQL {binary_version}. Set PGBUS_PG_BIN to the binaries of version {data_version}, or delete the "
                "folder and its data."
            )

    def _create_cluster(self) -> None:
        # Renamed once initdb succeeds, so an interrupted initdb leaves no partial data directory.
        fresh = self.folder / "cluster.new"
        shutil.rmtree(fresh, ignore_errors=True)
        fresh.mkdir(mode=0o700)
        self._chown_to_server_user(fresh)
        options = ("-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync", "--no-instructions")
        done = self._tool("initdb", "-D", str(fresh), *options)
        if done.returncode:
            raise EmbeddedPostgresError(f"initdb failed:\n{done.stdout}")
        with (fresh / "postgresql.conf").open("a") as conf:
            conf.write("\ninclude_if_exists = 'pgbus.conf'\n")
        (self.folder / "programs").write_text(str(self.binaries))
        self._chown_to_server_user(self.folder / "programs")
        fresh.rename(self.cluster)

    def _launch(self, settings: dict[str, str]) -> None:
        self._write_settings(settings)
        self._make_socket_folder()
        self._delete_stale_pid_file()
        log = self.cluster / "server.log"
        for _attempt in range(5):  # After a kill -9, the old server's child processes take a moment to exit.
            done = self._tool("pg_ctl", "start", "-D", str(self.cluster), "-w", "-t", "60", "-l", str(log))
            if done.returncode == 0 or self.answers():
                return
            time.sleep(0.5)
        tail = log.read_text(errors="replace")[-2000:] if log.exists() else ""
        raise EmbeddedPostgresError(f"PostgreSQL did not start:\n{done.stdout}{tail}")

    def _write_settings(self, settings: dict[str, str]) -> None:
        lines = {
            "listen_addresses": "",
            "port": PORT,
            "unix_socket_directories": f'"{self.socket_folder}"',
            "max_connections": "200",
            **settings,
        }
        conf = self.cluster / "pgbus.conf"  # `pg_ctl -o` would pass the values through a shell, so use a file.
        conf.write_text("".join("{} = '{}'\n".format(name, value.replace("'", "''")) for name, value in lines.items()))
        conf.chmod(0o644)  # Root's umask may be 077. The enclosing folder has mode 0700, so this is safe.

    def _make_socket_folder(self) -> None:
        path = self.socket_folder
        if path == self.cluster:
            return
        with contextlib.suppress(FileExistsError):
            path.mkdir(mode=0o700)
            self._chown_to_server_user(path)
        expected = self._server_user.uid if self._server_user else os.geteuid()
        if path.is_symlink() or path.stat().st_uid != expected:
            raise EmbeddedPostgresError(
                f"{path} belongs to another user; delete it or use a shorter path than {self.folder}."
            )

    def _delete_stale_pid_file(self) -> None:
        """Delete the pid file if another program now has its pid, as after a container restart. Linux only."""
        file = self.cluster / "postmaster.pid"
        with contextlib.suppress(OSError, ValueError, IndexError):
            process = Path("/proc") / str(int(file.read_text().splitlines()[0]))
            is_other_program = not (process / "comm").read_text().startswith("postgres")
            # Without the SYS_PTRACE capability, even root cannot inspect the process that has this pid beyond its name.
            with contextlib.suppress(PermissionError):
                is_other_program = is_other_program or (process / "cwd").readlink() != self.cluster
            if is_other_program:
                file.unlink()

    # -- joining and stopping ---------------------------------------------------------------------

    def _register_as_user(self) -> None:
        if self._users_file is None:
            self._users_file = self._open("users")
            fcntl.flock(self._users_file, fcntl.LOCK_SH)
        keeper = self._open("keeper")
        with contextlib.suppress(BlockingIOError):  # A watcher process is already running.
            fcntl.flock(keeper, fcntl.LOCK_EX | fcntl.LOCK_NB)
            self._start_watcher(keeper)
        os.close(keeper)

    def _start_watcher(self, lock: int) -> None:
        """
        Start the watcher process, which stops the server once it is unused.

        The watcher inherits the lock on the `keeper` file. It outlives this process, so Popen is not suitable.
        """
        os.set_inheritable(lock, True)
        null = [(os.POSIX_SPAWN_OPEN, number, os.devnull, os.O_RDWR, 0) for number in (0, 1, 2)]
        command = [sys.executable, "-BIS", WATCHER_SCRIPT, str(self.folder), "keep" if self.keep else "delete"]
        environment = {**os.environ, "PGBUS_PG_BIN": str(self.binaries)}
        # Ctrl-C would reach the watcher until it has left the terminal's session.
        os.posix_spawn(sys.executable, command, environment, file_actions=null, setsigmask=[signal.SIGINT])

    def stop_when_unused(self) -> None:
        """
        Wait until no process uses the server, then stop it. Only the watcher process calls this.

        A process registers as a user of the server while it has the `lock` file locked. Checking for users again under that
        lock therefore detects a process that has just registered.
        """
        users = self._open("users")
        while True:
            fcntl.flock(users, fcntl.LOCK_EX)  # This waits until every user has exited.
            fcntl.flock(users, fcntl.LOCK_UN)
            with self._locked(), contextlib.suppress(BlockingIOError):
                fcntl.flock(users, fcntl.LOCK_EX | fcntl.LOCK_NB)
                self._stop_and_clean_up()
                return

    def _stop_and_clean_up(self) -> None:
        self.stop()
        if self.socket_folder != self.cluster:
            shutil.rmtree(self.socket_folder, ignore_errors=True)
        if not self.keep:
            shutil.rmtree(self.folder, ignore_errors=True)

    # -- running programs -------------------------------------------------------------------------

    def _tool(self, name: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        # Capture the program's output in a file. A server started by pg_ctl would inherit a pipe and keep it open, so
        # reading from the pipe would never end.
        with tempfile.TemporaryFile("w+", errors="replace") as out:
            done = subprocess.run(
                [str(self.binaries / name), *arguments],
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=out,
                cwd="/",
                env=_without_pg_variables(),
                check=False,
                text=True,
                **(self._server_user.identity if self._server_user else {}),
            )
            out.seek(0)
            done.stdout = out.read()
        return done

    def _chown_to_server_user(self, path: Path) -> None:
        if self._server_user:
            os.chown(path, self._server_user.uid, self._server_user.gid, follow_symlinks=False)


def _without_pg_variables() -> dict[str, str]:
    """Return the environment without PGHOST, PGSERVICE and the like, which are meant for another server."""
    return {**{name: value for name, value in os.environ.items() if not name.startswith("PG")}, "LC_ALL": "C"}
