"""
Send the report of a run's ending: once, only if its outcome will be stored, and in the job's middleware context.

The code that decides an outcome leaves a function of `endings.py` in `Call.send_ending`, and `conclude()` calls it.

    Who notices                      What it reports                          When
    the job's thread or child        the run's outcome                        after `fate_of()`, before the write
    the thread of a dead child       the same                                 the same
    the next worker after a crash    a job that has no attempt left           the same
    the next worker after a crash    a lost attempt that it repeats           after recovery's write
    the supervisor                   a hard timeout                           after the write
    recovery                         a cancelled job whose worker is gone     after the write
    the completer                    discarded, superseded, a refused result  after the write
    an enqueue                       an expired job whose key or slot it took after the write

A job that commits its own success reports it after that commit. A receiver that raises or exits never changes an outcome.
"""

from __future__ import annotations

import contextlib
import math
import threading
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Final, TypeVar

from django.db import connections

from django_pgbus import signals
from django_pgbus.exceptions import WorkerLost
from django_pgbus.execution import aborting, endings, scope, shortages, wrapping
from django_pgbus.execution.failures import describe
from django_pgbus.execution.outcomes import Outcome, Superseded
from django_pgbus.execution.runnable import Call, Fate, load
from django_pgbus.formats.document import has_chain
from django_pgbus.jobs import recover
from django_pgbus.jobs.outcomes import EXPECTED, EXPIRED, Cancelled, DeadLettered, Rescheduled, StoredOutcome, Success
from django_pgbus.queues import lease_sql
from django_pgbus.queues.message import Delivery
from django_pgbus.queues.queue import WORKER_LOST_MESSAGE
from django_pgbus.signals import call_safely, send_safely
from django_pgbus.tasks.results import history

T = TypeVar("T")

PART: Final = "report of an ending"
# How long a loop of the worker or the supervisor waits for the project's receivers and middleware.
WAIT_SECONDS: Final = 5.0


def conclude(call: Call, outcome: Outcome) -> None:
    """Send the run's signals and call `on_outcome()`. A second call sends nothing."""
    fate = fate_of(call, outcome)
    senders = [call.send_timeout, call.send_ending if fate is Fate.STORED else None]
    call.send_timeout = call.send_ending = None
    with wrapping.context_of(call) if _is_noticed(call, outcome) else contextlib.nullcontext():
        for send in filter(None, senders):
            send_safely(send)
        if call.observers:
            if fate is not Fate.STORED:
                instead = Superseded if fate is Fate.SUPERSEDED else Cancelled
                outcome = instead(delivery=call.delivery, ran_for=outcome.ran_for)
            wrapping.send_outcome(call, outcome)


def fate_of(call: Call, outcome: Outcome) -> Fate:
    """Return what storing `outcome` will do. The job's row is read at most once for a run."""
    if call.fate is None:
        if not isinstance(outcome, StoredOutcome):
            call.fate = Fate.STORED
        elif (
            not _is_still_claimed(call.delivery) if _is_noticed(call, outcome) else aborting.may_be_lost(call.delivery)
        ):
            call.fate = Fate.SUPERSEDED
        elif call.delivery.discard and not _outranks_cancel(outcome):
            call.fate = Fate.DISCARDED
        else:
            call.fate = Fate.STORED
    return call.fate


def _is_noticed(call: Call, outcome: Outcome) -> bool:
    """Return False for a wait that only leads to a line at INFO, which is worth no statement."""
    if isinstance(outcome, Rescheduled) and outcome.reason == "snoozed" and (outcome.error is None or outcome.shortage):
        return bool(call.observers) or signals.task_snoozed.has_project_receivers()
    return True


def _is_still_claimed(delivery: Delivery) -> bool:
    """Read the claim and its cancel request from the database, because the heartbeat learns of both later."""
    if delivery.ended or math.isinf(delivery.lease):  # The run has stored its own outcome, or has no lease to lose.
        return True
    read = partial(lease_sql.OWN_CLAIM.row, id=delivery.id, delivery=delivery.delivery, claimed_at=delivery.claimed_at)
    try:
        with shortages.waiting_at_most(0.0):  # The job does not need this connection, so a refusal must not delay it.
            row = scope.outside_job(read)
    except Exception:  # The outcome may still be stored later, and a second report is better than none.
        return True
    if row is not None and row.discard_requested:
        delivery.discard = True
    return row is not None


def _outranks_cancel(outcome: StoredOutcome) -> bool:
    """Return whether the outcome is stored despite a cancel request. A restart is not; see `end.complete()`."""
    if isinstance(outcome, Success):
        return outcome.delivery.next_link is None or has_chain(outcome.delivery.payload)
    return isinstance(outcome, DeadLettered) and outcome.reason == EXPECTED


# --- Endings that are noticed outside the job's run ---------------------------------------------------------


def reopened(delivery: Delivery, worker: str, ran_for: float = 0.0) -> Call:
    """Return the call of a run that is gone, with as much of its task and arguments as this process can load."""
    call = Call(delivery, None, time.monotonic() - ran_for)
    with contextlib.suppress(BaseException):  # An import may raise anything, and the ending is reported regardless.
        runnable = call.runnable = load(delivery)
        runnable.open(call, worker)
        if runnable.has_middleware:
            wrapping.attach(call, runnable)
    call.is_logged = False
    return call


