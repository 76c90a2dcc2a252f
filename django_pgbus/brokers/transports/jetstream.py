"""
The JetStream requests behind each method of the NATS transport. They run in the transport's event loop.

This module uses JetStream's terms. The stream stores the messages, and gives each a sequence number. With the retention
"limits", it keeps them even once they are acknowledged. A consumer is the read position of one subscription: it has sent
the messages up to `delivered`, and those up to its `ack_floor` are all acknowledged.
"""

from __future__ import annotations

import json
import re
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final, NamedTuple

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
from django_pgbus.brokers.transports.nats_connection import (
    Forbidden,
    NatsConnection,
    NoResponders,
    Refused,
    StaleLimit,
    status_of,
)
from django_pgbus.exceptions import BrokerUnavailable

if TYPE_CHECKING:
    from nats.aio.msg import Msg

NANOSECONDS: Final = 10**9
MAX_UNACKNOWLEDGED: Final = 50_000  # for all workers of an inbox together; the broker pauses delivery at this number
MAX_WAITING_FETCHES: Final = 4096
MIN_FETCH_BYTES: Final = 64 << 10
MAX_FETCH_BYTES: Final = 16 << 20  # The server disconnects a client that falls 64 MiB behind.
MIN_FETCH_SECONDS: Final = 0.05  # A shorter request could expire before the server has looked for messages.
# A fetch asks for what the link carries in about this time. The server disconnects a client if a write takes 10 s.
TRANSFER_SECONDS: Final = 1.0
RECORD_BYTES: Final = 35  # A stream needs this much room for a message, besides its subject, headers and body.
CREATED_TOLERANCE: Final = 10**8  # nanoseconds; the time on disk is slightly later than the one that is first reported
OWNER_PREFIX: Final = "pgbus database "  # A consumer's description is this, followed by its database's identity.

# The statuses with which the server ends a request
NO_MESSAGES: Final = "404"
REQUEST_EXPIRED: Final = "408"
CONSUMER_CONFLICT: Final = "409"  # For example, the consumer was deleted, or the request exceeds one of its limits.
NO_RESPONDERS: Final = "503"

# JetStream's error codes
CONSUMER_NOT_FOUND: Final = 10014
MESSAGE_NOT_FOUND: Final = 10037
STREAM_NOT_FOUND: Final = 10059
TOO_LARGE: Final = frozenset({10054, 10097})
STORE_FAILED: Final = 10077
# The option of a consumer that exceeds a limit of the server or account. The error's text ends with that limit.
LIMITED_OPTIONS: Final[dict[int | None, str]] = {10121: "max_ack_pending", 10125: "max_batch"}


async def send(connection: NatsConnection, messages: Sequence[Outgoing]) -> list[SendResult]:
    """Publish all messages before waiting for the stream's answers, so that they share one round trip."""
    if not connection.prepared.has_stream:
        await stream_info(connection)  # This creates a missing stream.
    client = connection.client
    rejections = [rejection(message, client.max_payload) for message in messages]
    # A rejection is permanent, and an old connection's size limit may have been raised since. After StaleLimit, the
    # transport reconnects and repeats the send.
    if not connection.is_new and any(
        result and _is_valid_at_any_size(message) for message, result in zip(messages, rejections, strict=True)
    ):
        raise StaleLimit("A message is larger than the server's last known limit.")

    valid_indexes = [index for index, result in enumerate(rejections) if result is None]
    inbox = client.new_inbox()
    replies: dict[str, Msg] = {}  # by their subject, which ends with the index of the message

    def receive(reply: Msg) -> bool:
        replies[reply.subject] = reply
        return len(replies) == len(valid_indexes)

    if valid_indexes:
        async with connection.replies(f"{inbox}.*", is_last=receive):
            for index in valid_indexes:
                message = messages[index]
                headers = {ID_HEADER: message.id, **message.headers}
                await client.publish(message.subject, message.body, reply=f"{inbox}.{index}", headers=headers)
    results = [
        result or await _send_result(connection, replies[f"{inbox}.{index}"], messages[index])
        for index, result in enumerate(rejections)
    ]
    duplicates = [replies[f"{inbox}.{index}"] for index in valid_indexes if results[index] is DUPLICATE]
    if duplicates:
        await _require_originals(connection, [json.loads(reply.data) for reply in duplicates])
    return results


