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
from django_pgbus.events.event import Event
from django_pgbus.events.handlers import Handler, event_queue
from django_pgbus.events.publishing import encode_payload
from django_pgbus.events.running import decode_event, decode_event_leniently, event_of
from django_pgbus.events.topics import compiled, matches
from django_pgbus.execution.runnable import kind_of
from django_pgbus.queues.message import Delivery
from django_pgbus.streams.entry import Entry
from django_pgbus.streams.running import entry_in
from django_pgbus.tasks.policy import Policy
from django_pgbus.testing import sql
from django_pgbus.testing.formatting import check_count, listed, times_of
from django_pgbus.testing.inline import run_all
from django_pgbus.testing.matching import as_received
from django_pgbus.worker.config import QueueGroupSpec


class _Anything:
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
    names = (queues,) if isinstance(queues, str) else (ANY_EVENT_QUEUE,) if queues is None else tuple(queues)
    wanted = QueueGroupSpec(queues=tuple(f"@{name.removeprefix('@')}" for name in names), threads=1)
    return [
        Delivered(handler=delivery.task, event=_subject_of(delivery), error=error)
        for delivery, error in run_all(
            wanted,
            f"deliver_published() has run {limit} handlers",
            include_delayed=include_delayed,
            limit=limit,
            raise_failures=raise_failures,
        )
    ]


def _subject_of(delivery: Delivery) -> Event | Entry:
    return event_of(delivery) if kind_of(delivery.topic) == "handler" else entry_in(delivery)


def published(pattern: str = "#") -> list[Event]:
    """
    Return the published events whose topic matches `pattern`, oldest first. Events without subscribers are not listed.

    Each event appears once. Its `attempt` is the number of times that its first handler has run.
    """
    compiled(pattern)
    found: dict[Any, Event] = {}
    for row in sql.PUBLISHED.rows():
        if row.event_id not in found and matches(pattern, row.topic):
            body, headers = decode_event_leniently(row.payload)
            found[row.event_id] = Event(
                id=row.event_id,
                topic=row.topic,
                payload=body,
                published_at=row.enqueued_at,
                headers=headers,
                attempt=row.attempts,
            )
    return list(found.values())


def assert_published(pattern: str, payload: Any = ANYTHING, *, count: int | None = None) -> list[Event]:
    """
    Assert that an event with a matching topic was published, and return the matching events.

    `payload` is compared as a handler receives it, and may contain `mock.ANY`. If omitted, any payload matches, and
    events without subscribers count too. `count` is the exact number of matches to expect. By default,
    at least one event must match.
    """
    found, unrouted = published(pattern), 0
    if payload is ANYTHING or payload is ANY:
        unrouted = sum(row.events for row in sql.UNROUTED.rows() if matches(pattern, row.topic))
    else:
        wanted = as_received(payload, _round_trip)
        found = [event for event in found if wanted == event.payload]
    what = f"An event on {pattern}" + ("" if payload is ANYTHING else f" with {payload!r}")
    check_count(f"{what} was published", len(found) + unrouted, count, _all_published)
    return found


def _round_trip(payload: Any) -> Any:
    return decode_event(f'{{"payload":{encode_payload(payload)},"headers":{{}}}}')[0]


def assert_not_published(pattern: str, payload: Any = ANYTHING) -> None:
    """Assert that no matching event was published. The arguments are those of assert_published()."""
    assert_published(pattern, payload, count=0)


@contextmanager
def subscribed(pattern: str = "#") -> Iterator[None]:
    """
    Subscribe a no-op handler inside a `with` block, so that the payloads of events without subscribers are stored.

    The handler is included in the count that publish() returns.
    """
    subscriptions.declare([replace(_NOOP_HANDLER, patterns=(compiled(pattern).text,))])
    try:
        yield
    finally:
        subscriptions.unbind(_NOOP_HANDLER.path)


def nobody(event: Event) -> None:
    """Ignore the event. This is the handler that subscribed() registers."""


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
    handlers.autodiscover()
    return subscriptions.declare()


adeliver_published = sync_to_async(deliver_published, thread_sensitive=True)
apublished = sync_to_async(published, thread_sensitive=True)
aassert_published = sync_to_async(assert_published, thread_sensitive=True)
aassert_not_published = sync_to_async(assert_not_published, thread_sensitive=True)


def _all_published() -> str:
    unrouted = [
        f"{row.topic}: {times_of(row.events)}, without subscribers, so the payload was not stored"
        for row in sql.UNROUTED.rows()
    ]
    lines = [f"{event.topic}: {event.payload!r}" for event in published()]
    return listed("Published:", lines, "Nothing was published.", unrouted)
