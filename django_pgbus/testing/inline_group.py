"""
Run one consumer group in the test's thread, with the worker's code for claiming and handling entries.

A worker claims each range of entries in a new transaction. At a gap in the positions it waits, because another transaction
may still commit that entry. Its `Fence` records which gaps it may pass. In a TestCase, the entries exist only inside the
test's transaction. So there, and only there, claims run inside that transaction and skip gaps without waiting. In a
TransactionTestCase, claims work as they do in a worker.

Once the handler has been passed more than `limit` entries, the test fails instead of looping forever.
"""

from __future__ import annotations

import time
import uuid
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Final

from asgiref.sync import async_to_sync
from django.db import connections, transaction

from django_pgbus.conf import database, get_settings
from django_pgbus.exceptions import ConsumeRefused
from django_pgbus.storage.postgres.pinning import pinned_connection
from django_pgbus.streams import groups, retry_entries
from django_pgbus.streams import sql as streams_sql
from django_pgbus.streams.consumers import Consumer
from django_pgbus.streams.consuming import backing_off, handling, keys, leases, retries, routing
from django_pgbus.streams.consuming.fence import Fence, check_session
from django_pgbus.streams.consuming.leases import GroupId, Range
from django_pgbus.streams.consuming.loop import StreamLoop
from django_pgbus.streams.entry import Entry
from django_pgbus.streams.retry_entries import RetryEntry
from django_pgbus.testing import sql
from django_pgbus.testing.savepoints import call_in_savepoints

ORDERING_KEY_POLL_SECONDS: Final = 0.02
# Stop after this many attempts to claim entries have made no progress. One attempt finds a gap in the stream's positions,
# and a second proves that no open transaction can still fill it.
MAX_IDLE_CLAIMS: Final = 2


