"""A transport for workers that must die after the broker's acknowledgement and before their own commit."""

from __future__ import annotations

import os
import signal

from django_pgbus.brokers.transports.nats import NatsTransport


class KilledAfterSend(NatsTransport):
    def send(self, messages):
        super().send(messages)
        os.kill(os.getppid(), signal.SIGKILL)  # The test's `runworker`, which would start a new worker process.
        os.kill(os.getpid(), signal.SIGKILL)
