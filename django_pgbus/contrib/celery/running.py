"""
Run a Celery job through Celery's own `Request` and tracer.

The tracer reports each end that it sees to the result backend. For any other end, `hooks.on_end()` enqueues `report_ends`.
"""

from __future__ import annotations

import copy
import json
import logging
import os
import signal
import time
from contextvars import ContextVar
from dataclasses import replace
from datetime import UTC, datetime
from functools import cache, wraps
from types import SimpleNamespace
from typing import Any, Final

from billiard.einfo import ExceptionInfo
from celery import signals, states
from celery.app import trace
from celery.app.task import Context
from celery.backends.base import DisabledBackend
from celery.exceptions import NotRegistered, Reject, Retry, SoftTimeLimitExceeded, WorkerLostError
from celery.worker import strategy
from celery.worker.state import task_ready
from django.db import DatabaseError, connections, router, transaction
from django.db.models import F
from kombu.utils.imports import symbol_by_name

from django_pgbus.conf import database, get_settings
from django_pgbus.contrib.celery import FEATURE, REPORT_ENDS, converted, payloads, process, sending, sql
from django_pgbus.contrib.celery.lookup import celery_app
from django_pgbus.exceptions import JobCancelled, Snooze, TaskTimeout, WorkerLost
from django_pgbus.jobs import operations
from django_pgbus.jobs.document import Document, JobOptions, slot_in, with_job_options
from django_pgbus.jobs.outcomes import EXPIRED, FoundJobRow, NewJob
from django_pgbus.queues.message import Delivery, current_job
from django_pgbus.tasks.execution import shortages
from django_pgbus.tasks.execution.executor import START_RETRY_SECONDS
from django_pgbus.tasks.execution.outcomes import RetryAs
from django_pgbus.tasks.execution.reporting import report_error
from django_pgbus.tasks.execution.runnable import Call, Runnable, RunnableTask
from django_pgbus.tasks.masking import without
from django_pgbus.tasks.policy import Policy
from django_pgbus.tasks.results import history
from django_pgbus.tasks.task import task

TIMED_OUT: Final = f"{TaskTimeout.__module__}.TaskTimeout"
MIN_ATTEMPTS: Final = 5  # A low MAX_ATTEMPTS is meant for native tasks, and must not switch off `acks_late`.
TRUST_CONNECTION_SECONDS: Final = 0.1  # A shorter task is spared the statement that tests its connection.
CONNECTION_WAIT_SECONDS: Final = 60.0  # longer than for a native job, because a refused task is not run again
_in_function: Final = ContextVar("pgbus_celery_in_function", default=False)


class RunnableCeleryTask(Runnable):
    """Runs the jobs of one Celery name."""

    is_async = False
    needs_autocommit = True  # A rollback would undo the start mark, the stored failure and the errbacks.

    def __init__(self, name: str) -> None:
        trace._install_stack_protection()  # run_enqueued() needs it too, for a base class that calls super().__call__().
        # Celery decides about retries. This limit is for crashes, and for names and messages that this worker cannot load.
        self.policy = Policy(max_attempts=max(get_settings().MAX_ATTEMPTS, MIN_ATTEMPTS), retry_on=(), aborts=True)
        if (task := celery_app().tasks.get(name)) is not None:
            self.policy = replace(
                self.policy,
                pool=process.pool(),
                at_most_once=not task.acks_late,
                outlasts_grace=True,
                repeats_crashes=bool(task.acks_late and task.reject_on_worker_lost),
            )

    def for_options(self, options: JobOptions) -> Runnable:
        """Return a copy whose limit leaves room for the job's Celery retries."""
        own = copy.copy(self)
        limit = self.policy.max_attempts + (options.max_attempts or 0)
        own.policy = replace(self.policy, max_attempts=limit, sensitive=options.sensitive)
        return own

    def open(self, call: Call, worker: str) -> None:
        """Decode the message, and give the call a runnable with the message's time limits."""
        run, own = Run(call.delivery), copy.copy(self)
        call.args, call.kwargs, call.worker, call.runnable = run.request.args, run.request.kwargs, worker, own
        own.func = run
        if run.hard or run.soft:
            soft = run.soft and (run.soft, SoftTimeLimitExceeded)
            retry_on = (TaskTimeout,) if run.repeats_timeouts else ()
            own.policy = replace(self.policy, timeout=run.hard, soft_timeout=soft, retry_on=retry_on)

    def enter(self, call: Call) -> None:
        """Set `current_job`."""
        current_job.set(call.delivery)

    def encoded(self, value: Any) -> str:
        """Store no result, because the result backend has it."""
        return "null"

    def scrubbed(self, text: str, call: Call) -> str:
        """Mask all arguments, which the caller has hidden with `argsrepr` or `kwargsrepr`."""
        return without(text, [*call.args, *call.kwargs.values()])


