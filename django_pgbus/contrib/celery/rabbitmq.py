"""
Read from RabbitMQ for `celery migrate`, and route delayed tasks back to it.

With quorum queues, a Celery worker that holds a few tasks with an `eta` receives no others. Such tasks therefore wait in 28
delay queues, which all of the app's queues share. The routing key starts with the seconds to wait, one bit for each of
those queues, and a message passes through them from the highest to the lowest. This is kombu's `native_delayed_delivery`.
Test: test_moving_rabbitmq.py::test_delayed_tasks_go_there_and_back
"""

from __future__ import annotations

import copy
import re
from collections import Counter
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from functools import partial
from typing import Any, Final
from urllib.parse import quote

from django_pgbus.contrib.celery import payloads

LEVELS: Final = 28
DELAY_QUEUES: Final = tuple(f"celery_delayed_{level}" for level in reversed(range(LEVELS)))
DELIVERY_EXCHANGE: Final = "celery_delayed_delivery"
DELIVERY_COUNT: Final = "x-delivery-count"  # Only a quorum queue sets this header.
# RabbitMQ's record of a message's way. If a message came back with it, RabbitMQ could take that for a cycle.
BROKER_HEADERS: Final = (DELIVERY_COUNT, "x-death", "x-first-death-", "x-last-death-")
NOT_FOUND: Final = 404


class RabbitSource:
    """
    Takes messages one at a time. Those that stay are unacknowledged until the connection closes.

    A consumer would also receive messages beyond `--limit`. Each message that is received but stays counts as a delivery,
    and by default a quorum queue drops a message after 20 of those.
    """

    def __init__(self, connection: Any, queues: list[Any]) -> None:
        self.connection = connection
        self.channel = connection.default_channel
        self.queues = queues
        self.delay_queues = [name for name in DELAY_QUEUES if self._counts(name)]
        self.unacknowledged: Counter[str] = Counter()

    def read(self, name: str, move: Callable[[str, Callable[[], Any]], bool]) -> Iterator[None]:
        """Offer each message of a queue to `move`, with the queue that it is meant for. Yield after each."""
        while (amqp_message := self.channel.basic_get(name)) is not None:
            headers = amqp_message.headers or {}
            amqp_message.properties["application_headers"] = {
                key: value for key, value in headers.items() if not key.startswith(BROKER_HEADERS)
            }
            target = self._target(amqp_message.delivery_info["routing_key"]) if name in DELAY_QUEUES else name
            if target and move(target, partial(self._message, amqp_message)):
                self.channel.basic_ack(amqp_message.delivery_tag)
            elif headers.get(DELIVERY_COUNT) and name not in DELAY_QUEUES:
                # The message stays, but a quorum queue has delivered it before, and by default drops it after 20 deliveries.
                # Replace it with a copy, which starts a new count. The copy lacks the header, so this loop does not copy
                # it again. A delay queue needs no copy: at the limit, it passes the message on instead of dropping it.
                self.channel.basic_publish_confirm(amqp_message, routing_key=name)
                self.channel.basic_ack(amqp_message.delivery_tag)
            else:  # RabbitMQ does not hand this message out again until the connection closes.
                self.unacknowledged[name] += 1
            yield

    def remaining(self, routed_names: set[str]) -> Iterator[str]:
        """Describe what is left in the app's declared and routed queues. AMQP cannot list other queues."""
        for name in sorted(routed_names | {queue.name for queue in self.queues}):
            messages, consumers = self._counts(name) or (0, 0)
            if left_count := messages + self.unacknowledged[name]:
                yield f"{left_count} in the queue {name}"
            if consumers:
                yield f"any tasks that {consumers} worker(s) of the queue {name} hold. Stop them and run the command again"

    def count_delayed(self) -> int:
        """Return the number of messages that are left in the delay queues."""
        total = 0
        for name in self.delay_queues:
            messages, _ = self._counts(name) or (0, 0)
            total += messages + self.unacknowledged[name]
        return total

    def _message(self, amqp_message: Any) -> Any:
        """Return a kombu message with its own properties, because Celery's `republish()` changes them."""
        message = self.channel.message_to_python(amqp_message)
        message.headers, message.properties = copy.deepcopy((message.headers, message.properties))
        return message

    def _target(self, routing_key: str) -> str | None:
        """Return the queue of a delayed message, or None unless its routing key identifies exactly one."""
        key_without_delay = re.sub(rf"^(([01]\.){{{LEVELS}}})+", "", routing_key)
        exact_matches = [
            queue.name for queue in self.queues if key_without_delay in {_dedicated_key(queue.name), *_patterns(queue)}
        ]
        candidates = exact_matches or _receivers(self.queues, routing_key)
        return candidates[0] if len(candidates) == 1 else None

    def _counts(self, name: str) -> tuple[int, int] | None:
        """Return a queue's ready messages and consumers, or None if it does not exist."""
        with self.connection.channel() as channel:  # An error closes the channel.
            try:
                declaration = channel.queue_declare(name, passive=True)
            except self.connection.channel_errors as error:
                if error.reply_code != NOT_FOUND:
                    raise
                return None
        return declaration.message_count, declaration.consumer_count


