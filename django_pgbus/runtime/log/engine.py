"""Log lines about jobs, queues and workers."""

from __future__ import annotations

from collections.abc import Mapping
from logging import DEBUG, ERROR, INFO, WARNING
from typing import Any

from django.db import DEFAULT_DB_ALIAS

from django_pgbus import features, signals
from django_pgbus.compat import task_signals
from django_pgbus.conf import get_settings
from django_pgbus.runtime.log import (
    attempts_run,
    django_reaches_our_handlers,
    error_label,
    inflect,
    job_label,
    log_line,
    log_without_signal,
    loggable,
    logger,
    logs_signal,
    with_traceback,
)

log_line(
    signals.task_superseded, WARNING, "%(delivery)s was superseded: it lost its lease, so its result was not stored."
)
log_line(signals.task_discarded, INFO, "%(delivery)s was cancelled.")
log_line(
    signals.backoff_broken, ERROR, "The backoff function of %(task)s failed; using the default backoff.", exc_info=True
)
log_line(
    signals.code_awaited,
    WARNING,
    "Parked jobs that need newer or other code for the %(kind)s %(name)s. They use no attempt. "
    "`pgbus status` shows how long they wait.",
)
log_line(
    signals.task_module_broken,
    ERROR,
    "Could not import the tasks of %(module)s (%(error)s). Their jobs wait, and this worker is not ready. "
    "Fix the error and restart the worker.",
)
log_line(signals.leases_released, WARNING, "Requeued %(count)d {job whose lease|jobs whose leases} expired.")
log_line(signals.server_changed, INFO, "The database server was restarted or replaced; rescanning all queues.")
log_line(signals.jobs_handed_back, INFO, "Requeued %(count)d {job|jobs} without counting an attempt.")
log_line(
    signals.wake_failed, ERROR, "Could not notify workers; they will find the jobs at their next poll.", exc_info=True
)
log_line(signals.queue_resumed, INFO, "Queue %(queue)s resumed by %(by)s.")


def log_success(delivery: Any, seconds: float) -> None:
    """Log a job's success, unless another line in the same log already reports it."""
    if not _is_success_logged(delivery):
        message = "%(delivery)s succeeded in %(seconds).3f s."
        log_without_signal("job_succeeded", DEBUG, message, delivery=delivery, seconds=seconds)


def _is_success_logged(delivery: Any) -> bool:
    from django_pgbus.runtime.execution.runnable import kind_of

    kind = kind_of(delivery.topic)
    if kind != "task":
        return kind == "handler"  # `event_processed` has a line, but a routed stream entry has none.
    loggers = (find(delivery.task) for find in features.attributes("running", "success_logger"))
    return django_reaches_our_handlers(next(filter(None, loggers), task_signals.logger), INFO)


def _is_already_logged(delivery: Any) -> bool:
    from django_pgbus.runtime.execution import endings  # A process that runs no jobs need not import this at its start.

    return endings.is_already_logged(delivery)


@logs_signal(signals.attempt_failed)
def _attempt_failed(*, delivery: Any, exception: BaseException, delay: float, **kwargs: Any) -> None:
    is_logged = _is_already_logged(delivery)
    logger.log(
        INFO if is_logged else WARNING,
        "%s failed: %s. Next attempt in %.1f s.",
        job_label(delivery),
        error_label(exception),
        delay,
        **({} if is_logged else with_traceback(**kwargs)),
    )


@logs_signal(signals.task_dead_lettered)
def _task_dead_lettered(
    *, delivery: Any, exception: BaseException | None, reason: str, logged: bool = False, **kwargs: Any
) -> None:

    # Django logs a task's.
    shown = logged and (delivery.topic is not None or django_reaches_our_handlers())
    label = job_label(delivery, attempts_run(delivery, exception))
    if _is_already_logged(delivery):
        logger.info("%s was dead-lettered: %s.", label, reason)
        return
    logger.error("%s was dead-lettered: %s.", label, reason, **({} if shown else with_traceback(**kwargs)))


@logs_signal(signals.job_expired)
def _job_expired(*, delivery: Any, **kwargs: Any) -> None:
    level = INFO if _is_already_logged(delivery) else WARNING
    logger.log(level, "%s #%s expired and was discarded.", delivery.task, delivery.id, **with_traceback(**kwargs))


@logs_signal(signals.task_snoozed)
def _task_snoozed(*, delivery: Any, delay: float, **kwargs: Any) -> None:
    # The delay of a receive() or a gather() is only an upper limit. The step's name is omitted: it may contain a secret.
    wait = getattr(delivery.halt, "wait", None)
    step = delivery.step_state.known_steps.get(wait.step) if wait else None
    if step is None or step.kind == "sleep":
        logger.info("%s snoozed for %.1f s.", job_label(delivery), delay)
    else:
        awaited = "a message" if step.kind == "receive" else "its child jobs"
        logger.info("%s is waiting for %s.", job_label(delivery), awaited)


