"""A broker in this process's memory, for tests."""

from __future__ import annotations

import threading
import time
import uuid
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple

from django.db import connections

from django_pgbus.brokers.config import BrokerConfig, BrokerSubscription
from django_pgbus.brokers.transports.base import (
    DUPLICATE,
    STORED,
    BrokerStatus,
    Incoming,
    Outgoing,
    SendResult,
    Transport,
    rejection,
)
from django_pgbus.conf import database_alias, is_test_run
from django_pgbus.exceptions import BrokerUnavailable
from django_pgbus.runtime.isolation import between_tests


class _StoredMessage(NamedTuple):
    sequence: int
    stored_at: float
    message: Incoming


@dataclass(slots=True)
class _ReadPosition:
    subscription: BrokerSubscription
    delivered: int  # the highest sequence that has been delivered or skipped
    redeliver_at: dict[int, float] = field(default_factory=dict)  # by the sequence of each unacknowledged message


class MemoryTransport(Transport):
    """
    Behaves like one JetStream stream, with deduplication, redelivery, retention and a size limit.

    Tests can set `max_payload` and `duplicate_window`, and set `unavailable` to a reason to start an outage. The
    messages are forgotten when a test's database is rolled back or flushed.
    """

    def __init__(self, config: BrokerConfig) -> None:
        super().__init__(config)
        self.max_payload = 1 << 20
        self.duplicate_window = 120.0
        self.unavailable: str | None = None
        self._changed = threading.Condition()
        self._clock_offset = 0.0
        self.clear()

    def clear(self) -> None:
        """Forget all messages, their ids and the subscriptions."""
        with self._changed:
            self._stored: deque[_StoredMessage] = deque()
            self._last_sequence = 0
            self._stored_at_by_id: dict[str, float] = {}
            self._positions: dict[str, _ReadPosition] = {}
            self._instance = uuid.uuid4().hex  # The sequences start again, but a `broker_id` must not be reused.
            self._test: tuple[Any, Any] | None = None  # the connection and atomic block of the TestCase that uses it

    @property
    def messages(self) -> list[Incoming]:
        """All stored messages, including the acknowledged ones."""
        with self._changed:
            self._clear_if_test_ended()
            self._expire()
            return [stored.message for stored in self._stored]

    def inject(
        self, subject: str, body: bytes, *, id: str | None = None, headers: Mapping[str, str] | None = None
    ) -> None:
        """Store a message without validation or deduplication, as if another producer had sent it."""
        with self._changed:
            self._clear_if_test_ended()
            self._last_sequence += 1
            message = Incoming(id, subject, body, dict(headers or {}), f"{self._instance}:{self._last_sequence}")
            self._stored.append(_StoredMessage(self._last_sequence, self._now(), message))
            self._changed.notify_all()

    def advance(self, seconds: float) -> None:
        """Move the broker's clock forward, to pass the duplicate window, `ACK_WAIT` or `MAX_AGE`."""
        with self._changed:
            self._clock_offset += seconds
            self._changed.notify_all()

    def redeliver(self) -> None:
        """Make every unacknowledged message available again now."""
        with self._changed:
            for position in self._positions.values():
                position.redeliver_at = dict.fromkeys(position.redeliver_at, self._now())
            self._changed.notify_all()

    @contextmanager
    def outage(self, reason: str = "The broker is down (simulated outage).") -> Iterator[None]:
        """Make every call raise `BrokerUnavailable` inside the block."""
        previous_reason = self.unavailable
        self.unavailable = reason
        try:
            yield
        finally:
            self.unavailable = previous_reason

    def send(self, messages: Sequence[Outgoing]) -> list[SendResult]:
        """Store the messages that are valid and new."""
        with self._changed:
            self._check_available()
            return [rejection(message, self.max_payload) or self._store(message) for message in messages]

    def fetch(self, subscription: BrokerSubscription, limit: int, timeout: float) -> list[Incoming]:
        """Return messages that are new or due for redelivery."""
        deadline = time.monotonic() + timeout
        with self._changed:
            while True:
                self._check_available()
                messages = self._deliver(subscription, limit)
                remaining = deadline - time.monotonic()
                if messages or remaining <= 0:
                    return messages
                self._changed.wait(min(remaining, 0.05))  # Nothing notifies when ACK_WAIT passes.

    def acknowledge(self, messages: Sequence[Incoming]) -> None:
        """Stop redelivering the messages."""
        with self._changed:
            self._check_available()
            for message in messages:
                name, sequence = message.receipt
                self._positions[name].redeliver_at.pop(sequence, None)

    def status(self, subscription: BrokerSubscription | None = None) -> BrokerStatus:
        """
        Return the state of the stream and of the subscription, which is created if it is new.

        This transport does not report `last_broker_id`, `read_sequence`, `is_ahead` or `is_waiting`.
        """
        with self._changed:
            self._check_available()
            self._expire()
            age = timedelta(seconds=self._now() - self._stored[0].stored_at) if self._stored else None
            status = BrokerStatus(
                max_age=self.config.max_age or None,
                max_payload=self.max_payload,
                duplicate_window=self.duplicate_window,
                replicas=self.config.replicas,
                messages=len(self._stored),
                bytes=sum(len(stored.message.body) for stored in self._stored),
                first_sequence=self._last_expired() + 1 if self._last_sequence else 0,
                last_sequence=self._last_sequence,
                first_stored_at=None if age is None else datetime.now(UTC) - age,
            )
            if subscription is None:
                return status
            position = self._position(subscription)
            floor = min(position.redeliver_at) - 1 if position.redeliver_at else position.delivered
            return replace(
                status,
                pending=sum(
                    stored.sequence > position.delivered and subscription.takes(stored.message.subject)
                    for stored in self._stored
                ),
                unacknowledged=len(position.redeliver_at),
                acknowledged_floor=floor,
                dropped_unread=max(0, self._last_expired() - position.delivered),
            )

    def subscriptions(self) -> list[BrokerSubscription]:
        """Return the subscriptions that have been used."""
        with self._changed:
            self._check_available()
            return [position.subscription for position in self._positions.values()]

    def _now(self) -> float:
        return time.monotonic() + self._clock_offset

    def _last_expired(self) -> int:
        return self._last_sequence - len(self._stored)

    def _message_at(self, sequence: int) -> Incoming:
        return self._stored[sequence - self._last_expired() - 1].message

    def _clear_if_test_ended(self) -> None:
        """Clear the broker if the TestCase that used it has rolled back, for which Django sends no signal."""
        if not is_test_run():
            return
        between_tests.catch_up()  # A flush may have sent no signal either. This notices such a flush.
        if self._test is not None:
            connection, block = self._test
            if block not in connection.atomic_blocks:
                self.clear()
        if (block := between_tests.current_test_block()) is not None:
            self._test = connections[database_alias()], block

    def _check_available(self) -> None:
        self._clear_if_test_ended()
        if self.unavailable is not None:
            raise BrokerUnavailable(self.unavailable)

    def _expire(self) -> None:
        while self.config.max_age and self._stored and self._now() - self._stored[0].stored_at >= self.config.max_age:
            self._stored.popleft()

    def _position(self, subscription: BrokerSubscription) -> _ReadPosition:
        return self._positions.setdefault(subscription.name, _ReadPosition(subscription, self._last_expired()))

    def _store(self, message: Outgoing) -> SendResult:
        if not message.subject.startswith(f"{self.config.prefix}."):
            raise BrokerUnavailable(f"No stream takes the subject {message.subject!r}.")
        stored_at = self._stored_at_by_id.get(message.id)
        if stored_at is not None and self._now() - stored_at < self.duplicate_window:
            return DUPLICATE
        self._stored_at_by_id[message.id] = self._now()
        self.inject(message.subject, message.body, id=message.id, headers=message.headers)
        return STORED

    def _deliver(self, subscription: BrokerSubscription, limit: int) -> list[Incoming]:
        self._expire()
        position = self._position(subscription)
        now = self._now()
        last_expired = self._last_expired()
        position.redeliver_at = {
            sequence: due_at for sequence, due_at in position.redeliver_at.items() if sequence > last_expired
        }
        position.delivered = max(position.delivered, last_expired)

        sequences = [sequence for sequence, due_at in position.redeliver_at.items() if due_at <= now][:limit]
        while len(sequences) < limit and position.delivered < self._last_sequence:
            position.delivered += 1
            if subscription.takes(self._message_at(position.delivered).subject):
                sequences.append(position.delivered)
        position.redeliver_at.update(dict.fromkeys(sequences, now + self.config.ack_wait))
        return [replace(self._message_at(sequence), receipt=(subscription.name, sequence)) for sequence in sequences]
