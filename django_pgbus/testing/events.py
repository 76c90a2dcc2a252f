"""Deliver published events to their handlers in a test, list them, and make assertions about them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Any, Final
from unittest.mock import ANY

from asgiref.sync import sync_to_async

from django_pgbus.conf import ANY_EVENT_QUEUE
from django_pgbus.events import handlers, subscriptions
from django_pgbus.events.digests import digest_of
from django_pgbus.events.event import Event
from django_pgbus.events.handlers import Handler, event_queue
from django_pgbus.events.publishing import encode_payload
from django_pgbus.events.running import decode_event, decode_event_leniently, event_of
from django_pgbus.events.topics import compiled, matches
from django_pgbus.runtime.execution.runnable import kind_of
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.streams.entry import Entry
from django_pgbus.streams.running import entry_in
from django_pgbus.tasks.lookup import autodiscover
from django_pgbus.tasks.policy import Policy
from django_pgbus.testing import sql
from django_pgbus.testing.failure_messages import check_count, listed, times_of
from django_pgbus.testing.inline import queue_names, run_all
from django_pgbus.testing.matching import as_received
from django_pgbus.worker.config import QueueGroupSpec


class _Anything:
    """The default of `payload`. None cannot be the default, because it is a valid payload."""

    def __repr__(self) -> str:
        return "anything"


ANYTHING: Final = _Anything()


@dataclass(frozen=True, slots=True, kw_only=True)
class Delivered:
    """
    One run of a handler.

    `handler` is the handler's dotted path. `event` is the event, or the stream entry (if its consumer group routes
    entries into queues), that it received. `error` is the exception that it raised, or None.
    """

    handler: str
    event: Event | Entry
    error: BaseException | None


def deliver_published(
    queues: str | Sequence[str] | None = None,
    *,
    include_delayed: bool = False,
    limit: int = 1000,
    raise_failures: bool = True,
) -> list[Delivered]:
    """
    Run the handlers of published events, and of stream entries routed into queues. Return one item per run, in order.

    Events that the handlers publish are delivered too, but jobs that they enqueue need run_enqueued(). `queues` selects
    event queues by name or pattern, with or without the leading @, and defaults to all. The other arguments are those of
    run_enqueued().
    """
    names = queue_names(queues, default=ANY_EVENT_QUEUE)
    event_queues = tuple(f"@{name.removeprefix('@')}" for name in names)
    runs = run_all(
        QueueGroupSpec(queues=event_queues, threads=1),
        f"deliver_published() has run {limit} handlers",
        include_delayed=include_delayed,
        limit=limit,
        raise_failures=raise_failures,
    )
    return [Delivered(handler=delivery.task, event=_event_or_entry(delivery), error=error) for delivery, error in runs]


def _event_or_entry(delivery: Delivery) -> Event | Entry:
    """Return what a job's handler has received. A job in an event queue delivers an event or a routed stream entry."""
    return event_of(delivery) if kind_of(delivery.topic) == "handler" else entry_in(delivery)


def published(pattern: str = "#") -> list[Event]:
    """
    Return the published events whose topic matches `pattern`, oldest first. Events without subscribers are not listed.

    Each event appears once, even if it was repeated with the same id and payload. Its `attempt` is the number of times that
    its first handler has run.
    """
    compiled(pattern)  # Reject an invalid pattern even if nothing was published.
    events: dict[tuple[Any, str], Event] = {}
    for row in sql.PUBLISHED.rows():  # one row for each event and handler
        if not matches(pattern, row.topic):
            continue
        body, headers = decode_event_leniently(row.payload)
        key = row.event_id, digest_of(row.topic, row.payload)
        if key not in events:
            events[key] = Event(
                id=row.event_id,
                topic=row.topic,
                payload=body,
                published_at=row.enqueued_at,
                headers=headers,
                attempt=row.attempts,
            )
    return list(events.values())


def assert_published(pattern: str, payload: Any = ANYTHING, *, count: int | None = None) -> list[Event]:
    """
    Assert that an event with a matching topic was published, and return the matching events.

    `payload` is compared as a handler receives it, and may contain `mock.ANY`. If omitted, any payload matches, and
    events without subscribers count too. `count` is the exact number of matches to expect. By default,
    at least one event must match.
    """
    events = published(pattern)
    if payload is ANYTHING or payload is ANY:
        # An event without subscribers is "unrouted". It is counted but not stored, so it can match only if the payload does
        # not matter.
        unrouted_count = sum(row.events for row in sql.UNROUTED.rows() if matches(pattern, row.topic))
    else:
        unrouted_count = 0
        expected_payload = as_received(payload, _round_trip)
        events = [event for event in events if expected_payload == event.payload]

    what = f"An event on {pattern}"
    if payload is not ANYTHING:
        what += f" with {payload!r}"
    check_count(f"{what} was published", len(events) + unrouted_count, count, details=_describe_published)
    return events


def _round_trip(payload: Any) -> Any:
    """Return a payload as a handler receives it, after it was stored as JSON."""
    stored_event = f'{{"payload":{encode_payload(payload)},"headers":{{}}}}'
    received_payload, _headers = decode_event(stored_event)
    return received_payload


def assert_not_published(pattern: str, payload: Any = ANYTHING) -> None:
    """Assert that no matching event was published. The arguments are those of assert_published()."""
    assert_published(pattern, payload, count=0)


@contextmanager
def subscribed(pattern: str = "#") -> Iterator[None]:
    """
    Subscribe a no-op handler inside a `with` block, so that the payloads of events without subscribers are stored.

    The handler is included in the count that publish() returns.
    """
    handler = replace(_NOOP_HANDLER, patterns=(compiled(pattern).text,))
    subscriptions.declare([handler])
    try:
        yield
    finally:
        subscriptions.unbind(_NOOP_HANDLER.path)


def nobody(event: Event) -> None:
    """Ignore the event. This is the handler that subscribed() registers."""


# It is registered without patterns, so it receives nothing outside subscribed(), but its jobs can still be run afterwards.
_NOOP_HANDLER: Final = Handler(
    path=f"{__name__}.{nobody.__name__}",
    target=nobody,
    patterns=(),
    queue=event_queue("nobody"),
    priority=0,
    idempotent=False,
    policy=Policy(max_attempts=1),
)
handlers.handlers[_NOOP_HANDLER.path] = _NOOP_HANDLER


def declare_subscriptions() -> int:
    """
    Import the `handlers` modules, store all declared subscriptions, and return their number.

    `migrate` already does this for the test database. Call it after declaring a handler in a test or emptying the tables.
    """
    autodiscover()
    return subscriptions.declare()


adeliver_published = sync_to_async(deliver_published, thread_sensitive=True)
apublished = sync_to_async(published, thread_sensitive=True)
aassert_published = sync_to_async(assert_published, thread_sensitive=True)
aassert_not_published = sync_to_async(assert_not_published, thread_sensitive=True)


def _describe_published() -> str:
    unrouted = [
        f"{row.topic}: {times_of(row.events)}, without subscribers, so the payload was not stored"
        for row in sql.UNROUTED.rows()
    ]
    lines = [f"{event.topic}: {event.payload!r}" for event in published()]
    return listed("Published:", lines, if_empty="Nothing was published.", notes=unrouted)
