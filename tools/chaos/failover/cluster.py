"""Run three PostgreSQL nodes under Patroni, with one etcd, on free loopback ports."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import socket
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, TypeVar

import psycopg

from tools.chaos.failover.programs import Programs, SetupError, identity

HOST: Final = "127.0.0.1"
TIMEOUT_SECONDS: Final = 240.0
LOG_LINES: Final = 30  # of each server, shown when the cluster does not start
TIMING: Final = {"ttl": 20, "loop_wait": 2, "retry_timeout": 8}  # Patroni accepts no lower ttl.

T = TypeVar("T")


def poll(condition: Callable[[], T], seconds: float) -> T:
    """Call `condition` until it returns a true value or the time is up, and return its last value."""
    deadline = time.monotonic() + seconds
    while not (result := condition()) and time.monotonic() < deadline:
        time.sleep(0.2)
    return result


def wait_for(what: str, condition: Callable[[], T | None]) -> T:
    """Return the first true value of `condition`, or raise SetupError."""
    if not (result := poll(condition, TIMEOUT_SECONDS)):
        raise SetupError(f"Waited {TIMEOUT_SECONDS:.0f} s for {what}. Pass --logs to keep the logs.")
    return result


def send_signal(pids: list[int], number: int) -> None:
    """Send a signal to those of the processes that still exist."""
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


def children(parent: int) -> list[int]:
    """Return the ids of the running children of a process."""
    found = []
    for file in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError, ValueError):
            state, ppid = file.read_text().rpartition(")")[2].split()[:2]
            if int(ppid) == parent and state != "Z":
                found.append(int(file.parent.name))
    return sorted(found)


@dataclass
class Node:
    """One PostgreSQL server and its Patroni."""

    port: int
    data: Path
    patroni: subprocess.Popen[bytes]
    killed: bool = False

    def query(self, text: str) -> list[tuple[Any, ...]]:
        """Return the rows of a query, or no rows if the server cannot be reached."""
        try:
            with psycopg.connect(host=HOST, port=self.port, user="postgres", connect_timeout=5) as connection:
                return connection.execute(text).fetchall()
        except psycopg.OperationalError:
            return []

    def kill(self) -> None:
        """Send SIGKILL to Patroni and to every process of the server, as if their host had crashed."""
        if self.killed:
            return
        self.killed = True
        send_signal([-self.patroni.pid], signal.SIGKILL)  # Its group includes a running initdb or pg_basebackup.
        self.patroni.wait()
        with contextlib.suppress(FileNotFoundError, IndexError):
            lines = (self.data / "postmaster.pid").read_text().splitlines()
            postmaster = int(lines[0])
            send_signal([postmaster], signal.SIGSTOP)  # It must not fork, or react to the death of a child.
            send_signal([*children(postmaster), postmaster], signal.SIGKILL)
            # A killed server leaves its System V memory segment behind.
            subprocess.run(["ipcrm", "-m", lines[6].split()[1]], capture_output=True, check=False)


class Cluster:
    """The nodes and their etcd. Call `stop()` even if `start()` fails."""

    def __init__(self, programs: Programs, folder: Path, logs: Path, *, synchronous: bool) -> None:
        self.programs, self.folder, self.logs, self.synchronous = programs, folder, logs, synchronous
        self.nodes: list[Node] = []
        self._etcd: subprocess.Popen[bytes] | None = None
        self._log_files: list[Path] = []

    def start(self) -> None:
        """Start the servers, and wait until both standbys are streaming. A SetupError includes the end of each log."""
        try:
            self._start()
        except (SetupError, OSError) as error:
            ends = [_end_of(log) for log in self._log_files]
            raise SetupError("\n\n".join([f"The cluster did not start: {error}", *ends])) from error

    def _start(self) -> None:
        if user := self.programs.user:
            os.chown(self.folder, user.uid, user.gid)
        client, peer, *ports = _free_ports(8)
        self._etcd = self._spawn(
            "etcd",
            self.programs.etcd,
            f"--data-dir={self.folder / 'etcd'}",
            f"--listen-client-urls=http://{HOST}:{client}",
            f"--advertise-client-urls=http://{HOST}:{client}",
            f"--listen-peer-urls=http://{HOST}:{peer}",
            f"--initial-advertise-peer-urls=http://{HOST}:{peer}",
            f"--initial-cluster=default=http://{HOST}:{peer}",
        )
        wait_for("etcd to listen", lambda: _listens(client))
        for name in ("node1", "node2", "node3"):
            port, file = ports.pop(), self.folder / f"{name}.yml"
            file.write_text(json.dumps(self._configuration(name, port, ports.pop(), client)))  # JSON is valid YAML.
            file.chmod(0o644)
            self.nodes.append(Node(port, self.folder / name, self._spawn(name, self.programs.patroni, file)))
        wait_for("two streaming standbys", self._is_replicating)

    def stop(self) -> None:
        """Kill all servers."""
        for node in self.nodes:
            node.kill()
        if self._etcd:
            self._etcd.kill()
            self._etcd.wait()

    def primary(self) -> Node | None:
        """Return the node that accepts writes, if there is one."""
        living = (node for node in self.nodes if not node.killed)
        return next((node for node in living if node.query("SELECT 1 WHERE NOT pg_is_in_recovery()")), None)

    def _is_replicating(self) -> bool:
        if not (primary := self.primary()):
            return False
        states = primary.query("SELECT sync_state FROM pg_stat_replication WHERE state = 'streaming'")
        return len(states) == 2 and (("sync",) in states) == self.synchronous

    def _spawn(self, name: str, *command: str | Path) -> subprocess.Popen[bytes]:
        file = self.logs / f"{name}.log"
        # The environment is not inherited: PATRONI_*, ETCD_* and PG* variables would override the configuration.
        with file.open("w") as log:
            self._log_files.append(file)
            return subprocess.Popen(
                command,
                cwd=self.folder,
                env={"PATH": os.defpath, "HOME": str(self.folder), "LC_ALL": "C"},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
                **identity(self.programs.user),
            )

    def _configuration(self, name: str, port: int, api_port: int, etcd_port: int) -> dict[str, Any]:
        return {
            "scope": "pgbus",
            "name": name,
            "restapi": {"listen": f"{HOST}:{api_port}", "connect_address": f"{HOST}:{api_port}"},
            "etcd3": {"hosts": f"{HOST}:{etcd_port}"},
            "watchdog": {"mode": "off"},
            "bootstrap": {
                "dcs": {
                    **TIMING,
                    "synchronous_mode": self.synchronous,
                    "synchronous_mode_strict": self.synchronous,
                    "maximum_lag_on_failover": 2**40,  # A lagging standby must be promoted too.
                },
                "initdb": [{"encoding": "UTF8"}, {"locale": "C"}, "no-sync"],
            },
            "postgresql": {
                "listen": f"{HOST}:{port}",
                "connect_address": f"{HOST}:{port}",
                "data_dir": str(self.folder / name),
                "bin_dir": str(self.programs.postgres),
                "pgpass": str(self.folder / f"{name}.pgpass"),
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
                "pg_hba": [f"host all all {HOST}/32 trust", f"host replication all {HOST}/32 trust"],
                # The other standby can be ahead of the promoted one. In strict mode, commits wait until it follows again.
                "use_pg_rewind": True,
                "remove_data_directory_on_diverged_timelines": True,
                "basebackup": [{"checkpoint": "fast"}, "no-sync"],
                # With mmap, a killed server leaves no files in /dev/shm.
                "parameters": {"unix_socket_directories": "", "dynamic_shared_memory_type": "mmap"},
            },
        }


def stall_replication(primary: Node) -> None:
    """Suspend the WAL senders. Suspended receivers would still find the WAL in their socket buffers later."""
    send_signal([pid for (pid,) in primary.query("SELECT pid FROM pg_stat_replication")], signal.SIGSTOP)


def promotion_lsn(promoted: Node) -> int:
    """Return the WAL position at which the promoted node left the first timeline."""
    ((position,),) = promoted.query(
        r"SELECT split_part(pg_read_file('pg_wal/00000002.history'), E'\t', 2)::pg_lsn - '0/0'"
    )
    return int(position)


def _end_of(log: Path) -> str:
    lines = log.read_text(errors="replace").splitlines()
    return "\n".join([f"--- The end of {log.name}", *lines[-LOG_LINES:]])


def _free_ports(number: int) -> list[int]:
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server((HOST, 0))).getsockname()[1] for _ in range(number)]


def _listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0
