"""
One connection to a NATS server. Everything here runs in the transport's event loop.

nats-py's own reconnection is turned off, because it buffers messages during an outage and sends them after the caller
has been told that they failed. The transport opens a new connection instead.

Each request names a subject of its own, in NATS an "inbox", on which its replies arrive. `TIMEOUT` is the broker's setting
for how long the server may be silent.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import ssl
import time
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from django_pgbus.brokers.config import BrokerConfig, BrokerSubscription
from django_pgbus.exceptions import BrokerUnavailable

try:
    from nats.aio.client import Client, RawCredentials
    from nats.aio.msg import Msg
    from nats.protocol.parser import Parser
except ImportError as error:
    raise ImportError('The NATS transport requires nats-py: pip install "django-pgbus[nats]".') from error

CLOSE_SECONDS: Final = 1.0
POLL_SECONDS: Final = 0.1  # how often a call that has no answer yet looks for progress
FIRST_FETCH_BYTES: Final = 1 << 20
MIN_SERVER_VERSION: Final = (2, 10)  # Older servers can stall an inbox.


class NoResponders(BrokerUnavailable):
    """Nothing listens on a subject: its stream or consumer is missing, or has no leader."""


class Forbidden(BrokerUnavailable):
    """The user's NATS permissions do not allow a request."""


class StaleLimit(BrokerUnavailable):
    """A message exceeds the server's size limit. Only a new connection shows whether that limit has been raised."""


class Refused(BrokerUnavailable):
    """The JetStream API answered with an error, whose number is `code`."""

    code: int | None = None


class _CountingParser(Parser):
    """Counts the bytes that arrive, which show progress while a large message is incomplete."""

    received_bytes = 0

    async def parse(self, data: bytes = b"") -> None:
        self.received_bytes += len(data)
        await super().parse(data)


class _TolerantClient(Client):
    """
    Delivers messages whose subject or headers are malformed, and follows changes of the size limit.

    The server stores such messages, but they end nats-py's read loop, so one of them would block an inbox forever.
    """

    async def _process_info(self, info: dict[str, Any], *args: Any, **kwargs: Any) -> None:
        # An account's limit arrives after authentication, but nats-py reads only the limit in the server's greeting.
        if info.get("max_payload", 0) > 0:
            self._max_payload = info["max_payload"]
        await super()._process_info(info, *args, **kwargs)

    async def _process_headers(self, headers: bytes) -> dict[str, str] | None:
        try:
            return await super()._process_headers(headers)
        except (IndexError, ValueError):
            return None

    def _build_message(self, sid: int, subject: bytes, *args: Any) -> Any:
        if not subject.isascii():
            subject = subject.decode(errors="replace").encode()
        return super()._build_message(sid, subject, *args)


@dataclass(slots=True)
class Prepared:
    """What a connection has already checked on the server, so that later calls can skip those requests."""

    has_stream: bool = False
    consumer_options: dict[BrokerSubscription, dict[str, Any]] = field(default_factory=dict)
    checked_for_loss: set[BrokerSubscription] = field(default_factory=set)


