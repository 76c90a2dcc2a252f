"""
The kombu transport behind `pgbus://`, through which Celery publishes each message.

A task message becomes a job. A message to an exchange whose name ends in ".pidbox" is a control command, such as `revoke`
or `ping`. The sender carries it out itself, and then reads the replies from a ".pidbox" queue.
"""

from __future__ import annotations

import threading
from typing import Any, Final

from celery import signals
from django.core.exceptions import ImproperlyConfigured
from kombu import serialization
from kombu.common import Broadcast, maybe_declare
from kombu.transport import virtual

from django_pgbus.compat import TASK_MAX_PRIORITY
from django_pgbus.contrib.celery import caller, connecting, control, receiving, sending, url
from django_pgbus.contrib.celery.errors import as_send_errors
from django_pgbus.exceptions import InvalidQueue

# The replies to this thread's latest control command. Celery publishes it on one channel and reads them from another.
_local: Final = threading.local()


class Channel(receiving.Channel):
    """Stores task messages as jobs, and answers control commands from the database."""

    body_encoding = None  # Bodies stay as the serializer wrote them.

    @as_send_errors()
    def basic_publish(self, message: dict[str, Any], exchange: str, routing_key: str, **kwargs: Any) -> None:
        """Store a task message, or carry out a control command."""
        # This adds the exchange and the routing key to `delivery_info`, as for any virtual transport of kombu.
        # Test: test_running.py::test_the_request_is_complete
        self._inplace_augment_message(message, exchange, routing_key)
        if exchange.endswith(".pidbox"):
            self._run_command(message)
            return
        sender = caller.find()
        if exchange == sender.app.conf.event_exchange:
            return  # Nothing can listen to Celery's monitoring events.
        priority = max(int(message["properties"].get("priority") or 0), 0)
        # Higher priorities run first, as on RabbitMQ. These options exist only for Redis, where lower ones do.
        is_reversed = {"priority_steps", "queue_order_strategy"} & self.connection.client.transport_options.keys()
        priority = min(priority, TASK_MAX_PRIORITY)
        for queue in self._queues(sender.app, exchange, routing_key):
            sending.send(queue, message, -priority if is_reversed else priority, sender)

    def _queues(self, app: Any, exchange: str, routing_key: str) -> list[str]:
        """Return the queues that a message is routed to. Bind the app's queues first, as Celery's workers would have."""
        if exchange:  # Without one, the routing key is the queue's name.
            for queue in list(app.amqp.queues.values()):
                if not isinstance(queue, Broadcast):
                    maybe_declare(queue, self)
        # `_lookup()` returns the names of the bound queues whose routing key matches.
        # Test: test_sending.py::test_exchanges_route_to_every_bound_queue
        queues = sorted(filter(None, self._lookup(exchange, routing_key)))
        if not queues or any(queue.startswith("bcast.") for queue in queues):
            raise InvalidQueue(
                f"No queue is bound to the exchange {exchange!r} with the routing key {routing_key!r}. Add one to "
                "task_queues. The pgbus broker does not support Broadcast queues."
            )
        return queues

    def typeof(self, exchange: str, default: str = "direct") -> Any:
        """Return the router of an exchange."""
        try:
            return super().typeof(exchange, default)
        except KeyError as error:
            raise InvalidQueue(f"The exchange {exchange!r} must be direct, topic or fanout, got {error}.") from None

    def _run_command(self, message: dict[str, Any]) -> None:
        command = serialization.loads(message["body"], message["content-type"], message["content-encoding"], force=True)
        if "method" not in command:
            return  # It is the reply of a `celery worker` that reads from another broker. Nothing can receive it here.
        replies = connecting.call(control.replies, command["method"], command["arguments"], command["destination"])
        serializer = serialization.registry.type_to_name[message["content-type"]]
        # kombu needs a unique tag on each message that it delivers, and fetches a queue's next message with `_get()`.
        # Test: test_control.py::test_ping_lists_the_live_workers_that_run_celery_jobs
        _local.replies = [
            self.prepare_message(
                body, 0, content_type, encoding, properties={"delivery_tag": self._next_delivery_tag()}
            )
            for content_type, encoding, body in (serialization.dumps(reply, serializer) for reply in replies)
        ]

    def _get(self, queue: str, timeout: float | None = None) -> Any:
        if not (queue.endswith(".pidbox") and getattr(_local, "replies", None)):
            raise virtual.Empty
        return _local.replies.pop(0)

    def after_reply_message_received(self, queue: str) -> None:
        """Keep the reply queue, because deleting a queue purges it."""

    def queue_declare(self, queue: Any = None, *, passive: bool = False, **kwargs: Any) -> Any:
        """Declare a queue and count its waiting jobs. The declaration that precedes a send counts nothing."""
        declaration = super().queue_declare(queue, passive, **kwargs)
        if not passive and caller.is_setting_up_queue():
            return declaration
        count = connecting.call(control.size, sending.queue_name(declaration.queue))
        return declaration._replace(message_count=count)

    def queue_delete(self, queue: str, if_unused: bool = False, if_empty: bool = False, **kwargs: Any) -> None:  # noqa: FBT001, FBT002
        """Purge a queue. With `if_empty`, do nothing: a queue that counts as empty may have delayed jobs to lose."""
        if not if_empty:
            super().queue_delete(queue, if_unused, **kwargs)

    def _purge(self, queue: str) -> Any:
        # kombu calls this for `queue_purge()`, and returns its number.
        # Test: test_control.py::test_purge_cancels_only_the_waiting_celery_jobs_of_a_queue
        return connecting.call(control.purge, sending.queue_name(queue))


class Transport(receiving.Transport):
    """Stands for the pgbus database. `connecting.py` chooses a connection for each statement."""

    Channel = Channel
    driver_type = driver_name = "pgbus"
    default_connection_params: dict[str, Any] = {}  # With a default host, kombu warns that the URL lacks one.

    def establish_connection(self) -> Any:
        """Refuse a URL that names another database, because its messages would silently go to ours."""
        if problem := url.address_problem(self.client.hostname, self.client.port, self.client.virtual_host):
            raise ImproperlyConfigured(problem)
        return super().establish_connection()


@signals.worker_init.connect  # type: ignore[untyped-decorator]
def _refuse_celery_worker(sender: Any, **kwargs: Any) -> None:
    """Stop `celery worker`, which would never receive a task. Celery would only log any other exception."""
    from celery.worker import WorkController

    if isinstance(sender, WorkController) and isinstance(sender.app.connection_for_read().transport, Transport):
        raise SystemExit("`celery worker` cannot read from the pgbus broker. Run `python manage.py runworker` instead.")
