"""The thread that fetches and acknowledges the messages of one inbox. It never uses the database."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from django.core.exceptions import ImproperlyConfigured

from django_pgbus import signals
from django_pgbus.brokers.config import InboxConfig
from django_pgbus.brokers.inbox.receiving import BATCH_SIZE
from django_pgbus.brokers.inbox.state import BrokerContact, KnownInbox
from django_pgbus.brokers.transports import get_transport
from django_pgbus.brokers.transports.base import Incoming, Transport
from django_pgbus.exceptions import BrokerUnavailable
from django_pgbus.worker.loops.base import MAX_WAIT_SECONDS, Loop, backoff

MAX_BATCHES_AHEAD: Final = 2  # One batch is stored while the next is fetched.
# How long a fetch waits for a message. A shutdown waits for the fetch to end.
FETCH_SECONDS: Final = 0.5
SHORT_FETCH_SECONDS: Final = 0.05  # under --burst, and while an acknowledgement is about to be due
PENDING_FETCH_SECONDS: Final = 3.0  # under --burst, if the broker reports messages that a short fetch did not get
BUSY_STATUS_SECONDS: Final = 5.0
IDLE_STATUS_SECONDS: Final = 60.0
MAX_BACKOFF_SECONDS: Final = 5.0
FAILURES_UNTIL_BURST_ENDS: Final = 2


class Fetcher(Loop):
    """Passes batches to the `InboxLoop` through `fetched`, and acknowledges what that loop puts into `stored`."""

    part = "inbox"

    def __init__(self, inbox: InboxConfig, on_change: Callable[[], None], *, burst: bool) -> None:
        super().__init__()
        self.inbox = inbox
        self.fetched: deque[list[Incoming]] = deque()  # A batch stays here until it has been stored.
        self.stored: deque[list[Incoming]] = deque()
        self.contact = BrokerContact()
        self.empty_at = float("-inf")  # when the last fetch that found nothing began
        self.draining = False
        self._known = KnownInbox("", is_new=False)
        self._unconfirmed: list[Incoming] = []  # the last batch whose acknowledgement failed
        self._is_done = False
        self._on_change = on_change
        self._burst = burst
        self._status_at = float("-inf")
        self._received_at = float("-inf")

    @property
    def is_unavailable(self) -> bool:
        """Return whether the broker has failed so often that `--burst` no longer waits for it."""
        return self._failures >= FAILURES_UNTIL_BURST_ENDS

    @property
    def drained(self) -> bool:
        """Return whether a shutdown has nothing to wait for. It does not wait for a broker that is unavailable."""
        return self._is_done or (bool(self.contact.error) and not self.fetched)

    def identify(self, known: KnownInbox) -> None:
        """Start fetching for the database with this identity."""
        if known.identity != self._known.identity:
            self._known, self._status_at = known, float("-inf")
            self.wake()

    def step(self) -> float:
        """Acknowledge the stored batches and fetch the next."""
        is_last = self.draining and not self.fetched  # Read before acknowledging: a batch may be stored meanwhile.
        transport = get_transport(self.inbox.broker)
        while self.stored:
            # If this and one retry fail, the broker delivers the messages again and they are recognised as duplicates.
            batch = self.stored.popleft()
            try:
                transport.acknowledge(batch)
            except BrokerUnavailable:
                self._unconfirmed = batch
                raise
        self._is_done = is_last
        if self.draining or not self._known.identity or len(self.fetched) >= MAX_BATCHES_AHEAD:
            return MAX_WAIT_SECONDS
        status_is_new = self._read_status(transport)
        began = time.monotonic()
        messages = self._fetch(transport)
        before = self.contact
        self.contact = before._replace(answered_at=time.monotonic(), error="", failing_since=None)
        if messages:
            self._received_at = time.monotonic()
            self.contact = self.contact._replace(last_fetched=messages[-1].broker_id)
            self.fetched.append(messages)
        else:
            self.empty_at = began
        if before.failing_since is not None:
            seconds = time.monotonic() - before.failing_since
            signals.broker_back.send_robust(type(self), inbox=self.inbox.alias, seconds=seconds)
        if messages or status_is_new:
            self._on_change()
        return 0.0

    def on_error(self, error: BaseException) -> float:
        """Report the start of an outage, and back off."""
        is_expected = isinstance(error, (BrokerUnavailable, ImproperlyConfigured))
        # The message of any other error might contain credentials.
        reason = (is_expected and str(error)) or f"The transport raised {type(error).__name__}."
        since = self.contact.failing_since
        self.contact = self.contact._replace(error=reason, failing_since=since or time.monotonic())
        self._status_at = float("-inf")
        if since is None:
            signals.broker_lost.send_robust(type(self), inbox=self.inbox.alias, reason=reason)
            self._on_change()
        return backoff(self._failures, first=0.2, longest=MAX_BACKOFF_SECONDS)

    def _fetch(self, transport: Transport) -> list[Incoming]:
        subscription = self.inbox.subscription
        # A busy broker needs longer than the short timeout to deliver a full batch of a backlog.
        has_backlog = self.contact.status is not None and (self.contact.status.pending or 0) >= BATCH_SIZE
        is_short = (self._burst or self.fetched or self.stored) and not has_backlog
        messages = transport.fetch(subscription, BATCH_SIZE, SHORT_FETCH_SECONDS if is_short else FETCH_SECONDS)
        # An empty fetch ends a burst, but a busy broker may only have missed the short timeout.
        if self._burst and not messages and transport.status(subscription).pending:
            return transport.fetch(subscription, BATCH_SIZE, PENDING_FETCH_SECONDS)
        return messages

    def _read_status(self, transport: Transport) -> bool:
        """Check the subscription's owner and read the broker's status if that is due, and return whether it was."""
        if time.monotonic() < self._status_at + self._status_interval():
            return False
        subscription, known = self.inbox.subscription, self._known
        if not transport.claim(subscription, known.identity):
            raise ImproperlyConfigured(
                f"The subscription {subscription.name!r} belongs to another database with the same ORIGIN, so this "
                "inbox reads nothing. Give each database its own ORIGIN. If this database replaces the other, call "
                f"django_pgbus.brokers.inbox.state.take_over({self.inbox.alias!r})."
            )
        seen = (known.last_broker_id, known.last_fetched, self.contact.last_fetched)
        if transport.recover(subscription, [broker_id for broker_id in seen if broker_id]):
            self._known = known = KnownInbox(known.identity, known.is_new)
            self.contact = self.contact._replace(lost_at=time.monotonic(), last_fetched="")
            signals.broker_data_lost.send_robust(type(self), inbox=self.inbox.alias)
            self._unconfirmed = []  # Their receipts may now name other messages.
        batch, self._unconfirmed = self._unconfirmed, []
        if batch:
            transport.acknowledge(batch)
        before, status = self.contact.status, transport.status(subscription).since(known.read_sequence)
        if known.is_new and (status.acknowledged_floor or 0) < status.first_sequence:
            # A new subscription starts at the oldest stored message, so the broker counts no earlier one as dropped.
            status = replace(status, dropped_unread=status.dropped_unread or status.first_sequence - 1)
        if self._known is known:  # Otherwise the database has just been replaced.
            self._known = KnownInbox(known.identity, False, status.last_broker_id, status.read_sequence or 0)
        self._status_at, self.contact = time.monotonic(), self.contact._replace(status=status)
        # Fetching resets this number, so report it now.
        if status.dropped_unread and not (before and before.dropped_unread):
            signals.messages_dropped.send_robust(type(self), inbox=self.inbox.alias, count=status.dropped_unread)
        return True

    def _status_interval(self) -> float:
        """Return how old the status may be. A message that comes and goes between two readings counts as dropped."""
        if (status := self.contact.status) is None:
            return 0.0
        is_busy = self._received_at > self._status_at or status.pending or status.unacknowledged
        has_size_limit = status.discards_old and (status.max_messages or status.max_bytes)
        seconds = BUSY_STATUS_SECONDS if is_busy or has_size_limit else IDLE_STATUS_SECONDS
        return min(seconds, status.max_age / 4) if status.max_age else seconds
