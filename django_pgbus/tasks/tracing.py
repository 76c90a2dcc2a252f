"""
Hooks that wrap enqueueing, publishing and running, for tracing. `observability/opentelemetry.py` is an example.

A `Hook` supplies two context managers. `sends` wraps each enqueue or publish, and the headers that it writes to
`Sending.headers` are stored with the job. `runs` wraps each run, in the same context as the task's code, and receives
those headers.

A hook cannot affect a job. Its exceptions are logged and ignored, it cannot catch the task's exceptions, and it never sees
the arguments. Headers are stored in the JSON payload, so they stay with the job through retries and dead-lettering.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import Any, Final, Generic, TypeVar

from django_pgbus import signals
from django_pgbus.storage.formats.document import headers_in
from django_pgbus.storage.queues.message import Delivery

PART: Final = "tracing of a message"  # the `part` argument of `loop_failed` when a hook raises


@dataclass(slots=True, kw_only=True, eq=False)
class Sending:
    """
    An enqueue or publish, as a `sends` hook sees it. All `count` jobs or events get the same `headers`.

    `operation` is "send" for tasks, "publish" for events, or "create" for a job that pgbus enqueues later: a batch's
    callback, a chain's next link or a restarted workflow.
    """

    operation: str
    destination: str  # the queue or topic; empty if there are several
    task: str = ""  # the task's dotted path
    count: int = 1
    headers: dict[str, str] = field(default_factory=dict)
    id: str = ""  # the id of the job or event, set after a single one was stored
    exception: str = ""  # the exception's class path, if sending failed


@dataclass(slots=True, kw_only=True, eq=False)
class Running:
    """
    One run of a task, an event handler or a stream handler, as a `runs` hook sees it.

    `headers` are the headers that were stored with the job. `outcome` is set when the run ends. For a failed attempt, so are
    `exception` (the class path) and `traceback` (with sensitive values masked).
    """

    task: str  # the function's dotted path
    queue: str = ""  # the job's queue
    topic: str = ""  # the event's topic, or the stream's name
    group: str = ""  # the consumer group, for a stream handler
    message: str = ""  # the event's id, or else the job's
    id: int = 0  # the job's id
    attempt: int = 1  # the number of this attempt, starting at 1
    delivery: int = 1  # the job's delivery number, which increases with every claim
    batch: int | None = None  # the id of the job's batch, if it has one
    waited: float | None = None  # seconds from becoming ready to the start of the run
    count: int = 1  # the number of entries, for a stream handler
    headers: Mapping[str, str] = field(default_factory=dict)
    # One of succeeded, failed (will be retried), dead, snoozed, superseded (lost its lease) or handed_back (cancelled by
    # a shutdown or a cancel request).
    outcome: str = ""
    exception: str = ""
    traceback: str = ""


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class Hook:
    """
    A pair of functions that return context managers.

    sends: takes a `Sending`, and wraps each enqueue or publish.
    runs: takes a `Running`, and wraps each run.
    """

    sends: Callable[[Sending], AbstractContextManager[Any]] | None = None
    runs: Callable[[Running], AbstractContextManager[Any]] | None = None


# Callers skip all tracing work when this is empty, as it is in most projects.
hooks: tuple[Hook, ...] = ()


def register(hook: Hook) -> None:
    """Add a hook. Its context managers are nested inside those of the hooks that were registered earlier."""
    global hooks
    _reported_errors.clear()
    hooks = (*hooks, hook)


def unregister(hook: Hook) -> None:
    """Remove a hook. Context managers that it has already entered are still exited."""
    global hooks
    hooks = tuple(other for other in hooks if other is not hook)


# --- calling the hooks ----------------------------------------------------------------------------

SpanInfo = TypeVar("SpanInfo", bound=Sending | Running)


class HookStack(Generic[SpanInfo]):
    """Enters the context managers of all hooks in order and exits them in reverse. A failing hook is skipped."""

    __slots__ = ("_entered", "_factories", "_span")

    def __init__(self, span: SpanInfo, factories: list[Callable[[SpanInfo], AbstractContextManager[Any]]]) -> None:
        self._span = span
        self._factories = factories
        self._entered: list[AbstractContextManager[Any]] = []

    def __enter__(self) -> SpanInfo:
        for factory in self._factories:
            try:
                manager = factory(self._span)
                manager.__enter__()
            except (Exception, SystemExit) as error:
                _report_hook_error(error)
            else:
                self._entered.append(manager)
        return self._span

    def __exit__(self, error_class: type[BaseException] | None, *error_details: Any) -> None:
        if error_class is not None and not self._span.exception:
            self._span.exception = f"{error_class.__module__}.{error_class.__qualname__}"
        while self._entered:
            try:
                # Do not pass the exception: a hook must not be able to suppress or read it.
                self._entered.pop().__exit__(None, None, None)
            except (Exception, SystemExit) as error:
                _report_hook_error(error)


def sending(span: Sending) -> HookStack[Sending]:
    """Return a context manager that applies the `sends` hooks to an enqueue or publish."""
    return HookStack(span, [hook.sends for hook in hooks if hook.sends is not None])


def running(span: Running) -> HookStack[Running]:
    """Return a context manager that applies the `runs` hooks to a run."""
    return HookStack(span, [hook.runs for hook in hooks if hook.runs is not None])


def running_delivery(delivery: Delivery) -> HookStack[Running]:
    """Return a context manager that applies the `runs` hooks to the run of a claimed job."""
    topic, _, group = (delivery.topic or "").partition("/")  # STREAM/GROUP for a stream entry that runs as a job
    span = Running(
        task=delivery.task,
        queue=delivery.queue,
        topic=topic,
        group=group,
        message=str(delivery.event or delivery.id),
        id=delivery.id,
        attempt=delivery.attempts,
        delivery=delivery.delivery,
        batch=delivery.batch,
        waited=None if delivery.ready_at is None else max(0.0, time.monotonic() - delivery.ready_at),
        headers=headers_in(delivery.payload),
    )
    return running(span)


_reported_errors: set[type[BaseException]] = set()


def _report_hook_error(error: BaseException) -> None:
    """Report a tracing hook's exception once per exception class, since a broken hook would fail for every job."""
    if type(error) not in _reported_errors:
        _reported_errors.add(type(error))
        signals.loop_failed.send_robust(sender=None, part=PART, exception=error)