def _is_valid_at_any_size(message: Outgoing) -> bool:
    return rejection(message, max_payload=sys.maxsize) is None


async def _require_originals(connection: NatsConnection, duplicates: Sequence[dict[str, Any]]) -> None:
    """
    Raise if a stream with the retention "limits" has called a message a duplicate, but its limits have deleted the original.

    A relay can be rewound to resend messages that the stream's limits have deleted. The stream may still remember their ids
    and store nothing, so the relay must try again later.
    """
    stream = await stream_info(connection)
    if stream["config"]["retention"] == "limits" and any(
        duplicate["stream"] == connection.config.stream and duplicate["seq"] < stream["state"]["first_seq"]
        for duplicate in duplicates
    ):
        raise BrokerUnavailable(
            "The stream has deleted a message, but refuses its id until the duplicate window has passed (two minutes by "
            "default)."
        )


async def _send_result(connection: NatsConnection, reply: Msg, message: Outgoing) -> SendResult:
    """Read the stream's answer, which is either {"stream": ..., "seq": ..., "duplicate": ...} or {"error": {...}}."""
    subject = message.subject
    if status_of(reply) == NO_RESPONDERS:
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
        # A cluster of NATS 2.10 remembers an id before it stores the message, and also if storing fails. It then calls a
        # retry a duplicate of sequence 0.
        if not isinstance(answer["seq"], int) or answer["seq"] < 1:
            raise BrokerUnavailable(
                "The stream has not confirmed that it stored a message. After a failed write, NATS 2.10 refuses the "
                "message's id until the duplicate window has passed (two minutes by default)."
            )
        return DUPLICATE if answer.get("duplicate") else STORED
    if error.get("err_code") in TOO_LARGE:
        return SendResult("rejected", f"The broker refused the message: {error.get('description')}.")
    if error.get("err_code") == STORE_FAILED:
        limit = _limit((await stream_info(connection))["config"]["max_bytes"])
        # Waiting for room would block the relay forever if the message does not fit into the empty stream.
        if limit and (result := rejection(message, limit - len(subject.encode()) - RECORD_BYTES)):
            return result
    raise BrokerUnavailable(f"The stream did not store a message: {error.get('description')}.")


async def fetch(
    connection: NatsConnection, subscription: BrokerSubscription, limit: int, wait: float
) -> list[Incoming]:
    """Fetch a batch that fits the consumer's limits and the speed of the link."""
    options = connection.prepared.consumer_options.get(subscription)
    if not options:
        options = await _prepare_consumer(connection, subscription)
    expires = int(max(wait, MIN_FETCH_SECONDS) * NANOSECONDS)
    # With both `no_wait` and `expires`, the server waits for the first message, but not for a full batch.
    request = {
        "batch": min(limit, options.get("max_batch") or limit),
        "no_wait": True,
        "expires": min(expires, options.get("max_expires") or expires),
        "max_bytes": min(connection.fetch_bytes, options.get("max_bytes") or MAX_FETCH_BYTES),
    }
    began_at = time.monotonic()
    messages = await _pull(connection, subscription, request)
    if messages is None:  # The next message alone exceeds `max_bytes`, so fetch it without that limit.
        messages = await _pull(connection, subscription, request | {"batch": 1, "max_bytes": 0}) or []
    seconds = time.monotonic() - began_at
    if size := sum(len(message.data) for message in messages):
        _adapt_fetch_bytes(connection, size, seconds, wait)
    return [_incoming(message) for message in messages]


def _adapt_fetch_bytes(connection: NatsConnection, size: int, seconds: float, wait: float) -> None:
    """Learn from a fetch that got `size` bytes in `seconds`, of which it may have waited `wait` for the first message."""
    transferable_bytes = int(size * TRANSFER_SECONDS / max(seconds, 0.001))
    # A quick fetch may have been small, or have spent its time waiting. Only a slow one shows that the link is slow.
    if transferable_bytes > connection.fetch_bytes or seconds > wait + TRANSFER_SECONDS:
        upper_limit = min(2 * connection.fetch_bytes, MAX_FETCH_BYTES)
        connection.fetch_bytes = max(MIN_FETCH_BYTES, min(transferable_bytes, upper_limit))


