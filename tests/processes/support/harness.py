"""
Start, inspect and kill real `manage.py runworker` processes.

Tests do not sleep for a fixed time. They use `until()`, which polls a condition and fails on timeout. To wait for many
jobs they use `until_equal()`, which fails only when progress stops.
"""

from __future__ import annotations

import contextlib
import json
import os
import resource
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, TypeVar

from django.db import connection

from django_pgbus.worker.shutdown import SAME_REQUEST_SECONDS
from django_pgbus.worker.supervisor.process_group import RLIMIT_LOCKS
from tests.processes.support import coverage_data, tasks
from tests.processes.support.apps import DRAINING
from tests.support import waiting

ROOT = Path(__file__).resolve().parents[3]
MANAGE = Path(__file__).with_name("manage.py")
TIMEOUT_SECONDS = 40.0  # Seconds before a hanging test fails. No test should rely on this timeout to pass.
JOBS = "the jobs of a worker"  # application_name of job connections. The worker's own start with "pgbus".
SESSIONS = f"""
    FROM pg_stat_activity
    WHERE datname = current_database()
      AND (application_name = '{JOBS}' OR application_name LIKE 'pgbus%%')
      AND (%s::text IS NULL OR application_name LIKE %s::text)
"""

T = TypeVar("T")


def until(condition: Callable[[], T], seconds: float = TIMEOUT_SECONDS) -> T:
    """Call `waiting.until()` with the longer timeout and pause that real processes need."""
    return waiting.until(condition, seconds, pause=0.02)


def until_equal(measure: Callable[[], int], expected: int, seconds: float = TIMEOUT_SECONDS) -> None:
    """Poll until a count has the expected value. Fail the test if the count does not change for `seconds`."""
    waiting.until(lambda: measure() == expected, seconds=seconds, pause=0.04, progress=measure)


def execute(text: str, *params: Any) -> list[tuple[Any, ...]]:
    """Run a statement and return its rows."""
    with connection.cursor() as cursor:
        cursor.execute(text, params or None)
        return cursor.fetchall() if cursor.description is not None else []


def value(text: str, *params: Any) -> Any:
    """Run a statement and return its single value."""
    ((found,),) = execute(text, *params)
    return found


def prepare_runs() -> None:
    """Create or empty the table in which test jobs record their events."""
    execute(tasks.CREATE)
    execute("TRUNCATE process_test_runs")


def runs(name: str, event: str | None = None) -> int:
    """Count the events recorded by jobs with this name, optionally only those of one kind."""
    if event is None:
        return int(value("SELECT count(*) FROM process_test_runs WHERE name = %s", name))
    return int(value("SELECT count(*) FROM process_test_runs WHERE name = %s AND event = %s", name, event))


def when(name: str, event: str, which: str = "min") -> float:
    """Return the database time, in epoch seconds, of the first matching event, or the last with `which="max"`."""
    assert which in {"min", "max"}
    return float(
        value(
            f"SELECT extract(epoch FROM {which}(at)) FROM process_test_runs WHERE name = %s AND event = %s", name, event
        )
    )


def database_time() -> float:
    return float(value("SELECT extract(epoch FROM clock_timestamp())"))


def row(id: Any) -> dict[str, Any]:
    """Return a job's row in `pgbus_messages`, whether or not it is leased."""
    names = "delivery, attempts, suspect, started, leased_until, errors::text, extract(epoch FROM ready_at)::float8"
    ((*values,),) = execute(f"SELECT {names} FROM pgbus_messages WHERE id = %s", int(id))
    return dict(
        zip(["delivery", "attempts", "suspect", "started", "leased_until", "errors", "ready_at"], values, strict=True)
    )


def archived(id: Any) -> dict[str, Any]:
    """Return a job that succeeded."""
    ((*values,),) = execute("SELECT delivery, attempts, result::text FROM pgbus_archive WHERE id = %s", int(id))
    return dict(zip(["delivery", "attempts", "result"], values, strict=True))


def dead(id: Any) -> dict[str, Any]:
    """Return a dead letter, with its errors parsed from JSON."""
    ((attempts, reason, errors),) = execute(
        "SELECT attempts, reason, errors::text FROM pgbus_dead_letters WHERE id = %s", int(id)
    )
    return {"attempts": attempts, "reason": reason, "errors": json.loads(errors or "[]")}


def is_archived(id: Any) -> bool:
    return bool(execute("SELECT 1 FROM pgbus_archive WHERE id = %s", int(id)))