def call_aside(part: str, call: Call, function: Callable[[], T]) -> T | None:
    """
    Return the result of `function`, which runs the project's code, or None if it raises or outlasts `WAIT_SECONDS`.

    A new thread keeps that code off the connection of the calling loop, which it cannot block for long either.
    """
    results: list[T] = []

    def in_job() -> None:
        if call.runnable is not None:
            call.runnable.enter(call)
        results.append(function())

    def in_thread() -> None:
        call_safely(part, scope.fresh_context().run, in_job)
        call_safely(part, connections.close_all)

    thread = threading.Thread(target=in_thread, name="pgbus-report", daemon=True)
    try:
        scope.outside_job(thread.start)
    except RuntimeError:  # No thread could be started.
        call_safely(part, scope.fresh_context().run, in_job)
    else:
        thread.join(WAIT_SECONDS)
    return results[0] if results else None


def conclude_stored(call: Call, outcome: Outcome) -> None:
    """Report an outcome that is already stored."""
    call.fate = Fate.STORED
    call_aside(PART, call, partial(conclude, call, outcome))


def result_refused(outcome: StoredOutcome, error: BaseException) -> None:
    """Report the dead letter that has replaced a success. This corrects the run's own report."""
    call = reopened(outcome.delivery, "", outcome.ran_for)
    call.error, failure = error, describe(error)
    if call.runnable is not None:
        send_safely(call.runnable.remember, call, failure.path, failure.traceback)
    call.defer_ending(endings.failed, None, call, error, failure, None, "gave_up")
    conclude_stored(call, outcome)


def lost_attempt(sender: type, delivery: Delivery) -> None:
    """Report the attempt before this claim if recovery has ended it, and no earlier claim has reported that."""
    entries = history(delivery.errors).entries
    last = entries[-1] if entries else {}
    if last.get("traceback") != WORKER_LOST_MESSAGE or last.get("reported") or not _takes_report(delivery):
        return
    lost = replace(delivery, attempts=delivery.attempts - 1)
    call = reopened(lost, last.get("worker") or "")
    error = call.error = WorkerLost(WORKER_LOST_MESSAGE)
    call.defer_ending(endings.failed, sender, call, error, describe(error), 0.0, "retry")
    conclude_stored(call, Rescheduled(delivery=lost, delay=0.0, reason="retry", error=None, ran_for=0.0, ended=0.0))


def _takes_report(delivery: Delivery) -> bool:
    """Mark the job's last error as reported, and return whether this claim still has the job."""
    mark = partial(lease_sql.MARK_REPORTED.count, id=delivery.id, delivery=delivery.delivery)
    try:
        with shortages.waiting_at_most(0.0):
            return bool(scope.outside_job(mark))
    except Exception:  # A second report is better than none.
        return True


def discarded(sender: type, outcome: StoredOutcome) -> None:
    """Report that storing `outcome` has archived the job as discarded."""
    reason = outcome.reason if isinstance(outcome, DeadLettered) else None
    if reason == EXPECTED or (reason == EXPIRED and not outcome.delivery.discard):
        return  # Nobody has discarded the job, and its run has already reported its end.
    _send_after_run(signals.task_discarded, partial(endings.discarded, sender, outcome.delivery), outcome)


def superseded(sender: type, delivery: Delivery) -> None:
    """Report that the run's outcome was not stored, because the job had lost its lease."""
    outcome = Superseded(delivery=delivery, ran_for=0.0)
    _send_after_run(signals.task_superseded, partial(endings.superseded, sender, delivery), outcome)


def expired_while_waiting(delivery: Delivery) -> None:
    """Report a job that an enqueue has archived as expired."""
    outcome = DeadLettered(delivery=delivery, reason=EXPIRED, error=None, ran_for=0.0, ended=0.0, not_run=True)
    send = partial(endings.expired, None, Call(delivery, None, time.monotonic()), None)
    _send_after_run(signals.job_expired, send, outcome)


def _discarded_by_recovery(delivery: Delivery) -> None:
    """Report a cancelled job that has no outcome. If its run was cut off, the middleware has not been told either."""
    outcome = Cancelled(delivery=delivery, ran_for=0.0)
    send = partial(endings.discarded, None, delivery)
    _send_after_run(signals.task_discarded, send, outcome, tells_middleware=delivery.started)


def _send_after_run(
    signal: signals.Signal, send: Callable[[], None], outcome: Outcome, *, tells_middleware: bool = False
) -> None:
    """Call `send`, which sends `signal`. The job is loaded again only if the project's code needs its context."""
    if not (wrapping.applies_to(outcome.delivery) and (tells_middleware or signal.has_project_receivers())):
        send()
        return
    call = reopened(outcome.delivery, "")
    call.send_ending = send
    if not tells_middleware:
        call.observers = ()
    conclude_stored(call, outcome)


recover.on_discarded.append(_discarded_by_recovery)
