"""
Copy the records that a job logs into its buffer.

This uses the record factory of `logging`. A handler on the root logger would miss loggers that do not propagate, and
would turn off `logging.lastResort` and `basicConfig()`. If the logger has handlers, a record is formatted and copied
only once one of them has accepted it.

The project's filters and formatters may redact a record, and the job's log must not show more than they do. So a record is
noted when it is created, and copied when it has passed the filters of one of its `owners`: the handlers, or else the logger,
that report to `_accepted()`. It is withheld if it went only to a handler that may redact it unseen.
"""

from __future__ import annotations

import logging
import os
import threading
import time
import traceback
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from django_pgbus.conf import get_settings
from django_pgbus.runtime.execution import threads
from django_pgbus.runtime.execution.failures import Scrub, credential_scrubber
from django_pgbus.runtime.execution.outcomes import Committed, Outcome
from django_pgbus.runtime.execution.runnable import runnable_if_loaded, without_secrets
from django_pgbus.runtime.joblogs import redaction
from django_pgbus.runtime.joblogs.buffer import MAX_HEAD, MAX_TAIL, Buffer, Excerpt, Pending, text_of
from django_pgbus.storage.jobs.outcomes import Rescheduled, Success
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.storage.queues.run_state import OWN_MESSAGE, RunState
from django_pgbus.utils.interrupts import shielded
from django_pgbus.utils.locking import InterruptSafeLock
from django_pgbus.utils.reprs import first_few

# These report a job's start and end, which its page already shows.
_IGNORED_LOGGERS: Final = frozenset({"django_pgbus", "django.tasks", "django_tasks", "celery.app.trace"})
# The modules of the exceptions that interrupt a job at any point, such as a timeout.
_INTERRUPT_MODULES: Final = ("django_pgbus.exceptions", "billiard.exceptions")
# A running job's next excerpt waits for this many times as long as the last one took.
_PAUSE_FACTOR: Final = 50
_MAX_LOG_CALLS: Final = 20  # remembered per thread, because a filter or handler may log while it handles a record
_WITHHELD: Final = (
    "[Some lines were not stored, because they went only to a log handler that may redact them ({handlers}). "
    "Look for them in the project's own log.]"
)


class _Precedence(NamedTuple):
    """Ranks the texts that several owners have for one record. The highest is the most likely to be redacted."""

    is_redacted_by_formatter: bool
    is_copy_from_filter: bool


@dataclass(eq=False, slots=True)
class _LogCall:
    """A call such as `logger.info()`, whose record is stored only if one of `owners` accepts it."""

    identity: tuple[float, int]  # the time and line number, which a filter's copy of the record shares
    original_record_id: int
    owners: Sequence[logging.Filterer]
    unobserved_handler: str  # a handler that may redact the record unseen, or ""
    copied_precedence: _Precedence | None = None  # None until an owner accepts the record


class _Thread(threading.local):
    def __init__(self) -> None:
        self.recent_log_calls: deque[_LogCall] = deque(maxlen=_MAX_LOG_CALLS)  # latest first


_thread: Final = _Thread()


class RunLog(RunState):
    """The log of a run that has logged something. A child of the process pool sends excerpts of it; see `relay()`."""

    buffer: Buffer = field(repr=False, metadata=OWN_MESSAGE)


def log_of(job: Delivery) -> Buffer | None:
    """Return the log of a run, or None if it has logged nothing."""
    state = RunLog.find(job)
    return state.buffer if state else None


class _Process:
    factory: object = None
    lock = InterruptSafeLock()  # reentrant, because a signal handler or a finalizer may log


# Another thread may hold the lock during a fork, and would never release it in the new process.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lambda: setattr(_Process, "lock", InterruptSafeLock()))