def is_dead(id: Any) -> bool:
    return bool(execute("SELECT 1 FROM pgbus_dead_letters WHERE id = %s", int(id)))


def finished(job: Any) -> Any:
    """Wait until a job has succeeded, and return it."""
    until(lambda: is_archived(job.id))
    return job


def count(table: str) -> int:
    return int(value(f"SELECT count(*) FROM {table}"))


def is_drained() -> bool:
    """Return whether no job is queued or delayed. Two statements could miss a job that moves between the tables."""
    return not value("SELECT EXISTS (SELECT FROM pgbus_messages) OR EXISTS (SELECT FROM pgbus_delayed)")


def job_sessions() -> int:
    """Count the database connections that jobs use, across all workers."""
    return sessions(JOBS)


def sessions(like: str | None = None) -> int:
    """Count the workers' connections, optionally only those whose application name matches `like`."""
    return int(value(f"SELECT count(*) {SESSIONS}", like, like))


def terminate(like: str | None = None) -> int:
    """Terminate the workers' connections, optionally only those matching `like`, and return their number."""
    return len(execute(f"SELECT pg_terminate_backend(pid) {SESSIONS}", like, like))


# --- processes ----------------------------------------------------------------------------------------


def _stat(pid: int) -> tuple[str, int] | None:
    """Return state and parent of a process, or None if it is gone."""
    with contextlib.suppress(OSError, IndexError, ValueError):
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        return fields[0], int(fields[1])
    return None


def session_members(leader: int) -> list[int]:
    """Return the processes of a session. Tests poll this, and reading every process's `stat` file is much slower."""
    found = []
    for name in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            if os.getsid(int(name)) == leader:
                found.append(int(name))
    return found


def alive(pid: int) -> bool:
    """Return whether a process is running. A zombie does not count."""
    stat = _stat(pid)
    return stat is not None and stat[0] not in "ZX"


def suspend(pid: int) -> None:
    """Send SIGSTOP to a process and wait until it has stopped."""
    os.kill(pid, signal.SIGSTOP)
    until(lambda: (stat := _stat(pid)) and stat[0] == "T")


def signal_if_there(pid: int, number: int) -> None:
    """Send a signal to a process that may have exited by now."""
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, number)


def _is_worker_process(pid: int) -> bool:
    with contextlib.suppress(OSError):
        command = Path(f"/proc/{pid}/cmdline").read_bytes()
        if b"spawn_main" in command:
            return True
        # A preloading supervisor also adopts the pool's children of a dead process. They have a marker as their hard limit.
        is_of_pool = resource.prlimit(pid, RLIMIT_LOCKS)[1] != resource.getrlimit(RLIMIT_LOCKS)[1]
        return b"runworker" in command and os.getpgid(pid) == pid and not is_of_pool
    return False


def memory(pid: int) -> int:
    """Return the resident memory of a process in KiB."""
    for line in Path(f"/proc/{pid}/status").read_text().splitlines():
        if line.startswith("VmRSS:"):
            return int(line.split()[1])
    raise AssertionError(f"{pid} has no memory")


