"""
The interface between pgbus and a message broker.

The broker stores all messages in one stream, which is not a pgbus stream, and gives each a sequence number. A subscription
is the position up to which one inbox has read that stream.
"""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, Final, Literal

from django_pgbus.brokers.config import BrokerConfig, BrokerSubscription, subject_problem
from django_pgbus.utils.reprs import short_repr

ID_HEADER: Final = "Nats-Msg-Id"
MAX_HEADER_BYTES: Final = 65_535  # JetStream's limit for all headers of a message

_HEADER_NAME: Final = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]+")


@dataclass(frozen=True, slots=True)
class Outgoing:
    """A message to send. The transport adds `id` to the headers."""

    id: str
    subject: str
    body: bytes = field(repr=False)
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)


@dataclass(frozen=True, slots=True)
class Incoming:
    """A message that was fetched and must be acknowledged."""

    id: str | None  # None if the producer gave it no id
    subject: str
    body: bytes = field(repr=False)
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)  # the headers, without the id
    # An id that is the same in every delivery, and is not reused if the broker's stream is recreated.
    broker_id: str = ""
    receipt: Any = field(default=None, repr=False)  # what the transport needs to acknowledge the message


@dataclass(frozen=True, slots=True)
class SendResult:
    """
    What became of a sent message.

    state: "stored" or "duplicate" if the broker has the message, or "rejected" if sending it again cannot succeed.
    reason: why the message was rejected.
    """

    state: Literal["stored", "duplicate", "rejected"]
    reason: str = ""


STORED: Final = SendResult("stored")
DUPLICATE: Final = SendResult("duplicate")


@dataclass(frozen=True, slots=True, kw_only=True)
class BrokerStatus:
    """
    The state of the broker's stream and, optionally, of one subscription. A limit of None means unlimited.

    `pending` and the fields after it are None unless a subscription was given.
    """

    max_age: float | None = None  # how long the stream keeps a message, in seconds
    max_messages: int | None = None
    max_bytes: int | None = None
    max_payload: int | None = None  # the most bytes in one message, including its headers
    duplicate_window: float = 0.0  # how long the broker recognizes a repeated id, in seconds
    discards_old: bool = True  # At a size limit, the stream deletes old messages instead of refusing new ones.
    needs_subscription: bool = False  # The stream deletes a message at once if no subscription takes it.
    max_messages_per_subject: int | None = None  # Above this, the stream deletes the oldest message of a subject.
    is_volatile: bool = False  # The stream acknowledges messages that are only in memory, so a restart can lose them.
    replicas: int = 1
    messages: int = 0
    bytes: int = 0
    first_sequence: int = 0
    last_sequence: int = 0
    first_stored_at: datetime | None = None  # when the oldest message was stored, whatever its subject
    last_broker_id: str = ""  # the `broker_id` of the newest message, for `Transport.recover()`
    pending: int | None = None  # messages that have not been delivered yet
    unacknowledged: int | None = None  # messages that have been delivered but not acknowledged
    acknowledged_floor: int | None = None  # the subscription needs no message up to this sequence
    # Messages that the broker deleted before the subscription reached them. This is an upper bound, because their
    # subjects are no longer known. It returns to 0 when the subscription moves on, so read it before fetching.
    dropped_unread: int | None = None
    read_sequence: int | None = None  # no message up to this sequence waits for its first delivery
    is_ahead: bool | None = None  # The subscription has read past the stream's end, so it will skip new messages.
    is_waiting: bool | None = None  # A reader has received everything, and is waiting for more.

    def since(self, read_sequence: int) -> BrokerStatus:
        """
        Return this status with `dropped_unread` limited to the messages after `read_sequence`.

        `read_sequence` is from an earlier status. The inbox had been sent all its messages up to there, so it missed none
        of those. If it is past the stream's end, the broker has lost data since, and the sequences cannot be compared.
        """
        if not self.dropped_unread or read_sequence > self.last_sequence:
            return self
        deleted_since = self.first_sequence - 1 - read_sequence
        return replace(self, dropped_unread=max(0, min(self.dropped_unread, deleted_since)))


