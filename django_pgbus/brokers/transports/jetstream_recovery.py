"""
Notice that a JetStream stream has lost messages, and keep its consumer from skipping new ones.

After a power cut or a restore, a stream issues sequences again that its consumer has already passed. A sequence together
with the time at which it was stored identifies a message, so comparing the time shows a loss even if the stream has since
grown past its former end.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any, Final

from django_pgbus.brokers.config import BrokerSubscription
from django_pgbus.brokers.transports import jetstream
from django_pgbus.brokers.transports.nats_connection import Forbidden, NatsConnection

MESSAGE_NOT_FOUND: Final = 10037
CREATED_TOLERANCE: Final = 10**8  # nanoseconds; the time on disk is slightly later than the one that is first reported


async def recover(connection: NatsConnection, subscription: BrokerSubscription, seen: Sequence[str]) -> bool:
    """Return whether the stream has lost messages. If so, move the consumer back to the first that it may have missed."""
    names = [broker_id.rsplit(":", 2) for broker_id in seen]
    marks = {(int(name[1]), int(name[2])) for name in names if name[0] == connection.config.stream}
    stream = await jetstream.stream_info(connection)
    consumer = await jetstream.consumer_info(connection, subscription)
    if consumer["delivered"]["stream_seq"] > stream["state"]["last_seq"]:
        stream = await jetstream.stream_info(connection)  # It may only have grown since it was read.
    is_lost: bool = max([consumer["delivered"]["stream_seq"], *(seq for seq, _ in marks)]) > stream["state"]["last_seq"]
    # Comparing times downloads messages. Once per connection is enough, because a loss interrupts the connection's calls.
    if not is_lost and ("compared", subscription) not in connection.prepared:
        is_lost = any([await _is_replaced(connection, stream, *mark) for mark in marks])
    if is_lost and consumer["delivered"]["stream_seq"]:
        await _move_back(connection, stream, consumer, min((stored_at for _, stored_at in marks), default=0))
    connection.prepared["compared", subscription] = True
    return is_lost


async def _is_replaced(connection: NatsConnection, stream: dict[str, Any], sequence: int, stored_at: int) -> bool:
    if not sequence:  # The stream was still empty, and `stored_at` is when it was created.
        return jetstream.nanoseconds(stream["created"]) > stored_at + CREATED_TOLERANCE
    return await _stored_at(connection, sequence) not in {None, stored_at}


async def _stored_at(connection: NatsConnection, sequence: int) -> int | None:
    """Return when a message was stored, or None if it has been deleted or the user may not read it."""
    try:
        call = f"STREAM.MSG.GET.{connection.config.stream}"
        found = await connection.api(call, {"seq": sequence}, missing=MESSAGE_NOT_FOUND)
    except Forbidden:
        return None
    return jetstream.nanoseconds(found["message"]["time"]) if found else None


async def _move_back(connection: NatsConnection, stream: dict[str, Any], consumer: dict[str, Any], since: int) -> None:
    """
    Replace the consumer, since its position cannot be changed. `since` is a time before the loss.

    Starting at the oldest message would also lose nothing, and happens if this process dies between the two requests.
    That would delay new messages, though, and repeat those whose ids the database does not have.
    """
    floor = consumer["ack_floor"]["stream_seq"]
    start: dict[str, Any]
    if stream["config"]["retention"] != "limits" or not floor:  # Such a stream keeps no acknowledged messages.
        start = {"deliver_policy": "all"}
    elif (stored_at := await _stored_at(connection, floor)) is not None and stored_at <= since:
        start = {"deliver_policy": "by_start_sequence", "opt_start_seq": floor + 1}
    elif stored_at is None and floor <= stream["state"]["last_seq"]:
        start = {"deliver_policy": "all"}
    else:  # The floor is in the lost part, so all older messages that remain have been acknowledged.
        seconds, fraction = divmod(since + 1, jetstream.NANOSECONDS)
        time = f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%S}.{fraction:09d}Z"
        start = {"deliver_policy": "by_start_time", "opt_start_time": time}
    options = {name: value for name, value in consumer["config"].items() if not name.startswith("opt_start_")}
    call = f"CONSUMER.DELETE.{connection.config.stream}.{consumer['name']}"
    await connection.api(call, missing=jetstream.CONSUMER_NOT_FOUND)
    await jetstream.save_consumer(connection, options | start)
