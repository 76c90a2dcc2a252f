"""
Run an entry that failed or waited, alone or with the backlog of its key, and store the outcome.

The lease rule is that of a range (`leases.Lease`). Unlike a range, the outcome is stored by the thread that ran the handler.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final

from django.db import connections, transaction

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.exceptions import TaskSuperseded
from django_pgbus.postgres import is_connection_loss
from django_pgbus.postgres.after_commit import keep_hooks_apart
from django_pgbus.streams import retry_entries
from django_pgbus.streams.consumers import Consumer
from django_pgbus.streams.consuming import leases
from django_pgbus.streams.consuming.calling import (
    Surroundings,
    call,
    described,
    entry_of,
    hook_failed,
    lost_transaction,
    scrub_of,
)
from django_pgbus.streams.consuming.handling import Handled, LeaseLost, Run, in_transaction
from django_pgbus.streams.consuming.leases import Row
from django_pgbus.streams.consuming.traced import traced
from django_pgbus.streams.entry import Entry
from django_pgbus.streams.retry_entries import Alone
from django_pgbus.tasks.execution import backoff
from django_pgbus.tasks.execution.failures import Described, describe

LONGEST_BACKLOG: Final = 500  # entries per run: END_BACKLOG takes time quadratic in the entries that stay
NOT_ITS_TURN: Final = 0.25  # seconds until an entry asks again whether another of its key runs
RECONNECT: Final = 0.5  # seconds between attempts to store an outcome while the database is unreachable


@traced
def handle_alone(consumer: Consumer, alone: Alone, around: Surroundings) -> str | Handled:
    """
    Run the handler over one entry, store the outcome and return it.

    The outcome is "done", "put off", "dead", "waits" (for another entry of its key), "lost" or "unknown" (the connection
    was lost during the commit). An entry that has only waited takes along those behind it, and the outcome is that of a
    range: one by one, a busy key would never catch up.
    """
    if alone.is_lost:
        return "lost"
    if alone.row is None:
        return _bury(
            consumer, alone, around, describe(LookupError("The entry is no longer in the log: retention dropped it."))
        )
    if alone.attempts > consumer.attempts:  # Its last attempt was counted when it began, and never reported back.
        reason = f"The worker process exited during each of the {alone.attempts - 1} attempts to handle this entry."
        return _bury(consumer, alone, around, describe(RuntimeError(reason)))
    if not retry_entries.is_its_turn(alone):
        return "waits" if retry_entries.hand_back(alone, NOT_ITS_TURN) else "lost"
    if alone.suspect:
        retry_entries.release_backlog(alone)
    rows = retry_entries.gather_backlog(alone, min(consumer.limit, LONGEST_BACKLOG))
    # If retention has dropped some of the backlog, its leases expire and its entries are tried one by one.
    if rows and len(rows) == len(alone.backlog):
        handled = _handle_backlog(Run(consumer, alone, rows, around, dict.fromkeys(alone.backlog, alone.key)), alone)
        if handled.lost:  # A rewind may have taken only a part of it.
            retry_entries.release_backlog(alone)
        return handled
    return _handle_one(consumer, alone, alone.row, around)


def _handle_backlog(run: Run, alone: Alone) -> Handled:
    try:
        entries = run.entries()
        if run.consumer.transactional:
            return in_transaction(run, entries)
        run.all_at_once(entries)
    except LeaseLost:
        return Handled(upto=run.low, lost=True)
    result = run.result(ended=True)
    stored = _store(alone, run.around, partial(run.end, result), dead=leases.dead_positions(result.failures))
    return result if stored else Handled(upto=run.low, lost=True)


def _handle_one(consumer: Consumer, alone: Alone, row: Row, around: Surroundings) -> str:
    if not retry_entries.begin(alone) or alone.is_lost:
        return "lost"
    entry = Entry(consumer.stream, alone.position, None, row[1], alone.attempts)
    session, committed = None, threading.Event()
    try:
        entry = entry_of(consumer.stream, row, alone.attempts)
        if consumer.transactional:
            with transaction.atomic(using=database()):
                session = connections[database()].connection
                transaction.on_commit(committed.set, using=database())
                call(consumer, [entry], alone, around)
                if not retry_entries.done(alone):
                    raise LeaseLost
                keep_hooks_apart(connections[database()], partial(hook_failed, consumer, [row]))
            return "done"
        call(consumer, [entry], alone, around)
    except (LeaseLost, TaskSuperseded):
        return "lost"
    except BaseException as error:
        if committed.is_set():
            hook_failed(consumer, [row], error)
            return "done"
        if consumer.transactional and lost_transaction(error, session):
            connections[database()].close()
            return "unknown"
        return _failed(consumer, alone, around, entry, error)
    return "done" if _store(alone, around, partial(retry_entries.done, alone)) else "lost"


def _failed(consumer: Consumer, alone: Alone, around: Surroundings, entry: Entry, error: BaseException) -> str:
    assert alone.row is not None
    delay = None
    if alone.attempts < consumer.attempts:
        scrub = scrub_of(consumer, alone.row)
        delay = backoff.delay(consumer.backoff, error, entry, alone.attempts, path=consumer.path, scrub=scrub)
    failure = described(consumer, alone.row, error)
    if delay is None:
        return _bury(consumer, alone, around, failure)
    write = partial(retry_entries.put_off, alone, delay, exception=failure.path, traceback=failure.traceback)
    if not _store(alone, around, write):
        return "lost"
    signals.entry_failed.send_robust(delay=delay, **_named(consumer, alone, failure))
    return "put off"


def _bury(consumer: Consumer, alone: Alone, around: Surroundings, failure: Described) -> str:
    write = partial(retry_entries.give_up, alone, exception=failure.path, traceback=failure.traceback)
    if not _store(alone, around, write, dead=[alone.position]):
        return "lost"
    signals.entry_dead_lettered.send_robust(**_named(consumer, alone, failure))
    return "dead"


def _named(consumer: Consumer, alone: Alone, failure: Described) -> dict[str, Any]:
    return {
        "sender": None,
        "stream": consumer.stream,
        "group": consumer.group,
        "position": alone.position,
        "exception": failure.path,
        "traceback": failure.traceback,
        "exc_info": failure.exc_info,
    }


def _store(alone: Alone, around: Surroundings, write: Callable[[], bool], *, dead: Sequence[int] = ()) -> bool:
    """
    Store an outcome with `write`, and return False if the lease was lost; `dead` are the positions of its dead letters.

    A lost connection is reopened for as long as a lease lasts, so that finished work is not repeated.
    """
    deadline = time.monotonic() + alone.lasts
    is_first = True
    while True:
        try:
            # A connection that broke while the handler ran fails at this read, and leaves no doubt about the write.
            return (alone.in_doubt or not leases.lost(alone.holds)) and leases.settle(alone, write, dead=dead)
        except Exception as error:
            if not is_connection_loss(error):
                raise
            connections[database()].close()
            if not is_first and (time.monotonic() > deadline or not _pause(around)):
                raise
            is_first = False


def _pause(around: Surroundings) -> bool:
    """Wait before the next reconnect; return False if the process stops."""
    until = time.monotonic() + RECONNECT
    while time.monotonic() < until:
        if not around.wait():
            return False
    return True