@dataclass(slots=True, kw_only=True, eq=False)
class InlineGroup:
    """Runs one consumer group, and tracks its progress during one call of consume_stream()."""

    consumer: Consumer
    group: GroupId
    # The arguments of consume_stream().
    include_delayed: bool
    limit: int
    raise_failures: bool

    succeeded_count: int = 0
    passed_count: int = 0  # An entry counts each time the handler gets it, so `limit` also ends endless retries.
    fence: Fence = field(default_factory=Fence)
    key_failure_review: keys.FailureReview = field(default_factory=keys.FailureReview)

    # The worker's code catches the handler's exceptions, so they are recorded here to be raised in the test. Only a call
    # with one entry shows which entry is to blame.
    errors_by_position: dict[int, BaseException] = field(default_factory=dict)
    keyboard_interrupt: KeyboardInterrupt | None = None

    has_stored_backoff: bool = False  # whether the group's row had a backoff when it was last read
    has_raised_try_later: bool = False  # The group is then not run again in this call.
    retry_has_just_snoozed: bool = False
    snoozed_retry_position: int | None = None  # None unless the latest retry has snoozed

    def run(self) -> int:
        """Handle all available entries, and return how many were passed to the handler."""
        passed_before = self.passed_count
        # A group with `route_to` does not call its handler here. It enqueues a job for each entry instead.
        take_step = self._handle_next if self.consumer.route_to is None else self._route_next
        idle_claims = 0
        while idle_claims < MAX_IDLE_CLAIMS:
            has_progressed = take_step()
            idle_claims = 0 if has_progressed else idle_claims + 1
        groups.roll_forward([self.group.id])  # A test has no stream loop to move the committed position.
        return self.passed_count - passed_before

    # --- claiming -----------------------------------------------------------------------------------------

    def _handle_next(self) -> bool:
        """Handle a retry entry, or else an expired range, or else new entries. Return whether the group made progress."""
        state, system_id = self._probe()
        if state.paused or self.has_raised_try_later:
            return False

        # Entries for which the key function failed share one ordering key. Once the function works again, the review gives
        # them their own keys, a few in each step. Claim nothing until it has finished, or a new entry could overtake them.
        self.key_failure_review.run(self.consumer, self.group, state.key_failed_at)
        if self.key_failure_review.is_unfinished(self.consumer):
            return True

        self.has_stored_backoff = state.backoff_in is not None
        if self.has_stored_backoff and state.backoff_in > 0:
            if not self.include_delayed:
                return False
            sql.MAKE_GROUP_DUE.execute(group=self.group.id)

        # A snoozed entry may be waiting for a later one, so new entries get a turn before it runs again.
        if self.retry_has_just_snoozed:
            self.retry_has_just_snoozed = False
        elif retry := self._claim_retry():
            self._handle_retry(retry)
            return True

        token = uuid.uuid4()  # It also stands in for a worker's id.
        if state.expired and self._handle_expired_range(token):
            return True
        return self._handle_new_range(token, cursor_position=state.claimed, system_id=system_id)

    def _handle_expired_range(self, token: uuid.UUID) -> bool:
        """Take over and handle a range whose lease has expired. Return False if there is none."""
        held = leases.reclaim(self.group, worker=token, lease=get_settings().VISIBILITY_TIMEOUT, token=token)
        if not held:
            return False
        keys_by_position = {} if self.consumer.key is None else keys.keys_of_range(self.consumer, held)
        self._handle_range(held, keys_by_position)
        return True

    def _handle_new_range(self, token: uuid.UUID, *, cursor_position: int, system_id: str) -> bool:
        """
        Claim and handle the entries after the group's cursor. Return whether the cursor has moved, if only over a gap.

        `token` identifies the lease. `system_id` identifies the database server, so that a claim can notice a restore.
        """
        has_ordering_keys = self.consumer.key is not None
        keys_by_position: dict[int, str | None] = {}
        with transaction.atomic(using=database()) if has_ordering_keys else nullcontext():
            claim = leases.claim(
                self.group,
                self.fence,
                low=cursor_position,
                system=system_id,
                limit=self.consumer.limit,
                worker=token,
                lease=get_settings().VISIBILITY_TIMEOUT,
                token=token,
                # A claim refuses to run inside a transaction, unless it is told that it is the first statement there.
                is_first=has_ordering_keys or _in_atomic_block(),
            )
            # Record the keys of the claimed entries, so that later entries with those keys wait.
            if has_ordering_keys and claim.range is not None:
                keys_by_position = keys.keys_of_range(self.consumer, claim.range)
                keys.hold(self.group, claim.range.lease, (key for key in keys_by_position.values() if key is not None))

        if claim.range is not None:
            self._handle_range(claim.range, keys_by_position)
        return claim.claimed is not None and claim.claimed > cursor_position

    def _probe(self) -> tuple[Any, str]:
        """
        Read the consumer group's state, and update the position up to which claims may pass gaps.

        Return the group's row and the server's system identifier. Raises ConsumeRefused if the group is halted.
        """
        # check_session() returns the same identifier, but would refuse the test's transaction.
        system_id = str(streams_sql.SESSION.row().system) if _in_atomic_block() else check_session()
        (state,) = groups.probe([self.group.id], system_id)
        halt_reason = groups.halt_reason(self.consumer.name, state)
        if halt_reason:
            raise ConsumeRefused(f"{self.consumer.name}: {halt_reason}")

        self.fence.apply_probe(state)
        if _in_atomic_block():
            # Only the test's own transaction appends, so no gap will be filled later. Declare all positions up to the last
            # issued one (`head`) final (`settled`), and let claims skip the gaps among them (`passable`).
            self.fence.settled = self.fence.head
            self.fence.passable = self.fence.head
        else:
            # As a worker does, advance `settled` and then `passable` only over positions that no open transaction can fill.
            # The pair is a note that an earlier claim left in the cursor: once the transactions before `pending_xid` have
            # ended, the positions up to `pending_head` are final.
            self.fence.check_appenders(self.group.stream, (state.pending_head, state.pending_xid))
            self.fence.may_pass_gaps(self.group.stream)
        return state, system_id

    def _claim_retry(self) -> RetryEntry | None:
        """Claim the next due retry entry, or return None. Snoozed entries that belong in one batch are claimed together."""
        if self.include_delayed:
            sql.MAKE_ENTRIES_DUE.execute(group=self.group.id)
        lease = get_settings().VISIBILITY_TIMEOUT
        claim = partial(retry_entries.claim, self.group, limit=1, token=uuid.uuid4(), lease=lease)

        claimed_retries = []
        # Claims take the lowest position first. An entry that keeps snoozing would be claimed every time, and later retry
        # entries would never run. So after a snooze, look at the later positions first.
        if self.snoozed_retry_position:
            claimed_retries = claim(after=self.snoozed_retry_position)
        if not claimed_retries:
            claimed_retries = claim()
        claimed_retries = retry_entries.gather_snoozed(claimed_retries, self.consumer.batch_size, lease=lease)
        return claimed_retries[0] if claimed_retries else None

    # --- handling -----------------------------------------------------------------------------------------

    def _handle_range(self, held: Range, keys_by_position: dict[int, str | None]) -> None:
        """Pass a claimed range to the handler, and store the result."""
        outcome = handling.handle(self._wrapped_consumer(), held, _INLINE_CONTROL, keys_by_position)
        still_has_lease = not outcome.is_stored and not outcome.lost
        # After TryLater, keep the lease: `_finish_and_raise_failures()` needs it to start the backoff, and then ends it.
        if still_has_lease and outcome.backoff is None:
            # Store how far the handler got, and hand back the rest. Read that from the range, because after a database error
            # `outcome` lists only what is stored already.
            progress = handling.outcome_of(held)
            handling.end_lease(held, progress.upto, progress.failures)
        self._finish_and_raise_failures(held, outcome, claimed_count=len(held.rows))

    def _handle_retry(self, retry: RetryEntry) -> None:
        outcome = retries.handle_retry(self._wrapped_consumer(), retry, _INLINE_CONTROL)
        if outcome.lost:  # The lease was taken away, as by a rewind. Free any entries that this claim still holds.
            handling.release_lost(retry)
        self.retry_has_just_snoozed = any(failure.snoozed for failure in outcome.failures)
        self.snoozed_retry_position = retry.position if self.retry_has_just_snoozed else None
        self._finish_and_raise_failures(retry, outcome, claimed_count=len(retry.ids_by_position))

    def _finish_and_raise_failures(
        self, held: Range | RetryEntry, outcome: handling.RangeOutcome, claimed_count: int
    ) -> None:
        """Do what a worker does after a handler's call, and then raise what the test must see."""
        if outcome.successes and self.has_stored_backoff:  # An entry has succeeded, so the group has recovered.
            backing_off.end(self.consumer.stream, self.consumer.group, self.group.id)
        if outcome.backoff is not None:  # The handler has raised TryLater, which makes the whole group wait.
            self.has_raised_try_later = True
            backing_off.begin(self.consumer, held, outcome.backoff)
            handling.end_lease(held, outcome.upto, outcome.failures)
        # For a single retry entry, `retries.handle_retry()` has sent the signals already. A worker sends all others from its
        # stream loop, which is why that class is the sender.
        if not held.is_single_retry:
            handling.send_failure_signals(StreamLoop, self.consumer, outcome.failures)

        self.succeeded_count += outcome.successes
        self._count_towards_limit(_passed_count(held, outcome, claimed_count))
        self._raise_first_failure(outcome)

    def _count_towards_limit(self, entry_count: int) -> None:
        self.passed_count += entry_count
        if self.passed_count > self.limit:
            raise AssertionError(
                f"consume_stream() passed {self.passed_count} entries to {self.consumer.name}, more than the limit of "
                f"{self.limit}. Does the handler append to the stream that it reads, or always raise Snooze? "
                "If not, pass a higher limit."
            )

    def _raise_first_failure(self, outcome: handling.RangeOutcome) -> None:
        """Raise what the worker's code has caught. Ctrl-C must stop the test even without `raise_failures`."""
        if self.keyboard_interrupt is not None:
            raise self.keyboard_interrupt
        failures = [failure for failure in outcome.failures if failure.attempts]  # The others were only postponed.
        if not failures or not self.raise_failures:
            return

        groups.roll_forward([self.group.id])  # The exception keeps `run()` from doing this.
        failure = failures[0]
        # Raise the handler's own exception. There is none if the entry has failed outside the handler.
        raise self.errors_by_position.get(failure.position) or AssertionError(
            f"{self.consumer.name} could not handle the entry at position {failure.position}: {failure.exception}. "
            "See its row in pgbus_stream_exceptions for the reason."
        )

    def _wrapped_consumer(self) -> Consumer:
        """Return a copy of the consumer whose handler records its exceptions and cannot break the test's transaction."""
        handler: Callable[..., Any] = self.consumer.func
        if self.consumer.is_async:
            # async_to_sync() runs the handler's ORM calls in this thread, so they use the test's connections.
            handler = async_to_sync(handler)
        if self.consumer.transactional:  # The worker's own check raises outside `wrapper`, which could not record it.
            handler = pinned_connection(database())(handler)

        def wrapper(entry_or_batch: Any) -> Any:
            try:
                return call_in_savepoints(lambda: handler(entry_or_batch))
            except BaseException as error:
                entries = entry_or_batch if isinstance(entry_or_batch, list) else [entry_or_batch]
                if len(entries) == 1:
                    self.errors_by_position[entries[0].position] = error
                if isinstance(error, KeyboardInterrupt):
                    self.keyboard_interrupt = error
                raise

        return replace(self.consumer, func=wrapper)

    # --- routing ------------------------------------------------------------------------------------------

    def _route_next(self) -> bool:
        """Enqueue the available entries as jobs, and return whether there may be more."""
        state, system_id = self._probe()
        # Routing does not report how many entries it has seen, so count the calls of `route_to`.
        router = _CountingRouter(self.consumer.route_to)
        counting_consumer = replace(self.consumer, route_to=router.route)
        with transaction.atomic(using=database()):
            step = routing.route_in_transaction(counting_consumer, self.group, self.fence, system=system_id)

        self.succeeded_count += router.entry_count - router.skipped_count
        self._count_towards_limit(router.entry_count)
        if step is None:  # The group is paused, or its state has changed since the probe.
            return False
        return bool(step.has_more or step.claimed > state.claimed)