class NatsConnection:
    """A nats-py client, and the calls that are waiting for its replies."""

    def __init__(self, config: BrokerConfig) -> None:
        self.config = config
        self.client: Client = _TolerantClient()
        self._parser = self.client._ps = _CountingParser(self.client)
        self.calls = 0  # operations in progress; the transport closes an abandoned connection only after the last
        # The server announces its size limit on connecting. A send trusts that limit only until the first call has finished.
        self.is_new = True
        self.prepared = Prepared()
        self.fetch_bytes = FIRST_FETCH_BYTES  # adapted to the speed of the link
        self.last_error: BaseException | None = None
        # The subject of each open request, by the future that ends its wait with "complete", "forbidden" or "closed".
        self._waiting: dict[asyncio.Future[str], str] = {}

    async def open(self, server: str, seconds: float) -> None:
        """Connect and authenticate within `seconds`, or raise BrokerUnavailable."""
        config = self.config
        try:
            async with asyncio.timeout(seconds):
                await self.client.connect(
                    [server],
                    name="django-pgbus",
                    # Fetched messages arrive on reply subjects. A prefix per database lets permissions keep them apart.
                    inbox_prefix=f"_INBOX.{config.origin}" if config.origin else "_INBOX",
                    user=config.user,
                    password=config.password,
                    token=config.token,
                    user_credentials=_credentials(config),
                    tls=_tls_context(config),
                    tls_handshake_first=config.tls_handshake_first,
                    allow_reconnect=False,
                    max_reconnect_attempts=1,  # With 0, nats-py would try forever.
                    reconnect_time_wait=0,
                    connect_timeout=int(seconds) + 1,
                    pending_size=0,  # The transport limits what it sends. A forced flush would ignore its timeout.
                    error_cb=self._on_error,  # The default callback logs a traceback, whose locals hold credentials.
                    closed_cb=self._on_closed,
                )
            _check_version(self.client)
        except BaseException as error:
            cause = self.last_error or error  # The error itself may only say that no server is available.
            await self.close()
            if isinstance(error, Exception):
                raise BrokerUnavailable(describe(cause)) from None
            raise

    async def close(self) -> None:
        """Close the socket without waiting for a server that has stopped reading."""
        try:
            with contextlib.suppress(Exception):
                if (socket := self._socket()) is not None:
                    socket.abort()
                async with asyncio.timeout(CLOSE_SECONDS):
                    await self.client.close()
        finally:
            await self._on_closed()

    @contextlib.asynccontextmanager
    async def replies(
        self, subject: str, is_last: Callable[[Msg], bool], *, request: str = "", expires: float | None = None
    ) -> AsyncIterator[None]:
        """
        Pass each message on `subject` to `is_last`. Leaving the block waits until that has returned True.

        Raise TimeoutError if the server has had TIMEOUT for the next reply. Time spent on transferring data does not count.

        request: the subject that the block publishes to, so that a missing permission raises Forbidden.
        expires: the lifetime of a pull request. Afterwards, any pause between replies raises TimeoutError, because some
        servers send no final status if a request expires while they are delivering.
        """
        done: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        reply_count = 0

        async def receive(message: Msg) -> None:
            nonlocal reply_count
            reply_count += 1
            if not done.done() and is_last(message):
                done.set_result("complete")

        subscription = await self.client.subscribe(subject, cb=receive)
        self._waiting[done] = request
        try:
            yield
            if not self.client.is_closed and not await _is_done_within(done, (expires or 0) + POLL_SECONDS):
                await self._wait_while_replies_arrive(done, lambda: reply_count, has_expired=bool(expires))
        finally:
            del self._waiting[done]
            with contextlib.suppress(Exception):
                await subscription.unsubscribe()
        outcome = done.result() if done.done() else "closed"
        if outcome == "forbidden":
            raise Forbidden(f"The user's NATS permissions do not allow publishing to {request!r}.")
        if outcome == "closed":
            cause = self.client.last_error
            raise BrokerUnavailable(f"The connection was lost{f' ({describe(cause)})' if cause else ''}.")

    async def _wait_while_replies_arrive(
        self, done: asyncio.Future[str], count_replies: Callable[[], int], *, has_expired: bool
    ) -> None:
        """Wait for `done`. Raise TimeoutError after TIMEOUT without a reply, or if an expired pull request pauses."""
        await self._round_trip(done)  # The server's time starts once it has the request.
        last_count = count_replies()
        heard_at = time.monotonic()
        while not await _is_done_within(done, POLL_SECONDS):
            if count_replies() != last_count:
                last_count = count_replies()
                heard_at = time.monotonic()
            elif (last_count and has_expired) or time.monotonic() - heard_at >= self.config.timeout:
                await self._round_trip(done)  # A large reply may still be in transit.
                if count_replies() == last_count and not await _is_done_within(done, 0):
                    raise TimeoutError

    async def _round_trip(self, done: asyncio.Future[str]) -> None:
        """
        Wait for `done`, or until the data that is in transit in both directions has arrived.

        A PING queues behind that data. Raise TimeoutError if no byte moves for TIMEOUT.
        """
        pong: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        await self.client._send_ping(pong)
        received_bytes = self._parser.received_bytes
        unsent_bytes = self._unsent_bytes()
        moved_at = time.monotonic()
        while True:
            finished, _ = await asyncio.wait((pong, done), timeout=POLL_SECONDS, return_when=asyncio.FIRST_COMPLETED)
            if finished:
                return
            if self._parser.received_bytes > received_bytes or self._unsent_bytes() < unsent_bytes:
                moved_at = time.monotonic()
            elif time.monotonic() - moved_at >= self.config.timeout:
                raise TimeoutError
            received_bytes = self._parser.received_bytes
            unsent_bytes = self._unsent_bytes()

    def _socket(self) -> asyncio.WriteTransport | None:
        writer = getattr(self.client._transport, "_io_writer", None)
        return None if writer is None else writer.transport

    def _unsent_bytes(self) -> int:
        socket = self._socket()
        return 0 if socket is None or socket.is_closing() else socket.get_write_buffer_size()

    async def request(self, subject: str, body: bytes = b"") -> Msg:
        """Return the first reply to a message. Raise NoResponders if nothing listens on the subject."""
        inbox = self.client.new_inbox()
        replies = []

        def receive(message: Msg) -> bool:
            replies.append(message)
            return True

        async with self.replies(inbox, receive, request=subject):
            await self.client.publish(subject, body, reply=inbox)
        if status_of(replies[0]) == "503":
            raise NoResponders("JetStream did not respond. It is disabled, or has no leader.")
        return replies[0]

    async def api(self, call: str, body: dict[str, Any] | None = None, *, missing: int | None = None) -> dict[str, Any]:
        """Call the JetStream API. Return an empty dict if it answers with the error code `missing`."""
        reply = await self.request(f"$JS.API.{call}", json.dumps(body).encode() if body else b"")
        answer: dict[str, Any] = json.loads(reply.data)
        if (error := answer.get("error")) is None:
            return answer
        if missing is not None and error.get("err_code") == missing:
            return {}
        refusal = Refused(f"JetStream refused {call}: {error.get('description')}.")
        refusal.code = error.get("err_code")
        raise refusal

    async def _on_error(self, error: Exception) -> None:
        self.last_error = error
        # The server does not reply to a forbidden request. It sends an error whose text names the request's subject.
        for done, request in self._waiting.items():
            if f'violation for publish to "{request.lower()}"' in str(error).lower() and not done.done():
                done.set_result("forbidden")

    async def _on_closed(self) -> None:
        for done in self._waiting:
            if not done.done():
                done.set_result("closed")


