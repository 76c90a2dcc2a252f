"""Log lines about worker processes, their connections and sweeps."""

from __future__ import annotations

import logging
from typing import Any

from django_pgbus import signals
from django_pgbus.log.records import error_label, line, logger


@line(signals.scrape_failed)
def _scrape_failed(*, section: str, exception: BaseException, **kwargs: Any) -> None:
    logger.warning("Metrics are left out (%s): %s.", section or "the whole scrape", error_label(exception))


@line(signals.database_lost)
def _database_lost(*, part: str, exception: BaseException, **kwargs: Any) -> None:
    reason = next(iter(str(exception).strip().splitlines()), type(exception).__name__)
    logger.warning("The %s lost the database (%s); trying again.", part, reason)


@line(signals.database_back)
def _database_back(*, part: str, seconds: float, **kwargs: Any) -> None:
    logger.info("The database is back after %.1f s, for the %s too.", seconds, part)


@line(signals.listener_deaf)
def _listener_deaf(**kwargs: Any) -> None:
    logger.warning(
        "Notifications do not arrive (a transaction pooler?); polling only. Set PGBUS['LISTEN_DATABASE'] to a "
        "direct connection."
    )


@line(signals.listener_hears)
def _listener_hears(**kwargs: Any) -> None:
    logger.info("Notifications arrive again.")


@line(signals.elected)
def _elected(*, worker: Any, **kwargs: Any) -> None:
    logger.info("Worker %s is the dispatcher now.", worker)


@line(signals.sweep_done)
def _sweep_done(*, name: str, count: int, **kwargs: Any) -> None:
    logger.log(logging.INFO if count else logging.DEBUG, "Sweep %s: %d.", name, count)


@line(signals.sweep_failed)
def _sweep_failed(*, name: str, exception: BaseException, **kwargs: Any) -> None:
    logger.error("Sweep %s failed.", name, exc_info=exception)


@line(signals.loop_failed)
def _loop_failed(*, part: str, exception: BaseException, **kwargs: Any) -> None:
    logger.error("The %s failed and goes on.", part, exc_info=exception)


@line(signals.worker_started)
def _worker_started(
    *, name: str, version: str, database: str, queues: str, streams: str, threads: str, processes: int, **kwargs: Any
) -> None:
    logger.info(
        "Starting worker %s: django-pgbus %s, database %s, queues %s, streams %s, threads %s, processes %d.",
        *(name, version, database, queues or "none", streams or "none", threads or "0", processes),
    )


@line(signals.process_started)
def _process_started(*, name: str, worker: Any, pid: int, **kwargs: Any) -> None:
    logger.info("Process %s started (pid %d, %s).", name, pid, worker)


@line(signals.process_not_started)
def _process_not_started(*, name: str, exception: BaseException, restart: float, **kwargs: Any) -> None:
    logger.error("Process %s could not be started (%s); again in %.1f s.", name, exception, restart)


@line(signals.process_recycled)
def _process_recycled(*, reason: str, **kwargs: Any) -> None:
    logger.info("This process is replaced: %s.", reason)


@line(signals.process_ended)
def _process_ended(
    *, name: str, pid: int, code: int, ending: str, held: int, restart: float | None, **kwargs: Any
) -> None:
    level = logging.WARNING if ending in {"died", "timed out"} else logging.INFO
    again = "" if restart is None else f" Again in {restart:.1f} s."
    logger.log(level, "Process %s (pid %d) %s, exit code %d, %d jobs held.%s", name, pid, ending, code, held, again)


@line(signals.repair_failed)
def _repair_failed(*, worker: Any, count: int, exception: BaseException | None, **kwargs: Any) -> None:
    reason = str(exception or "there was no time left").strip()
    logger.error("%d jobs of %s wait for their leases to lapse: %s", count, worker, reason)


@line(signals.stop_demanded)
def _stop_demanded(*, level: Any, grace: float, **kwargs: Any) -> None:
    logger.info("Stopping (%s); running jobs have %.0f s.", level.name.lower(), grace)


@line(signals.worker_stalled)
def _worker_stalled(*, name: str, pid: int, seconds: float, running: Any, stacks: str, **kwargs: Any) -> None:
    logger.error("Process %s (pid %d) has been silent for %.0f s; jobs %s.\n%s", name, pid, seconds, running, stacks)


@line(signals.process_timed_out)
def _process_timed_out(*, name: str, pid: int, job: int | None, seconds: float, stacks: str, **kwargs: Any) -> None:
    run = "a stream handler" if job is None else f"job {job}"
    logger.error(
        "Killed process %s (pid %d): %s is past its timeout after %.0f s.\n%s", name, pid, run, seconds, stacks
    )


@line(signals.worker_resumed)
def _worker_resumed(*, name: str, pid: int, seconds: float, **kwargs: Any) -> None:
    logger.warning("Process %s (pid %d) is back after %.0f s.", name, pid, seconds)


@line(signals.migrations_unapplied)
def _migrations_unapplied(*, missing: Any, database: str, **kwargs: Any) -> None:
    names = ", ".join(map(str, missing))
    logger.warning("Starting although database %s has unapplied migrations of other apps: %s.", database, names)


@line(signals.migrations_awaited)
def _migrations_awaited(*, missing: Any, database: str, **kwargs: Any) -> None:
    logger.warning("Waiting for migrations of %s: %s.", database, ", ".join(map(str, missing)))
