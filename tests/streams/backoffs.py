"""Observe and end the backoff of a consumer group."""

from __future__ import annotations

import contextlib

from django_pgbus.models import ConsumerGroup
from tests.support.sessions import execute

HOUR = 3600


@contextlib.contextmanager
def heard(signal):
    calls = []

    def hear(**kwargs):
        calls.append(kwargs)

    signal.connect(hear)
    try:
        yield calls
    finally:
        signal.disconnect(hear)


def stored() -> ConsumerGroup:
    return ConsumerGroup.objects.get()


def pass_the_wait() -> None:
    execute("UPDATE pgbus_stream_groups SET backoff_until = statement_timestamp() WHERE backoff_until IS NOT NULL")