def install() -> None:
    """Start capturing. The project's own record factory still creates the records."""
    previous_factory = logging.getLogRecordFactory()
    if previous_factory is _Process.factory:
        return

    # `LogRecord()` catches `Exception` in places, and would swallow an interrupt such as a timeout.
    @shielded
    def factory(*args: Any, **kwargs: Any) -> logging.LogRecord:
        record = previous_factory(*args, **kwargs)
        # makeLogRecord() creates a record without a name.
        if not record.name or record.name in _IGNORED_LOGGERS:
            return record
        # If the project has wrapped this factory, `install()` has put a later one on top, which copies the record itself.
        if factory is not _Process.factory:
            return record
        if (job := threads.running_task_or_handler()) and (log := buffer_of(job)).keep != "never":
            owners = redaction.observe(record, _accepted)
            if owners is None:  # The logger has neither handlers nor filters to wait for.
                _append(log, key=object(), pending=_formatted(record))
            else:
                _expect(log, record, owners)
        return record

    _Process.factory = factory
    logging.setLogRecordFactory(factory)


def _expect(log: Buffer, record: logging.LogRecord, owners: Sequence[logging.Filterer]) -> None:
    """Remember a log call until one of `owners` accepts its record."""
    # Nothing reports that no owner has accepted a record. It therefore counts as withheld from the start, and
    # `_accepted()` takes that back.
    if unobserved_handler := redaction.unobserved(record, owners):
        with _Process.lock:
            # An excerpt names the handlers that have withheld records, so only a handler's first record changes it.
            if not log.withheld_by_handler[unobserved_handler]:
                log.has_news = True
            log.withheld_by_handler[unobserved_handler] += 1
    if owners:
        _thread.recent_log_calls.appendleft(
            _LogCall((record.created, record.lineno), id(record), owners, unobserved_handler)
        )


def _append(log: Buffer, key: object, pending: Pending) -> None:
    with _Process.lock:
        log.settle()
        log.pending[key] = pending
        log.has_news = True


def _accepted(owner: logging.Filterer, record: logging.LogRecord) -> None:
    """Copy a record that has passed the filters of a handler or logger. Among handlers, prefer a redacted text."""
    job = threads.running_task_or_handler()
    if job is None or (log := log_of(job)) is None:
        return
    # A filter may have replaced the record with a copy, so its log call is found by the time and the line number.
    log_call = next(
        (recent for recent in tuple(_thread.recent_log_calls) if recent.identity == (record.created, record.lineno)),
        None,
    )
    # A handler that was an owner of an earlier record still calls this for every record that it accepts. Ignore those for
    # which it is no owner.
    if log_call is None or owner not in log_call.owners:
        return
    pending = _formatted(record, owner)
    precedence = _Precedence(pending.is_redacted_by_formatter, id(record) != log_call.original_record_id)
    with _Process.lock:
        if log_call.copied_precedence is None:  # This is the first owner to accept the record.
            log_call.copied_precedence = precedence
            # `_expect()` counted the record as withheld, in case only the unobserved handler got it. An owner has it too.
            if log_call.unobserved_handler:
                log.withheld_by_handler[log_call.unobserved_handler] -= 1
            _append(log, log_call, pending)
        # A further owner can replace the text until the buffer moves it from `pending` to its head or tail. On a tie the
        # later text wins, because that handler's filter may have redacted the record in place.
        elif log_call in log.pending and precedence >= log_call.copied_precedence:
            log_call.copied_precedence = precedence
            log.pending[log_call] = pending


def buffer_of(job: Delivery) -> Buffer:
    """Return the log of a run, which is created on first use."""
    if (log := log_of(job)) is not None:
        return log
    runnable = runnable_if_loaded(job)
    keep = (runnable.policy.keep_log if runnable else None) or get_settings().KEEP_LOG
    return RunLog.of(job, buffer=Buffer(keep)).buffer  # All of the job's threads get the same buffer.


def _credential_scrubber(error: BaseException) -> Scrub:
    job = threads.running_task_or_handler()
    runnable = runnable_if_loaded(job) if job else None
    return credential_scrubber(error, runnable.policy.readable if runnable else ())


