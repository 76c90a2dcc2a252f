"""
Receive PostgreSQL notifications (LISTEN/NOTIFY) on a dedicated connection.

After a connection loss, the caller reconnects and polls once for the work that it missed. A self-test checks that
notifications arrive. Behind a transaction pooler LISTEN is never sent, because the server session is shared with other
clients. The worker then only polls.

A notification is a JSON list.
"""

from __future__ import annotations

import contextlib
import json
import select
import time
import uuid
from typing import Any, Final

import psycopg
from django.db import connections

from django_pgbus.conf import database
from django_pgbus.storage.postgres.own_connection import BASE_SETTINGS, close, own_connection

CHANNEL: Final = "pgbus"
SELF_TEST_SECONDS: Final = 2.0
# One round is not enough, because a busy pooler may give a client the same server session twice by chance.
POOLER_TEST_ROUNDS: Final = 5


class Calm(list[Any]):
    """
    A notification after which its sender will also notify of its next job, so the receiver need not keep polling.

    A busy producer sends an ordinary notification instead, and for only some of its jobs; see `storage/queues/wake.py`.

    A calm payload is marked by a space at its end, which a JSON parser skips. Both kinds thus have the same items.
    """

    __slots__ = ()


def encode(notification: list[Any]) -> str:
    """Return the payload of a notification."""
    return json.dumps(notification) + (" " if isinstance(notification, Calm) else "")


def decode(payload: str) -> Any:
    """Return the notification in a payload. Raise ValueError if it is not JSON."""
    notification = json.loads(payload)
    return Calm(notification) if payload.endswith("] ") else notification


class Listener:
    """A database session that listens on the pgbus channel. Other threads may only read `connected`."""

    def __init__(self) -> None:
        self._session: psycopg.Connection[Any] | None = None
        self._buffered: list[str] = []  # payloads that arrived while a statement was running
        self._is_pooled = False
        self._is_listening = False

    @property
    def connected(self) -> bool:
        """Return False before `open()`, and once the session is closed or known to be lost."""
        return self._session is not None and not self._session.closed

    def open(self) -> None:
        """Connect and, unless a pooler is in between, send LISTEN. Raise psycopg.OperationalError on failure."""
        self.close()
        self._session = self._connect()
        self._session.add_notify_handler(lambda notify: self._buffered.append(notify.payload))
        # A pooler makes up the pid that it reports when a client connects.
        self._is_pooled = self._session.info.backend_pid != _server_pid(self._session)
        self._is_listening = False
        if not self._is_pooled:
            # These settings turn off the idle timeout, among others. Behind a pooler they would reach other clients, and
            # `self_test()` decides there whether to listen.
            self._session.execute(BASE_SETTINGS.sql.encode())
            self._listen()

    def _connect(self) -> psycopg.Connection[Any]:
        alias = database()
        # Start from a new connection, because this thread's may predate a change to `connections.settings`.
        threads_connection = connections[alias]
        connections[alias] = connections.create_connection(alias)
        # This replaces the thread's connection too. The listener needs only the session, so `finally` undoes that.
        connection = own_connection("listen")
        try:
            connection.connect()
        except BaseException:
            close(connection)
            raise
        finally:
            connections[alias] = threads_connection
        session: psycopg.Connection[Any] = connection.connection
        return session

    def _listen(self) -> None:
        if not self._is_listening:
            assert self._session is not None
            self._session.execute(f"LISTEN {CHANNEL}")
            self._is_listening = True

    def close(self) -> None:
        """Stop listening. It is safe to call this twice, or before `open()`."""
        session = self._session
        self._session = None
        if session is not None:
            session.close()

    def self_test(self) -> tuple[bool, list[Any]]:
        """Send a test notification. Return whether it arrived, and the other notifications received in the meantime."""
        assert self._session is not None
        if not self._is_pooled:
            return self._test_notification_from(self._session)

        # A pooler in session mode can deliver notifications. Telling its mode takes a second client.
        with contextlib.closing(self._connect()) as another:
            if _is_transaction_pooled(self._session, another):
                return False, []  # Do not send LISTEN: the pooler would pass our notifications to other clients.
            self._listen()
            return self._test_notification_from(another)

    def _test_notification_from(self, sender: psycopg.Connection[Any]) -> tuple[bool, list[Any]]:
        """Return whether a test notification from `sender` arrives in time, and the others that have arrived before it."""
        token = uuid.uuid4().hex
        sender.execute("SELECT pg_notify(%s::text, %s::text)", [CHANNEL, json.dumps(["test", token])])
        others: list[Any] = []
        deadline = time.monotonic() + SELF_TEST_SECONDS
        while (seconds_left := deadline - time.monotonic()) > 0:
            for message in self.wait(seconds_left):
                if message == ["test", token]:
                    return True, others
                others.append(message)
        return False, others

    def wait(self, seconds: float, interrupt: int | None = None) -> list[Any]:
        """
        Wait up to `seconds` for notifications and return their decoded payloads.

        Return early if the file descriptor `interrupt` becomes readable. Raise psycopg.OperationalError if the
        connection is lost.
        """
        session = self._session
        if session is None:
            raise psycopg.OperationalError("not connected")
        # Read through libpq, because psycopg's notifies() would hold the connection's lock. consume_input() raises if the
        # server has gone.
        if session.pgconn.ssl_in_use:  # TLS can hold received data that poll() does not report.
            session.pgconn.consume_input()
        if messages := self._take_received(session):
            return messages
        descriptors = [session.fileno()] if interrupt is None else [session.fileno(), interrupt]
        if _wait_until_readable(descriptors, max(0.0, seconds)):
            session.pgconn.consume_input()
        return self._take_received(session)

    def _take_received(self, session: psycopg.Connection[Any]) -> list[Any]:
        """Return the notifications that have been received since the last call, without waiting."""
        texts = self._buffered
        self._buffered = []
        while notification := session.pgconn.notifies():
            texts.append(notification.extra.decode("utf-8", "replace"))
        messages = []
        for text in texts:
            try:
                messages.append(decode(text))
            except ValueError:
                continue  # Not JSON, so another application sent it on this channel.
        return messages


def _wait_until_readable(descriptors: list[int], seconds: float) -> bool:
    """Return whether a descriptor has become readable in time. Building a selector for each wait would be slower."""
    if not hasattr(select, "poll"):  # Windows. Elsewhere, select() fails on descriptors above 1023.
        return bool(select.select(descriptors, [], [], seconds)[0])
    poll = select.poll()
    for descriptor in descriptors:
        poll.register(descriptor, select.POLLIN)
    return bool(poll.poll(seconds * 1000))


def _server_pid(session: psycopg.Connection[Any]) -> int:
    """Return the pid of the server process that handles the session's next statement."""
    row = session.execute("SELECT pg_backend_pid()").fetchone()
    assert row is not None
    (pid,) = row
    return int(pid)


def _is_transaction_pooled(connection: psycopg.Connection[Any], another: psycopg.Connection[Any]) -> bool:
    """Detect a transaction pooler: return whether one client sees two server sessions, or two clients share one."""
    our_pids = set()
    their_pids = set()
    for _ in range(POOLER_TEST_ROUNDS):
        # Read our pid twice in a row. If the clients took strict turns, a pooler that alternates between two sessions
        # would always give each client the same one.
        our_pids |= {_server_pid(connection), _server_pid(connection)}
        their_pids.add(_server_pid(another))
    return len(our_pids) > 1 or bool(our_pids & their_pids)