async def _pull(
    connection: NatsConnection, subscription: BrokerSubscription, request: dict[str, int]
) -> list[Msg] | None:
    """Make one pull request. Return None if the next message alone exceeds the request's `max_bytes`."""
    client = connection.client
    inbox = client.new_inbox()
    messages: list[Msg] = []
    final_headers: dict[str, str] = {}  # of the status message with which the server ends an incomplete batch

    def receive(message: Msg) -> bool:
        # Only a stored message has a reply subject. Headers prove nothing, since its producer may have given it any.
        if not message.reply:
            final_headers.update(message.headers or {})
            return True
        messages.append(message)
        return len(messages) >= request["batch"]

    subject = f"$JS.API.CONSUMER.MSG.NEXT.{connection.config.stream}.{subscription.name}"
    try:
        async with connection.replies(inbox, receive, request=subject, expires=request["expires"] / NANOSECONDS):
            await client.publish(subject, json.dumps(request).encode(), reply=inbox)
    except (TimeoutError, BrokerUnavailable):
        if not messages:  # Otherwise return them, or they would not be delivered again until ACK_WAIT has passed.
            raise
    status = final_headers.get("Status")
    if messages or status in {NO_MESSAGES, REQUEST_EXPIRED}:
        return messages
    description = final_headers.get("Description", "it has no leader")
    if description == "Message Size Exceeds MaxBytes":
        return None
    problem = f"The consumer {subscription.name!r} cannot be read: {description}."
    # After NoResponders, the transport prepares the consumer again and repeats the fetch once.
    raise NoResponders(problem) if status in {CONSUMER_CONFLICT, NO_RESPONDERS} else BrokerUnavailable(problem)


def _incoming(message: Msg) -> Incoming:
    headers = message.headers or {}
    # The reply subject is $JS.ACK.[domain.account.]stream.consumer.deliveries.sequence.delivery.timestamp.pending[...].
    names = message.reply.split(".")
    stream, _, _, sequence, _, stored_at = names[2:8] if len(names) == 9 else names[4:10]
    message_id = headers.pop(ID_HEADER, None) or None
    broker_id = f"{stream}:{sequence}:{stored_at}"
    return Incoming(message_id, message.subject, message.data, headers, broker_id, receipt=message.reply)


async def acknowledge(connection: NatsConnection, messages: Sequence[Incoming]) -> None:
    """Wait for a confirmation only of the last acknowledgement, since the server handles them in order."""
    for message in messages[:-1]:
        await connection.client.publish(message.receipt)
    await connection.request(messages[-1].receipt)


async def status(connection: NatsConnection, subscription: BrokerSubscription | None) -> BrokerStatus:
    """Create the stream and the consumer if they are missing, and return their state."""
    stream_status = _stream_status(await stream_info(connection), connection.client.max_payload)
    if subscription is None:
        return stream_status
    consumer = await consumer_info(connection, subscription)
    # The server's own floor does not pass messages with other subjects until a later message is acknowledged. If nothing
    # waits for an acknowledgement, `delivered` is therefore the better floor.
    floor = consumer["ack_floor" if consumer["num_ack_pending"] else "delivered"]["stream_seq"]
    delivered = consumer["delivered"]["stream_seq"]
    is_ahead = delivered > stream_status.last_sequence
    if is_ahead:  # Either the stream has lost its end, or it has only grown since it was read above.
        is_ahead = delivered > (await stream_info(connection))["state"]["last_seq"]
    return replace(
        stream_status,
        pending=consumer["num_pending"],
        unacknowledged=consumer["num_ack_pending"],
        acknowledged_floor=floor,
        dropped_unread=max(0, stream_status.first_sequence - 1 - delivered),
        # Newer servers do not move `delivered` past messages with other subjects, so it can be far behind on an idle inbox.
        # With nothing pending, the whole stream therefore counts as read.
        read_sequence=delivered if consumer["num_pending"] else stream_status.last_sequence,
        is_ahead=is_ahead,
        is_waiting=bool(consumer["num_waiting"]) and not consumer["num_pending"],
    )