class RunWorker:
    """One `manage.py runworker` and its processes. With PGBUS_TEST_PRELOAD=1, every one gets `--preload`."""

    def __init__(
        self,
        folder: Path,
        database: dict[str, Any],
        *arguments: str,
        prefix: Sequence[str] = (),
        environment: dict[str, str] | None = None,
        **worker_settings: Any,
    ) -> None:
        if os.environ.get("PGBUS_TEST_PRELOAD") and "--reload" not in arguments:
            arguments += ("--preload",)
        self.log_file = folder / f"worker-{time.monotonic_ns()}.log"
        self._known: set[int] = set()
        worker_settings = {"database": database, "pgbus": {}, **worker_settings}
        # The database is given explicitly, and may be on a server of the test's own.
        dropped = {"DATABASE_URL", "PGBUS_DATABASES_UNDER_TEST"}
        variables = {name: text for name, text in os.environ.items() if name not in dropped}
        variables |= {
            "DJANGO_SETTINGS_MODULE": "tests.processes.support.settings",
            "PGBUS_TEST_WORKER": json.dumps(worker_settings),
            "PGBUS_EMBEDDED": "0",  # Do not restart a server that the test has stopped.
            "PYTHONPATH": str(ROOT),
            "PYTHONUNBUFFERED": "1",
            **(environment or {}),
        }
        with self.log_file.open("w") as log:
            self.process = subprocess.Popen(
                [*prefix, sys.executable, str(MANAGE), "runworker", *arguments],
                cwd=folder,
                env=variables,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        self.pid = self.process.pid

    @property
    def log(self) -> str:
        return self.log_file.read_text(errors="replace")

    def children(self) -> list[int]:
        """Return the pids of the running worker processes in ascending order."""
        found = []
        for pid in session_members(self.pid):
            stat = _stat(pid)
            if stat and stat[1] == self.pid and stat[0] not in "ZX" and _is_worker_process(pid):
                found.append(pid)
        self._known |= set(found)
        return sorted(found)

    def ready(self, processes: int = 1, seconds: float = TIMEOUT_SECONDS) -> list[int]:
        """Wait until this many worker processes have registered in the database, and return their pids."""

        def working() -> list[int]:
            assert self.process.poll() is None, f"runworker exited with code {self.process.returncode}."
            children = self.children()
            there = {pid for (pid,) in execute("SELECT pid FROM pgbus_workers")}
            return children if len(children) == processes and there >= set(children) else []

        return until(working, seconds)

    def send(self, number: int) -> None:
        self.process.send_signal(number)

    def hurry(self) -> int:
        """Send a second stop signal, late enough to count as one, and return the exit code."""
        self.until_logged("Stopping (drain)")
        time.sleep(SAME_REQUEST_SECONDS)
        return self.stop()

    def wait(self, seconds: float = TIMEOUT_SECONDS) -> int:
        """Wait for `runworker` to exit and return its exit code."""
        return self.process.wait(seconds)

    def stop(self, seconds: float = TIMEOUT_SECONDS) -> int:
        """Send SIGTERM to `runworker` and return its exit code."""
        self.send(signal.SIGTERM)
        return self.wait(seconds)

    def drain(self) -> None:
        """Send SIGTERM, and wait until the only process has stopped claiming. The worker needs `logs_drain`."""
        self.send(signal.SIGTERM)
        self.until_logged(DRAINING)

    def until_logged(self, text: str, seconds: float = TIMEOUT_SECONDS) -> None:
        until(lambda: text in self.log, seconds)

    def save_coverage(self) -> None:
        """Make each process of this worker write its coverage data and exit."""
        self.children()  # `end()` cannot find the worker processes once their supervisor has exited.
        pids = session_members(self.pid)
        for pid in pids:
            signal_if_there(pid, coverage_data.EXIT_SIGNAL)
        deadline = time.monotonic() + coverage_data.EXIT_SECONDS
        until(lambda: not any(map(alive, pids)) or time.monotonic() > deadline)

    def end(self) -> None:
        """Kill `runworker` and any of its worker processes that are still running."""
        with contextlib.suppress(OSError):
            self.children()
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait(TIMEOUT_SECONDS)
        for pid in self._known:
            if alive(pid) and _is_worker_process(pid):
                signal_if_there(pid, signal.SIGKILL)
        until(lambda: not any(alive(pid) and _is_worker_process(pid) for pid in self._known))


def subprocess_database_settings(settings: dict[str, Any], more: dict[str, Any]) -> dict[str, Any]:
    """Return a serializable DATABASES entry for a subprocess. `more` overrides its keys and extends its OPTIONS."""
    kept = ("ENGINE", "NAME", "USER", "PASSWORD", "HOST", "PORT", "CONN_MAX_AGE", "CONN_HEALTH_CHECKS")
    options = {**settings["OPTIONS"], "application_name": JOBS, **more.get("OPTIONS", {})}
    if more.get("CONN_MAX_AGE", 0) != 0:  # Django does not allow persistent connections together with a pool.
        options.pop("pool", None)
    return {**{name: settings[name] for name in kept if name in settings}, **more, "OPTIONS": options}


@contextlib.contextmanager
def started(folder: Path, settings: dict[str, Any], *, tell: bool = True) -> Iterator[Callable[..., RunWorker]]:
    """
    Yield a function that starts workers, and kill them all when the block ends.

    If `tell` is true, print their logs, which pytest shows when the test fails.
    """
    workers: list[RunWorker] = []

    def start(*arguments: str, database_more: dict[str, Any] | None = None, **worker_settings: Any) -> RunWorker:
        worker = RunWorker(
            folder, subprocess_database_settings(settings, database_more or {}), *arguments, **worker_settings
        )
        workers.append(worker)
        return worker

    try:
        yield start
    finally:
        for worker in workers:
            if coverage_data.IS_MEASURED:
                worker.save_coverage()
            worker.end()
            if tell:
                print(f"--- {worker.log_file.name}\n{worker.log[-8000:]}")
