"""
Carry out `celery migrate`, which moves waiting messages from a source broker to a destination, if either is `pgbus://`.

Celery's own loop ignores `broker_transport_options`, routes each message again, copies the last one of `--limit`, stops
for good at a message that is refused, and can lose a message from Redis when it is interrupted. The command has no hook,
so the first pgbus channel that it opens does the work and exits, before Celery has read a message.

Queues are read by generators that yield after each message, so that the command can stop there.
"""

from __future__ import annotations

import contextlib
import signal
import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, Final
from urllib.parse import unquote

import click
from celery.contrib.migrate import prepare_queues, republish
from celery.utils.text import str_to_list
from django.db import Error as DatabaseError
from kombu import Consumer, Producer, Queue
from kombu.exceptions import OperationalError

from django_pgbus.conf import get_settings
from django_pgbus.contrib.celery import rabbitmq
from django_pgbus.contrib.celery import receiving_sql as sql
from django_pgbus.contrib.celery.compatibility import unsupported
from django_pgbus.contrib.celery.lookup import import_tasks
from django_pgbus.contrib.celery.redis_source import RedisSource

OPTIONS: Final = frozenset({"source", "destination", "ack_messages", "queues", "tasks", "limit", "timeout", "forever"})
POLL_SECONDS: Final = 1.0
MAX_SHOWN_REFUSALS: Final = 20


def run_and_exit_if_celery_migrate() -> None:
    """
    If this process is `celery migrate`, move the messages and exit.

    This relies on the command's name in click's context, and on the names of its options.
    Test: test_changed_internals.py::test_migrate_is_refused_if_it_lacks_an_option
    """
    context = click.get_current_context(silent=True)
    if context is None or context.command.name != "migrate" or __name__ in context.meta:
        return
    if missing_options := sorted(OPTIONS - context.params.keys()):
        if not getattr(context.command.callback, "__module__", "").startswith("celery."):  # another program's command
            return
        raise click.ClickException(
            str(unsupported(f"migrate lacks the options {missing_options}, so nothing was moved"))
        )
    context.meta[__name__] = True  # The channels that the migration opens must not take over again.
    if not context.params["ack_messages"]:
        raise click.ClickException(
            "Pass --ack-messages. Without it, the messages would be copied, and each task would run on both brokers."
        )
    context.exit(Migration(context.obj.app, context.params).run())


