"""
`runworker --reload`: a single worker process that restarts when code changes. For development only.

The first process runs the same command again as the reloaded process, and requeues the jobs that the latter leaves
behind. The first process also watches the project's source files. Django's autoreloader alone would not do: it misses
modules that failed to import, and it exits if `django.setup()` fails in any command but `runserver`.

In the reloaded process, Django's autoreloader watches all other files, such as libraries and templates. It owns the main
thread and the signal handlers, so the worker runs in another thread, without a supervisor or a health endpoint.
"""

from __future__ import annotations

import contextlib
import math
import os
import signal
import site
import subprocess
import sys
import sysconfig
import threading
import time
import uuid
from pathlib import Path
from typing import Any, Final

from django.apps import apps
from django.db import Error
from django.utils import autoreload
from django.utils.module_loading import import_string

from django_pgbus import signals
from django_pgbus.storage.postgres.retrying import sqlstate
from django_pgbus.storage.postgres.statement import UNDEFINED_OBJECT_SQLSTATES
from django_pgbus.worker import console
from django_pgbus.worker.config import WorkerPlan
from django_pgbus.worker.migration_wait import wait_for_migrations
from django_pgbus.worker.shutdown import STOP_SIGNALS, ShutdownRequests, ShutdownStage, shutdown_requests
from django_pgbus.worker.supervisor.exit_codes import RECYCLE, THREAD_FAILED, ExitReason
from django_pgbus.worker.supervisor.recovery import DatabaseRepairs, Repair
from django_pgbus.worker.supervisor.worker_process import MAIN

WORKER_ID_VARIABLE: Final = "PGBUS_RELOADED_WORKER"
AUTORELOADER_RESTART_EXIT_CODE: Final = 3
FILE_SCAN_INTERVAL_SECONDS: Final = 0.5
RESTART_GRACE_SECONDS: Final = 2.0
ASYNC_CANCELLATION_SECONDS: Final = 1.0
# How long the first process waits for the reloaded one to stop: the two waits above, and the time to flush its output.
KILL_AFTER_SECONDS: Final = RESTART_GRACE_SECONDS + ASYNC_CANCELLATION_SECONDS + 2.0


def is_reloaded_process() -> bool:
    """Return False in the first process, and in any worker without `--reload`."""
    return WORKER_ID_VARIABLE in os.environ


def work(plan: WorkerPlan) -> int:
    """Run the worker until it is stopped, and return the exit code."""
    if is_reloaded_process():
        return _work_under_autoreloader(plan, uuid.UUID(os.environ[WORKER_ID_VARIABLE]))

    with contextlib.closing(ShutdownRequests()) as shutdown:
        shutdown.install()
        while shutdown.stage == ShutdownStage.RUN:
            if not _run_reloaded_process(shutdown):
                break
    return 0


def source_files() -> dict[Path, int]:
    """Return the modification time of each Python file of the project, whether or not it has been imported."""
    libraries = [Path(path).resolve() for path in (sysconfig.get_path("stdlib"), *site.getsitepackages())]
    libraries.append(Path(site.getusersitepackages()).resolve())

    def outside_libraries(paths: list[str]) -> set[Path]:
        resolved = {Path(path).resolve() for path in paths}
        return {path for path in resolved if not any(map(path.is_relative_to, libraries))}

    # Search only packages and apps, because a project's folder can also hold uploads or a virtual environment.
    roots = outside_libraries(sys.path)
    packages = {file.parent for root in roots for file in root.glob("*/__init__.py")}
    packages |= outside_libraries([config.path for config in apps.get_app_configs()])
    files = {file for root in roots for file in root.glob("*.py")}

    for package in packages:
        for folder, subfolders, names in os.walk(package):
            # Do not descend into folders that cannot be imported, or that are large and hold no code of the project.
            subfolders[:] = [name for name in subfolders if name.isidentifier() and name != "node_modules"]
            files.update(Path(folder, name) for name in names if name.endswith(".py"))

    times = {}
    for file in files:
        with contextlib.suppress(OSError):  # An editor's lock file can be a broken link.
            times[file] = file.stat().st_mtime_ns
    return times


# --- the first process ----------------------------------------------------------------------------------------


def _run_reloaded_process(shutdown: ShutdownRequests) -> bool:
    """Return whether to start another process after this one. If this one fails, wait for a change first."""
    times_at_start = source_files()  # Read them first, to notice a change while the process starts.
    worker_id = uuid.uuid4()
    # The first variable makes Django's autoreloader watch files in that process, instead of starting yet another.
    environment = {**os.environ, autoreload.DJANGO_AUTORELOAD_ENV: "true", WORKER_ID_VARIABLE: str(worker_id)}
    process = subprocess.Popen(autoreload.get_child_arguments(), env=environment, close_fds=False)

    try:
        while (exit_code := process.poll()) is None:
            # If the reason is a stop request, the caller sees that and starts no other process.
            if _wait_for_change_or_stop(times_at_start, shutdown):
                return True
    finally:
        _stop(process)
        _requeue(worker_id)

    # The process has exited by itself. After a syntax error, for example, a restart is useless until a file is saved.
    if exit_code not in {0, AUTORELOADER_RESTART_EXIT_CODE} and shutdown.stage == ShutdownStage.RUN:
        sys.stderr.write(f"The worker exited with code {exit_code}. It restarts when you save a Python file.\n")
        while not _wait_for_change_or_stop(times_at_start, shutdown):
            pass
    return exit_code != 0  # 0 means that the process was told to stop.


