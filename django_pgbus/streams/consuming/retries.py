"""
Run the handler for a retry entry (a stream entry that failed or was postponed), and store the outcome.

Later entries with the same key wait for the retry entry, and may be handled in the same run.

The lease rules are the same as for a range of new entries (see `leases.StreamLease`). One difference is that here the
thread that ran the handler also stores the outcome.
"""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable, Iterator, Sequence
from functools import lru_cache, partial
from typing import Any, Final

from django.db import connections

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.execution import aborting, shortages
from django_pgbus.execution.failures import FailureDescription, describe
from django_pgbus.postgres import is_connection_loss
from django_pgbus.postgres.retrying import is_temporary
from django_pgbus.streams import retry_entries
from django_pgbus.streams.consumers import Consumer
from django_pgbus.streams.consuming import leases
from django_pgbus.streams.consuming.calling import (
    RunControl,
    describe_failure,
    entry_of,
    traced,
)
from django_pgbus.streams.consuming.executing import Ending, run_call
from django_pgbus.streams.consuming.handling import HandlerRun, RangeOutcome, end_lease, retry_delay, stored_outcome_of
from django_pgbus.streams.consuming.leases import Row, appended_at_of
from django_pgbus.streams.entry import Entry
from django_pgbus.streams.retry_entries import MAX_BACKLOG_ENTRIES, RetryEntry, RetryOutcome

# How long the retry of a stream entry is postponed when another entry with the same key may be running.
KEY_BUSY_DELAY_SECONDS: Final = 0.25
# The time between attempts to store an outcome while the database is unreachable.
RECONNECT_SECONDS: Final = 0.5
MAX_COUNTED_ENTRIES: Final = 100_000  # for how many entries a process remembers the number of failed commits


@traced
def handle_retry(consumer: Consumer, retry: RetryEntry, control: RunControl) -> RetryOutcome | RangeOutcome:
    """
    Run the handler for one retry entry, store the outcome and return it.

    If the entry has never been attempted, the later entries with the same key are handled in the same run. Handling
    them one at a time would be too slow to catch up with a busy key. The result is a `RangeOutcome` if entries were
    handled together or the handler raised TryLater, and a `RetryOutcome` otherwise.
    """
    if retry.is_lost:
        return RetryOutcome.LOST
    if retry.row is None:
        return _dead_letter(
            consumer,
            retry,
            control,
            describe(LookupError(retry_entries.MISSING_ENTRY_ERROR)),
        )
    if retry.attempts > consumer.attempts:  # All attempts are used up, and the process exited during the last one.
        reason = f"The worker process exited during each of the {retry.attempts - 1} attempts to handle this entry."
        return _dead_letter(consumer, retry, control, describe(RuntimeError(reason)))
    if not retry_entries.may_run_now(retry):
        return RetryOutcome.WAITING if retry_entries.requeue(retry, KEY_BUSY_DELAY_SECONDS) else RetryOutcome.LOST
    if retry.suspect:
        retry_entries.release_backlog(retry)
    rows = retry_entries.gather_backlog(retry, min(consumer.limit, MAX_BACKLOG_ENTRIES))
    # Handle the key's waiting entries together only if all are still in the stream. If some have been deleted,
    # handle only this entry. The worker's leases on the others expire, and they are then tried one by one.
    if rows and len(rows) == len(retry.backlog):
        control.report_leases()
        handled = _handle_backlog(
            HandlerRun(consumer, retry, rows, control, dict.fromkeys(retry.backlog, retry.key)), retry
        )
        # Rewinding the consumer group may have deleted only some of the claimed retry rows. Release the others, so that any
        # worker can claim them.
        if handled.lost:
            retry_entries.release_backlog(retry)
        return handled
    return _handle_one(consumer, retry, retry.row, control)


def _handle_backlog(run: HandlerRun, retry: RetryEntry) -> RangeOutcome:
    outcome = run.run()
    if outcome.ended or outcome.lost or outcome.unknown or outcome.backoff is not None:
        return outcome
    write = partial(end_lease, retry, outcome.upto, outcome.failures)
    outcome.ended = _store(retry, run.control, write, dead=leases.dead_positions(outcome.failures))
    return outcome if outcome.ended else stored_outcome_of(retry, Ending.LOST)


