"""The body of `runworker`: check the database, open the health endpoint and run the supervisor."""

from __future__ import annotations

import contextlib
import dataclasses
import multiprocessing
import threading
from collections.abc import Iterator

from django.core.exceptions import ImproperlyConfigured
from django.db import DatabaseError, OperationalError

from django_pgbus import internals
from django_pgbus.conf import database
from django_pgbus.log.core import migrate_command
from django_pgbus.postgres.retrying import is_login_failure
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
        internals.require(*internals.REQUIRED_BY_WORKER)
        if plan.process.reload and under_test.adopt_test_databases():
            under_test.forbid(under_test.real_aliases())
        described = None if plan.process.reload else django_setup.describe(from_command_line=plan.from_command_line)
    except ImproperlyConfigured as error:
        raise CannotStart(str(error)) from error
    if plan.process.reload:
        return reloading.work(plan)
    console.announce_start(plan)
    plan = dataclasses.replace(plan, process=dataclasses.replace(plan.process, project=described))
    with preloaded(plan) as preloader, stages.once_per_worker(plan) as with_tickets:
        return _supervise(with_tickets, preloader)


def _supervise(plan: WorkerPlan, preloader: Preloader | None) -> int:
    shutdown = shutdown_requests()
    shutdown.install()
    health = None
    try:
        starts = StartFailures(lambda: shutdown.ask(ShutdownStage.DRAIN))
        supervisor = Supervisor(plan, wishes=shutdown, starts=starts, preloader=preloader)
        if plan.health is not None:
            health = _open_health(plan.health, supervisor)
        with _time_limit(plan.time_limit, shutdown) as reached:
            _await_database(shutdown)
            if reached.is_set():
                raise CannotStart("The database was unreachable or lacked migrations until --time-limit was reached.")
            with _allowed_to_spawn():
                code = supervisor.run()
        if starts.failure:
            raise CannotStart(starts.failure)
        return code
    finally:
        if health is not None:
            health.close()
        shutdown.restore()
        shutdown.level = ShutdownStage.RUN  # A test may start another worker in this process.


@contextlib.contextmanager
def _time_limit(seconds: float | None, shutdown: ShutdownRequests) -> Iterator[threading.Event]:
    """Request a shutdown if the block lasts longer than `seconds`. Yield an event that is set at that moment."""
    reached = threading.Event()

    def stop() -> None:
        reached.set()
        shutdown.ask(ShutdownStage.DRAIN)

    timer = threading.Timer(seconds or 0.0, stop)
    if seconds is not None:
        timer.start()
    try:
        yield reached
    finally:
        timer.cancel()


@contextlib.contextmanager
def _allowed_to_spawn() -> Iterator[None]:
    """Let a daemonic process have children, as needed under `test --parallel`. Worker processes exit with their parent."""
    process = multiprocessing.current_process()
    was_daemon, process.daemon = process.daemon, False
    try:
        yield
    finally:
        process.daemon = was_daemon


def _open_health(address: tuple[str, int], supervisor: Supervisor) -> HealthServer:
    try:
        health = HealthServer(address, supervisor.status)
    except OSError as error:
        where = f"port {address[1]} of {address[0]}" if address[0] else f"port {address[1]}"
        raise CannotStart(f"The health endpoint cannot listen on {where}: {error.strerror}.") from error
    health.start()
    return health


def _await_database(shutdown: ShutdownRequests) -> None:
    try:
        if wait_for_migrations(shutdown):
            raise CannotStart(f"The database lacks migrations of django-pgbus: run {migrate_command(database())}.")
        if shutdown.level == ShutdownStage.RUN:
            _check_privileges()
    except OperationalError as error:
        what = "refuses the connection" if is_login_failure(error) else "cannot be reached"
        raise CannotStart(f"The database {what}: {str(error).strip()}") from error
    except DatabaseError as error:
        raise CannotStart(f"The database cannot be used: {str(error).strip()}") from error


def _check_privileges() -> None:
    # The database was reachable a moment ago, so ignore a connection error here. The worker processes wait for the
    # database to return.
    with contextlib.suppress(OperationalError):
        if lacking := missing_privileges():
            raise CannotStart(
                f"The database role lacks {' and '.join(lacking)}. Grant the privileges, check that the tables exist, "
                "and run `manage.py pgbus_doctor`."
            )
