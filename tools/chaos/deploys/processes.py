"""Run `migrate`, web processes and workers from the folder of a release."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from tests.support.waiting import until
from tools.chaos.deploys.database import Database
from tools.chaos.deploys.records import Shift

ROOT: Final = Path(__file__).resolve().parents[3]
LEASE: Final = 5.0
TIMEOUT: Final = 120.0  # seconds for a process to start or stop


class Host:
    """Starts the processes of one release. `package` is the folder that contains their django_pgbus."""

    def __init__(self, folder: Path, database: Mapping[str, Any], package: Path = ROOT) -> None:
        self.folder = folder
        self.started: list[subprocess.Popen[str]] = []
        self.environment = {
            **os.environ,
            "DJANGO_SETTINGS_MODULE": "settings",
            "PYTHONPATH": os.pathsep.join([str(folder), str(package)]),
            "DEPLOY_DATABASE": json.dumps(database),
            "DEPLOY_LEASE": str(LEASE),
        }
        self.environment.pop("PGBUS_DATABASES_UNDER_TEST", None)

    def start(self, name: str, *arguments: str, **streams: Any) -> subprocess.Popen[str]:
        with (self.folder / f"{len(self.started)}-{name}.log").open("w") as log:
            streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log, **streams}
            process = subprocess.Popen(
                [sys.executable, *arguments],
                cwd=self.folder,
                env=self.environment,
                text=True,
                start_new_session=True,
                **streams,
            )
        self.started.append(process)
        return process

    def failure(self, process: subprocess.Popen[str]) -> str:
        (log,) = self.folder.glob(f"{self.started.index(process)}-*.log")
        return f"{log} exited with code {process.poll()}:\n{log.read_text()[-3000:]}"

    def migrate(self) -> None:
        process = self.start("migrate", "-m", "django", "migrate")
        assert process.wait(TIMEOUT) == 0, self.failure(process)

    def close(self) -> None:
        for process in self.started:
            kill_session(process)
            for pipe in filter(None, (process.stdin, process.stdout)):
                with contextlib.suppress(BrokenPipeError):
                    pipe.close()


def session_of(process: subprocess.Popen[str]) -> list[int]:
    members = []
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with contextlib.suppress(OSError):
            if os.getsid(pid) == process.pid:
                members.append(pid)
    return members


def kill_session(process: subprocess.Popen[str]) -> None:
    if process.returncode is None:  # Otherwise its pid may belong to another process by now.
        for pid in session_of(process):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        process.wait(TIMEOUT)


class Web:
    """A process that runs `project/web.py`."""

    def __init__(self, host: Host) -> None:
        self.host = host
        self.process = host.start("web", "web.py", stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def ask(self, *request: object) -> None:
        print(json.dumps(request), file=self.process.stdin, flush=True)

    def wait(self) -> None:
        assert self.process.stdout.readline(), self.host.failure(self.process)


class Worker:
    """A `runworker` with one worker process."""

    def __init__(self, host: Host, database: Database, *, serves_apart: bool) -> None:
        self.host, self.database = host, database
        self.shift = Shift(host.folder.name, serves_apart, began=time.time())
        queues = "*, @*" if serves_apart else "default, @*"
        self.process = host.start(
            "worker", "-m", "django", "runworker", f"--queues={queues}", "--streams=*", "--threads=8"
        )

    def children(self) -> list[int]:
        running = "SELECT pid FROM pgbus_workers WHERE state = 'running' AND pid = ANY(%s)"
        assert self.process.poll() is None, self.host.failure(self.process)
        return [pid for (pid,) in self.database.rows(running, session_of(self.process))]

    def wait_until_ready(self) -> None:
        until(self.children, seconds=TIMEOUT, pause=0.05)
        self.shift.ready = min(self.shift.ready, time.time())

    def stop(self) -> None:
        self.shift.stopping = time.time()
        self.process.terminate()
        assert self.process.wait(TIMEOUT) == 0, self.host.failure(self.process)
        self.shift.ended = time.time()

    def kill(self) -> None:
        self.shift.stopping = time.time()
        kill_session(self.process)
        self.shift.ended = time.time() + LEASE  # The others cannot know sooner that it is gone.

    def kill_child(self) -> None:
        killed = set(self.children())
        for pid in killed:
            os.kill(pid, signal.SIGKILL)
        until(lambda: set(self.children()) - killed, seconds=TIMEOUT, pause=0.05)