def _handle_one(consumer: Consumer, retry: RetryEntry, row: Row, control: RunControl) -> RetryOutcome | RangeOutcome:
    """Increment the entry's attempt count, call the handler with it, and store its success or failure."""
    if not retry_entries.begin(retry):
        return RetryOutcome.LOST
    try:
        entry = entry_of(consumer.stream, row, retry.attempts)
    except Exception as error:
        unreadable = Entry(consumer.stream, retry.position, None, appended_at_of(row), retry.attempts)
        return _record_failure(consumer, retry, control, unreadable, error)
    done = partial(retry_entries.done, retry)
    outcome = run_call(consumer, [entry], retry, control, done)
    match outcome.ending:
        case Ending.SUCCEEDED:
            return RetryOutcome.DONE if consumer.transactional or _store(retry, control, done) else RetryOutcome.LOST
        case Ending.FAILED:
            assert outcome.error is not None
            return _record_failure(consumer, retry, control, entry, outcome.error)
        case Ending.SNOOZED:
            snooze = partial(retry_entries.undo, retry, outcome.delay)
            return RetryOutcome.SNOOZED if _store(retry, control, snooze) else RetryOutcome.LOST
        case Ending.BACKS_OFF:
            return RangeOutcome(upto=retry.position - 1, backoff=outcome.backoff)
        case Ending.LOST:
            return RetryOutcome.LOST
        case Ending.UNKNOWN:
            if outcome.busy_error is None:
                return RetryOutcome.UNKNOWN
            return _excuse_or_fail(consumer, retry, control, entry, outcome.busy_error)


def _excuse_or_fail(
    consumer: Consumer, retry: RetryEntry, control: RunControl, entry: Entry, error: BaseException
) -> RetryOutcome:
    """Give back the attempt of a call that could not commit, up to a limit: its deferred triggers may be the cause."""
    count = next(_failed_commits(consumer.name, retry.id))
    if count > shortages.MAX_EXCUSES:
        return _record_failure(consumer, retry, control, entry, error)
    if count >= shortages.LASTING_EXCUSES:
        shortages.announce(shortages.Shortage.DELAYED_WRITES, is_first=False)
    undo = partial(retry_entries.undo, retry, RECONNECT_SECONDS)
    return RetryOutcome.WAITING if _store(retry, control, undo) else RetryOutcome.UNKNOWN


@lru_cache(maxsize=MAX_COUNTED_ENTRIES)
def _failed_commits(group: str, retry_id: int) -> Iterator[int]:
    """Return this process's counter for one entry."""
    return itertools.count(1)


def _record_failure(
    consumer: Consumer, retry: RetryEntry, control: RunControl, entry: Entry, error: BaseException
) -> RetryOutcome:
    assert retry.row is not None
    delay = retry_delay(consumer, entry, retry.row, error, attempts=retry.attempts)
    failure = describe_failure(consumer, retry.row, error)
    if delay is None:
        return _dead_letter(consumer, retry, control, failure)
    write = partial(retry_entries.reschedule, retry, delay, exception=failure.path, traceback=failure.traceback)
    if not _store(retry, control, write):
        return RetryOutcome.LOST
    signals.entry_failed.send_robust(delay=delay, **_signal_arguments(consumer, retry, failure))
    return RetryOutcome.RESCHEDULED


def _dead_letter(
    consumer: Consumer, retry: RetryEntry, control: RunControl, failure: FailureDescription
) -> RetryOutcome:
    write = partial(retry_entries.dead_letter, retry, exception=failure.path, traceback=failure.traceback)
    if not _store(retry, control, write, dead=[retry.position]):
        return RetryOutcome.LOST
    signals.entry_dead_lettered.send_robust(**_signal_arguments(consumer, retry, failure))
    return RetryOutcome.DEAD


def _signal_arguments(consumer: Consumer, retry: RetryEntry, failure: FailureDescription) -> dict[str, Any]:
    return {
        "sender": None,
        "stream": consumer.stream,
        "group": consumer.group,
        "position": retry.position,
        "exception": failure.path,
        "traceback": failure.traceback,
        "exc_info": failure.exc_info,
    }


def _store(retry: RetryEntry, control: RunControl, write: Callable[[], bool], *, dead: Sequence[int] = ()) -> bool:
    """
    Store an outcome by calling `write`. Return False if the lease was lost.

    `dead` lists the positions that `write` turns into dead letters. So that finished work is not repeated, this
    tries again after a temporary error: for the duration of one lease, and after a timeout or conflict until the lease
    is known to be lost.
    """
    began = time.monotonic()
    deadline = began + retry.lasts
    is_first = True
    while True:
        was_in_doubt = retry.in_doubt
        try:
            # Before the first try at writing the outcome, check that the entry's lease still exists. If the connection
            # broke while the handler ran, this read fails instead of the write, so there is no doubt about whether the
            # write was committed.
            if not retry.in_doubt and retry.needs_any(leases.lost(retry.holds)):
                return False
            return leases.settle(retry, write, dead=dead)
        except Exception as error:
            if is_connection_loss(error):
                connections[database()].close()
            elif not is_temporary(error) or shortages.behind(error) or connections[database()].in_atomic_block:
                raise
            elif not aborting.is_gone(retry):
                retry.in_doubt = was_in_doubt  # The server has answered, so this write was rolled back.
                deadline = time.monotonic() + retry.lasts
            shortages.note_failed_write(error, began)
            if not is_first and (time.monotonic() > deadline or not _pause(control)):
                raise
            is_first = False


def _pause(control: RunControl) -> bool:
    """Wait before the next reconnect. Return False if the worker is shutting down."""
    until = time.monotonic() + RECONNECT_SECONDS
    while time.monotonic() < until:
        if not control.wait():
            return False
    return True
