"""
The three workers of a run.

`direct` and `skewed` connect through a Unix socket, and `proxied` through the proxy on the loopback interface. The clock
of `skewed` is ten minutes ahead or behind. With `--beside`, `direct` runs a released version of django-pgbus.
"""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from tests.processes.support.harness import ROOT, RunWorker
from tests.processes.support.server import Server
from tests.settings import WORKER_APPS
from tests.support.previous_release import unpack
from tools.chaos import clocks
from tools.chaos.pools import Pools
from tools.chaos.proxy import HOST, Proxy
from tools.chaos.usage import THREADS

LEASE: Final = 5.0
PGBUS: Final = {"VISIBILITY_TIMEOUT": LEASE, "BACKOFF_BASE": 0.2, "BACKOFF_CAP": 3.0, "MAX_ATTEMPTS": 200}
PROCESSES: Final = 2
OPTIONS: Final = (f"--processes={PROCESSES}", f"--threads={THREADS}", "--grace=2")
APPS: Final = [*WORKER_APPS, "tools.chaos.streams"]
SWEEPS: Final = 5  # seconds between two
SKEW: Final = 600  # seconds
PATIENCE: Final = 180.0  # seconds until all work, on a machine that others use


@dataclass(slots=True)
class Member:
    """One worker and its configuration."""

    name: str
    proxied: bool = False
    skew: int = 0  # seconds that its clock is ahead
    version: str = "both"  # of the code: `before` does not know a new task, `after` has lost an old one
    package: Path = ROOT  # the folder that contains its django_pgbus
    runworker: RunWorker | None = None

    @property
    def worker(self) -> RunWorker:
        assert self.runworker is not None
        return self.runworker

    def pids(self) -> list[int]:
        """Return its supervisor and its processes."""
        return [self.worker.pid, *self.worker.children()]


class Fleet:
    """All workers of a run. A worker keeps its name when it is restarted."""

    def __init__(
        self,
        start: Callable[..., RunWorker],
        server: Server,
        folder: Path,
        settings: dict[str, Any] | None = None,
        pool: str = "thread",
        beside: str | None = None,
    ) -> None:
        self.pool, self.pools = pool, Pools(self.children)
        self._start = start
        self._settings = settings or {}
        self._dsn = server.postgres.dsn
        self.proxy = Proxy(int(self._dsn["port"]))
        self.library = clocks.library(folder)
        self.members = [
            Member("direct", package=unpack(beside, folder / beside) if beside else ROOT),
            Member("proxied", proxied=True),
            Member("skewed", skew=SKEW if self.library else 0),
        ]

    def start(self, member: Member) -> None:
        """Start a worker with its current configuration."""
        there = {"HOST": HOST, "PORT": str(self.proxy.port)} if member.proxied else {}
        settings: dict[str, Any] = {
            "INSTALLED_APPS": APPS,
            "NOTES": self._dsn,
            "CHAOS_VERSION": member.version,
        } | self._settings
        path = {"PYTHONPATH": os.pathsep.join([str(member.package), str(ROOT)])}
        member.runworker = self._start(
            *OPTIONS,
            f"--pool={self.pool}",
            f"--worker-id={member.name}",
            pgbus=PGBUS,
            settings=settings,
            sweep_every=SWEEPS,
            database_more=there,
            environment=clocks.environment(self.library, member.skew) | path,
        )

    def replace_host(self, member: Member) -> None:
        """Start the proxied worker again behind a new proxy. The caller must end the old worker and its proxy."""
        passed, self.proxy = self.proxy.passed, Proxy(self.proxy.upstream)
        self.proxy.passed += passed
        self.start(member)

    def begin(self) -> None:
        """Start all workers and wait until they are ready."""
        for member in self.members:
            self.start(member)
        for member in self.members:
            member.worker.ready(PROCESSES, PATIENCE)

    def children(self) -> list[int]:
        return [pid for member in self.members for pid in member.worker.children()]

    def proxied(self) -> list[int]:
        """Return the processes that depend on the proxy."""
        return [pid for member in self.members if member.proxied for pid in member.pids()]

    def stop(self) -> list[str]:
        """Ask all workers to shut down, and return a sentence for each that did not exit cleanly."""
        for member in self.members:
            member.worker.send(signal.SIGTERM)
        found = []
        for member in self.members:
            try:
                code: object = member.worker.wait(PATIENCE)
            except subprocess.TimeoutExpired:
                code = f"nothing within {PATIENCE:.0f} s"
            if code != 0:
                found.append(f"{member.name} ended with {code}")
        return found

    def close(self) -> None:
        self.proxy.close()
