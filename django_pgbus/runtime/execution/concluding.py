"""
Send the signals about a run's ending: once, only if its outcome will be stored, and in the job's middleware context.

`conclude()` sends the report that waits in `Invocation.send_ending`, and calls the middleware's `on_outcome()`. Most runs
are reported before their outcome is written, so `fate_of()` predicts whether it will be. That includes a run whose child
process has died, and a job that is claimed after a crash with no attempt left. Other endings that are noticed outside the
run, and a success that the job commits itself, are reported after the write.

A receiver that raises or exits never changes an outcome.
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

from asgiref.sync import sync_to_async
from django.db import connections

from django_pgbus import signals
from django_pgbus.exceptions import WorkerLost
from django_pgbus.runtime.execution import aborting, endings, scope, shortages, wrapping
from django_pgbus.runtime.execution.awaiting import await_uncancelled
from django_pgbus.runtime.execution.failures import describe
from django_pgbus.runtime.execution.outcomes import Outcome, Superseded
from django_pgbus.runtime.execution.runnable import Fate, Invocation, load
from django_pgbus.signals import call_safely, send_safely
from django_pgbus.storage.formats.document import has_chain
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.jobs.outcomes import (
    EXPECTED,
    EXPIRED,
    Cancelled,
    DeadLettered,
    Rescheduled,
    StoredOutcome,
    Success,
)
from django_pgbus.storage.queues import lease_sql
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.storage.queues.queue import WORKER_LOST_MESSAGE
from django_pgbus.tasks.results import history

T = TypeVar("T")

REPORT_PART_IN_LOG: Final = "report of an ending"
# How long a loop of the worker or the supervisor waits for the project's receivers and middleware.
WAIT_SECONDS: Final = 5.0
# A success may wait this long for its write, and be overruled meanwhile. A query after a shorter run would add little.
SHORT_RUN_SECONDS: Final = 0.05
# How long a claim or renewal counts as proof that a short run still has its job. Few prefetched jobs wait longer.
RECENT_LEASE_SECONDS: Final = 0.5


def conclude(invocation: Invocation, outcome: Outcome) -> None:
    """Send the run's signals and call `on_outcome()`. Concluding the same run again sends nothing."""
    fate = fate_of(invocation, outcome)

    # A timeout has happened whatever becomes of the outcome. The ending is true only if the outcome is stored.
    send_timeout = invocation.send_timeout
    send_ending = invocation.send_ending if fate is Fate.STORED else None

    # Clear both before sending, so that the run cannot be reported twice.
    invocation.send_timeout = None
    invocation.send_ending = None

    job_context: contextlib.AbstractContextManager[None] = contextlib.nullcontext()
    if _is_more_than_log_line(invocation, outcome):
        job_context = wrapping.context_suppressing_errors(invocation)  # Receivers need it for the tenant, for example.

    with job_context:
        if send_timeout is not None:
            send_safely(send_timeout)
        if send_ending is not None:
            send_safely(send_ending)

        if invocation.observers:
            # Tell the middleware what becomes of the job, which may not be what the run has returned.
            if fate is Fate.SUPERSEDED:
                outcome = Superseded(delivery=invocation.delivery, ran_for=outcome.ran_for)
            elif fate is Fate.DISCARDED:
                outcome = Cancelled(delivery=invocation.delivery, ran_for=outcome.ran_for)
            wrapping.send_outcome(invocation, outcome)


def fate_of(invocation: Invocation, outcome: Outcome) -> Fate:
    """Return what storing `outcome` will do. The answer is kept, so the job's row is read at most once for a run."""
    if invocation.fate is None:
        invocation.fate = _predict_fate(invocation, outcome)
    return invocation.fate


async def afate_of(invocation: Invocation, outcome: Outcome) -> Fate:
    """Do the same as `fate_of()` without blocking the event loop. Only a query needs a thread."""
    if _is_prompt_success(outcome):
        invocation.fate = Fate.STORED
        return invocation.fate
    return await await_uncancelled(sync_to_async(fate_of)(invocation, outcome))