@logs_signal(signals.task_timed_out)
def _task_timed_out(*, delivery: Any, hard: bool, **kwargs: Any) -> None:
    # A forced cancellation ends a job as a timeout does, so the supervisor reports both in this way.
    detail = " or was cancelled by force, and did not stop" if hard else ""
    logger.warning("%s exceeded its timeout%s.", job_label(delivery), detail)


@logs_signal(signals.call_outlived_job)
def _call_outlived_job(*, delivery: Any, call: str, **kwargs: Any) -> None:
    label = "A stream handler" if delivery is None else job_label(delivery)
    logger.warning(
        "%s stopped waiting for an asyncio task, which goes on without it. Its last call was %s.", label, call
    )


@logs_signal(signals.queue_paused)
def _queue_paused(*, queue: str, by: str, until: object = None, **kwargs: Any) -> None:
    if until is None:
        logger.info("Queue %s paused by %s.", queue, by or "code")
    else:
        logger.info("Queue %s paused by %s until %s.", queue, by or "code", until)


# --- Log lines about worker processes, their database connections and periodic maintenance ------------------

log_line(
    signals.listener_deaf,
    WARNING,
    "Not receiving notifications; polling only. If the database is behind a transaction pooler, set "
    "PGBUS['LISTEN_DATABASE'] to a direct connection.",
)
log_line(
    signals.worker_throttled,
    WARNING,
    "Claiming fewer jobs, because the database refuses connections or writes (%(cause)s).",
)
log_line(signals.listener_hears, INFO, "Receiving notifications again.")
log_line(signals.elected, INFO, "Worker %(worker)s was elected dispatcher and now runs the maintenance sweeps.")
log_line(signals.sweep_failed, ERROR, "Maintenance sweep '%(name)s' failed.", exc_info=True)
log_line(signals.process_started, INFO, "Process %(name)s started (pid %(pid)d, %(worker)s).")
log_line(
    signals.process_not_started,
    ERROR,
    "Process %(name)s could not be started (%(exception)s); retrying in %(restart).1f s.",
)
log_line(signals.preload_abandoned, WARNING, "New worker processes will not share memory, because %(reason)s.")
log_line(
    signals.connection_not_inherited,
    WARNING,
    "The project connected to %(address)s on import, and forked children see that connection as closed. "
    "If its client does not reconnect, connect on first use or set PGBUS['POOL_START_METHOD'] to 'spawn'.",
)
log_line(
    signals.thread_not_inherited,
    WARNING,
    "The project started the thread '%(name)s' on import, and forked children lack it. "
    "If tasks need it, start it on first use or set PGBUS['POOL_START_METHOD'] to 'spawn'.",
)
log_line(signals.process_recycled, INFO, "Recycling this process: %(reason)s.")
log_line(
    signals.worker_stalled,
    ERROR,
    "Process %(name)s (pid %(pid)d) has sent no heartbeat for %(seconds).0f s; running jobs: %(running)s.\n%(stacks)s",
)
log_line(signals.worker_resumed, WARNING, "Process %(name)s (pid %(pid)d) is responding again after %(seconds).0f s.")


# Readable names for the signal argument `part`, which identifies a worker's thread. They are used only in the message
# text: the record's `part` field keeps the original value.
PART_LABELS = {
    "heart": "heartbeat thread",
    "consumer": "job consumer",
    "follower": "stream consumer",
    "deadlines": "timeout watcher",
    "live": "reader of live updates",
}


def _part_label(part: str) -> str:
    name, separator, rest = part.partition(" ")
    return PART_LABELS.get(name, name) + separator + rest


@logs_signal(signals.scrape_failed)
def _scrape_failed(*, section: str, exception: BaseException, **kwargs: Any) -> None:
    logger.warning("Could not collect metrics (%s): %s.", section or "the whole scrape", error_label(exception))


@logs_signal(signals.database_lost)
def _database_lost(*, part: str, exception: BaseException, **kwargs: Any) -> None:
    reason = next(iter(str(exception).strip().splitlines()), type(exception).__name__)
    logger.warning("Database connection lost in the %s (%s); reconnecting.", _part_label(part), reason)


@logs_signal(signals.database_back)
def _database_back(*, part: str, seconds: float, **kwargs: Any) -> None:
    logger.info("Database connection restored after %.1f s; the %s reconnected last.", seconds, _part_label(part))