class Run:
    """One attempt of a Celery job."""

    def __init__(self, delivery: Delivery) -> None:
        self.delivery = delivery
        self.requeue = False
        self.retry: NewJob | None = None
        self.replacements: list[tuple[NewJob, str]] = []
        try:
            self.request = _request(delivery, on_reject=self._on_reject)
        except Exception as error:
            message = SimpleNamespace(**payloads.envelope(delivery.payload))
            if isinstance(error, NotRegistered):
                named = {"name": delivery.task, "id": message.headers["id"]}
                signals.task_unknown.send(process.worker, message=message, exc=error, **named)
            else:
                signals.task_rejected.send(process.worker, message=message, exc=error)
            raise
        task, (hard, soft) = self.request.task, self.request.time_limits
        self.hard, self.soft = hard or task.time_limit or None, soft or task.soft_time_limit or None
        self.repeats_timeouts = task.acks_late and not getattr(task, "acks_on_timeout", task.acks_on_failure_or_timeout)

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        """Run the task. Return its value, or raise the exception that gives the job the same outcome."""
        request, delivery = self.request, self.delivery
        delivery.at_most_once, delivery.outlasts_grace = not request.task.acks_late, True
        try:
            with shortages.waiting_at_most(0.0):  # Waiting would use up the time limit, and nothing has run yet.
                if not self._start():
                    return None
            delivery.is_repeatable = False  # From here on, Celery decides about retries.
            sending.intercept.set(self._take)
            with shortages.waiting_at_most(CONNECTION_WAIT_SECONDS):
                state, value = self._trace()
        finally:
            sending.intercept.set(None)
            task_ready(request)
        for job, task_id in self.replacements:
            sending.store(job, task_id)
        if self.retry is not None:
            raise self._retried(self.retry, state, value)
        if self.requeue:
            raise Snooze(0)
        if state == states.REJECTED and _stored_state(request) not in {None, states.FAILURE}:  # before Celery 5.7
            request.task.backend.mark_as_failure(request.id, value, request=request._context)
        if state in {states.FAILURE, states.REJECTED, states.PENDING}:
            delivery.reported = state != states.PENDING
            raise value
        return value if state == states.SUCCESS else None

    def _start(self) -> bool:
        """Record the start. Raise if the task must not run, and return False if an interrupted run had succeeded."""
        request, delivery = self.request, self.delivery
        statement, is_done = (
            (sql.START, delivery.is_marked) if delivery.at_most_once else (sql.IS_REVOKED, delivery.is_checked)
        )
        try:
            connections[database()].ensure_connection()  # A refusal can be excused only before the task has begun.
            params = {"task_id": str(request.id), "id": str(delivery.id), "delivery": str(delivery.delivery)}
            rows = [(False,)] if is_done else statement.tuples(**params)  # See `sql.CLAIM_AND_START`.
            if revoked := rows == [(True,)]:
                operations.cancel([delivery.id])
        except DatabaseError as error:
            if shortages.excuse(delivery, error):
                raise
            report_error("start of a Celery task", error)
            raise Snooze(START_RETRY_SECONDS) from None
        if revoked:
            delivery.discard = True
            raise JobCancelled
        # The supervisor retries a job whose process it has killed, because it does not know Celery's options.
        was_killed = delivery.attempts > 1 and self.hard and _last_error(delivery)[0] == TIMED_OUT
        if was_killed and not self.repeats_timeouts:
            raise TaskTimeout("An earlier attempt exceeded the hard time limit.")
        if rows:
            _rejoin_chord(request, delivery)
            return True
        if _stored_state(request) == states.SUCCESS:
            return False
        raise WorkerLost(
            "The task had started, but its worker was lost. It lacks acks_late, so it is not run again. It may have "
            "finished, so check its effects before you retry it."
        )

    def _trace(self) -> tuple[str, Any]:
        """Call the tracer and the request's hooks, as Celery's worker does. Return the state and the value or exception."""
        request, task, began = self.request, self.request.task, time.monotonic()
        if strategy.logger.isEnabledFor(logging.INFO):
            shown = {"id": request.id, "name": request.name, "args": request.argsrepr, "kwargs": request.kwargsrepr}
            shown["eta"] = request.eta
            strategy.logger.info(trace.LOG_RECEIVED, shown, extra={"data": shown})
        signals.task_received.send(sender=process.worker, request=request)
        request.on_accepted(os.getpid(), began)
        context = {**request.request_dict, **request.body[2], "is_eager": False}
        try:
            tracer = _tracer(task, trace.logger.getEffectiveLevel())  # A tracer keeps the level that it was built with.
            value, info, runtime, text = tracer(request.id, request.args, request.kwargs, context)
        except Reject as error:  # from a hook such as on_success()
            value, info, runtime = ExceptionInfo(), trace.TraceInfo(states.REJECTED, error), None
        except Exception as error:  # The tracer could not store the end, so `report_ends` has to.
            return states.PENDING, error
        if self.soft and time.monotonic() - began >= self.soft:
            request.on_timeout(soft=True, timeout=self.soft)
        request.on_success((1, value, runtime) if info else (0, text, runtime))
        return (info.state, info.retval) if info else (states.SUCCESS, value)

    def _on_reject(self, logger: Any, errors: Any, requeue: bool) -> None:  # noqa: FBT001
        self.requeue = requeue

    def _take(self, job: NewJob, headers: dict[str, Any]) -> bool:
        """Hold back the messages of retry() and replace(). Both then raise, which rolls back the task's open transaction."""
        own = self.request.request_dict
        is_same_id = headers["id"] == own["id"]
        is_retry = is_same_id and job.task == own["task"] and (headers["retries"] or 0) > (own["retries"] or 0)
        if is_retry and self.retry is None:
            self.retry = job
            return True
        is_deeper = (headers.get("replaced_task_nesting") or 0) > (own.get("replaced_task_nesting") or 0)
        if is_same_id or is_deeper or not _in_function.get():  # a replacement, or what follows in the canvas
            job.batch = self.delivery.batch
        if (is_same_id or is_deeper) and connections[database()].in_atomic_block:
            self.replacements.append((job, str(headers["id"])))
            return True
        return False

    def _retried(self, job: NewJob, state: str, value: Any) -> BaseException:
        """Return the exception that makes `job` this job's next attempt."""
        task = self.request.task
        wait = job.due - datetime.now(UTC) if isinstance(job.due, datetime) else job.due
        delay = max(0.0, wait.total_seconds()) if wait else 0.0
        if task.name == "celery.chord_unlock" and not self.request.kwargs.get("max_retries"):
            return Snooze(delay)  # It polls by retrying, which is no failure.
        retries = task.max_retries if isinstance(task.max_retries, int) else 0  # None and infinity set no limit.
        job.payload = with_job_options(job.payload, max_attempts=max(self.delivery.attempts, retries) + 1)
        if slot := slot_in(self.delivery.payload):
            job.payload = Document(slot=slot.isoformat()).around(job.payload)
        if state == states.SUCCESS:
            value = Retry("The task called retry() and then returned.")
        return RetryAs(getattr(value, "exc", None) or value if state == states.RETRY else value, job, delay)