def _stream_status(stream: dict[str, Any], server_max_payload: int) -> BrokerStatus:
    config = stream["config"]
    state = stream["state"]
    # Report the limit on messages per subject only if it deletes old ones. With `discard_new_per_subject`, a full subject
    # refuses new messages instead, which loses nothing.
    per_subject = None if config.get("discard_new_per_subject") else _limit(config["max_msgs_per_subject"])
    last_stored_at = nanoseconds(state["last_ts"] if state["last_seq"] else stream["created"])
    return BrokerStatus(
        max_age=config["max_age"] / NANOSECONDS or None,
        max_messages=_limit(config["max_msgs"]),
        max_bytes=_limit(config["max_bytes"]),
        max_payload=min(filter(None, (server_max_payload, _limit(config.get("max_msg_size", 0))))),
        duplicate_window=config.get("duplicate_window", 0) / NANOSECONDS,
        discards_old=config["discard"] == "old",
        needs_subscription=config["retention"] == "interest",
        max_messages_per_subject=per_subject,
        is_volatile=config["storage"] == "memory" or config.get("persist_mode") == "async",
        replicas=config["num_replicas"],
        messages=state["messages"],
        bytes=state["bytes"],
        first_sequence=state["first_seq"],
        last_sequence=state["last_seq"],
        first_stored_at=datetime.fromisoformat(state["first_ts"]) if state["messages"] else None,
        last_broker_id=f"{config['name']}:{state['last_seq']}:{last_stored_at}",
    )


async def claim(connection: NatsConnection, subscription: BrokerSubscription, identity: str, *, force: bool) -> bool:
    """
    Record a database's identity as the consumer's owner. Return False if it has another owner, unless `force` is true.

    NATS has no conditional update. If two databases claim at the same moment, the loser finds out at its next call.
    Workers call this regularly, so it also reverts changes to the consumer that would lose messages.
    """
    await stream_info(connection)
    options = (await consumer_info(connection, subscription))["config"]
    description = options.get("description", "")
    own_description = OWNER_PREFIX + identity
    if description != own_description and description.startswith(OWNER_PREFIX) and not force:
        return False
    new_options = _without_lossy_options(options) | {"description": own_description}
    if new_options != options:
        await save_consumer(connection, new_options)
    if subscription in connection.prepared.consumer_options:
        connection.prepared.consumer_options[subscription] = new_options  # Its limits may have been raised.
    return True


class _SeenMessage(NamedTuple):
    """A message that the stream once had. Sequence 0 stands for the empty stream, with the time of its creation."""

    sequence: int
    stored_at: int  # nanoseconds since 1970


async def recover(connection: NatsConnection, subscription: BrokerSubscription, seen: Sequence[str]) -> bool:
    """
    Return whether the stream has lost messages. If so, move the consumer back to the first that it may have missed.

    After a power cut or a restore, a stream issues sequences again that its consumer has already passed. A sequence
    together with the time at which it was stored identifies a message, so comparing the time shows a loss even if the
    stream has since grown past its former end. `seen` has both, as the `broker_id` of messages that the stream once had.
    """
    seen_messages = _parse_broker_ids(seen, connection.config.stream)
    stream = await stream_info(connection)
    consumer = await consumer_info(connection, subscription)
    delivered = consumer["delivered"]["stream_seq"]
    if delivered > stream["state"]["last_seq"]:
        stream = await stream_info(connection)  # It may only have grown since it was read.

    highest_seen = max([delivered, *(message.sequence for message in seen_messages)])
    is_lost: bool = highest_seen > stream["state"]["last_seq"]
    # Comparing times downloads messages, so do it only once for each connection. A broker that loses data is unavailable
    # meanwhile, so a connection whose calls have kept working has missed no loss.
    if not is_lost and subscription not in connection.prepared.checked_for_loss:
        is_lost = any([await _is_replaced(connection, stream, message) for message in seen_messages])
    if is_lost and delivered:  # A consumer that has delivered nothing cannot skip anything.
        since = min((message.stored_at for message in seen_messages), default=0)
        await _move_back(connection, stream, consumer, since)
    connection.prepared.checked_for_loss.add(subscription)
    return is_lost


