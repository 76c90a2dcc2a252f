"""
Run a group's handler over a leased range of entries, or over a backlog (the postponed entries of one key).

A range is a run of consecutive entries that a worker claims together. A failure never stops the rest of the range. If a
batch fails, its entries are tried one at a time, and each entry that still fails becomes a retry entry, a row that is
retried separately. TryLater is not a failure: it ends the run, and the unfinished entries are handed back.

A transactional handler runs in the same transaction that marks the range as handled. The last statement of that
transaction checks the lease. If the worker has lost the lease, everything that the handler wrote is rolled back.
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

from django_pgbus.conf import database
from django_pgbus.exceptions import TaskSuperseded
from django_pgbus.execution import backoff
from django_pgbus.postgres import is_conflict, is_connection_loss
from django_pgbus.postgres.after_commit import isolate_commit_hooks
from django_pgbus.streams import backoff_sql, retry_entries
from django_pgbus.streams.consumers import Consumer
from django_pgbus.streams.consuming import keys, leases
from django_pgbus.streams.consuming.backing_off import BackoffRequest, request_in
from django_pgbus.streams.consuming.calling import (
    RunControl,
    call,
    describe_failure,
    entry_of,
    lost_transaction,
    report_hook_failure,
    scrub_of,
    traced,
)
from django_pgbus.streams.consuming.leases import EntryFailure, Range, Row, appended_at_of, position_of
from django_pgbus.streams.entry import Entry
from django_pgbus.streams.retry_entries import RetryEntry

# How many times a transaction is repeated after PostgreSQL aborts it because of a conflict with another transaction.
MAX_CONFLICT_RETRIES: Final = 3
# How many seconds a worker waits when its entries are blocked by earlier entries with the same keys, which another
# worker is handling. After that, the blocked entries are postponed and retried separately.
KEY_WAIT_SECONDS: Final = 2.0


class LeaseLost(Exception):
    """The worker lost its lease while handling entries. The handler's transaction, if any, is rolled back."""


@dataclass(slots=True, kw_only=True)
class RangeOutcome:
    """
    The outcome of handling a leased range of entries, or the postponed entries of one key.

    All entries up to position `upto` were handled, except for `failures`. `ended` is true if the outcome is already
    committed. `lost` is true if the lease was lost.
    """

    upto: int
    failures: list[EntryFailure] = field(default_factory=list)
    entries: int = 0
    ended: bool = False
    lost: bool = False
    # True if the database connection was lost, perhaps during the commit. To learn whether the outcome was stored, the
    # caller must check whether the lease on the entries still exists.
    unknown: bool = False
    # Set if the handler raised TryLater. Nothing is stored yet: the caller starts the backoff and hands the entries back.
    backoff: BackoffRequest | None = None


def end_lease(held: Range | RetryEntry, upto: int, failures: Sequence[EntryFailure]) -> bool:
    """
    Store the outcome up to position `upto`, and release any later entries without counting an attempt or a reclaim.

    Return False if the lease was lost. Locks: stream_leases, stream_keys, stream_exceptions.
    """
    if isinstance(held, Range):
        return leases.requeue(held.token, upto, failures) if upto < held.high else leases.commit(held.token, failures)
    if held.begun:
        return bool(backoff_sql.UNDO_RETRY.count(id=held.id, token=held.token))
    return retry_entries.end_backlog(held, upto, failures)


