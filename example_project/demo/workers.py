"""Start, kill, restart and stop the demo's `runworker` processes."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from shop.streams import TOTALS, ledger

from django_pgbus.conf import EVERYTHING
from django_pgbus.models import Worker

MANAGE = Path(__file__).resolve().parents[1] / "manage.py"
KILL = getattr(signal, "SIGKILL", signal.SIGTERM)
# How long the demo waits for a worker to exit. It must exceed `SHUTDOWN_GRACE`, the time that running jobs get to finish.
STOP_TIMEOUT_SECONDS = 45
MAX_CRASHES = 5


class WorkersError(Exception):
    """The workers keep crashing. The message includes the end of a worker's log."""


class Workers:
    """Runs `count` instances of `runworker`, each with one worker process and a log file in `logs`."""

    def __init__(
        self, count: int, *, logs: Path, environment: dict[str, str], name: str = "shop", excluded_queue: str = ""
    ) -> None:
        self.name = name
        self.excluded_queue = excluded_queue
        self.count = count
        self.logs = logs
        self.environment = {**os.environ, **environment}
        self.killed = 0
        self._crashes = 0
        self._killed_pids: set[int] = set()
        self._supervisors: dict[int, subprocess.Popen[bytes]] = {}
        self._options: dict[int, tuple[str, ...]] = {}

    def __enter__(self) -> Workers:
        exclusion = ("--exclude-queues", self.excluded_queue) if self.excluded_queue else ()
        for _ in range(self.count):
            self.begin("--queues", EVERYTHING, *exclusion, "--streams", f"{ledger.name}/{TOTALS}")
        return self

    def __exit__(self, *exc: object) -> None:
        self.stop()

    def begin(self, *options: str) -> None:
        """Start another `runworker` with these command-line options."""
        number = len(self._supervisors) + 1
        self._log(number).unlink(missing_ok=True)
        self._options[number] = options
        self._start(number)

    def kill_one(self) -> str | None:
        """Send SIGKILL to the oldest worker process. Return a message about it, or None if none is running."""
        pid = next(self._working(), None)
        if pid is None:
            return None
        self._killed_pids.add(pid)
        try:
            os.kill(pid, KILL)
        except ProcessLookupError:  # The process has already exited.
            return None
        self.killed += 1
        return f"kill -9 {pid} (a worker process; kill number {self.killed})"

    def kill_all(self) -> None:
        """Send SIGKILL to every process. The supervisors go first, so that they cannot requeue their workers' jobs."""
        for pid in [*(process.pid for process in self._supervisors.values()), *self._working()]:
            with suppress(ProcessLookupError):
                os.kill(pid, KILL)
        for process in self._supervisors.values():
            process.wait()

    def restart_exited(self) -> list[str]:
        """
        Restart any `runworker` that has exited, and return a message for each restart.

        Raise WorkersError after more than `MAX_CRASHES` unexpected exits.
        """
        messages = []
        for number, process in list(self._supervisors.items()):
            if process.poll() is None:
                continue
            if process.returncode != -KILL:  # A manual kill -9 does not count as a crash.
                self._crashes += 1
            if self._crashes > MAX_CRASHES:
                raise WorkersError(f"runworker exited with code {process.returncode}; {self._tail(number)}")
            self._start(number)
            messages.append(f"runworker {number} exited with code {process.returncode} and was restarted")
        return messages

    def stop(self) -> list[int]:
        """Shut all workers down gracefully and return their exit codes."""
        for process in self._supervisors.values():
            if process.poll() is None:
                process.terminate()
        return [self._end(process) for process in self._supervisors.values()]

    def _start(self, number: int) -> None:
        with self._log(number).open("ab") as log:
            self._supervisors[number] = subprocess.Popen(
                [
                    *(sys.executable, str(MANAGE), "runworker"),
                    *("--worker-id", f"{self.name}-{number}", *self._options[number]),
                ],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=self.environment,
                start_new_session=True,  # Only the demo receives Ctrl-C. It then stops the workers.
            )

    @staticmethod
    def _end(process: subprocess.Popen[bytes]) -> int:
        try:
            return process.wait(STOP_TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            process.kill()
            return process.wait()

    def _working(self) -> Iterator[int]:
        ours = {process.pid for process in self._supervisors.values()}
        known = Worker.objects.exclude(pid__in=self._killed_pids).order_by("started_at").values_list("pid", flat=True)
        return (pid for pid in known if pid in ours or parent_of(pid) in ours)

    def _log(self, number: int) -> Path:
        return self.logs / f"worker-{number}.log"

    def _tail(self, number: int) -> str:
        return f"{self._log(number)} ends:\n" + self._log(number).read_text(errors="replace")[-2000:]


def parent_of(pid: int) -> int | None:
    """Return the id of the parent process, or None if process `pid` does not exist."""
    if Path("/proc/self/stat").exists():
        try:
            return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])
        except (OSError, ValueError, IndexError):
            return None
    found = subprocess.run(  # macOS and the BSDs have no /proc.
        ["ps", "-o", "ppid=", "-p", str(pid)],
        capture_output=True,
        text=True,
        check=False,
    ).stdout.strip()
    return int(found) if found else None
