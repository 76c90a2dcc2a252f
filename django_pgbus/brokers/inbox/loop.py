"""
The threads that move messages from brokers into the database.

Each inbox has a `Fetcher`, which fetches batches of messages, acknowledges them once they are stored, and reads the
broker's status from time to time. One `InboxLoop` stores the batches of all inboxes of the process on one connection, and
saves each inbox's state for operators.

Messages are "dropped" if the broker's retention deletes them unread, and "lost" if the broker no longer has them although
it should, as after a power cut. A sequence is a message's number in the broker.

Each database has a random identity, which the broker's subscription records, so that two databases cannot share one.
"""

from __future__ import annotations

import threading
import time
from collections import Counter, deque
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Final

from django.core.exceptions import ImproperlyConfigured

from django_pgbus import signals
from django_pgbus.brokers.config import InboxConfig, get_config
from django_pgbus.brokers.inbox import receiving, state
from django_pgbus.brokers.inbox.receiving import BATCH_SIZE
from django_pgbus.brokers.inbox.state import BrokerContact, KnownInbox
from django_pgbus.brokers.transports import get_transport
from django_pgbus.brokers.transports.base import Incoming, Transport
from django_pgbus.exceptions import BrokerUnavailable
from django_pgbus.runtime.plugins.loops import MAX_WAIT_SECONDS, ConnectedLoop, Loop, LoopPlan, backoff
from django_pgbus.storage.postgres.own_connection import BY_INDEX

STEP_SECONDS: Final = 1.0  # An idle step runs no SQL unless a state is due to be saved.


@dataclass(slots=True)
class _RunningInbox:
    fetcher: Fetcher
    unsaved_totals: Counter[str] = field(default_factory=Counter)
    received_at: float | None = None
    saved_contact: BrokerContact = field(default_factory=BrokerContact)
    saved_at: float = float("-inf")

    @property
    def has_unsaved_changes(self) -> bool:
        """Whether a message was counted since the last save, or the status was read again, even with the same values."""
        return bool(self.unsaved_totals) or self.fetcher.contact.status is not self.saved_contact.status


