"""The JetStream requests behind each method of the NATS transport. They run in the transport's event loop."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final

from django_pgbus.brokers.config import BrokerSubscription
from django_pgbus.brokers.transports.base import (
    DUPLICATE,
    ID_HEADER,
    STORED,
    BrokerStatus,
    Incoming,
    Outgoing,
    SendResult,
    rejection,
)
from django_pgbus.brokers.transports.nats_connection import NatsConnection, NoResponders, status_of
from django_pgbus.exceptions import BrokerUnavailable

if TYPE_CHECKING:
    from nats.aio.msg import Msg

NANOSECONDS: Final = 10**9
DUPLICATE_WINDOW: Final = 120.0
MAX_UNACKNOWLEDGED: Final = 50_000  # for all workers of an inbox together; the broker pauses delivery at this number
MAX_WAITING_FETCHES: Final = 4096
MAX_FETCH_BYTES: Final = 16 << 20  # The server disconnects a client that falls 64 MiB behind.
MIN_FETCH_SECONDS: Final = 0.05  # A shorter request could expire before the server has looked for messages.
QUIET_SECONDS: Final = 0.1  # A pause this long after a request has expired ends its batch.
OWNER_PREFIX: Final = "pgbus database "  # A consumer's description is this, followed by its database's identity.

# JetStream's error codes
CONSUMER_NOT_FOUND: Final = 10014
STREAM_NOT_FOUND: Final = 10059
TOO_LARGE: Final = frozenset({10054, 10097})


async def send(connection: NatsConnection, messages: Sequence[Outgoing]) -> list[SendResult]:
    """Publish all messages, and then wait for the stream's answer to each."""
    if connection.config.stream not in connection.prepared:
        await _stream_info(connection)
    client = connection.client
    rejections = [rejection(message, client.max_payload) for message in messages]
    valid = [number for number, rejected in enumerate(rejections) if rejected is None]
    inbox = client.new_inbox()
    replies: dict[str, Msg] = {}

    def receive(reply: Msg) -> bool:
        replies[reply.subject] = reply
        return len(replies) == len(valid)

    if valid:
        async with connection.replies(f"{inbox}.*", receive):
            for number in valid:
                message = messages[number]
                headers = {ID_HEADER: message.id, **message.headers}
                await client.publish(message.subject, message.body, reply=f"{inbox}.{number}", headers=headers)
    return [
        rejected or _send_result(replies[f"{inbox}.{number}"], messages[number].subject)
        for number, rejected in enumerate(rejections)
    ]


def _send_result(reply: Msg, subject: str) -> SendResult:
    if status_of(reply) == "503":
        raise NoResponders(f"No stream takes the subject {subject!r}, or its stream has no leader.")
    try:
        answer = json.loads(reply.data.decode())
    except ValueError:
        answer = None
    if not isinstance(answer, dict) or not (
        isinstance(answer.get("error"), dict) or answer.keys() >= {"stream", "seq"}
    ):
        raise BrokerUnavailable(f"The subject {subject!r} was answered by a subscriber that is not a stream.")
    if (error := answer.get("error")) is None:
        return DUPLICATE if answer.get("duplicate") else STORED
    if error.get("err_code") in TOO_LARGE:
        return SendResult("rejected", f"The broker refused the message: {error.get('description')}.")
    raise BrokerUnavailable(f"The stream did not store a message: {error.get('description')}.")