class HandlerRun:
    """
    Calls the handler for the entries under one lease and collects the failures.

    The lease covers a range of stream positions, or the postponed entries of one key.
    """

    def __init__(
        self,
        consumer: Consumer,
        held: Range | RetryEntry,
        rows: Sequence[Row],
        control: RunControl,
        known_keys: dict[int, str | None],
    ) -> None:
        self.consumer = consumer
        self.held = held
        self.control = control
        self.keys = known_keys
        self.rows = {position_of(row): row for row in rows}
        self.low = held.low if isinstance(held, Range) else position_of(rows[0]) - 1
        self.high = held.high if isinstance(held, Range) else position_of(rows[-1])
        self.failures: dict[int, EntryFailure] = {}
        self.failed_keys: set[str] = set()
        self.finished: list[Entry] = []
        self.backoff: BackoffRequest | None = None
        # True if the commit itself failed, for example on a deferred constraint. Constraints are then checked after
        # each entry to find the one that is responsible.
        self.failed_at_commit = False
        self.stopped_at: int | None = None  # If the run stopped early, the first position not passed to the handler.

    # --- outcome --------------------------------------------------------------------------------------------

    def result(self, **more: Any) -> RangeOutcome:
        """Return which entries have been handled so far, and which of them failed."""
        upto = self.high if self.stopped_at is None else self.stopped_at - 1
        failures = [self.failures[position] for position in sorted(self.failures) if position <= upto]
        return RangeOutcome(upto=upto, failures=failures, entries=len(self.finished), backoff=self.backoff, **more)

    def reset(self) -> None:
        """Forget which entries were handled or failed, because the handler's transaction was rolled back."""
        self.failures.clear()
        self.failed_keys.clear()
        self.finished.clear()
        self.stopped_at = None

    def backs_off(self, error: BaseException) -> bool:
        """Return whether `error` makes the group back off, as TryLater does, and record it if so."""
        self.backoff = request_in(self.consumer, self.rows.values(), error)
        return self.backoff is not None

    def stop_after_finished(self, entries: Sequence[Entry]) -> None:
        """
        Stop at the first unfinished entry after the last finished one, so that no finished entry is handed back.

        With a `key`, entries can finish out of order. The unfinished ones that they overtook are postponed.
        """
        finished = {entry.position for entry in self.finished}
        last = max(finished, default=0)
        rest = [entry for entry in entries if entry.position not in finished and entry.position not in self.failures]
        self.stopped_at = next((entry.position for entry in rest if entry.position > last), None)
        for entry in rest:
            if entry.position < last:
                self.defer(entry)

    def fail(self, entry: Entry, error: BaseException) -> None:
        """Record the first failed attempt of an entry."""
        row = self.rows[entry.position]
        delay = _delay(self.consumer, error, entry, row)
        failure = describe_failure(self.consumer, row, error)
        key = self.keys.get(entry.position)
        self.failures[entry.position] = EntryFailure(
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
        """Postpone an entry without calling the handler, because an earlier entry with the same key is unfinished."""
        key = self.keys[entry.position]
        self.failures[entry.position] = EntryFailure(position=entry.position, attempts=0, delay=0.0, key=key)

    # --- running --------------------------------------------------------------------------------------

    def check_lease(self) -> None:
        """Raise LeaseLost if another worker may have taken over these entries."""
        if self.held.is_lost:
            raise LeaseLost

    def entries(self) -> list[Entry]:
        """Decode and return the entries. An entry that cannot be decoded is recorded as a failure instead."""
        decoded = []
        for row in self.rows.values():
            try:
                decoded.append(entry_of(self.consumer.stream, row))
            except Exception as error:
                self.fail(Entry(self.consumer.stream, position_of(row), None, appended_at_of(row)), error)
        return decoded

    def decode_again(self, entries: Sequence[Entry]) -> list[Entry]:
        """Decode these entries again, because a failed handler call may have modified their payloads."""
        return [entry_of(self.consumer.stream, self.rows[entry.position]) for entry in entries]

    def one_by_one(self, entries: Sequence[Entry], *, savepoints: bool = False) -> None:
        """Call the handler with each entry in turn, until the worker shuts down or the database connection is lost."""
        # Set when the handler loses the database connection. The remaining entries would fail too, so the loop stops
        # and leaves them for a worker to claim again later.
        connection_lost = False
        for entry in entries:
            self.check_lease()
            if self.stopped_at is not None or connection_lost or self.control.stopping():
                self.stopped_at = min(self.stopped_at or entry.position, entry.position)
                return
            if self.keys.get(entry.position) in self.failed_keys:
                self.defer(entry)
                continue
            try:
                with transaction.atomic(using=database()) if savepoints else contextlib.nullcontext():
                    call(self.consumer, [entry], self.held, self.control)
                    if savepoints:
                        _check_not_broken()
                    # Check deferred constraints after each entry, to find the entry that made an earlier commit fail.
                    # The check is skipped until a commit has failed, because check_constraints() leaves all deferrable
                    # constraints deferred.
                    if savepoints and self.failed_at_commit:
                        connections[database()].check_constraints()
            except TaskSuperseded as error:
                raise LeaseLost from error
            except BaseException as error:
                if self.consumer.transactional and (
                    not savepoints
                    or is_conflict(error)
                    or lost_transaction(error, connections[database()].connection)
                    or request_in(self.consumer, self.rows.values(), error) is not None
                ):
                    raise  # The whole transaction must be rolled back.
                if self.backs_off(error):
                    self.stopped_at = entry.position
                    return
                self.fail(entry, error)
                connection_lost = is_connection_loss(error)
            else:
                self.finished.append(entry)

    def in_batches(self, entries: Sequence[Entry]) -> None:
        """Call the handler with the entries in batches. The entries of a failed batch are tried one at a time."""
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
        if self.stopped_at is not None or self.control.stopping():
            self.stopped_at = min(self.stopped_at or entries[0].position, entries[0].position)
            return None
        self.check_lease()
        try:
            call(self.consumer, entries, self.held, self.control)
        except TaskSuperseded as error:
            raise LeaseLost from error
        except BaseException as error:
            if self.backs_off(error):
                self.stopped_at = entries[0].position
                return None
        else:
            self.finished += entries
            return None
        # Outside `except`, so that the batch's error does not become the context of another entry's error.
        return self.one_by_one(self.decode_again(entries))


@traced
def handle(
    consumer: Consumer, held: Range, control: RunControl, known_keys: dict[int, str | None] | None = None
) -> RangeOutcome:
    """Run the handler over a range and return the outcome. For a group with `key`, `known_keys` maps positions to keys."""
    run = HandlerRun(consumer, held, held.rows, control, known_keys or {})
    try:
        entries = run.entries()
        if consumer.transactional:
            entries = _wait_for_keys(run, entries)
            return RangeOutcome(upto=held.low) if held.recalled else in_transaction(run, entries)
        if consumer.key is None:
            run.in_batches(entries)
        else:
            _handle_in_key_order(run, entries)
        return run.result()
    except LeaseLost:
        return RangeOutcome(upto=held.low, lost=True)


def _handle_in_key_order(run: HandlerRun, entries: list[Entry]) -> None:
    """
    Handle a range of entries so that entries with the same key run in stream order.

    Entries run first if no earlier entry with their key is unfinished. The others wait until the workers that leased those
    earlier entries have finished.

    An entry is postponed and retried separately if it waits too long, or if the earlier entry is itself awaiting a retry.
    """
    rest = entries
    deadline = time.monotonic() + KEY_WAIT_SECONDS
    while rest:
        blocked = keys.blocked(run.held.group, run.low, _keys_of(run, rest), first=min(run.rows))
        timed_out = time.monotonic() > deadline
        now, later = [], []
        for entry in rest:
            key = run.keys.get(entry.position)
            if key is None or key not in blocked:
                now.append(entry)
            elif key in blocked.by_retry_entry or timed_out:
                run.defer(entry)
            else:
                later.append(entry)
        run.in_batches(now)
        if run.backoff is not None or (later and run.held.recalled):
            return run.stop_after_finished(entries)
        if run.stopped_at is not None or (later and not run.control.wait()):
            return _stop_before(run, later)
        rest = later
    return None


def _stop_before(run: HandlerRun, later: Sequence[Entry]) -> None:
    """
    Stop before the first entry that has not been started, and leave the remaining entries to another worker.

    If some later entries were already handled, they will be handled again. Key order is preserved, because the entries
    of one key were either all started or all still waiting.
    """
    positions = [entry.position for entry in later] + ([run.stopped_at] if run.stopped_at is not None else [])
    run.stopped_at = min(positions, default=run.stopped_at)


def _wait_for_keys(run: HandlerRun, entries: list[Entry]) -> list[Entry]:
    """
    Wait briefly for other workers to finish earlier entries with the same keys, and return the entries that can run.

    The caller runs them in one transaction. Entries that are still blocked are postponed and retried separately.
    """
    if run.consumer.key is None:
        return entries
    deadline = time.monotonic() + KEY_WAIT_SECONDS
    while True:
        blocked = keys.blocked(run.held.group, run.low, _keys_of(run, entries), first=min(run.rows, default=0))
        if not blocked.by_range or run.held.recalled or time.monotonic() > deadline or not run.control.wait():
            break
    for entry in entries:
        if run.keys.get(entry.position) in blocked:
            run.defer(entry)
    return [entry for entry in entries if entry.position not in run.failures]


def in_transaction(run: HandlerRun, entries: list[Entry]) -> RangeOutcome:
    """
    Run the handler and mark its entries as handled, in one transaction.

    If that fails, repeat it with a savepoint around each entry, so that only the failing entries are rolled back.
    """
    before = dict(run.failures)
    per_entry = run.consumer.batch_size is not None and len(entries) < 2
    conflicts = 0
    while True:
        run.reset()
        run.failures.update(before)
        session, reached_commit, committed = None, False, threading.Event()
        try:
            with transaction.atomic(using=database()):
                session = connections[database()].connection
                transaction.on_commit(committed.set, using=database())
                if entries and (per_entry or run.consumer.batch_size is None):
                    run.one_by_one(entries, savepoints=per_entry)
                elif entries and run.control.stopping():
                    run.stopped_at = entries[0].position
                elif entries:
                    for batch in _batches(run.consumer, entries):
                        run.check_lease()
                        call(run.consumer, batch, run.held, run.control)
                    run.finished = list(entries)
                result = run.result(ended=True)
                if not end_lease(run.held, result.upto, result.failures):
                    raise LeaseLost
                isolate_commit_hooks(
                    connections[database()], partial(report_hook_failure, run.consumer, run.rows.values())
                )
                reached_commit = True
            return result
        except TaskSuperseded as error:
            raise LeaseLost from error
        except LeaseLost:
            raise
        except BaseException as error:
            if committed.is_set():
                report_hook_failure(run.consumer, run.rows.values(), error)
                return result
            if run.backs_off(error):
                return RangeOutcome(upto=run.low, backoff=run.backoff)
            if lost_transaction(error, session):
                connections[database()].close()
                return RangeOutcome(upto=run.low, unknown=True)
            entries = run.decode_again(entries)
            if is_conflict(error) and conflicts < MAX_CONFLICT_RETRIES:
                conflicts += 1
                continue
            if per_entry and (run.failed_at_commit or not reached_commit):
                raise  # No single entry caused this error: those errors were caught at their savepoints.
            per_entry, run.failed_at_commit = True, reached_commit


def _batches(consumer: Consumer, entries: Sequence[Entry]) -> Iterator[Sequence[Entry]]:
    """
    Split entries into batches of the current `batch_size`.

    There can be several, because the entries may have been claimed when `batch_size` was larger.
    """
    size = consumer.batch_size or 1
    return (entries[start : start + size] for start in range(0, len(entries), size))


def _check_not_broken() -> None:
    """
    Raise TransactionManagementError if the transaction is marked for rollback.

    Django would otherwise roll it back silently, and the entries would count as handled.
    """
    if connections[database()].needs_rollback:
        raise TransactionManagementError(
            "The handler caught a database error and continued, so all of its writes must be rolled back. Wrap "
            "queries that may fail in their own atomic() block."
        )


# --- keys and delays --------------------------------------------------------------------------------------


def _keys_of(run: HandlerRun, entries: Sequence[Entry]) -> Iterator[str]:
    return (key for entry in entries if (key := run.keys.get(entry.position)) is not None)


def _delay(consumer: Consumer, error: BaseException, entry: Entry, row: Row) -> float | None:
    if consumer.attempts <= 1:
        return None
    return backoff.delay(consumer.backoff, error, entry, 1, path=consumer.path, scrub=scrub_of(consumer, row))