class Migration:
    """One run of the command, with its options."""

    def __init__(self, app: Any, options: dict[str, Any]) -> None:
        self.app = app
        self.options = options
        self.source = app.connection_for_read(options["source"])
        # Without a confirmation, a job would be deleted before RabbitMQ has its message.
        self.destination = app.connection_for_write(options["destination"], transport_options={"confirm_publish": True})
        # In -Q, a colon renames a queue. A name that contains one is percent-encoded, as pgbus shows it.
        new_names = {unquote(old): unquote(new) for old, new in prepare_queues(options["queues"]).items()}
        self.queues: dict[str, str] = new_names or {name: name for name in app.amqp.queues}
        self.tasks = set(str_to_list(options["tasks"]) or ())
        self.moved_count = 0
        self.delayed_count = 0  # left in RabbitMQ's delay queues
        self.refusals: dict[str, None] = {}  # an ordered set, because each pass meets them again
        self.stop_signal = 0
        self.outage_errors = (
            DatabaseError,
            OperationalError,
            *self.source.connection_errors,
            *self.source.channel_errors,
            *self.destination.connection_errors,
            *self.destination.channel_errors,
        )

    def run(self) -> int:
        """Move the messages, report what is left, and return the exit code."""
        if _is_pgbus(self.source) and _is_pgbus(self.destination) and self.queues.keys() & self.queues.values():
            raise click.ClickException("Both brokers are pgbus://. Name another broker, or other queues: -Q old:new.")
        try:
            with self.source, self.destination, self._stopping_between_messages():
                self.producer = Producer(self.destination.default_channel, auto_declare=False)
                if not _is_pgbus(self.destination):
                    for name in self.queues.values():
                        self._queue(name)(self.producer.channel).declare()
                self.router = rabbitmq.DelayRouter(self.app, self.destination)
                remaining = self._move_all()
        except self.outage_errors as error:
            raise click.ClickException(
                f"Stopped after {self.moved_count} message(s), and lost none. Fix this error and run the command "
                f"again: {error}"
            ) from error
        click.echo(f"Moved {self.moved_count} messages from the queues {', '.join(self.queues)}.")
        for line in remaining:
            click.echo(f"Left on the source: {line}.")
        if self.delayed_count:
            click.echo(
                f"Left on the source: {self.delayed_count} delayed task(s) in the queues celery_delayed_*. Run the command "
                "again with all your queues in -Q. A task whose routing key fits several queues moves only once it is due.",
                err=True,
            )
        for refusal in list(self.refusals)[:MAX_SHOWN_REFUSALS]:
            click.echo(refusal, err=True)
        if self.stop_signal:
            return 128 + self.stop_signal  # as a shell reports a process that a signal has ended
        return 1 if self.refusals or self.delayed_count else 0

    def _move_all(self) -> list[str]:
        """Move messages until the command should end. Return descriptions of what is left, if the source can tell."""
        channel = self.source.default_channel
        if self.source.transport.driver_type == "redis":
            return self._move_from_redis(channel)
        if rabbitmq.is_rabbitmq(self.source):
            return self._move_from_rabbitmq()
        with self._consuming(list(self.queues)):
            self._repeat(self._drain)
        rows = sql.REMAINING.rows() if _is_pgbus(self.source) else []
        return [f"{row.jobs} {row.state} in the queue {row.queue}" for row in rows]

    def _move_from_redis(self, channel: Any) -> list[str]:
        # kombu drops a message that it restores to an unknown topic exchange.
        for queue in list(self.app.amqp.queues.values()):
            queue.exchange(channel).declare()
        redis = RedisSource(channel)
        redis.recover(list(self.queues))

        def one_pass() -> Iterator[None]:
            for name in self.queues:
                yield from redis.read(name, partial(self._move, name))

        self._repeat(one_pass)
        return list(redis.remaining())

    def _move_from_rabbitmq(self) -> list[str]:
        from django_pgbus.contrib.celery.findings import named_queues  # A process that only sends does not need it.

        queues_by_name = {name: self._queue(name) for name in self.queues}
        for queue in queues_by_name.values():
            queue(self.source.default_channel).declare()  # Reading a queue that does not exist would close the channel.
        rabbit = rabbitmq.RabbitSource(self.source, list({**self.app.amqp.queues, **queues_by_name}.values()))
        # RabbitMQ refuses to hand out single messages of some queues, which are read through a consumer instead.
        consumer_only_names = [name for name, queue in queues_by_name.items() if rabbitmq.needs_consumer(queue)]
        # All queues share RabbitMQ's delay queues, and a message that is read but not moved is held until the command ends.
        # With --forever, the delayed tasks of queues outside -Q would thus never run. So that mode skips the delay queues,
        # and moves a delayed task once it is due and has reached its own queue.
        delay_queues = [] if self.options["forever"] else rabbit.delay_queues

        def one_pass() -> Iterator[None]:
            for name in (*delay_queues, *queues_by_name):  # in the order in which a message passes through them
                yield from self._drain() if name in consumer_only_names else rabbit.read(name, self._move)

        with self._consuming(consumer_only_names):
            self._repeat(one_pass)
        self.delayed_count = rabbit.count_delayed()
        if get_settings().CELERY_APP:
            import_tasks()  # A task's options may name a queue.
        return list(rabbit.remaining(named_queues(self.app, self.app.tasks)))

    @contextlib.contextmanager
    def _consuming(self, names: list[str]) -> Iterator[None]:
        channel = self.source.default_channel
        with contextlib.ExitStack() as stack:
            for name in names:
                # on_message leaves the body encoded, so this process unpickles nothing.
                stack.enter_context(Consumer(channel, [self._queue(name)], on_message=partial(self._on_message, name)))
            yield

    def _repeat(self, one_pass: Callable[[], Iterator[None]]) -> None:
        """Read the queues until nothing has been moved for `--timeout` seconds, or in a whole pass."""
        last_moved_at = time.monotonic()
        while not self._must_stop():
            count_before = self.moved_count
            if any(self._must_stop() for _ in one_pass()):
                return
            if self.moved_count > count_before:
                last_moved_at = time.monotonic()
            elif self.options["forever"] or time.monotonic() - last_moved_at < (self.options["timeout"] or 0):
                time.sleep(POLL_SECONDS)
            else:
                return

    def _drain(self) -> Iterator[None]:
        with contextlib.suppress(TimeoutError):
            while True:
                self.source.drain_events(timeout=0 if _is_pgbus(self.source) else POLL_SECONDS)
                yield

    def _on_message(self, queue: str, message: Any) -> None:
        if not self._must_stop() and self._move(queue, lambda: message):
            message.ack()

    def _move(self, queue: str, read: Callable[[], Any]) -> bool:
        """
        Publish a message to its queue, and return False if it must stay on the source.

        `read` builds the message. It is called here so that a malformed message is refused like any other.
        """
        name = "a message"
        try:
            message = read()
            if queue not in self.queues or (self.tasks and message.headers.get("task") not in self.tasks):
                return False
            if "task" in message.headers:
                name = f"{message.headers['task']}[{message.headers.get('id')}]"
            if message.errors:  # kombu keeps the `sys.exc_info()` of each error that it met while reading the message.
                raise message.errors[0][1]
            exchange, routing_key = self.router.route(self.queues[queue], message.headers)
            republish(self.producer, message, exchange=exchange, routing_key=routing_key)
        except self.outage_errors:
            raise
        except Exception as error:
            self.refusals[f"Refused {name}, which stays in the queue {queue}: {type(error).__name__}: {error}"] = None
            return False
        self.moved_count += 1
        return True

    def _must_stop(self) -> bool:
        limit = self.options["limit"] or 0
        return bool(self.stop_signal) or 0 < limit <= self.moved_count

    def _queue(self, name: str) -> Any:
        """Return the app's queue, because RabbitMQ refuses a declaration with other arguments."""
        try:
            return self.app.amqp.queues[name]
        except KeyError:
            return Queue(name)

    @contextlib.contextmanager
    def _stopping_between_messages(self) -> Iterator[None]:
        """Let the first SIGINT or SIGTERM wait until the current message is on one broker only."""

        def restore() -> None:
            for number, handler in previous_handlers.items():
                signal.signal(number, handler)

        def stop(number: int, frame: Any) -> None:
            self.stop_signal = number
            restore()

        previous_handlers = {number: signal.signal(number, stop) for number in (signal.SIGINT, signal.SIGTERM)}
        try:
            yield
        finally:
            restore()


def _is_pgbus(connection: Any) -> bool:
    return bool(connection.transport.driver_type == "pgbus")
