"""System checks of brokers, relays and inboxes. They connect to nothing."""

from __future__ import annotations

import os
from collections.abc import Iterator
from importlib.util import find_spec
from ipaddress import ip_address
from urllib.parse import urlsplit

from django.core.checks import CheckMessage, Error, Warning
from django.core.exceptions import ImproperlyConfigured

from django_pgbus.brokers.config import NATS_TRANSPORT, BrokerConfig, InboxConfig, get_config
from django_pgbus.brokers.relays import declared
from django_pgbus.brokers.transports import get_transport
from django_pgbus.streams.stream import streams
from django_pgbus.tasks.lookup import find_task


def check_brokers() -> Iterator[CheckMessage]:
    """Check the broker settings and the declared relays. The apps' `streams` modules must have been imported."""
    try:
        config = get_config()
    except ImproperlyConfigured as error:
        yield Error(str(error), hint="Correct ORIGIN, BROKERS, REMOTES or INBOXES in PGBUS.", id="pgbus.E017")
        return
    for broker in config.brokers.values():
        yield from _transport(broker)
        yield from _plaintext_credentials(broker)
        yield from _files(broker)
    for inbox in config.inboxes.values():
        yield from _allowed_tasks(inbox)
        yield from _allowed_streams(inbox)
        yield from _loops(inbox)
    for relay in declared():
        if relay.broker not in config.brokers:
            yield Warning(
                f"The relay {relay.stream}/{relay.group} uses the broker {relay.broker!r}, which is not in BROKERS.",
                hint="Configure the broker. Until then, the relay waits and the stream keeps its entries.",
                id="pgbus.W019",
            )


def _transport(broker: BrokerConfig) -> Iterator[CheckMessage]:
    if broker.transport == NATS_TRANSPORT:
        if find_spec("nats") is None:
            yield Error(
                f"The broker {broker.alias!r} needs nats-py, which is not installed.",
                hint='Install it with `pip install "django-pgbus[nats]"`.',
                id="pgbus.E018",
            )
        return
    try:
        get_transport(broker.alias)
    except ImproperlyConfigured as error:
        yield Error(str(error), hint="Set TRANSPORT to the dotted path of a Transport subclass.", id="pgbus.E018")


def _plaintext_credentials(broker: BrokerConfig) -> Iterator[CheckMessage]:
    has_credentials = broker.password or broker.token or broker.credentials_file
    requires_tls = broker.tls_ca or broker.tls_cert or broker.tls_handshake_first
    if broker.transport != NATS_TRANSPORT or not has_credentials or requires_tls:
        return
    if any(url.scheme != "tls" and not _is_local(url.hostname or "") for url in map(urlsplit, broker.servers)):
        yield Warning(
            f"The broker {broker.alias!r} has credentials, but does not require TLS for a server on another host.",
            hint="Use tls:// in SERVERS, or set TLS_CA. Otherwise, others on the network may read the credentials.",
            id="pgbus.W018",
        )


def _files(broker: BrokerConfig) -> Iterator[CheckMessage]:
    """Report unreadable files. This is a warning, because a web server never connects and need not have them."""
    for key in ("TLS_CA", "TLS_CERT", "TLS_KEY", "CREDENTIALS_FILE"):
        path = getattr(broker, key.lower())
        if path and not (os.path.isfile(path) and os.access(path, os.R_OK)):
            # The other two values are not shown, because the secret itself may have been given in place of its path.
            shown_path = f" {path!r}" if key in {"TLS_CA", "TLS_CERT"} else ""
            yield Warning(
                f"The {key}{shown_path} of the broker {broker.alias!r} is not a readable file.",
                hint="Correct the path or the file's permissions. Without the file, a worker cannot connect.",
                id="pgbus.W020",
            )


def _is_local(host: str) -> bool:
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _allowed_tasks(inbox: InboxConfig) -> Iterator[CheckMessage]:
    for path in inbox.tasks:
        try:
            find_task(path)
        except (Exception, SystemExit) as error:  # Importing runs the project's code, which may raise anything.
            yield Warning(
                f"The inbox {inbox.alias!r} allows {path!r}, which cannot be imported as a task: {error}",
                hint="Correct the path in TASKS, or remove it. Messages for this task become dead letters.",
                id="pgbus.W017",
            )


def _allowed_streams(inbox: InboxConfig) -> Iterator[CheckMessage]:
    for name in inbox.streams:
        if name not in streams:
            yield Warning(
                f"The inbox {inbox.alias!r} allows the stream {name!r}, which this code does not declare.",
                hint="Correct the name in STREAMS, or declare the stream in an app's streams module and run migrate. "
                "Messages for a stream that does not exist become dead letters.",
                id="pgbus.W017",
            )


def _loops(inbox: InboxConfig) -> Iterator[CheckMessage]:
    """Report relays that send a stream to the inbox that appends to it. Relays without a fixed subject are skipped."""
    for relay in declared():
        # A relay with a `topic` cannot form this loop: the inbox publishes its messages as events, and appends nothing.
        if relay.broker != inbox.broker or relay.stream not in inbox.streams or relay.topic is not None:
            continue
        if (subject := relay.default_subject()) and inbox.subscription.takes(subject):
            yield Error(
                f"The relay {relay.stream}/{relay.group} sends to the inbox {inbox.alias!r}, which appends to the same "
                "stream. Every entry would be copied endlessly.",
                hint="Send the stream to another database, or remove it from the inbox's STREAMS.",
                id="pgbus.E019",
            )


CHECKS = (check_brokers,)
