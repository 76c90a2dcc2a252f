"""Transports send messages to a broker and fetch them from it. `base` defines the interface."""

from __future__ import annotations

import atexit
import os
import sys

from django.core.exceptions import ImproperlyConfigured
from django.utils.module_loading import import_string

from django_pgbus.brokers.config import BrokerConfig, BrokerSubscription, get_broker
from django_pgbus.brokers.transports.base import BrokerStatus, Incoming, Outgoing, SendResult, Transport
from django_pgbus.brokers.transports.memory import MemoryTransport
from django_pgbus.exceptions import BrokerUnavailable

__all__ = [
    "BrokerStatus",
    "BrokerSubscription",
    "BrokerUnavailable",
    "Incoming",
    "Outgoing",
    "SendResult",
    "Transport",
    "close_transports",
    "get_transport",
    "reset_transports",
]

# Keyed by the broker's settings, so that a test can change ORIGIN or INBOXES and keep its in-memory broker.
_transports: dict[BrokerConfig, Transport] = {}


def get_transport(alias: str = "default") -> Transport:
    """
    Return this process's transport for an entry of `BROKERS`. This does not connect.

    In tests it is an in-memory transport, unless the entry sets `USE_IN_TESTS`. A test database has the project's real
    `ORIGIN`, so its inbox would otherwise acknowledge real messages.
    """
    config = get_broker(alias)
    if (transport := _transports.get(config)) is not None:
        return transport
    where = f"PGBUS['BROKERS'][{alias!r}]['TRANSPORT']"
    try:
        transport_class = import_string(config.transport)
    except ImportError as error:
        raise ImproperlyConfigured(f"{where} cannot be imported: {error}") from error
    if not (isinstance(transport_class, type) and issubclass(transport_class, Transport)):
        raise ImproperlyConfigured(f"{where} must name a subclass of Transport, got {config.transport!r}.")
    if not config.use_in_tests and not issubclass(transport_class, MemoryTransport) and _is_under_test():
        transport_class = MemoryTransport
    return _transports.setdefault(config, transport_class(config))


def _is_under_test() -> bool:
    """Return whether Django's test environment is set up, or a test started this worker."""
    # Django has no public flag for this. `saved_data` exists from `setup_test_environment()` until its teardown.
    state = getattr(sys.modules.get("django.test.utils"), "_TestState", None)
    return hasattr(state, "saved_data") or "PGBUS_DATABASES_UNDER_TEST" in os.environ


def close_transports() -> None:
    """Close the connections of all transports. They reconnect when they are next used."""
    for transport in list(_transports.values()):
        transport.close()


def reset_transports() -> None:
    """Close and discard all transports, and with them the messages of in-memory brokers."""
    close_transports()
    _transports.clear()


def clear_memory_transports() -> None:
    """Call this when a test's database is flushed, so that the next test receives none of its messages."""
    for transport in list(_transports.values()):
        if isinstance(transport, MemoryTransport):
            transport.clear()


atexit.register(close_transports)
if hasattr(os, "register_at_fork"):  # Windows has no fork.
    os.register_at_fork(after_in_child=_transports.clear)  # A child must not use or close its parent's connections.
