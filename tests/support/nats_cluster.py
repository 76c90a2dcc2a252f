"""
Run one or three NATS JetStream servers on loopback.

    with NatsCluster(3) as cluster:
        settings.PGBUS = {"ORIGIN": "shop", "BROKERS": {"default": cluster.broker_settings()}}
        cluster.kill(leader := cluster.leader("pgbus"))
        cluster.restart(leader)
"""

from __future__ import annotations

import contextlib
import json
import os
import random
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

HOST = "127.0.0.1"
START_TRIES = 5
JOIN_SECONDS = 15
WAIT_SECONDS = 60


class NatsServerMissing(RuntimeError):
    pass


def find_server() -> str:
    if found := shutil.which("nats-server", path=f"{os.environ.get('PATH', '')}{os.pathsep}/usr/sbin"):
        return found
    raise NatsServerMissing(
        "nats-server was not found on PATH or in /usr/sbin. On Debian: apt-get install nats-server."
    )


def free_ports(count: int) -> list[int]:
    """Return ports below the ephemeral range, so that no outgoing connection takes one while its node is down."""
    ports: set[int] = set()
    while len(ports) < count:
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind((HOST, random.SystemRandom().randrange(10_000, 32_000)))
            ports.add(probe.getsockname()[1])
    return list(ports)


