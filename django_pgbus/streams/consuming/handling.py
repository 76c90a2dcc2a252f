"""
Run the handler of a group over a range, or over the backlog of a key.

What fails never stops the rest of its range: a batch that fails is tried entry by entry, and an entry that fails becomes
one on its own. A transactional handler runs in the transaction that ends its range, whose last statement is fenced by
the lease: who has lost it rolls back all that the handler wrote.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

from django.db import connections, transaction
from django.db.transaction import TransactionManagementError

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.exceptions import InvalidKey, TaskSuperseded
from django_pgbus.postgres import is_conflict, is_connection_loss
from django_pgbus.postgres.after_commit import keep_hooks_apart
from django_pgbus.postgres.cleanup import guarded
from django_pgbus.postgres.encoding import first_missing, storable
from django_pgbus.postgres.keys import stored, why_unusable
from django_pgbus.streams import retry_entries
from django_pgbus.streams.consumers import Consumer
from django_pgbus.streams.consuming import keys, leases
from django_pgbus.streams.consuming.calling import (
    Surroundings,
    call,
    described,
    entry_of,
    hook_failed,
    lost_transaction,
    scrub_of,
)
from django_pgbus.streams.consuming.leases import Failure, Range, Row
from django_pgbus.streams.consuming.traced import traced
from django_pgbus.streams.entry import Entry
from django_pgbus.streams.retry_entries import Alone
from django_pgbus.tasks.execution import backoff

CONFLICTS: Final = 3  # runs of a transaction that PostgreSQL ended in favour of another one
PATIENCE: Final = 2.0  # seconds that a range waits for keys of a lower one; then its entries wait on their own


class LeaseLost(Exception):
    """The lease of a run was lost; everything its transaction wrote is rolled back."""


@dataclass(slots=True, kw_only=True)
class Handled:
    """What became of a range: done up to `upto` but for `failures`; `ended` if that is committed already."""

    upto: int
    failures: list[Failure] = field(default_factory=list)
    entries: int = 0
    ended: bool = False
    lost: bool = False
    unknown: bool = False  # the connection was lost with the commit: look whether the lease is there


class Run:
    """Entries that are held together, and their handler: a range, or the backlog of a key."""

    def __init__(
        self,
        consumer: Consumer,
        held: Range | Alone,
        rows: Sequence[Row],
        around: Surroundings,
        known_keys: dict[int, str | None],
    ) -> None:
        self.consumer = consumer
        self.held = held
        self.around = around
        self.keys = known_keys
        self.rows = {row[0]: row for row in rows}
        self.low, self.high = (held.low, held.high) if isinstance(held, Range) else (rows[0][0] - 1, rows[-1][0])
        self.failures: dict[int, Failure] = {}
        self.failed_keys: set[str] = set()
        self.handled = 0
        self.failed_at_commit = False  # by a deferred constraint, say: no entry's failure unless each is checked
        self.stopped_at: int | None = None  # the first position that was not begun

    # --- what became of it ----------------------------------------------------------------------------

    def result(self, **more: Any) -> Handled:
        """Return the outcome so far."""
        upto = self.high if self.stopped_at is None else self.stopped_at - 1
        failures = [self.failures[position] for position in sorted(self.failures) if position <= upto]
        return Handled(upto=upto, failures=failures, entries=self.handled, **more)

    def end(self, result: Handled) -> bool:
        """Enter what became of it; return False if its lease was lost."""
        if isinstance(self.held, Alone):
            return retry_entries.end_backlog(self.held, result.upto, result.failures)
        if self.stopped_at is None:
            return leases.commit(self.held.token, result.failures)
        return leases.hand_back(self.held.token, result.upto, result.failures)

    def forget(self) -> None:
        """Begin anew: a transaction was rolled back."""
        self.failures.clear()
        self.failed_keys.clear()
        self.handled = 0
        self.stopped_at = None

    def fail(self, entry: Entry, error: BaseException) -> None:
        """Record the first failed attempt of an entry."""
        row = self.rows[entry.position]
        delay = _delay(self.consumer, error, entry, row)
        failure = described(self.consumer, row, error)
        key = self.keys.get(entry.position)
        self.failures[entry.position] = Failure(
            position=entry.position,
            attempts=1,
            delay=delay or 0.0,
            key=key,
            exception=failure.path,
            traceback=failure.traceback,
            exc_info=failure.exc_info,
            dead=row if delay is None else None,
        )
        if key is not None and delay is not None:
            self.failed_keys.add(key)

    def defer(self, entry: Entry) -> None:
        """Let an entry wait on its own for one of its key."""
        key = self.keys[entry.position]
        self.failures[entry.position] = Failure(position=entry.position, attempts=0, delay=0.0, key=key)

    # --- running --------------------------------------------------------------------------------------

    def check(self) -> None:
        """Begin nothing more of a range that another may have: raises LeaseLost."""
        if self.held.is_lost:
            raise LeaseLost

    def entries(self) -> list[Entry]:
        """Return the entries that can be read; what cannot has failed."""
        readable_ones = []
        for row in self.rows.values():
            try:
                readable_ones.append(entry_of(self.consumer.stream, row))
            except Exception as error:
                self.fail(Entry(self.consumer.stream, row[0], None, row[1]), error)
        return readable_ones

    def anew(self, entries: Sequence[Entry]) -> list[Entry]:
        """Return them as they are stored: a run that failed may have changed their payloads."""
        return [entry_of(self.consumer.stream, self.rows[entry.position]) for entry in entries]

    def one_by_one(self, entries: Sequence[Entry], *, savepoints: bool = False) -> None:
        """Call the handler with each entry, until the process stops or the database is lost."""
        away = False  # Without the database each of the others would fail as well: another range begins with them.
        for entry in entries:
            self.check()
            if self.stopped_at is not None or away or self.around.stopping():
                self.stopped_at = min(self.stopped_at or entry.position, entry.position)
                return
            if self.keys.get(entry.position) in self.failed_keys:
                self.defer(entry)
                continue
            try:
                with transaction.atomic(using=database()) if savepoints else contextlib.nullcontext():
                    call(self.consumer, [entry], self.held, self.around)
                    if savepoints:
                        _check_unspoilt()
                    if savepoints and self.failed_at_commit:  # Only then: it defers all that can be deferred.
                        connections[database()].check_constraints()
            except TaskSuperseded as error:
                raise LeaseLost from error
            except BaseException as error:
                if self.consumer.transactional and (
                    not savepoints or is_conflict(error) or lost_transaction(error, connections[database()].connection)
                ):
                    raise  # Its transaction is spoilt.
                self.fail(entry, error)
                away = is_connection_loss(error)
            else:
                self.handled += 1

    def all_at_once(self, entries: Sequence[Entry]) -> None:
        """Run batches; one that fails is tried entry by entry."""
        if self.consumer.batch_size is None:
            return self.one_by_one(entries)
        for batch in _batches(self.consumer, entries):
            ready = []
            for entry in batch:
                if self.keys.get(entry.position) in self.failed_keys:
                    self.defer(entry)
                else:
                    ready.append(entry)
            if ready:
                self.batch(ready)
        return None

    def batch(self, entries: Sequence[Entry]) -> None:
        """Call the handler with one batch."""
        if len(entries) == 1:
            return self.one_by_one(entries)
        if self.stopped_at is not None or self.around.stopping():
            self.stopped_at = min(self.stopped_at or entries[0].position, entries[0].position)
            return None
        self.check()
        try:
            call(self.consumer, entries, self.held, self.around)
        except TaskSuperseded as error:
            raise LeaseLost from error
        except BaseException:
            self.one_by_one(self.anew(entries))
        else:
            self.handled += len(entries)
        return None


@traced
def handle(
    consumer: Consumer, held: Range, around: Surroundings, known_keys: dict[int, str | None] | None = None
) -> Handled:
    """Run the handler over a range and return what became of it; `known_keys` are its entries' keys, if it has one."""
    run = Run(consumer, held, held.rows, around, known_keys or {})
    try:
        entries = run.entries()
        if consumer.transactional:
            return in_transaction(run, _free(run, entries))
        if consumer.key is None:
            if entries:
                run.all_at_once(entries)
        else:
            _in_order(run, entries)
        return run.result()
    except LeaseLost:
        return Handled(upto=held.low, lost=True)