def _uncount(backend: Any, group: str, ids: set[str]) -> bool:
    """
    Make a chord of django-celery-results wait for a failed member again. Return False if there is no such chord.

    That backend keeps only a count, and drops the chord if any member is running when the count reaches 0.
    """
    if not hasattr(backend, "TaskModel"):
        return False
    from django_celery_results.models import ChordCounter

    with transaction.atomic(using=router.db_for_write(ChordCounter)):
        is_open = bool(ChordCounter.objects.filter(group_id=group).update(count=F("count") + 1))
        for id in ids if is_open else ():
            backend.forget(id)
    return is_open


@cache
def _tracer(task: Any, log_level: int) -> Any:
    """Build a task's tracer. It reconnects after the task's function, because it has yet to store and send."""
    function = task.run

    @wraps(function)
    def run(*args: Any, **kwargs: Any) -> Any:
        began, token = time.monotonic(), _in_function.set(True)
        try:
            return function(*args, **kwargs)
        finally:
            _in_function.reset(token)
            if time.monotonic() - began > TRUST_CONNECTION_SECONDS:
                sending.close_broken_connections()

    task.run = run
    return trace.build_tracer(task.name, task, app=task.app, hostname=process.worker.hostname)


def _request(job: Delivery | FoundJobRow, replay: Any = None, **callbacks: Any) -> Any:
    """Decode a job's message, and return the `Request` of its task."""
    app = celery_app()
    task = replay or app.tasks[job.task]
    sent = payloads.decode(job.payload, app.conf.accept_content)
    if replay:  # Celery logs and stores the arguments, which may be sensitive.
        sent = sent._replace(args=(), kwargs={}, headers=sent.headers | payloads.HIDDEN_REPRS)
    info = sent.properties["delivery_info"] | {"redelivered": job.delivery > (sent.headers.get("retries") or 0) + 1}
    body = (sent.args, sent.kwargs, sent.embed)
    message = SimpleNamespace(
        headers=sent.headers, properties=sent.properties, delivery_info=info, body=body, payload=body
    )
    return symbol_by_name(task.Request)(
        message, app=app, task=task, hostname=process.worker.hostname, decoded=True, **callbacks
    )