def _wait_for_change_or_stop(times_at_start: dict[Path, int], shutdown: ShutdownRequests) -> bool:
    """Return False if neither has come within `FILE_SCAN_INTERVAL_SECONDS`."""
    if shutdown.wait(FILE_SCAN_INTERVAL_SECONDS) > ShutdownStage.RUN:
        return True

    differences = times_at_start.items() ^ source_files().items()  # files that were added, removed or saved
    if differences:
        changed_file, _ = min(differences)
        sys.stderr.write(f"{changed_file} changed, reloading.\n")
    return bool(differences)


def _stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    try:
        process.wait(KILL_AFTER_SECONDS)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()
    autoreload.ensure_echo_on()  # The process may have been stopped in a debugger.


def _requeue(worker: uuid.UUID) -> None:
    """Requeue the jobs of a process that has exited, without counting an attempt."""
    repairs = DatabaseRepairs()
    try:
        # The first process does not know which jobs were held, so the repair finds them by the worker's id.
        Repair(exit_reason=ExitReason.STOPPED, worker=worker, held=[]).carry_out(repairs)
    except Error as error:  # No job is lost: the leases will expire.
        if sqlstate(error) not in UNDEFINED_OBJECT_SQLSTATES:  # Before `migrate`, there are no jobs to requeue.
            signals.loop_failed.send_robust(sender=None, part="reloader", exception=error)
    finally:
        repairs.disconnect()


# --- the reloaded process --------------------------------------------------------------------------------------


def _work_under_autoreloader(plan: WorkerPlan, worker: uuid.UUID) -> int:
    """Run the worker under Django's autoreloader, which raises SystemExit on a change or SIGTERM and returns on Ctrl-C."""
    parent_pid = os.getppid()
    watched_by_parent = source_files()
    worker_threads: list[threading.Thread] = []

    def leave_to_parent(*, file_path: Path, **kwargs: Any) -> bool:
        """Tell Django's autoreloader not to restart for a file whose change the first process notices too."""
        return file_path in watched_by_parent

    def run_worker() -> None:
        worker_threads.append(threading.current_thread())  # Django starts this thread, and does not return it.
        threading.Thread(target=_stop_when_orphaned, args=[parent_pid], name="pgbus-orphan-watch", daemon=True).start()

        shutdown = shutdown_requests()
        with contextlib.suppress(Error):  # The worker's threads report a database error, and keep trying.
            wait_for_migrations(shutdown, seconds=math.inf)
        if shutdown.stage == ShutdownStage.RUN:
            code = import_string(MAIN)(plan.process, worker, supervisor=None, reports=None, name=plan.name)
            # In these two cases the worker has ended by itself, and Django's autoreloader would keep the process alive
            # without it. So exit. The first process then replaces a recycled worker at once, and a failed one when a
            # file is saved.
            if code == RECYCLE:
                console.exit_now(AUTORELOADER_RESTART_EXIT_CODE)
            if code == THREAD_FAILED:
                console.exit_now(code)

    console.write_whole_lines()
    console.announce_start(plan)
    autoreload.file_changed.connect(leave_to_parent)
    # A terminal sends SIGHUP to both processes. This one waits for the parent's SIGTERM, for which Django has a handler.
    if signal.getsignal(signal.SIGHUP) == signal.SIG_DFL:
        signal.signal(signal.SIGHUP, lambda number, frame: None)

    code = 0
    try:
        autoreload.run_with_reloader(run_worker)
    except SystemExit as request:
        code = AUTORELOADER_RESTART_EXIT_CODE if request.code == AUTORELOADER_RESTART_EXIT_CODE else 0

    for number in STOP_SIGNALS:  # After Ctrl-C, the parent sends SIGTERM too, which must not cut the drain short.
        signal.signal(number, signal.SIG_IGN)
    console.discard_hung_up_output()

    # Stop the worker before the interpreter shuts down, because no thread can be started after that.
    for thread in worker_threads:  # There is one, or none if Django has not started it yet.
        shutdown_requests().ask(ShutdownStage.DRAIN)
        thread.join(RESTART_GRACE_SECONDS)
        if thread.is_alive():
            shutdown_requests().ask(ShutdownStage.NOW)
            thread.join(ASYNC_CANCELLATION_SECONDS)
            console.exit_now(code)  # A normal exit would wait for the threads that running jobs have started.
    return code


def _stop_when_orphaned(parent_pid: int) -> None:
    """Without the first process, nothing would restart this one, and it would go on running jobs with old code."""
    while os.getppid() == parent_pid:
        time.sleep(FILE_SCAN_INTERVAL_SECONDS)
    os.kill(os.getpid(), signal.SIGTERM)