@logs_signal(signals.loop_failed)
def _loop_failed(*, part: str, exception: BaseException, **kwargs: Any) -> None:
    logger.error("Unexpected error in the %s; continuing.", _part_label(part), exc_info=loggable(exception))


@logs_signal(signals.worker_started)
def _worker_started(
    *, name: str, version: str, database: str, queues: str, streams: str, threads: str, processes: int, **kwargs: Any
) -> None:
    logger.info(
        "Starting worker %s: django-pgbus %s, database %s, queues %s, streams %s, threads %s, processes %d.",
        *(name, version, database, queues or "none", streams or "none", threads or "0", processes),
    )


@logs_signal(signals.sweep_done)
def _sweep_done(*, name: str, count: int, **kwargs: Any) -> None:
    if count:  # The dozens of idle sweeps would bury the lines of jobs.
        logger.debug(inflect("Maintenance sweep '%s' processed %d {item|items}.", count), name, count)


@logs_signal(signals.code_loaded)
def _code_loaded(
    *, tasks: Mapping[str, str], handlers: Mapping[str, str], schedules: Mapping[str, str], **kwargs: Any
) -> None:
    kinds = {"task": tasks, "handler": handlers, "schedule": schedules}
    counts = [f"{len(found)} {kind}{'' if len(found) == 1 else 's'}" for kind, found in kinds.items()]
    logger.info("Found %s, %s and %s.", *counts)
    for kind, found in kinds.items():
        for name, description in sorted(found.items()):
            logger.debug("Found %s %s (%s).", kind, name, description)


@logs_signal(signals.queue_unused)
def _queue_unused(*, queue: str, nearest: str | None, **kwargs: Any) -> None:
    hint = f" The nearest name in use is {nearest!r}." if nearest else ""
    logger.warning("No known task, handler, schedule or job uses the queue %r.%s", queue, hint)


@logs_signal(signals.process_ended)
def _process_ended(
    *, name: str, pid: int, code: int, ending: str, held: int, restart: float | None, **kwargs: Any
) -> None:
    level = WARNING if ending in {"died", "timed out", "failed"} else INFO
    outcome = {"done": "finished", "recycled": "was recycled"}.get(ending, ending)
    unfinished = f" and left {held} {'job' if held == 1 else 'jobs'} unfinished" if held else ""
    restarting = "" if restart is None else f" Restarting in {restart:.1f} s."
    logger.log(level, "Process %s (pid %d) %s with exit code %d%s.%s", name, pid, outcome, code, unfinished, restarting)


@logs_signal(signals.repair_failed)
def _repair_failed(*, worker: Any, count: int, exception: BaseException | None, **kwargs: Any) -> None:
    reason = str(loggable(exception)).strip() if exception else "the supervisor ran out of time"
    logger.error(
        inflect(
            "Could not requeue %d {job|jobs} of worker %s; {it|they} will run again after "
            "{its lease expires|their leases expire}: %s",
            count,
        ),
        count,
        worker,
        reason,
    )


@logs_signal(signals.stop_demanded)
def _stop_demanded(*, level: Any, grace: float, is_grace_given: bool = False, **kwargs: Any) -> None:
    unlimited = ""
    if level.name == "DRAIN" and get_settings().CELERY_APP:
        tasks = "Celery tasks without acks_late" if is_grace_given else "Celery tasks"
        unlimited = f" {tasks} have as long as they need, until a second signal."
    logger.info("Stopping (%s); running jobs have %.0f s to finish.%s", level.name.lower(), grace, unlimited)


@logs_signal(signals.process_timed_out)
def _process_timed_out(*, name: str, pid: int, job: int | None, seconds: float, stacks: str, **kwargs: Any) -> None:
    run = "a stream handler" if job is None else f"job {job}"
    logger.error(
        "Killed process %s (pid %d): %s is past its timeout or was cancelled by force, after %.0f s.\n%s",
        name,
        pid,
        run,
        seconds,
        stacks,
    )


@logs_signal(signals.migrations_unapplied)
def _migrations_unapplied(*, missing: Any, database: str, **kwargs: Any) -> None:
    names = ", ".join(map(str, missing))
    logger.warning("Starting although database %s has unapplied migrations of other apps: %s.", database, names)


@logs_signal(signals.migrations_awaited)
def _migrations_awaited(*, database: str, **kwargs: Any) -> None:
    logger.warning("Waiting for migrations of django-pgbus: run %s.", migrate_command(database))


def migrate_command(database: str) -> str:
    """Return the command that migrates the database with this alias, quoted for a message."""
    return "`manage.py migrate`" if database == DEFAULT_DB_ALIAS else f"`manage.py migrate --database {database}`"