def _predict_fate(invocation: Invocation, outcome: Outcome) -> Fate:
    # `Committed`, `Requeued` and `Superseded` have no result to write, so nothing can overrule them. For these, STORED
    # only means that they are reported as they are.
    if not isinstance(outcome, StoredOutcome):
        return Fate.STORED
    if _is_prompt_success(outcome):
        return Fate.STORED

    # Most reports must be accurate, so ask the database. The log line of a mere snooze is not worth a query, and relies
    # on what the heartbeat has last seen.
    if _is_more_than_log_line(invocation, outcome):
        is_superseded = not _is_still_claimed(invocation.delivery)
    else:
        is_superseded = aborting.may_be_lost(invocation.delivery)
    if is_superseded:
        return Fate.SUPERSEDED

    # Check this second, because `_is_still_claimed()` sets `discard` if it finds a cancel request.
    if invocation.delivery.discard and not _outranks_cancel(outcome):
        return Fate.DISCARDED
    return Fate.STORED


def _is_prompt_success(outcome: Outcome) -> bool:
    """Return whether a short run has finished its job's work just after the database confirmed its lease."""
    if not isinstance(outcome, Success) or outcome.ran_for >= SHORT_RUN_SECONDS or not _outranks_cancel(outcome):
        return False

    now = time.monotonic()
    is_lease_recent = now - outcome.delivery.confirmed_at < RECENT_LEASE_SECONDS
    return is_lease_recent and not outcome.delivery.may_be_taken_over(now)


def _is_more_than_log_line(invocation: Invocation, outcome: Outcome) -> bool:
    """
    Return False only for a wait that the project's code does not listen for, whose report is a log line at INFO.

    Such a report is not worth reading the job's row or entering its middleware.
    """
    if not isinstance(outcome, Rescheduled) or outcome.uses_attempt:
        return True

    # Unlike a snooze, an uncounted retry stores its error. After a shortage, such as a full database, it
    # is only a wait. Any other may be reported as a failure.
    if outcome.error is not None and not outcome.shortage:
        return True

    return bool(invocation.observers) or signals.task_snoozed.has_project_receivers()


def _is_still_claimed(delivery: Delivery) -> bool:
    """
    Return whether this run still has its job, and set `delivery.discard` if the job has a cancel request.

    This reads both from the database, because the heartbeat learns of them later.
    """
    if delivery.ended or math.isinf(delivery.lease):  # The run has stored its own outcome, or has no lease to lose.
        return True

    read_claim = partial(
        lease_sql.OWN_CLAIM.row, id=delivery.id, delivery=delivery.delivery, claimed_at=delivery.claimed_at
    )
    try:
        # If the server has no connection free, do not wait for one: the job does not need it. The statement is the
        # worker's own, so it must not be stopped with the job.
        with shortages.waiting_at_most(0.0):
            claim = scope.outside_job(read_claim)
    except Exception:
        # Unless the lease is known to be lost, the outcome may yet be stored. At worst, another worker reports it too.
        return not aborting.is_gone(delivery)

    if claim is None:
        return False
    if claim.discard_requested:
        delivery.discard = True
    return True


def _outranks_cancel(outcome: StoredOutcome) -> bool:
    """Return whether `storage/jobs/end.py` stores the outcome despite a cancel request, because the work is finished."""
    if isinstance(outcome, Success):
        # `next_link` is a job to enqueue after this one. In a chain it is the next task, and this job's work is finished.
        # Otherwise it continues a job that has called restart(), whose work is unfinished; see `end.complete()`.
        return outcome.delivery.next_link is None or has_chain(outcome.delivery.payload)

    # An error that the task declares as routine finishes the job as a success does.
    return isinstance(outcome, DeadLettered) and outcome.reason == EXPECTED


