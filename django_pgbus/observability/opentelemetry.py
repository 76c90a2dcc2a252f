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
FAILED_OUTCOMES: Final = frozenset({"failed", "dead"})

_registered_hook: Hook | None = None
_provider: TracerProvider | None = None


def instrument(tracer_provider: TracerProvider | None = None, *, links: bool = False, tracebacks: bool = False) -> None:
    """
    Start creating a span for each enqueue, publish and job run. A second call replaces the first.

    By default a run's span belongs to the trace that enqueued the job. With `links`, it starts a new trace that links
    to that one. `tracebacks` adds the traceback of a failed attempt. As in the admin, `sensitive` arguments are masked
    in the traceback, but it may quote other arguments.
    """
    global _registered_hook, _provider
    uninstrument()
    _provider = tracer_provider
    spans = _Spans(trace.get_tracer("django_pgbus", __version__, tracer_provider), links=links, tracebacks=tracebacks)
    _registered_hook = Hook(sends=spans.sends, runs=spans.runs)
    tracing.register(_registered_hook)


def uninstrument() -> None:
    """Stop creating spans."""
    global _registered_hook
    if _registered_hook is not None:
        tracing.unregister(_registered_hook)
        _registered_hook = None


def given_provider() -> TracerProvider | None:
    """Return the provider that `instrument()` last got, so that a process that skips `atexit` can flush it."""
    return _provider


class PgbusInstrumentor:
    """The instrumentor that `opentelemetry-instrument` loads through the package's entry point."""

    def instrument(self, **kwargs: Any) -> None:
        """Start creating spans when the program is launched. Keyword arguments other than `tracer_provider` are ignored."""
        instrument(kwargs.get("tracer_provider"))

    def uninstrument(self, **kwargs: Any) -> None:
        """Stop creating spans. OpenTelemetry expects this method of every instrumentor."""
        uninstrument()


class _Spans:
    """The two context managers that pgbus enters around each enqueue or publish, and around each run."""

    def __init__(self, tracer: Tracer, *, links: bool, tracebacks: bool) -> None:
        self._tracer = tracer
        self._starts_new_traces = links
        self._records_tracebacks = tracebacks

    @contextmanager
    def sends(self, sending: Sending) -> Iterator[None]:
        """Wrap an enqueue or a publish in a producer span."""
        name = f"{sending.operation} {sending.destination}".rstrip()  # The destination is empty if there are several.
        with self._span(name, SpanKind.PRODUCER, _sending_attributes(sending)) as span:
            propagate.inject(sending.headers)  # The job stores these headers, from which its run continues the trace.
            yield
            # pgbus has filled in the result by now.
            if sending.id:
                span.set_attribute("messaging.message.id", sending.id)
            if sending.exception:
                _mark_failed(span, sending.exception)

    @contextmanager
    def runs(self, running: Running) -> Iterator[None]:
        """Wrap a job run in a consumer span, continuing the trace that is stored in the job's headers."""
        context, links = self._parent_and_links(running)
        token = contexts.attach(context)
        try:
            name = f"process {running.task}"
            with self._span(name, SpanKind.CONSUMER, _run_attributes(running), links=links) as span:
                yield
                self._record_outcome(span, running)
        finally:
            contexts.detach(token)

    def _span(self, name: str, kind: SpanKind, attributes: dict[str, Any], links: Any = None) -> Any:
        # OpenTelemetry would record the message of an exception, which may quote arguments.
        return self._tracer.start_as_current_span(
            name, kind=kind, attributes=attributes, links=links, record_exception=False, set_status_on_exception=False
        )

    def _parent_and_links(self, running: Running) -> tuple[Context, list[Link]]:
        """Return the context in which a run's span starts, and the spans that it links to."""
        try:
            sender_context = propagate.extract(running.headers, context=Context())
        except Exception:  # The trace headers are malformed. The run still gets a span, in a new trace.
            sender_context = Context()
        if not self._starts_new_traces:
            return sender_context, []

        # Without a parent span, the run starts a new trace. The rest of the context, such as baggage, is kept.
        sender_span = trace.get_current_span(sender_context).get_span_context()
        context_without_parent = trace.set_span_in_context(INVALID_SPAN, sender_context)
        links = [Link(sender_span)] if sender_span.is_valid else []
        return context_without_parent, links

    def _record_outcome(self, span: Span, running: Running) -> None:
        if running.outcome:
            span.set_attribute("pgbus.outcome", running.outcome)
        if running.exception or running.outcome in FAILED_OUTCOMES:
            traceback = running.traceback if self._records_tracebacks else ""
            _mark_failed(span, running.exception, traceback)


def _sending_attributes(sending: Sending) -> dict[str, Any]:
    attributes: dict[str, Any] = {
        "messaging.system": SYSTEM,
        "messaging.operation.name": sending.operation,
        # "create" describes a job that pgbus enqueues later, such as a batch's callback.
        "messaging.operation.type": "create" if sending.operation == "create" else "send",
    }
    if sending.destination:
        attributes["messaging.destination.name"] = sending.destination
    if sending.task:
        attributes["pgbus.task"] = sending.task
    if sending.count > 1:
        attributes["messaging.batch.message_count"] = sending.count
    return attributes


def _run_attributes(running: Running) -> dict[str, Any]:
    attributes = {
        "messaging.system": SYSTEM,
        "messaging.operation.name": "process",
        "messaging.operation.type": "process",
        "messaging.destination.name": running.topic or running.queue,
        "pgbus.task": running.task,
        "pgbus.attempt": running.attempt,
        "pgbus.delivery": running.delivery,
    }
    if running.queue:  # A call of a stream handler is no job, so it has neither a queue nor an id.
        attributes |= {"pgbus.queue": running.queue, "pgbus.id": running.id}
    # This is the event's id, or else the job's.
    if running.message:
        attributes["messaging.message.id"] = running.message
    if running.group:
        attributes["messaging.consumer.group.name"] = running.group
    if running.batch is not None:
        attributes["pgbus.batch"] = running.batch
    if running.waited is not None:
        attributes["pgbus.waited"] = running.waited
    if running.group and not running.message:  # A stream handler was called with a batch of entries.
        attributes["messaging.batch.message_count"] = running.count
    return attributes


def _mark_failed(span: Span, exception_class: str, traceback: str = "") -> None:
    span.set_status(Status(StatusCode.ERROR))
    if exception_class:
        span.set_attribute("error.type", exception_class)
        attributes = {"exception.type": exception_class}
        if traceback:
            attributes["exception.stacktrace"] = traceback
        span.add_event("exception", attributes)
