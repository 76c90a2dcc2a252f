"""The kombu transport behind `pgbus://`."""

from __future__ import annotations

from typing import Any

from kombu.transport import virtual

from django_pgbus.contrib.celery import control, sending


class Channel(virtual.Channel):  # type: ignore[misc]
    """Stores task messages as jobs, and answers control commands from the database."""

    body_encoding = None  # Bodies stay as the serializer wrote them.

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.replies: dict[str, list[dict[str, Any]]] = {}  # the answers to control commands, by reply queue

    def basic_publish(self, message: dict[str, Any], exchange: str, routing_key: str, **kwargs: Any) -> None:
        """Store a task message, or carry out a control command."""
        self._inplace_augment_message(message, exchange, routing_key)
        if exchange.endswith(".pidbox"):
            control.handle(self, message)
            return
        for queue in self._lookup(exchange, routing_key):
            sending.send(queue, message)

    def _get(self, queue: str, timeout: float | None = None) -> dict[str, Any]:
        if not self.replies.get(queue):
            raise virtual.Empty
        return self.replies[queue].pop(0)

    def _purge(self, queue: str) -> int:
        return len(self.replies.pop(queue, ()))


class Transport(virtual.Transport):  # type: ignore[misc]
    """Uses Django's connection to the pgbus database, and so has no connection of its own."""

    Channel = Channel
    driver_type = driver_name = "pgbus"