class Transport(ABC):
    """
    A connection to one broker, shared by all threads of a process.

    Every method is synchronous and thread-safe. If the broker cannot be used, a method raises `BrokerUnavailable` within a
    bounded time, and the next call tries again. The constructor must not connect.
    """

    def __init__(self, config: BrokerConfig) -> None:
        self.config = config

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.config.alias!r}>"

    @abstractmethod
    def send(self, messages: Sequence[Outgoing]) -> list[SendResult]:
        """
        Send the messages in order, and return one result for each once it has been stored or rejected.

        A subject that no stream takes raises `BrokerUnavailable`. Some messages may have been stored before that error.
        """

    @abstractmethod
    def fetch(self, subscription: BrokerSubscription, limit: int, timeout: float) -> list[Incoming]:
        """
        Return up to `limit` messages, waiting up to `timeout` seconds for the first. Create a missing subscription.

        The broker delivers each message again, every `ACK_WAIT` seconds, until it is acknowledged.
        """

    @abstractmethod
    def acknowledge(self, messages: Sequence[Incoming]) -> None:
        """Tell the broker not to deliver these messages again. An acknowledgement can be lost."""

    @abstractmethod
    def status(self, subscription: BrokerSubscription | None = None) -> BrokerStatus:
        """Return the state of the broker's stream, and of the subscription if one is given."""

    def subscriptions(self) -> list[BrokerSubscription] | None:
        """Return the existing subscriptions, or None if there is no stream yet. Create nothing. Only the doctor asks."""
        raise NotImplementedError

    def claim(self, subscription: BrokerSubscription, identity: str, *, force: bool = False) -> bool:
        """
        Record a database's identity on the subscription, and keep the read position. Create a missing subscription.

        Return False, and change nothing, if it has another identity and `force` is false. This default records nothing.
        """
        return True

    def recover(self, subscription: BrokerSubscription, seen: Sequence[str]) -> bool:
        """
        Return whether the broker has lost stored messages. If so, make sure that the subscription skips no new ones.

        `seen` has the `broker_id` of messages that the broker once had. This default notices nothing.
        """
        return False

    def close(self) -> None:  # noqa: B027
        """Release connections and threads. A later call opens them again."""


def encode_headers(message: Outgoing) -> bytes:
    """Return the message's headers in the NATS wire format. Raise ValueError if they or the subject are invalid."""
    if problem := subject_problem(message.subject):
        raise ValueError(problem)
    if not message.id:
        raise ValueError("A message must have an id.")
    block = f"NATS/1.0\r\n{_header_line(ID_HEADER, message.id)}"
    for name, value in message.headers.items():
        # Headers that start with "Nats-" are commands. Nats-Rollup, for example, deletes earlier messages.
        if not isinstance(name, str) or not _HEADER_NAME.fullmatch(name) or name.lower().startswith("nats-"):
            raise ValueError(
                f"A header name must be an HTTP token that does not start with 'Nats-': {short_repr(name)}."
            )
        block += _header_line(name, value)
    encoded = f"{block}\r\n".encode()
    if len(encoded) > MAX_HEADER_BYTES:
        raise ValueError(f"The headers have {len(encoded):,} bytes, but the limit is {MAX_HEADER_BYTES:,}.")
    return encoded


def _header_line(name: str, value: object) -> str:
    if not isinstance(value, str) or not value.replace("\t", " ").isprintable():
        raise ValueError(f"The header {short_repr(name)} must be a string without line breaks or control characters.")
    return f"{name}: {value}\r\n"


def rejection(message: Outgoing, max_payload: int) -> SendResult | None:
    """Return the result for a message that is invalid or too large, or None if it can be sent."""
    try:
        size = len(encode_headers(message)) + len(message.body)
    except ValueError as error:
        return SendResult("rejected", str(error))
    if size > max_payload:
        return SendResult(
            "rejected", f"The message has {size:,} bytes with its headers, but the broker's limit is {max_payload:,}."
        )
    return None