def _parse_broker_ids(broker_ids: Sequence[str], stream_name: str) -> set[_SeenMessage]:
    """Parse ids of the form "stream:sequence:time". Ignore those of other streams, which STREAM may have named before."""
    messages = set()
    for broker_id in broker_ids:
        name, *numbers = broker_id.rsplit(":", 2)
        if name == stream_name:
            messages.add(_SeenMessage(sequence=int(numbers[0]), stored_at=int(numbers[1])))
    return messages


async def _is_replaced(connection: NatsConnection, stream: dict[str, Any], message: _SeenMessage) -> bool:
    """Return whether the stream has lost the message and given its sequence to another, which has a different time."""
    if not message.sequence:  # The stream was empty then, so only a later time of creation shows a loss.
        return nanoseconds(stream["created"]) > message.stored_at + CREATED_TOLERANCE
    # A message that is deleted or may not be read proves no loss.
    return await _stored_at(connection, message.sequence) not in {None, message.stored_at}


async def _stored_at(connection: NatsConnection, sequence: int) -> int | None:
    """Return when a message was stored, or None if it has been deleted or the user may not read it."""
    try:
        call = f"STREAM.MSG.GET.{connection.config.stream}"
        answer = await connection.api(call, {"seq": sequence}, missing=MESSAGE_NOT_FOUND)
    except Forbidden:
        return None
    return nanoseconds(answer["message"]["time"]) if answer else None


async def _move_back(connection: NatsConnection, stream: dict[str, Any], consumer: dict[str, Any], since: int) -> None:
    """
    Replace the consumer, since its position cannot be changed. `since` is a time before the loss.

    Starting at the oldest message would also lose nothing, and happens if this process dies between the two requests.
    That would delay new messages, though, and repeat those whose ids the database does not have.
    """
    floor = consumer["ack_floor"]["stream_seq"]
    start: dict[str, Any]
    # With another retention, the stream deletes acknowledged messages, and with a floor of 0, there are none to skip.
    if stream["config"]["retention"] != "limits" or not floor:
        start = {"deliver_policy": "all"}
    elif (stored_at := await _stored_at(connection, floor)) is not None and stored_at <= since:
        # The message at the floor is from before the loss, so the floor still holds.
        start = {"deliver_policy": "by_start_sequence", "opt_start_seq": floor + 1}
    elif stored_at is None and floor <= stream["state"]["last_seq"]:
        # That message is deleted or may not be read, so nothing shows whether the floor still holds.
        start = {"deliver_policy": "all"}
    else:  # The floor is in the lost part, so all older messages that remain have been acknowledged.
        seconds, fraction = divmod(since + 1, NANOSECONDS)
        start_time = f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%S}.{fraction:09d}Z"
        start = {"deliver_policy": "by_start_time", "opt_start_time": start_time}
    options = {name: value for name, value in consumer["config"].items() if not name.startswith("opt_start_")}
    call = f"CONSUMER.DELETE.{connection.config.stream}.{consumer['name']}"
    await connection.api(call, missing=CONSUMER_NOT_FOUND)
    await save_consumer(connection, options | start)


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
            return [
                BrokerSubscription(consumer["name"], consumer["config"].get("filter_subject") or ">")
                for consumer in consumers
            ]


def nanoseconds(timestamp: str) -> int:
    """Convert a time in the server's format to nanoseconds since 1970. `datetime` would keep only microseconds."""
    fraction = re.search(r"\.(\d+)", timestamp)
    seconds = int(datetime.fromisoformat(timestamp).replace(microsecond=0).timestamp())
    return seconds * NANOSECONDS + (int(fraction[1].ljust(9, "0")) if fraction else 0)