def _rejoin_chord(request: Any, job: Delivery | FoundJobRow) -> None:
    """Keep a redriven job from counting twice. Its failure has counted it, and the later links of its chain."""
    embed, backend = request.body[2], request.task.backend
    links = embed.get("chain") or []
    bodies = [link["kwargs"]["body"] for link in links if link.get("subtask_type") == "chord"]
    members = [(embed, request.id, request.group)] if embed.get("chord") else []
    options = (link["options"] for link in (*links, *bodies) if link)
    members += [(one, one.get("task_id"), one.get("group_id")) for one in options if one.get("chord")]
    if not (members and job.errors and _stored_state(request) == states.FAILURE):
        return
    error, is_opaque = _last_error(job)[0], "body" in payloads.envelope(job.payload)
    if error.endswith((".ContentDisallowed", ".DecodeError")) or (is_opaque and error.endswith(".NotRegistered")):
        return  # `report_ends` could not read the canvas, so nothing was counted.
    for member, id, group in members:
        is_counted = backend.get_task_meta(id, cache=False)["status"] == states.FAILURE
        if is_counted and not _uncount(backend, group, {id, request.id}):
            member["chord"] = None  # The chord has failed, or will, with the failure that the backend has kept.


def _stored_state(request: Any) -> str | None:
    """Return the task's state in the result backend, or None if it is not stored there."""
    backend = request.task.backend
    is_stored = backend.persistent and request.store_errors and not isinstance(backend, DisabledBackend)
    return backend.get_task_meta(request.id, cache=False)["status"] if is_stored else None


