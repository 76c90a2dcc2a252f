"""Run functions and workers of the project in `project/`, each in an interpreter of its own."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, Self

from tools.benchmarks import machine
from tools.benchmarks.counters import Counters
from tools.benchmarks.server import Database

ROOT: Final = Path(__file__).parents[2]
STOP: Final = 10.0  # seconds a worker may take to end


@dataclass(frozen=True, slots=True, kw_only=True)
class System:
    """A module of the project, and how it is run."""

    name: str
    module: str
    python: str
    package: Path | None = None  # a folder whose django_pgbus is imported instead of this checkout's
    settings: dict[str, Any] | None = None  # the project's PGBUS setting

    def run(
        self,
        counters: Counters,
        database: Database,
        action: str,
        *numbers: float,
        module: str = "",
        timeout: float = 900,
    ) -> Any:
        """Do something in an interpreter of the system and return what came of it."""
        command = [self.python, "-m", "tools.benchmarks.driver", module or self.module, action, *map(str, numbers)]
        done = subprocess.run(
            command,
            env=self.environment(counters, database),
            capture_output=True,
            text=True,
            timeout=timeout,
            cwd=self.package or ROOT,
        )
        if done.returncode:
            raise RuntimeError(f"{self.name} {action} failed:\n{done.stdout[-500:]}{done.stderr[-2000:]}")
        return json.loads(done.stdout.strip().splitlines()[-1])

    def environment(self, counters: Counters, database: Database) -> dict[str, str]:
        """Return the environment of its processes."""
        return {
            **os.environ,
            "PYTHONPATH": os.pathsep.join(str(folder) for folder in (self.package, ROOT) if folder),
            "BENCH_DSN": database.url,
            "BENCH_RUN": str(counters.folder),
            "BENCH_PGBUS": json.dumps(self.settings or {}),
        }


class Worker:
    """A worker of a system, for the length of a block."""

    def __init__(self, system: System, counters: Counters, database: Database, *options: str) -> None:
        self.system = system
        self.log = counters.folder.with_name(f"{system.name}.log")
        self._command = [system.python, "-m", "tools.benchmarks.driver", system.module, "work", *options]
        self._environment = system.environment(counters, database)

    def __enter__(self) -> Self:
        with self.log.open("wb") as log:
            self._process = subprocess.Popen(
                self._command,
                env=self._environment,
                cwd=self.system.package or ROOT,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        return self

    @property
    def pid(self) -> int:
        """Return the process that was started; others may descend from it."""
        return self._process.pid

    def check(self) -> None:
        """Raise if it has ended, with what it said."""
        if self._process.poll() is not None:
            raise self.failed(f"ended with {self._process.returncode}")

    def failed(self, what: str) -> RuntimeError:
        """Return an error that says what happened, and what the worker has to say."""
        said = self.log.read_text(errors="replace")[-3000:]
        return RuntimeError(f"The worker of {self.system.name} {what}. It said:\n{said}")

    def __exit__(self, *exc_info: object) -> None:
        relatives = {pid: machine.born(pid) for pid in machine.family(self.pid)}
        self._process.terminate()
        deadline = time.monotonic() + STOP
        while self._process.poll() is None and time.monotonic() < deadline:
            time.sleep(0.02)
        for pid, birth in relatives.items():
            # What does not end in order is ended; a number that was given to another process meanwhile is not ours.
            if birth is not None and machine.born(pid) == birth:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
        self._process.wait()


OURS: Final = System(
    name="pgbus",
    module="tools.benchmarks.project.driver",
    python=sys.executable,
)