class InboxLoop(ConnectedLoop):
    """
    Stores what the fetchers have fetched, and records the state of each inbox.

    Only the fetchers talk to brokers, and nothing waits for their threads. A broker outage therefore cannot delay other
    inboxes, the readiness probe or the exit of the process. After a database error, the batch is stored again.
    """

    part = "inbox"

    def __init__(self, plan: LoopPlan, on_progress: Callable[[], None]) -> None:
        super().__init__()
        self._on_progress = on_progress
        self._inboxes = [
            _RunningInbox(Fetcher(get_config().inboxes[name], self.wake, burst=plan.burst)) for name in plan.inboxes
        ]
        self._fetchers = [inbox.fetcher for inbox in self._inboxes]
        self._dead_lettered = 0
        self._is_identified = False

    @property
    def failed(self) -> int:
        """Return the number of dead letters and unavailable brokers, which make `--burst` exit with 1."""
        return self._dead_lettered + sum(fetcher.is_unavailable for fetcher in self._fetchers)

    @property
    def drained(self) -> bool:
        """Return whether `drain()` was called and all fetched messages are stored, acknowledged and counted."""
        for inbox in self._inboxes:
            if not inbox.fetcher.drained or inbox.unsaved_totals:
                return False
            # The broker's last status is worth saving too, but not worth waiting for a database that is down.
            if inbox.has_unsaved_changes and not self._failures:
                return False
        return True

    def is_empty_since(self, moment: float) -> bool:
        """Return whether nothing waits to be stored, and every available broker was found empty after `moment`."""
        return all(
            not fetcher.fetched and (fetcher.empty_at >= moment or fetcher.is_unavailable) for fetcher in self._fetchers
        )

    def drain(self) -> None:
        """Stop fetching, because this process is shutting down."""
        for fetcher in self._fetchers:
            fetcher.draining = True
            fetcher.wake()
        self.wake()

    def run(self) -> None:
        """Run until `stop()` is called. The fetchers are then told to stop, but their threads are not joined."""
        for fetcher in self._fetchers:
            threading.Thread(target=fetcher.run, name=f"pgbus-inbox-{fetcher.inbox.alias}", daemon=True).start()
        try:
            super().run()
        finally:
            for fetcher in self._fetchers:
                fetcher.stop()

    def connected(self) -> None:
        """Prepare a new database connection, and have the next step read the identities again."""
        # Turn off sequential scans. One that was planned while a table was empty would stay in use as the table grows.
        BY_INDEX.apply()
        self._is_identified = False  # The database may have been replaced.

    def work(self) -> float:
        """Store at most one batch of each inbox, so that a busy inbox cannot starve the others."""
        if not self._is_identified:
            for fetcher in self._fetchers:
                fetcher.identify(state.identify(fetcher.inbox.alias))
            self._is_identified = True
        for inbox in self._inboxes:
            if inbox.fetcher.fetched:
                self._store(inbox)
            self._save_if_due(inbox)
        if any(fetcher.fetched for fetcher in self._fetchers):
            return 0.0
        return STEP_SECONDS

    def _store(self, inbox: _RunningInbox) -> None:
        fetcher = inbox.fetcher
        batch = receiving.ReceivedBatch()
        try:
            receiving.store(fetcher.inbox, fetcher.fetched[0], batch)
        finally:  # After a database error, a part of the batch may have committed.
            inbox.unsaved_totals += batch.totals
            self._dead_lettered += batch.totals["dead_lettered"]
            self.close_other_connections()  # A key function or a signal receiver may have used another database.
        inbox.received_at = time.monotonic()
        # Tell the worker that it may have new jobs before the batch leaves `fetched`. Otherwise `--burst` could find both
        # the inbox and the queues empty, and exit.
        self._on_progress()
        if batch.stored:  # A message that waited too long for a lock is missing, so the broker delivers it again.
            fetcher.stored.append(batch.stored)
        fetcher.fetched.popleft()
        fetcher.wake()

    def _save_if_due(self, inbox: _RunningInbox) -> None:
        """Save the state at once after a loss or a change of availability, soon after other changes, and else rarely."""
        contact = inbox.fetcher.contact
        if contact.answered_at is None and not contact.error:  # The first call to the broker has not ended yet.
            return
        previous = inbox.saved_contact
        is_urgent = contact.failing_since != previous.failing_since or contact.lost_at != previous.lost_at
        if is_urgent or (inbox.has_unsaved_changes and inbox.fetcher.draining):  # A shutdown waits for this save.
            interval = 0.0
        elif inbox.has_unsaved_changes:
            interval = BUSY_STATUS_SECONDS
        else:
            # Show operators that the worker is alive. The fetcher's next status normally causes a save before this.
            interval = IDLE_STATUS_SECONDS + BUSY_STATUS_SECONDS
        if time.monotonic() >= inbox.saved_at + interval:
            state.save(inbox.fetcher.inbox.alias, contact, inbox.unsaved_totals, inbox.received_at)
            inbox.saved_contact = contact
            inbox.saved_at = time.monotonic()
            inbox.unsaved_totals = Counter()


# --- The thread that fetches and acknowledges the messages of one inbox -------------------------------------
# It never uses the database.

MAX_BATCHES_AHEAD: Final = 2  # One batch is stored while the next is fetched.
# How long a fetch waits for a message. A shutdown waits for the fetch to end.
FETCH_SECONDS: Final = 0.5
SHORT_FETCH_SECONDS: Final = 0.05  # under --burst, and while an acknowledgement is about to be due
PENDING_FETCH_SECONDS: Final = 3.0  # under --burst, if the broker reports messages that a short fetch did not get
# How often the broker's status is read while messages arrive, and while none do.
BUSY_STATUS_SECONDS: Final = 5.0
IDLE_STATUS_SECONDS: Final = 60.0
MAX_BACKOFF_SECONDS: Final = 5.0
FAILURES_UNTIL_BURST_ENDS: Final = 2


