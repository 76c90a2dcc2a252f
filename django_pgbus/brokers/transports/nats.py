"""
The transport for NATS JetStream.

nats-py is asynchronous, so each transport runs an event loop in a thread of its own. Callers wait for that loop.

In JetStream's terms, the stream stores the messages, and a consumer is the read position of one subscription.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextvars
import random
import threading
from collections.abc import Awaitable, Callable, Iterator, Sequence
from functools import partial
from importlib.util import find_spec
from typing import Final, TypeVar

from django.core.exceptions import ImproperlyConfigured

from django_pgbus.brokers.config import BrokerConfig, BrokerSubscription
from django_pgbus.brokers.transports import jetstream
from django_pgbus.brokers.transports.base import BrokerStatus, Incoming, Outgoing, SendResult, Transport
from django_pgbus.brokers.transports.nats_connection import (
    CLOSE_SECONDS,
    NatsConnection,
    NoResponders,
    Prepared,
    StaleLimit,
    describe,
)
from django_pgbus.exceptions import BrokerUnavailable
from django_pgbus.runtime.execution.scope import outside_job

T = TypeVar("T")

# A larger send is split, so that the write buffer stays small.
MAX_CHUNK_MESSAGES: Final = 1000
MAX_CHUNK_BYTES: Final = 4 << 20
# TIMEOUT limits how long the server may be silent. A call whose data keeps moving gets this much longer.
MAX_TRANSFER_SECONDS: Final = 300.0


class NatsTransport(Transport):
    """Connects on first use, and again after any failure, trying each of `SERVERS` in turn."""

    def __init__(self, config: BrokerConfig) -> None:
        super().__init__(config)
        if config.credentials_file and find_spec("nkeys") is None:
            raise ImproperlyConfigured('CREDENTIALS_FILE requires the nkeys package: pip install "nats-py[nkeys]".')
        self._lock = threading.Lock()
        self._thread: _LoopThread | None = None

    def send(self, messages: Sequence[Outgoing]) -> list[SendResult]:
        """Return once the stream has stored or rejected each message. A chunk is sent after the previous one's answers."""
        return [result for chunk in _chunks(messages) for result in self._call(jetstream.send, chunk)]

    def fetch(self, subscription: BrokerSubscription, limit: int, timeout: float) -> list[Incoming]:
        """Return fewer than `limit` messages if the consumer's limits or the speed of the link demand it."""
        if limit < 1:
            return []
        return self._call(jetstream.fetch, subscription, limit, timeout, extra_seconds=timeout)

    def acknowledge(self, messages: Sequence[Incoming]) -> None:
        """Return once the server has confirmed the acknowledgements."""
        if messages:
            self._call(jetstream.acknowledge, messages)

    def status(self, subscription: BrokerSubscription | None = None) -> BrokerStatus:
        """Ask the server for the state of the stream and the consumer. Create them if they are missing."""
        return self._call(jetstream.status, subscription)

    def claim(self, subscription: BrokerSubscription, identity: str, *, force: bool = False) -> bool:
        """Record a database's identity as the consumer's owner. Return False if it has another, unless `force` is true."""
        return self._call(partial(jetstream.claim, force=force), subscription, identity)

    def recover(self, subscription: BrokerSubscription, seen: Sequence[str]) -> bool:
        """
        Return whether the stream has lost messages, as after a restore. If so, move the consumer back so that it skips none.

        `seen` has the `broker_id` of messages that the stream once had.
        """
        return self._call(jetstream.recover, subscription, seen)

    def subscriptions(self) -> list[BrokerSubscription] | None:
        """List the stream's consumers, or return None if the stream does not exist."""
        return self._call(jetstream.subscriptions)

    def close(self) -> None:
        """Close the connection and end the thread. Calls in progress raise `BrokerUnavailable`."""
        with self._lock:
            thread, self._thread = self._thread, None
        if thread is not None:
            thread.stop()

    def _call(self, operation: Callable[..., Awaitable[T]], *args: object, extra_seconds: float = 0) -> T:
        # This limit is a last resort. Connecting and waiting for an answer each have their own limit of TIMEOUT.
        seconds = 2 * self.config.timeout + extra_seconds + MAX_TRANSFER_SECONDS
        with self._lock:
            if self._thread is None:
                # The thread serves all jobs, so it must not be stopped with the one that first needs it.
                self._thread = outside_job(lambda: _LoopThread(self.config))
            call = self._thread.call(lambda connection: operation(connection, *args))
            # An empty context keeps the caller's job and trace out of the connection's long-lived tasks.
            future = contextvars.Context().run(asyncio.run_coroutine_threadsafe, call, self._thread.loop)
        try:
            result = future.result(seconds)
        except concurrent.futures.CancelledError:
            result = BrokerUnavailable("The transport was closed.")
        except TimeoutError:
            result = BrokerUnavailable(f"No answer within {seconds:g} s.")
        finally:
            future.cancel()
        if isinstance(result, BrokerUnavailable):
            # This exception has no cause or context, since the locals of nats-py's frames hold credentials.
            reason = self.config.without_credentials(result.reason, mask="********")
            raise BrokerUnavailable(f"Broker {self.config.alias!r}: {reason}")
        return result


