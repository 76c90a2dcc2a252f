"""
The body of `runworker`: open the health endpoint, check the database and run the supervisor.

With `--reload` there is no supervisor. `reloading.py` then runs the worker under Django's autoreloader.
"""

from __future__ import annotations

import contextlib
import dataclasses
import multiprocessing
import threading
from collections.abc import Iterator

from django.core.exceptions import ImproperlyConfigured
from django.db import DatabaseError, OperationalError

from django_pgbus.conf import database
from django_pgbus.runtime.log.engine import migrate_command
from django_pgbus.storage.postgres.retrying import is_login_failure
from django_pgbus.utils import internals
from django_pgbus.worker import console, django_setup, reloading, stages, under_test
from django_pgbus.worker.config import WorkerPlan
from django_pgbus.worker.migration_wait import missing_privileges, wait_for_migrations
from django_pgbus.worker.shutdown import ShutdownRequests, ShutdownStage, shutdown_requests
from django_pgbus.worker.supervisor.exit_codes import StartFailures
from django_pgbus.worker.supervisor.http_health import HealthServer
from django_pgbus.worker.supervisor.preloading import Preloader, preloaded
from django_pgbus.worker.supervisor.supervisor import Supervisor


class CannotStart(Exception):
    """The worker cannot start. The message gives the reason."""


def work(plan: WorkerPlan) -> int:
    """
    Run the worker that `plan` describes and return its exit code.

    The process's signal handlers are replaced until this returns. Raise `CannotStart` if the worker fails to start.
    """
    try:
        # An upgrade of another library may have removed a private name on which a worker relies.
        internals.require(*internals.REQUIRED_BY_WORKER)
        project = _prepare_project(plan)
    except ImproperlyConfigured as error:
        raise CannotStart(str(error)) from error

    if plan.process.reload:
        return reloading.work(plan)

    console.announce_start(plan)
    plan = dataclasses.replace(plan, process=dataclasses.replace(plan.process, project=project))
    with preloaded(plan) as preloader, stages.once_per_worker(plan) as plan_with_tickets:
        return _supervise(plan_with_tickets, preloader)


def _prepare_project(plan: WorkerPlan) -> django_setup.Project | None:
    """Return how the supervisor's worker processes are to set up Django, or None with `--reload` (no supervisor)."""
    if not plan.process.reload:
        return django_setup.describe(from_command_line=plan.from_command_line)

    # If a test has started this command, the worker must use the test's databases, and must not touch any real one.
    if under_test.adopt_test_databases():
        under_test.forbid(under_test.real_aliases())
    return None


def _supervise(plan: WorkerPlan, preloader: Preloader | None) -> int:
    """Wait for the database, run the supervisor until it has shut down, and return its exit code."""
    shutdown = shutdown_requests()
    shutdown.install()
    health = None
    try:
        # If the worker processes keep failing to start, this shuts the supervisor down and keeps the reason.
        start_failures = StartFailures(lambda: shutdown.ask(ShutdownStage.DRAIN))
        supervisor = Supervisor(plan, shutdown=shutdown, start_failures=start_failures, preloader=preloader)
        if plan.health is not None:
            health = _start_health_server(plan.health, supervisor)

        with _time_limit(plan.time_limit, shutdown) as limit_reached:
            _await_database(shutdown)
            if limit_reached.is_set():
                raise CannotStart("The database was unreachable or lacked migrations until --time-limit was reached.")
            with _allowed_to_spawn():
                code = supervisor.run()

        if start_failures.failure:
            raise CannotStart(start_failures.failure)
        return code
    finally:
        if health is not None:
            health.close()
        shutdown.restore()
        shutdown.stage = ShutdownStage.RUN  # A test may start another worker in this process.


@contextlib.contextmanager
def _time_limit(seconds: float | None, shutdown: ShutdownRequests) -> Iterator[threading.Event]:
    """Request a shutdown if the block lasts longer than `seconds`. Yield an event that is set at that moment."""
    limit_reached = threading.Event()
    if seconds is None:
        yield limit_reached
        return

    def stop() -> None:
        limit_reached.set()
        shutdown.ask(ShutdownStage.DRAIN)

    timer = threading.Timer(seconds, stop)
    timer.start()
    try:
        yield limit_reached
    finally:
        timer.cancel()


@contextlib.contextmanager
def _allowed_to_spawn() -> Iterator[None]:
    """
    Let this process start worker processes during the block, even if it is daemonic, as under `test --parallel`.

    `multiprocessing` forbids that so as to leave no orphans. Worker processes exit by themselves when their parent does.
    """
    process = multiprocessing.current_process()
    was_daemon = process.daemon
    process.daemon = False
    try:
        yield
    finally:
        process.daemon = was_daemon


def _start_health_server(address: tuple[str, int], supervisor: Supervisor) -> HealthServer:
    try:
        health = HealthServer(address, supervisor.status)
    except OSError as error:
        host, port = address
        where = f"port {port} of {host}" if host else f"port {port}"  # An empty host means every interface.
        raise CannotStart(f"The health endpoint cannot listen on {where}: {error.strerror}.") from error
    health.start()
    return health


def _await_database(shutdown: ShutdownRequests) -> None:
    """Wait until the database can be used, or a shutdown is requested. Raise `CannotStart` if waiting does not help."""
    try:
        missing_migrations = wait_for_migrations(shutdown)
        if missing_migrations:
            raise CannotStart(f"The database lacks migrations of django-pgbus: run {migrate_command(database())}.")

        # A shutdown request ends the wait early, so the tables may not exist yet.
        if shutdown.stage == ShutdownStage.RUN:
            _check_privileges()
    except OperationalError as error:
        problem = "refuses the connection" if is_login_failure(error) else "cannot be reached"
        raise CannotStart(f"The database {problem}: {str(error).strip()}") from error
    except DatabaseError as error:
        raise CannotStart(f"The database cannot be used: {str(error).strip()}") from error


def _check_privileges() -> None:
    # The database was reachable a moment ago, so ignore a connection error here. The worker processes wait for the
    # database to return.
    with contextlib.suppress(OperationalError):
        if privileges := missing_privileges():
            raise CannotStart(
                f"The database role lacks {' and '.join(privileges)}. Grant the privileges, check that the tables exist, "
                "and run `manage.py pgbus_doctor`."
            )