def _last_error(job: Delivery | FoundJobRow) -> tuple[str, str]:
    """Return the class path and the last line of the job's latest error."""
    errors = history(job.errors).errors
    return (errors[-1].exception_class_path, errors[-1].traceback.strip().rpartition("\n")[2]) if errors else ("", "")


@task
def report_ends(id: int, terminated: bool, copied: str) -> None:  # noqa: FBT001
    """Tell the result backend, chords and errbacks about a job that ended outside the tracer. See `sql.ENDED`."""
    job: Any = operations.find(id) or SimpleNamespace(id=id, **json.loads(copied))
    if job.state not in {"dead", "discarded", "succeeded"}:  # It has been redriven.
        return
    if job.state == "succeeded" and json.loads(copied)["state"] != job.state:  # The redriven run reports itself.
        return
    try:
        request = _request(job, converted.replay_of(job))
    except Exception as error:
        if job.state == "succeeded":
            raise
        # The name is unknown or the body is refused. The headers and a JSON canvas are readable.
        kept, backend = payloads.envelope(job.payload), celery_app().backend
        info = {"delivery_info": kept["properties"]["delivery_info"], "reply_to": kept["properties"].get("reply_to")}
        context = Context(kept["headers"] | info | ((isinstance(error, NotRegistered) and kept.get("embed")) or {}))
        if job.state == "dead":
            backend.mark_as_failure(context.id, error, request=context)
        else:
            backend.mark_as_revoked(context.id, "revoked", request=context)
        return
    task, (path, line) = request.task, _last_error(job)
    if isinstance(task, converted.Replay) and job.state != "discarded":
        _replay(request, job)
        return
    if _stored_state(request) in {states.SUCCESS, states.FAILURE}:
        return
    if job.state == "discarded":
        expired = job.note == EXPIRED
        reason = "expired" if expired else "terminated" if terminated else "revoked"
        request._announce_revoked(reason, terminated, signal.SIGTERM if terminated else None, expired)
    elif path == TIMED_OUT:
        request.on_timeout(soft=False, timeout=request.time_limits[0] or task.time_limit)
    else:
        try:
            raise WorkerLostError(line)
        except WorkerLostError as error:
            if task.acks_late:  # It has no attempts left, but on_failure() would expect it to be requeued.
                trace.TraceInfo(states.FAILURE, error).handle_error_state(task, request._context)
            else:
                request.on_failure(ExceptionInfo())


def _replay(request: Any, job: FoundJobRow) -> None:
    """Have the tracer store the end of a converted task's job, and continue its canvas."""
    report, state = current_job.get(), states.SUCCESS if job.state == "succeeded" else states.FAILURE
    may_repeat = state == states.FAILURE or (
        report and report.delivery > 1
    )  # after a redrive, or an interrupted report
    if may_repeat and _stored_state(request) == state:
        return
    if job.state == "succeeded":
        _rejoin_chord(request, job)
    tracer = trace.build_tracer(job.task, request.task, app=request.app, hostname=request.hostname)

    def join_batch(sent: NewJob, headers: dict[str, Any]) -> bool:
        sent.batch = report.batch if report else None
        return False

    sending.intercept.set(join_batch)
    try:
        with transaction.atomic(using=database()):
            tracer(request.id, (), {}, {**request.request_dict, **request.body[2], "is_eager": False})
    finally:
        sending.intercept.set(None)


def _load(name: str) -> Runnable:
    return RunnableTask(report_ends) if name == REPORT_ENDS else converted.runnable_of(name) or RunnableCeleryTask(name)


LOADERS: Final = {FEATURE: _load}