def _in_order(run: Run, entries: list[Entry]) -> None:
    """Run what nobody is ahead with, then what waits for a lower range; what waits too long waits on its own."""
    rest = entries
    deadline = time.monotonic() + PATIENCE
    while rest:
        blocked = keys.blocked(run.held.group, run.low, _keys_of(run, rest), first=min(run.rows))
        over = time.monotonic() > deadline
        now, later = [], []
        for entry in rest:
            key = run.keys.get(entry.position)
            if key is None or key not in blocked:
                now.append(entry)
            elif key in blocked.by_exception or over:
                run.defer(entry)
            else:
                later.append(entry)
        if now:
            run.all_at_once(now)
        if run.stopped_at is not None:
            return _stop_before(run, later)
        if later and not run.around.wait():
            return _stop_before(run, later)
        rest = later
    return None


def _stop_before(run: Run, later: Sequence[Entry]) -> None:
    """
    Leave what was not begun to another worker; what was handled above that is handled again.

    Entries of a key stay in their order: those of one key were either all begun, or none of them.
    """
    positions = [entry.position for entry in later] + ([run.stopped_at] if run.stopped_at is not None else [])
    run.stopped_at = min(positions, default=run.stopped_at)


def _free(run: Run, entries: list[Entry]) -> list[Entry]:
    """Return what may be handled in one transaction; what is still waiting for a key after a moment waits on its own."""
    if run.consumer.key is None:
        return entries
    deadline = time.monotonic() + PATIENCE
    while True:
        blocked = keys.blocked(run.held.group, run.low, _keys_of(run, entries), first=min(run.rows, default=0))
        if not blocked.by_range or time.monotonic() > deadline or not run.around.wait():
            break
    for entry in entries:
        if run.keys.get(entry.position) in blocked:
            run.defer(entry)
    return [entry for entry in entries if entry.position not in run.failures]


