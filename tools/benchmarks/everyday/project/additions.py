"""What a project can add to every job. `Queue.addition` names one of these functions."""

from __future__ import annotations

import logging
import sys
from typing import Any

from tools.benchmarks import counters


def receiver() -> None:
    """Connect a `task_finished` receiver that only counts its calls."""
    from django_pgbus.compat import task_finished

    task_finished.connect(lambda **kwargs: counters.hit(), weak=False)


def monitoring() -> None:
    """Set up Sentry, OpenTelemetry and a root handler at INFO. Nothing leaves the machine."""
    import sentry_sdk
    from opentelemetry import trace
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import BatchSpanProcessor, ConsoleSpanExporter
    from sentry_sdk.transport import Transport

    from django_pgbus.observability.opentelemetry import instrument

    class Discarding(Transport):
        def capture_envelope(self, envelope: Any) -> None: ...

    logging.basicConfig(level=logging.INFO)
    sentry_sdk.init(dsn="http://key@127.0.0.1/1", transport=Discarding)
    provider = TracerProvider()
    # The producer's standard output carries its replies to the benchmark.
    provider.add_span_processor(BatchSpanProcessor(ConsoleSpanExporter(out=sys.stderr)))
    trace.set_tracer_provider(provider)
    instrument()
