"""Record OpenTelemetry spans."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from opentelemetry.sdk.trace import ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from django_pgbus.observability import opentelemetry
from tests.observability import traced


class Spans:
    """What was exported, and a tracer for what is not ours."""

    def __init__(self) -> None:
        self.exporter = InMemorySpanExporter()
        self.provider = TracerProvider()
        self.provider.add_span_processor(SimpleSpanProcessor(self.exporter))
        self.tracer = self.provider.get_tracer("web")

    def request(self) -> Any:
        return self.tracer.start_as_current_span("GET /")

    def all(self) -> list[ReadableSpan]:
        return list(self.exporter.get_finished_spans())

    def named(self, name: str) -> list[ReadableSpan]:
        return [span for span in self.all() if span.name == name]

    def the(self, name: str) -> ReadableSpan:
        (span,) = self.named(name)
        return span


@pytest.fixture
def spans() -> Iterator[Spans]:
    traced.seen.clear()
    spans = Spans()
    opentelemetry.instrument(spans.provider)
    try:
        yield spans
    finally:
        opentelemetry.uninstrument()


def told(spans: list[ReadableSpan]) -> str:
    """Return everything that spans tell."""
    return "".join(span.to_json() for span in spans)
