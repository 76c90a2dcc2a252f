"""Record what Sentry would send."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import sentry_sdk
from sentry_sdk.envelope import Envelope
from sentry_sdk.transport import Transport


class RecordingTransport(Transport):
    """Stands for the connection to Sentry's server, and keeps each item as (type, body)."""

    items: list[tuple[str, Any]] = []

    def capture_envelope(self, envelope: Envelope) -> None:
        self.items += [(item.type, item.payload.json) for item in envelope.items]


@contextmanager
def recording_sentry(**options) -> Iterator[None]:
    """Run a Sentry client whose items `sent()` returns."""
    RecordingTransport.items = []
    # The other integrations would patch Django and threading for the remaining tests.
    only = {"default_integrations": False, "auto_enabling_integrations": False}
    sentry_sdk.init(dsn="https://key@sentry.invalid/1", transport=RecordingTransport, **options, **only)
    try:
        yield
    finally:
        sentry_sdk.get_client().close()  # Its threads would outlive the test.
        sentry_sdk.init(**only)


def sent(kind: str) -> list[Any]:
    sentry_sdk.flush()
    return [body for type, body in RecordingTransport.items if type == kind]