def in_transaction(run: Run, entries: list[Entry]) -> Handled:
    """Run and end the range in one transaction, first all at once, then with a savepoint for each entry."""
    before = dict(run.failures)
    alone = run.consumer.batch_size is not None and len(entries) < 2
    conflicts = 0
    while True:
        run.forget()
        run.failures.update(before)
        session, commits, committed = None, False, threading.Event()
        try:
            with transaction.atomic(using=database()):
                session = connections[database()].connection
                transaction.on_commit(committed.set, using=database())
                if entries and (alone or run.consumer.batch_size is None):
                    run.one_by_one(entries, savepoints=alone)
                elif entries and run.around.stopping():
                    run.stopped_at = entries[0].position
                elif entries:
                    for batch in _batches(run.consumer, entries):
                        run.check()
                        call(run.consumer, batch, run.held, run.around)
                    run.handled = len(entries)
                result = run.result(ended=True)
                if not run.end(result):
                    raise LeaseLost
                keep_hooks_apart(connections[database()], partial(hook_failed, run.consumer, run.rows.values()))
                commits = True
            return result
        except TaskSuperseded as error:
            raise LeaseLost from error
        except LeaseLost:
            raise
        except BaseException as error:
            if committed.is_set():
                hook_failed(run.consumer, run.rows.values(), error)
                return result
            if lost_transaction(error, session):
                connections[database()].close()
                return Handled(upto=run.low, unknown=True)
            entries = run.anew(entries)
            if is_conflict(error) and conflicts < CONFLICTS:
                conflicts += 1
                continue
            if alone and (run.failed_at_commit or not commits):
                raise  # Not of an entry: those were caught.
            alone, run.failed_at_commit = True, commits


def _batches(consumer: Consumer, entries: Sequence[Entry]) -> Iterator[Sequence[Entry]]:
    """Return batches of the size that the code says now: a range may have been claimed when it was larger."""
    size = consumer.batch_size or 1
    return (entries[start : start + size] for start in range(0, len(entries), size))


def _check_unspoilt() -> None:
    """Raise TransactionManagementError where Django would roll back in silence."""
    if connections[database()].needs_rollback:
        raise TransactionManagementError(
            "A query of the handler failed, and it went on: nothing that it wrote can be kept. Put what may fail into an "
            "atomic() of its own."
        )


# --- keys and delays --------------------------------------------------------------------------------------


def keys_of(consumer: Consumer, rows: Sequence[Row]) -> dict[int, str | None]:
    """
    Return the key of each entry by its position.

    Where the function raises, or returns what cannot be a key, the entry has none: it waits for nobody, and
    `key_broken` is sent.
    """
    assert consumer.key is not None
    found: dict[int, str | None] = {}
    broken: list[tuple[int, BaseException]] = []
    with guarded(database()):
        for row in rows:
            try:
                value = consumer.key(entry_of(consumer.stream, row))
                found[row[0]] = None if value is None else _checked_key(str(value))
            except BaseException as error:  # It may even exit.
                found[row[0]] = None
                broken.append((row[0], described(consumer, row, error).exc_info))
    for position, reason in broken:
        signals.key_broken.send_robust(sender=None, handler=consumer.path, position=position, exception=reason)
    return found


def _checked_key(key: str) -> str:
    if problem := why_unusable(key):
        raise InvalidKey(f"The key of an entry {problem}.")
    # A key that the database's encoding lacks would fail each claim of its range.
    return stored(key if first_missing(key) is None else storable(key))


def _keys_of(run: Run, entries: Sequence[Entry]) -> Iterator[str]:
    return (key for entry in entries if (key := run.keys.get(entry.position)) is not None)


def _delay(consumer: Consumer, error: BaseException, entry: Entry, row: Row) -> float | None:
    if consumer.attempts <= 1:
        return None
    return backoff.delay(consumer.backoff, error, entry, 1, path=consumer.path, scrub=scrub_of(consumer, row))