class DelayRouter:
    """Sends tasks with an `eta` through the delay queues, if the destination is RabbitMQ with quorum queues."""

    def __init__(self, app: Any, connection: Any) -> None:
        self.connection = connection
        self.queues = list(app.amqp.queues.values())
        self.queue_type = app.conf.get("broker_native_delayed_delivery_queue_type")  # since Celery 5.5
        self.is_needed = is_rabbitmq(connection) and self.queue_type and any(map(_is_quorum, self.queues))
        self.bound_queues: set[str] = set()

    def route(self, queue: str, headers: dict[str, Any]) -> tuple[str, str]:
        """Return the exchange and the routing key that take a message to this queue and no other."""
        eta = payloads.time_in(headers, "eta") if self.is_needed else None
        if eta is None or (seconds := int((eta - datetime.now(UTC)).total_seconds())) < 1:
            return "", queue  # AMQP's nameless exchange delivers to the queue that the routing key names.
        from kombu.transport import native_delayed_delivery as delays

        key = delays.calculate_routing_key(min(seconds, 2**LEVELS - 1), _dedicated_key(queue))
        if other_queues := sorted(set(_receivers(self.queues, key)) - {queue}):
            raise ValueError(
                f"RabbitMQ would copy this delayed task to {', '.join(other_queues)}, whose routing key matches every task. "
                "Run the command again when the task is due, or leave it to `runworker`."
            )
        if not self.bound_queues:
            delays.declare_native_delayed_delivery_exchanges_and_queues(self.connection, self.queue_type)
        if queue not in self.bound_queues:
            self.connection.default_channel.queue_bind(queue, DELIVERY_EXCHANGE, f"#.{_dedicated_key(queue)}")
            self.bound_queues.add(queue)
        return DELAY_QUEUES[0], key


def is_rabbitmq(connection: Any) -> bool:
    """Return whether a kombu connection uses AMQP."""
    return bool(connection.transport.driver_type == "amqp")


def needs_consumer(queue: Any) -> bool:
    """Return whether RabbitMQ refuses to hand out single messages of this queue."""
    return _is_quorum(queue) and bool(queue.queue_arguments.get("x-single-active-consumer"))


def _is_quorum(queue: Any) -> bool:
    return bool((queue.queue_arguments or {}).get("x-queue-type") == "quorum")


def _dedicated_key(queue: str) -> str:
    """Return a one-word routing key for a queue. Celery's own key may be shared, and fails with a direct exchange."""
    return "pgbus-" + quote(queue, safe="").replace(".", "%2E")


def _patterns(queue: Any) -> list[str]:
    """Return the routing keys with which Celery's worker binds a queue to the delay queues."""
    bindings = [queue] if queue.exchange else queue.bindings
    return [binding.routing_key for binding in bindings if binding.exchange.type != "direct"]


def _receivers(queues: list[Any], routing_key: str) -> list[str]:
    """Return the queues to which Celery's bindings deliver a delayed message. They match the end of its key."""

    def matches(pattern: str) -> bool:
        # In AMQP's patterns, "*" stands for one word of the key, and "#" for any number of them.
        words = ({"*": r"\.[^.]*", "#": r"(\..*)?"}.get(word, re.escape(f".{word}")) for word in pattern.split("."))
        return re.search("".join(words) + "$", routing_key) is not None

    return [queue.name for queue in queues if any(map(matches, _patterns(queue)))]