@dataclass(slots=True)
class _CountingRouter:
    """Wraps a consumer's `route_to`, which is a queue's name or a function that chooses one, and counts the entries."""

    route_to: Any
    entry_count: int = 0
    skipped_count: int = 0

    def route(self, entry: Entry) -> Any:
        """Return the entry's queue, or None if the entry is to get no job."""
        # Count it first: if the function raises, the entry is still routed, to the fallback queue.
        self.entry_count += 1
        queue = self.route_to if isinstance(self.route_to, str) else self.route_to(entry)
        if queue is None:
            self.skipped_count += 1
        return queue


def _passed_count(held: Range | RetryEntry, outcome: handling.RangeOutcome, claimed_count: int) -> int:
    """Return how many of the claimed entries were passed to the handler, and so count towards the limit."""
    # If the lease was lost, or a database error left the result unknown, nobody can tell how far the handler got.
    if outcome.lost or outcome.unknown:
        return claimed_count
    failed_or_snoozed = [failure for failure in outcome.failures if failure.attempts or failure.snoozed]
    count = outcome.successes + len(failed_or_snoozed)
    # A retry entry can be postponed without a call, because another entry has its ordering key. It may then be claimed again
    # and again, so count each claim, and the limit ends that loop. After TryLater there is no such loop, because the group
    # is not run again.
    if isinstance(held, RetryEntry) and outcome.backoff is None:
        return max(count, 1)
    return count


def _in_atomic_block() -> bool:
    return bool(connections[database()].in_atomic_block)


class _InlineControl:
    """Replaces the worker's shutdown and timeout handling in tests. It never stops or interrupts a handler."""

    backoff_reason = ""

    def stopping(self) -> bool:
        """Return False, because a test has no worker that could shut down."""
        return False

    def wait(self) -> bool:
        """
        Sleep briefly while another consumer holds the ordering keys that these entries need.

        Return True, which tells the caller to go on. A worker returns False when it is shutting down.
        """
        time.sleep(ORDERING_KEY_POLL_SECONDS)
        return True

    def clean_up(self) -> None:
        """Do nothing, because the connections belong to the test."""

    def report_leases(self) -> None:
        """Do nothing, because a test has no supervisor."""

    def interrupting(self, held: Range | RetryEntry, timeout: float | None) -> AbstractContextManager[None]:
        """Return a context manager that does nothing, because timeouts are not enforced in tests."""
        return nullcontext()

    with_hard_limit = interrupting  # Async handlers have no timeout either.

    def call_attached(self, function: Callable[[], None]) -> None:
        """Call `function` directly, because consume_stream() has already provided the event loop."""
        function()


_INLINE_CONTROL: Final = _InlineControl()