class Fetcher(Loop):
    """Passes batches to the `InboxLoop` through `fetched`, and acknowledges what that loop puts into `stored`."""

    part = "inbox"

    def __init__(self, inbox: InboxConfig, wake_inbox_loop: Callable[[], None], *, burst: bool) -> None:
        super().__init__()
        self.inbox = inbox
        self.fetched: deque[list[Incoming]] = deque()  # A batch stays here until it has been stored.
        self.stored: deque[list[Incoming]] = deque()
        self.contact = BrokerContact()
        # When the last empty fetch began. Its end would be too late, because a message may have arrived meanwhile.
        self.empty_at = float("-inf")
        self.draining = False
        self.is_unavailable = False  # `--burst` does not wait for such a broker, and exits with 1.
        # This database's identity, and how far the inbox had read. Nothing is fetched without an identity.
        self._known_inbox = KnownInbox(identity="", is_new=False)
        self._batch_to_acknowledge_again: list[Incoming] = []
        self._has_acknowledged_last_batch = False
        self._wake_inbox_loop = wake_inbox_loop
        self._burst = burst
        self._status_at = float("-inf")
        self._received_at = float("-inf")

    @property
    def drained(self) -> bool:
        """Return whether a shutdown has nothing to wait for. It does not wait for a broker that is unavailable."""
        return self._has_acknowledged_last_batch or (bool(self.contact.error) and not self.fetched)

    def identify(self, known: KnownInbox) -> None:
        """Start fetching for the database with this identity."""
        if known.identity != self._known_inbox.identity:
            self._known_inbox = known
            self._status_at = float("-inf")  # The next step then claims the subscription before it fetches.
            self.wake()

    def step(self) -> float:
        """Acknowledge the stored batches, fetch the next, and return the seconds until the next step."""
        # Check this first. Otherwise the InboxLoop could store the last batch just after the acknowledgements below, and a
        # shutdown would take that batch for acknowledged.
        has_stored_last_batch = self.draining and not self.fetched
        transport = get_transport(self.inbox.broker)
        self._acknowledge_stored(transport)
        self._has_acknowledged_last_batch = has_stored_last_batch
        if self.draining or not self._known_inbox.identity or len(self.fetched) >= MAX_BATCHES_AHEAD:
            return MAX_WAIT_SECONDS  # The InboxLoop wakes this thread when it has an identity or has stored a batch.

        status_is_due = time.monotonic() >= self._status_at + self._status_interval()
        if status_is_due:
            self._check_subscription(transport)
        began_at = time.monotonic()
        messages = self._fetch(transport)
        self.is_unavailable = False  # Only an answer ends an outage. A step that skips the fetch does not.
        failing_since = self.contact.failing_since
        self.contact = self.contact._replace(answered_at=time.monotonic(), error="", failing_since=None)
        if messages:
            self._received_at = time.monotonic()
            self.contact = self.contact._replace(last_fetched=messages[-1].broker_id)
            self.fetched.append(messages)
        else:
            self.empty_at = began_at
        if failing_since is not None:
            seconds = time.monotonic() - failing_since
            signals.broker_back.send_robust(type(self), inbox=self.inbox.alias, seconds=seconds)
        if messages or status_is_due:
            self._wake_inbox_loop()
        return 0.0

    def _acknowledge_stored(self, transport: Transport) -> None:
        while self.stored:
            # After a failure, `_check_subscription()` tries once more. If that fails too, the broker delivers the
            # messages again, and they are recognised as duplicates.
            batch = self.stored.popleft()
            try:
                transport.acknowledge(batch)
            except BrokerUnavailable:
                self._batch_to_acknowledge_again = batch
                raise

    def on_error(self, error: BaseException) -> float:
        """Return the seconds to wait before the next step. Only the first failure of an outage is reported."""
        if isinstance(error, (BrokerUnavailable, ImproperlyConfigured)) and str(error):
            reason = str(error)
        else:  # The message of any other error might contain credentials.
            reason = f"The transport raised {type(error).__name__}."
        failing_since = self.contact.failing_since
        self.contact = self.contact._replace(error=reason, failing_since=failing_since or time.monotonic())
        self._status_at = float("-inf")  # The broker may come back without its data, so check before the next fetch.
        self.is_unavailable |= self._failures >= FAILURES_UNTIL_BURST_ENDS
        if failing_since is None:
            signals.broker_lost.send_robust(type(self), inbox=self.inbox.alias, reason=reason)
            self._wake_inbox_loop()
        return backoff(self._failures, first=0.2, longest=MAX_BACKOFF_SECONDS)

    def _fetch(self, transport: Transport) -> list[Incoming]:
        subscription = self.inbox.subscription
        has_backlog = self.contact.status is not None and (self.contact.status.pending or 0) >= BATCH_SIZE
        # Wait only briefly under `--burst`, which should exit soon, or if this thread has earlier batches to acknowledge.
        # A backlog is the exception, because a busy broker needs longer than that to deliver a full batch.
        is_short = (self._burst or self.fetched or self.stored) and not has_backlog
        messages = transport.fetch(subscription, BATCH_SIZE, SHORT_FETCH_SECONDS if is_short else FETCH_SECONDS)
        # An empty fetch ends a burst, but a busy broker may only have missed the short timeout.
        if self._burst and not messages and transport.status(subscription).pending:
            return transport.fetch(subscription, BATCH_SIZE, PENDING_FETCH_SECONDS)
        return messages

    def _check_subscription(self, transport: Transport) -> None:
        """Make sure that the subscription is this database's and skips nothing, and then read the broker's status."""
        subscription = self.inbox.subscription
        known = self._known_inbox
        if not transport.claim(subscription, known.identity):
            raise ImproperlyConfigured(
                f"The subscription {subscription.name!r} belongs to another database with the same ORIGIN, so this "
                "inbox reads nothing. Give each database its own ORIGIN. If this database replaces the other, call "
                f"django_pgbus.brokers.inbox.state.take_over({self.inbox.alias!r})."
            )
        broker_ids = (known.last_broker_id, known.last_fetched, self.contact.last_fetched)
        # The broker once had these messages. It has lost data if its stream now ends before them, or has given their
        # sequences to other messages. `recover()` then moves the subscription back, and returns True.
        if transport.recover(subscription, [broker_id for broker_id in broker_ids if broker_id]):
            # Forget the old ids and sequences, or the next check would report the same loss again.
            self._known_inbox = known = KnownInbox(known.identity, known.is_new)
            self.contact = self.contact._replace(lost_at=time.monotonic(), last_fetched="")
            signals.broker_data_lost.send_robust(type(self), inbox=self.inbox.alias)
            self._batch_to_acknowledge_again = []  # The acknowledgements could now apply to other messages.
        batch = self._batch_to_acknowledge_again
        self._batch_to_acknowledge_again = []
        if batch:  # It was stored, but the broker was unavailable when it was first acknowledged.
            transport.acknowledge(batch)
        self._read_status(transport, known)

    def _read_status(self, transport: Transport, known: KnownInbox) -> None:
        previous_status = self.contact.status
        status = transport.status(self.inbox.subscription).since(known.read_sequence)
        if known.is_new and (status.acknowledged_floor or 0) < status.first_sequence:
            # The inbox has never reached the broker before, and has acknowledged no message that the broker still has.
            # The inbox has thus missed all earlier ones, although the broker counts no drops for a new subscription.
            status = replace(status, dropped_unread=status.dropped_unread or status.first_sequence - 1)
        # The InboxLoop may just have set another database's identity, which must stay.
        if self._known_inbox is known:
            self._known_inbox = KnownInbox(
                known.identity,
                is_new=False,
                last_broker_id=status.last_broker_id,
                read_sequence=status.read_sequence or 0,
            )
        self._status_at = time.monotonic()
        # The state may be saved before the first fetch ends. Without `answered_at`, the inbox would still count as new.
        answered_at = self.contact.answered_at or self._status_at
        self.contact = self.contact._replace(status=status, answered_at=answered_at)
        # Fetching resets this number, so report it now. If the previous status had it too, the loss is already reported.
        if status.dropped_unread and not (previous_status and previous_status.dropped_unread):
            signals.messages_dropped.send_robust(type(self), inbox=self.inbox.alias, count=status.dropped_unread)

    def _status_interval(self) -> float:
        """
        Return the seconds between two readings of the status.

        A message that arrives and is deleted between two readings can count as dropped, even if it was for another inbox.
        The status is therefore read often if a size limit can delete messages at any moment, and several times within
        `max_age`, the time for which the broker keeps a message.
        """
        if (status := self.contact.status) is None:
            return 0.0
        is_busy = self._received_at > self._status_at or status.pending or status.unacknowledged
        has_size_limit = status.discards_old and (status.max_messages or status.max_bytes)
        seconds = BUSY_STATUS_SECONDS if is_busy or has_size_limit else IDLE_STATUS_SECONDS
        return min(seconds, status.max_age / 4) if status.max_age else seconds