def _formatted(record: logging.LogRecord, owner: logging.Filterer | None = None) -> Pending:
    """Return the prefix, message and traceback, as the formatter of `owner` redacts them. Leave the record unchanged."""
    try:
        if isinstance(record.msg, dict) and "event" in record.msg:  # structlog leaves these to its formatter.
            fields = dict(record.msg)
            event = fields.pop("event")
            trace = fields.pop("exception", None)
            text = " ".join([str(event), *(f"{name}={value!r}" for name, value in fields.items())])
            values = [event, *fields.values()]
        else:
            text = record.getMessage()
            trace = None
            values = [text]
        if not trace and record.exc_info and record.exc_info[1] is not None:
            trace = "".join(traceback.format_exception(*record.exc_info)).rstrip()
        suffix = "".join(f"\n{part}" for part in (trace, record.stack_info) if part)
        redacted_text = redaction.redacted(owner, record, [*values, trace, record.stack_info]) if owner else None
        if redacted_text is not None:  # The formatter's output has as much of the traceback as may be shown.
            text = redacted_text
            suffix = ""
        if record.exc_info and record.exc_info[1] is not None:
            scrub = _credential_scrubber(record.exc_info[1])
            text, suffix = scrub(text), scrub(suffix)
        timestamp = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(record.created))
        prefix = f"{timestamp}.{int(record.msecs):03}Z {record.levelname} {record.name}: "
        return Pending(
            record,
            prefix,
            text,
            suffix,
            is_observed=owner is not None,
            is_redacted_by_formatter=redacted_text is not None,
        )
    except Exception as error:
        if type(error).__module__ in _INTERRUPT_MODULES:  # A timeout, for example, must still stop the job.
            raise
        note = f"The record from {record.pathname}:{record.lineno} could not be formatted: {type(error).__name__}."
        # The note counts as redacted, so that another handler's unredacted text cannot replace it.
        return Pending(
            record, prefix="", message=note, trace="", is_observed=owner is not None, is_redacted_by_formatter=True
        )


def latest(job: Delivery) -> Excerpt | None:
    """Return an excerpt for a running job, or None if it has no new records or its last excerpt is too recent."""
    log = log_of(job)
    if log is None or not log.has_news or time.monotonic() < log.next_excerpt_at:
        return None
    # Masking is slow, so the pause before the next excerpt grows with the CPU time that this one takes.
    began = time.thread_time()
    excerpt = _excerpt(job, log)
    log.next_excerpt_at = time.monotonic() + (time.thread_time() - began) * _PAUSE_FACTOR
    return excerpt


def final(outcome: Outcome) -> Excerpt | None:
    """Return the log of a run that has ended, or None if there is nothing to keep."""
    job = outcome.delivery
    log = log_of(job)
    if log is None or not (log.head or log.pending or log.relayed or log.withheld_by_handler):
        return None
    # A job that is rescheduled without an error has not failed. It has snoozed, for example.
    went_well = isinstance(outcome, (Success, Committed)) or (isinstance(outcome, Rescheduled) and not outcome.error)
    if went_well and not _is_kept_after_success(job, log):
        return None
    return _excerpt(job, log, has_run_ended=True)


def relay(job: Delivery, excerpt: Excerpt) -> None:
    """Take over the log that a child of the process pool has sent."""
    log = buffer_of(job)
    log.relayed = excerpt
    log.has_news = True


def _is_kept_after_success(job: Delivery, log: Buffer) -> bool:
    if log.relayed:  # The child has decided, because the workflow's steps ran there.
        return bool(log.relayed.is_kept_after_success)
    # A workflow snoozes to retry a failed step. That run looks as if it went well, but its log is needed.
    return log.keep == "always" or bool(job.step_state and job.step_state.has_failed_step)


def _excerpt(job: Delivery, log: Buffer, *, has_run_ended: bool = False) -> Excerpt:
    with _Process.lock:
        log.settle(has_run_ended=has_run_ended)
        head = list(log.head)
        cut = log.cut
        tail = list(log.tail)
        log.has_news = bool(log.pending)  # The records that still wait need a later excerpt.
        handlers = sorted(name for name, count in log.withheld_by_handler.items() if count > 0)
    if log.relayed:
        return log.relayed

    def scrub(text: str) -> str:
        return without_secrets(job, text)

    notes = [_WITHHELD.format(handlers=first_few(handlers))] if handlers else []
    if cut:
        tail_text = "\n".join([text_of(tail, scrub, MAX_TAIL), *notes])
        head_text = text_of(head, scrub, MAX_HEAD)
    else:  # Nothing is missing, so the records are masked and shown as one text.
        head_text = text_of(head + tail, scrub, MAX_HEAD + MAX_TAIL)
        tail_text = "".join(notes)
    return Excerpt(head_text, cut, tail_text, is_kept_after_success=_is_kept_after_success(job, log))