async def fetch(
    connection: NatsConnection, subscription: BrokerSubscription, limit: int, wait: float
) -> list[Incoming]:
    """Make one pull request."""
    config, client = connection.config, connection.client
    if subscription not in connection.prepared:
        await _prepare_consumer(connection, subscription)
    inbox = client.new_inbox()
    fetched: list[Msg] = []
    ending: dict[str, str] = {}

    def receive(message: Msg) -> bool:
        if not message.reply:  # A stored message has a reply subject. Its producer may have given it any header.
            ending.update(message.headers or {})
            return True
        fetched.append(message)
        return len(fetched) >= limit

    # With both `no_wait` and `expires`, the server waits for the first message, but not for a full batch.
    request = {
        "batch": limit,
        "no_wait": True,
        "expires": int(max(wait, MIN_FETCH_SECONDS) * NANOSECONDS),
        "max_bytes": max(MAX_FETCH_BYTES, 2 * client.max_payload),
    }
    subject = f"$JS.API.CONSUMER.MSG.NEXT.{config.stream}.{subscription.name}"
    try:
        async with asyncio.timeout(wait + config.timeout) as deadline:
            watcher = asyncio.create_task(_expire_when_quiet(deadline, fetched, wait))
            try:
                async with connection.replies(inbox, receive):
                    await client.publish(subject, json.dumps(request).encode(), reply=inbox)
            finally:
                watcher.cancel()
    except (TimeoutError, BrokerUnavailable):
        if not fetched:  # Otherwise return them, or they would not be delivered again until ACK_WAIT has passed.
            raise
    if not fetched and (status := ending.get("Status")) not in {"404", "408"}:
        problem = f"The consumer {subscription.name!r} cannot be read: {ending.get('Description', 'it has no leader')}."
        raise NoResponders(problem) if status in {"409", "503"} else BrokerUnavailable(problem)
    return [_incoming(message) for message in fetched]


async def _expire_when_quiet(deadline: asyncio.Timeout, fetched: Sequence[Msg], wait: float) -> None:
    """
    End a fetch once its request has expired and its messages have stopped arriving.

    NATS 2.9 sends no final status if a request expires while it is delivering a batch. Waiting for TIMEOUT each time would
    slow an inbox with a backlog to a few messages a second.
    """
    await asyncio.sleep(wait)
    count = 0
    while not count or count != len(fetched):
        count = len(fetched)
        await asyncio.sleep(QUIET_SECONDS)
    if not deadline.expired():
        deadline.reschedule(0)


def _incoming(message: Msg) -> Incoming:
    headers = message.headers or {}
    # The reply subject is $JS.ACK.[domain.account.]stream.consumer.deliveries.sequence.delivery.timestamp.pending[...].
    names = message.reply.split(".")
    stream, _, _, sequence, _, stored_at = names[2:8] if len(names) == 9 else names[4:10]
    message_id = headers.pop(ID_HEADER, None) or None
    return Incoming(
        message_id, message.subject, message.data, headers, f"{stream}:{sequence}:{stored_at}", message.reply
    )


async def acknowledge(connection: NatsConnection, messages: Sequence[Incoming]) -> None:
    """Acknowledge each message. The server handles them in order, so only the last needs a confirmation."""
    for message in messages[:-1]:
        await connection.client.publish(message.receipt)
    await connection.request(messages[-1].receipt)


async def status(connection: NatsConnection, subscription: BrokerSubscription | None) -> BrokerStatus:
    """Read the state of the stream and the consumer."""
    stream = await _stream_info(connection)
    config, state = stream["config"], stream["state"]
    found = BrokerStatus(
        max_age=config["max_age"] / NANOSECONDS or None,
        max_messages=_limit(config["max_msgs"]),
        max_bytes=_limit(config["max_bytes"]),
        max_payload=min(filter(None, (connection.client.max_payload, _limit(config.get("max_msg_size", 0))))),
        duplicate_window=config.get("duplicate_window", 0) / NANOSECONDS,
        discards_old=config["discard"] == "old",
        needs_subscription=config["retention"] == "interest",
        replicas=config["num_replicas"],
        messages=state["messages"],
        bytes=state["bytes"],
        first_sequence=state["first_seq"],
        last_sequence=state["last_seq"],
        first_stored_at=datetime.fromisoformat(state["first_ts"]) if state["messages"] else None,
    )
    if subscription is None:
        return found
    consumer = await _consumer_info(connection, subscription)
    # The server's own floor does not pass messages with other subjects until a later message is acknowledged.
    floor = consumer["ack_floor" if consumer["num_ack_pending"] else "delivered"]["stream_seq"]
    return replace(
        found,
        pending=consumer["num_pending"],
        unacknowledged=consumer["num_ack_pending"],
        acknowledged_floor=floor,
        dropped_unread=max(0, found.first_sequence - 1 - consumer["delivered"]["stream_seq"]),
    )