async def _is_done_within(future: asyncio.Future[str], seconds: float) -> bool:
    if future.done():
        return True
    finished, _ = await asyncio.wait((future,), timeout=seconds)
    return bool(finished)


def status_of(message: Msg) -> str | None:
    """Return the code of a status message from the server, such as "503"."""
    return (message.headers or {}).get("Status")


def describe(error: BaseException) -> str:
    """Return a text for a BrokerUnavailable. It is not empty even if the error has no message, as after a timeout."""
    if isinstance(error, BrokerUnavailable):
        return error.reason
    if message := str(error).removeprefix("nats: "):
        return message
    return "timed out" if isinstance(error, TimeoutError) else type(error).__name__


def _check_version(client: Client) -> None:
    version = client.connected_server_version
    if (version.major, version.minor) < MIN_SERVER_VERSION:
        expected = ".".join(map(str, MIN_SERVER_VERSION))
        raise BrokerUnavailable(
            f"NATS {expected} or later is required, found {version.major}.{version.minor}; upgrade it"
        )


def _credentials(config: BrokerConfig) -> RawCredentials | None:
    """Read and check the file. nats-py would search a file without a JWT forever, and misreads Windows line endings."""
    if not config.credentials_file:
        return None
    lines = Path(config.credentials_file).read_text(encoding="utf-8", errors="replace").splitlines()
    text = "".join(f"{line.strip()}\n" for line in lines)
    for part in ("NATS USER JWT", "USER NKEY SEED"):
        if f"BEGIN {part}" not in text:
            raise BrokerUnavailable(f"CREDENTIALS_FILE must be a NATS .creds file, but it has no {part}")
    return RawCredentials(text)


def _tls_context(config: BrokerConfig) -> ssl.SSLContext | None:
    """Return a context if the settings ask for TLS. The files are read for each connection, so they can be renewed."""
    has_tls_url = any(server.lower().startswith("tls:") for server in config.servers)
    if not (config.tls_ca or config.tls_cert or config.tls_handshake_first or has_tls_url):
        return None
    try:
        context = ssl.create_default_context(cafile=config.tls_ca)
        if config.tls_cert:
            context.load_cert_chain(config.tls_cert, config.tls_key, password="")  # Never prompt for a passphrase.
    except OSError as error:
        raise BrokerUnavailable(f"TLS_CA, TLS_CERT or TLS_KEY cannot be loaded: {error}") from None
    return context