class _LoopThread:
    """Holds the current connection. Other threads may only call `stop()`, or submit `call()` to `loop`."""

    def __init__(self, config: BrokerConfig) -> None:
        self.config = config
        self.loop = asyncio.new_event_loop()
        # Every failure reaches a caller. asyncio's own log record would add a traceback through nats-py.
        self.loop.set_exception_handler(lambda loop, context: None)
        self._servers = random.sample(config.servers, len(config.servers))  # Spread the processes over the servers.
        self._connection: NatsConnection | None = None
        self._connecting: asyncio.Task[NatsConnection] | None = None
        self._stopping = asyncio.Event()
        self._thread = threading.Thread(target=self._run, name=f"pgbus-broker-{config.alias}", daemon=True)
        self._thread.start()

    def stop(self) -> None:
        self.loop.call_soon_threadsafe(self._stopping.set)
        self._thread.join(5 * CLOSE_SECONDS)

    def _run(self) -> None:
        with asyncio.Runner(loop_factory=lambda: self.loop) as runner:  # It cancels the remaining calls when it ends.
            runner.run(self._serve())

    async def _serve(self) -> None:
        await self._stopping.wait()
        if self._connecting is not None:
            self._connecting.cancel()
        if self._connection is not None:
            await self._connection.close()

    async def call(self, operation: Callable[[NatsConnection], Awaitable[T]]) -> T | BrokerUnavailable:
        """Run an operation on the current connection. A failure is returned, not raised."""
        try:
            connection = await self._connected()
        except Exception as error:
            return BrokerUnavailable(describe(error))
        connection.calls += 1
        try:
            try:
                return await operation(connection)
            except NoResponders:  # The stream or consumer may have been deleted or changed.
                connection.prepared = Prepared()
                return await operation(connection)
        except Exception as error:
            # This server may be cut off from the rest of its cluster, so the next call tries another.
            if self._connection is connection:
                self._connection = None
            # Repeat the send on a new connection, which learns the current size limit.
            if isinstance(error, StaleLimit):
                return await self.call(operation)
            if not isinstance(error, TimeoutError):
                return BrokerUnavailable(describe(error))
            cause = describe(connection.last_error) if connection.last_error else "the cluster may have lost its quorum"
            return BrokerUnavailable(f"No answer within {self.config.timeout:g} s ({cause}).")
        finally:
            connection.calls -= 1
            connection.is_new = False
            # The last call that uses an abandoned connection closes it.
            if connection is not self._connection and not connection.calls:
                await connection.close()

    async def _connected(self) -> NatsConnection:
        if self._connection is not None and self._connection.client.is_connected:
            return self._connection
        if self._connecting is None or self._connecting.done():  # Concurrent calls share one attempt.
            self._connecting = asyncio.create_task(self._connect())
        return await asyncio.shield(self._connecting)

    async def _connect(self) -> NatsConnection:
        old_connection = self._connection
        self._connection = None
        if old_connection is not None:
            await old_connection.close()
        failures = []
        for _ in range(len(self._servers)):
            # Rotate the list, so that the next connection starts with the server after this one.
            server = self._servers.pop(0)
            self._servers.append(server)
            connection = NatsConnection(self.config)
            try:
                await connection.open(server, self.config.timeout / len(self._servers))
            except BrokerUnavailable as error:
                failures.append(f"{server} ({error.reason})")
            else:
                self._connection = connection
                return connection
        raise BrokerUnavailable(f"Cannot connect to {', '.join(sorted(failures))}.")


def _chunks(messages: Sequence[Outgoing]) -> Iterator[Sequence[Outgoing]]:
    start = size = 0
    for end, message in enumerate(messages, 1):
        size += len(message.body)
        if end - start >= MAX_CHUNK_MESSAGES or size >= MAX_CHUNK_BYTES or end == len(messages):
            yield messages[start:end]
            start = end
            size = 0
