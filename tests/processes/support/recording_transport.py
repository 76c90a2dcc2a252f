"""A NATS transport that reports each send in its worker's log."""

from __future__ import annotations

import os

from django_pgbus.brokers.transports import BrokerUnavailable
from django_pgbus.brokers.transports.nats import NatsTransport
from django_pgbus.runtime.execution import backoff

# Only the worker imports this module. Its default waits after TryLater would double the duration of the test.
backoff.TRY_LATER_SECONDS = (0.1,)


class RecordingTransport(NatsTransport):
    def send(self, messages):
        os.write(1, f"<send {len(messages)}>\n".encode())
        try:
            return super().send(messages)
        except BrokerUnavailable as error:
            os.write(1, f"<unavailable> {error}\n".encode())
            raise