# --- Endings that are noticed outside the job's run ---------------------------------------------------------


def rebuild_invocation(delivery: Delivery, worker: str, ran_for: float = 0.0) -> Invocation:
    """
    Build an `Invocation` to report a run that is gone, with as much of its task and arguments as this process can load.

    `worker` is the id of the worker that ran the job, or empty if that is not known.
    """
    invocation = Invocation(delivery, runnable=None, began=time.monotonic() - ran_for)
    with contextlib.suppress(BaseException):  # An import may raise anything, and the ending is reported regardless.
        runnable = load(delivery)
        invocation.runnable = runnable
        runnable.open(invocation, worker)
        if runnable.has_middleware:
            wrapping.attach(invocation, runnable)

    # `open()` may have set this for a routine expiry. This report may be about another ending, which must be logged.
    invocation.is_failure_logged = False
    return invocation


def call_in_own_thread(part_in_log: str, invocation: Invocation, function: Callable[[], T]) -> T | None:
    """
    Return the result of `function`, which runs the project's code, or None if it raises or outlasts `WAIT_SECONDS`.

    A loop of the worker or the supervisor calls this. A new thread keeps the project's code off that loop's connection,
    and keeps it from blocking the loop for long.
    """
    results: list[T] = []

    def call_as_job() -> None:
        if invocation.runnable is not None:
            invocation.runnable.enter(invocation)
        results.append(function())

    def call_and_disconnect() -> None:
        call_safely(part_in_log, scope.fresh_context().run, call_as_job)
        call_safely(part_in_log, connections.close_all)  # The project's code may have connected in this thread.

    thread = threading.Thread(target=call_and_disconnect, name="pgbus-report", daemon=True)
    try:
        scope.outside_job(thread.start)  # The caller may be inside another job, which must not own this thread.
    except RuntimeError:  # No thread could be started, so use this one.
        call_safely(part_in_log, scope.fresh_context().run, call_as_job)
    else:
        thread.join(WAIT_SECONDS)
    return results[0] if results else None


def conclude_stored(invocation: Invocation, outcome: Outcome) -> None:
    """Report an outcome that is already stored, from a thread of its own."""
    invocation.fate = Fate.STORED  # The job's row has moved, so `fate_of()` would take the run for superseded.
    call_in_own_thread(REPORT_PART_IN_LOG, invocation, partial(conclude, invocation, outcome))


def result_refused(outcome: StoredOutcome, error: BaseException) -> None:
    """
    Report the dead letter, `outcome`, that the completer has stored because the database refused a job's result.

    The run has already reported a success, which this corrects.
    """
    invocation = rebuild_invocation(outcome.delivery, worker="", ran_for=outcome.ran_for)
    failure = describe(error)
    invocation.error = error
    if invocation.runnable is not None:  # The receivers read the error from the TaskResult.
        send_safely(invocation.runnable.record_failure, invocation, failure.path, failure.traceback)

    invocation.defer_ending(
        endings.failed, sender=None, invocation=invocation, error=error, failure=failure, delay=None, reason="gave_up"
    )
    conclude_stored(invocation, outcome)


def lost_attempt(sender: type, delivery: Delivery) -> None:
    """
    Report the attempt before this claim if its worker was lost, and no earlier claim has reported that.

    Recovery only adds an error to such a job and requeues it, so the report is left to the next worker.
    """
    # Recovery stores a fixed message as the traceback of a lost attempt, and `_mark_reported()` adds the key "reported".
    errors = history(delivery.errors).entries
    last_error = errors[-1] if errors else {}
    if last_error.get("traceback") != WORKER_LOST_MESSAGE or last_error.get("reported"):
        return
    if not _mark_reported(delivery):  # This claim has lost the job, so the report is left to the next one.
        return

    lost_delivery = replace(delivery, attempts=delivery.attempts - 1)  # `attempts` includes the one about to start.
    invocation = rebuild_invocation(lost_delivery, worker=last_error.get("worker") or "")
    error = WorkerLost(WORKER_LOST_MESSAGE)
    invocation.error = error

    # The outcome `retry` is not stored. It only tells the middleware what recovery has done.
    invocation.defer_ending(endings.failed, sender, invocation, error, describe(error), delay=0.0, reason="retry")
    retry = Rescheduled(delivery=lost_delivery, delay=0.0, cause="failure", error=None, ran_for=0.0, ended=0.0)
    conclude_stored(invocation, retry)


