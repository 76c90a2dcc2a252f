"""Send and receive through a transport directly."""

from __future__ import annotations

import contextlib
from functools import partial

from django_pgbus.brokers.transports import BrokerSubscription, BrokerUnavailable, Outgoing, get_transport
from tests.support import waiting

until = partial(waiting.until, seconds=60)  # A broker may be restarting.


class Client:
    """A transport, with subjects relative to its prefix."""

    def __init__(self, settings, broker):
        self.settings, self.broker = settings, broker
        self.subscription = BrokerSubscription("east~default", f"{broker['PREFIX']}.east.>")
        self.configure()

    def configure(self, **options):
        self.settings.PGBUS = {"ORIGIN": "east", "BROKERS": {"default": self.broker | options}}
        self.transport = get_transport()

    def message(self, id, subject="east.jobs", body=b"{}", headers=None):
        return Outgoing(id, f"{self.broker['PREFIX']}.{subject}", body, headers or {})

    def send(self, *messages):
        messages = [self.message(message) if isinstance(message, str) else message for message in messages]
        return [result.state for result in self.transport.send(messages)]

    def fetch(self, count, subscription=None):
        found = []
        until(lambda: found.extend(self.poll(count - len(found), subscription, timeout=1)) or len(found) == count)
        return found

    def poll(self, limit=10, subscription=None, timeout=0):
        return self.transport.fetch(subscription or self.subscription, limit, timeout)

    def status(self):
        return self.transport.status(self.subscription)


def ids(messages):
    return [message.id for message in messages]


def retried(call):
    """Return the result of the first call that finds the broker available."""
    results = []

    def attempt():
        with contextlib.suppress(BrokerUnavailable):
            results.append(call())
        return results

    until(attempt)
    return results[0]
