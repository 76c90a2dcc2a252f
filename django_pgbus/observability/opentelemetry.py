"""
Create OpenTelemetry spans when jobs are enqueued, events are published and jobs run, all in the caller's trace.

    from django_pgbus.observability.opentelemetry import instrument

    instrument()  # in AppConfig.ready() or the settings, so that it runs in web processes and workers

This module needs only the OpenTelemetry API (`pip install "django-pgbus[opentelemetry]"`); the project configures an
SDK. Attributes and the names of producer spans follow the semantic conventions for messaging. A consumer span is named
after its task, where the conventions use the destination. Arguments, payloads, keys and exception messages are not
recorded as attributes.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from opentelemetry import context as contexts
from opentelemetry import propagate, trace
from opentelemetry.context import Context
from opentelemetry.trace import INVALID_SPAN, Link, Span, SpanKind, Status, StatusCode, Tracer, TracerProvider

from django_pgbus import __version__
from django_pgbus.tasks import tracing
from django_pgbus.tasks.tracing import Hook, Running, Sending

SYSTEM: Final = "pgbus"
FAILED: Final = frozenset({"failed", "dead"})

_registered: Hook | None = None
_provider: TracerProvider | None = None


def instrument(tracer_provider: TracerProvider | None = None, *, links: bool = False, tracebacks: bool = False) -> None:
    """
    Start creating a span for each enqueue, publish and job run. A second call replaces the first.

    By default a run's span belongs to the trace that enqueued the job. With `links`, it starts a new trace that links
    to that one. `tracebacks` adds the traceback of a failed attempt. As in the admin, `sensitive` arguments are masked
    in the traceback, but it may quote other arguments.
    """
    global _registered, _provider
    uninstrument()
    _provider = tracer_provider
    spans = _Spans(trace.get_tracer("django_pgbus", __version__, tracer_provider), links=links, tracebacks=tracebacks)
    _registered = Hook(sends=spans.sends, runs=spans.runs)
    tracing.register(_registered)


def uninstrument() -> None:
    """Stop creating spans."""
    global _registered
    if _registered is not None:
        tracing.unregister(_registered)
        _registered = None


def given_provider() -> TracerProvider | None:
    """Return the provider that `instrument()` last got, so that a process that skips `atexit` can flush it."""
    return _provider


class PgbusInstrumentor:
    """The instrumentor that `opentelemetry-instrument` loads through the package's entry point."""

    def instrument(self, **kwargs: Any) -> None:
        """Call the module's `instrument()`. Keyword arguments other than `tracer_provider` are ignored."""
        instrument(kwargs.get("tracer_provider"))

    def uninstrument(self, **kwargs: Any) -> None:
        """Call the module's `uninstrument()`."""
        uninstrument()


class _Spans:
    def __init__(self, tracer: Tracer, *, links: bool, tracebacks: bool) -> None:
        self._tracer = tracer
        self._links = links
        self._tracebacks = tracebacks

    @contextmanager
    def sends(self, sending: Sending) -> Iterator[None]:
        """Wrap an enqueue or a publish in a producer span."""
        attributes: dict[str, Any] = {
            "messaging.system": SYSTEM,
            "messaging.operation.name": sending.operation,
            "messaging.operation.type": "create" if sending.operation == "create" else "send",
        }
        if sending.destination:
            attributes["messaging.destination.name"] = sending.destination
        if sending.task:
            attributes["pgbus.task"] = sending.task
        if sending.count > 1:
            attributes["messaging.batch.message_count"] = sending.count
        name = f"{sending.operation} {sending.destination}".rstrip()
        with self._span(name, SpanKind.PRODUCER, attributes) as span:
            propagate.inject(sending.headers)
            yield
            if sending.id:
                span.set_attribute("messaging.message.id", sending.id)
            if sending.exception:
                _fail(span, sending.exception)

    @contextmanager
    def runs(self, running: Running) -> Iterator[None]:
        """Wrap a job run in a consumer span, continuing the trace that is stored in the job's headers."""
        context, links = self._parent(running)
        token = contexts.attach(context)
        try:
            name = f"process {running.task}"
            with self._span(name, SpanKind.CONSUMER, _attributes(running), links=links) as span:
                yield
                self._ended(span, running)
        finally:
            contexts.detach(token)

    def _span(self, name: str, kind: SpanKind, attributes: dict[str, Any], links: Any = None) -> Any:
        return self._tracer.start_as_current_span(
            name, kind=kind, attributes=attributes, links=links, record_exception=False, set_status_on_exception=False
        )

    def _parent(self, running: Running) -> tuple[Context, list[Link]]:
        try:
            context = propagate.extract(running.headers, context=Context())
        except Exception:  # The trace headers are malformed. The run still gets a span, in a new trace.
            context = Context()
        if not self._links:
            return context, []
        sender = trace.get_current_span(context).get_span_context()
        return trace.set_span_in_context(INVALID_SPAN, context), [Link(sender)] if sender.is_valid else []

    def _ended(self, span: Span, running: Running) -> None:
        if running.outcome:
            span.set_attribute("pgbus.outcome", running.outcome)
        if running.exception or running.outcome in FAILED:
            _fail(span, running.exception, running.traceback if self._tracebacks else "")


def _attributes(running: Running) -> dict[str, Any]:
    """Return the span attributes of a job run: the standard `messaging.*` ones and the `pgbus.*` ones."""
    attributes = {
        "messaging.system": SYSTEM,
        "messaging.operation.name": "process",
        "messaging.operation.type": "process",
        "messaging.destination.name": running.topic or running.queue,
        "pgbus.task": running.task,
        "pgbus.attempt": running.attempt,
        "pgbus.delivery": running.delivery,
    }
    if running.queue:
        attributes |= {"pgbus.queue": running.queue, "pgbus.id": running.id}
    if running.message:
        attributes["messaging.message.id"] = running.message
    if running.group:
        attributes["messaging.consumer.group.name"] = running.group
    if running.batch is not None:
        attributes["pgbus.batch"] = running.batch
    if running.waited is not None:
        attributes["pgbus.waited"] = running.waited
    if running.group and not running.message:
        attributes["messaging.batch.message_count"] = running.count
    return attributes


def _fail(span: Span, exception: str, traceback: str = "") -> None:
    span.set_status(Status(StatusCode.ERROR))
    if exception:
        span.set_attribute("error.type", exception)
        attributes = {"exception.type": exception}
        if traceback:
            attributes["exception.stacktrace"] = traceback
        span.add_event("exception", attributes)