def _mark_reported(delivery: Delivery) -> bool:
    """Mark the job's last error as reported, and return whether this claim still has the job."""
    mark = partial(lease_sql.MARK_REPORTED.execute, id=delivery.id, delivery=delivery.delivery)
    try:
        # If the server has no connection free, do not delay the job by waiting for one. The statement is the worker's
        # own, so it must not be stopped with the job.
        with shortages.waiting_at_most(0.0):
            return bool(scope.outside_job(mark))
    except Exception:  # Without the mark, a later claim may report the error again. That is better than no report.
        return True


def discarded(sender: type, outcome: StoredOutcome) -> None:
    """Report that storing `outcome` has archived the job as discarded, if that is because it was cancelled."""
    # Two other endings are archived as discarded: an error that the task declares as routine, and a missed deadline. The
    # run has already reported those, unless a cancel request has overruled the expiry.
    if isinstance(outcome, DeadLettered):
        if outcome.reason == EXPECTED:
            return
        if outcome.reason == EXPIRED and not outcome.delivery.discard:
            return

    _send_after_run(signals.task_discarded, partial(endings.discarded, sender, outcome.delivery), outcome)


def superseded(sender: type, delivery: Delivery) -> None:
    """Report that the run's outcome was not stored, because the job had lost its lease."""
    outcome = Superseded(delivery=delivery, ran_for=0.0)
    _send_after_run(signals.task_superseded, partial(endings.superseded, sender, delivery), outcome)


def expired_while_waiting(delivery: Delivery) -> None:
    """Report a waiting job that an enqueue has archived as expired, in order to take its uniqueness key or slot."""
    outcome = DeadLettered(delivery=delivery, reason=EXPIRED, error=None, ran_for=0.0, ended=0.0, not_run=True)
    # The signal needs neither the task nor its arguments.
    invocation = Invocation(delivery, runnable=None, began=time.monotonic())
    send = partial(endings.expired, sender=None, invocation=invocation, failure=None)
    _send_after_run(signals.job_expired, send, outcome)


def _discarded_by_recovery(delivery: Delivery) -> None:
    """Report a cancelled job that recovery has archived, because no worker has stored an outcome for it."""
    outcome = Cancelled(delivery=delivery, ran_for=0.0)
    send = partial(endings.discarded, sender=None, delivery=delivery)

    # If the run had started, a crash or an expired lease has cut it off, so it could not tell its middleware.
    _send_after_run(signals.task_discarded, send, outcome, tells_observers=delivery.started)


def _send_after_run(
    signal: signals.Signal, send: Callable[[], None], outcome: Outcome, *, tells_observers: bool = False
) -> None:
    """
    Call `send`, which sends `signal` for a job that is not running. With `tells_observers`, also call `on_outcome()`.

    The job is loaded again only if the project's code needs the context that its middleware provides.
    """
    if not wrapping.applies_to(outcome.delivery) or not (tells_observers or signal.has_project_receivers()):
        send()
        return

    invocation = rebuild_invocation(outcome.delivery, worker="")
    invocation.send_ending = send
    if not tells_observers:
        invocation.observers = ()  # `rebuild_invocation()` has listed them, and `conclude()` would tell them.
    conclude_stored(invocation, outcome)


# `storage/jobs/` is a lower layer and cannot import this module, so recovery calls back.
recover.on_discarded.append(_discarded_by_recovery)