async def claim(connection: NatsConnection, subscription: BrokerSubscription, identity: str, *, force: bool) -> bool:
    """
    Write the identity to the consumer's description, and return whether the consumer now has it.

    NATS 2.9 has no conditional update. If two databases claim at the same moment, the loser finds out at its next call.
    """
    await _stream_info(connection)
    options = (await _consumer_info(connection, subscription))["config"]
    found, wanted = options.get("description", ""), OWNER_PREFIX + identity
    if found != wanted:
        if found.startswith(OWNER_PREFIX) and not force:
            return False
        await _save_consumer(connection, options | {"description": wanted})
    return True


async def subscriptions(connection: NatsConnection) -> list[BrokerSubscription] | None:
    """List the stream's consumers, page by page. Return None if the stream does not exist."""
    stream = connection.config.stream
    if not await connection.api(f"STREAM.INFO.{stream}", missing=STREAM_NOT_FOUND):
        return None
    consumers: list[dict[str, Any]] = []
    while True:
        page = await connection.api(f"CONSUMER.LIST.{stream}", {"offset": len(consumers)})
        consumers += page["consumers"] or ()
        if not page["consumers"] or len(consumers) >= page["total"]:
            return [BrokerSubscription(one["name"], one["config"].get("filter_subject") or ">") for one in consumers]


def _limit(value: int) -> int | None:
    return value if value > 0 else None


async def _stream_info(connection: NatsConnection) -> dict[str, Any]:
    """Return the stream's configuration and state. Create a missing stream, but never change an existing one."""
    config = connection.config
    info = await connection.api(f"STREAM.INFO.{config.stream}", missing=STREAM_NOT_FOUND) or await connection.api(
        f"STREAM.CREATE.{config.stream}",
        {
            "name": config.stream,
            "subjects": [f"{config.prefix}.>"],
            "storage": "file",
            "num_replicas": config.replicas,
            "max_age": int(config.max_age * NANOSECONDS),
            "duplicate_window": int(min(DUPLICATE_WINDOW, config.max_age or DUPLICATE_WINDOW) * NANOSECONDS),
        },
    )
    connection.prepared.add(config.stream)
    return info


def _consumer_options(connection: NatsConnection, subscription: BrokerSubscription) -> dict[str, Any]:
    return {
        "durable_name": subscription.name,
        "filter_subject": subscription.subject,
        "ack_policy": "explicit",
        "ack_wait": int(connection.config.ack_wait * NANOSECONDS),
        "max_deliver": -1,
    }


async def _consumer_info(connection: NatsConnection, subscription: BrokerSubscription) -> dict[str, Any]:
    """Return the consumer's configuration and state. Create a missing consumer."""
    call = f"CONSUMER.INFO.{connection.config.stream}.{subscription.name}"
    defaults = {"deliver_policy": "all", "max_ack_pending": MAX_UNACKNOWLEDGED, "max_waiting": MAX_WAITING_FETCHES}
    return await connection.api(call, missing=CONSUMER_NOT_FOUND) or await _save_consumer(
        connection, defaults | _consumer_options(connection, subscription)
    )


async def _prepare_consumer(connection: NatsConnection, subscription: BrokerSubscription) -> None:
    """Make sure that the consumer exists, matches the settings, and never gives up on a message."""
    await _stream_info(connection)
    found = (await _consumer_info(connection, subscription))["config"]
    if (wanted := found | _consumer_options(connection, subscription)) != found:
        await _save_consumer(connection, wanted)
    connection.prepared.add(subscription)


async def _save_consumer(connection: NatsConnection, options: dict[str, Any]) -> dict[str, Any]:
    stream = connection.config.stream
    call = f"CONSUMER.DURABLE.CREATE.{stream}.{options['durable_name']}"
    return await connection.api(call, {"stream_name": stream, "config": options})