def _limit(value: int) -> int | None:
    return value if value > 0 else None  # To JetStream, 0 and -1 mean unlimited.


async def stream_info(connection: NatsConnection) -> dict[str, Any]:
    """Return the stream's configuration and state. Create a missing stream, but never change an existing one."""
    config = connection.config
    info = await connection.api(f"STREAM.INFO.{config.stream}", missing=STREAM_NOT_FOUND)
    if not info:
        options = {
            "name": config.stream,
            "subjects": [f"{config.prefix}.>"],
            "storage": "file",
            "num_replicas": config.replicas,
            "max_age": int(config.max_age * NANOSECONDS),
        }
        info = await connection.api(f"STREAM.CREATE.{config.stream}", options)
    _require_leader(info, f"The stream {config.stream!r}")
    connection.prepared.has_stream = True
    return info


def _require_leader(info: dict[str, Any], name: str) -> None:
    """Refuse the answer of a replica that has no leader. Its sequences may be behind, which would look like a loss."""
    if info.get("cluster", {}).get("replicas") and not info["cluster"].get("leader"):
        raise BrokerUnavailable(f"{name} has no leader. The cluster may have lost its quorum.")


def _without_lossy_options(options: dict[str, Any]) -> dict[str, Any]:
    """Return a consumer's options without those that give up on messages, omit their bodies or delete the consumer."""
    harmful_options = ("backoff", "headers_only", "inactive_threshold")
    return {name: value for name, value in options.items() if name not in harmful_options} | {"max_deliver": -1}


def _consumer_options(connection: NatsConnection, subscription: BrokerSubscription) -> dict[str, Any]:
    return {
        "durable_name": subscription.name,
        "filter_subject": subscription.subject,
        "ack_policy": "explicit",
        "ack_wait": int(connection.config.ack_wait * NANOSECONDS),
        "max_deliver": -1,
    }


async def consumer_info(connection: NatsConnection, subscription: BrokerSubscription) -> dict[str, Any]:
    """Return the consumer's configuration and state. Create a missing consumer."""
    call = f"CONSUMER.INFO.{connection.config.stream}.{subscription.name}"
    info = await connection.api(call, missing=CONSUMER_NOT_FOUND)
    if not info:
        defaults = {"deliver_policy": "all", "max_ack_pending": MAX_UNACKNOWLEDGED, "max_waiting": MAX_WAITING_FETCHES}
        info = await save_consumer(connection, defaults | _consumer_options(connection, subscription))
    _require_leader(info, f"The consumer {subscription.name!r}")
    return info


async def _prepare_consumer(connection: NatsConnection, subscription: BrokerSubscription) -> dict[str, Any]:
    """Make sure that the consumer exists, matches the settings and never gives up on a message. Return its options."""
    await stream_info(connection)
    options: dict[str, Any] = (await consumer_info(connection, subscription))["config"]
    new_options = _without_lossy_options(options) | _consumer_options(connection, subscription)
    if new_options != options:
        options = (await save_consumer(connection, new_options))["config"]
    connection.prepared.consumer_options[subscription] = options
    return options


async def save_consumer(connection: NatsConnection, options: dict[str, Any]) -> dict[str, Any]:
    """Create or update a consumer. Lower each option that exceeds a limit of the server or account."""
    stream = connection.config.stream
    name = f"{stream}.{options['durable_name']}"
    body = {"stream_name": stream, "config": options}
    try:
        # This call has the filter in its subject, so permissions can limit which messages the consumer reads. A user
        # may be permitted only the other call, which accepts any filter.
        if subject := options.get("filter_subject"):
            with suppress(Forbidden):
                return await connection.api(f"CONSUMER.CREATE.{name}.{subject}", body)
        return await connection.api(f"CONSUMER.DURABLE.CREATE.{name}", body)
    except Refused as error:
        option = LIMITED_OPTIONS.get(error.code)
        limit = re.search(r"limit of (\d+)", error.reason)
        # If the option already has the limit's value, another try would be refused again, endlessly.
        if option is None or limit is None or options.get(option) == int(limit[1]):
            raise
        return await save_consumer(connection, options | {option: int(limit[1])})