class NatsCluster:
    """
    Nodes are numbered from 0. `config` is added to each node's configuration file, and `jetstream` to its JetStream block.

    The data goes into `folder`, or into a temporary folder that `stop()` deletes. `request()` and the methods that use it
    work only without authentication and TLS.
    """

    def __init__(
        self, nodes: int = 1, folder: Path | str | None = None, *, config: str = "", jetstream: str = ""
    ) -> None:
        if nodes not in (1, 3):
            raise ValueError(f"nodes must be 1 or 3, got {nodes!r}.")
        self.program = find_server()
        self.temporary = folder is None
        self.folder = Path(folder or tempfile.mkdtemp(prefix="pgbus-nats-"))
        self.config = config
        self.jetstream = jetstream
        self.name = f"pgbus-{uuid.uuid4().hex[:8]}"
        self.names = [f"{self.name}-{node}" for node in range(nodes)]
        ports = free_ports(2 * nodes)
        self.ports, self.route_ports = ports[:nodes], ports[nodes:]
        self.urls = [f"nats://{HOST}:{port}" for port in self.ports]
        self.processes: dict[int, subprocess.Popen] = {}
        self._watchdogs: dict[int, subprocess.Popen] = {}

    def __enter__(self) -> NatsCluster:
        return self.start()

    def __exit__(self, *exc_info: object) -> None:
        self.stop()

    @property
    def running(self) -> list[int]:
        return [node for node, process in sorted(self.processes.items()) if process.poll() is None]

    def broker_settings(self, **overrides: Any) -> dict[str, Any]:
        """Return an entry for `PGBUS["BROKERS"]`."""
        return {"SERVERS": self.urls, "REPLICAS": len(self.urls), "USE_IN_TESTS": True, **overrides}

    def start(self) -> NatsCluster:
        """Start all nodes, and wait until streams can be created."""
        try:
            # NATS 2.10 sometimes forms a cluster that one node never joins. Only starting afresh mends that.
            for _ in range(START_TRIES):
                for node in range(len(self.names)):
                    self.restart(node)
                if len(self.names) == 1 or self._replicates_within(JOIN_SECONDS):
                    break
                for node in range(len(self.names)):
                    self.kill(node)
                    shutil.rmtree(self.folder / f"node{node}", ignore_errors=True)
            else:
                raise TimeoutError(f"The nodes did not form a cluster in {START_TRIES} tries.")
        except BaseException:
            self.stop()
            raise
        return self

    def _replicates_within(self, seconds: float) -> bool:
        """Return whether a stream can get a current replica on every node."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            with contextlib.suppress(OSError):
                self.request("$JS.API.STREAM.CREATE.probe", {"name": "probe", "num_replicas": 3}, timeout=1)
                group = self.request("$JS.API.STREAM.INFO.probe", timeout=1).get("cluster", {})
                if group.get("leader") and [one["current"] for one in group.get("replicas", ())] == [True, True]:
                    self.request("$JS.API.STREAM.DELETE.probe")
                    return True
            time.sleep(0.1)
        return False

    def stop(self) -> None:
        for node in list(self.processes):
            self.kill(node)
        if self.temporary:
            shutil.rmtree(self.folder, ignore_errors=True)

    def kill(self, node: int) -> None:
        """Send SIGKILL to a node, unless it is already down."""
        for process in (self._watchdogs.pop(node, None), self.processes.pop(node, None)):
            if process is not None:
                with process:
                    process.kill()

    def restart(self, node: int) -> None:
        """Start a node with the same ports and data, and wait until it accepts clients. A running node is killed first."""
        self.kill(node)
        self.folder.mkdir(parents=True, exist_ok=True)
        config, log = self.folder / f"node{node}.conf", self.folder / f"node{node}.log"
        config.write_text(self._config_of(node))
        with log.open("w") as output:
            process = self.processes[node] = subprocess.Popen(
                [self.program, "-c", config], stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )
        # The pipe closes when this process ends, even by SIGKILL. Unlike PR_SET_PDEATHSIG, this works from any thread.
        self._watchdogs[node] = subprocess.Popen(
            ["sh", "-c", f"read _; kill -9 {process.pid}"],
            stdin=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )

        def is_ready() -> bool:
            if process.poll() is not None:
                raise RuntimeError(f"nats-server exited with code {process.returncode}:\n{log.read_text()[-2000:]}")
            return "Server is ready" in log.read_text()

        self._wait(is_ready, f"node {node} to start")

    def reload(self, config: str) -> None:
        """Replace `config`, and wait until the running nodes use it."""
        self.config = config
        for node in self.running:
            log = self.folder / f"node{node}.log"
            size = len(log.read_text())
            (self.folder / f"node{node}.conf").write_text(self._config_of(node))
            self.processes[node].send_signal(signal.SIGHUP)
            self._wait(lambda log=log, size=size: "Reloaded server" in log.read_text()[size:], f"node {node} to reload")

    def leader(self, stream: str = "pgbus") -> int:
        """Return the node that leads a stream. Wait for an election if necessary."""

        def find() -> list[int]:
            info = self.request(f"$JS.API.STREAM.INFO.{stream}")
            if "error" in info:
                return []
            name = info.get("cluster", {}).get("leader")
            return [node for node in self.running if self.names[node] == name or len(self.names) == 1]

        return self._wait(find, f"a leader of the stream {stream!r}")[0]

    def message_count(self, stream: str = "pgbus") -> int:
        """Return the number of messages in a stream, which is 0 if it does not exist yet."""

        def read() -> dict[str, Any] | None:
            info = self.request(f"$JS.API.STREAM.INFO.{stream}")
            if len(self.names) > 1 and "state" in info and not info.get("cluster", {}).get("leader"):
                return None  # A node that knows no leader answers from its own copy, which may be behind.
            return {"messages": 0} if info.get("error", {}).get("code") == 404 else info.get("state")

        return self._wait(read, f"the state of the stream {stream!r}")["messages"]

    def request(self, subject: str, body: bytes | dict = b"", *, headers: bytes = b"", timeout: float = 5) -> dict:
        """Publish a message as it is, like a producer that is not pgbus, and return the JSON reply."""
        if not (running := self.running):
            raise ConnectionError("No node is running.")
        body = json.dumps(body).encode() if isinstance(body, dict) else body
        reply, size = f"_INBOX.{uuid.uuid4().hex}", len(headers) + len(body)
        publish = f"HPUB {subject} {reply} {len(headers)} {size}" if headers else f"PUB {subject} {reply} {size}"
        commands = f'CONNECT {{"verbose":false,"headers":true}}\r\nSUB {reply} 1\r\n{publish}\r\n'
        with (
            socket.create_connection((HOST, self.ports[running[0]]), timeout) as client,
            client.makefile("rb") as lines,
        ):
            client.sendall(commands.encode(errors="surrogateescape") + headers + body + b"\r\n")
            for line in lines:
                if line.startswith(b"MSG "):
                    return json.loads(lines.read(int(line.split()[-1])))
        raise ConnectionError(f"The server closed the connection without a reply to {subject!r}.")

    def _config_of(self, node: int) -> str:
        lines = [
            f"server_name: {self.names[node]}",
            f"listen: {HOST}:{self.ports[node]}",
            f"jetstream {{ store_dir: {json.dumps(str(self.folder / f'node{node}'))}\n{self.jetstream} }}",
        ]
        if len(self.names) > 1:
            routes = ", ".join(f"nats://{HOST}:{port}" for port in self.route_ports)
            lines.append(
                f"cluster {{ name: {self.name}, listen: {HOST}:{self.route_ports[node]}, routes: [{routes}] }}"
            )
        return "\n".join([*lines, self.config, ""])

    def _wait(self, condition: Callable[[], Any], what: str) -> Any:
        deadline = time.monotonic() + WAIT_SECONDS
        while time.monotonic() < deadline:
            with contextlib.suppress(OSError):
                if result := condition():
                    return result
            time.sleep(0.02)
        raise TimeoutError(f"Waited {WAIT_SECONDS} s for {what}.")
