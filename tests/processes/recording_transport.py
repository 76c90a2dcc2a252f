"""A NATS transport that reports each send in its worker's log."""

from __future__ import annotations

import os

from django_pgbus.brokers.transports import BrokerUnavailable
from django_pgbus.brokers.transports.nats import NatsTransport


class RecordingTransport(NatsTransport):
    def send(self, messages):
        os.write(1, f"<send {len(messages)}>\n".encode())
        try:
            return super().send(messages)
        except BrokerUnavailable:
            os.write(1, b"<unavailable>\n")
            raise
